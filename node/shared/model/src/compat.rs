//! Answers all questions about earlier releases: what a device with some version can do, and what the messages of its
//! node mean. `rc_node/_compat.py` does the same for Python.
//!
//! These stored formats exist for earlier releases. Add no more: a new field gets a row in `capabilities.rs`.
//!
//! | format | needed by |
//! |---|---|
//! | `RCNODE_FILES`, `RCNODE_WARM` and `RCNODE_SERVE` in a command's `env` | 0.1.0 refuses unknown fields; 0.2.0 reads these |
//! | [a mark](Release::schedule_mark) after the zone of a schedule | each release that cannot read its work |
//! | the endings of the entries of `files_skipped` | clients up to 0.2.0 read a list of strings |

use crate::command_result::MissingSoftware;
use crate::problem::{ApiProblem, ErrorCode};
use crate::reports::PeerReport;
use crate::routes::{FIRST_RELEASE, SOFTWARE};
use rc_scheduler::Capacity;

/// A release that has added capabilities, oldest first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Release {
    /// 0.1.0+b447ad51, the first with schedules.
    #[default]
    V0_1,
    /// 0.2.0.
    V0_2,
    /// 0.3.0.
    V0_3,
}

impl Release {
    /// Follows the zone of a schedule whose work needs this release. Earlier ones would refuse each run and count its
    /// due time as done, but they leave a schedule with an unknown zone to the other devices.
    pub fn schedule_mark(self) -> &'static str {
        match self {
            Self::V0_1 => "",
            Self::V0_2 => " (with data)",
            Self::V0_3 => " (needs 0.3.0)",
        }
    }
}

fn is_before_0_2(version: &str) -> bool {
    version.starts_with("0.1.")
}

/// Whether this version gives a timeout to every task that has none.
pub fn adds_timeout(version: &str) -> bool {
    version == FIRST_RELEASE
}

/// Whether this version puts barriers into flows.
pub fn has_barriers(version: &str) -> bool {
    !is_before_0_2(version)
}

/// Whether this version keeps the work directories of failed commands.
pub fn keeps_work_dirs(version: &str) -> bool {
    !is_before_0_2(version)
}

/// Whether this version answers questions about its store.
pub fn describes_store(version: &str) -> bool {
    !is_before_0_2(version)
}

/// Whether a member accepts a payload with inline files.
pub fn takes_inline_files(peer: &PeerReport) -> bool {
    match &peer.record {
        Some(record) => record.capacity.permissions.contains(Capacity::DATA_CAPABILITY),
        None => !peer.version.as_deref().is_some_and(is_before_0_2),
    }
}

/// Whether a field of `requirements`, `retry` or `sandbox` has a place in the list that 0.1.0 took instead of an object.
pub(crate) fn has_position(field: &str) -> bool {
    // Two came later, and one is an alias.
    !["cores", "gpu_maker", "retryable_errors"].contains(&field)
}

/// Whether this is how the first release refuses the field `keep_files`.
pub fn refuses_keep_files(message: &str) -> bool {
    message.starts_with("`keep_files`")
}

/// Whether this is how 0.1.0 refuses or fails a command that names software.
pub fn refuses_software(message: &str) -> bool {
    message.contains("unknown payload field `with`")
}

/// Whether this answer comes from a node that knows no software.
pub fn knows_no_software(problem: &ApiProblem) -> bool {
    let has_no_route = ErrorCode::from_word(&problem.code) == Some(ErrorCode::NoRoute);
    (has_no_route && problem.detail.contains(SOFTWARE.path())) || refuses_software(&problem.detail)
}

/// The software that a command has lacked on a device up to 0.2.0, which says so only in its message.
pub fn missing_software(message: &str) -> Option<MissingSoftware> {
    let named = |start: &str| Some(message.strip_prefix(start)?.split_once('`')?.0.to_owned());
    let module = named("Python cannot find the module `").map(MissingSoftware::Module);
    module.or_else(|| named("the shell cannot find `").map(MissingSoftware::Program))
}
