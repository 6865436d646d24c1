//! Tests the distribution and order of tasks in virtual time: evenly over equal devices, in proportion to the speed of
//! different ones, urgent tasks first, and no task waiting for ever.

use rc_rig::depth::amount;
use rc_scheduler::{OVERLOAD_LOOKS, Priority};
use rc_sim::balance::best::types_known;
use rc_sim::balance::order::{background_under, shared, urgent_behind};
use rc_sim::balance::warm::types_come_and_go;
use rc_sim::balance::{bound, in_a_batch, mixed, twelve_types, unlike, work_off, work_off_again};
use rc_sim::grid::{GridCluster, GridJob, GridMachine, MS, SECOND, TrueMicros};
use rc_sim::rng::SimRng;

fn equal(devices: usize, slots: u32) -> Vec<GridMachine> {
    (0..devices).map(|device| GridMachine::equal(device, slots)).collect()
}

#[test]
fn thirty_tasks_on_three_equal_idle_devices_are_ten_for_each() {
    for length in [10 * MS, 100 * MS, SECOND, 10 * SECOND] {
        for at in 0..3 {
            let bag = work_off(&equal(3, 5), &vec![GridJob::new("sleep", length); 30], at).unwrap();
            assert_eq!(bag.done, [10, 10, 10], "{} ms at {at}", length / MS);
        }
    }
}

#[test]
fn devices_get_work_in_proportion_to_their_speed() {
    let speeds = [(5, 250), (5, 1_000), (2, 1_000), (5, 4_000)];
    let machines: Vec<_> =
        speeds.iter().enumerate().map(|(at, (slots, speed))| GridMachine::equal(at, *slots).speed(*speed)).collect();
    let all: u64 = speeds.iter().map(|(slots, speed)| u64::from(*slots) * speed).sum();
    for (length, at) in [(10 * MS, 0), (100 * MS, 1), (SECOND, 3)] {
        let bag = work_off(&machines, &vec![GridJob::new("sleep", length); 2_000], at).unwrap();
        for (done, (slots, speed)) in bag.done.iter().zip(speeds) {
            let share = 2_000 * slots as usize * speed as usize / all as usize;
            let off = done.abs_diff(share);
            assert!(off <= 5 + share / 8, "{} ms: {:?}, and one should have {share}", length / MS, bag.done);
        }
    }
}

#[test]
fn mixed_tasks_end_close_to_the_lower_bound() {
    for seed in 0..amount(3, 1) {
        let mut rng = SimRng::new(seed);
        let machines = unlike(8, 2_000, &mut rng);
        let bag = work_off(&machines, &mixed(3_000, &mut rng), 0).unwrap();
        assert!(bag.makespan * 10 <= bag.bound * 13, "seed {seed}: {} of {} ms", bag.makespan / MS, bag.bound / MS);
        assert_eq!(bag.extra, 0, "nothing runs twice");
    }
}

/// At first the run times of the types are unknown, and so are the speeds of the devices, which differ by factors of 4
/// and 16.
#[test]
fn a_batch_of_many_types_ends_close_to_the_lower_bound() {
    for (fastest, seed) in
        [2_000, 4_000].into_iter().flat_map(|fastest| (0..amount(6, 1)).map(move |seed| (fastest, seed)))
    {
        let (machines, jobs) = twelve_types(fastest, 1_000, seed);
        let bag = work_off(&machines, &in_a_batch(jobs), 0).unwrap();
        let (took, best) = (bag.makespan / MS, bag.bound / MS);
        assert!(took * 10 <= best * 13, "up to {fastest} permille, seed {seed}: {took} of {best} ms");
        assert_eq!(bag.extra, 0, "nothing runs twice");
    }
}

/// The same for tasks outside a batch: they run in the order of their submission, so only the average is close to the
/// best.
#[test]
fn many_single_tasks_end_close_to_the_lower_bound() {
    let (mut took, mut best) = (0, 0);
    for (fastest, seed) in
        [2_000, 4_000].into_iter().flat_map(|fastest| (0..amount(6, 1)).map(move |seed| (fastest, seed)))
    {
        let (machines, jobs) = twelve_types(fastest, 1_000, seed);
        let bag = work_off(&machines, &jobs, 0).unwrap();
        (took, best) = (took + bag.makespan / MS, best + bag.bound / MS);
        assert_eq!(bag.extra, 0, "nothing runs twice");
    }
    assert!(took * 100 <= best * 122, "{took} of {best} ms");
}

