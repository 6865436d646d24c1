//! Describes the built-in task types without their handlers, which other devices and builds of this program may lack. A
//! request is checked before any device is chosen.

use super::{BUILT_IN, TaskError};
use rc_scheduler::WhyNot;
use serde_json::Value;

/// Checks a payload without running it.
pub(crate) type Check = fn(&Value) -> Result<(), TaskError>;

/// A built-in task type.
pub(crate) struct Descriptor {
    /// The name that tasks give as `task_type`.
    pub(crate) name: &'static str,
    /// Whether devices offer the type without `--allow`, because its tasks cannot access anything on the device.
    pub(crate) by_default: bool,
    /// Whether a second run could be noticed outside the task's result.
    pub(crate) side_effects: bool,
    /// Whether the handler enforces the limits of a task's sandbox on every device. If not, the device must be able to.
    pub(crate) own_limits: bool,
    /// The limits that no device enforces for the type, so that a task with one is refused.
    pub(crate) refuses: &'static [&'static str],
    /// Why this program cannot run the type, if it cannot.
    pub(crate) missing: Option<WhyNot>,
    /// `None` accepts any payload.
    pub(crate) check: Option<Check>,
    /// Payload fields that hold one text.
    pub(crate) texts: &'static [&'static str],
    /// Payload fields that hold several texts, as a list or an object.
    pub(crate) text_lists: &'static [&'static str],
    /// Payload fields with the command line or expression by which people recognise a task; the first one counts.
    pub(crate) line: &'static [&'static str],
    /// A payload field and its value, for examples.
    pub(crate) example: Option<(&'static str, &'static str)>,
    /// Things that the payload names and a device may lack.
    pub(crate) names: Names,
}

/// Something in a payload that a device may lack.
#[derive(Clone, Copy)]
pub(crate) enum Names {
    /// Nothing that is known before the task runs.
    Nothing,
    /// A program, the first word of `argv`.
    Program,
    /// A host, in `url`.
    Host,
    /// Files, in `path` and `destination`.
    Files,
}

impl Descriptor {
    /// A type whose tasks can run anywhere and any number of times.
    pub(super) const fn pure(name: &'static str) -> Self {
        Self {
            name,
            by_default: true,
            side_effects: false,
            own_limits: true,
            refuses: &[],
            missing: None,
            check: None,
            texts: &[],
            text_lists: &[],
            line: &[],
            example: None,
            names: Names::Nothing,
        }
    }

    /// A type whose tasks access the device or the network, so that its owner must allow it.
    pub(super) const fn on_request(name: &'static str) -> Self {
        Self { by_default: false, side_effects: true, ..Self::pure(name) }
    }
}

/// The built-in type of this name.
pub(crate) fn built_in(task_type: &str) -> Option<&'static Descriptor> {
    BUILT_IN.iter().find(|known| known.name == task_type)
}

/// The built-in types that devices offer `by_default`, or those that their owners must allow.
pub(crate) fn offered(by_default: bool) -> impl Iterator<Item = &'static str> {
    BUILT_IN.iter().filter(move |known| known.by_default == by_default).map(|known| known.name)
}

/// Why this program cannot run a type: it was built without the handler, or the handler needs another system.
pub(super) const fn missing(is_built: bool, is_possible: bool) -> Option<WhyNot> {
    match (is_built, is_possible) {
        (false, _) => Some(WhyNot::NotBuilt),
        (_, false) => Some(WhyNot::NotHere),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::running::handlers::echo::Echo;
    use crate::running::handlers::sleep::Sleep;
    use crate::running::handlers::system_info::SystemInfo;
    use crate::running::handlers::{TaskContext, TaskHandler};
    use std::sync::Arc;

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
        let pure: [&dyn TaskHandler; 3] = [&Echo, &Sleep, &system_info];
        for handler in pure {
            assert!(!handler.side_effects(), "{}", handler.task_type());
        }
        assert!(Render.side_effects(), "a type that is not built in may do anything");
    }
}
