//! Tests a device whose disk is restored from an old image, without incarnations that the others have declared dead.

use rc_sim::clock::SECOND;
use rc_sim::fault::{CALM_BEFORE, InjectedFault};
use rc_sim::{FaultClass, RunPlan, stage};

/// It returns with an outdated incarnation. The others refuse it and tell it why; it starts a newer incarnation than
/// any they know and is accepted.
#[test]
fn a_device_that_forgot_its_incarnations_is_accepted_again() {
    for seed in 0..20 {
        let at = |seconds: u64| CALM_BEFORE + seconds * SECOND;
        let mut faults = vec![(at(1), InjectedFault::Snapshot(0))];
        for life in 0..3 {
            faults.push((at(2 + 9 * life), InjectedFault::Kill(0, 0)));
            faults.push((at(9 + 9 * life), InjectedFault::Boot(0)));
        }
        faults.push((at(29), InjectedFault::Kill(0, 0)));
        faults.push((at(36), InjectedFault::Rollback(0, true)));
        faults.push((at(36), InjectedFault::Boot(0)));
        let plan =
            RunPlan { devices: Some(3), tasks: Some(8), ..RunPlan::of_seed(seed).with_class(FaultClass::Rollback) };
        let world = match stage(&plan, faults, |_| {}) {
            Ok(world) => world,
            Err(failure) => panic!("{plan}: {}: {}", failure.invariant, failure.text),
        };
        let view = world.devices[1]
            .core
            .as_ref()
            .map(|core| core.view().peers().filter(|peer| peer.liveness == rc_scheduler::Liveness::Online).count());
        assert_eq!(view, Some(2), "seed {seed}: all hear each other again");
    }
}
