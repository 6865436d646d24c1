//! The packages of a request for each platform, and their places in a pack. A lock names files and their SHA-256 sums,
//! and no host but an image's: each device that packs uses its owner's mirrors.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use rc_node_packages::further_packages::{FurtherPackages, is_npm_name, is_word};
use rc_node_packages::pip_files::{PipFiles, ProjectBuild};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256, Sha512};

use crate::{LockedImage, MinorVersion, SoftwareError, SoftwarePlatform};

/// The path of the program micromamba in a pack that has conda packages.
pub const PACK_MICROMAMBA: &str = "micromamba";
/// The directory in a pack with the programs that unpack Debian's packages.
pub(crate) const PACK_TOOLS: &str = "bin";
/// The directory in a pack with the layers of an image.
pub(crate) const PACK_LAYERS: &str = "layers";
/// The directories of Debian's packages: those of these programs, the others that every system has, and the rest.
pub(crate) const DEBIAN_STAGES: [&str; 3] = ["tools", "base", "rest"];

const LOCK_BYTES_MAX: usize = 8 << 20;

/// A request and its solution for each platform.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SoftwareLock {
    /// 16 hex digits, from the request and the first sections. It stays when the lock gains a section.
    pub id: String,
    /// The requirements for conda packages.
    pub conda: Vec<String>,
    /// The requirements for wheels.
    pub pip: Vec<String>,
    /// Limits for the versions of wheels, which request no wheel themselves.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub constraints: Vec<String>,
    /// New sections are appended, so a device keeps the first one that serves it.
    pub sections: Vec<LockSection>,
    /// The overrides, hashes and local projects of the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) files: Option<PipFiles>,
    /// Devices with CUDA get the builds for it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_for_gpu: bool,
    /// It was made without micromamba, so all devices count as such without packages.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) uses_own_python: bool,
    /// The ways in which the versions differ from those that pip would choose.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub notices: BTreeSet<String>,
    /// The other entries of the request.
    #[serde(default, skip_serializing_if = "FurtherPackages::is_empty")]
    pub further: FurtherPackages,
}

/// The solution for one platform, or the reason why there is none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LockSection {
    /// The oldest system on which the packages run.
    pub platform: SoftwarePlatform,
    /// The reason why there is no solution.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unsolved: Option<String>,
    /// Conda packages, in the order of installation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conda: Vec<LockedPackage>,
    /// Wheels, with all of their dependencies that no conda package brings.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub wheels: Vec<LockedPackage>,
    /// The package of the program that installs the conda packages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub micromamba: Option<LockedPackage>,
    /// The wheel of pip, which installs the other wheels.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pip: Option<LockedPackage>,
    /// The requirements that a device without packages must provide.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub provided: Vec<String>,
    /// The projects that are installed from the files of each command.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) projects: Vec<ProjectBuild>,
    /// The wheels that build them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) backends: Vec<LockedPackage>,
    /// The packages of a whole Debian system, in the order of unpacking.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub debian: Vec<LockedPackage>,
    /// The files that `npm_lock` names for this platform.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub npm: Vec<LockedPackage>,
    /// The text of `package-lock.json`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) npm_lock: String,
    /// The programs that travel as files. Their names have their hashes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub programs: Vec<LockedPackage>,
    /// The container image, in place of all packages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<LockedImage>,
}

/// The source of a [`LockedPackage`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PackageKind {
    Conda,
    Wheel,
    Debian,
    Npm,
    Program,
    Layer,
}

/// One file of a pack.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LockedPackage {
    /// The name in its channel or index.
    pub name: String,
    /// The version, without the build.
    pub version: String,
    /// The file's name, without a directory.
    pub file: String,
    /// The directory in the channel, such as `noarch`, or the stage of a Debian package. Empty for others.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub subdir: String,
    /// In lower-case hex.
    pub sha256: String,
    /// The sum that npm has instead.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub sha512: String,
    /// The file's size; 0 if the index does not tell it.
    pub bytes: u64,
}

impl SoftwareLock {
    /// A lock with these first sections.
    pub fn new(conda: &[String], pip: &[String], constraints: &[String], sections: Vec<LockSection>) -> Self {
        let conda = conda.to_vec();
        let pip = pip.to_vec();
        let constraints = constraints.to_vec();
        Self { conda, pip, constraints, sections, ..Self::default() }.with_new_id()
    }

    /// The same with further entries, and so with another id.
    #[must_use]
    pub fn with_further(mut self, further: FurtherPackages) -> Self {
        if !further.npm.is_empty() && self.conda.iter().all(|spec| !spec.starts_with("nodejs")) {
            self.conda.push("nodejs".to_owned());
        }
        Self { further, ..self }.with_new_id()
    }

