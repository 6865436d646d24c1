//! The properties of a device that decide which packages run on it.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::{LockedPackage, SoftwareLock};

/// Most installed projects that a platform names, and the longest name or version.
const PROJECTS_MAX: usize = 512;
const WORD_BYTES_MAX: usize = 64;

/// The first two numbers of a version: 3.12, 2.36.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MinorVersion(pub u16, pub u16);

impl MinorVersion {
    /// Reads the start of a text such as `3.13.1`.
    pub fn at_start_of(text: &str) -> Option<Self> {
        let (major, rest) = text.split_once('.')?;
        let minor = rest.split(|c: char| !c.is_ascii_digit()).next()?;
        Some(Self(major.parse().ok()?, minor.parse().ok()?))
    }
}

impl fmt::Display for MinorVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.0, self.1)
    }
}

/// A kind of device. As text: `linux-x86_64 2.36`, `musl-aarch64 1.2 python=3.12`, `android-aarch64 python=3.12`.
/// A device adds `cuda=` and `own-python=`, which count [only for some locks](Self::for_lock).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct SoftwarePlatform {
    /// `linux` means Linux with glibc. Others are `musl`, `android`, `macos` and `windows`.
    pub(crate) system: String,
    pub(crate) arch: String,
    /// The version of glibc, musl or macOS.
    pub(crate) version: Option<MinorVersion>,
    python: Option<MinorVersion>,
    /// The latest CUDA that the driver supports.
    pub(crate) cuda: Option<MinorVersion>,
    /// The Python of a device with packages.
    own_python: Option<MinorVersion>,
    /// Its packages are not used.
    is_bare: bool,
    /// The versions of the projects in its own Python, which stand in for those without a wheel: `pip:numpy=2.2.5`.
    pub(crate) projects: BTreeMap<String, String>,
}

impl SoftwarePlatform {
    /// Whether a program that travels as a file is built for this platform.
    pub fn runs(&self, file: &rc_node_packages::further_packages::ProgramFile) -> bool {
        let own = if self.system == "macos" { "linux" } else { &self.system };
        file.platform == "script" || self.name().starts_with(&file.platform.replace("static", own))
    }

    /// The platform of this device. Blocks for some milliseconds. `RC_NODE_SOFTWARE_PLATFORM` overrides it.
    pub fn detect() -> Self {
        if let Some(platform) = std::env::var("RC_NODE_SOFTWARE_PLATFORM").ok().and_then(|text| text.parse().ok()) {
            return platform;
        }

        let arch = match std::env::consts::ARCH {
            #[cfg(unix)]
            "arm" if rustix::system::uname().machine().to_bytes().starts_with(b"armv6") => "armv6",
            "arm" => "armv7",
            "x86" => "i686",
            other => other,
        };

        let (system, version) = match std::env::consts::OS {
            "linux" => c_library(Path::new("/"), arch),
            "macos" => ("macos", printed_version("sw_vers", "-productVersion")),
            other => (other, None),
        };

        let platform = Self::new(system, arch, version);
        // Without these tools, the `python3` of macOS opens a dialog.
        let may_ask = system != "macos" || Path::new("/Library/Developer/CommandLineTools").exists();
        let python = may_ask.then(|| printed_version("python3", "--version")).flatten();
        if platform.has_packages() {
            Self { own_python: python, cuda: cuda_version(), ..platform }
        } else {
            Self { python, ..platform }
        }
    }

    fn new(system: &str, arch: &str, version: Option<MinorVersion>) -> Self {
        Self {
            system: system.to_owned(),
            arch: arch.to_owned(),
            version,
            python: None,
            cuda: None,
            own_python: None,
            is_bare: false,
            projects: BTreeMap::new(),
        }
    }

