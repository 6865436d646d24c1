//! Tests how long a task is interrupted when its device dies, in virtual time.

use rc_sim::clock::{MS, SECOND, TrueMicros};
use rc_sim::fault::{CALM_BEFORE, InjectedFault};
use rc_sim::workload::AttemptPattern;
use rc_sim::{FaultClass, RunPlan, stage};

/// Maximum time from the death of a process, on a host that stays up, until its tasks run elsewhere: a second dial, a
/// round of questions and a disk write.
const KILLED_MAX: TrueMicros = 500 * MS;

const TASKS: usize = 13;

/// One of the other devices learns late that a device was killed, and reports for a while that it still hears it. The
/// proof of the death must remain valid after this veto.
#[test]
fn a_veto_by_a_device_that_learns_of_a_death_late_delays_nothing() {
    let mut moved = 0;
    for seed in 0..60 {
        let (dead, late) = (seed as usize % 4, (seed as usize + 1 + seed as usize / 4 % 3) % 4);
        let killed = CALM_BEFORE + 3 * SECOND + seed * 17 * MS;
        let faults = vec![
            (killed - SECOND, InjectedFault::Latency(dead, late, 150 * MS)),
            (killed - 1, InjectedFault::Kill(dead, 0)),
            (killed + 40 * SECOND, InjectedFault::Boot(dead)),
        ];
        let plan =
            RunPlan { devices: Some(4), tasks: Some(TASKS), ..RunPlan::of_seed(seed).with_class(FaultClass::CrashOne) };
        let world = stage(&plan, faults, |world| {
            for device in &mut world.devices {
                device.capacity.max_concurrent_tasks = 16;
            }
            for (index, script) in world.scripts.iter_mut().enumerate() {
                script.at = CALM_BEFORE + index as u64 * 20 * MS;
                script.device = index % 4;
                if index == TASKS - 1 {
                    // The device dies at its next effect, which is this submit; the client gets no answer.
                    (script.at, script.device) = (killed, dead);
                }
                script.length = 20 * SECOND;
                script.plot = AttemptPattern::Ok;
                (script.cancel_after, script.cancel_at_end, script.twice, script.after) = (None, None, None, None);
                script.batch = 0;
                script.spec = rc_scheduler::TaskSpec {
                    task_type: script.spec.task_type.clone(),
                    timeout: rc_scheduler::TimeSpan::from_secs(120),
                    ..rc_scheduler::TaskSpec::idempotent()
                };
            }
        });
        let world = world.unwrap_or_else(|failure| panic!("{plan}: {}: {}", failure.invariant, failure.text));
        for (task, starts) in &world.oracle.starts {
            let Some(lost) = starts.iter().position(|start| start.device == dead && start.at < killed) else {
                continue;
            };
            let Some(next) = starts.get(lost + 1) else { panic!("{plan}: {task} did not move: {starts:?}") };
            let took = next.at - killed;
            assert!(took <= KILLED_MAX, "{plan}: {task} stood still for {} ms", took / MS);
            moved += 1;
        }
    }
    assert!(moved > 50, "the scene is about tasks that move: {moved}");
}
