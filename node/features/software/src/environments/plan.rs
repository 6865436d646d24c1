//! Decides what a device must install for a lock, given the software that its owner provides. Reads no file.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::python_version::admits;
use crate::{LockSection, SoftwareLock, SoftwarePlatform};

const PYTHON: &str = "python";
/// The longest text that a device record carries, bytes.
const REASON_BYTES_MAX: usize = 256;

/// The contents of an environment.
#[derive(Debug)]
pub(super) struct InstallPlan {
    /// Equal for plans that can share an environment.
    pub(super) digest: String,
    /// Without conda packages, the environment is a virtual one of the device's own Python.
    pub(super) section: LockSection,
}

impl InstallPlan {
    pub(super) fn has_pack(&self) -> bool {
        self.section.files().next().is_some()
    }

    pub(super) fn uses_own_python(&self) -> bool {
        self.section.conda.is_empty()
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OwnSoftware(BTreeSet<String>);

impl OwnSoftware {
    pub(super) fn new(provides: &[String]) -> Self {
        Self(provides.iter().map(|entry| crate::provided_name(entry)).collect())
    }

    /// Whether the device meets a requirement by itself. Nobody knows the versions of the owner's packages.
    fn has(&self, requirement: &str, device: &SoftwarePlatform) -> bool {
        (name_of(requirement) == PYTHON && device.python().is_some_and(|own| admits(&requirement[PYTHON.len()..], own)))
            || (name_of(requirement) == requirement && self.0.contains(requirement))
    }

    /// # Errors
    /// The device cannot have the software: the text says what it lacks, and how to get it.
    pub(super) fn need(&self, lock: &SoftwareLock, device: &SoftwarePlatform) -> Result<DeviceNeed, String> {
        let device = &device.for_lock(lock);
        let has = |requirement: &String| self.has(requirement, device);
        let wheels: Vec<_> = lock.pip.iter().map(|requirement| format!("pip:{requirement}")).collect();
        let needs_python = !wheels.is_empty() || lock.conda.iter().any(|asked| name_of(asked) == PYTHON);
        let plan = |digest, section| DeviceNeed::Environment(Box::new(InstallPlan { digest, section }));
        // The virtual environment adds the name `python`, which many systems lack.
        let without_pack =
            || if needs_python { plan(String::new(), LockSection::new(device.clone())) } else { DeviceNeed::Nothing };
        if needs_python && !device.has_packages() && device.python().is_none() {
            return Err(format!("no Python for {}; {} and restart the node", device.name(), how_to_install(device)));
        }
        if lock.conda.iter().chain(&wheels).all(has)
            && lock.files.is_none()
            && (wheels.is_empty() || lock.constraints.is_empty())
        {
            return Ok(without_pack());
        }
        let Some(section) = lock.section(device) else { return Ok(DeviceNeed::Section) };
        if let Some(missing) = section.provided.iter().find(|requirement| !has(requirement)) {
            let reason = format!("no {missing:.100} for {}", device.name());
            return Err(match device.python().filter(|_| name_of(missing) == PYTHON) {
                Some(own) => {
                    format!("{reason}, which has only its own Python {own}; ask for `python` or `python={own}`")
                }
                None => with_remedy(&reason, &[missing], device),
            });
        }
        match &section.unsolved {
            Some(why) => {
                let missing: Vec<_> = lock.conda.iter().chain(&wheels).filter(|asked| !has(asked)).collect();
                Err(with_remedy(why, &missing, device))
            }
            None if section.files().next().is_none() => Ok(without_pack()),
            None => Ok(plan(section.digest(), section.clone())),
        }
    }
}

/// A requirement without its versions, extras and markers.
fn name_of(requirement: &str) -> &str {
    requirement.split(|c: char| !c.is_ascii_alphanumeric() && !":._-".contains(c)).next().unwrap_or_default()
}

fn how_to_install(device: &SoftwarePlatform) -> &'static str {
    if device.name().starts_with("android") { "install it in Termux" } else { "install it on the device" }
}

/// Appends to a reason what the owner can do, and shortens the reason so that both fit into a device record.
fn with_remedy(reason: &str, missing: &[&String], device: &SoftwarePlatform) -> String {
    let names: Vec<_> = missing.iter().map(|requirement| name_of(requirement)).collect();
    let names = Some(names.join(",")).filter(|names| (1..=64).contains(&names.len()));
    let names = names.as_deref().unwrap_or("the packages");
    let has_version = missing.iter().any(|requirement| name_of(requirement) != *requirement);
    let request = if has_version { ", then ask for it without a version" } else { "" };
    let remedy = format!("; {} and add {names} to `provides`{request}", how_to_install(device));
    let mut reason = reason.split_whitespace().collect::<Vec<_>>().join(" ");
    if reason.len() + remedy.len() > REASON_BYTES_MAX {
        reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX - remedy.len() - '…'.len_utf8()));
        reason.push('…');
    }
    reason + &remedy
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LockedPackage;

    const PHONE: &str = "android-aarch64 python=3.12";
    const LAPTOP: &str = "linux-x86_64 2.36";

    /// The need of a device for a request, whose section has a wheel for `pip:six` and none for other projects.
    fn need(device: &str, provides: &str, request: &str) -> String {
        let words = |text: &str| text.split_whitespace().map(String::from).collect::<Vec<_>>();
        let device: SoftwarePlatform = device.parse().unwrap();
        let (pip, conda): (Vec<_>, Vec<_>) = words(request).into_iter().partition(|word| word.starts_with("pip:"));
        let pip: Vec<_> = pip.iter().map(|word| word[4..].to_owned()).collect();
        let mut section = LockSection::new(device.clone());
        if device.has_packages() {
            section.conda = vec![LockedPackage::default()];
        } else {
            section.provided.clone_from(&conda);
            section.wheels = pip.iter().map(|_| LockedPackage::default()).collect();
            section.unsolved = pip.iter().find(|name| *name != "six").map(|name| format!("{name} has\nno wheel"));
        }
        let lock = SoftwareLock::new(&conda, &pip, &[], vec![section]);
        match OwnSoftware::new(&words(provides)).need(&lock, &device) {
            Ok(DeviceNeed::Environment(plan)) => (if plan.has_pack() { "pack" } else { "own Python" }).to_owned(),
            Ok(need) => format!("{need:?}"),
            Err(why) => why,
        }
    }

    #[test]
    fn a_device_takes_part_where_it_can_and_otherwise_says_what_it_lacks() {
        let no_ffmpeg = "no ffmpeg for android-aarch64; install it in Termux and add ffmpeg to `provides`";
        let no_python =
            "no python=3.13 for android-aarch64, which has only its own Python 3.12; ask for `python` or `python=3.12`";
        let no_version = "no ffmpeg=7 for android-aarch64; install it in Termux and add ffmpeg to `provides`, then ask \
                          for it without a version";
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
            (PHONE, "", "pip:numpy", "numpy has no wheel; install it in Termux and add pip:numpy to `provides`"),
            (
                "musl-armv7 1.2",
                "",
                "pip:six",
                "no Python for musl-armv7; install it on the device and restart the node",
            ),
        ] {
            assert_eq!(need(device, provides, request), expected, "{device} with {provides:?} for {request}");
        }
        let long = need(PHONE, "", &format!("pip:{}", "é".repeat(300)));
        assert!(long.len() <= REASON_BYTES_MAX && long.contains("…; install it"), "{long}");
    }
}
