//! Tests a large graph of dependent tasks with faults: every task must run after its dependencies.

use rc_rig::depth::amount;
use rc_scheduler::{Requirements, Status, TimeSpan};
use rc_sim::clock::{MS, SECOND, TrueMicros};
use rc_sim::fault::{CALM_BEFORE, InjectedFault};
use rc_sim::rng::SimRng;
use rc_sim::workload::AttemptPattern;
use rc_sim::{FaultClass, RunPlan, stage};

const TASKS: usize = 1_000;

/// Time at which the first device dies: most of the thousand tasks have not started yet.
const FIRST_DEATH: TrueMicros = CALM_BEFORE + 300 * MS;

/// A random graph of a thousand tasks is submitted with one command. Its acceptor dies while they run and does not
/// return; another device dies and returns; messages are lost, and two of the other devices cannot reach each other. A
/// task that starts too early or with wrong results breaks an invariant.
#[test]
fn a_thousand_dependent_tasks_run_in_order_while_devices_die() {
    for seed in 0..amount(3, 1) {
        let plan = RunPlan {
            devices: Some(5),
            tasks: Some(TASKS),
            check_every: 0,
            ..RunPlan::of_seed(seed).with_class(FaultClass::Crash)
        };
        let faults = vec![
            (FIRST_DEATH, InjectedFault::Kill(0, 0)),
            (FIRST_DEATH, InjectedFault::FrameLoss(20_000)),
            (CALM_BEFORE + 600 * MS, InjectedFault::Cut(2, 3)),
            (CALM_BEFORE + 600 * MS, InjectedFault::Cut(3, 2)),
            (CALM_BEFORE + SECOND, InjectedFault::Kill(1, 0)),
            (CALM_BEFORE + 5 * SECOND, InjectedFault::Boot(1)),
            (CALM_BEFORE + 9 * SECOND, InjectedFault::Mend(2, 3)),
            (CALM_BEFORE + 9 * SECOND, InjectedFault::Mend(3, 2)),
            (CALM_BEFORE + 12 * SECOND, InjectedFault::FrameLoss(0)),
        ];
        let mut rng = SimRng::new(seed ^ 0xda6);
        let world = stage(&plan, faults, |world| {
            for (index, script) in world.scripts.iter_mut().enumerate() {
                (script.at, script.device, script.batch) = (CALM_BEFORE, 0, if index == 0 { TASKS - 1 } else { 0 });
                (script.plot, script.length) = (AttemptPattern::Ok, rng.between(5 * MS, 60 * MS));
                (script.twice, script.cancel_after, script.cancel_at_end, script.again_after) =
                    (None, None, None, None);
                script.spec.idempotency_key = None;
                script.spec.timeout = TimeSpan::from_secs(60);
                script.spec.requirements = Requirements::default();
                script.after =
                    index.checked_sub(1).map(|last| rng.between(last.saturating_sub(40) as u64, last as u64) as usize);
                script.also_after = (0..rng.index(4)).filter(|_| index > 0).map(|_| rng.index(index.max(1))).collect();
                script.uses = rng.chance(500_000);
            }
        });
        let world = world.unwrap_or_else(|failure| panic!("seed {seed}: {failure:?}"));
        assert_eq!(world.oracle.accepted.len(), TASKS, "seed {seed}");
        for task in world.oracle.accepted.keys() {
            let told = world.oracle.told.get(&(*task, 0)).and_then(|told| told.last()).map(|told| told.status);
            assert_eq!(told, Some(Status::Completed), "seed {seed}: {}", world.names.t(*task));
        }
        let starts = world.oracle.starts.values();
        let later = starts.filter(|starts| starts.iter().any(|start| start.at > FIRST_DEATH)).count();
        assert!(later > TASKS / 2, "seed {seed}: only {later} tasks had not run when the first device died");
    }
}
