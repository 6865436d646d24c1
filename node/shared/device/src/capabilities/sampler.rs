//! Keeps the device's capabilities up to date: measures fast-changing values often and cheaply, and the others rarely.

use std::path::{Path, PathBuf};

#[cfg(any(target_os = "linux", target_os = "android"))]
use super::proc::CpuTimes;
use super::{DeviceCapabilities, SystemDirs, hardware, platform};
#[cfg(any(target_os = "linux", target_os = "android"))]
use super::{NO_GPU, cgroup, network, power, proc, read_text};
use rc_node_base::disks::disk_space::file_system_space;
#[cfg(any(target_os = "linux", target_os = "android"))]
use std::collections::BTreeSet;

/// Measures this device. Blocks while reading, so it belongs on a thread that may block.
#[derive(Debug)]
pub struct DeviceSampler {
    roots: SystemDirs,
    data_dir: PathBuf,
    /// The reading that the CPU use is calculated from.
    #[cfg(any(target_os = "linux", target_os = "android"))]
    cpu: Option<CpuTimes>,
    /// The same for the node's own use, if that was measured the last time.
    #[cfg(any(target_os = "linux", target_os = "android"))]
    own: Option<CpuTimes>,
    #[cfg(any(target_os = "linux", target_os = "android"))]
    termux: super::termux::TermuxSampler,
    now: DeviceCapabilities,
    locks: super::sleep::SleepLocks,
    #[cfg(not(any(target_os = "linux", target_os = "android")))]
    foreign: super::foreign::SysinfoSampler,
}

impl DeviceSampler {
    /// Measures everything once. `data_dir` is the directory whose file system is measured; it need not exist yet. On a
    /// phone this can take some seconds, because of the helper programs. The CPU use is known from the next
    /// sample on.
    pub fn new(data_dir: &Path) -> Self {
        Self::with_roots(SystemDirs::from_environment(), data_dir)
    }

    pub(super) fn with_roots(roots: SystemDirs, data_dir: &Path) -> Self {
        let now = DeviceCapabilities {
            platform: platform::platform(&roots).to_owned(),
            arch: platform::arch().to_owned(),
            cpu_cores: std::thread::available_parallelism().map_or(1, |n| u32::try_from(n.get()).unwrap_or(1)),
            gpu: hardware::gpu(&roots),
            sensors: hardware::sensors(&roots),
            ..DeviceCapabilities::default()
        };

        let mut sampler = Self {
            roots,
            data_dir: data_dir.to_owned(),
            #[cfg(any(target_os = "linux", target_os = "android"))]
            cpu: None,
            #[cfg(any(target_os = "linux", target_os = "android"))]
            own: None,
            #[cfg(any(target_os = "linux", target_os = "android"))]
            termux: super::termux::TermuxSampler::default(),
            now,
            locks: super::sleep::SleepLocks::default(),
            #[cfg(not(any(target_os = "linux", target_os = "android")))]
            foreign: super::foreign::SysinfoSampler::new(),
        };

        sampler.identify();
        sampler.sample_power(true);
        sampler.sample_slow();
        sampler.sample_fast();
        sampler
    }

    /// The latest values.
    pub fn capabilities(&self) -> &DeviceCapabilities {
        &self.now
    }

    /// Sets how well commands are isolated; the sandbox determines that.
    pub fn set_sandbox_level(&mut self, level: u8) {
        self.now.sandbox_level = level;
    }

    /// Keeps the device from sleeping while it is `busy` on mains power. Call it after each sample of the power.
    pub fn keep_awake(&mut self, busy: bool) {
        let on_mains = self.now.battery.is_none_or(|battery| battery.charging != Some(false));
        self.locks.follow(&self.roots, busy, on_mains);
    }

    fn storage(&mut self) {
        // The directory may be created later, but its file system exists.
        let existing = self.data_dir.ancestors().find(|dir| dir.exists());
        let space = existing.and_then(file_system_space);
        self.now.storage_total_bytes = space.map(|(total, _)| total);
        self.now.storage_available_bytes = space.map(|(_, available)| available);
    }
}

/// The memory of this device in bytes, limited by the control group. Cheaper than a whole sample.
#[must_use]
pub fn memory_total_bytes() -> Option<u64> {
    #[cfg(any(target_os = "linux", target_os = "android"))]
    {
        let roots = SystemDirs::below(Path::new("/"));
        let (total, _) = proc::memory(&read_text(roots.proc.join("meminfo"))?);
        total.into_iter().chain(cgroup::memory_limit(&roots).map(|limit| limit.limit)).min()
    }
    #[cfg(not(any(target_os = "linux", target_os = "android")))]
    {
        let mut now = DeviceCapabilities::default();
        super::foreign::SysinfoSampler::new().sample_fast(&mut now);
        now.memory_total_bytes
    }
}

