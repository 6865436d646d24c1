//! Finds the files through which programs use a GPU or a sensor, so that a sandbox can show these and no others.

use super::hardware::{card_name, sensor_devices};
use super::platform::helper;
use super::{SystemDirs, entries, read_text};
use std::path::{Path, PathBuf};

/// The kinds of sensors that Linux offers as files.
pub const SENSOR_KINDS: [&str; 10] = [
    "accelerometer",
    "barometer",
    "camera",
    "gps",
    "gyroscope",
    "humidity",
    "light",
    "magnetometer",
    "proximity",
    "thermometer",
];

/// The directories of `/sys` in which libraries look for any device. They hold only links, which lead nowhere for a
/// device that is not shown.
const SYS_INDEXES: [&str; 2] = ["dev/char", "bus/pci/devices"];
/// The lists of installed drivers, below `/etc`.
const DRIVER_LISTS: [&str; 3] = ["OpenCL", "vulkan", "glvnd"];

/// The files of a piece of hardware, as far as they exist.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HardwareFiles {
    /// Device nodes, which programs open for reading and writing. The hardware's own comes first.
    pub nodes: Vec<PathBuf>,
    /// Directories that drivers read.
    pub read: Vec<PathBuf>,
}

impl HardwareFiles {
    fn add(&mut self, roots: &SystemDirs, nodes: &[&str], sys: &[&str]) {
        self.nodes.extend(nodes.iter().map(|node| roots.dev.join(node)).filter(|node| node.exists()));
        self.read.extend(sys.iter().filter_map(|dir| roots.sys.join(dir).canonicalize().ok()));
    }
}

/// A GPU that programs can compute on.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct GpuFiles {
    /// `nvidia`, `amd`, `intel`, or the driver of one that is part of the chip.
    pub maker: String,
    /// Its files. The node that controls the screen is not among them.
    pub files: HardwareFiles,
}

impl GpuFiles {
    /// Its files as they are now. A driver makes some of its nodes only when a program first needs them.
    pub fn current_files(&self) -> HardwareFiles {
        let mut all = gpus_below(&SystemDirs::from_environment()).into_iter().map(|gpu| gpu.files);
        all.find(|files| self.files.nodes.iter().all(|node| files.nodes.contains(node)))
            .unwrap_or_else(|| self.files.clone())
    }
}

/// The GPUs of this device; those that are usually more powerful come first. Has their drivers make missing nodes.
pub fn gpu_files() -> Vec<GpuFiles> {
    let roots = SystemDirs::from_environment();
    make_nvidia_nodes(&roots);
    gpus_below(&roots)
}

/// Runs the setuid program that the first CUDA program after a boot would run. In a sandbox it gains no rights.
fn make_nvidia_nodes(roots: &SystemDirs) {
    for minor in entries(roots.proc.join("driver/nvidia/gpus")).iter().filter_map(|gpu| nvidia_minor(gpu)) {
        let own = [&format!("nvidia{minor}"), &format!("-c {minor}")];
        for [node, args] in [own.map(String::as_str), ["nvidiactl", "-c 255"], ["nvidia-uvm", "-u -c 0"]] {
            if !roots.dev.join(node).exists() {
                helper(roots, "nvidia-modprobe", &Vec::from_iter(args.split(' ')));
            }
        }
    }
}

fn nvidia_minor(gpu: &Path) -> Option<u8> {
    read_text(gpu.join("information"))?.lines().find_map(|line| line.strip_prefix("Device Minor:")?.trim().parse().ok())
}

/// The files of all sensors of a kind that are connected now.
pub fn sensor_files(kind: &str) -> HardwareFiles {
    sensors_below(&SystemDirs::from_environment(), kind)
}

fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

