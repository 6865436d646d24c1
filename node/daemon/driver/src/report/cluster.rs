//! Lists the members as this device sees them.

use crate::network::peers::PeerDirectory;
use rc_node_model::reports::PeerReport;
use rc_node_model::states::DeviceState;
use rc_scheduler::{Blocked, DeviceId, DeviceRecord, Liveness, MonoTime, PeerSnapshot, SchedulerView};

/// Lists this device first, then the others ordered by id.
pub(crate) fn peers(
    view: SchedulerView<'_>,
    now: MonoTime,
    network: &PeerDirectory,
    awaits_approval: impl Fn(DeviceId) -> bool,
) -> Vec<PeerReport> {
    let mut reports = vec![own_report(view)];
    for peer in view.peers() {
        // A device that has left is shown as long as it is online, because tasks may run there.
        if peer.liveness == Liveness::Online || !view.members().has_left(peer.device) || awaits_approval(peer.device) {
            reports.push(peer_report(&peer, now, network));
        }
    }

    // The scheduler never hears of a refused device that was no member before, but its owner has to.
    for device in network.refused(now) {
        if reports.iter().all(|report| report.id != device) {
            reports.push(stranger_report(device, now, network));
        }
    }
    reports[1..].sort_by_key(|report| report.id);
    reports
}

fn stranger_report(device: DeviceId, now: MonoTime, network: &PeerDirectory) -> PeerReport {
    PeerReport {
        id: device,
        me: false,
        record: None,
        state: DeviceState::Offline.word(),
        incarnation: None,
        heard_ms_ago: None,
        address: network.refused_at(device, now).map(ToString::to_string),
        version: network.version(device).cloned(),
        twins: false,
        drops_large_packets: false,
    }
}

fn own_report(view: SchedulerView<'_>) -> PeerReport {
    let is_running = view.running().next().is_some();
    let state = if is_running { blocked_state(view.own()).unwrap_or(DeviceState::Working) } else { state(view.own()) };

    PeerReport {
        id: view.me(),
        me: true,
        record: Some(view.own().clone()),
        state: state.word(),
        incarnation: Some(view.incarnation()),
        heard_ms_ago: Some(0),
        address: None,
        version: Some(env!("CARGO_PKG_VERSION").to_owned()),
        twins: false,
        drops_large_packets: false,
    }
}

fn peer_report(peer: &PeerSnapshot<'_>, now: MonoTime, network: &PeerDirectory) -> PeerReport {
    let refused_at = network.refused_at(peer.device, now);
    let state = match peer.liveness {
        _ if refused_at.is_some() => DeviceState::Offline,
        Liveness::Online => peer.record.map_or(DeviceState::Idle, state),
        Liveness::Unknown | Liveness::NotResponding => DeviceState::NotResponding,
        Liveness::Offline => DeviceState::Offline,
    };
    let heard_ms_ago = match peer.liveness {
        Liveness::Unknown => None,
        // An offline device without a round trip has sent nothing since this node started.
        Liveness::Offline if peer.rtt.is_none() => None,
        _ => Some(now.since(peer.heard).as_ms()),
    };

    PeerReport {
        id: peer.device,
        me: false,
        record: peer.record.cloned(),
        state: state.word(),
        incarnation: peer.incarnation,
        heard_ms_ago,
        address: network.address(peer.device).or(refused_at).map(ToString::to_string),
        version: network.version(peer.device).cloned(),
        twins: peer.duplicate_identity,
        // The caller fills this in from the network.
        drops_large_packets: false,
    }
}

/// The state of a device that accepts no work because of its owner or its disk. A temporarily overloaded device does
/// not count.
fn blocked_state(record: &DeviceRecord) -> Option<DeviceState> {
    let blocked = &record.capacity.blocked;
    if blocked.contains(&Blocked::Draining) {
        Some(DeviceState::Draining)
    } else if blocked.iter().all(|by| *by == Blocked::Busy) {
        // The device is not blocked at all, or only overloaded.
        None
    } else {
        Some(DeviceState::Paused)
    }
}

fn state(record: &DeviceRecord) -> DeviceState {
    blocked_state(record).unwrap_or(if record.active_tasks > 0 { DeviceState::Working } else { DeviceState::Idle })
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
