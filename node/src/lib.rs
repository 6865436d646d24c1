//! Runs your own Rust functions on a cluster of laptops, phones and single-board computers that has no master.
//!
//! This program is the whole `rc-node` with one more task type. It joins stock nodes, and any of them can then run
//! `rc-node submit fibonacci -p n=90 --wait`:
//!
//! ```no_run
#![doc = include_str!("../../examples/fibonacci.rs")]
//! ```
//!
//! [`Client`] submits tasks with typed inputs and results. [`Client::local`] connects to the node that runs on this
//! device, and [`App::start`] embeds a node in the program:
//!
//! ```
//! use rc_node::{App, NodeConfig, Priority, TaskContext, TaskError};
//!
//! async fn square(number: u64, _: TaskContext) -> Result<u64, TaskError> {
//!     number.checked_mul(number).ok_or_else(|| TaskError::invalid("the number is too large"))
//! }
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let data_dir = tempfile::tempdir()?;
//!     let mut config = NodeConfig::new(data_dir.path(), "attic");
//!     // This node stays alone, and works whatever the battery says.
//!     config.listen = vec!["/ip4/127.0.0.1/tcp/0".parse()?];
//!     config.mdns = false;
//!     config.policy = None;
//!
//!     let node = App::new().idempotent_task("square", square).start(config).await?;
//!     let client = node.client();
//!
//!     let result: u64 = client.call("square", &12).await?;
//!     assert_eq!(result, 144);
//!
//!     let mut results = client.task("square").priority(Priority::Low).map(1..=3);
//!     let mut squares: Vec<u64> = Vec::new();
//!     while let Some(result) = results.next().await {
//!         squares.push(result?);
//!     }
//!     assert_eq!(squares, [1, 4, 9]);
//!
//!     node.stop().await;
//!     Ok(())
//! }
//! ```
//!
//! `rc-node help rust` has the details. The modules are for programs that need more control: [`handlers::TaskHandler`]
//! is a whole task type, [`node::Node`] runs a node without a socket, and [`driver::NodeHandle`] takes tasks without the
//! checks of the API.

#![forbid(unsafe_code)]

mod app;
mod daemon;
mod typed_client;

pub use app::{App, EmbedError, EmbeddedNode, HandlerFunction};
pub use rc_node_config::NodeConfig;
pub use rc_node_handler::TaskContext;
pub use rc_node_model::api::PeerView;
pub use rc_node_model::task::error::{ErrorClass, TaskError};
pub use rc_scheduler::{BlobHash, BlobRef, DeviceId, Priority, Status, TaskId};
pub use typed_client::{CallError, Client, ResultStream, SubmittedTask, TaskBuilder, TaskProgress};

/// The trait of a task type, and the types that its methods and its [`TaskContext`] use.
pub mod handlers {
    pub use rc_node_handler::{OutputStream, TaskContext, TaskHandler, TaskPermission};
    pub use rc_node_model::task::error::{ErrorClass, TaskError};
    pub use rc_node_model::task::limits::TaskLimits;
}

/// Starts and stops a node without a socket. Also has the types of the fields of [`NodeConfig`].
pub mod node {
    pub use rc_node_config::telemetry::CollectorAddress;
    pub use rc_node_config::{NodeConfig, PackageSettings, PolicySources, TaskHooks};
    pub use rc_node_engine::node::{Node, NodeError};
    pub use rc_node_model::serve::ForwardRule;
    pub use rc_node_store::blobs::StoreLimits;
    pub use rc_p2p::Multiaddr;
    pub use rc_scheduler::Role;
}

/// Submits tasks to a [`Node`](node::Node), and reports on them.
pub mod driver {
    pub use rc_node_driver::handle::pending::AcceptedTasks;
    pub use rc_node_engine::handle::NodeHandle;
    pub use rc_node_model::reports::{AttemptReport, DriverError, HistoryRow, NodeStatus, PeerReport, TaskReport};
    pub use rc_scheduler::{AttemptOutcome, NewTask, Requirements, RetryPolicy, TaskSpec, TimeSpan};
}

#[cfg(feature = "python")]
use rc_node_runner::handlers::python;
#[cfg(feature = "wasm")]
use rc_node_runner::handlers::wasm;
use std::process::ExitCode;

/// Compiles the examples of the manual's page on Rust.
#[cfg(doctest)]
#[doc = include_str!("../docs/reference/programs/rust.md")]
struct RustGuide;

/// Compiles the examples of the last release's manual.
#[cfg(doctest)]
#[doc = include_str!("../../tests/cases/released_manual.md")]
struct ReleasedManual;

/// Entry point of worker processes, which the node starts as `rc-node __worker KIND`. [`App::main`] calls it, and a program
/// that uses [`node::Node`] must do so before anything else when started that way.
///
/// A worker serves its parent over stdin and stdout and ends with it. Exit code 2 means that KIND is unknown or not
/// built in.
pub fn worker_main(kind: &str) -> ExitCode {
    // Android, for example, would otherwise end the process for a system call that it does not allow.
    #[cfg(unix)]
    rc_node_sandbox::survive_refusals();
    let main = || match kind {
        #[cfg(feature = "python")]
        python::WORKER_KIND => python::serve_worker(),
        #[cfg(feature = "wasm")]
        wasm::WORKER_KIND => wasm::serve_worker(),
        #[cfg(unix)]
        rc_node_sandbox::SPAWNER_KIND => rc_node_sandbox::serve_spawner(),
        #[cfg(unix)]
        rc_node_model::map_job::AGENT_KIND => daemon::run_agent(),
        _ => ExitCode::from(2),
    };
    #[cfg(windows)]
    let main = || rc_node_sandbox::windows::run_main(main);
    main()
}
