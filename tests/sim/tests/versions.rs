//! Tests two versions in one cluster: facts of a kind that only the newer one knows are stored and passed on unchanged
//! by all devices.

use rc_scheduler::{Fact, TaskId};
use rc_sim::clock::SECOND;
use rc_sim::fault::{CALM_BEFORE, InjectedFault};
use rc_sim::world::SimWorld;
use rc_sim::{FaultClass, RunPlan, TraceDetail};

fn unknown(n: u8) -> Fact {
    Fact::Unknown { kind: 200, body: vec![0x82, n, 0xf6].into() }
}

fn missing(world: &SimWorld, facts: &[(TaskId, Fact)]) -> usize {
    let lacks = |device: usize| {
        let disk = &world.devices[device].disk;
        facts.iter().filter(|(task, fact)| disk.facts(*task).next().is_some() && !disk.has(*task, &fact.key())).count()
    };
    (0..world.n()).map(lacks).sum()
}

#[test]
fn facts_of_a_later_version_are_kept_and_passed_on() {
    for seed in 0..24 {
        let plan = RunPlan {
            devices: Some(3),
            tasks: Some(8),
            seconds: 400,
            ..RunPlan::of_seed(seed).with_class(FaultClass::Crash)
        };
        let mut world = SimWorld::new(plan, TraceDetail::Hash, None);
        world.restage(Vec::new());
        world.wire = true;
        let newer = seed as usize % 3;
        world.newer[newer] = true;
        for script in &mut world.scripts {
            script.at = CALM_BEFORE;
            script.spec.requirements = rc_scheduler::Requirements::default();
        }
        world.enlist();
        let at = CALM_BEFORE + (2 + 3 * (seed % 8)) * SECOND;
        world.run_until(at);
        world.happen(InjectedFault::Kill(newer, 0));
        world.run_until(at + 8 * SECOND);
        // Facts written by the newer version in an incarnation of its own. Most of the tasks have ended by now, some
        // have not.
        let tasks: Vec<TaskId> = world.devices[newer].disk.records.keys().copied().collect();
        let facts: Vec<_> = tasks.iter().enumerate().map(|(n, task)| (*task, unknown(n as u8))).collect();
        assert!(facts.len() >= 6, "seed {seed}: {}", facts.len());
        for (task, fact) in facts.clone() {
            world.devices[newer].disk.add_fact(task, fact);
        }
        world.happen(InjectedFault::Boot(newer));
        world.run_until(at + 70 * SECOND);
        assert_eq!(missing(&world, &facts), 0, "seed {seed}: passed on");
        // The newer device is gone and the others restart: they still keep and pass on the facts that they do not
        // understand.
        let (first, second) = ((newer + 1) % 3, (newer + 2) % 3);
        world.happen(InjectedFault::Destroy(newer));
        world.run_until(at + 90 * SECOND);
        world.happen(InjectedFault::PowerOff(first, 0));
        world.run_until(at + 95 * SECOND);
        world.happen(InjectedFault::Boot(first));
        world.run_until(at + 130 * SECOND);
        assert_eq!(missing(&world, &facts), 0, "seed {seed}: kept by d{first} and d{second}");
        assert_eq!(world.failure, None, "seed {seed}");
    }
}