/// The slow device becomes free while three tasks wait for the fast one, which completes all of them in less time than
/// the slow one takes for one.
#[test]
fn a_waiting_task_does_not_go_to_a_device_that_would_delay_it() {
    let mut machines = equal(3, 1);
    machines[0].capacity.max_concurrent_tasks = 0;
    machines[2].capacity.tags.insert("slow".to_owned());
    machines[2].speed_permille = 62;
    let mut grid = GridCluster::of(machines);
    grid.meet().unwrap();
    grid.submit_all(0, &vec![GridJob::new("sleep", SECOND); 20]);
    grid.until_ended(20, grid.now + 60 * SECOND).unwrap();
    let mut first = GridJob::new("sleep", 50 * MS);
    first.spec.requirements.required_tags.insert("slow".to_owned());
    grid.submit_all(0, &[first]);
    grid.run_to(grid.now + 100 * MS);
    grid.submit_all(0, &vec![GridJob::new("sleep", SECOND); 4]);
    grid.until_ended(25, grid.now + 6 * SECOND).unwrap();
}

/// With few tasks, the placement of the last long ones matters. The result must be close to that of a schedule that
/// knows the run time of each type and the speed of each device.
#[test]
fn a_small_batch_of_known_types_does_not_wait_for_slow_devices() {
    for (fastest, seed) in
        [2_000, 4_000].into_iter().flat_map(|fastest| (0..amount(6, 1)).map(move |seed| (fastest, seed)))
    {
        let (machines, jobs) = twelve_types(fastest, 300, seed);
        let bag = work_off_again(&machines, &in_a_batch(jobs.clone()), 0).unwrap();
        let (took, best) = (bag.makespan / MS, types_known(&machines, &jobs, true) / MS);
        assert!(took * 100 <= best * 125, "up to {fastest} permille, seed {seed}: {took} of {best} ms");
        assert_eq!(bag.extra, 0, "nothing runs twice");
    }
}

/// The fast device runs a task a thousand times longer than others of its type: the waiting tasks start on the slow
/// device when they would have ended there.
#[test]
fn nothing_waits_for_a_faster_device_for_longer_than_it_would_take_on_a_slow_one() {
    let mut machines = equal(3, 1);
    machines[0].capacity.max_concurrent_tasks = 0;
    machines[1].capacity.tags.insert("fast".to_owned());
    machines[2].speed_permille = 125;
    let mut grid = GridCluster::of(machines);
    grid.meet().unwrap();
    grid.submit_all(0, &vec![GridJob::new("sleep", SECOND); 20]);
    grid.until_ended(20, grid.now + 60 * SECOND).unwrap();
    let mut endless = GridJob::new("sleep", 1_000 * SECOND);
    endless.spec.requirements.required_tags.insert("fast".to_owned());
    grid.submit_all(0, &[endless]);
    grid.run_to(grid.now + 100 * MS);
    let (begun, before) = (grid.now, grid.ran.len());
    grid.submit_all(0, &in_a_batch(vec![GridJob::new("sleep", SECOND)]));
    grid.run_to(begun + 20 * SECOND);
    let waited = (grid.ran[before].started - begun) / MS;
    assert!((2_000..10_500).contains(&waited), "it waited for {waited} ms");
}

/// Devices that have completed many short tasks in the last second get as many long ones, which must not all wait
/// there.
#[test]
fn long_tasks_do_not_wait_behind_a_window_that_short_ones_have_made() {
    let machines = equal(4, 2);
    let mut jobs = vec![GridJob::new("echo", 5 * MS); 800];
    jobs.extend(vec![GridJob::new("sleep", 4 * SECOND); 24]);
    let bag = work_off(&machines, &jobs, 0).unwrap();
    // Three rounds, and one more for tasks that had to move.
    assert!(bag.makespan <= bound(&machines, &jobs) + 5 * SECOND, "{} ms", bag.makespan / MS);
    assert_eq!(bag.extra, 0, "nothing runs twice");
}

#[test]
fn an_urgent_task_overtakes_all_that_wait_within_the_length_of_one() {
    let length = 100 * MS;
    for wait in urgent_behind(amount(100_000, 10_000), length).unwrap() {
        // One request for credits, and two disk writes.
        assert!(wait <= length + 100 * MS, "{} ms", wait / MS);
    }
}