    /// Whether the section for a platform has a Debian system or an image.
    pub(crate) fn has_system_for(&self, platform: &SoftwarePlatform) -> bool {
        (!self.further.apt.is_empty() || self.further.image.is_some()) && platform.debian_arch().is_some()
    }

    /// Whether it names nothing but programs that travel as files.
    pub(crate) fn has_only_files(&self) -> bool {
        let FurtherPackages { apt, npm, image, .. } = &self.further;
        let has_packages = !(self.conda.is_empty() && self.pip.is_empty() && apt.is_empty() && npm.is_empty());
        !has_packages && self.files.is_none() && image.is_none()
    }

    pub(crate) fn with_new_id(mut self) -> Self {
        self.id.clear();
        Self { id: short_digest(&self), ..self }
    }

    /// The lock as JSON.
    pub fn encode(&self) -> Vec<u8> {
        json(self)
    }

    /// Reads a lock from another device. Its names are then safe as paths and as arguments of the tools.
    ///
    /// # Errors
    /// [`SoftwareError::Failed`] if the bytes are not such a lock.
    pub fn decode(bytes: &[u8]) -> Result<Self, SoftwareError> {
        let damaged = |why: String| SoftwareError::Failed(format!("the software's lock is damaged: {why}"));
        if bytes.len() > LOCK_BYTES_MAX {
            return Err(damaged("it is too large".to_owned()));
        }
        let lock: Self = serde_json::from_slice(bytes).map_err(|error| damaged(error.to_string()))?;
        if !is_hex(&lock.id, 16) {
            return Err(damaged("its id is not 16 hex digits".to_owned()));
        }
        lock.sections.iter().try_for_each(LockSection::check).map_err(damaged)?;
        Ok(lock)
    }

    /// The section for a device, if the lock has one. A lack of solutions for an older system says nothing about a
    /// newer one.
    pub fn section(&self, device: &SoftwarePlatform) -> Option<&LockSection> {
        let device = &device.for_lock(self);
        let solved = |section: &&LockSection| section.unsolved.is_none() && section.platform.serves(device);
        self.sections.iter().find(solved).or_else(|| self.sections.iter().find(|section| section.platform == *device))
    }
}

impl LockSection {
    /// Whether all its files are programs that travel without a package.
    pub fn has_only_programs(&self) -> bool {
        !self.programs.is_empty() && self.files().count() == self.programs.len()
    }

    /// A section without packages.
    pub fn new(platform: SoftwarePlatform) -> Self {
        let (conda, wheels, provided, projects, backends, debian, npm, npm_lock, programs) = Default::default();
        Self {
            platform,
            unsolved: None,
            conda,
            wheels,
            micromamba: None,
            pip: None,
            provided,
            projects,
            backends,
            debian,
            npm,
            npm_lock,
            programs,
            image: None,
        }
    }

    /// 16 hex digits that name the section and its pack.
    pub fn digest(&self) -> String {
        short_digest(self)
    }

    /// The size of the downloads.
    pub fn bytes(&self) -> u64 {
        self.packages().fold(0, |sum, package| sum.saturating_add(package.bytes))
    }

    /// The packages in a pack, with their paths there. Its only other files are the tools that install them.
    pub fn files(&self) -> impl Iterator<Item = (PathBuf, &LockedPackage)> {
        let conda = self.conda.iter().map(|package| (Path::new("conda").join(&package.subdir), package));
        let wheels = self.wheels.iter().map(|wheel| (PathBuf::from("wheels"), wheel));
        let pip = self.pip.iter().map(|wheel| (PathBuf::from("pip"), wheel));
        let backends = self.backends.iter().map(|wheel| (PathBuf::from("backends"), wheel));
        let debian = self.debian.iter().map(|package| (Path::new("debian").join(&package.subdir), package));
        let npm = self.npm.iter().map(|package| (PathBuf::from("npm"), package));
        let programs = self.programs.iter().map(|program| (Path::new("programs").join(&program.name), program));
        let all = conda.chain(wheels).chain(pip).chain(backends).chain(debian).chain(npm).chain(programs);
        let layers = self.layers().iter().map(|layer| (PathBuf::from(PACK_LAYERS), layer));
        all.chain(layers).map(|(dir, package)| (dir.join(&package.file), package))
    }

    pub(crate) fn layers(&self) -> &[LockedPackage] {
        self.image.as_ref().map_or(&[], |image| &image.layers)
    }

    pub(crate) fn packages(&self) -> impl Iterator<Item = &LockedPackage> {
        self.files().map(|(_, package)| package).chain(&self.micromamba)
    }

    /// The version of Python that the wheels are for.
    pub(crate) fn python(&self) -> Option<MinorVersion> {
        let own = self.conda.iter().find(|package| package.name == "python");
        own.map_or(self.platform.inside(&self.debian).python(), |python| MinorVersion::at_start_of(&python.version))
    }

