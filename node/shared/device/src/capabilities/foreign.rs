//! Sampling on systems without `/proc`, with the crate `sysinfo`. Never lists processes, because that takes
//! milliseconds there.

use sysinfo::{Components, System};

use super::{DeviceCapabilities, SystemDirs};

/// The state of `sysinfo` between two samples. `None` if it does not support this system.
#[derive(Debug, Default)]
pub(super) struct SysinfoSampler {
    system: Option<System>,
    /// Number of power samples so far.
    asked: u32,
    /// The idle and the whole time of all cores at the last sample.
    #[cfg(windows)]
    times: Option<(u64, u64)>,
}

#[cfg(windows)]
fn powershell(roots: &SystemDirs, script: &str) -> Option<String> {
    super::platform::helper(roots, "powershell", &["-NoProfile", "-NonInteractive", "-Command", script])
}

pub(super) fn identify(now: &mut DeviceCapabilities) {
    now.name = System::host_name().ok().filter(|name| !name.is_empty());
    now.os_version = System::long_os_version().ok();
}

impl SysinfoSampler {
    pub(super) fn new() -> Self {
        let mut sampler = Self { system: System::new().ok(), ..Self::default() };
        sampler.cpu_percent();
        sampler
    }

    /// The use of all cores since the last call.
    #[cfg(not(windows))]
    fn cpu_percent(&mut self) -> Option<f32> {
        let system = self.system.as_mut()?;
        system.refresh_cpu_usage();
        // `sysinfo` also returns zero when it cannot measure the use.
        Some(system.global_cpu_usage()).filter(|percent| *percent > 0.0)
    }

    /// The same. `sysinfo` would ask the performance counters, which Wine lacks.
    #[cfg(windows)]
    fn cpu_percent(&mut self) -> Option<f32> {
        let (idle, whole) = rc_node_sandbox::windows::cpu_times()?;
        let (idle_before, whole_before) = self.times.replace((idle, whole))?;
        Some(100.0 - 100.0 * idle.checked_sub(idle_before)? as f32 / whole.checked_sub(whole_before)? as f32)
    }

    pub(super) fn sample_fast(&mut self, now: &mut DeviceCapabilities) {
        let percent = self.cpu_percent().filter(|percent| (0.0..=100.0).contains(percent));
        now.cpu_usage_permille = percent.map(|percent| (percent * 10.0).round() as u32);
        let Some(system) = &mut self.system else {
            return;
        };
        system.refresh_memory();
        let total = system.total_memory();
        let available = system.available_memory();
        now.memory_total_bytes = Some(total).filter(|bytes| *bytes > 0);
        now.memory_available_bytes = Some(available).filter(|bytes| *bytes > 0 && *bytes <= total);
        // Windows has no load average.
        let load = if cfg!(windows) { None } else { System::load_average().ok().map(|load| load.one) };
        let load = load.filter(|load| (0.0..1e6).contains(load));
        now.load_1m_milli = load.map(|load| (load * 1000.0).round() as u32);
    }

    /// Asks the system's own programs about the graphics CPU. Done once, because they are slow.
    pub(super) fn detect_gpu(&self, roots: &SystemDirs, now: &mut DeviceCapabilities) {
        #[cfg(target_os = "macos")]
        {
            let answer = super::platform::helper(roots, "system_profiler", &["SPDisplaysDataType"]);
            now.gpu = answer.and_then(|text| super::macos::gpu(&text));
        }
        #[cfg(windows)]
        {
            now.gpu = powershell(roots, super::windows::GPU).and_then(|csv| super::windows::gpu(&csv));
        }
        #[cfg(not(any(target_os = "macos", windows)))]
        let _ = (roots, now);
    }

    /// Asks the system's program for the battery. The outer `None` means that it gave no usable answer, the inner one
    /// that there is no battery.
    fn battery(roots: &SystemDirs) -> Option<Option<super::BatteryState>> {
        #[cfg(target_os = "macos")]
        return super::macos::battery(&super::platform::helper(roots, "pmset", &["-g", "batt"])?);
        #[cfg(windows)]
        {
            let _ = roots;
            super::windows::battery(rc_node_sandbox::windows::power_status()?)
        }
        #[cfg(not(any(target_os = "macos", windows)))]
        {
            let _ = roots;
            None
        }
    }

    /// Battery and temperature. The battery is read only every fourth time while no task runs, because the programs
    /// cost more than reading a file.
    pub(super) fn sample_power(&mut self, roots: &SystemDirs, now: &mut DeviceCapabilities, busy: bool) {
        self.asked = self.asked.wrapping_add(1);
        if busy || self.asked % 4 == 1 {
            let read = Self::battery(roots);
            now.no_battery = matches!(read, Some(None));
            now.battery = read.flatten();
        }
        // Windows tells only administrators, and through COM, whose end can deadlock the thread that has used it.
        let components = if cfg!(windows) { None } else { Components::new_with_refreshed_list().ok() };
        let degrees =
            components.iter().flat_map(|components| components.iter()).filter_map(sysinfo::Component::temperature);
        let plausible = degrees.filter(|degrees| (1.0..=125.0).contains(degrees));
        now.temperature_milli_c = plausible.map(|degrees| (degrees * 1000.0).round() as i32).max();
    }
}
