//! Detects duplicate identities: two hosts that run with the same key, or a disk restored from an older image (rule 1).
//! Links deliver in order and one ends before the next begins, so the incarnations that a single host names never go
//! back, and two starts never have the same number.

use super::PeerSessions;
use crate::core::{LocalContext, PendingWork};
use crate::device::DeviceRecord;
use crate::effect::SchedulerEvent;
use crate::id::{DeviceId, Incarnation};
use crate::time::{MonoTime, TimeSpan};

/// Contradictions before a report: a restored disk causes only one or two.
const TIMES: u8 = 3;
/// Period in which they must occur, and shortest interval between reports.
const WINDOW: TimeSpan = TimeSpan::from_secs(60);
/// How long a device is shown as a duplicate identity.
const SHOWN: TimeSpan = TimeSpan::from_secs(300);

/// The last statements of a device about itself, and the number of its contradictions.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct IdentityDoubts {
    /// The incarnation in the last record over its own link, and the random number of that start.
    last: (Incarnation, u32),
    since: MonoTime,
    times: u8,
    told: Option<MonoTime>,
}

impl IdentityDoubts {
    /// Whether a duplicate was reported recently.
    pub(crate) fn is_doubted(&self, now: MonoTime) -> bool {
        self.told.is_some_and(|told| now.since(told) < SHOWN)
    }
}

impl PeerSessions {
    /// Compares a record received over the device's own link with the previous one.
    pub(crate) fn compare_with_last(&mut self, env: &LocalContext, agenda: &mut PendingWork, record: &DeviceRecord) {
        let Some(peer) = self.by_id.get_mut(&record.device) else { return };
        let (incarnation, start) = core::mem::replace(&mut peer.identity.last, (record.incarnation, record.start));
        if incarnation.boots == record.incarnation.boots && start != record.start {
            self.doubt_identity(env, agenda, record.device);
        }
    }

    /// Counts a contradiction that a single host cannot cause.
    pub(super) fn doubt_identity(&mut self, env: &LocalContext, agenda: &mut PendingWork, device: DeviceId) {
        let Some(peer) = self.by_id.get_mut(&device) else { return };
        let now = env.now();
        let identity = &mut peer.identity;
        if now.since(identity.since) > WINDOW {
            (identity.since, identity.times) = (now, 0);
        }
        identity.times = identity.times.saturating_add(1);
        if identity.times == TIMES {
            identity.told = Some(now);
            agenda.notify(SchedulerEvent::Twins { device });
        }
    }
}
