//! Converts a scenario into a world at its beginning, and back.

use super::event::{EventQueue, SimEvent};
use super::{RandomStreams, SimDisk, SimWorld, member};
use crate::names::ShortNames;
use crate::plan::RunPlan;
use crate::scenario::{MachineSetup, ReadableId, Scenario};
use crate::trace::TraceDetail;
use rc_scheduler::TimeSpan;
use rc_scheduler::suspension::SUSPENSION_CAPABILITY;

impl SimWorld {
    /// The world of a scenario at its beginning.
    #[must_use]
    pub fn of(scenario: &Scenario, detail: TraceDetail, filter: Option<String>) -> Self {
        let plan = RunPlan {
            seed: scenario.seed,
            class: scenario.class,
            devices: Some(scenario.devices.len()),
            tasks: Some(1),
            seconds: scenario.seconds,
            large: scenario.large,
            check_every: scenario.check_every,
        };
        let mut world = Self::new(plan, detail, filter);
        let ids: Vec<_> = scenario.devices.iter().map(|machine| machine.id.0).collect();
        world.names = ShortNames::default();
        ids.iter().enumerate().for_each(|(index, id)| world.names.device(*id, index));
        for (device, machine) in world.devices.iter_mut().zip(&scenario.devices) {
            let known: Vec<_> = machine.knows.iter().filter_map(|i| ids.get(*i)).map(|id| member(*id)).collect();
            device.id = machine.id.0;
            device.clock = machine.clock;
            if let Some(retention) = scenario.retention.map(TimeSpan) {
                (device.config.retention, device.config.clock_save) = (retention, TimeSpan(retention.0 / 100));
            }
            device.disk = SimDisk::new(&known);
            device.capacity.name = device.id.to_string();
            device.capacity.max_concurrent_tasks = machine.slots;
            device.capacity.cpu_usage_ppm = Some(machine.cpu_usage_ppm);
            device.capacity.mains = !machine.battery;
            device.capacity.gpu = (!machine.gpus.is_empty()).then_some(true);
            device.capacity.speed_permille = machine.speed_permille;
            device.capacity.task_types.extend(machine.speed_permille.map(|_| crate::workload::COMMAND.to_owned()));
            if machine.confines {
                device.capacity.enforces = ["network", "filesystem"].map(str::to_owned).into();
            }
            let blamed = scenario.scripts.values().filter(|script| script.blames.is_some() || script.trouble.is_some());
            device.capacity.permissions.extend(blamed.flat_map(|script| script.spec.required_permissions.clone()));
            if machine.suspends {
                device.capacity.permissions.insert(SUSPENSION_CAPABILITY.to_owned());
                let required = scenario.scripts.values().flat_map(|script| script.spec.required_permissions.clone());
                device.capacity.permissions.extend(required);
            }
            if machine.has_default_slots {
                device.capacity.notes.insert(rc_scheduler::DEFAULT_SLOTS_NOTE.to_owned(), String::new());
            }
            if machine.watches_cpu {
                device.capacity.cpu_cores_milli = Some(1_000);
                device.capacity.notes.insert(rc_scheduler::CPU_WATCH_NOTE.to_owned(), String::new());
            }
            device.capacity.gpus.clone_from(&machine.gpus);
            if let Some(free) = machine.free_bytes {
                (device.capacity.memory_available_bytes, device.capacity.memory_total_bytes) =
                    (Some(free), Some(2 * free));
            }
            device.capacity.tags.extend(machine.gpus.iter().map(|maker| format!("gpu:{maker}")));
        }
        world.passive = scenario.devices.iter().map(|machine| machine.is_passive).collect();
        world.zones_ahead_s = scenario.devices.iter().map(|machine| machine.zone_ahead_s).collect();
        let [net, disk, exec, order, clients] = scenario.dice.clone();
        world.dice = RandomStreams { net, disk, exec, order, clients };
        let last = scenario.scripts.keys().next_back().map_or(0, |last| last + 1);
        let script = |index| scenario.scripts.get(&index).cloned().unwrap_or_else(Scenario::nothing);
        world.scripts = (0..last).map(script).collect();
        world.told_by = scenario.told_by;
        world.queue = EventQueue::default();
        for (at, fault) in &scenario.faults {
            world.queue.push(*at, SimEvent::Fault(fault.clone()));
        }
        world.certify_all();
        world.enlist();
        world
    }

    /// The scenario of this world, which must not have started.
    pub(crate) fn into_scenario(mut self) -> Scenario {
        let index = |world: &Self, id| world.names.index(id);
        let devices = self
            .devices
            .iter()
            .zip(self.passive.iter().zip(&self.zones_ahead_s))
            .map(|(device, (is_passive, zone_ahead_s))| MachineSetup {
                id: ReadableId(device.id),
                clock: device.clock,
                slots: device.capacity.max_concurrent_tasks,
                cpu_usage_ppm: device.capacity.cpu_usage_ppm.unwrap_or_default(),
                battery: !device.capacity.mains,
                is_passive: *is_passive,
                zone_ahead_s: *zone_ahead_s,
                speed_permille: device.capacity.speed_permille,
                confines: !device.capacity.enforces.is_empty(),
                suspends: device.suspends(),
                gpus: device.capacity.gpus.clone(),
                has_default_slots: !device.capacity.has_task_limit(),
                watches_cpu: false,
                free_bytes: None,
                knows: device.disk.clone().boot().members.iter().filter_map(|m| index(&self, m.device)).collect(),
            })
            .collect();
        let dice = &self.dice;
        Scenario {
            seed: self.plan.seed,
            class: self.plan.class,
            seconds: self.plan.seconds,
            large: self.plan.large,
            check_every: self.plan.check_every,
            told_by: self.told_by,
            retention: None,
            dice: [&dice.net, &dice.disk, &dice.exec, &dice.order, &dice.clients].map(Clone::clone),
            devices,
            faults: self.queue.take_faults(),
            scripts: self.scripts.into_iter().enumerate().collect(),
        }
    }
}
