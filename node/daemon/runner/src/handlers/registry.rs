//! Finds the handler of a task type. Which types the owner allows is decided elsewhere.

use std::collections::BTreeMap;
use std::sync::Arc;

use rc_node_handler::TaskHandler;
use rc_node_model::task_types::is_type_name;

/// A handler cannot be registered. The registry is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RegistryError {
    /// Another handler has this task type. With two of them, results would depend on the order of start-up.
    #[error("the task type `{0}` already exists; choose another name")]
    Duplicate(String),
    /// The name is empty, too long or has characters other than letters, digits, `_`, `-`, `.` and `:`.
    #[error("`{0}` is not a valid task type name: use 1 to 64 English letters, digits, `_`, `-`, `.` or `:`")]
    Name(String),
}

/// Handlers by task type.
#[derive(Clone, Default)]
pub struct HandlerRegistry {
    handlers: BTreeMap<String, Arc<dyn TaskHandler>>,
}

impl HandlerRegistry {
    /// A registry without handlers.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a handler under its own [`task_type`](TaskHandler::task_type).
    ///
    /// # Errors
    /// The name is taken or invalid.
    pub fn register(&mut self, handler: Arc<dyn TaskHandler>) -> Result<(), RegistryError> {
        let name = handler.task_type().to_owned();
        if !is_type_name(&name) {
            return Err(RegistryError::Name(name));
        }
        if self.handlers.contains_key(&name) {
            return Err(RegistryError::Duplicate(name));
        }
        self.handlers.insert(name, handler);
        Ok(())
    }

    /// The handler of a type.
    pub fn get(&self, task_type: &str) -> Option<&Arc<dyn TaskHandler>> {
        self.handlers.get(task_type)
    }

    /// All types, in order of name.
    pub fn task_types(&self) -> impl Iterator<Item = &str> {
        self.handlers.keys().map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::handlers::echo::EchoHandler;
    use rc_node_handler::TaskContext;
    use rc_node_model::task::error::TaskError;
    use serde_json::Value;

    struct Named(&'static str);

    #[async_trait::async_trait]
    impl TaskHandler for Named {
        fn task_type(&self) -> &str {
            self.0
        }
        async fn execute(&self, _: TaskContext, _: Value) -> Result<Value, TaskError> {
            Ok(Value::Null)
        }
    }

    #[test]
    fn a_type_has_one_handler_and_a_proper_name() {
        let mut registry = HandlerRegistry::new();
        registry.register(Arc::new(EchoHandler)).unwrap();
        assert_eq!(registry.register(Arc::new(EchoHandler)), Err(RegistryError::Duplicate("echo".into())));
        for bad in ["", "two words", "ümlaut", "a/b"] {
            assert_eq!(registry.register(Arc::new(Named(bad))), Err(RegistryError::Name(bad.into())));
        }
        registry.register(Arc::new(Named("acme.fibonacci:2"))).unwrap();
        assert_eq!(registry.task_types().collect::<Vec<_>>(), ["acme.fibonacci:2", "echo"]);
    }
}
