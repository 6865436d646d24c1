//! Draws runs in which a device loses its Wi-Fi for so long that another one starts its command again (rule 27h).

use super::commands::CommandScene;
use crate::class::FaultClass;
use crate::scenario::Scenario;

/// The device on which the command starts.
const PHONE: usize = 0;
/// The device that takes the command over.
const NAS: usize = 2;

/// The user's laptop runs nothing, and the NAS begins to work at this second.
fn phone_first(seed: u64, nas_from: u64) -> CommandScene {
    let mut scene = CommandScene::new(seed, FaultClass::Partition, &[2, 2, 2]);
    scene.acceptor = 1;
    scene.rest(1, 0..2_000);
    scene.rest(NAS, 0..nas_from);
    scene
}

/// The command is three quarters done at the gap. Only the first attempt can end in time.
pub(super) fn near_the_end(seed: u64) -> Scenario {
    let mut scene = phone_first(seed, 5);
    scene.exec(1, 400);

    let gap = scene.rng.between(70, 95);
    scene.cut_off(PHONE, 300..300 + gap);
    scene.ended_by(530)
}

/// The command has hardly begun at the gap, and the NAS is four times as fast.
pub(super) fn near_the_start(seed: u64) -> Scenario {
    let mut scene = phone_first(seed, 5);
    scene.scenario.devices[NAS].speed_permille = Some(4_000);
    scene.exec(1, 900);

    let gap = scene.rng.between(100, 130);
    scene.cut_off(PHONE, 20..20 + gap);
    scene.scenario.seconds = 200;
    scene.scenario
}
