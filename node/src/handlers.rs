//! Runs tasks by type: one [`TaskHandler`] per task type, kept in a [`HandlerRegistry`].

pub use rc_node_base::usage::ResourceUsage;
pub use rc_node_handler::{
    BlobAccess, CapturedOutput, OutputStream, TaskContext, TaskHandler, TaskInfo, TaskPermission, TaskSink,
};
pub use rc_node_model::json::payload_fields::{PassedOn, PayloadFields};
pub use rc_node_model::task::error::{ErrorClass, TaskError};
pub use rc_node_model::task::limits::{SandboxOptions, TaskLimits};
pub use rc_node_runner::handlers::{HandlerRegistry, RegistryError};
pub use rc_scheduler::DeviceFault;

// The names of earlier releases.
#[doc(hidden)]
pub use rc_node_handler::{CapturedOutput as Captured, OutputStream as Stream, TaskPermission as Permission};
#[doc(hidden)]
pub use rc_node_model::json::payload_fields::PayloadFields as Fields;
#[doc(hidden)]
pub use rc_node_model::task::limits::SandboxOptions as SandboxAsk;
#[doc(hidden)]
pub use rc_node_runner::handlers::HandlerRegistry as Registry;

/// The sandbox options that a task can ask for.
pub mod ask {
    pub use rc_node_model::task::limits::{CPU, FILE_SIZE, FILESYSTEM, MEMORY, NETWORK, SandboxOptions};

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_model::task::limits::SandboxOptions as SandboxAsk;
}

/// `command`: runs a program on the device.
pub mod command {
    pub use rc_node_runner::handlers::command::{CommandGrants, CommandHandler, sweep_work_root};

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_runner::handlers::command::CommandHandler as Command;
}

/// `echo`: returns its payload. Does no work of its own, which makes it the task to measure overhead with.
pub mod echo {
    pub use rc_node_runner::handlers::echo::EchoHandler;

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_runner::handlers::echo::EchoHandler as Echo;
}

/// `file_operation`: reads and changes files in the directories that the owner of the device allows.
#[cfg(all(unix, feature = "files"))]
pub mod files {
    pub use rc_node_runner::handlers::files::{FileOperation, FileRoots, RootsError};

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_runner::handlers::files::FileRoots as Roots;
}

/// `http_request`: sends one HTTP or HTTPS request and returns the response.
#[cfg(feature = "http")]
pub mod http {
    pub use rc_node_runner::handlers::http::{AllowedError, AllowedTarget, HttpRequest, IsMember};
}

/// `python_eval`: evaluates a Python expression. It needs no Python on the device, and the code cannot reach files or
/// the network.
#[cfg(feature = "python")]
pub mod python {
    pub use rc_node_runner::handlers::python::{PythonEval, WORKER_KIND, serve_worker};
}

/// Runs a program of the device's owner, in any language, as a task type.
pub mod script {
    pub use rc_node_runner::handlers::script::ScriptHandler;

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_runner::handlers::script::ScriptHandler as Script;
}

/// `sleep`: waits for `duration` seconds. Useful for trying out cancellation, draining and time limits.
pub mod sleep {
    pub use rc_node_runner::handlers::sleep::SleepHandler;

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_runner::handlers::sleep::SleepHandler as Sleep;
}

/// `system_info`: returns the device's current record, which the caller supplies.
pub mod system_info {
    pub use rc_node_runner::handlers::system_info::{RecordSource, SystemInfo};
}

/// `wasm`: runs a WebAssembly module, with the same result on every device.
#[cfg(feature = "wasm")]
pub mod wasm {
    pub use rc_node_runner::handlers::wasm::{ModuleFiles, WORKER_KIND, WasmHandler, fuzz_call, serve_worker};

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_runner::handlers::wasm::WasmHandler as Wasm;
}

/// Runs untrusted code in worker processes, so that a crash, a memory bomb or an endless loop ends one worker and not
/// the node.
#[cfg(any(feature = "python", feature = "wasm"))]
pub mod workers {
    pub use rc_node_runner::handlers::workers::{PoolLimits, WorkerPool};
}
