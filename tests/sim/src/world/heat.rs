//! Simulates measurements of a device's CPU load and decides whether its own attempts overload it.

use super::SimWorld;
use crate::clock::TrueMicros;
use rc_scheduler::{Epoch, OVERLOAD_LOOKS, OVERLOAD_PPM, SchedulerInput, TaskId};

/// Recent measurements of a CPU.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct CpuSamples {
    /// Number of consecutive measurements at which attempts overloaded it.
    looks: u8,
    /// Since when the device is overloaded and must not start anything.
    pub since: Option<TrueMicros>,
}

impl SimWorld {
    /// Fixes a device's CPU load, in parts per million, regardless of its cause; zero: the load follows from its
    /// attempts.
    pub(crate) fn heat_up(&mut self, device: usize, ppm: u32) {
        let it = &mut self.devices[device];
        it.load = (ppm > 0).then_some(ppm);
        it.capacity.cpu_usage_ppm = Some(it.load.unwrap_or(200_000));
        if it.is_awake() {
            self.tell_capacity(device);
        }
    }

    /// Reports the measured capacity to a scheduler.
    pub(crate) fn tell_capacity(&mut self, device: usize) {
        let capacity = Box::new(self.devices[device].capacity.clone());
        self.feed(device, SchedulerInput::Capacity(capacity));
    }

    /// Reports to a scheduler how much CPU time its own attempts use.
    pub(crate) fn measure_own_usage(&mut self, device: usize, cpu_ppm: u32) {
        let now = self.now;
        let it = &mut self.devices[device];
        let heat = &mut it.heat;
        if !(it.core.is_some() && it.asleep_since.is_none()) || (cpu_ppm == 0 && heat.looks == 0) {
            return;
        }
        let is_much = cpu_ppm > OVERLOAD_PPM && !it.executor.runs.is_empty();
        heat.looks = if is_much { heat.looks.saturating_add(1) } else { 0 };
        heat.since = (heat.looks >= OVERLOAD_LOOKS).then(|| heat.since.unwrap_or(now));
        self.pauses += u32::from(heat.since == Some(now));
        self.feed(device, SchedulerInput::OwnUsage { cpu_ppm });
    }

    /// Tells a scheduler the CPU that an attempt wants, if its script names that.
    pub(crate) fn measure_cpu_demand(&mut self, device: usize, task: TaskId, epoch: Epoch) {
        let it = &mut self.devices[device];
        let milli = it.executor.runs.get(&(task, epoch)).and_then(|run| self.scripts[run.script].cpu_milli);
        if let Some((core, milli)) = it.core.as_mut().zip(milli) {
            core.note_cpu_demand(it.clock.read(self.now), task, milli);
            self.drain(device);
        }
    }

    /// Records the end of an attempt. After the last one, the load no longer comes from attempts.
    pub(crate) fn cool(&mut self, device: usize) {
        let it = &mut self.devices[device];
        if it.executor.runs.is_empty() && (it.executor.suspended.is_empty() || !it.suspends()) {
            it.heat = CpuSamples::default();
        }
    }
}