#[cfg(any(target_os = "linux", target_os = "android"))]
impl DeviceSampler {
    fn identify(&mut self) {
        self.now.name = platform::host_name(&self.roots);
        self.now.os_version = platform::os_version(&self.roots);
        if self.now.platform == "android" {
            let property = |name| platform::android_property(&self.roots, name);
            self.now.name = self.now.name.take().or_else(|| property("ro.product.model"));
            let version = property("ro.build.version.release").map(|version| format!("Android {version}"));
            self.now.os_version = version.or(self.now.os_version.take());
            // On a phone the kernel hides most devices from apps, so one that is not visible may still exist.
            let seen = self.now.gpu.take().filter(|gpu| gpu != NO_GPU);
            self.now.gpu = seen.or_else(|| property("ro.hardware.egl"));
            self.now.sensors.take_if(|seen| seen.is_empty());
        }
    }

    /// CPU, memory and load: about 100 µs. Call it every second or two.
    pub fn sample_fast(&mut self) {
        let cpu = read_text(self.roots.proc.join("stat")).and_then(|stat| CpuTimes::parse(&stat));
        match (cpu, self.cpu) {
            (Some(cpu), Some(before)) => {
                // If two samples follow too quickly, the previous value stays.
                if let Some(usage) = cpu.usage_permille(before) {
                    self.now.cpu_usage_permille = Some(usage);
                    self.cpu = Some(cpu);
                } else if cpu.total < before.total {
                    self.now.cpu_usage_permille = None;
                    self.cpu = Some(cpu);
                }
            }
            (cpu, _) => (self.now.cpu_usage_permille, self.cpu) = (None, cpu),
        }

        let load = read_text(self.roots.proc.join("loadavg")).and_then(|text| proc::load(&text));
        self.now.load_1m_milli = load.or_else(|| self.roots.asks_system().then(proc::load_from_system));
        self.memory();
    }

    /// Call it right after [`Self::sample_fast`]: measures, if `wanted`, how much of the CPU this process and its
    /// descendants use. Known from the second consecutive call on. Takes some 100 µs, and about as much for each
    /// process of a task.
    pub fn sample_own(&mut self, wanted: bool) {
        let own = self.cpu.filter(|_| wanted).and_then(|CpuTimes { total, .. }| {
            let ticks = rc_node_base::system::processes::ticks_below(&self.roots.proc, std::process::id())?;
            Some(CpuTimes { total, idle: total.saturating_sub(ticks) })
        });
        self.now.own_cpu_permille = own.zip(self.own).and_then(|(now, before)| now.usage_permille(before));
        self.own = own;
    }

    fn memory(&mut self) {
        let meminfo = read_text(self.roots.proc.join("meminfo")).unwrap_or_default();
        let (total, available) = proc::memory(&meminfo);
        let limit = cgroup::memory_limit(&self.roots);
        let least = |a: Option<u64>, b: Option<u64>| a.into_iter().chain(b).min();
        self.now.memory_total_bytes = least(total, limit.map(|limit| limit.limit));
        // If the group's use is not visible, the machine may have more memory left than the group allows.
        let left = limit.map(|limit| limit.available.unwrap_or(limit.limit));
        self.now.memory_available_bytes = available.and_then(|available| least(Some(available), left));
    }

    /// Battery and temperature: some 100 µs; on a phone up to seconds, but not each time. `busy` means that a task runs
    /// and may have to be stopped soon.
    pub fn sample_power(&mut self, busy: bool) {
        let read = power::battery(&self.roots);
        self.now.battery = read;
        if self.now.platform == "android" {
            let battery = read.is_none_or(|battery| battery.charging.is_none());
            let link = network::bandwidth_kbps(&self.roots).is_none();
            self.termux.refresh(&self.roots, super::termux::TermuxNeeds { battery, link, busy });
            self.now.battery = self.termux.battery.filter(|_| battery).or(read);
            if let Some(told) = &self.termux.sensors {
                let all: BTreeSet<_> = self.now.sensors.iter().flatten().chain(told).cloned().collect();
                self.now.sensors = Some(all.into_iter().collect());
            }
        }

        // A phone has a battery even if it does not report one.
        let reports = self.now.platform != "android" && power::is_reported(&self.roots);
        self.now.no_battery = self.now.battery.is_none() && reports;
        self.now.temperature_milli_c = power::temperature(&self.roots);
    }

