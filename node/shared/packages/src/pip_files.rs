//! The parts of a request for wheels that do not fit into its entries: lock files, hashes and local projects. The command
//! line writes them as JSON, the request names their hash, and the device that chooses the versions reads them.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The directory in the data directory in which the command line leaves them for its node, each under its hash.
pub const PIP_FILES_DIR: &str = "software-requests";
/// Their greatest length, bytes.
pub const PIP_FILES_BYTES_MAX: u64 = 32 << 20;
/// The variable of a command with the path below its work directory from which local projects are named.
pub const PROJECT_BASE_VARIABLE: &str = "RCNODE_PROJECT_BASE";
/// The variable of a command with the version for a build that would ask git, whose files do not travel.
pub const PROJECT_VERSION_VARIABLE: &str = "RCNODE_PROJECT_VERSION";
/// The version of a project that only its build can tell: late enough for the plugins that depend on it.
pub const UNKNOWN_VERSION: &str = "9999";

/// The name of a Python project or of an extra in the spelling of PEP 503.
#[must_use]
pub fn normalised_name(name: &str) -> String {
    Vec::from_iter(name.split(['.', '_', '-']).filter(|word| !word.is_empty())).join("-").to_ascii_lowercase()
}

/// The content of one entry `pip-files:HASH`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PipFiles {
    /// Requirements of PEP 508.
    pub requirements: Vec<String>,
    /// Requirements that replace all others for their projects.
    pub overrides: Vec<String>,
    /// The date after which releases do not count.
    pub exclude_newer: Option<String>,
    /// The SHA-256 sums that the files of some projects may have.
    pub hashes: BTreeMap<String, BTreeSet<String>>,
    /// Every project needs an entry in `hashes`.
    pub needs_hashes: bool,
    /// The requirements are those of a lock file, so their own dependencies do not count.
    pub is_complete: bool,
    /// The lock file.
    pub lock: Option<PipLockFile>,
    /// The projects among the command's files.
    pub projects: Vec<LocalProject>,
}

/// A `uv.lock` or a `pylock.toml`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PipLockFile {
    /// Its content.
    pub text: String,
    /// Its packages are requested. Otherwise it only fixes the versions of other requirements.
    pub is_request: bool,
    /// The chosen extras.
    pub extras: Vec<String>,
    /// The chosen dependency groups; `None` for the usual ones.
    pub groups: Option<Vec<String>>,
}

/// A project that is not on the index.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LocalProject {
    /// Its normalised name.
    pub name: String,
    /// Its version, for other projects that depend on it.
    pub version: String,
    /// For [`UNKNOWN_VERSION`]: the version in the file or the tag that its build reads.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub probable_version: Option<String>,
    /// Its requirements; those of an extra have that as a marker.
    pub requires: Vec<String>,
    /// All of its extras.
    pub extras: Vec<String>,
    /// The extras with which it is requested; `None` if it counts only as a dependency.
    pub requested: Option<Vec<String>>,
    /// `None` if only its dependencies are installed.
    pub build: Option<ProjectBuild>,
    /// If only its build backend can tell its name and requirements: the files that this probably reads.
    pub files: BTreeMap<String, String>,
}

/// The way in which a project is installed before each command (PEP 660).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct ProjectBuild {
    /// Its directory, from the command's.
    pub path: String,
    /// This and the other fields are those of `[build-system]`.
    pub requires: Vec<String>,
    /// `None` for setuptools.
    pub build_backend: Option<String>,
    /// The directories of a backend inside the project.
    pub backend_path: Vec<String>,
}
