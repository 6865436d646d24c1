//! Measures this device: its hardware, load, battery and network, which peers use to place tasks.
//!
//! All values are integers, so that every peer computes the same from them. `None` means unknown: a probe that fails,
//! is forbidden (many are on phones) or returns an impossible value leaves its field unknown, never wrong. Knows
//! neither tasks nor the cluster nor the owner's policy.

mod access;
#[cfg(any(target_os = "linux", target_os = "android", test))]
mod cgroup;
#[cfg(not(any(target_os = "linux", target_os = "android")))]
mod foreign;
mod hardware;
#[cfg(any(target_os = "macos", test))]
mod macos;
#[cfg(any(target_os = "linux", target_os = "android", test))]
mod network;
mod platform;
#[cfg(any(target_os = "linux", target_os = "android", test))]
mod power;
#[cfg(any(target_os = "linux", target_os = "android", test))]
mod proc;
mod sampler;
mod sleep;
mod speed;
#[cfg(any(target_os = "linux", target_os = "android", test))]
mod termux;
#[cfg(any(windows, test))]
mod windows;

pub use access::{GpuFiles, HardwareFiles, SENSOR_KINDS, gpu_files, sensor_files};
pub use sampler::{DeviceSampler, memory_total_bytes};
pub use sleep::lid_setting;
pub use speed::SpeedMeter;

use std::path::PathBuf;

use serde::Serialize;

/// The state of one device at one moment.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
pub struct DeviceCapabilities {
    /// Host name.
    pub name: Option<String>,
    /// `linux`, `android` (including Termux), `windows`, `macos`, or the compiler's name for another system.
    pub platform: String,
    /// `x86_64`, `aarch64`, `armv7`, `armv6`, `i686`, or the compiler's name for another CPU.
    pub arch: String,
    /// Name of the system for display, e.g. `Debian GNU/Linux 12 (bookworm)`.
    pub os_version: Option<String>,
    /// Number of cores this process may use, also within its control group.
    pub cpu_cores: u32,
    /// Use of all cores in 1/1000, since the previous sample.
    pub cpu_usage_permille: Option<u32>,
    /// The part of it caused by this node and its child processes, if it was measured.
    #[serde(skip)]
    pub own_cpu_permille: Option<u32>,
    /// Load average over a minute, in 1/1000.
    pub load_1m_milli: Option<u32>,
    /// Memory in bytes, limited by the control group.
    pub memory_total_bytes: Option<u64>,
    /// Memory in bytes that is available without swapping, limited by what the control group has left.
    pub memory_available_bytes: Option<u64>,
    /// Size of the file system with the data directory, in bytes.
    pub storage_total_bytes: Option<u64>,
    /// Bytes of it that this user can use.
    pub storage_available_bytes: Option<u64>,
    /// Vendor or driver of the graphics CPU; [`NO_GPU`] if there is none.
    pub gpu: Option<String>,
    /// Kinds of sensors found, ordered by name: `accelerometer`, `camera`, `gps`, …
    pub sensors: Option<Vec<String>>,
    /// `None` if no battery was found.
    pub battery: Option<BatteryState>,
    /// The system reports that it has no battery.
    #[serde(skip)]
    pub no_battery: bool,
    /// The highest temperature of CPU and board, in 1/1000 °C.
    pub temperature_milli_c: Option<i32>,
    /// Whether the Internet is reachable. `Some(false)` if there is no default route; an existing route proves nothing.
    pub internet: Option<bool>,
    /// Speed of the default route's interface, as its driver reports it; the network beyond may be slower.
    pub bandwidth_kbps: Option<u64>,
    /// How well commands are isolated on this device; 0 means limits and a process group only.
    pub sandbox_level: u8,
}

/// Value of `gpu` on a device without a graphics CPU.
pub const NO_GPU: &str = "none";

