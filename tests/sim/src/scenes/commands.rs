//! Builds runs with long commands on devices that suspend them (rules 27d to 27f).

use super::{losses, put, stage};
use crate::class::FaultClass;
use crate::clock::{SECOND, TrueMicros};
use crate::fault::{CALM_BEFORE, InjectedFault};
use crate::rng::SimRng;
use crate::scenario::Scenario;
use crate::workload::{COMMAND, TaskScript, of_map};
use rc_scheduler::{Priority, TaskSpec, TimeSpan};
use std::ops::Range;

/// The virtual time of a second of the scene.
pub(super) const fn time_of(second: u64) -> TrueMicros {
    CALM_BEFORE + second * SECOND
}

/// A scenario under construction. Times and lengths are in seconds.
pub(crate) struct CommandScene {
    pub(crate) scenario: Scenario,
    pub(crate) rng: SimRng,
    /// The device at which the next tasks are submitted.
    pub(crate) acceptor: usize,
}

impl CommandScene {
    /// Equally fast devices with these numbers of slots.
    pub(crate) fn new(seed: u64, class: FaultClass, slots: &[u32]) -> Self {
        let (mut scenario, mut rng) = stage(seed, class, slots.len(), 60);
        scenario.scripts.clear();
        for (device, count) in scenario.devices.iter_mut().zip(slots) {
            device.slots = *count;
            device.speed_permille = Some(1_000);
            device.confines = true;
            device.suspends = true;
            device.knows = (0..slots.len()).collect();
        }

        let acceptor = rng.index(slots.len());
        Self { scenario, rng, acceptor }
    }

    /// Adds a command that may get a copy. Its timeout leaves no room for a suspension.
    pub(crate) fn command(&mut self, second: u64, length: u64) -> &mut TaskScript {
        let spec = TaskSpec {
            task_type: COMMAND.to_owned(),
            timeout: TimeSpan::from_secs(length + 1),
            side_effects: true,
            ..TaskSpec::idempotent()
        };
        let at = time_of(second) + self.rng.between(0, SECOND / 10);
        let script = TaskScript { at, device: self.acceptor, spec, length: length * SECOND, ..TaskScript::default() };

        let number = self.scenario.scripts.len();
        self.scenario.scripts.entry(number).or_insert(script)
    }

    /// Adds a command whose output a user follows, so that it gets no copy.
    pub(crate) fn exec(&mut self, second: u64, length: u64) -> &mut TaskScript {
        let script = self.command(second, length);
        script.spec.submitter = Some("anna".to_owned());
        script
    }

    /// Adds a command of a `map`.
    pub(crate) fn of_job(&mut self, job: usize, second: u64, length: u64) -> &mut TaskScript {
        let script = self.command(second, length);
        script.spec.extra = of_map(job);
        script
    }

    pub(super) fn fault(&mut self, second: u64, fault: InjectedFault) {
        put(&mut self.scenario, time_of(second), fault);
    }

    /// Lets a device rest, without saying for how long.
    pub(super) fn rest(&mut self, device: usize, seconds: Range<u64>) {
        self.fault(seconds.start, InjectedFault::Rest(device, None));
        self.fault(seconds.end, InjectedFault::Resume(device));
    }

    pub(crate) fn sleep(&mut self, device: usize, seconds: Range<u64>) {
        self.fault(seconds.start, InjectedFault::Suspend(device));
        self.fault(seconds.end, InjectedFault::Wake(device));
    }

    pub(crate) fn cut_off(&mut self, device: usize, seconds: Range<u64>) {
        losses::cut_off(&mut self.scenario, device, time_of(seconds.start), (seconds.end - seconds.start) * SECOND);
    }

    /// The run, in which every task must have ended by this second.
    pub(super) fn ended_by(mut self, second: u64) -> Scenario {
        self.scenario.seconds = second;
        self.scenario.told_by = Some(time_of(second));
        self.scenario
    }
}

/// Jobs and single tasks of all kinds meet rests and one fault.
pub(super) fn of_all_kinds(seed: u64) -> Scenario {
    use FaultClass::{CrashOne, Owners, Partition, Suspend};
    let class = [Owners, Suspend, Owners, Partition, Owners, CrashOne][seed as usize % 6];
    let mut scene = CommandScene::new(seed, class, &[2, 3, 2, 1]);
    let mut rng = scene.rng.fork();
    scene.scenario.seconds = 150;
    scene.scenario.devices[2].speed_permille = Some(2_000);

    for _ in 0..rng.between(2, 10) {
        scene.of_job(1, 1, rng.between(20, 90));
    }
    for _ in 0..rng.between(4, 12) {
        scene.acceptor = rng.index(4);
        let script = scene.exec(rng.between(1, 100), rng.skewed(1, 60));
        script.spec.priority = rng.pick(Priority::ALL);
        match rng.index(6) {
            0 => script.spec.task_type = "sleep".to_owned(),
            1 => script.cancel_after = Some(rng.between(0, 40 * SECOND)),
            2 | 3 => {
                let permission = rng.pick(&["network_access", "checkpoint", "terminal", "pipes", "cache"]);
                script.spec.required_permissions.insert(permission.to_owned());
            }
            _ => {}
        }
    }

    for device in 0..4 {
        let mut second = rng.between(3, 90);
        while second < 150 {
            let end = second + rng.between(1, 60);
            scene.rest(device, second..end);
            second = end + rng.between(5, 90);
        }
    }

    scene.scenario.devices[1].has_default_slots = seed % 5 == 3;

    let device = rng.index(4);
    let start = rng.between(10, 80);
    let end = start + rng.between(1, 40);
    match class {
        Suspend => scene.sleep(device, start..end),
        Partition => scene.cut_off(device, start..end),
        CrashOne => {
            scene.fault(start, InjectedFault::Kill(device, 0));
            scene.fault(end, InjectedFault::Boot(device));
        }
        _ => scene.fault(start, InjectedFault::Pause(device, true)),
    }
    scene.scenario
}
