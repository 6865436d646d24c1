//! Tests that the roles of a certified cluster bind, whatever a device says of itself (rule 13b).

use super::*;

const SUBMITS: MemberRights = MemberRights { submits: true, runs: false };
const RUNS: MemberRights = MemberRights { submits: false, runs: true };
const THIRD: u8 = 3;

/// In session with a peer, in a cluster where the two have these rights, and a third device has all.
fn with_rights(me: MemberRights, peer: MemberRights) -> Core {
    let mut core = Core::with_peer();
    core.does(SchedulerInput::Belongs(
        [(device(ME), me), (device(PEER), peer), (device(THIRD), MemberRights::ALL)].into(),
    ));
    core.persisted();
    core
}

fn frame(facts: Vec<(TaskId, Fact)>) -> PeerMessage {
    PeerMessage::Facts(FactsFrame { frame: 1, first: 1, facts })
}

#[test]
fn a_device_that_may_only_submit_runs_nothing() {
    let mut core = with_rights(SUBMITS, MemberRights::ALL);
    assert_eq!(core.submit(echo()), ["persist submitted"], "its own tasks wait for another device");
    let mut core = with_rights(SUBMITS, MemberRights::ALL);
    let (_, facts) = lease_to_me(INC);
    assert_eq!(core.says(frame(facts)), ["persist submitted, leased, refused"]);
}

#[test]
fn a_device_that_may_only_submit_has_its_own_tasks_run_and_coordinates_no_others() {
    let mut core = with_rights(MemberRights::ALL, SUBMITS);
    let (_, facts) = lease_to_me(INC);
    assert_eq!(core.says(frame(facts)), ["start attempt 1", "persist submitted, leased"]);
    let mut core = with_rights(MemberRights::ALL, SUBMITS);
    let mut other = Core::of(THIRD);
    other.submit(echo());
    let task = other.task();
    let mut facts: Vec<_> = other.core.view().record(task).expect("it is kept").facts().cloned().collect();
    facts.retain(|fact| matches!(fact, Fact::Submitted(_)));
    facts.push(lease_to_me(INC).1.remove(1).1);
    let facts = facts.into_iter().map(|fact| (task, fact)).collect();
    assert_eq!(core.says(frame(facts)), ["persist submitted, leased, released stale"]);
}

#[test]
fn tasks_of_a_device_that_may_not_submit_are_dropped_and_not_asked_for() {
    let mut core = with_rights(MemberRights::ALL, RUNS);
    let (_, facts) = lease_to_me(INC);
    assert_eq!(core.says(frame(facts)), ["send stored"], "or it would send them again");
    assert_eq!(core.core.view().kept_tasks(), 0);
    let members_hash = core.core.view().members().hash();
    let offered = BucketDigest { members_hash, buckets: vec![7; 256], reply: true };
    let equal = PeerMessage::Digest(BucketDigest { reply: false, ..offered.clone() });
    let effects = core.effects(SchedulerInput::Message { from: device(PEER), message: PeerMessage::Digest(offered) });
    assert_eq!(effects, [Effect::Send { to: device(PEER), message: equal }]);
}

#[test]
fn a_device_that_may_not_submit_refuses_tasks() {
    let mut core = with_rights(RUNS, MemberRights::ALL);
    assert_eq!(core.submit(echo()), ["reply Refused(MayNotSubmit)"]);
}
