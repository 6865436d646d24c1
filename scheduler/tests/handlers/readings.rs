//! Looks at the readings of sensors, which a large cluster does not gossip (rule 19c).

use super::*;

/// A device in session with two peers, for which that is a large cluster.
fn among_many() -> Core {
    let mut core = Core::with(ME, SchedulerConfig { all_beat_up_to: 1, ..SchedulerConfig::default() });
    for peer in [PEER, 3] {
        let hello = SessionHello {
            incarnation: INC,
            protocol: 1,
            members_hash: 0,
            declared_dead: None,
            known: None,
            reply: false,
        };
        core.does(SchedulerInput::PeerUp(device(peer)));
        core.does(SchedulerInput::Message { from: device(peer), message: PeerMessage::Hello(hello) });
        core.persisted();
    }
    core
}

fn sent(core: &mut Core, input: SchedulerInput) -> Vec<PeerMessage> {
    let message = |effect| if let Effect::Send { message, .. } = effect { Some(message) } else { None };
    core.effects(input).into_iter().filter_map(message).collect()
}

#[test]
fn a_look_asks_all_devices_of_a_large_cluster_once_and_none_of_a_small_one() {
    let mut core = among_many();
    assert!(!core.core.view().has_readings());
    assert_eq!(sent(&mut core, SchedulerInput::RefreshReadings), [PeerMessage::Look, PeerMessage::Look]);
    assert!(core.core.view().has_readings());
    assert_eq!(sent(&mut core, SchedulerInput::RefreshReadings), []);

    let mut core = Core::with_peer();
    assert!(core.core.view().has_readings());
    assert_eq!(sent(&mut core, SchedulerInput::RefreshReadings), []);
}

#[test]
fn a_look_is_answered_if_the_readings_have_changed() {
    let mut core = among_many();
    let look = || SchedulerInput::Message { from: device(PEER), message: PeerMessage::Look };
    assert_eq!(sent(&mut core, look()), []);
    let warm = Capacity { temperature_milli_c: Some(50_000), ..core.core.view().own().capacity.clone() };
    core.does(SchedulerInput::Capacity(Box::new(warm.clone())));
    let answer = sent(&mut core, look());
    assert!(matches!(answer.as_slice(), [PeerMessage::Record(record)] if record.capacity == warm), "{answer:?}");
    assert_eq!(sent(&mut core, look()), []);
}
