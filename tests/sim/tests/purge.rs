//! Tests when a replica gives up the records that it keeps for their acceptor (rule 30).

use rc_sim::clock::{SECOND, TrueMicros};
use rc_sim::fault::{CALM_BEFORE, InjectedFault};
use rc_sim::oracle::DeviceSet;
use rc_sim::world::SimWorld;
use rc_sim::{Scenario, TraceDetail, scenes};

const REPLICA: usize = 1;

const fn at(seconds: u64) -> TrueMicros {
    CALM_BEFORE + seconds * SECOND
}

fn kept_at(world: &mut SimWorld, seconds: u64) -> usize {
    world.run_until(at(seconds));
    assert_eq!(world.failure, None);
    world.devices[REPLICA].core.as_ref().expect("the replica runs").view().kept_tasks()
}

/// Three devices with four tasks, whose acceptor is off from the first second to the fortieth at least.
fn holiday() -> Scenario {
    scenes::draw("an-owner-on-holiday", 1).expect("a known scene")
}

#[test]
fn a_replica_that_needs_the_space_purges_what_is_past_its_own_retention() {
    let mut world = SimWorld::of(&holiday(), TraceDetail::Hash, None);
    assert_eq!(kept_at(&mut world, 39), 4);

    let replica = &mut world.devices[REPLICA];
    let core = replica.core.as_mut().unwrap();
    core.make_room(replica.clock.read(at(39)));
    assert_eq!(core.view().kept_tasks(), 0);
}

#[test]
fn the_acceptor_gets_its_results_although_one_replica_has_made_room() {
    for seed in (1..40).step_by(4) {
        let mut scenario = scenes::draw("an-owner-on-holiday", seed).unwrap();
        scenario.faults.retain(|(time, _)| *time < at(30));
        scenario.faults.push((at(40), InjectedFault::Boot(0)));
        let mut world = SimWorld::of(&scenario, TraceDetail::Hash, None);
        world.devices.iter_mut().for_each(|device| device.config.ended_tasks_max = 100);
        world.run_until(at(39));

        // The invariants do not know of this shortage.
        world.oracle.purged.extend(world.tasks.values().map(|task| (*task, DeviceSet::default())));
        let replica = &mut world.devices[REPLICA];
        replica.core.as_mut().unwrap().make_room(replica.clock.read(at(39)));

        assert_eq!(kept_at(&mut world, 44), 0);
        assert_eq!(world.devices[0].core.as_ref().unwrap().view().kept_tasks(), 4, "seed {seed}");
    }
}

#[test]
fn a_replica_purges_the_tasks_of_a_device_that_is_forgotten() {
    let mut scenario = holiday();
    scenario.faults.retain(|(time, _)| *time < at(30));
    let forgotten = InjectedFault::Member { at: REPLICA, of: 0, hosts_replicas: true, retired: true, revoked: false };
    scenario.faults.push((at(40), forgotten));

    let mut world = SimWorld::of(&scenario, TraceDetail::Hash, None);
    assert_eq!([39, 45].map(|seconds| kept_at(&mut world, seconds)), [4, 0]);
}

#[test]
fn a_replica_hears_of_purges_whose_numbers_are_not_published() {
    for is_off in [false, true] {
        let mut scenario = scenes::draw("purges-out-of-order", 0).unwrap();
        // The gaps stay.
        scenario.scripts.values_mut().for_each(|script| script.cancel_after = None);
        if is_off {
            scenario.faults.extend([(at(12), InjectedFault::Kill(REPLICA, 0)), (at(30), InjectedFault::Boot(REPLICA))]);
        }

        let open = scenario.scripts.len() / 2;
        let mut world = SimWorld::of(&scenario, TraceDetail::Hash, None);
        assert_eq!(kept_at(&mut world, if is_off { 45 } else { 30 }), open, "off: {is_off}");
        assert!(world.devices[0].core.as_ref().unwrap().view().tombstones() > 0, "all numbers did fit");
    }
}
