//! Turns log events into the few lines that a node shows on its terminal: devices that come or go, warnings and errors.

use rc_node_base::locks::locked;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::Mutex;
use tokio::sync::mpsc;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

/// The event for a device that is online and has sent its name. Its fields are `device` and `name`.
pub const DEVICE_ONLINE: &str = "device online";
/// The event for a lost device. It also has the field `why`.
pub const DEVICE_OFFLINE: &str = "device offline";

/// The layer that sends the lines.
pub(super) struct TerminalNotices {
    lines: mpsc::Sender<String>,
    shown: Mutex<ShownNotices>,
}

/// Prevents repeated lines, also when the node restarts in its process.
#[derive(Default)]
struct ShownNotices {
    /// Whether each device was last shown as online, by id.
    devices: BTreeMap<String, bool>,
    /// The latest warnings and errors.
    problems: BTreeSet<String>,
}

/// Most problems that are remembered.
const PROBLEMS_MAX: usize = 32;

#[derive(Default)]
struct EventFields(BTreeMap<&'static str, String>);

impl Visit for EventFields {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.0.insert(field.name(), value.replace(char::is_control, " "));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.record_str(field, &format!("{value:?}"));
    }
}

impl EventFields {
    fn take(&mut self, name: &str) -> String {
        self.0.remove(name).unwrap_or_default()
    }

    /// The message, followed by the fields that mean something to people.
    fn into_words(mut self) -> String {
        // An old kernel has many shortfalls.
        if self.0.contains_key("shortfall") || self.0.contains_key("advice") {
            return "the sandbox is weaker than it could be; see `rc-node status`".to_owned();
        }

        let message = self.take("message");
        self.0.retain(|name, _| !["event", "trace_id"].contains(name));
        let details = Vec::from_iter(self.0.iter().map(|(name, value)| format!("{name}: {value}")));
        if details.is_empty() { message } else { format!("{message} ({})", details.join("; ")) }
    }
}

impl ShownNotices {
    fn online(&mut self, mut fields: EventFields) -> Option<String> {
        let is_first = self.devices.is_empty();
        if self.devices.insert(fields.take("device"), true) == Some(true) {
            return None;
        }

        let name = fields.take("name");
        Some(if is_first { format!("this device is in a cluster with {name}") } else { format!("{name} is online") })
    }

    fn offline(&mut self, mut fields: EventFields) -> Option<String> {
        let was_online = std::mem::replace(self.devices.get_mut(&fields.take("device"))?, false);
        was_online.then(|| format!("{} is offline: {}", fields.take("name"), fields.take("why")))
    }

    fn problem(&mut self, severity: &str, fields: EventFields) -> Option<String> {
        let line = format!("{severity}: {}", fields.into_words());
        if self.problems.len() == PROBLEMS_MAX {
            self.problems.clear();
        }
        self.problems.insert(line.clone()).then_some(line)
    }
}

impl TerminalNotices {
    pub(super) fn new(lines: mpsc::Sender<String>) -> Self {
        Self { lines, shown: Mutex::default() }
    }
}

impl<S: Subscriber> Layer<S> for TerminalNotices {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut fields = EventFields::default();
        event.record(&mut fields);

        let line = match (event.metadata().name(), *event.metadata().level()) {
            (DEVICE_ONLINE, _) => locked(&self.shown).online(fields),
            (DEVICE_OFFLINE, _) => locked(&self.shown).offline(fields),
            (_, Level::WARN) => locked(&self.shown).problem("warning", fields),
            (_, Level::ERROR) => locked(&self.shown).problem("error", fields),
            _ => None,
        };
        if let Some(line) = line {
            // A stalled terminal must not stop the node. The log has the event.
            drop(self.lines.try_send(line));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tracing_subscriber::layer::SubscriberExt;

    #[test]
    fn only_changes_and_new_problems_are_shown() {
        let (sender, mut lines) = mpsc::channel(32);
        tracing::subscriber::with_default(tracing_subscriber::registry().with(TerminalNotices::new(sender)), || {
            for shortfall in ["no namespaces", "no Landlock"] {
                tracing::info!("started");
                tracing::warn!(shortfall, "weak");
                tracing::info!(name: DEVICE_ONLINE, name = "attic", device = 1);
                tracing::warn!(name: DEVICE_OFFLINE, name = "barn", device = 2, why = "it was never here");
            }
            tracing::warn!(name: DEVICE_OFFLINE, name = "attic", device = 1, why = "it does not answer");
            tracing::info!(name: DEVICE_ONLINE, name = "attic", device = 1);
            tracing::error!(error = "no\nspace", trace_id = 7, "cannot write");
        });

        let expected = [
            "warning: the sandbox is weaker than it could be; see `rc-node status`",
            "this device is in a cluster with attic",
            "attic is offline: it does not answer",
            "attic is online",
            "error: cannot write (error: no space)",
        ];
        assert_eq!(Vec::from_iter(std::iter::from_fn(|| lines.try_recv().ok())), expected);
    }
}