    /// Storage and routes: some 100 µs. Call it about every half minute.
    pub fn sample_slow(&mut self) {
        self.storage();
        let net = self.roots.proc.join("net");
        let v4 = read_text(net.join("route"));
        let v6 = read_text(net.join("ipv6_route"));
        self.now.bandwidth_kbps = network::bandwidth_kbps(&self.roots).or(self.termux.link_kbps);
        // A missing route proves that the Internet is unreachable; an existing one proves nothing.
        self.now.internet = proc::default_route(v4.as_deref(), v6.as_deref()).filter(|route| !route);
    }
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
impl DeviceSampler {
    fn identify(&mut self) {
        super::foreign::identify(&mut self.now);
        self.foreign.detect_gpu(&self.roots, &mut self.now);
    }

    /// CPU, memory and load. Call it every second or two.
    pub fn sample_fast(&mut self) {
        self.foreign.sample_fast(&mut self.now);
    }

    /// The node's own CPU use stays unknown here, because measuring it would require listing all processes.
    pub const fn sample_own(&mut self, _wanted: bool) {
        self.now.own_cpu_permille = None;
    }

    /// Battery and temperature: runs a helper program for tens of milliseconds. Call it about every half minute, and
    /// more often while a task runs.
    pub fn sample_power(&mut self, busy: bool) {
        self.foreign.sample_power(&self.roots, &mut self.now, busy);
    }

    /// Storage. Call it about every half minute.
    pub fn sample_slow(&mut self) {
        self.storage();
    }
}

#[cfg(all(test, any(target_os = "linux", target_os = "android")))]
mod tests {
    use super::super::fixture::FixtureDir;
    use super::*;

    #[test]
    fn basic_values_are_known_on_every_machine() {
        let mut sampler = DeviceSampler::new(Path::new("/nonexistent/below/root"));
        sampler.sample_fast();
        let now = sampler.capabilities();
        assert!(now.cpu_cores >= 1 && ["linux", "android"].contains(&now.platform.as_str()));
        assert!(now.memory_available_bytes.unwrap() <= now.memory_total_bytes.unwrap());
        assert_eq!(now.memory_total_bytes, memory_total_bytes());
        assert!(now.storage_available_bytes.unwrap() <= now.storage_total_bytes.unwrap());
        assert!(now.load_1m_milli.is_some() && now.os_version.is_some());
        let json = serde_json::to_value(now).unwrap();
        assert_eq!(json["sandbox_level"], 0);
    }

    #[test]
    fn forbidden_files_give_unknown_values_until_readable_again() {
        let fixture = FixtureDir::new(&[("proc/stat", "cpu  0 0 0 1000\n"), ("data/x", "")]);
        let mut sampler = DeviceSampler::with_roots(fixture.roots(), fixture.path());
        let now = sampler.capabilities();
        assert_eq!((now.cpu_usage_permille, now.load_1m_milli, now.internet), (None, None, None));
        assert_eq!((now.memory_total_bytes, now.memory_available_bytes, now.battery), (None, None, None));

        fixture.write("proc/stat", "cpu  50 0 0 1050\n");
        sampler.sample_fast();
        assert_eq!(sampler.capabilities().cpu_usage_permille, Some(500));
        sampler.sample_fast();
        assert_eq!(sampler.capabilities().cpu_usage_permille, Some(500), "too soon for a new value");
        fixture.write("proc/stat", "permission denied");
        sampler.sample_fast();
        assert_eq!(sampler.capabilities().cpu_usage_permille, None);
        fixture.write("proc/stat", "cpu  0 0 0 2000\n");
        sampler.sample_fast();
        fixture.write("proc/stat", "cpu  10 0 0 2090\n");
        sampler.sample_fast();
        assert_eq!(sampler.capabilities().cpu_usage_permille, Some(100));
    }

    #[test]
    fn the_load_is_known_where_its_file_is_hidden() {
        let fixture = FixtureDir::new(&[]);
        let system = super::super::SystemDirs { bin: None, ..fixture.roots() };
        let load = |roots| DeviceSampler::with_roots(roots, fixture.path()).capabilities().load_1m_milli;
        assert!(load(system).is_some());
        assert_eq!(load(fixture.roots()), None, "test sensors do not mix with the system's");
    }

