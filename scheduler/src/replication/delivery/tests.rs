use super::*;
use crate::effect::DiskEntry;

const PEER: DeviceId = DeviceId([2; 16]);

fn deliveries() -> PeerDeliveries {
    let mut deliveries = PeerDeliveries::default();
    deliveries.add(PEER, 1);
    deliveries
}

fn task(n: u8) -> TaskId {
    TaskId([n; 16])
}

#[test]
fn what_is_batched_is_sent_unless_the_peer_has_it() {
    let mut deliveries = deliveries();
    assert!(deliveries.gather(PEER, task(1), true) && !deliveries.gather(PEER, task(1), true));
    assert!(deliveries.gather(PEER, task(2), false));
    assert!(!deliveries.stop_gathering(PEER, task(1)), "another task is batched");
    assert!(deliveries.is_empty(PEER));
    deliveries.send_later_ones(PEER);
    assert!(!deliveries.is_empty(PEER) && deliveries.gathering().is_empty());
}

#[test]
fn a_missing_frame_is_requested_once() {
    let mut deliveries = deliveries();
    assert_eq!(deliveries.arrived(PEER, 5, 5), Ok(()));
    assert_eq!(deliveries.arrived(PEER, 5, 7), Err(true));
    assert_eq!(deliveries.arrived(PEER, 5, 8), Err(false));
    assert_eq!(deliveries.arrived(PEER, 5, 6), Ok(()));
}

#[test]
fn facts_are_acknowledged_when_they_are_on_disk() {
    let (mut deliveries, mut disk) = (deliveries(), WriteTracker::default());
    deliveries.owe_frame(PEER, 5, disk.horizon(), 0);
    deliveries.owe_frame(PEER, 6, disk.horizon(), 0);
    disk.stage(DiskEntry::Drop(task(1)));
    deliveries.owe_answer(PEER, Vec::from([(task(2), 9)]), disk.horizon());
    let frames = PendingAcks { frames: Some(6), announced: Vec::new() };
    assert_eq!(deliveries.take_acks(&disk, |_| true), [(PEER, frames)]);
    disk.flush(MonoTime(1));
    assert!(deliveries.take_acks(&disk, |_| true).is_empty());
    disk.persisted(1);
    let announced = PendingAcks { frames: None, announced: Vec::from([Vec::from([(task(2), 9)])]) };
    assert_eq!(deliveries.take_acks(&disk, |_| true), [(PEER, announced)]);
}
