//! Tests the costs under load: per task, and added by each fault.

use rc_rig::depth::amount;
use rc_scheduler::{DeviceId, Requirements, TimeSpan};
use rc_sim::clock::{MS, SECOND, TrueMicros};
use rc_sim::fault::{CALM_BEFORE, InjectedFault, TimedFault};
use rc_sim::workload::AttemptPattern;
use rc_sim::world::{RunStats, SimWorld};
use rc_sim::{FaultClass, RunPlan, TraceDetail};

/// A world with this many tasks of this length, submitted in batches at all devices within a second.
fn world(class: FaultClass, devices: usize, tasks: usize, length: TrueMicros, faults: Vec<TimedFault>) -> SimWorld {
    let plan =
        RunPlan { devices: Some(devices), tasks: Some(tasks), check_every: 0, ..RunPlan::of_seed(9).with_class(class) };
    let mut world = SimWorld::new(plan, TraceDetail::Hash, None);
    world.restage(faults);
    for (index, script) in world.scripts.iter_mut().enumerate() {
        script.at = CALM_BEFORE + (index as u64 / 100) * SECOND * 100 / tasks as u64;
        script.device = (index / 100) % devices;
        script.length = length;
        script.plot = AttemptPattern::Ok;
        script.batch = 0;
        script.twice = None;
        script.after = None;
        script.progress_every = None;
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        script.spec.idempotency_key = None;
        script.spec.timeout = TimeSpan::from_secs(3_600);
        script.spec.requirements = Requirements::default();
    }
    for first in (0..tasks).step_by(100) {
        world.scripts[first].batch = 99.min(tasks - first - 1);
    }
    world
}

fn play(mut world: SimWorld, seconds: u64) -> SimWorld {
    world.enlist();
    world.run_until(CALM_BEFORE + seconds * SECOND);
    assert_eq!(world.failure, None);
    world
}

/// Interrupts the link of each pair `count` times, with this period.
fn flaps(pairs: &[(usize, usize)], first: TrueMicros, count: u64, period: TrueMicros) -> Vec<TimedFault> {
    let flap = |(flap, (a, b)): (u64, (usize, usize))| {
        let at = CALM_BEFORE + first + flap * period;
        [
            (at, InjectedFault::Cut(a, b)),
            (at, InjectedFault::Cut(b, a)),
            (at + period - SECOND, InjectedFault::Mend(a, b)),
            (at + period - SECOND, InjectedFault::Mend(b, a)),
        ]
    };
    (0..count).flat_map(|n| pairs.iter().map(move |pair| (n, *pair))).flat_map(flap).collect()
}

/// Tasks wait for a device that is away, and their coordinator disconnects every six seconds. That must cause no disk
/// writes, and network traffic only in proportion to the number of interruptions.
fn flapping(tasks: usize) {
    let run = |count: u64| -> RunStats {
        let faults = flaps(&[(0, 1), (0, 2)], 10 * SECOND, count, 6 * SECOND);
        let mut world = world(FaultClass::Flap, 3, tasks, SECOND, faults);
        for script in &mut world.scripts {
            script.device = 0;
            script.spec.requirements.only_devices = [DeviceId([0xee; 16])].into();
        }
        play(world, 90).stats
    };
    let (calm, flapping) = (run(0), run(10));
    println!("calm {calm:?}\nflapping {flapping:?}");
    assert_eq!(calm.starts, 0);
    // One fact per task and disk, and a few entries that each device writes about itself.
    assert!(calm.entries.abs_diff(3 * tasks as u64) <= 30, "{} entries", calm.entries);
    assert!(flapping.entries.abs_diff(calm.entries) <= 30, "{} entries, {} without", flapping.entries, calm.entries);
    assert!(flapping.persists.abs_diff(calm.persists) <= 30, "{} fsyncs, {}", flapping.persists, calm.persists);
    assert_eq!(flapping.leases, 0);
    let more = flapping.bytes.saturating_sub(calm.bytes);
    assert!(more <= 10 * 40_000, "{more} bytes more for ten times");
}

#[test]
fn a_flapping_coordinator_of_many_waiting_tasks_costs_little() {
    flapping(amount(4_000, 1_000));
}

#[test]
#[ignore = "takes minutes"]
fn a_flapping_coordinator_of_a_hundred_thousand_waiting_tasks_costs_little() {
    flapping(100_000);
}

/// Runs some thousand short tasks, with and without a device that disconnects repeatedly. Facts, fsyncs and bytes per
/// task are limited, and so is the cost of each fault.
#[test]
fn a_task_costs_a_bounded_number_of_facts_writes_and_bytes() {
    let tasks = amount(3_000, 1_000);
    for count in [0, 8] {
        let class = if count == 0 { FaultClass::None } else { FaultClass::Flap };
        let faults = flaps(&[(0, 1), (0, 2)], 2 * SECOND, count, 6 * SECOND);
        let world = play(world(class, 3, tasks as usize, 100 * MS, faults), 240);
        let done: std::collections::BTreeSet<_> = world.oracle.told.keys().map(|(task, _round)| task).collect();
        let (stats, done) = (world.stats, done.len() as u64);
        println!("{count} faults: {done} done, {stats:?}");
        assert_eq!(done, tasks);
        let per_task = |number: u64| number as f64 / tasks as f64;
        let a_fault = count as f64 / tasks as f64;
        // Five facts on three disks: submitted, leased, closed, settled, committed.
        assert!(per_task(stats.entries) <= 15.5 + a_fault * 3_000.0, "facts: {}", per_task(stats.entries));
        assert!(per_task(stats.persists) <= 8.0 + a_fault * 3_000.0, "fsyncs: {}", per_task(stats.persists));
        assert!(per_task(stats.bytes) <= 8_000.0 + a_fault * 2_000_000.0, "bytes: {}", per_task(stats.bytes));
        // A lost device loses its leases: about as many tasks as it completes in a second.
        assert!(per_task(stats.leases) <= 1.2 + a_fault * 400.0, "leases: {}", per_task(stats.leases));
    }
}

#[test]
fn three_times_as_many_devices_need_hardly_more_messages_for_a_task_a_loss_or_a_newcomer() {
    let [few, many] = [20, 60].map(|devices| rc_sim::scale::cost(devices).expect("it settles"));
    let counts =
        |cost: rc_sim::scale::MessageCost| [cost.facts + cost.credit, cost.credit_at_once, cost.loss, cost.join];
    assert!(counts(few).into_iter().zip(counts(many)).all(|(few, many)| many < 1.5 * few), "{few:?} {many:?}");
}
