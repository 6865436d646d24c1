//! Decides what a device must install for a lock, given the software that its owner provides.

use std::collections::BTreeSet;
use std::sync::Arc;

use rc_node_packages::further_packages::{APT, PackageFallback};
use rc_node_packages::package_manager::{PackageManager, SYSTEM_PACKAGES_PERMISSION};

use super::system_packages::{SystemPackages, comparable};
use crate::lock::name_of;
use crate::python_version::{admits, admits_release};
use crate::{LockSection, MinorVersion, SoftwareLock, SoftwarePlatform};

/// The first Linux on which a user may mount an overlay.
const IMAGE_KERNEL_MIN: MinorVersion = MinorVersion(5, 11);
const PYTHON: &str = "python";
/// The longest text that a device record carries, bytes.
const REASON_BYTES_MAX: usize = 256;

/// The contents of an environment.
#[derive(Debug)]
pub(super) struct InstallPlan {
    /// Equal for plans that can share an environment.
    pub(super) digest: String,
    pub(super) section: LockSection,
    /// The environment is a virtual one of the system's Python.
    pub(super) is_virtual: bool,
    /// It needs software that the owner may change.
    pub(super) builds_on_device: bool,
    pub(super) purpose: PlanPurpose,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PlanPurpose {
    Commands,
    /// The [beginning](super::base_system) of other environments.
    Base,
}

impl InstallPlan {
    pub(super) fn has_pack(&self) -> bool {
        self.section.files().next().is_some()
    }

    pub(super) fn uses_own_python(&self) -> bool {
        self.is_virtual && self.section.debian.is_empty()
    }
}

/// The next thing that a device needs to run a lock's commands.
#[derive(Debug)]
pub(super) enum DeviceNeed {
    Nothing,
    /// The lock has no section for the device yet.
    Section,
    Environment(Box<InstallPlan>),
}

/// The packages that the owner provides.
#[derive(Clone, Debug)]
pub(super) struct OwnSoftware {
    /// The setting `provides`. Nobody knows the versions of these packages.
    pub(super) names: BTreeSet<String>,
    pub(super) is_system_offered: bool,
    /// `None` unless they are offered, and until they are needed.
    pub(super) system: Option<Arc<SystemPackages>>,
    /// The device gets conda's packages, so the system's do not stand in for those.
    pub(super) has_conda: bool,
    /// The same for Debian's: its sandbox can give commands a system of their own.
    pub(super) mounts_systems: bool,
    manager: Option<PackageManager>,
    package_for: fn(PackageManager, &str) -> Option<String>,
}

impl OwnSoftware {
    pub(super) fn new(provides: &[String], mounts_systems: bool) -> Self {
        let names = provides.iter().map(|entry| crate::provided_name(entry)).collect();
        Self {
            names,
            is_system_offered: false,
            system: None,
            has_conda: false,
            mounts_systems,
            manager: PackageManager::detect(),
            package_for: PackageManager::package_for,
        }
    }

    /// For the record of an environment, which outlasts a restart only if this equals `names`. The system's packages may
    /// change while no node runs.
    pub(super) fn recorded(&self) -> BTreeSet<String> {
        self.names
            .iter()
            .cloned()
            .chain((self.is_system_offered && !self.has_conda).then(|| SYSTEM_PACKAGES_PERMISSION.to_owned()))
            .collect()
    }

    fn installed(&self, name: &str) -> Option<&String> {
        let can_install = if name.starts_with(APT) { self.mounts_systems } else { self.has_conda };
        self.system.as_ref().filter(|_| !can_install)?.versions.get(&comparable(name.trim_start_matches(APT)))
    }

    /// The name and the version of the system's package for a requirement.
    pub(super) fn stand_in(&self, requirement: &str) -> Option<String> {
        Some(format!("{} {}", name_of(requirement), self.version_of(name_of(requirement))?))
    }

    /// Says how the packages that meet a need differ from those of other devices.
    pub(super) fn version_notice(&self, lock: &SoftwareLock, need: &DeviceNeed) -> Option<String> {
        let section = match need {
            DeviceNeed::Nothing => None,
            DeviceNeed::Section => return None,
            DeviceNeed::Environment(plan) => Some(&plan.section),
        };
        let installed = |entry: &str| section?.release_of(entry);
        lock.notice_of_device(&|entry| installed(entry).or_else(|| self.version_of(entry).map(String::as_str)))
    }

    /// A Python project stands in for the conda package of its name.
    fn version_of(&self, name: &str) -> Option<&String> {
        self.installed(name).or_else(|| self.installed(&format!("pip:{name}")))
    }

