//! The suspensions that the commands of a task or a job have been through, summed by device and cause.

use super::{CodedReason, ReasonKind};
use rc_node_base::units::show_duration;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A job's report has to fit into a task.
const KINDS_MAX: usize = 16;

/// The suspensions on one device that had one cause.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct PastSuspension {
    /// The name of the device; empty if there were several.
    pub device: String,
    /// The cause in words; empty if it is not known, or if there were several.
    pub why: String,
    /// The number of suspensions.
    pub count: u32,
    /// Their length in total.
    pub length_ms: u64,
}

impl PastSuspension {
    /// One suspension.
    #[must_use]
    pub fn new(device: &str, why: &str, length_ms: u64) -> Self {
        Self { device: device.to_owned(), why: why.to_owned(), count: 1, length_ms }
    }

    /// The suspensions that the `cause` of a task lists, as its first or a further reason.
    #[must_use]
    pub fn listed(cause: Option<&CodedReason>) -> &[Self] {
        let Some(cause) = cause else { return &[] };
        match cause.kind() {
            ReasonKind::WasSuspended { suspensions } => suspensions,
            _ => Self::listed(cause.also.as_deref()),
        }
    }

    /// Adds these suspensions to a list. The last entry of a full list takes all further kinds.
    pub fn add_to(self, list: &mut Vec<Self>) {
        let same = list.iter().position(|known| known.device == self.device && known.why == self.why);
        let Some(known) = list.get_mut(same.unwrap_or(KINDS_MAX - 1)) else { return list.push(self) };

        known.count = known.count.saturating_add(self.count);
        known.length_ms = known.length_ms.saturating_add(self.length_ms);
        if known.device != self.device {
            known.device.clear();
        }
        if known.why != self.why {
            known.why.clear();
        }
    }

    /// The suspensions in plain words.
    #[must_use]
    pub fn words(&self) -> String {
        let Self { device, why, count, .. } = self;
        let times = if *count == 1 { String::new() } else { format!(" {count} times") };
        let on = if device.is_empty() { "" } else { " on " };
        let length = show_duration(Duration::from_millis(self.length_ms));
        let colon = if why.is_empty() { "" } else { ": " };
        format!("was suspended{times}{on}{device} for {length}{colon}{why}").replace(char::is_control, " ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_bounded_and_keeps_its_sums() {
        let mut list = Vec::new();
        for celsius in (40..70).chain([40]) {
            PastSuspension::new("pixel", &format!("battery {celsius} °C"), 1_000).add_to(&mut list);
        }

        assert_eq!(list.len(), KINDS_MAX);
        assert_eq!(list[0].words(), "was suspended 2 times on pixel for 2.0 s: battery 40 °C");
        assert_eq!(list[KINDS_MAX - 1].words(), "was suspended 15 times on pixel for 15 s");
    }
}