/// The battery, or all batteries combined.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
pub struct BatteryState {
    /// Charge in percent, 0 to 100.
    pub level_percent: Option<u8>,
    /// Whether external power is connected.
    pub charging: Option<bool>,
    /// Whether charging has stopped: at 100 %, or at a configured limit.
    pub full: Option<bool>,
    /// Temperature in 1/1000 °C.
    pub temperature_milli_c: Option<i32>,
}

/// The directories with the kernel's information. Tests use fixtures instead.
#[derive(Debug, Clone)]
struct SystemDirs {
    proc: PathBuf,
    sys: PathBuf,
    dev: PathBuf,
    etc: PathBuf,
    /// The directory of the system's helper programs; `None` to search the `PATH`.
    bin: Option<PathBuf>,
}

/// A directory that replaces the system's own `proc`, `sys`, `dev`, `etc` and `bin`, to test how a device behaves when its
/// battery runs low or its files are forbidden.
const ROOT_VARIABLE: &str = "RC_NODE_SENSORS";

static TEST_ROOT: std::sync::OnceLock<PathBuf> = std::sync::OnceLock::new();

/// Does what `RC_NODE_SENSORS` does, for tests whose nodes run in their own process. The first call counts.
pub fn use_test_sensors(root: &str) {
    TEST_ROOT.get_or_init(|| root.into());
}

impl SystemDirs {
    /// The system's directories, or those that the environment sets.
    fn from_environment() -> Self {
        if let Some(root) = TEST_ROOT.get() {
            return Self::below(root);
        }

        let root = std::env::var_os(ROOT_VARIABLE).filter(|root| !root.is_empty());
        if let Some(root) = root.as_ref().filter(|root| !std::path::Path::new(root).is_dir()) {
            tracing::warn!(
                root = %root.display(),
                "{ROOT_VARIABLE} is not a directory and does not count; RC_NODE_SENSOR names this device's sensors"
            );
        }
        match root.filter(|root| std::path::Path::new(root).is_dir()) {
            Some(root) => {
                tracing::warn!(root = %root.display(), "using test sensors, because {ROOT_VARIABLE} is set");
                Self::below(std::path::Path::new(&root))
            }
            None => Self { bin: None, ..Self::below(std::path::Path::new("/")) },
        }
    }

    /// Whether these are the system's own directories, so that its calls and programs describe the same device.
    #[cfg(any(target_os = "linux", target_os = "android"))]
    const fn asks_system(&self) -> bool {
        self.bin.is_none()
    }

    fn below(root: &std::path::Path) -> Self {
        Self {
            proc: root.join("proc"),
            sys: root.join("sys"),
            dev: root.join("dev"),
            etc: root.join("etc"),
            bin: Some(root.join("bin")),
        }
    }
}

/// Reads the start of a small text file of the kernel and trims it. `None` if it cannot be read for any reason.
fn read_text(path: impl AsRef<std::path::Path>) -> Option<String> {
    use std::io::Read;
    /// `/proc/stat` can be longer on machines with very many cores, but only its beginning is used.
    const TEXT_BYTES_MAX: u64 = 64 * 1024;
    let mut bytes = Vec::new();
    std::fs::File::open(path).ok()?.take(TEXT_BYTES_MAX).read_to_end(&mut bytes).ok()?;
    Some(String::from_utf8_lossy(&bytes).trim().to_owned())
}

/// Reads a file that contains one integer.
fn read_number<T: std::str::FromStr>(path: impl AsRef<std::path::Path>) -> Option<T> {
    read_text(path)?.parse().ok()
}

/// The entries of a directory, ordered by name; empty if it cannot be read.
fn entries(path: impl AsRef<std::path::Path>) -> Vec<PathBuf> {
    /// No class of devices has more; a fault in the kernel's tree must not exhaust the memory.
    const ENTRIES_MAX: usize = 1024;
    let found = std::fs::read_dir(path).into_iter().flatten().flatten();
    let mut found: Vec<_> = found.take(ENTRIES_MAX).map(|entry| entry.path()).collect();
    found.sort_unstable();
    found
}

#[cfg(test)]
mod devices;
#[cfg(test)]
mod fixture;