    /// Whether the device meets a requirement by itself.
    fn has(&self, requirement: &str, device: &SoftwarePlatform) -> bool {
        let (name, versions) = requirement.split_at(name_of(requirement).len());
        let is_installed = match name {
            PYTHON => device.python().is_some_and(|own| admits(versions, own)),
            _ => self
                .version_of(name)
                .is_some_and(|own| admits_release(versions, own) || versions.strip_prefix("==") == Some(own)),
        };
        is_installed || (versions.is_empty() && self.names.contains(name))
    }

    /// Blocks while the package manager is asked for advice.
    ///
    /// # Errors
    /// The device cannot have the software: the text says what it lacks, and how to get it.
    pub(super) fn need(&self, lock: &SoftwareLock, device: &SoftwarePlatform) -> Result<DeviceNeed, String> {
        let device = &device.for_lock(lock);
        let has = |requirement: &String| self.has(requirement, device);
        let wheels: Vec<_> = lock.pip.iter().map(|requirement| format!("pip:{requirement}")).collect();
        let is_of_python = |name: &str| name == PYTHON || self.installed(&format!("pip:{name}")).is_some();
        let needs_python = !wheels.is_empty() || lock.conda.iter().any(|asked| is_of_python(name_of(asked)));
        let debian = Vec::from_iter(lock.further.apt.iter().map(|package| format!("{APT}{package}")));
        let plan = |digest, section: LockSection| {
            let is_virtual = section.conda.is_empty() && (needs_python || lock.files.is_some());
            let has_own_parts = is_virtual || !debian.is_empty() || !section.provided.is_empty();
            let builds_on_device = has_own_parts && section.debian.is_empty();
            let purpose = PlanPurpose::Commands;
            DeviceNeed::Environment(Box::new(InstallPlan { digest, section, is_virtual, builds_on_device, purpose }))
        };
        let can_mount = self.mounts_systems && lock.has_system_for(device);
        let is_unmet = |entry: &&String| !has(entry) && (can_mount || !has_fallback(lock, device, &entry[APT.len()..]));
        let unmet = Vec::from_iter(debian.iter().filter(is_unmet).map(String::as_str));
        if !unmet.is_empty() || lock.further.image.is_some() {
            let kernel = MinorVersion::at_start_of(&rustix::system::uname().release().to_string_lossy());
            return match lock.section(device) {
                _ if let [first, ..] = unmet[..]
                    && !can_mount =>
                {
                    Err(shortened(&format!("{first} needs Linux with sandbox level 2"), &self.remedy(&unmet, device)))
                }
                _ if !can_mount => {
                    Err("an image needs Linux with sandbox level 2; see `rc-node doctor` there".to_owned())
                }
                _ if unmet.is_empty() && kernel < Some(IMAGE_KERNEL_MIN) => {
                    Err(format!("an image needs Linux {IMAGE_KERNEL_MIN} or later"))
                }
                None => Ok(DeviceNeed::Section),
                Some(LockSection { unsolved: Some(why), .. }) => Err(shortened(why, "")),
                Some(section) => {
                    let section = without_spare_files(lock, section);
                    Ok(plan(section.digest(), section))
                }
            };
        }
        // The virtual environment adds the name `python`, which many systems lack.
        let without_pack =
            || if needs_python { plan(String::new(), LockSection::new(device.clone())) } else { DeviceNeed::Nothing };
        if needs_python && !device.has_packages() && device.python().is_none() {
            let install =
                self.manager.map_or("install it".to_owned(), |it| format!("run `{}`", it.install_line(&[PYTHON])));
            return Err(format!("no Python for {}; on that device, {install} and restart the node", device.name()));
        }
        if lock.conda.iter().chain(&wheels).all(has)
            && lock.files.is_none()
            && lock.further.npm.is_empty()
            && lock.further.programs.is_empty()
            && (wheels.is_empty() || lock.constraints.is_empty())
        {
            return Ok(without_pack());
        }

        let section = lock.section(device);
        let unpackaged = lock.conda.iter().filter(|_| !device.has_packages());
        let mut own_parts = unpackaged.chain(section.iter().flat_map(|section| &section.provided));
        if let Some(missing) = own_parts.find(|requirement| !has(requirement)) {
            let reason = format!("no {missing:.100} for {}", device.name());
            return Err(match device.python().filter(|_| name_of(missing) == PYTHON) {
                Some(own) => {
                    format!("{reason}, which has only its own Python {own}; ask for `python` or `python={own}`")
                }
                None if self.mounts_systems && device.debian_arch().is_some() && lock.conda.contains(missing) => {
                    let advice = format!("; Debian's packages run there, so try --with {APT}{:.32}", name_of(missing));
                    shortened(&reason, &(advice + &self.remedy(&[missing], device)))
                }
                None => shortened(&reason, &self.remedy(&[missing], device)),
            });
        }

        let Some(section) = section else { return Ok(DeviceNeed::Section) };
        match &section.unsolved {
            // The project without a wheel may be one that the request only depends on.
            Some(why) if why.starts_with("pip:") && self.manager.is_some() && !device.has_packages() => {
                Err(shortened(why, &self.remedy(&[name_of(why)], device)))
            }
            Some(why) if lock.conda.iter().chain(&wheels).all(has) && !lock.further.is_empty() => {
                Err(shortened(why, ""))
            }
            Some(why) => {
                let missing = lock.conda.iter().chain(&wheels).filter(|asked| !has(asked)).map(String::as_str);
                Err(shortened(why, &self.remedy(&Vec::from_iter(missing), device)))
            }
            None if section.files().next().is_none() => Ok(without_pack()),
            None => {
                let section = LockSection { debian: Vec::new(), ..section.clone() };
                Ok(plan(section.digest(), section))
            }
        }
    }