    /// The same with these installed projects and their versions. Leaves out those that are not safe in a file for uv.
    pub(crate) fn with_projects<'a>(self, projects: impl Iterator<Item = (&'a str, &'a str)>) -> Self {
        let is_plain = |word: &str| {
            word.len() <= WORD_BYTES_MAX
                && word.starts_with(|first: char| first.is_ascii_alphanumeric())
                && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-+".contains(&byte))
        };
        let plain = projects.filter(|(name, version)| is_plain(name) && is_plain(version)).take(PROJECTS_MAX);
        Self { projects: plain.map(|(name, version)| (name.to_owned(), version.to_owned())).collect(), ..self }
    }

    /// The properties that decide about the packages of a lock.
    #[must_use]
    pub fn for_lock(&self, lock: &SoftwareLock) -> Self {
        let plain = Self { own_python: None, cuda: None, ..self.clone() };
        if lock.further.image.is_some() {
            // An image has its own C library.
            Self::new(if self.system == "musl" { "linux" } else { &self.system }, &self.arch, None)
        } else if lock.uses_own_python && self.has_packages() {
            Self { python: self.own_python, is_bare: true, ..plain }
        } else if lock.is_for_gpu {
            Self { cuda: self.cuda, ..plain }
        } else {
            plain
        }
    }

    /// Whether the device has NVIDIA's driver.
    pub const fn has_cuda(&self) -> bool {
        self.cuda.is_some()
    }

    /// System and processor: `android-aarch64`.
    pub fn name(&self) -> String {
        format!("{}-{}", self.system, self.arch)
    }

    /// Whether conda packages run here.
    pub fn has_packages(&self) -> bool {
        self.conda_subdir().is_some() && !self.is_bare
    }

    /// The version of the device's own Python. Only a device without packages names it.
    pub const fn python(&self) -> Option<MinorVersion> {
        self.python
    }

    /// Whether packages that were chosen for this platform run on `device`.
    pub fn serves(&self, device: &Self) -> bool {
        (&self.system, &self.arch, self.python) == (&device.system, &device.arch, device.python)
            && self.has_packages() == device.has_packages()
            && self.cuda == device.cuda
            && self.projects == device.projects
            && self.version <= device.version
    }

    /// The name that Debian has for this platform.
    pub(crate) fn debian_arch(&self) -> Option<&'static str> {
        let arch = match self.arch.as_str() {
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            "armv7" => "armhf",
            // Debian builds `armhf` for ARMv7.
            "armv6" => "armel",
            "i686" => "i386",
            "riscv64" => "riscv64",
            _ => return None,
        };
        ["linux", "musl"].contains(&self.system.as_str()).then_some(arch)
    }

    /// The platform that commands see in a system with these packages of Debian, if there are any.
    pub(crate) fn inside(&self, debian: &[LockedPackage]) -> Self {
        let version_of = |name: &str| MinorVersion::at_start_of(debian.iter().find(|it| it.name == name)?.release());
        match version_of("libc6") {
            None => self.clone(),
            // Below sandbox level 2, the same packages run without that system.
            libc if self.has_packages() => Self { version: self.version.min(libc), ..self.clone() },
            libc => Self { python: version_of("python3"), is_bare: true, ..Self::new("linux", &self.arch, libc) },
        }
    }

    /// The name that conda channels have for this platform.
    pub fn conda_subdir(&self) -> Option<&'static str> {
        // micromamba itself needs glibc 2.17.
        let has_glibc = self.version >= Some(MinorVersion(2, 17));
        match (self.system.as_str(), self.arch.as_str()) {
            ("linux", "x86_64") if has_glibc => Some("linux-64"),
            ("linux", "aarch64") if has_glibc => Some("linux-aarch64"),
            ("macos", "x86_64") if self.version.is_some() => Some("osx-64"),
            ("macos", "aarch64") if self.version.is_some() => Some("osx-arm64"),
            _ => None,
        }
    }
}

/// The C library of the Linux below `root`. The one that this program was built with says nothing: it may be static.
fn c_library(root: &Path, arch: &str) -> (&'static str, Option<MinorVersion>) {
    let (debian, musl) = match arch {
        "armv6" | "armv7" => ("arm-linux-gnueabihf".to_owned(), "armhf"),
        "i686" => ("i386-linux-gnu".to_owned(), "i386"),
        _ => (format!("{arch}-linux-gnu"), arch),
    };

    // The file is read and not run, which also works under an emulator.
    let version_in = |dir: &str| {
        const MARK: &[u8] = b"release version ";
        let library = std::fs::read(root.join(dir).join("libc.so.6")).ok()?;
        let start = library.windows(MARK.len()).position(|bytes| bytes == MARK)? + MARK.len();
        MinorVersion::at_start_of(&String::from_utf8_lossy(library.get(start..start + 8)?))
    };

    let dirs = [&format!("lib/{debian}"), &format!("usr/lib/{debian}"), "lib64", "usr/lib64", "lib", "usr/lib"];
    match dirs.into_iter().find_map(version_in) {
        Some(version) => ("linux", Some(version)),
        // musl has been at 1.2 since 2020.
        None if root.join(format!("lib/ld-musl-{musl}.so.1")).exists() => ("musl", Some(MinorVersion(1, 2))),
        None if root.join("system/build.prop").exists() => ("android", None),
        None => ("linux", None),
    }
}

