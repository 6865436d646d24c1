//! The entries of a request for software beyond conda packages and wheels: Debian and npm packages, single programs,
//! preferred versions, and an image.
//!
//! `--with local:tool` asks for a program as the user's shell has it, but another device may have other package sources,
//! or another CPU. So the request has to say which packages are required, which are optional, and what can replace a
//! package that is not available. All of that has to fit into a list of strings.
//!
//! Suppose that the Debian package `tool` 1.2 owns the program, that the user also has its plug-in `tool-extra`, and that
//! `tool` came from a downloaded `.deb` file. The client replaces `local:tool` with these entries:
//!
//! ```text
//! apt:tool                              install this package,
//! prefer:apt:tool=1.2                   in this version if the sources have it
//! prefer:apt:without.tool=file:tool     if they lack the package, use the program file `tool`,
//! program:tool:linux-x86_64:HASH        which is this blob
//! apt:tool-extra                        install this package, too,
//! prefer:apt:without.tool-extra=nothing but it is optional
//! ```
//!
//! A PC whose sources have neither package gets only the file. A Raspberry Pi cannot run that file, so it requires the
//! package `tool`.
//!
//! If the request also has `local:other`, and `tool-extra` owns that program, the client adds
//! `prefer:apt:tool-extra=VERSION`. That entry makes the package required again; see [`FurtherPackages::fallback`].
//!
//! Entries become arguments of apt and npm, so no entry may name a host, a path or an option.

use crate::image_name::{IMAGE, ImageName};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The start of an entry that names a package of Debian.
pub const APT: &str = "apt:";
/// The start of an entry that names a package of npm.
pub const NPM: &str = "npm:";
/// The start of an entry with a [`ProgramFile`].
pub const PROGRAM: &str = "program:";
/// The start of an entry with the version that a conda or Debian package should have if the sources offer it.
pub const PREFER: &str = "prefer:";
/// The start of a value that a client replaces with entries.
pub const LOCAL: &str = "local:";
/// Longest program that travels as a file, in bytes.
pub const PROGRAM_BYTES_MAX: u64 = 1 << 30;

/// Ends the name of the [`ProgramFile`] that is a tar archive with the shared libraries of another one.
pub const LIBRARIES_SUFFIX: &str = ".libraries";
/// The start of a preferred name whose value is a [`PackageFallback`].
const WITHOUT: &str = "apt:without.";

/// The substitute for a package of Debian that is not available to a device. It is spelled as a preference for a package that
/// does not exist: `prefer:apt:without.NAME=nothing`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PackageFallback<'a> {
    /// The package is optional.
    Nothing,
    /// The [`ProgramFile`] with this name.
    File(&'a str),
}

impl PackageFallback<'_> {
    /// The entry that makes this the fallback of a package.
    pub fn entry(self, package: &str) -> String {
        match self {
            Self::Nothing => format!("{PREFER}{WITHOUT}{package}=nothing"),
            Self::File(name) => format!("{PREFER}{WITHOUT}{package}=file:{name}"),
        }
    }
}

/// Checked entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "Vec<String>", into = "Vec<String>")]
#[non_exhaustive]
pub struct FurtherPackages {
    /// `NAME` or `NAME=VERSION`.
    pub apt: BTreeSet<String>,
    /// `NAME` or `NAME@RANGE`.
    pub npm: BTreeSet<String>,
    /// The programs that no package has.
    pub programs: BTreeSet<ProgramFile>,
    /// Versions by names such as `hugo` and `apt:hugo`.
    pub preferred: BTreeMap<String, String>,
    /// The container image, which excludes all packages.
    pub image: Option<ImageName>,
}

/// A program that travels as one file: `program:NAME:PLATFORM:HASH`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct ProgramFile {
    /// The name by which commands start it.
    pub name: String,
    /// `script`, or the beginning of a platform's name such as `linux-x86_64`. The system `static` is any Linux kernel.
    pub platform: String,
    /// Its blob.
    pub hash: String,
}

impl ProgramFile {
    /// The name of its file among the attachments of a lock, and in a pack.
    pub fn file(&self) -> String {
        format!("{}.program", self.hash)
    }
}

impl fmt::Display for ProgramFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PROGRAM}{}:{}:{}", self.name, self.platform, self.hash)
    }
}

