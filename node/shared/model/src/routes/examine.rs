//! The routes for examining a command: the work directory of a failed one, the terminal of a running one, and the
//! programs that one may miss.

use crate::api::WorkDirView;
use crate::endpoint::routes;
use serde::{Deserialize, Serialize};

routes! {
    /// Lists the work directory that a failed command has left.
    WORK_DIR: Waiting = GET "/v1/tasks/{id}/workdir" (WorkDirQuery) -> WorkDirView;
    /// The content of one file in that work directory.
    WORK_DIR_FILE: Waiting = GET "/v1/tasks/{id}/workdir/file" (WorkDirQuery) -> Vec<u8>;
    /// The regular files in that work directory, as a tar archive.
    WORK_DIR_ARCHIVE: Waiting = GET "/v1/tasks/{id}/workdir/archive" (WorkDirQuery) -> Vec<u8>;
    /// Carries the frames of `rc-node exec -t` in both directions. Their format is internal.
    TERMINAL: Owner = POST "/v1/tasks/{id}/terminal" (TerminalQuery; Vec<u8>) -> Vec<u8>;
    /// Names the programs of the user's shell, so that devices notice a missing one. The answer is `false` if the node needs `names`.
    SHELL_PROGRAMS: Owner = PUT "/v1/shell-programs" (; ShellPrograms) -> bool;
    /// The programs among these that no online device can start without `with`. A device that does not answer may have any.
    MISSING_PROGRAMS: Owner = POST "/v1/missing-programs" (; ProgramSearch) -> Vec<String>;
    /// Tells which of these programs no online device has, and which only this one has. `module:NAME` is a module of Python.
    SURVEY_PROGRAMS: Owner = POST "/v1/program-survey" (; ProgramSearch) -> ProgramFindings;
}

/// The programs on the `PATH` of the user's shell.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ShellPrograms {
    /// Any text that changes with the names.
    pub version: String,
    /// The names, at most 20,000. Without them, the request asks whether the node has this version.
    pub names: Option<std::collections::BTreeSet<String>>,
}

/// The programs of a command, and the devices that it may use.
#[derive(Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct ProgramSearch {
    /// The names of the programs.
    pub names: Vec<String>,
    /// As in the requirements of a task.
    pub only_devices: Vec<String>,
    /// As in the requirements of a task.
    pub exclude_devices: Vec<String>,
    /// The answer of a device that has had a name before is not awaited, which saves two round trips.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub trusts_old_answers: bool,
}

/// Begins a name in a [`ProgramSearch`] that stands for a module of `python3`.
pub const MODULE_PREFIX: &str = "module:";

/// The answer to a [`ProgramSearch`], about the devices that run commands.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct ProgramFindings {
    /// The names that each online device is known to lack.
    pub missing: Vec<String>,
    /// The names that this device has, and each of the other online ones is known to lack.
    pub only_here: Vec<String>,
    /// If a name is missing: the other names that only devices have whose owners allow no software.
    pub only_without_software: Vec<String>,
    /// The number of other online devices.
    pub other_devices: usize,
    /// A device is offline, and may have any program.
    pub has_offline_device: bool,
    /// The owner of this device allows software.
    pub installs_here: bool,
    /// The owner of another online device does.
    pub installs_elsewhere: bool,
}

/// The query of the routes for a work directory.
#[derive(Default, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct WorkDirQuery {
    /// Only this file or directory, relative to the work directory.
    pub path: Option<String>,
    /// The device to ask; by default that of the last failed attempt.
    pub device: Option<String>,
    /// Most entries in a list; by default as many as fit into 8 MiB.
    pub limit: Option<u32>,
}

/// The query of [`TERMINAL`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TerminalQuery {
    /// The key whose hash is `terminal` in the task's payload.
    pub key: String,
}