fn gpus_below(roots: &SystemDirs) -> Vec<GpuFiles> {
    let renders = entries(roots.sys.join("class/drm")).into_iter().filter(|node| name_of(node).starts_with("renderD"));
    let mut found: Vec<_> =
        renders.filter_map(|node| Some((card_name(&node)?, node.join("device").canonicalize().ok()?))).collect();
    // NVIDIA's own driver also works without a render node.
    let nvidia = roots.proc.join("driver/nvidia/gpus");
    let on_bus = |gpu: &PathBuf| roots.sys.join("bus/pci/devices").join(name_of(gpu)).canonicalize().ok();
    found.extend(entries(&nvidia).iter().filter_map(on_bus).map(|device| ("nvidia".to_owned(), device)));
    found.sort_by_key(|(maker, device)| (maker == "intel", maker != "nvidia", device.clone()));
    found.dedup();

    let gpu = |(maker, device): (String, PathBuf)| {
        let mut files = HardwareFiles::default();
        if let Some(minor) = nvidia_minor(&nvidia.join(name_of(&device))) {
            let nodes = [&format!("nvidia{minor}"), "nvidiactl", "nvidia-uvm", "nvidia-uvm-tools"];
            files.add(roots, &nodes, &["module/nvidia", "module/nvidia_uvm", "devices/system/memory"]);
        }

        for node in entries(device.join("drm")).iter().filter(|node| name_of(node).starts_with("renderD")) {
            files.add(roots, &[&format!("dri/{}", name_of(node))], &["class/drm"]);
        }

        if files.nodes.is_empty() {
            return None;
        }

        if maker == "amd" {
            files.add(roots, &["kfd"], &["class/kfd", "devices/virtual/kfd", "module/amdgpu"]);
        }

        files.add(roots, &[], &SYS_INDEXES);
        files.add(roots, &[], &["devices/system/node"]);
        files.read.extend(DRIVER_LISTS.iter().filter_map(|list| roots.etc.join(list).canonicalize().ok()));
        files.read.push(device);
        Some(GpuFiles { maker, files })
    };
    found.into_iter().filter_map(gpu).collect()
}

fn sensors_below(roots: &SystemDirs, kind: &str) -> HardwareFiles {
    let mut files = HardwareFiles::default();
    for (_, link) in sensor_devices(roots).into_iter().filter(|(found, _)| *found == kind) {
        files.add(roots, &[name_of(&link)], &SYS_INDEXES);
        let dirs = [link.parent().map(Path::to_owned), Some(link.join("device")), Some(link)];
        files.read.extend(dirs.into_iter().flatten().filter_map(|dir| dir.canonicalize().ok()));
    }
    files.read.sort();
    files.read.dedup();
    files
}

#[cfg(all(test, unix))]
mod tests {
    use super::super::fixture::FixtureDir;
    use super::*;

    #[test]
    fn each_gpu_has_its_own_nodes_and_those_that_its_driver_shares() {
        let fixture = FixtureDir::new(&[
            ("sys/devices/00:02.0/vendor", "0x8086"),
            ("sys/devices/00:02.0/drm/renderD128/dev", ""),
            ("sys/devices/00:02.0/drm/card0/dev", ""),
            ("sys/devices/01:00.0/vendor", "0x10de"),
            ("sys/devices/01:00.0/drm/renderD129/dev", ""),
            ("sys/devices/02:00.0/vendor", "0x10de"),
            ("sys/devices/03:00.0/vendor", "0x1002"),
            ("sys/devices/03:00.0/drm/renderD130/dev", ""),
            ("sys/devices/04:00.0/vendor", "0x1af4"),
            ("sys/devices/04:00.0/drm/renderD131/dev", ""),
            ("proc/driver/nvidia/gpus/01:00.0/information", "Model: A\nDevice Minor: \t 1\n"),
            ("proc/driver/nvidia/gpus/02:00.0/information", "Model: B\nDevice Minor: \t 0\n"),
        ]);
        let roots = fixture.roots();
        let link = |target: &str, name: String| {
            std::fs::create_dir_all(roots.sys.join(&name).parent().unwrap()).unwrap();
            std::os::unix::fs::symlink(roots.sys.join("devices").join(target), roots.sys.join(name)).unwrap();
        };
        for (device, node) in [("00:02.0", 128), ("01:00.0", 129), ("03:00.0", 130), ("04:00.0", 131)] {
            link(device, format!("class/drm/renderD{node}/device"));
            fixture.write(&format!("dev/dri/renderD{node}"), "");
        }
        ["01:00.0", "02:00.0"].into_iter().for_each(|device| link(device, format!("bus/pci/devices/{device}")));
        ["dri/card0", "nvidia0", "nvidia1", "nvidiactl", "kfd"]
            .iter()
            .for_each(|node| fixture.write(&format!("dev/{node}"), ""));
        let shown = |gpu: &GpuFiles| {
            let nodes: Vec<_> = gpu.files.nodes.iter().map(|node| name_of(node)).collect();
            format!("{} {}: {}", gpu.maker, name_of(gpu.files.read.last().unwrap()), nodes.join(" "))
        };
        let expected = [
            "nvidia 01:00.0: nvidia1 nvidiactl renderD129",
            "nvidia 02:00.0: nvidia0 nvidiactl",
            "amd 03:00.0: renderD130 kfd",
            "intel 00:02.0: renderD128",
        ];
        assert_eq!(gpus_below(&roots).iter().map(shown).collect::<Vec<_>>(), expected);
    }
}