/// Urgent tasks submitted more than 900 × (1 + mean run) seconds after the background task no longer go first. With
/// twice as many as the devices can run, those before it take twice that time.
#[test]
fn a_background_task_starts_under_an_endless_stream_of_urgent_ones() {
    for at in 0..amount(2, 1) {
        let most: TrueMicros = 2 * 900 * (SECOND + SECOND) + 10 * SECOND;
        let found = background_under(SECOND, at, 2 * most).unwrap();
        assert!(found.waited <= most, "submitted at {at} it waited for {} s", found.waited / SECOND);
        assert!(found.overtook >= 100, "the stream was none: {found:?}");
    }
}

/// A submitter with more waiting tasks gets no larger share, whether both submit at the same device or at two.
#[test]
fn submitters_of_the_same_priority_share_evenly() {
    for same_device in [true, false] {
        let others = shared(2_000, 100, same_device).unwrap();
        assert!((60..=160).contains(&others), "{others} of the others beside 100, same device: {same_device}");
    }
}

/// A device whose CPU is overloaded by its own attempts accepts nothing, and its waiting tasks go elsewhere,
/// until the attempts use less or have ended. A device that is busy with other programs accepts tasks all the same,
/// also while an idle task runs there.
#[test]
fn an_overloaded_device_accepts_nothing_until_its_load_falls() {
    let mut grid = GridCluster::of(equal(3, 4));
    grid.meet().unwrap();
    let measure = |grid: &mut GridCluster, own_ppm| {
        grid.measure_own_usage(1, own_ppm);
        grid.run_to(grid.now + SECOND);
    };
    let others_keep_it_busy = |grid: &mut GridCluster| {
        grid.change(1, |capacity| capacity.cpu_usage_ppm = Some(990_000));
        grid.run_to(grid.now + SECOND);
    };
    let on_it = |grid: &GridCluster, before: usize| grid.ran[before..].iter().any(|ran| ran.device == 1);
    (0..2 * OVERLOAD_LOOKS).for_each(|_| measure(&mut grid, 900_000));
    assert_eq!(grid.count_of_notices("Overloaded"), 0, "nothing runs there");
    grid.submit_all(0, &vec![GridJob::new("sleep", 20 * SECOND); 6]);
    grid.run_to(grid.now + 100 * MS);
    assert!(on_it(&grid, 0));
    (0..2 * OVERLOAD_LOOKS).for_each(|_| others_keep_it_busy(&mut grid));
    assert_eq!(grid.count_of_notices("Overloaded"), 0, "what keeps it busy is not ours");
    grid.change(1, |capacity| capacity.cpu_usage_ppm = Some(200_000));
    (0..OVERLOAD_LOOKS).for_each(|_| measure(&mut grid, 900_000));
    assert_eq!(grid.count_of_notices("Overloaded"), 1);
    let (from, before) = (grid.now, grid.ran.len());
    grid.submit_all(0, &vec![GridJob::new("sleep", 500 * MS); 20]);
    grid.until_ended(20, from + 12 * SECOND).unwrap();
    assert!(!on_it(&grid, before), "it takes work");
    measure(&mut grid, 200_000);
    let before = grid.ran.len();
    grid.submit_all(0, &vec![GridJob::new("sleep", 500 * MS); 12]);
    grid.until_ended(32, grid.now + 8 * SECOND).unwrap();
    assert!(on_it(&grid, before), "it takes no work");
    (0..OVERLOAD_LOOKS).for_each(|_| measure(&mut grid, 900_000));
    assert_eq!(grid.count_of_notices("Overloaded"), 3);
    grid.until_ended(38, from + 60 * SECOND).unwrap();
    assert_eq!(grid.count_of_notices("Overloaded"), 4);
    let before = grid.ran.len();
    grid.submit_all(0, &vec![GridJob::new("sleep", 500 * MS); 40]);
    grid.until_ended(78, grid.now + 60 * SECOND).unwrap();
    assert!(on_it(&grid, before), "what ran there has ended, and it still takes no work");
}

