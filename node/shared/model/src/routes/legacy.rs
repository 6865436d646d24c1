//! The routes for programs that were written for Retire-Cluster.

use crate::endpoint::routes;
use crate::states::StateWord;
use rc_scheduler::Status;
use serde::{Deserialize, Serialize};

#[cfg(test)]
use crate::api::TaskRequest;
use serde_json::value::RawValue;

routes! {
    /// A task, as the older system showed it.
    LEGACY_TASK: Quick = GET "/tasks/{id}" () -> LegacyTask;
    /// Cancels a task, as in the older system.
    LEGACY_CANCEL: Quick = DELETE "/tasks/{id}" () -> LegacyCancelled;
    /// Submits a task, as in the older system.
    LEGACY_SUBMIT: Bulk = POST "/tasks" (; TaskRequest) -> LegacySubmitted;
    /// Passes requests for `/tasks` without a token on to a program on this device, until this request is closed.
    BRIDGE: Owner = POST "/v1/bridge" (; BridgeRequest) -> ();
}

/// The ports of a `SimpleTaskBridge`.
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct BridgeRequest {
    /// The port that the program wanted, which must be the node's HTTP port.
    #[cfg_attr(test, schemars(range(min = 1)))]
    pub port: u16,
    /// The port on which it listens instead.
    #[cfg_attr(test, schemars(range(min = 1)))]
    pub to: u16,
}

/// A task that was accepted.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Submitted"))]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct LegacySubmitted {
    pub task_id: String,
    #[cfg_attr(test, schemars(with = "String"))]
    pub status: LegacySubmitStatus,
}

/// The only status with which the older system answered a submission.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
pub enum LegacySubmitStatus {
    /// The task was accepted.
    Submitted,
}

/// A task with its result.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Shown"))]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct LegacyTask {
    pub task_id: String,
    #[cfg_attr(test, schemars(with = "String"))]
    pub status: StateWord<Status>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<serde_json::Value>"))]
    pub result: Option<Box<RawValue>>,
    /// Why it failed, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The answer to a cancellation.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Cancelled"))]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct LegacyCancelled {
    pub task_id: String,
    pub cancelled: bool,
}