/// Whether a word begins with a letter or a digit, and has only those and these signs.
pub fn is_word(word: &str, signs: &str) -> bool {
    word.len() <= 255
        && word.starts_with(|first: char| first.is_ascii_alphanumeric())
        && word.chars().all(|c| c.is_ascii_alphanumeric() || signs.contains(c))
}

/// Whether npm takes a word for `NAME` or `@SCOPE/NAME` in its registry.
pub fn is_npm_name(word: &str) -> bool {
    match word.strip_prefix('@').and_then(|scoped| scoped.split_once('/')) {
        Some((scope, name)) => is_word(scope, "._-") && is_word(name.trim_start_matches('_'), "._-"),
        None => is_word(word, "._-") && !is_archive(word),
    }
}

fn is_archive(word: &str) -> bool {
    [".tgz", ".tar", ".tar.gz", ".deb"].iter().any(|ending| word.to_ascii_lowercase().ends_with(ending))
}

fn debian_package(text: &str) -> Result<String, String> {
    let (name, version) = text.split_at(text.find('=').unwrap_or(text.len()));
    // apt removes a package whose name is followed by a minus.
    let is_name = is_word(name, ".+-") && !name.ends_with('-') && !is_archive(name);
    if is_name && (version.is_empty() || is_word(&version[1..], ".+-:~*")) {
        return Ok(name.to_ascii_lowercase() + version);
    }
    Err("write one package of Debian as apt:NAME or apt:NAME=VERSION".to_owned())
}

fn npm_package(text: &str) -> Result<String, String> {
    let (name, range) = text.rsplit_once('@').filter(|(name, _)| !name.is_empty()).unwrap_or((text, "*"));
    let is_range = range == "*" || is_word(range.trim_start_matches(['^', '~', '<', '>', '=']), ".+-*^~<>=| ");
    if is_npm_name(name) && is_range && !is_archive(range) {
        return Ok(text.to_owned());
    }
    Err("write one package of npm's registry as npm:NAME or npm:NAME@VERSION".to_owned())
}

fn program_file(text: &str) -> Option<ProgramFile> {
    let [name, platform, hash] = Vec::from_iter(text.split(':').map(str::to_owned)).try_into().ok()?;
    let is_hash = hash.len() == 64 && hash.bytes().all(|byte| byte.is_ascii_hexdigit());
    (is_word(&name, "._+-") && is_word(&platform, "_-") && is_hash).then_some(ProgramFile { name, platform, hash })
}

