//! Tests the lessons about the replicas of a task.

use super::{plan, play};
use rc_scheduler::{Requirements, Status};
use rc_sim::clock::{MS, SECOND};
use rc_sim::fault::{CALM_BEFORE, InjectedFault};
use rc_sim::world::SimWorld;
use rc_sim::{FaultClass, RunPlan, TraceDetail};

/// Submits all tasks at once at `device`, without requirements or delays.
fn simply(world: &mut SimWorld, device: usize) {
    for (index, script) in world.scripts.iter_mut().enumerate() {
        script.at = CALM_BEFORE + SECOND + index as u64 * 5 * MS;
        script.device = device;
        script.length = 300 * MS;
        script.batch = 0;
        script.after = None;
        script.twice = None;
        script.spec.idempotency_key = None;
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        script.spec.requirements = Requirements::default();
    }
}

/// 5: tasks wait for a device that is away while the disks with their records are lost one after the other, each after
/// the records of the last one had time to move. Every device with a record keeps it and passes it on, whatever its
/// present rank; in the end all tasks run.
///
#[test]
fn lesson_5_every_device_with_a_record_is_responsible_for_it() {
    for seed in 0..12 {
        let away = seed as usize % 6;
        let from = (away + 1) % 6;
        let mut faults = vec![(CALM_BEFORE, InjectedFault::PowerOff(away, 0))];
        for (turn, device) in (0..6).filter(|device| *device != away).take(3).enumerate() {
            faults.push((CALM_BEFORE + (40 + 50 * turn as u64) * SECOND, InjectedFault::Destroy(device)));
        }
        faults.push((CALM_BEFORE + 160 * SECOND, InjectedFault::Boot(away)));
        let plan = RunPlan { seconds: 200, ..plan(seed, FaultClass::DiskDeath, 6, 12) };
        let world = play(&plan, faults, |world| {
            simply(world, from);
            let needed = world.devices[away].id;
            world.scripts.iter_mut().for_each(|script| {
                script.spec.requirements.only_devices = [needed].into();
            });
        });
        assert_eq!(world.oracle.accepted.len(), 12, "seed {seed}");
        for task in world.oracle.accepted.keys() {
            let starts = world.oracle.starts.get(task).map_or(0, Vec::len);
            assert!(starts > 0, "seed {seed}: {task} never ran, on no disk that is left");
        }
    }
}

/// 6: a laptop is suspended, for less and for more time than others take to declare it offline, and resumes. Records of
/// ended tasks do not move.
#[test]
fn lesson_6_a_suspended_laptop_moves_no_records() {
    for seed in 0..12 {
        let lid = seed as usize % 6;
        let plan = RunPlan { seconds: 200, ..plan(seed, FaultClass::Suspend, 6, 30) };
        let mut world = SimWorld::new(plan, TraceDetail::Hash, None);
        let (short, long) = (CALM_BEFORE + 40 * SECOND, CALM_BEFORE + 80 * SECOND);
        world.restage(vec![
            (short, InjectedFault::Suspend(lid)),
            (short + 10 * SECOND, InjectedFault::Wake(lid)),
            (long, InjectedFault::Suspend(lid)),
            (long + 60 * SECOND, InjectedFault::Wake(lid)),
        ]);
        simply(&mut world, 0);
        world.enlist();
        world.run_until(short - SECOND);
        let settled = world.oracle.told.len();
        assert_eq!(settled, 30, "seed {seed}: all have ended before the lid closes");
        let before = (world.stats.entries, world.stats.leases, world.stats.settlements);
        world.run_until(CALM_BEFORE + 190 * SECOND);
        assert_eq!(world.failure, None, "seed {seed}");
        let after = (world.stats.entries, world.stats.leases, world.stats.settlements);
        assert_eq!(before, after, "seed {seed}: nothing was written for it");
    }
}

/// 11: a device that hosts no replicas submits tasks, is told that they are stored, and disappears for good. All of
/// them run.
#[test]
fn lesson_11_tasks_of_a_submitter_that_leaves_are_not_lost() {
    for seed in 0..20 {
        let (embedded, now) = (seed as usize % 4, CALM_BEFORE);
        let no_replicas =
            InjectedFault::Member { at: embedded, of: embedded, hosts_replicas: false, retired: false, revoked: false };
        let faults =
            vec![(now, no_replicas), (now + SECOND + 200 * MS + seed * 40 * MS, InjectedFault::Destroy(embedded))];
        let world = play(&plan(seed, FaultClass::DiskDeath, 4, 12), faults, |world| simply(world, embedded));
        assert!(world.oracle.accepted.len() >= 3, "seed {seed}: {}", world.oracle.accepted.len());
        for (task, accepted) in &world.oracle.accepted {
            assert!(accepted.disks.0 & !(1 << embedded) != 0, "seed {seed}: {task} is stored by nobody who stays");
            let ends = world.oracle.told.get(&(*task, 0)).into_iter().flatten();
            let ends: Vec<Status> = ends.map(|told| told.status).collect();
            assert!(!ends.is_empty(), "seed {seed}: {task} never ended");
        }
    }
}

/// 12: a device with records of open tasks is off for longer than any retention time and cannot tell for how long. It
/// neither runs nor gives back to others a task that ended and was purged in the meantime; a task that only it has
/// runs, however old it is.
#[test]
fn lesson_12_ended_tasks_are_known_by_id_and_not_by_age() {
    for seed in 0..12_u64 {
        let at = |seconds: u64| CALM_BEFORE + seconds * SECOND;
        let (away, lone) = (2, seed.is_multiple_of(2));
        // The tasks are accepted and stored within the first second; those that sleep end after the device is off.
        let mut faults = vec![(at(2), InjectedFault::PowerOff(away, 0)), (at(70), InjectedFault::Boot(away))];
        if lone {
            faults.extend([(at(1), InjectedFault::PowerOff(0, 0)), (at(1), InjectedFault::PowerOff(1, 0))]);
            faults.extend([(at(75), InjectedFault::Boot(0)), (at(75), InjectedFault::Boot(1))]);
        }
        let plan = RunPlan { seconds: 80, ..plan(seed, FaultClass::Retention, 3, 8) };
        let world = play(&plan, faults, |world| {
            let from = if lone { away } else { 0 };
            simply(world, from);
            for script in &mut world.scripts {
                script.at = CALM_BEFORE + 500 * MS;
                script.length = 4 * SECOND;
            }
            for device in &mut world.devices {
                device.config.retention = rc_scheduler::TimeSpan::from_secs(20);
                device.config.ended_tasks_max = 100_000;
            }
        });
        assert_eq!(world.oracle.accepted.len(), 8, "seed {seed}");
        for task in world.oracle.accepted.keys() {
            assert!(world.oracle.told.contains_key(&(*task, 0)), "seed {seed}: {task} never ended");
            let late = world.oracle.starts[task].iter().any(|start| start.device == away && start.at > at(70));
            assert!(lone || !late, "seed {seed}: {task} began again where its end had not been heard");
        }
    }
}
