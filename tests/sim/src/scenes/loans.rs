//! Draws runs in which tasks arrive while long commands have all slots (rule 27f).

use super::commands::CommandScene;
use crate::class::FaultClass;
use crate::clock::{SECOND, TrueMicros};
use crate::fault::InjectedFault;
use crate::scenario::Scenario;
use crate::workload::PHOTO;
use rc_scheduler::Priority;

/// The longest wait of a task that may borrow a slot.
const STARTS_WITHIN: TrueMicros = 5 * SECOND;

/// Adds single commands from the tenth second on, some of which are urgent.
fn add_small_tasks(scene: &mut CommandScene) {
    for second in [10, 17, 24, 31] {
        let priority = scene.rng.pick(&[Priority::Normal, Priority::Normal, Priority::Urgent]);
        let script = scene.command(second, 1);
        script.spec.priority = priority;
        script.waits_at_most = Some(STARTS_WITHIN);
    }
}

/// A `map` fills three devices, and may overload two of them.
pub(super) fn behind_a_map(seed: u64) -> Scenario {
    let mut scene = CommandScene::new(seed, FaultClass::Owners, &[2, 3, 2]);
    for _ in 0..9 {
        scene.of_job(1, 1, 50);
    }
    if scene.rng.chance(500_000) {
        for second in 4..10 {
            scene.fault(second, InjectedFault::Work(0, 1_000_000));
            scene.fault(second, InjectedFault::Work(1, 1_000_000));
        }
    }

    scene.acceptor = scene.rng.index(2);
    add_small_tasks(&mut scene);
    scene.ended_by(115)
}

/// A `map` with a grant fills two devices whose owners have set no number of tasks.
pub(super) fn beside_a_map(seed: u64) -> Scenario {
    let mut scene = CommandScene::new(seed, FaultClass::Owners, &[2, 2]);
    scene.scenario.devices.iter_mut().for_each(|device| device.has_default_slots = true);
    let grants = Vec::from_iter(scene.rng.chance(500_000).then(|| "network_access".to_owned()));
    for _ in 0..4 {
        scene.of_job(1, 1, 60).spec.required_permissions.extend(grants.clone());
    }

    // More tasks borrow a slot in turn than there are slots. Then more arrive at once than can have one.
    add_small_tasks(&mut scene);
    scene.exec(37, 1).waits_at_most = Some(STARTS_WITHIN);
    for _ in 0..12 {
        scene.exec(42, 1);
    }
    scene.ended_by(70)
}

/// The holders take leases ahead for a `map` with input data, whose source is busy. Only one of them has a slot to lend.
pub(super) fn behind_input_data(seed: u64) -> Scenario {
    let mut scene = CommandScene::new(seed, FaultClass::Owners, &[1, 2, 1]);
    scene.acceptor = 0;
    let source = scene.scenario.devices[0].id.0;
    scene.exec(0, 300).spec.requirements.only_devices = [source].into();
    for blob in 0..scene.rng.between(3, 9) {
        let script = scene.of_job(1, 1, 50);
        script.large_blob = Some(PHOTO + blob as u8);
        script.data_on = Some(0);
        script.transfer = Some(SECOND);
    }

    scene.acceptor = scene.rng.pick(&[0, 0, 1]);
    add_small_tasks(&mut scene);
    scene.ended_by(170)
}

/// A borrower fetches its data for a long time, and further tasks need a slot of the same device.
pub(super) fn a_slow_borrower(seed: u64) -> Scenario {
    let mut scene = CommandScene::new(seed, FaultClass::Owners, &[1, 3]);
    for _ in 0..4 {
        scene.of_job(1, 1, 50);
    }

    let slow = scene.exec(7, 1);
    slow.data_on = Some(0);
    slow.transfer = Some(20 * SECOND);
    add_small_tasks(&mut scene);
    scene.ended_by(85)
}

/// An urgent task finds only commands that must not be suspended for it.
pub(super) fn no_lender(seed: u64) -> Scenario {
    let mut scene = CommandScene::new(seed, FaultClass::Owners, &[2]);
    scene.scenario.devices[0].gpus = vec!["intel".to_owned(); 2];
    let obstacle = seed % 9;

    for _ in 0..2 {
        let spec = &mut scene.exec(1, 15).spec;
        match obstacle {
            0 => spec.required_permissions = ["network_access".to_owned()].into(),
            1 => spec.required_permissions = ["cache".to_owned()].into(),
            2 => spec.required_permissions = ["terminal".to_owned()].into(),
            3 => spec.required_permissions = ["pipes".to_owned()].into(),
            4 => spec.requirements.requires_gpu = true,
            5 => spec.requirements.exclusive = true,
            6 => spec.priority = Priority::Urgent,
            7 => scene.scenario.devices[0].slots = 1,
            _ => scene.fault(4, InjectedFault::FreeMemory(0, 100 << 20)),
        }
    }

    scene.exec(6, 1).spec.priority = Priority::Urgent;
    scene.ended_by(40)
}

/// More urgent tasks arrive than the device can run. Each of its long commands still gets a slot now and then.
pub(super) fn a_stream(seed: u64) -> Scenario {
    let mut scene = CommandScene::new(seed, FaultClass::Owners, &[3]);
    for _ in 0..3 {
        scene.of_job(1, 1, 12).waits_at_most = Some(10 * SECOND);
    }
    for second in 4..64 {
        let length = scene.rng.between(3, 5);
        scene.exec(second, length).spec.priority = Priority::Urgent;
    }
    scene.ended_by(115)
}

/// Urgent commands borrow all slots for longer than a turn.
pub(super) fn long_borrowers(seed: u64) -> Scenario {
    let mut scene = CommandScene::new(seed, FaultClass::Owners, &[2]);
    for _ in 0..2 {
        scene.exec(1, 20).waits_at_most = Some(610 * SECOND);
        scene.exec(5, 800).spec.priority = Priority::Urgent;
    }
    scene.ended_by(850)
}
