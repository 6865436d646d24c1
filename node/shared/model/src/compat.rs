//! Answers all questions about earlier releases: what a device with some version can do, and what the messages of its
//! node mean. `rc_node/_compat.py` does the same for Python.

use crate::api::{ExplainRowView, ResultView};
use crate::command::result::MissingSoftware;
use crate::problem::{ApiProblem, ErrorCode};
use crate::reasons::ReasonKind;
use crate::reports::PeerReport;
use crate::routes::{FIRST_RELEASE, SOFTWARE};
use rc_scheduler::{AttemptOutcome, Capacity, DROPPED_FROM_JOB, FAILING_IN_JOB};

/// Whether a task has failed because no device had enough memory for it. Nodes before 0.5.0 say so only in words.
#[must_use]
pub fn lacked_memory(view: &ResultView) -> bool {
    view.cause.as_ref().is_some_and(|cause| matches!(cause.kind(), ReasonKind::LackedMemory { .. }))
        || view.error.as_ref().is_some_and(|error| error.message.starts_with(AttemptOutcome::OUT_OF_MEMORY))
}

/// Whether a device gets no more commands of a job. The row is a released type, so it has no field for a code.
#[must_use]
pub fn is_dropped_from_job(row: &ExplainRowView) -> bool {
    matches!(row.avoided_because.as_deref(), Some(DROPPED_FROM_JOB | FAILING_IN_JOB))
}

fn is_before_0_2(version: &str) -> bool {
    version.starts_with("0.1.")
}

fn is_before_0_3(version: &str) -> bool {
    is_before_0_2(version) || version.starts_with("0.2.")
}

/// Whether this version runs a command with `env_blob`.
pub fn takes_env_blob(version: &str) -> bool {
    !is_before_0_3(version) && !["0.3.", "0.4.", "0.5."].iter().any(|release| version.starts_with(release))
}

/// Whether the client of this version names the twins among the inputs of a task with an idempotency key.
pub fn names_keyed_twins(version: &str) -> bool {
    takes_env_blob(version) && !version.starts_with("0.6.")
}

/// Whether this version can offer the software of its device, for `--with local`.
pub fn offers_views(version: &str) -> bool {
    takes_env_blob(version) && !version.starts_with("0.6.")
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