    /// The load of other programs is no reason to refuse work, so both must be distinguished.
    #[test]
    fn own_processor_use_is_distinguished_from_that_of_others() {
        let fixture = FixtureDir::new(&[("proc/stat", "cpu  0 0 0 1000\n")]);
        let me = std::process::id();
        let process = |pid: u32, ticks: u64| {
            fixture
                .write(&format!("proc/{pid}/stat"), &format!("{pid} (x y) S 1 1 1 0 -1 0 0 0 0 0 {ticks} 0 0 0 20 0"));
        };
        let mut sampler = DeviceSampler::with_roots(fixture.roots(), fixture.path());
        let mut look = |stat: &str, wanted: bool| {
            fixture.write("proc/stat", stat);
            sampler.sample_fast();
            sampler.sample_own(wanted);
            (sampler.capabilities().cpu_usage_permille, sampler.capabilities().own_cpu_permille)
        };
        assert_eq!(look("cpu  1000 0 0 1000\n", true), (Some(1000), None), "the node's processes are not visible");
        process(me, 10);
        process(me + 1, 500);
        fixture.write(&format!("proc/{me}/task/{me}/children"), &format!("{} ", me + 1));
        assert_eq!(look("cpu  2000 0 0 1000\n", true), (Some(1000), None), "there is no earlier reading");
        process(me, 20);
        assert_eq!(look("cpu  3000 0 0 1000\n", true), (Some(1000), Some(10)), "other programs use the CPU");
        process(me + 1, 1400);
        assert_eq!(look("cpu  4000 0 0 1000\n", true), (Some(1000), Some(900)));
        // A killed program's CPU time disappears from the sum.
        process(me + 1, 0);
        assert_eq!(look("cpu  5000 0 0 1000\n", true), (Some(1000), Some(0)));
        assert_eq!(look("cpu  6000 0 0 1000\n", false), (Some(1000), None));
        assert_eq!(look("cpu  7000 0 0 1000\n", true), (Some(1000), None), "it was not measured before");
    }

    #[test]
    fn a_phone_that_hides_its_files_is_measured_by_helper_programs() {
        let fixture = FixtureDir::new(&[
            ("proc/sys/kernel/osrelease", "5.10.157-android13-4-00001\n"),
            ("proc/sys/kernel/hostname", "localhost\n"),
            ("proc/meminfo", "MemTotal: 5741956 kB\nMemFree: 210000 kB\nMemAvailable: 2106000 kB\n"),
        ]);
        let mut bare = DeviceSampler::with_roots(fixture.roots(), fixture.path());
        bare.sample_fast();
        let now = bare.capabilities();
        assert_eq!((now.platform.as_str(), &now.name), ("android", &None));
        assert_eq!((now.cpu_usage_permille, now.load_1m_milli, now.temperature_milli_c), (None, None, None));
        assert_eq!((&now.gpu, &now.sensors, now.battery, now.bandwidth_kbps), (&None, &None, None, None));
        assert_eq!(now.memory_total_bytes, Some(5_741_956 * 1024));

        let programs = [
            ("getprop", "Pixel 6"),
            ("termux-sensor", r#"{"sensors": ["LSM6DSR Accelerometer", "TMD3719 Proximity Sensor"]}"#),
            (
                "termux-battery-status",
                r#"{"health": "GOOD", "percentage": 80, "plugged": "PLUGGED_AC", "status": "NOT_CHARGING",
                    "temperature": 31.2, "current": 0}"#,
            ),
            (
                "termux-wifi-connectioninfo",
                r#"{"bssid": "02:00:00:00:00:00", "frequency_mhz": 5180, "ip": "192.168.1.23", "link_speed_mbps": 433,
                    "network_id": 3, "rssi": -53, "ssid": "home", "supplicant_state": "COMPLETED"}"#,
            ),
        ];
        programs.iter().for_each(|(name, recorded)| fixture.program(name, recorded));
        let answer = DeviceSampler::with_roots(fixture.roots(), fixture.path());
        let now = answer.capabilities();
        assert_eq!((now.name.as_deref(), now.os_version.as_deref()), (Some("Pixel 6"), Some("Android Pixel 6")));
        assert_eq!(now.gpu.as_deref(), Some("Pixel 6"), "one program answers every question here");
        assert_eq!(now.sensors.as_deref().unwrap(), ["accelerometer", "proximity"]);
        let battery = now.battery.unwrap();
        assert_eq!((battery.level_percent, battery.charging, battery.full), (Some(80), Some(true), Some(true)));
        assert_eq!((battery.temperature_milli_c, now.bandwidth_kbps), (Some(31_200), Some(433_000)));
    }

    #[test]
    fn memory_is_limited_by_the_control_group() {
        let fixture = FixtureDir::new(&[
            ("proc/meminfo", "MemTotal: 1000 kB\nMemAvailable: 700 kB\n"),
            ("proc/self/cgroup", "0::/\n"),
            ("sys/fs/cgroup/memory.max", "512000\n"),
        ]);
        let mut sampler = DeviceSampler::with_roots(fixture.roots(), fixture.path());
        let memory = |s: &DeviceSampler| (s.now.memory_total_bytes.unwrap(), s.now.memory_available_bytes.unwrap());
        assert_eq!(memory(&sampler), (512_000, 512_000));
        fixture.write("sys/fs/cgroup/memory.current", "500000\n");
        sampler.sample_fast();
        assert_eq!(memory(&sampler), (512_000, 12_000));
        fixture.write("sys/fs/cgroup/memory.max", "max\n");
        sampler.sample_fast();
        assert_eq!(memory(&sampler), (1_024_000, 716_800));
    }
}
