//! Tests in virtual time that fast devices get the work from the first task on, and that the end of a batch does not wait
//! for slow ones.

use rc_scheduler::OVERLOAD_LOOKS;
use rc_sim::balance::in_a_batch;
use rc_sim::balance::tail::{BagShape, SubmitMethod, median, over_seeds};
use rc_sim::grid::{GridCluster, GridJob, GridMachine, MS, SECOND};

/// A desktop and a slow device with two cores and five slots.
fn desktop_and_pi(desktop_slots: u32) -> Vec<GridMachine> {
    let mut pi = GridMachine::equal(1, 5).speed(500).measured();
    pi.capacity.cpu_cores_milli = Some(2_000);
    vec![GridMachine::equal(0, desktop_slots).speed(4_000).measured(), pi]
}

fn met(machines: Vec<GridMachine>) -> GridCluster {
    let mut grid = GridCluster::of(machines);
    grid.meet().expect("the devices meet");
    grid
}

/// A command that is not one of many.
fn single(length: u64) -> GridJob {
    let mut job = GridJob::command(length);
    job.spec.submitter = Some("anna".to_owned());
    job
}

/// Submits tasks at the second device; returns the attempts on each device when all have ended.
fn attempts(grid: &mut GridCluster, jobs: &[GridJob]) -> [usize; 2] {
    let before = grid.told.len();
    grid.submit_all(1, jobs);
    grid.until_ended(before + jobs.len(), grid.now + 3_600 * SECOND).expect("the tasks end");
    [0, 1].map(|device| grid.ran.iter().filter(|ran| ran.device == device).count())
}

#[test]
fn commands_of_unknown_length_end_close_to_the_lower_bound() {
    for method in [SubmitMethod::Batch, SubmitMethod::Map] {
        let results = over_seeds(BagShape::Logarithmic, 16, 300, method, 10).unwrap();
        assert!(median(&results, |it| it.ratio) <= 1.6, "{method:?}: {results:?}");
        assert!(results.iter().all(|it| it.extra_percent <= 15.0), "{method:?}: {results:?}");
    }
}

/// Half of the capacity is in devices that cannot end a long task in time. Without a budget, copies would waste a fifth.
#[test]
fn among_many_slow_devices_copies_stay_within_their_budget() {
    let results = over_seeds(BagShape::Skewed, 16, 300, SubmitMethod::Batch, 10).unwrap();
    assert!(median(&results, |it| it.ratio) <= 2.2, "{results:?}");
    assert!(median(&results, |it| it.extra_percent) <= 15.0, "{results:?}");
}

#[test]
fn the_first_task_goes_to_the_fast_device_unless_it_only_waits() {
    let mut machines = desktop_and_pi(16);
    machines[0].capacity.cpu_usage_ppm = Some(300_000);
    assert_eq!(attempts(&mut met(machines.clone()), &vec![single(60 * SECOND); 16]), [16, 0]);
    assert_eq!(attempts(&mut met(machines.clone()), &[GridJob::new("sleep", SECOND)]), [0, 1]);
    machines[1].capacity.speed_permille = Some(3_000);
    assert_eq!(attempts(&mut met(machines), &[single(SECOND)]), [0, 1], "among equals the score decides");
}

#[test]
fn a_slow_device_does_not_take_five_encodes() {
    let encodes = vec![GridJob::command(60 * SECOND); 9];
    assert_eq!(attempts(&mut met(desktop_and_pi(4)), &in_a_batch(encodes.clone())), [9, 0]);
    assert_eq!(attempts(&mut met(desktop_and_pi(4)), &encodes), [9, 0]);
    assert_eq!(attempts(&mut met(desktop_and_pi(4)), &vec![single(60 * SECOND); 9]), [7, 2], "one for each core");
    let sleeps = in_a_batch(vec![GridJob::new("sleep", 60 * SECOND); 9]);
    assert_eq!(attempts(&mut met(desktop_and_pi(4)), &sleeps), [4, 5]);
}

#[test]
fn a_fast_device_is_waited_for_while_its_tasks_use_all_of_its_cpu() {
    let mut grid = met(desktop_and_pi(4));
    grid.submit_all(1, &vec![GridJob::command(60 * SECOND); 4]);
    grid.run_to(grid.now + 100 * MS);
    (0..OVERLOAD_LOOKS).for_each(|_| grid.measure_own_usage(0, 1_000_000));
    grid.run_to(grid.now + 2 * SECOND);
    assert_eq!(grid.count_of_notices("Overloaded"), 1);
    grid.submit_all(1, &[GridJob::command(60 * SECOND)]);
    grid.until_ended(5, grid.now + 40 * SECOND).unwrap();
    assert!(grid.ran.iter().all(|ran| ran.device == 0), "{:?}", grid.ran);
}

#[test]
fn run_times_correct_a_wrong_speed() {
    let mut machines = desktop_and_pi(2);
    (machines[0].speed_permille, machines[1].speed_permille) = (250, 1_000);
    machines[1].capacity.max_concurrent_tasks = 2;
    let mut grid = met(machines);
    attempts(&mut grid, &in_a_batch(vec![GridJob::command(SECOND); 200]));
    grid.forget_what_was();
    assert_eq!(attempts(&mut grid, &in_a_batch(vec![GridJob::command(SECOND); 4])), [0, 4]);
}

#[test]
fn a_task_that_needs_a_sensor_gets_no_copy() {
    let copies = |change: fn(&mut GridJob)| {
        let mut machines = desktop_and_pi(4);
        machines.iter_mut().for_each(|machine| machine.capacity.sensors = Some(["camera".to_owned()].into()));
        let mut long = GridJob::command(40 * SECOND);
        change(&mut long);
        machines[0].capacity.max_concurrent_tasks = 0;
        let mut grid = met(machines);
        grid.submit_all(1, &[long]);
        grid.run_to(grid.now + SECOND);
        grid.change(0, |capacity| capacity.max_concurrent_tasks = 4);
        grid.run_to(grid.now + 2 * SECOND);
        grid.submit_all(1, &vec![GridJob::command(4 * SECOND); 12]);
        grid.until_ended(13, grid.now + 600 * SECOND).unwrap();
        grid.ran.len() - 13
    };
    assert_eq!(copies(|_| ()), 1);
    assert_eq!(copies(|job| job.spec.requirements.requires_sensors = ["camera".to_owned()].into()), 0);
}