/// Each driver runs all programs of its major version of CUDA. `CONDA_OVERRIDE_CUDA` counts as it does for conda.
fn cuda_version() -> Option<MinorVersion> {
    if let Ok(version) = std::env::var("CONDA_OVERRIDE_CUDA") {
        return MinorVersion::at_start_of(&format!("{version}.0"));
    }
    let root = std::env::var_os("RC_NODE_SENSORS").unwrap_or_else(|| "/".into());
    let driver = std::fs::read_to_string(Path::new(&root).join("sys/module/nvidia/version")).ok()?;
    match MinorVersion::at_start_of(&driver)?.0 {
        580.. => Some(MinorVersion(13, 0)),
        525.. => Some(MinorVersion(12, 0)),
        450.. => Some(MinorVersion(11, 0)),
        _ => None,
    }
}

fn printed_version(program: &str, option: &str) -> Option<MinorVersion> {
    let output = Command::new(program).arg(option).stdin(Stdio::null()).output().ok()?;
    String::from_utf8_lossy(&output.stdout).split_whitespace().find_map(MinorVersion::at_start_of)
}

impl fmt::Display for SoftwarePlatform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name())?;
        self.version.map_or(Ok(()), |version| write!(f, " {version}"))?;
        for (name, version) in [("python", self.python), ("own-python", self.own_python), ("cuda", self.cuda)] {
            version.map_or(Ok(()), |version| write!(f, " {name}={version}"))?;
        }
        self.projects.iter().try_for_each(|(name, version)| write!(f, " pip:{name}={version}"))?;
        f.write_str(if self.is_bare { " bare" } else { "" })
    }
}

impl FromStr for SoftwarePlatform {
    type Err = String;

    /// Skips words that a later version may add.
    fn from_str(text: &str) -> Result<Self, String> {
        let is_word = |word: &str| {
            (1..=16).contains(&word.len()) && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        };
        let mut words = text.split_whitespace();
        let name = words.next().and_then(|name| name.split_once('-'));
        let Some((system, arch)) = name.filter(|(system, arch)| is_word(system) && is_word(arch)) else {
            return Err(format!("{text:?} is not a platform such as \"linux-x86_64 2.36\""));
        };

        let version = words.clone().find_map(MinorVersion::at_start_of);
        let named = |name: &str| words.clone().find_map(|word| MinorVersion::at_start_of(word.strip_prefix(name)?));
        let mut platform =
            Self { is_bare: words.clone().any(|word| word == "bare"), ..Self::new(system, arch, version) };
        if platform.has_packages() {
            platform.own_python = named("own-python=");
            platform.cuda = named("cuda=");
        } else {
            platform.python = named("python=");
        }

        Ok(platform.with_projects(words.filter_map(|word| word.strip_prefix("pip:")?.split_once('='))))
    }
}

impl TryFrom<String> for SoftwarePlatform {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<SoftwarePlatform> for String {
    fn from(platform: SoftwarePlatform) -> Self {
        platform.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packages_serve_devices_of_the_same_kind_that_are_not_older() {
        for (chosen_for, device, serves) in [
            ("linux-x86_64 2.28", "linux-x86_64 2.36", true),
            ("linux-x86_64 2.28", "linux-x86_64 2.28 python=3.9 later=1", true),
            ("linux-x86_64 2.28", "linux-x86_64 2.9", false),
            ("linux-x86_64 2.28", "linux-aarch64 2.36", false),
            ("linux-x86_64 2.12", "linux-x86_64 2.36", false),
            ("android-aarch64 python=3.12", "android-aarch64 python=3.12", true),
            ("android-aarch64 python=3.12", "android-aarch64 python=3.13", false),
            ("android-aarch64 python=3.12 pip:numpy=2.2.5", "android-aarch64 python=3.12", false),
        ] {
            let platform: SoftwarePlatform = chosen_for.parse().unwrap();
            assert_eq!(platform.to_string(), chosen_for);
            assert_eq!(platform.serves(&device.parse().unwrap()), serves, "{chosen_for} for {device}");
        }
        assert!("../x-y".parse::<SoftwarePlatform>().is_err());
    }

    #[test]
    fn the_c_library_is_that_of_the_system() {
        for (file, content, expected) in [
            (
                "lib/aarch64-linux-gnu/libc.so.6",
                "stable release version 2.31.\nCopy",
                ("linux", Some(MinorVersion(2, 31))),
            ),
            ("lib/ld-musl-aarch64.so.1", "", ("musl", Some(MinorVersion(1, 2)))),
            ("system/build.prop", "", ("android", None)),
        ] {
            let root = tempfile::tempdir().unwrap();
            std::fs::create_dir_all(root.path().join(file).parent().unwrap()).unwrap();
            std::fs::write(root.path().join(file), content).unwrap();
            assert_eq!(c_library(root.path(), "aarch64"), expected);
        }
    }

    #[test]
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    fn glibc_is_detected_as_getconf_reports_it() {
        assert_eq!(SoftwarePlatform::detect().version, printed_version("getconf", "GNU_LIBC_VERSION"));
    }
}
