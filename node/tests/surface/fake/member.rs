//! The members of the fake node's cluster.

use rc_node::driver::PeerReport;
use rc_scheduler::{Capacity, DeviceId, DeviceRecord, Incarnation, Role};

pub(super) fn peer(id: DeviceId, name: &str, me: bool) -> PeerReport {
    let capacity = Capacity {
        name: name.to_owned(),
        role: Some(Role::Worker),
        platform: "linux".into(),
        arch: "x86_64".into(),
        cpu_cores_milli: Some(4_000),
        cpu_usage_ppm: Some(125_000),
        memory_total_bytes: Some(4 << 30),
        max_concurrent_tasks: 5,
        ..Capacity::default()
    };
    PeerReport {
        id,
        me,
        record: Some(DeviceRecord { device: id, capacity, ..DeviceRecord::default() }),
        state: "idle",
        incarnation: Some(Incarnation { boots: 1, wakes: 0 }),
        heard_ms_ago: (!me).then_some(40),
        address: None,
        version: None,
        twins: false,
        drops_large_packets: false,
    }
}
