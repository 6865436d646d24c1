//! Runs tasks by type: one [`TaskHandler`] per task type, kept in a [`Registry`].
//!
//! A handler takes one payload and a [`TaskContext`] and returns one value or one [`TaskError`]. Leases, retries,
//! queues and the network are unknown to it. The executor enforces time limits, stops tasks and catches panics.

pub mod ask;
mod blobs;
mod context;
mod descriptor;
mod error;
mod payload;
mod registry;
#[cfg(unix)]
mod removal;
mod suspension;

pub mod echo;
pub mod sleep;
pub mod system_info;

#[cfg(unix)]
pub mod command;
#[cfg(all(unix, feature = "files"))]
pub mod files;
#[cfg(feature = "http")]
pub mod http;
#[cfg(all(unix, feature = "python"))]
pub mod python;
#[cfg(unix)]
pub mod script;
#[cfg(all(unix, feature = "wasm"))]
pub mod wasm;
#[cfg(all(unix, any(feature = "python", feature = "wasm")))]
pub mod workers;

pub use crate::base::usage::ResourceUsage;
pub use ask::SandboxAsk;
pub use blobs::BlobAccess;
pub(crate) use context::STREAM_BYTES_MAX;
pub use context::{Captured, Stream, TaskContext, TaskInfo, TaskLimits, TaskSink};
pub(crate) use descriptor::{Names, built_in, offered};
pub use error::{ErrorClass, TaskError};
pub use payload::{Fields, PassedOn};
pub use rc_scheduler::DeviceFault;
pub use registry::{Registry, RegistryError};
pub(crate) use registry::{TYPE_NAME_BYTES_MAX, is_type_name};

use async_trait::async_trait;
use descriptor::{Check, Descriptor, missing};
use serde_json::Value;

/// The check of a handler that this program may have been built without.
macro_rules! if_built {
    ($with:meta, $check:expr) => {{
        #[cfg($with)]
        let check: Option<Check> = Some($check);
        #[cfg(not($with))]
        let check: Option<Check> = None;
        check
    }};
}

/// The built-in task types. Their handlers are created in `node/types.rs`.
pub(crate) const BUILT_IN: &[Descriptor] = &[
    Descriptor { example: Some(("message", "hi")), ..Descriptor::pure("echo") },
    Descriptor {
        check: Some(|payload| sleep::seconds(payload).map(drop)),
        example: Some(("duration", "5")),
        ..Descriptor::pure("sleep")
    },
    Descriptor { check: Some(|payload| Fields::new(payload, &[]).map(drop)), ..Descriptor::pure("system_info") },
    Descriptor {
        missing: missing(cfg!(feature = "python"), cfg!(unix)),
        check: if_built!(all(unix, feature = "python"), |payload| python::expression(payload).map(drop)),
        texts: &["expression"],
        line: &["expression"],
        example: Some(("expression", "2**32")),
        ..Descriptor::pure("python_eval")
    },
    Descriptor {
        missing: missing(cfg!(feature = "wasm"), cfg!(unix)),
        check: if_built!(all(unix, feature = "wasm"), wasm::check_payload),
        texts: &["stdin"],
        text_lists: &["env"],
        ..Descriptor::pure("wasm")
    },
    Descriptor {
        missing: missing(true, cfg!(unix)),
        own_limits: false,
        check: if_built!(unix, command::check_payload),
        texts: &["command", "cwd", "stdin"],
        text_lists: &["argv", "env"],
        line: &["command", "argv"],
        names: Names::Program,
        ..Descriptor::on_request("command")
    },
    Descriptor {
        missing: missing(cfg!(feature = "files"), cfg!(unix)),
        check: if_built!(all(unix, feature = "files"), files::check_payload),
        texts: &["path", "content", "destination"],
        names: Names::Files,
        refuses: &[ask::MEMORY, ask::CPU],
        ..Descriptor::on_request("file_operation")
    },
    Descriptor {
        missing: missing(cfg!(feature = "http"), true),
        check: if_built!(feature = "http", http::check_payload),
        texts: &["url"],
        text_lists: &["headers", "data"],
        example: Some(("url", "https://example.org/")),
        names: Names::Host,
        refuses: &[ask::NETWORK, ask::MEMORY, ask::CPU],
        ..Descriptor::on_request("http_request")
    },
];

/// Permissions that the owner of a device must grant before tasks of some types may run there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Permission {
    /// `read_files`
    ReadFiles,
    /// `write_files`
    WriteFiles,
    /// `network_access`
    NetworkAccess,
    /// `system_commands`
    SystemCommands,
}

impl Permission {
    /// The wire name.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ReadFiles => "read_files",
            Self::WriteFiles => "write_files",
            Self::NetworkAccess => "network_access",
            Self::SystemCommands => "system_commands",
        }
    }
}

/// One task type. Implement it and put it into a [`Registry`] to add a type to a device.
#[async_trait]
pub trait TaskHandler: Send + Sync {
    /// The name that tasks give as `task_type`.
    fn task_type(&self) -> &str;

    /// Permissions that every task of this type needs, whatever its payload.
    fn permissions(&self) -> &[Permission] {
        &[]
    }

    /// Whether a second run could be noticed outside the task's result. Placement avoids running such tasks twice. By
    /// default `true`, except for built-in types that are known to do no harm.
    fn side_effects(&self) -> bool {
        built_in(self.task_type()).is_none_or(|known| known.side_effects)
    }

    /// Whether [`execute`](Self::execute) never blocks its thread for more than a few microseconds between two awaits.
    ///
    /// `false`, the safe answer, gives every task its own thread, so that a handler that computes or blocks cannot hold
    /// up the node. `true` saves the thread, which allows thousands of such tasks per second.
    fn runs_inline(&self) -> bool {
        false
    }

    /// The part of the payload that the handler takes as text, without looking into it.
    #[doc(hidden)]
    fn passes_on(&self) -> PassedOn {
        PassedOn::Nothing
    }

    /// Runs one task. A handler should return soon after [`TaskContext::cancelled`]; the executor abandons one that
    /// does not.
    ///
    /// # Errors
    /// The class of the error decides whether the task is retried, see [`ErrorClass::is_retryable`].
    async fn execute(&self, ctx: TaskContext, payload: Value) -> Result<Value, TaskError>;
}

/// Fuzz target: reads JSON as a payload of every task type.
pub(crate) fn fuzz_payloads(bytes: &[u8]) {
    let Ok(payload) = serde_json::from_slice::<Value>(bytes) else { return };
    for check in BUILT_IN.iter().filter_map(|known| known.check) {
        drop(check(&payload));
    }
}
