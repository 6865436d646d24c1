//! The software that a command names in `with`: packages of conda-forge, wheels, and [`FurtherPackages`]. Checks the
//! entries and gives them one spelling. Does not know whether the packages exist.
//!
//! Entries become arguments of package tools, so none can name a host, a path, another channel or an option.

mod added;
mod advice;
pub mod conda;
pub mod pip;
#[cfg(test)]
mod tests;

pub use added::{ADDED_MARK, AdditionNeed};
pub use advice::{CALL_BY_NAME_ADVICE, MissingModule, VIRTUAL_ENVIRONMENT_ADVICE};

use super::local_view::{LOCAL_SOFTWARE, VIEW_ENTRY, ViewRef};
use rc_node_packages::further_packages::FurtherPackages;
use rc_scheduler::BlobHash;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::fmt;

/// The start of an entry that names a wheel.
pub const PIP: &str = "pip:";
/// The start of an entry that limits the versions of a wheel, in case another one depends on it.
pub const CONSTRAINT: &str = "pip-constraint:";
/// The start of an entry with the hash of [`PipFiles`](rc_node_packages::pip_files::PipFiles).
pub const PIP_FILES: &str = "pip-files:";
/// The entry that asks for builds with CUDA.
pub const GPU_BUILD: &str = "build:gpu";

/// Most entries of a request.
const ENTRIES_MAX: usize = 1000;
/// Longest entry, in bytes.
const ENTRY_BYTES_MAX: usize = 1024;
/// Most bytes of all entries: half of what a payload may have without becoming a blob.
pub const BYTES_MAX: usize = rc_scheduler::PAYLOAD_BYTES_MAX / 2;

/// A checked request for software. Order, repetition, spaces and the spelling of names make no difference.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "Vec<String>", into = "Vec<String>")]
pub struct SoftwareRequest {
    conda: Vec<String>,
    pip: Vec<String>,
    constraints: Vec<String>,
    files: Vec<String>,
    further: FurtherPackages,
    is_for_gpu: bool,
    view: Option<ViewRef>,
}

/// A request for software that is not valid. The message names the entry or the line, and the cause.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidSoftware(pub String);

impl InvalidSoftware {
    /// Names the entry, and the cause.
    pub fn of_entry(entry: &str, why: &str) -> Self {
        let shown: String = entry.chars().take(80).collect();
        Self(format!("{shown:?}: {why}"))
    }
}

impl SoftwareRequest {
    /// Reads the entries of `with`.
    ///
    /// # Errors
    /// An entry is not valid, or there are too many.
    pub fn parse(entries: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Self, InvalidSoftware> {
        let mut request = Self::default();
        for entry in entries {
            let entry = entry.as_ref().trim();
            request.add(entry).map_err(|why| InvalidSoftware::of_entry(entry, &why))?;
        }

        for list in [&mut request.conda, &mut request.pip, &mut request.constraints, &mut request.files] {
            list.sort_unstable();
            list.dedup();
        }

        if request.pip.is_empty() && request.files.is_empty() {
            request.constraints.clear();
        }

        let entries = request.entries();
        if request.has_image() && entries.len() > 1 + usize::from(request.is_for_gpu) {
            return Err(InvalidSoftware("an image is a whole system, so no package can be added to it".to_owned()));
        }

        if request.view.is_some() && entries.len() > 1 {
            let why = "`local` is a whole system, so no package can be added to it; install the package here instead";
            return Err(InvalidSoftware(why.to_owned()));
        }

        let count = entries.len();
        let bytes = entries.iter().map(String::len).sum::<usize>();
        if count > ENTRIES_MAX || bytes > BYTES_MAX {
            let limit = format!("the limit is {ENTRIES_MAX} packages with {BYTES_MAX} bytes");
            return Err(InvalidSoftware(format!("{count} packages are named with {bytes} bytes; {limit}")));
        }
        Ok(request)
    }

    /// Reads the field `with` of a command's payload. The request is empty if there is none.
    ///
    /// # Errors
    /// As [`Self::parse`], or the field is not a list of strings.
    pub fn of_payload(json: &[u8]) -> Result<Self, InvalidSoftware> {
        #[derive(Deserialize)]
        struct SoftwareField<'a> {
            #[serde(borrow)]
            with: Option<&'a RawValue>,
        }
        let with = match serde_json::from_slice(json) {
            Ok(SoftwareField { with: Some(with) }) if json.trim_ascii_start().starts_with(b"{") => with,
            Err(error) if error.to_string().starts_with("duplicate field") => {
                return Err(InvalidSoftware("the field is given twice".to_owned()));
            }
            _ => return Ok(Self::default()),
        };
        let entries = serde_json::from_str::<Vec<String>>(with.get());
        Self::parse(entries.map_err(|_| InvalidSoftware("it must be a list of strings".to_owned()))?)
    }

