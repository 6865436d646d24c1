//! Notices that the blob store or the disk of this device is full.

use crate::devices::WatchedDevice;
use crate::notifier::Notifier;
use crate::trouble::TroubleReport;
use rc_node_base::disks::disk_space::BLOB_SPARE_BYTES;
use rc_node_model::api::StoreView;
use rc_node_model::health;
use std::time::Duration;

/// Pauses between two looks, each of which counts all blobs: after a change of the store, and without one.
const PAUSE_MIN: Duration = Duration::from_secs(5);
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// The time of the last look, and the bytes in the store then.
#[derive(Debug, Default)]
pub struct StoreWatch(Option<(Duration, u64)>);

impl StoreWatch {
    /// Whether to look now. `now` is the time of a monotonic clock.
    pub fn is_due(&mut self, now: Duration, used: u64) -> bool {
        let is_due = self.0.is_none_or(|(at, before)| now >= at + if before == used { PAUSE_MAX } else { PAUSE_MIN });
        if is_due {
            self.0 = Some((now, used));
        }
        is_due
    }

    /// Raises or ends the trouble. It ends only with some room to spare, so a store at its limit sends one message.
    pub fn look(notifier: &Notifier, me: &WatchedDevice, store: &StoreView, is_disk_working: bool) {
        let key = format!("store/{}", me.id);
        let name = &me.name;
        let mut named = store.clone();
        named.device.clone_from(name);
        let Some(trouble) =
            health::of_store(&named).or_else(|| (!is_disk_working).then(|| health::unhealthy_disk(name)))
        else {
            let has_disk = store.disk_free_bytes.is_none_or(|free| free + store.prunable >= 2 * BLOB_SPARE_BYTES);
            if has_disk && store.kept() <= store.max_bytes / 5 * 4 {
                notifier.end(&key, &format!("{name} has room again"));
            }
            return;
        };
        let report = TroubleReport::new("store_full", &trouble.title, &trouble.cause).device(name);
        notifier.raise(&key, report.hint("rc-node doctor").field("device_id", me.id.to_string()));
    }
}