    /// The advice to the owner about these requirements.
    fn remedy(&self, missing: &[&str], device: &SoftwarePlatform) -> String {
        let names: Vec<_> = missing.iter().map(|requirement| name_of(requirement)).collect();
        let list = Some(names.join(",")).filter(|list| (1..=64).contains(&list.len()));
        if let [name] = names[..]
            && let Some(version) = self.version_of(name)
        {
            return format!("; it has version {version:.32}");
        }

        let line = |manager: PackageManager| {
            let packages = names.iter().map(|name| (self.package_for)(manager, name).ok_or(name));
            match packages.collect::<Result<Vec<_>, _>>() {
                Ok(packages) => manager.install_line(&Vec::from_iter(packages.iter().map(String::as_str))),
                Err(unknown) => format!("{} (and install what you find)", manager.search_line(unknown)),
            }
        };
        let may_stand_in = names.first().is_some_and(|name| name.starts_with(APT) || !device.has_packages());
        match self.manager.filter(|_| may_stand_in).map(line).filter(|line| line.len() <= 128) {
            Some(line) if self.is_system_offered => format!("; on that device, run: {line}"),
            Some(line) => format!("; on that device, run: {line}; rc-node allow {SYSTEM_PACKAGES_PERMISSION}"),
            None => {
                let request = if names == missing { "" } else { ", then ask for it without a version" };
                let list = list.as_deref().unwrap_or("the packages");
                format!("; install it on the device and add {list} to `provides`{request}")
            }
        }
    }
}

/// Whether a device can do without a package of Debian. Only its section tells whether a file runs on it.
fn has_fallback(lock: &SoftwareLock, device: &SoftwarePlatform, package: &str) -> bool {
    match lock.further.fallback(package) {
        Some(PackageFallback::File(name)) => {
            lock.section(device).is_none_or(|section| section.programs.iter().any(|program| program.name == name))
        }
        other => other.is_some(),
    }
}

/// A section without the files that are the fallbacks of packages which it has.
fn without_spare_files(lock: &SoftwareLock, section: &LockSection) -> LockSection {
    let has = |name| section.debian.iter().any(|package| package.name == name);
    let mut needed = section.clone();
    needed.programs.retain(|program| !lock.further.replaced_by(&program.name).is_some_and(has));
    needed
}

/// Appends a remedy to a reason, and shortens the reason so that both fit into a device record.
fn shortened(reason: &str, remedy: &str) -> String {
    let mut reason = reason.split_whitespace().collect::<Vec<_>>().join(" ");
    if reason.len() + remedy.len() > REASON_BYTES_MAX {
        reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX.saturating_sub(remedy.len() + '…'.len_utf8())));
        reason.push('…');
    }
    reason + remedy
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LockedPackage;

    const PHONE: &str = "android-aarch64 python=3.12";
    const LAPTOP: &str = "linux-x86_64 2.36";

    /// The need of a device for a request, whose section has a wheel for `pip:six` and none for other projects.
    /// `NAME@VERSION` in `provides` stands for a package of the system.
    fn need(device: &str, provides: &str, request: &str) -> String {
        let words = |text: &str| text.split_whitespace().map(String::from).collect::<Vec<_>>();
        let device: SoftwarePlatform = device.parse().unwrap();
        let (pip, conda): (Vec<_>, Vec<_>) = words(request).into_iter().partition(|word| word.starts_with("pip:"));
        let (apt, conda): (Vec<_>, Vec<_>) = conda.into_iter().partition(|word| word.contains(APT));
        let pip: Vec<_> = pip.iter().map(|word| word[4..].to_owned()).collect();
        let mut section = LockSection::new(device.clone());
        if device.has_packages() {
            section.conda = vec![LockedPackage::default()];
        } else {
            section.provided.clone_from(&conda);
            section.wheels = pip.iter().map(|_| LockedPackage::default()).collect();
            section.unsolved = pip.iter().find(|name| *name != "six").map(|name| format!("{name} has\nno wheel"));
        }
        let lock = SoftwareLock::new(&conda, &pip, &[], vec![section]).with_further(apt.try_into().unwrap());
        let mut own = OwnSoftware {
            manager: device.python().and(Some(PackageManager::Termux)),
            package_for: |_, name| (name != "pip:pyyaml").then(|| name.replace("pip:", "python-").replace(APT, "")),
            ..OwnSoftware::new(&words(provides), false)
        };
        if let Some((name, version)) = provides.split_once('@') {
            let mut system = SystemPackages::default();
            system.versions.insert(name.to_owned(), version.to_owned());
            own.is_system_offered = true;
            own.system = Some(system.into());
        }
        match own.need(&lock, &device) {
            Ok(DeviceNeed::Environment(plan)) => (if plan.has_pack() { "pack" } else { "own Python" }).to_owned(),
            Ok(need) => format!("{need:?}"),
            Err(why) => why,
        }
    }

    #[test]
    fn a_device_without_conda_names_debians_package_if_it_can_run_that() {
        let lock = SoftwareLock::new(&["jq=1.7".to_owned()], &[], &[], Vec::new());
        for mounts_systems in [true, false] {
            let own = OwnSoftware { manager: None, ..OwnSoftware::new(&[], mounts_systems) };
            let why = own.need(&lock, &"linux-i686 2.36".parse().unwrap()).unwrap_err();
            assert_eq!(why.contains("try --with apt:jq;"), mounts_systems, "{why}");
        }
    }

    #[test]
    fn a_device_takes_part_where_it_can_and_otherwise_says_what_it_lacks() {
        let no_ffmpeg = "no ffmpeg for android-aarch64; on that device, run: pkg upgrade && pkg install ffmpeg; rc-node allow system_packages";
        let no_python =
            "no python=3.13 for android-aarch64, which has only its own Python 3.12; ask for `python` or `python=3.12`";
        let no_version = &no_ffmpeg.replace("no ffmpeg", "no ffmpeg=7");
        for (device, provides, request, expected) in [
            (LAPTOP, "", "ffmpeg", "pack"),
            (LAPTOP, "FFmpeg", "ffmpeg", "Nothing"),
            (LAPTOP, "ffmpeg ffmpeg=7", "ffmpeg=7", "pack"),
            (LAPTOP, "ffmpeg", "ffmpeg sox", "pack"),
            (LAPTOP, "", "python", "pack"),
            (PHONE, "", "python", "own Python"),
            (PHONE, "", "python>=3.10,<3.13", "own Python"),
            (PHONE, "", "python=3.12 pip:six", "pack"),
            (PHONE, "python", "python=3.13", no_python),
            (PHONE, "ffmpeg", "ffmpeg", "Nothing"),
            (PHONE, "ffmpeg", "ffmpeg pip:six", "pack"),
            (PHONE, "pip:Scikit_Learn", "pip:scikit-learn", "own Python"),
            (PHONE, "", "ffmpeg pip:six", no_ffmpeg),
            (PHONE, "ffmpeg", "ffmpeg=7", no_version),
            (PHONE, "ffmpeg@7.1.1", "ffmpeg=7", "Nothing"),
            (PHONE, "ffmpeg@7.1.1", "ffmpeg<7", "no ffmpeg<7 for android-aarch64; it has version 7.1.1"),
            (PHONE, "llama-cpp@0.0.0", "llama.cpp", "Nothing"),
            (PHONE, "pip:numpy@2.2.5", "numpy pip:numpy>=2", "own Python"),
            (
                PHONE,
                "sox@1",
                "pip:numpy",
                "numpy has no wheel; on that device, run: pkg upgrade && pkg install python-numpy",
            ),
            (
                PHONE,
                "sox@1",
                "pip:pyyaml",
                "pyyaml has no wheel; on that device, run: pkg search pyyaml (and install what you find)",
            ),
            (PHONE, "g++@12", "apt:g++", "Nothing"),
            (PHONE, "g++@12", "apt:g++ apt:gdb prefer:apt:without.gdb=nothing", "Nothing"),
            (
                PHONE,
                "sox@1",
                "apt:jq",
                "apt:jq needs Linux with sandbox level 2; on that device, run: pkg upgrade && pkg install jq",
            ),
            ("musl-armv7 1.2", "", "sox", "no sox for musl-armv7; install it on the device and add sox to `provides`"),
            (
                "musl-armv7 1.2",
                "",
                "pip:six",
                "no Python for musl-armv7; on that device, install it and restart the node",
            ),
        ] {
            assert_eq!(need(device, provides, request), expected, "{device} with {provides:?} for {request}");
        }
        let long = need(PHONE, "", &format!("pip:{}", "é".repeat(300)));
        assert!(long.len() <= REASON_BYTES_MAX && long.contains("…; on that device"), "{long}");
    }
}
