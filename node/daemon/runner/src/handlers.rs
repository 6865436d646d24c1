//! Runs tasks by type: one [`TaskHandler`] per task type, kept in a [`HandlerRegistry`].
//!
//! A handler takes one payload and a [`TaskContext`] and returns one value or one [`TaskError`]. Leases, retries,
//! queues and the network are unknown to it. The executor enforces time limits, stops tasks and catches panics.

mod absent_disk;
mod registry;
mod setup;
#[cfg(any(feature = "python", feature = "wasm"))]
mod trial;

pub mod echo;
pub mod sleep;
pub mod system_info;

pub mod command;
#[cfg(all(unix, feature = "files"))]
pub mod files;
#[cfg(feature = "http")]
pub mod http;
pub mod program_fingerprint;
#[cfg(feature = "python")]
pub mod python;
pub mod script;
#[cfg(feature = "wasm")]
pub mod wasm;
pub mod worker_protocol;
#[cfg(any(feature = "python", feature = "wasm"))]
pub mod workers;

use rc_node_handler::TaskHandler;
use rc_node_sandbox::removal;
pub(crate) use rc_scheduler::DeviceFault;
pub use registry::{HandlerRegistry, RegistryError};
pub use setup::{HandlerSetup, SetupError};
#[cfg(any(feature = "python", feature = "wasm"))]
pub use trial::failing_types;

use std::sync::Arc;

/// Creates the handlers of the built-in types that the owner allows. `command` is created with the node's sandbox.
///
/// # Errors
/// A setting is invalid, or a directory or the program for workers cannot be used.
pub fn built_in_handlers(setup: &HandlerSetup<'_>) -> Result<Vec<Arc<dyn TaskHandler>>, SetupError> {
    let system_info = system_info::SystemInfo::new(Arc::clone(&setup.describe_device));
    let mut handlers: Vec<Arc<dyn TaskHandler>> =
        vec![Arc::new(echo::EchoHandler), Arc::new(sleep::SleepHandler), Arc::new(system_info)];
    handlers.extend(setup.command.clone());
    #[cfg(any(feature = "python", feature = "wasm"))]
    handlers.extend(setup::processes(setup)?);
    #[cfg(feature = "http")]
    handlers.push(setup::http(setup)?);
    #[cfg(all(unix, feature = "files"))]
    handlers.extend(setup::files(setup)?);
    handlers.retain(|handler| setup.allow.contains(handler.task_type()));
    Ok(handlers)
}

/// This program has no task types that need workers.
#[cfg(not(any(feature = "python", feature = "wasm")))]
pub fn failing_types(
    _: &std::path::Path,
    _: &std::collections::BTreeSet<String>,
) -> std::future::Ready<Vec<(String, String)>> {
    std::future::ready(Vec::new())
}

/// Creates the client for the URLs in the `data` of commands; `None` if this program was built without HTTP.
///
/// # Errors
/// A setting is invalid.
#[cfg_attr(not(feature = "http"), expect(unused_variables, reason = "only HTTP has settings"))]
pub fn url_opener(setup: &HandlerSetup<'_>) -> Result<Option<Arc<dyn crate::download::UrlOpener>>, SetupError> {
    #[cfg(feature = "http")]
    return Ok(Some(setup::http(setup)?));
    #[cfg(not(feature = "http"))]
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::handlers::echo::EchoHandler;
    use crate::handlers::sleep::SleepHandler;
    use crate::handlers::system_info::SystemInfo;
    use rc_node_handler::TaskContext;
    use rc_node_model::task::error::TaskError;
    use serde_json::Value;

    struct Render;

    #[async_trait::async_trait]
    impl TaskHandler for Render {
        fn task_type(&self) -> &str {
            "render"
        }
        async fn execute(&self, _: TaskContext, _: Value) -> Result<Value, TaskError> {
            Ok(Value::Null)
        }
    }

    #[test]
    fn a_handler_finds_its_descriptor_by_name() {
        let system_info = SystemInfo::new(Arc::new(|| Value::Null));
        let pure: [&dyn TaskHandler; 3] = [&EchoHandler, &SleepHandler, &system_info];
        for handler in pure {
            assert!(!handler.side_effects(), "{}", handler.task_type());
        }
        assert!(Render.side_effects(), "a type that is not built in may do anything");
    }
}
