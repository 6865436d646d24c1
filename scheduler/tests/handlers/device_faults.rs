//! Tests that a failure that is the device's fault does not count against the task (rule 24c).

use super::blame::is_there;
use super::*;

/// The attempt that runs here ends by this device's fault.
fn fails_here(core: &mut Core, fault: DeviceFault) {
    let (task, epoch) = core.core.view().running().next().expect("it runs here");
    let outcome = outcome(Some(ErrorClass::Task)).with_device_fault(fault);
    core.does(SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Ended(outcome) });
    core.persisted();
}

fn leases(core: &Core, task: TaskId) -> Vec<(DeviceId, u32, u32)> {
    let record = core.core.view().record(task).expect("it is kept");
    let mut leases: Vec<_> =
        record.facts().filter_map(|f| if let Fact::Leased(l) = f { Some(*l) } else { None }).collect();
    leases.sort_by_key(|lease| lease.epoch);
    leases.iter().map(|lease| (lease.to, lease.attempt, lease.losses)).collect()
}

/// With a peer that has free slots, and a task that runs here.
fn runs_here() -> (Core, TaskId) {
    let mut core = Core::with(ME, SchedulerConfig { isolated: TimeSpan::from_secs(60), ..SchedulerConfig::default() });
    core.meets_peer();
    core.submit(echo());
    core.persisted();
    let task = core.task();
    is_there(&mut core, INC);
    (core, task)
}

#[test]
fn another_device_gets_the_task_at_once_and_no_attempt_is_used() {
    let (me, peer) = (device(ME), device(PEER));
    for (fault, losses) in [(DeviceFault::Unable, 0), (DeviceFault::Killed, 1)] {
        let (mut core, task) = runs_here();
        fails_here(&mut core, fault);
        assert_eq!(leases(&core, task), [(me, 1, 0), (peer, 1, losses)], "{fault:?}");
        // Other tasks of its kind are kept away, although this device is idle.
        core.submit(echo());
        core.persisted();
        assert_eq!(core.core.view().running().count(), 0, "{fault:?}");
    }
}

#[test]
fn a_task_that_no_device_can_run_fails_with_that_reason() {
    let mut core = Core::new();
    core.submit(echo());
    core.persisted();
    fails_here(&mut core, DeviceFault::Unable);
    core.persisted();
    assert_eq!(core.status(), Status::Failed);
    let (mut core, task) = runs_here();
    fails_here(&mut core, DeviceFault::Unable);
    let lease = core.core.view().record(task).and_then(|record| record.resolve().lease.copied()).expect("the peer's");
    let close = LeaseEnd::Finished(outcome(Some(ErrorClass::Task)).with_device_fault(DeviceFault::Unable));
    let closed = Fact::Closed(ClosedFact { epoch: lease.epoch, by: device(PEER), by_inc: INC, close });
    core.says(PeerMessage::Facts(FactsFrame { frame: FIRST, first: FIRST, facts: vec![(task, closed)] }));
    core.persisted();
    let record = core.core.view().record(task).expect("it is kept");
    let verdict = record.resolve().settled.map(|settled| settled.verdict.clone());
    assert!(
        matches!(&verdict, Some(TaskVerdict::Failed { class: ErrorClass::Task, epoch, .. })
            if *epoch == Some(lease.epoch)),
        "{verdict:?}"
    );
}

/// Killed tasks count like crashes of the device: the only device gets the task again, up to the crash limit.
#[test]
fn a_task_that_the_system_kills_is_tried_again_up_to_the_crash_limit() {
    let mut core = Core::new();
    let retry = RetryPolicy { max_retries: 0, crash_limit: 3, ..RetryPolicy::default() };
    core.submit(TaskSpec { retry, ..echo() });
    core.persisted();
    for killed in 1..=3 {
        assert_eq!(core.status(), Status::Assigned, "{killed}");
        fails_here(&mut core, DeviceFault::Killed);
        assert!(core.core.view().running().next().is_none(), "memory may be free a little later");
        core.now.mono = core.now.mono + TimeSpan::from_secs(10);
        core.does(SchedulerInput::Tick);
        core.persisted();
    }
    assert_eq!(core.status(), Status::Failed);
    let task = core.task();
    assert_eq!(leases(&core, task), [(device(ME), 1, 0), (device(ME), 1, 1), (device(ME), 1, 2)]);
}

/// A task that exceeded a limit that it asked for would do so everywhere (rule 24d).
#[test]
fn a_task_over_its_own_limit_is_not_retried() {
    for is_over in [false, true] {
        let mut core = Core::new();
        core.submit(echo());
        core.persisted();
        let (task, epoch) = core.core.view().running().next().expect("it runs here");
        let failed = outcome(Some(ErrorClass::ResourceExhausted));
        let outcome = if is_over { failed.with_own_limit() } else { failed };
        core.does(SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Ended(outcome) });
        core.persisted();
        assert_eq!(core.status() == Status::Failed, is_over);
    }
}

#[test]
fn an_explanation_says_why_a_device_comes_last() {
    let (mut core, task) = runs_here();
    fails_here(&mut core, DeviceFault::Unable);
    let view = core.core.view();
    let rows = view.explain(task, &echo(), view.record(task).expect("it is kept")).rows;
    let objections: Vec<_> = rows.iter().map(|row| (row.device, row.avoided, row.objection.is_some())).collect();
    assert_eq!(objections, [(device(PEER), false, false), (device(ME), true, true)]);
}