impl FurtherPackages {
    /// Adds an entry, or returns `false` if it is of another kind.
    ///
    /// # Errors
    /// The entry is not valid.
    pub fn add(&mut self, entry: &str) -> Result<bool, String> {
        let (kind, text) = entry.split_at(entry.find(':').map_or(0, |colon| colon + 1));
        let text = text.trim();
        match kind {
            APT => _ = self.apt.insert(debian_package(text)?),
            NPM => _ = self.npm.insert(npm_package(text)?),
            PROGRAM => _ = self.programs.insert(program_file(text).ok_or("for a program, write local:NAME")?),
            IMAGE => {
                let name = ImageName::parse(text)?;
                if *self.image.get_or_insert_with(|| name.clone()) != name {
                    return Err("a command has one image; run the other one as a service, and use --connect".to_owned());
                }
            }
            PREFER => {
                let is_valid = |(name, version): &(&str, &str)| {
                    is_word(name.strip_prefix(APT).unwrap_or(name), "._+-") && is_word(version, "._+-:~!")
                };
                let (name, version) = text.split_once('=').filter(is_valid).ok_or("write prefer:NAME=VERSION")?;
                self.preferred.insert(name.to_owned(), version.to_owned());
            }
            LOCAL => return Err("only --with, a flow's file and Python look for a program of this shell".to_owned()),
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// The fallback of an entry of `apt`; `None` if the request needs that package.
    pub fn fallback(&self, package: &str) -> Option<PackageFallback<'_>> {
        match self.preferred.get(&[WITHOUT, package].concat())?.strip_prefix("file:") {
            Some(name) => Some(PackageFallback::File(name)),
            // A package that is optional for one program may be required by another.
            None => (!self.preferred.contains_key(&[APT, package].concat())).then_some(PackageFallback::Nothing),
        }
    }

    /// The package for which a file, or the libraries of that file, are the fallback.
    pub fn replaced_by(&self, file: &str) -> Option<&str> {
        let fallback = Some(PackageFallback::File(file.trim_end_matches(LIBRARIES_SUFFIX)));
        self.apt.iter().map(String::as_str).find(|package| self.fallback(package) == fallback)
    }

    /// The programs that travel only as files, and not as the fallback of a package.
    pub fn lone_programs(&self) -> impl Iterator<Item = &ProgramFile> {
        self.programs.iter().filter(|program| {
            let name = program.name.trim_end_matches(LIBRARIES_SUFFIX);
            let mut fallbacks = self.preferred.iter().filter(|(package, _)| package.starts_with(WITHOUT));
            !fallbacks.any(|(_, value)| value.strip_prefix("file:") == Some(name))
        })
    }

    /// The entries by which a file is the fallback of this package.
    pub fn file_fallback(&self, package: &str) -> Vec<String> {
        let Some(fallback @ PackageFallback::File(name)) = self.fallback(package) else { return Vec::new() };
        let files = self.programs.iter().filter(|program| program.name.trim_end_matches(LIBRARIES_SUFFIX) == name);
        files.map(ToString::to_string).chain([fallback.entry(package)]).collect()
    }

    /// Whether it has no entry.
    pub fn is_empty(&self) -> bool {
        self.installs_nothing() && self.preferred.is_empty()
    }

    /// Whether it has at most preferences.
    pub fn installs_nothing(&self) -> bool {
        self.apt.is_empty() && self.npm.is_empty() && self.programs.is_empty() && self.image.is_none()
    }

    /// The entries for `with`.
    pub fn entries(&self) -> impl Iterator<Item = String> {
        let [apt, npm] = [(APT, &self.apt), (NPM, &self.npm)]
            .map(|(kind, packages)| packages.iter().map(move |package| format!("{kind}{package}")));
        let preferred = self.preferred.iter().map(|(name, version)| format!("{PREFER}{name}={version}"));
        apt.chain(npm)
            .chain(self.programs.iter().map(ToString::to_string))
            .chain(preferred)
            .chain(self.image.iter().map(ToString::to_string))
    }
}

impl TryFrom<Vec<String>> for FurtherPackages {
    type Error = String;

    fn try_from(entries: Vec<String>) -> Result<Self, String> {
        let mut all = Self::default();
        for entry in entries {
            all.add(&entry)?.then_some(()).ok_or_else(|| format!("{entry:?} needs a newer rc-node"))?;
        }
        Ok(all)
    }
}

impl From<FurtherPackages> for Vec<String> {
    fn from(packages: FurtherPackages) -> Self {
        packages.entries().collect()
    }
}

#[test]
fn entries_name_only_packages_of_the_registries() {
    let read = |entry: &str| FurtherPackages::try_from(vec![entry.to_owned()]).map(Vec::from);
    for good in ["apt:g++", "apt:jq=1:1.6-2~b", "npm:@a/b", "npm:@a/b@^1.2", "npm:a@>=1 <3", "prefer:apt:g++=4:12"] {
        assert_eq!(read(good), Ok(vec![good.to_owned()]));
    }
    let bad = "apt: apt:-o apt:a- apt:./a apt:a.deb apt:?essential apt:a/sid apt:a* apt:a= npm: npm:a/b npm:a@ npm:a@.. \
        npm:a@file:b npm:a@b/c npm:a@b.tgz npm:a.tgz npm:--x npm:@a/.. program:a:b:c prefer:a local:a jq";
    bad.split(' ').for_each(|entry| assert!(read(entry).is_err(), "{entry}"));
}

#[test]
fn an_optional_package_is_required_if_another_program_needs_it() {
    let mut entries =
        Vec::from(["apt:a", "apt:b", "apt:c", "apt:d", "prefer:apt:b=1", "prefer:apt:c=1"].map(String::from));
    entries.extend(["a", "b"].map(|package| PackageFallback::Nothing.entry(package)));
    entries.push(PackageFallback::File("tool").entry("c"));
    let all = FurtherPackages::try_from(entries).unwrap();

    let fallbacks = ["a", "b", "c", "d"].map(|package| all.fallback(package));
    assert_eq!(fallbacks, [Some(PackageFallback::Nothing), None, Some(PackageFallback::File("tool")), None]);
    assert_eq!(["tool", "tool.libraries", "a"].map(|file| all.replaced_by(file)), [Some("c"), Some("c"), None]);
}