/// A device that has recently run a type is preferred for it if all else is equal, but it does not get all tasks of the
/// type.
#[test]
fn affinity_never_puts_all_tasks_on_one_device() {
    let run = |cold: TrueMicros| {
        let mut grid = GridCluster::of(equal(6, 2));
        grid.cold = cold;
        grid.meet().unwrap();
        let types: Vec<_> = ["echo", "sleep"].to_vec();
        for round in 0..60 {
            grid.submit_all(0, &[GridJob::new(types[round % 2], 300 * MS)]);
            grid.run_to(grid.now + 700 * MS);
        }
        grid
    };
    let grid = run(SECOND);
    let cold = grid.ran.iter().filter(|ran| ran.ended - ran.started > SECOND).count();
    assert!(cold <= 6, "{cold} of 60 found nothing ready");
    // Many tasks of one type go to all devices.
    let bag = work_off(&equal(6, 2), &vec![GridJob::new("sleep", SECOND); 60], 0).unwrap();
    assert_eq!(bag.done, [10; 6]);
    let mut grid = run(0);
    let before = grid.ran.len();
    grid.submit_all(0, &vec![GridJob::new("sleep", SECOND); 12]);
    grid.until_ended(72, grid.now + 60 * SECOND).unwrap();
    let on = |device| grid.ran[before..].iter().filter(|ran| ran.device == device).count();
    assert_eq!((0..6).map(on).collect::<Vec<_>>(), [2; 6]);
}

/// With many types and low load, fewer tasks find their type not ready, and on average all end sooner.
#[test]
fn affinity_is_worth_its_weight() {
    let [with, without] = [true, false].map(|affinity| types_come_and_go(24, 300, 400 * MS, affinity).unwrap());
    assert!(with.cold * 2 <= without.cold, "{with:?}, {without:?}");
    assert!(with.response < without.response, "{with:?}, {without:?}");
    assert!(with.most <= 2 * 300 / 6, "it piles up: {with:?}");
}

/// Tasks that wait because every device is busy are a reason to report a lack of devices; tasks that no device can run
/// are not.
#[test]
fn a_lack_of_devices_is_reported_once_a_minute() {
    let mut grid = GridCluster::of(equal(2, 2));
    grid.meet().unwrap();
    let mut nobody = GridJob::new("sleep", SECOND);
    nobody.spec.requirements.required_tags.insert("gold".to_owned());
    grid.submit_all(0, &[nobody]);
    grid.run_to(grid.now + 20 * SECOND);
    assert_eq!(grid.count_of_notices("AddDevice"), 0);
    grid.submit_all(0, &vec![GridJob::new("sleep", 5 * SECOND).priority(Priority::High); 200]);
    grid.run_to(grid.now + 90 * SECOND);
    assert_eq!(grid.count_of_notices("AddDevice"), 2);
}

/// While the best device for an urgent task is asked for a credit, a less urgent task does not take the last credit for
/// another device. If the best device has a free slot, the less urgent task is delayed only by the time of that
/// request.
#[test]
fn a_less_urgent_task_does_not_take_a_credit_that_an_urgent_one_may_need() {
    for best_is_full in [true, false] {
        // A device that accepts tasks but runs none, the best device, a slower one, and another one that only accepts.
        let mut machines = vec![
            GridMachine::equal(0, 0),
            GridMachine::equal(1, 1),
            GridMachine::equal(2, 1),
            GridMachine::equal(3, 0),
        ];
        machines[2].capacity.cpu_usage_ppm = Some(990_000);
        for (device, machine) in machines.iter_mut().enumerate() {
            machine.capacity.tags = [format!("d{device}")].into();
        }
        let mut grid = GridCluster::of(machines);
        grid.meet().unwrap();
        let on = |device: usize, length| {
            let mut job = GridJob::new("sleep", length);
            job.spec.requirements.required_tags.insert(format!("d{device}"));
            job
        };
        if best_is_full {
            grid.submit_all(3, &[on(1, 30 * SECOND)]);
            grid.run_to(grid.now + 4 * SECOND);
        }
        // Leaves a credit for the slower device.
        grid.submit_all(0, &[on(2, 5 * MS), on(2, 5 * MS)]);
        grid.run_to(grid.now + 60 * MS);
        let (begun, before) = (grid.now, grid.ran.len());
        let slow = on(2, 20 * SECOND).priority(Priority::Background);
        grid.submit_all(0, &[slow, GridJob::new("echo", SECOND).priority(Priority::Urgent)]);
        grid.run_to(grid.now + 25 * SECOND);
        let start = |priority| {
            let ran = grid.ran[before..].iter().find(|ran| ran.priority == priority).expect("it has begun");
            (ran.device, (ran.started - begun) / MS)
        };
        let (urgent, background) = (start(Priority::Urgent), start(Priority::Background));
        assert_eq!(urgent.0, if best_is_full { 2 } else { 1 }, "{best_is_full}");
        assert!(urgent.1 <= 50, "an urgent task waits for {} ms", urgent.1);
        let most = if best_is_full { 1_100 } else { 50 };
        assert!(background.1 <= most, "and the other one for {} ms", background.1);
    }
}
