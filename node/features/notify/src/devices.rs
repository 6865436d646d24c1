//! Notices devices that stay offline.

use crate::notifier::Notifier;
use crate::trouble::TroubleReport;
use rc_node_base::units::show_estimate;
use rc_scheduler::DeviceId;
use std::collections::BTreeMap;
use std::time::Duration;

/// A device is reported after this time …
const OFFLINE_AFTER: Duration = Duration::from_secs(30 * 60);
/// … and one with a battery, which sleeps at night and leaves the house, after this one.
const PORTABLE_OFFLINE_AFTER: Duration = Duration::from_secs(24 * 3600);
const KIND: &str = "device_offline";

/// Whether a device is there, as this one sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub enum DevicePresence {
    Online,
    Offline,
    /// Only other devices hear it, or its silence is recent.
    Unclear,
    /// It has left the cluster, or was revoked.
    Left,
}

/// A device that runs tasks.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct WatchedDevice {
    pub id: DeviceId,
    pub name: String,
    pub is_portable: bool,
    pub presence: DevicePresence,
}

impl WatchedDevice {
    fn key(&self) -> String {
        format!("offline/{}", self.id)
    }

    fn report(&self, title: &str, cause: &str) -> TroubleReport {
        let report = TroubleReport::new(KIND, &format!("{} {title}", self.name), cause).device(&self.name);
        report.hint("rc-node peers").field("device_id", self.id.to_string())
    }
}

impl Notifier {
    /// Reports an offline device before its usual time, because something is down without it.
    pub fn device_missed(&self, id: DeviceId, name: &str, effects: &str) {
        let device = WatchedDevice { id, name: name.to_owned(), is_portable: false, presence: DevicePresence::Offline };
        self.raise(&device.key(), device.report("is offline", effects).hint("rc-node doctor"));
    }
}

/// Since when each device is offline, and the number of times that its trouble had ended by then. Begin a new watch after
/// this device has slept.
#[derive(Debug, Default)]
pub struct OfflineWatch(BTreeMap<DeviceId, (Duration, u32)>);

impl OfflineWatch {
    /// Raises and ends troubles. `now` is the time of a monotonic clock.
    pub fn look(&mut self, notifier: &Notifier, now: Duration, me: &WatchedDevice, others: &[WatchedDevice]) {
        let chosen = notifier.state().targets().filter_map(|(_, target)| target.offline_after_ms).min();
        let limit = |device: &WatchedDevice| {
            let usual = if device.is_portable { PORTABLE_OFFLINE_AFTER } else { OFFLINE_AFTER };
            chosen.map_or(usual, Duration::from_millis)
        };
        let mut unreported = Vec::new();

        for device in others {
            match device.presence {
                DevicePresence::Online => notifier.end(&device.key(), &format!("{} is online again", device.name)),
                DevicePresence::Left => notifier.end(&device.key(), &format!("{} has left the cluster", device.name)),
                DevicePresence::Offline | DevicePresence::Unclear => {}
            }

            let phase = notifier.phase(&device.key());
            // Another device may see it return first.
            if device.presence != DevicePresence::Offline
                || self.0.get(&device.id).is_some_and(|seen| seen.1 != phase / 2)
            {
                self.0.remove(&device.id);
            }

            if device.presence == DevicePresence::Offline {
                let (since, _) = *self.0.entry(device.id).or_insert((now, phase / 2));
                unreported.extend(phase.is_multiple_of(2).then(|| (device, now.saturating_sub(since))));
            }
        }

        let is_alone = !others.iter().any(|device| device.presence == DevicePresence::Online);
        let mut due = unreported.iter().filter(|(device, time)| *time >= limit(device));
        if !is_alone {
            notifier.end(&me.key(), &format!("{} is online again", me.name));
        } else if unreported.len() > 1 {
            // One device that is cut off is more likely than all others failing at once.
            if let Some((_, time)) = due.find(|(_, time)| *time >= limit(me)) {
                let names: Vec<_> = unreported.iter().map(|(device, _)| &device.name[..]).collect();
                let cause = format!("no answer for {} from {}", show_estimate(*time), names.join(", "));
                notifier.raise(
                    &me.key(),
                    TroubleReport { is_doubtful: true, ..me.report("reaches no other device", &cause) },
                );
            }
            return;
        }

        for (device, time) in due {
            let cause = format!("it has not answered for {}", show_estimate(*time));
            notifier
                .raise(&device.key(), TroubleReport { is_doubtful: is_alone, ..device.report("is offline", &cause) });
        }
    }
}
