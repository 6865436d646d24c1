//! Which device submits a due run of a schedule, and when.

use rc_scheduler::schedule::*;

const DUE: u64 = 1_800_000_000_000;
const SIGHT: ScheduleState = ScheduleState {
    now_ms: DUE,
    due_ms: DUE,
    done_ms: DUE - 900_000,
    since_ms: DUE - 3_600_000,
    is_busy: false,
    busy_ms: 0,
    turn: 0,
    missed: Missed::Once,
    overlap: Overlap::Skip,
};

#[test]
fn the_first_in_line_acts_at_once_and_the_others_in_turn() {
    assert_eq!(SIGHT.step_before(None), ScheduleStep::Submit);
    assert_eq!(ScheduleState { done_ms: DUE, ..SIGHT }.step_before(None), ScheduleStep::Done);
    let third = ScheduleState { turn: 2, ..SIGHT };
    assert_eq!(third.step_before(None), ScheduleStep::Wait(DUE + 2 * TURN_MS));
    assert_eq!(ScheduleState { now_ms: DUE + 2 * TURN_MS, ..third }.step_before(None), ScheduleStep::Submit);
    let last = DUE + TURN_MAX as u64 * TURN_MS;
    assert_eq!(ScheduleState { turn: 90, ..SIGHT }.step_before(None), ScheduleStep::Wait(last));
}

#[test]
fn every_turn_comes_in_the_first_half_of_the_time_to_the_next_due_time() {
    let step = |turn, every_ms| ScheduleState { turn, ..SIGHT }.step_before(Some(DUE + every_ms));
    assert_eq!(step(0, 10_000), ScheduleStep::Submit);
    assert_eq!(step(2, 10_000), ScheduleStep::Wait(DUE + 2_000));
    assert_eq!(step(90, 10_000), ScheduleStep::Wait(DUE + 5_000));
    assert_eq!(step(2, 60_000), ScheduleStep::Wait(DUE + 2 * TURN_MS));
}

#[test]
fn a_device_that_returns_waits_its_turn_from_then_on() {
    let back = DUE + 5 * LATE_MS;
    let returned = ScheduleState { since_ms: back, now_ms: back - 1, ..SIGHT };
    assert_eq!(returned.step_before(None), ScheduleStep::Wait(back));
    assert_eq!(
        ScheduleState { turn: 1, now_ms: back, ..returned }.step_before(None),
        ScheduleStep::Wait(back + TURN_MS)
    );
    assert_eq!(ScheduleState { now_ms: back, ..returned }.step_before(None), ScheduleStep::Submit);
    let skips = ScheduleState { now_ms: back, missed: Missed::Skip, ..returned };
    assert_eq!(skips.step_before(None), ScheduleStep::SkipMissed);
    // Being a little late is no miss, and a device that was there all the time has missed nothing.
    assert_eq!(ScheduleState { since_ms: DUE + LATE_MS, ..skips }.step_before(None), ScheduleStep::Submit);
    assert_eq!(ScheduleState { since_ms: SIGHT.since_ms, ..skips }.step_before(None), ScheduleStep::Submit);
}

#[test]
fn an_earlier_run_is_waited_for_replaced_or_left_alone() {
    let busy = |overlap| ScheduleState { is_busy: true, busy_ms: DUE, overlap, ..SIGHT };
    assert_eq!(busy(Overlap::Skip).step_before(None), ScheduleStep::SkipBusy);
    assert_eq!(busy(Overlap::Replace).step_before(None), ScheduleStep::Replace);
    assert_eq!(busy(Overlap::Queue).step_before(None), ScheduleStep::Wait(DUE + BUSY_PAUSE_MS));
    // A queued run is not missed, however long it waited.
    let free = DUE + 9 * LATE_MS;
    let queued = ScheduleState { now_ms: free, busy_ms: free, missed: Missed::Skip, overlap: Overlap::Queue, ..SIGHT };
    assert_eq!(queued.step_before(None), ScheduleStep::Submit);
    assert_eq!(ScheduleState { turn: 1, ..queued }.step_before(None), ScheduleStep::Wait(free + TURN_MS));
}
