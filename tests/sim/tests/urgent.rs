//! Tests that an urgent task starts in the first free slot, whatever the device took ahead.

use rc_scheduler::Priority;
use rc_sim::grid::{GridCluster, GridJob, GridMachine, MS, SECOND};

/// Many short tasks make a device take several long ones of the same type ahead.
#[test]
fn an_urgent_task_waits_for_one_slot_only_whatever_ran_before() {
    for (devices, submitted_at) in [(1, 0), (2, 1)] {
        let mut machines: Vec<_> = (0..devices).map(|device| GridMachine::equal(device, 1)).collect();
        if let Some(other) = machines.get_mut(1) {
            other.capacity.max_concurrent_tasks = 0;
        }
        let mut grid = GridCluster::of(machines);
        grid.meet().unwrap();
        let background = |length| GridJob::new("sleep", length).priority(Priority::Background);
        grid.submit_all(0, &vec![background(10 * MS); 400]);
        grid.until_ended(400, grid.now + 60 * SECOND).unwrap();
        grid.submit_all(0, &vec![background(5 * SECOND); 300]);
        for _ in 0..3 {
            grid.run_to(grid.now + 2 * SECOND);
            let (begun, before) = (grid.now, grid.ran.len());
            grid.submit_all(submitted_at, &[GridJob::new("echo", SECOND).priority(Priority::Urgent)]);
            grid.run_to(begun + 8 * SECOND);
            let urgent = grid.ran[before..].iter().find(|ran| ran.priority == Priority::Urgent);
            let waited = urgent.map(|ran| (ran.started - begun) / MS);
            assert!(waited.is_some_and(|ms| ms <= 5_200), "submitted at {submitted_at}, it waited {waited:?} ms");
        }
    }
}
