//! Answers all questions about earlier releases: what a device with some version can do, and what the messages of its
//! node mean. `rc_node/_compat.py` does the same for Python.
//!
//! These stored formats exist for earlier releases. Add no more: a new field gets a row in `capabilities.rs`.
//!
//! | format | needed by |
//! |---|---|
//! | `RCNODE_FILES`, `RCNODE_WARM` and `RCNODE_SERVE` in a command's `env` | 0.1.0 refuses unknown fields; 0.2.0 reads these |
//! | [a mark](NodeRelease::schedule_mark) after the zone of a schedule | each release that cannot read its work |
//! | the endings of the entries of `files_skipped` | clients up to 0.5.0 do not read `files_skipped_kinds` |

use crate::api::{ExplainRowView, ResultView};
use crate::command::payload::CommandPayload;
use crate::command::result::{MissingSoftware, SkipKind};
use crate::json::interpolate::has_result_in_script;
use crate::problem::{ApiProblem, ErrorCode};
use crate::reasons::ReasonKind;
use crate::reports::PeerReport;
use crate::routes::{FIRST_RELEASE, SOFTWARE};
use rc_scheduler::reservation::Reservation;
use rc_scheduler::{AttemptOutcome, Capacity, DROPPED_FROM_JOB, FAILING_IN_JOB, TaskSpec};

/// Ends the entry of a symbolic link in `files_skipped`.
pub const SKIPPED_LINK: &str = "is a symbolic link";
/// Ends the entry of a pipe or a socket there.
pub const SKIPPED_SPECIAL: &str = "is not a regular file";

/// The kind of an entry of `files_skipped`. Devices before 0.6.0 say it only in words.
pub(crate) fn skip_kind(entry: &str) -> SkipKind {
    if entry.ends_with(SKIPPED_LINK) {
        SkipKind::Link
    } else if entry.ends_with(SKIPPED_SPECIAL) {
        SkipKind::Special
    } else {
        SkipKind::Lost
    }
}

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

/// A release that has added capabilities, oldest first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum NodeRelease {
    /// 0.1.0+b447ad51, the first with schedules.
    #[default]
    V0_1,
    /// 0.2.0.
    V0_2,
    /// 0.3.0.
    V0_3,
    /// 0.4.0.
    V0_4,
    /// 0.5.0.
    V0_5,
    /// 0.6.0.
    V0_6,
    /// 0.7.0.
    V0_7,
}

impl NodeRelease {
    /// Follows the zone of a schedule whose work needs this release. Earlier ones would refuse each run and count its
    /// due time as done, but they leave a schedule with an unknown zone to the other devices.
    pub fn schedule_mark(self) -> &'static str {
        match self {
            Self::V0_1 => "",
            Self::V0_2 => " (with data)",
            Self::V0_3 => " (needs 0.3.0)",
            Self::V0_4 => " (needs 0.4.0)",
            Self::V0_5 => " (needs 0.5.0)",
            Self::V0_6 => " (needs 0.6.0)",
            Self::V0_7 => " (needs 0.7.0)",
        }
    }
}

fn is_before_0_2(version: &str) -> bool {
    version.starts_with("0.1.")
}

/// Whether this version runs some commands [in another way](difference_before_0_3).
pub fn is_before_0_3(version: &str) -> bool {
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

/// Whether this version submits the runs of a schedule that needs 0.3.0, and lets older devices have them.
pub fn submits_unguarded_runs(version: &str) -> bool {
    version.starts_with("0.3.")
}

/// How sure it is that a device before 0.3.0 runs a command in another way.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum RunDifference {
    /// It depends on a script among the inputs, or on the result of another task.
    Possible,
    /// The task itself shows it.
    Certain,
}

/// Such a device reserves nothing and sets no variables for that, gives `data` as a symbolic link, and inserts results
/// into scripts as text.
pub fn difference_before_0_3(spec: &TaskSpec, payload: &[u8]) -> Option<RunDifference> {
    if spec.task_type != CommandPayload::TASK_TYPE {
        return None;
    }
    let reserved = Reservation::of(spec);
    let command = CommandPayload::decode(payload);
    let has_data = command.data.read().is_some_and(|data| !data.is_empty());
    let mut words = command.argv.read().into_iter().flatten().chain(command.command.read());
    if reserved.cores_milli > 0
        || reserved.memory_bytes > 0
        || has_data && words.any(|it| rc_node_guess::words::links::notices_symbolic_links(&it))
    {
        return Some(RunDifference::Certain);
    }

    let has_result = !spec.uses.is_empty() && has_result_in_script(&String::from_utf8_lossy(payload));
    (has_result || has_data && !command.files.is_unset()).then_some(RunDifference::Possible)
}

/// The capability of the devices that run a task as this version does. It orders the devices for a task that cannot require
/// it, for example because that would change the id that follows from its key.
pub fn preferred_capability(spec: &TaskSpec, payload: &[u8]) -> Option<&'static str> {
    difference_before_0_3(spec, payload).map(|_| crate::capabilities::PROJECTS_CAPABILITY)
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{flow_tasks, parse_flow, unseen_device};

    #[test]
    fn only_some_commands_differ_before_0_3() {
        use RunDifference::{Certain, Possible};
        let data = r#""data": [{"url": "http://localhost/d", "path": "d"}]"#;
        for (payload, requirements, expected) in [
            (r#""command": "tar c d""#, "", None),
            (r#""command": "true""#, r#""cores": 1"#, Some(Certain)),
            (r#""command": "true""#, r#""min_memory_gb": 1"#, Some(Certain)),
            (r#""command": "tar c d", DATA"#, "", Some(Certain)),
            (r#""command": "cat d", DATA"#, "", None),
            (r#""command": "sh job", "in": "{{tasks.a.result.files}}", DATA"#, "", Some(Possible)),
            (r#""command": "echo {{tasks.a.stdout}}""#, "", Some(Possible)),
            (r#""argv": ["echo", "{{tasks.a.stdout}}"]"#, "", None),
        ] {
            let task =
                format!(r#""task_type": "command", "payload": {{{payload}}}, "requirements": {{{requirements}}}"#);
            let flow =
                format!(r#"{{"tasks": {{"a": {{"task_type": "echo"}}, "b": {{{task}}}}}}}"#).replace("DATA", data);
            let request = flow_tasks(&parse_flow(flow.as_bytes()).unwrap()).unwrap().remove(1);
            let new = request.into_task(&unseen_device).unwrap();
            assert_eq!(difference_before_0_3(&new.spec, &new.payload), expected, "{task}");
        }
    }
}