    pub(crate) fn check(&self) -> Result<(), String> {
        self.conda.iter().chain(&self.micromamba).try_for_each(|package| package.check(PackageKind::Conda))?;
        self.debian.iter().try_for_each(|package| package.check(PackageKind::Debian))?;
        self.npm.iter().try_for_each(|package| package.check(PackageKind::Npm))?;
        self.layers().iter().try_for_each(|layer| layer.check(PackageKind::Layer))?;
        self.programs.iter().try_for_each(|program| program.check(PackageKind::Program))?;
        self.wheels.iter().chain(&self.pip).chain(&self.backends).try_for_each(|wheel| wheel.check(PackageKind::Wheel))
    }
}

impl LockedPackage {
    pub(crate) fn kind(&self) -> PackageKind {
        match self.file.rsplit('.').next() {
            Some("whl") => PackageKind::Wheel,
            Some("deb") => PackageKind::Debian,
            Some("tgz") => PackageKind::Npm,
            Some("program") => PackageKind::Program,
            _ if self.file == self.sha256 => PackageKind::Layer,
            _ => PackageKind::Conda,
        }
    }

    /// See [`release_of`].
    pub(crate) fn release(&self) -> &str {
        release_of(&self.version)
    }

    /// The sum that a download must have.
    pub(crate) fn sum(&self) -> &str {
        if self.kind() == PackageKind::Npm { &self.sha512 } else { &self.sha256 }
    }

    pub(crate) fn check(&self, kind: PackageKind) -> Result<(), String> {
        let Self { name, version, file, subdir, .. } = self;
        let words = [name, version, file];
        let are_plain = |words: &[&String]| words.iter().all(|word| is_plain(word));
        let is_named = match kind {
            PackageKind::Conda => {
                are_plain(&words) && is_plain(subdir) && [".conda", ".tar.bz2"].iter().any(|end| file.ends_with(end))
            }
            PackageKind::Debian => DEBIAN_STAGES.contains(&&**subdir) && words.iter().all(|it| is_word(it, "._+-:~%")),
            PackageKind::Layer => true,
            PackageKind::Npm => is_npm_name(name) && are_plain(&words[1..]) && subdir.is_empty(),
            PackageKind::Wheel | PackageKind::Program => are_plain(&words) && subdir.is_empty(),
        };

        if !is_named || self.kind() != kind {
            return Err(format!("{file:?} is not a valid name of a package"));
        }

        let bits = match kind {
            PackageKind::Program => 0,
            PackageKind::Npm => 512,
            _ => 256,
        };
        if is_hex(self.sum(), bits / 4) { Ok(()) } else { Err(format!("{file} has no SHA-{bits} sum")) }
    }

    /// Whether the file at `path` has the package's sum. Blocks.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn verify(&self, path: &Path) -> io::Result<bool> {
        let sum = if self.kind() == PackageKind::Npm { sum_of::<Sha512>(path) } else { sum_of::<Sha256>(path) };
        Ok(sum? == self.sum())
    }
}

fn sum_of<D: Digest>(path: &Path) -> io::Result<String> {
    let mut file = std::fs::File::open(path)?;
    let mut hash = D::new();
    let mut buffer = vec![0; 1 << 16];
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(HEXLOWER.encode(&hash.finalize())),
            read => hash.update(&buffer[..read]),
        }
    }
}

/// A requirement without its versions, extras and markers.
pub(crate) fn name_of(requirement: &str) -> &str {
    requirement.split(|c: char| !c.is_ascii_alphanumeric() && !":._+-".contains(c)).next().unwrap_or_default()
}

/// The maker's part of a version such as `7:5.1.6+dfsg-2`, without a distribution's epoch and revision.
pub(crate) fn release_of(version: &str) -> &str {
    version.rsplit(':').next().and_then(|rest| rest.split(['-', '+']).next()).unwrap_or(version)
}

/// Whether a word can be neither a path nor an option.
fn is_plain(word: &str) -> bool {
    (1..=255).contains(&word.len())
        && !word.starts_with(['.', '-'])
        && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-+!".contains(&byte))
}

fn is_hex(text: &str, digits: usize) -> bool {
    text.len() == digits && HEXLOWER.decode(text.as_bytes()).is_ok()
}

fn json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("texts, numbers and lists always encode")
}

fn short_digest(value: &impl Serialize) -> String {
    HEXLOWER.encode(&Sha256::digest(json(value))[..8])
}

/// An entry of the owner's `provides`, spelled as in a request.
pub fn provided_name(entry: &str) -> String {
    let name = entry.trim().to_ascii_lowercase();
    if name.starts_with("pip:") { name.replace(['_', '.'], "-") } else { name }
}
