//! Tests when a coordinator asks a device for room.

use super::*;

/// Whether the coordinator asks for room within this time.
fn asks_within(core: &mut Core, time: TimeSpan) -> bool {
    core.now.mono = core.now.mono + time;
    let asks = |effect: &Effect| {
        let Effect::Send { message: PeerMessage::Want(want), .. } = effect else { return false };
        want.count > 0
    };
    core.effects(SchedulerInput::Tick).iter().any(asks)
}

#[test]
fn a_device_whose_answer_overtook_a_lease_is_asked_again_soon() {
    let mut core = Core::with(ME, SchedulerConfig { isolated: TimeSpan::from_secs(60), ..SchedulerConfig::default() });
    core.meets_peer();
    core.submit(echo());
    core.persisted();
    blame::is_there(&mut core, INC);
    core.says(PeerMessage::Grant(CreditGrant { limit: 1 }));
    core.submit(echo());
    core.submit(echo());
    assert_eq!(core.core.view().running().count(), 1, "one runs here, one is leased to the peer, one waits");
    core.says(PeerMessage::Grant(CreditGrant { limit: 1 }));
    assert!(!asks_within(&mut core, TimeSpan::from_ms(50)));
    assert!(asks_within(&mut core, TimeSpan::from_ms(60)), "the peer may not have seen the lease when it answered");
    core.says(PeerMessage::Grant(CreditGrant { limit: 1 }));
    assert!(!asks_within(&mut core, TimeSpan::from_ms(900)), "it is full");
    assert!(asks_within(&mut core, TimeSpan::from_ms(200)));
}