    fn add(&mut self, entry: &str) -> Result<(), String> {
        if entry.len() > ENTRY_BYTES_MAX {
            return Err(format!("it is longer than {ENTRY_BYTES_MAX} bytes"));
        }
        if entry.contains("{{") {
            return Err("software must be known when the task is submitted, so it cannot be a placeholder".to_owned());
        }

        match (entry.strip_prefix(PIP), entry.strip_prefix(CONSTRAINT)) {
            (Some(requirement), _) => self.pip.push(pip::normalised(requirement)?),
            (_, Some(constraint)) => self.constraints.push(pip::constraint(constraint)?),
            _ if entry.starts_with(ADDED_MARK) => {}
            _ if entry == LOCAL_SOFTWARE => {
                return Err("only --with, a flow's file and Python can offer the software of a shell".to_owned());
            }
            _ if entry.starts_with(VIEW_ENTRY) => {
                self.view = Some(entry.parse::<ViewRef>().map_err(|why| why.to_string())?)
            }
            _ if self.further.add(entry)? => {}
            _ if entry == GPU_BUILD => self.is_for_gpu = true,
            _ if let Some(Ok(hash)) = entry.strip_prefix(PIP_FILES).map(str::parse::<BlobHash>) => {
                self.files.push(hash.to_string())
            }
            _ => self.conda.push(conda::normalised(entry)?),
        }
        Ok(())
    }

    /// The view of `--with local`. Such a request has no packages, so it [is empty](Self::is_empty).
    pub const fn view(&self) -> Option<&ViewRef> {
        self.view.as_ref()
    }

    /// Whether it names no package.
    pub fn is_empty(&self) -> bool {
        self.conda.is_empty() && self.pip.is_empty() && self.files.is_empty() && self.further.installs_nothing()
    }

    /// The packages of conda-forge, such as `python=3.13`.
    pub fn conda(&self) -> &[String] {
        &self.conda
    }

    /// The wheels, as requirements of PEP 508 such as `pillow>=10`.
    pub fn pip(&self) -> &[String] {
        &self.pip
    }

    /// Limits on the versions of wheels, which install nothing by themselves.
    pub fn constraints(&self) -> &[String] {
        &self.constraints
    }

    /// The hashes of its [`PipFiles`](rc_node_packages::pip_files::PipFiles).
    pub fn files(&self) -> impl Iterator<Item = BlobHash> {
        self.files.iter().flat_map(|hash| hash.parse())
    }

    /// The blobs of its programs that travel as files.
    pub fn program_blobs(&self) -> impl Iterator<Item = BlobHash> {
        self.further.programs.iter().flat_map(|program| program.hash.parse())
    }

    /// The entries that only devices with [`PACKAGES_CAPABILITY`](crate::capabilities::PACKAGES_CAPABILITY) can read.
    pub const fn further(&self) -> &FurtherPackages {
        &self.further
    }

    /// Whether its commands see Debian's system, and not the programs of their device.
    pub fn has_system(&self) -> bool {
        !self.further.apt.is_empty()
    }

    /// Whether its commands run in a container image.
    pub const fn has_image(&self) -> bool {
        self.further.image.is_some()
    }

    /// Whether it asks for builds with CUDA.
    pub const fn is_for_gpu(&self) -> bool {
        self.is_for_gpu
    }

    /// The same request with such builds.
    #[must_use]
    pub fn for_gpu(self) -> Self {
        Self { is_for_gpu: true, ..self }
    }

    /// Whether only devices with [`PROJECTS_CAPABILITY`](crate::capabilities::PROJECTS_CAPABILITY) can read it.
    pub const fn needs_capability(&self) -> bool {
        self.is_for_gpu || !self.files.is_empty()
    }

    /// The entries for `with`. Equal requests have equal entries.
    pub fn entries(&self) -> Vec<String> {
        let lists = [("", &self.conda), (PIP, &self.pip), (CONSTRAINT, &self.constraints), (PIP_FILES, &self.files)];
        let entries =
            lists.into_iter().flat_map(|(start, list)| list.iter().map(move |entry| format!("{start}{entry}")));
        let entries = entries.chain(self.further.entries()).chain(self.view.iter().map(ToString::to_string));
        entries.chain(self.is_for_gpu.then(|| GPU_BUILD.to_owned())).collect()
    }
}

impl fmt::Display for SoftwareRequest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.entries().join(" "))
    }
}

impl TryFrom<Vec<String>> for SoftwareRequest {
    type Error = InvalidSoftware;

    fn try_from(entries: Vec<String>) -> Result<Self, InvalidSoftware> {
        Self::parse(entries)
    }
}

impl From<SoftwareRequest> for Vec<String> {
    fn from(request: SoftwareRequest) -> Self {
        request.entries()
    }
}

/// Splits a text after the name of a package.
pub fn split_name(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c)).unwrap_or(text.len()))
}

/// Whether package tools would take a name for that of a file.
pub fn is_file_name(name: &str) -> bool {
    const ENDINGS: [&str; 13] =
        ["bz2", "conda", "gz", "json", "lock", "tar", "tgz", "toml", "txt", "whl", "yaml", "yml", "zip"];
    // These are packages.
    !name.to_ascii_lowercase().starts_with("ruamel.")
        && name.rsplit_once('.').is_some_and(|(_, ending)| ENDINGS.contains(&ending.to_ascii_lowercase().as_str()))
}

/// The reason for refusing a URL or a path.
pub const NAMES_ONLY: &str =
    "packages are named, not given by URL or path; a mirror is a setting of the device that downloads";
