//! Decides from a task which of its output `exec` and `attach` may leave out as a repetition.

use rc_node_model::api::{HistoryView, TaskDetail, TaskRequest};
use rc_node_model::command::payload::CommandPayload;
use rc_scheduler::ErrorClass;
use serde_json::value::RawValue;

/// With these, a command can continue from state outside its work directory.
const OUTSIDE_PERMISSIONS: [&str; 2] = ["network_access", "write_files"];

/// The facts about a command that decide which of its output is printed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CommandRuns {
    /// Each attempt begins without saved state, so equal output is a repetition.
    pub(crate) starts_anew: bool,
    /// The attempts before this one were repeated before anything was printed.
    pub(super) first_epoch: Option<u64>,
}

impl CommandRuns {
    /// For a command that is about to be submitted.
    pub(crate) fn of_request(task: &TaskRequest) -> Self {
        let has_network = task.sandbox.as_ref().is_some_and(|sandbox| sandbox.allow_network == Some(true));
        Self { starts_anew: !has_network && starts_anew(&task.payload, &task.required_permissions), first_epoch: None }
    }

    /// For a command that may have run already.
    pub(crate) fn of_task(task: &TaskDetail, history: &[HistoryView]) -> Self {
        // `retry` counts the attempts anew, so that they look like moves.
        let is_retried = history.iter().any(|entry| entry.fact == "reopened");
        if is_retried || !task.payload.as_ref().is_some_and(|payload| starts_anew(payload, &task.required_permissions))
        {
            return Self { starts_anew: false, first_epoch: None };
        }

        // A command that moves keeps the number of its attempt.
        let moves = task
            .attempts
            .windows(2)
            .take_while(|pair| pair[0].attempt == pair[1].attempt && ErrorClass::from_word(&pair[0].outcome).is_some());
        Self { starts_anew: true, first_epoch: moves.last().map(|pair| pair[1].epoch) }
    }
}

fn starts_anew(payload: &RawValue, permissions: &[String]) -> bool {
    let payload = CommandPayload::decode(payload.get().as_bytes());
    let has_no_state = payload.checkpoint.is_unset() && payload.volume.is_unset() && payload.connect.is_unset();
    has_no_state && !permissions.iter().any(|name| OUTSIDE_PERMISSIONS.contains(&name.as_str()))
}
