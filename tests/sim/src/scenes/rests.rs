//! Draws runs in which devices rest while they have long commands (rules 27d, 27e).

use super::commands::{CommandScene, time_of};
use crate::class::FaultClass;
use crate::fault::InjectedFault;
use crate::scenario::Scenario;

/// The device on which the commands start.
const PHONE: usize = 0;
/// A second at which every scene is over.
const NEVER: u64 = 1_000;

/// Three devices. Each of the two beside the phone begins to work at the given second.
fn phone_first(seed: u64, class: FaultClass, others_from: [u64; 2]) -> CommandScene {
    let mut scene = CommandScene::new(seed, class, &[2, 2, 2]);
    scene.rest(1, 0..others_from[0]);
    scene.rest(2, 0..others_from[1]);
    scene
}

/// The only working device rests for longer than the timeout, and may have one slot afterwards.
pub(super) fn a_long_rest(seed: u64) -> Scenario {
    let mut scene = phone_first(seed, FaultClass::Owners, [NEVER, NEVER]);
    scene.exec(1, 30);
    scene.command(2, 30);

    let start = scene.rng.between(20, 24);
    scene.rest(PHONE, start..100);
    if scene.rng.chance(500_000) {
        scene.fault(50, InjectedFault::Slots(PHONE, 1));
    }
    scene.ended_by(126)
}

/// Commands without retries lose their connections in each of several rests.
pub(super) fn lost_connections(seed: u64) -> Scenario {
    let mut scene = phone_first(seed, FaultClass::Owners, [NEVER, NEVER]);
    add_connected_commands(&mut scene);

    let rests = scene.rng.between(1, 6);
    for start in (0..rests).map(|round| 5 + round * 20) {
        scene.rest(PHONE, start..start + 4);
    }
    scene.ended_by(140)
}

/// The only working device sleeps with such commands, and suspends them for a moment when it wakes.
pub(super) fn lost_connections_in_sleep(seed: u64) -> Scenario {
    let mut scene = CommandScene::new(seed, FaultClass::Suspend, &[2, 2]);
    scene.acceptor = PHONE;
    scene.rest(1, 0..NEVER);
    add_connected_commands(&mut scene);

    scene.sleep(PHONE, 5..40);
    scene.ended_by(100)
}

/// Adds two commands that fail after a suspension, of which one has a grant.
fn add_connected_commands(scene: &mut CommandScene) {
    for grant in [None, Some("network_access".to_owned())] {
        let script = scene.exec(1, 16);
        script.fails_after_suspension = true;
        script.spec.retry.max_retries = 0;
        script.spec.required_permissions.extend(grant);
    }
}

/// Another device begins to work after the timeout would have passed. Only the holder may end its commands then.
pub(super) fn past_the_timeout(seed: u64) -> Scenario {
    let mut scene = phone_first(seed, FaultClass::Owners, [NEVER, 80]);
    scene.exec(1, 12);
    scene.exec(1, 12);

    // Each record that arrives would renew the news of the suspension.
    scene.rest(PHONE, 8..NEVER);
    scene.fault(8, InjectedFault::GossipLoss(1_000_000));
    scene.fault(80, InjectedFault::GossipLoss(0));
    scene.ended_by(110)
}

/// The phone rests for good. A young command moves at once, an older one gets a copy, and one with a grant waits first.
pub(super) fn for_good(seed: u64) -> Scenario {
    let mut scene = phone_first(seed, FaultClass::Owners, [20, 20]);
    scene.rest(PHONE, 21..NEVER);

    let wait = match seed % 3 {
        0 => {
            scene.exec(18, 60);
            0
        }
        1 => {
            scene.command(1, 60);
            6
        }
        _ => {
            scene.exec(1, 60).spec.required_permissions.insert("network_access".to_owned());
            33
        }
    };
    scene.ended_by(21 + wait + 63)
}

/// The device with the copy rests, too, before it has caught up. A third device is free by then.
pub(super) fn both_rest(seed: u64) -> Scenario {
    let mut scene = phone_first(seed, FaultClass::Owners, [41, 75]);
    scene.command(1, 80);
    scene.rest(PHONE, 41..95);

    let start = scene.rng.between(66, 72);
    scene.rest(1, start..NEVER);
    scene.ended_by(138)
}

/// The phone's hours begin again before another device would have caught up.
pub(super) fn hours(seed: u64) -> Scenario {
    let mut scene = phone_first(seed, FaultClass::Owners, [10, 10]);
    scene.exec(1, 60);

    let end = scene.rng.between(90, 115);
    scene.fault(41, InjectedFault::Rest(PHONE, Some(time_of(end))));
    scene.fault(end, InjectedFault::Resume(PHONE));
    scene.ended_by(end + 23)
}

/// Two phones work in turn, each time for less than the command needs.
pub(super) fn in_turn(seed: u64) -> Scenario {
    let mut scene = CommandScene::new(seed, FaultClass::Owners, &[2, 2]);
    scene.exec(1, 55);
    for round in [0, 70, 140, 210] {
        scene.rest(PHONE, round + 30..round + 70);
        scene.rest(1, round.saturating_sub(5)..round + 35);
    }
    scene.ended_by(200)
}

/// The owner of a resting phone opens an app that needs the memory.
pub(super) fn short_of_memory(seed: u64) -> Scenario {
    let mut scene = phone_first(seed, FaultClass::Owners, [NEVER, NEVER]);
    scene.exec(1, 20);
    scene.command(1, 20);

    scene.rest(PHONE, 10..60);
    scene.fault(15, InjectedFault::FreeMemory(PHONE, 100 << 20));
    scene.fault(59, InjectedFault::FreeMemory(PHONE, 2 << 30));
    scene.ended_by(85)
}

/// A device sleeps with its command, and rests soon after it has woken.
pub(super) fn after_sleep(seed: u64) -> Scenario {
    let mut scene = CommandScene::new(seed, FaultClass::Suspend, &[2]);
    scene.exec(1, 30);

    let wakes = scene.rng.between(30, 45);
    scene.sleep(PHONE, 4..wakes);
    scene.rest(PHONE, 48..55);
    scene.ended_by(85)
}

/// The phone begins to rest while the coordinator is cut off. After the timeout, the coordinator hears the third device
/// first.
pub(super) fn in_a_split(seed: u64) -> Scenario {
    let mut scene = phone_first(seed, FaultClass::Partition, [NEVER, NEVER]);
    scene.acceptor = 1;
    scene.exec(1, 12).spec.required_permissions.insert("network_access".to_owned());
    scene.cut_off(1, 5..48);
    scene.rest(PHONE, 7..70);
    scene.fault(30, InjectedFault::Resume(1));

    let heard = scene.rng.between(52, 58);
    scene.fault(5, InjectedFault::GossipLoss(1_000_000));
    scene.fault(5, InjectedFault::Cut(PHONE, 1));
    scene.fault(heard, InjectedFault::Mend(PHONE, 1));
    scene.fault(heard, InjectedFault::GossipLoss(0));
    scene.ended_by(90)
}
