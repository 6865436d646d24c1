//! Devices and tasks of the grid.

use super::{MS, TrueMicros};
use crate::rng::SimRng;
use crate::workload::COMMAND;
use rc_scheduler::{Capacity, NewTask, Priority, TaskSpec, TimeSpan};

/// A device.
#[derive(Clone, Debug)]
pub struct GridMachine {
    /// Its capacity.
    pub capacity: Capacity,
    /// Its speed in thousandths of an ordinary device.
    pub speed_permille: u64,
}

impl GridMachine {
    /// A device with random load and memory.
    pub(crate) fn any(device: usize, rng: &mut SimRng) -> Self {
        let mut capacity = Self::equal(device, 5).capacity;
        capacity.cpu_usage_ppm = Some(rng.between(0, 900_000) as u32);
        capacity.memory_available_bytes = Some(rng.between(1 << 28, 4 << 30));
        Self { capacity, speed_permille: 1_000 }
    }

    /// A standard device; all are equal but for their name.
    #[must_use]
    pub fn equal(device: usize, slots: u32) -> Self {
        let capacity = Capacity {
            name: format!("device-{device}"),
            platform: "linux".to_owned(),
            arch: "aarch64".to_owned(),
            cpu_cores_milli: Some(4_000),
            cpu_usage_ppm: Some(100_000),
            memory_total_bytes: Some(4 << 30),
            memory_available_bytes: Some(2 << 30),
            storage_total_bytes: Some(64 << 30),
            storage_available_bytes: Some(32 << 30),
            mains: true,
            max_concurrent_tasks: slots,
            task_types: ["echo", "sleep"].map(str::to_owned).into(),
            ..Capacity::default()
        };
        Self { capacity, speed_permille: 1_000 }
    }

    /// The same device with another speed.
    #[must_use]
    pub fn speed(mut self, permille: u64) -> Self {
        self.speed_permille = permille;
        self
    }

    /// The same device with a core for each slot, which advertises its speed and confines commands.
    #[must_use]
    pub fn measured(mut self) -> Self {
        let has = &mut self.capacity;
        has.speed_permille = u32::try_from(self.speed_permille).ok();
        has.cpu_cores_milli = Some(1_000 * has.max_concurrent_tasks);
        has.enforces = ["network", "filesystem"].map(str::to_owned).into();
        has.task_types.insert(COMMAND.to_owned());
        self
    }

    /// The duration of a task of this length on this device.
    pub(crate) const fn takes(&self, length: TrueMicros) -> TrueMicros {
        length * 1_000 / self.speed_permille
    }
}

/// A task.
#[derive(Clone, Debug)]
pub struct GridJob {
    /// The specification.
    pub spec: TaskSpec,
    /// Its duration on an ordinary device.
    pub length: TrueMicros,
}

impl GridJob {
    /// A task with default settings.
    #[must_use]
    pub fn new(task_type: &str, length: TrueMicros) -> Self {
        let spec =
            TaskSpec { task_type: task_type.to_owned(), timeout: TimeSpan::from_secs(3_600), ..TaskSpec::idempotent() };
        Self { spec, length }
    }

    /// A command that has side effects unless a sandbox keeps it from them.
    #[must_use]
    pub fn command(length: TrueMicros) -> Self {
        let mut job = Self::new(COMMAND, length);
        job.spec.side_effects = true;
        job
    }

    /// The same task with another priority.
    #[must_use]
    pub const fn priority(mut self, priority: Priority) -> Self {
        self.spec.priority = priority;
        self
    }

    /// The task for a submit.
    pub(crate) fn task(&self) -> NewTask {
        let payload = format!("{{\"us\":{}}}", self.length).into_bytes();
        NewTask { spec: self.spec.clone(), payload: payload.into(), after_new: Vec::new() }
    }
}

/// The length encoded in a payload.
pub(crate) fn length_of(payload: &[u8]) -> TrueMicros {
    let text = std::str::from_utf8(payload).ok();
    let digits = text.and_then(|text| text.strip_prefix("{\"us\":")?.strip_suffix('}'));
    digits.and_then(|digits| digits.parse().ok()).unwrap_or(5 * MS)
}
