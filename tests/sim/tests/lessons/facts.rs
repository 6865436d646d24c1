//! Tests the lessons about the meaning of facts.

use super::{apart, plan, play};
use rc_scheduler::{Status, TaskId};
use rc_sim::clock::{MS, SECOND};
use rc_sim::fault::CALM_BEFORE;
use rc_sim::workload::AttemptPattern;
use rc_sim::world::SimWorld;
use rc_sim::{FaultClass, TraceDetail};
use std::collections::{BTreeMap, BTreeSet};

/// 2: each device is asked for ends of every kind while it is isolated, just after it has reconnected, and when there
/// are no faults. The answer must not depend on the device asked or on the devices that are online.
#[test]
fn lesson_2_every_device_reports_the_same_end() {
    let mut kinds = BTreeSet::new();
    for seed in 0..12 {
        let mut world = SimWorld::new(plan(seed, FaultClass::Partition, 3, 12), TraceDetail::Hash, None);
        let cuts = (0..3).flat_map(|device| {
            let at = CALM_BEFORE + (30 + 20 * device as u64) * SECOND;
            apart(3, &[device], at, at + 14 * SECOND)
        });
        world.restage(cuts.collect());
        for (index, script) in world.scripts.iter_mut().enumerate() {
            script.at = CALM_BEFORE + index as u64 * 10 * MS;
            script.length = 500 * MS;
            script.plot =
                [AttemptPattern::Ok, AttemptPattern::Final, AttemptPattern::Overrun, AttemptPattern::Retry(9)]
                    [index % 4];
            script.spec.timeout = rc_scheduler::TimeSpan::from_ms(400);
            script.spec.retry.max_retries = 1;
            script.cancel_after = (index % 5 == 4).then_some(100 * MS);
            script.after = None;
            script.spec.requirements = rc_scheduler::Requirements::default();
        }
        world.enlist();
        let mut first: BTreeMap<TaskId, Status> = BTreeMap::new();
        for step in 0..34 {
            world.run_until(CALM_BEFORE + (26 + 2 * step) * SECOND);
            world.reads.clear();
            world.read_everything();
            world.run_until(CALM_BEFORE + (27 + 2 * step) * SECOND);
            assert!(world.reads.len() >= 30, "seed {seed}: {} answers", world.reads.len());
            for ((task, device), status) in &world.reads {
                let known = first.entry(*task).or_insert(*status);
                assert_eq!(known, status, "seed {seed}: {task} at d{device}, step {step}");
                kinds.insert(*status);
            }
        }
        assert_eq!(world.failure, None, "seed {seed}");
    }
    let ends = [Status::Completed, Status::Failed, Status::Timeout, Status::Cancelled];
    assert_eq!(kinds, ends.into(), "the scene is about all ends");
}

/// 7: the same key and specification are the same task wherever it is submitted, also on both sides of a split; the
/// same key with two specifications never gives one id.
#[test]
fn lesson_7_an_id_is_a_hash_of_the_request() {
    for seed in 0..20 {
        let (class, cuts) = match seed % 2 {
            0 => (FaultClass::Clients, Vec::new()),
            _ => (FaultClass::Partition, apart(4, &[0, 1], CALM_BEFORE - SECOND, CALM_BEFORE + 20 * SECOND)),
        };
        let calm = cuts.is_empty();
        let world = play(&plan(seed, class, 4, 10), cuts, |world| {
            for (index, script) in world.scripts.iter_mut().enumerate() {
                script.at = CALM_BEFORE + SECOND;
                script.device = 0;
                script.batch = 0;
                script.after = None;
                script.plot = AttemptPattern::Ok;
                (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
                // In the first half each task is submitted twice; in the other half each pair has one key and two
                // payloads.
                script.twice = (index < 5).then_some((3, 0));
                script.spec.requirements = rc_scheduler::Requirements::default();
                let key = if index < 5 { index } else { 5 + (index - 5) / 2 };
                script.spec.idempotency_key = Some(format!("one-{key}"));
                if index >= 5 && index % 2 == 0 {
                    script.device = 3;
                }
            }
        });
        let ids: BTreeSet<_> = world.oracle.accepted.keys().collect();
        let scripts: BTreeSet<_> = world.oracle.accepted.values().map(|accepted| accepted.script).collect();
        assert_eq!(ids.len(), scripts.len(), "seed {seed}: each script has one id, and no two share one");
        assert!(ids.len() >= 7, "seed {seed}: {}", ids.len());
        if calm {
            let twice = world.oracle.starts.values().filter(|starts| starts.len() > 1).count();
            assert_eq!(twice, 0, "seed {seed}");
        }
    }
}

/// 15: a task that reports its progress a hundred times causes no disk writes for it.
#[test]
fn lesson_15_progress_is_not_a_fact() {
    let run = |every| {
        let world = play(&plan(3, FaultClass::None, 3, 6), Vec::new(), |world| {
            for script in &mut world.scripts {
                script.length = 30 * SECOND;
                script.spec.timeout = rc_scheduler::TimeSpan::from_secs(60);
                script.plot = AttemptPattern::Ok;
                script.after = None;
                (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
                script.progress_every = every;
            }
        });
        let longest = world.devices.iter().flat_map(|d| d.disk.records.values().map(BTreeMap::len)).max();
        (world.stats.entries, world.stats.starts, longest)
    };
    let silent = run(None);
    assert!(silent.1 >= 6, "they ran: {silent:?}");
    // There are nine hundred reports; tasks may be placed differently, which changes the number of facts slightly.
    let talking = run(Some(200 * MS));
    assert!(talking.0.abs_diff(silent.0) < 20, "{silent:?}, {talking:?}");
    assert_eq!((talking.1, talking.2), (silent.1, silent.2));
}
