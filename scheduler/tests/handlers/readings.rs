//! Looks at the readings of sensors, which a large cluster does not gossip (rule 19c).

use super::*;

/// A device in session with two peers, for which that is a large cluster.
fn among_many() -> Core {
    let mut core = Core::with(ME, Config { all_beat_up_to: 1, ..Config::default() });
    for peer in [PEER, 3] {
        let hello =
            Hello { incarnation: INC, protocol: 1, members_hash: 0, declared_dead: None, known: None, reply: false };
        core.does(Input::PeerUp(device(peer)));
        core.does(Input::Message { from: device(peer), message: Message::Hello(hello) });
        core.persisted();
    }
    core
}

fn sent(core: &mut Core, input: Input) -> Vec<Message> {
    let message = |effect| if let Effect::Send { message, .. } = effect { Some(message) } else { None };
    core.effects(input).into_iter().filter_map(message).collect()
}

#[test]
fn a_look_asks_all_devices_of_a_large_cluster_once_and_none_of_a_small_one() {
    let mut core = among_many();
    assert!(!core.core.view().has_readings());
    assert_eq!(sent(&mut core, Input::Look), [Message::Look, Message::Look]);
    assert!(core.core.view().has_readings());
    assert_eq!(sent(&mut core, Input::Look), []);

    let mut core = Core::with_peer();
    assert!(core.core.view().has_readings());
    assert_eq!(sent(&mut core, Input::Look), []);
}

#[test]
fn a_look_is_answered_if_the_readings_have_changed() {
    let mut core = among_many();
    let look = || Input::Message { from: device(PEER), message: Message::Look };
    assert_eq!(sent(&mut core, look()), []);
    let warm = Capacity { temperature_milli_c: Some(50_000), ..core.core.view().own().capacity.clone() };
    core.does(Input::Capacity(Box::new(warm.clone())));
    let answer = sent(&mut core, look());
    assert!(matches!(answer.as_slice(), [Message::Record(record)] if record.capacity == warm), "{answer:?}");
    assert_eq!(sent(&mut core, look()), []);
}
