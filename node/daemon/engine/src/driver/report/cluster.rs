//! Lists the members as this device sees them.

use super::super::peers::PeerDirectory;
use rc_node_model::reports::PeerReport;
use rc_node_model::states::DeviceState;
use rc_scheduler::{Blocked, DeviceId, DeviceRecord, Liveness, MonoTime, PeerSnapshot, SchedulerView};

/// This device first, then the others ordered by id.
pub(in crate::driver) fn peers(
    view: SchedulerView<'_>,
    now: MonoTime,
    network: &PeerDirectory,
    waits: impl Fn(DeviceId) -> bool,
) -> Vec<PeerReport> {
    let is_running = view.running().next().is_some();
    let own = if is_running { rests(view.own()).unwrap_or(DeviceState::Working) } else { state(view.own()) };
    let me = PeerReport {
        id: view.me(),
        me: true,
        record: Some(view.own().clone()),
        state: own.word(),
        incarnation: Some(view.incarnation()),
        heard_ms_ago: Some(0),
        address: None,
        version: Some(env!("CARGO_PKG_VERSION").to_owned()),
        twins: false,
        drops_large_packets: false,
    };

    let other = |peer: PeerSnapshot<'_>| PeerReport {
        id: peer.device,
        me: false,
        record: peer.record.cloned(),
        state: match peer.liveness {
            Liveness::Online => peer.record.map_or(DeviceState::Idle, state),
            Liveness::Unknown | Liveness::NotResponding => DeviceState::NotResponding,
            Liveness::Offline => DeviceState::Offline,
        }
        .word(),
        incarnation: peer.incarnation,
        // An offline device without a round trip has said nothing since this node started.
        heard_ms_ago: match peer.liveness {
            Liveness::Unknown => None,
            Liveness::Offline if peer.rtt.is_none() => None,
            _ => Some(now.since(peer.heard).as_ms()),
        },
        address: network.address(peer.device).map(ToString::to_string),
        version: network.version(peer.device).cloned(),
        twins: peer.duplicate_identity,
        drops_large_packets: false,
    };

    let left = |device| view.members().has_left(device);
    // A device that has left is shown as long as it is online, because tasks may run there.
    let is_shown =
        |peer: &PeerSnapshot<'_>| peer.liveness == Liveness::Online || !left(peer.device) || waits(peer.device);
    std::iter::once(me).chain(view.peers().filter(is_shown).map(other)).collect()
}

/// The state of a device that accepts no work because of its owner or its disk. A temporarily overloaded device does
/// not count.
fn rests(record: &DeviceRecord) -> Option<DeviceState> {
    let blocked = &record.capacity.blocked;
    if blocked.contains(&Blocked::Draining) {
        Some(DeviceState::Draining)
    } else if blocked.iter().all(|by| *by == Blocked::Busy) {
        None
    } else {
        Some(DeviceState::Paused)
    }
}

fn state(record: &DeviceRecord) -> DeviceState {
    rests(record).unwrap_or(if record.active_tasks > 0 { DeviceState::Working } else { DeviceState::Idle })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overloaded_device_is_not_reported_as_paused() {
        let word = |blocked: &[Blocked], active_tasks| {
            let mut record = DeviceRecord { active_tasks, ..DeviceRecord::default() };
            record.capacity.blocked = blocked.iter().copied().collect();
            state(&record).word()
        };
        assert_eq!((word(&[], 0), word(&[Blocked::Busy], 1)), ("idle", "working"));
        assert_eq!(word(&[Blocked::Busy, Blocked::Policy], 1), "paused");
        assert_eq!(word(&[Blocked::Paused, Blocked::Draining], 1), "draining");
    }
}
