//! Tests the slots of waiting parents and of abandoned handlers (rule 26d). The device has one slot.

use super::*;

impl Core {
    fn running(&mut self) -> usize {
        self.drain();
        self.persisted();
        self.core.view().running().count()
    }
}

#[test]
fn a_parent_frees_its_slot_and_its_cores_only_while_it_waits() {
    let mut core = Core::new();
    let one_core = Capacity { cpu_cores_milli: Some(1_000), ..core.core.view().own().capacity.clone() };
    core.does(SchedulerInput::Capacity(Box::new(one_core)));
    let spec = TaskSpec { extra: b"{\"cores_milli\":1000}".as_slice().into(), ..echo() };

    core.submit(spec.clone());
    core.persisted();
    let (parent, epoch) = core.core.view().running().next().expect("it runs");
    core.submit(spec.clone());
    core.core.note_subtask_wait(core.now, parent, Epoch(epoch.0 + 1), true);
    assert_eq!(core.running(), 1, "the wait of another attempt frees nothing");

    core.core.note_subtask_wait(core.now, parent, epoch, true);
    assert_eq!(core.running(), 2);

    core.core.note_subtask_wait(core.now, parent, epoch, false);
    core.drain();
    core.submit(spec);
    let (task, epoch) = core.core.view().running().find(|(task, _)| *task != parent).expect("the subtask runs");
    core.does(SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Ended(outcome(None)) });
    assert_eq!(core.running(), 1, "the parent has its slot again");
}

#[test]
fn an_abandoned_handler_takes_a_slot_until_it_returns() {
    let mut core = Core::new();
    core.core.note_abandoned_handlers(core.now, 1);
    core.drain();
    core.submit(echo());
    assert_eq!(core.running(), 0);

    core.core.note_abandoned_handlers(core.now, 0);
    assert_eq!(core.running(), 1);
}
