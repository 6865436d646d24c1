//! The routes for programs that were written for Retire-Cluster.

use crate::model::endpoint::routes;
use serde::Serialize;

#[cfg(test)]
use crate::api::model::TaskRequest;
use serde_json::value::RawValue;

routes! {
    /// A task, as the older system showed it.
    LEGACY_TASK: Quick = GET "/tasks/{id}" () -> LegacyTask;
    /// Cancels a task, as in the older system.
    LEGACY_CANCEL: Quick = DELETE "/tasks/{id}" () -> LegacyCancelled;
    /// Submits a task, as in the older system.
    LEGACY_SUBMIT: Bulk = POST "/tasks" (; TaskRequest) -> LegacySubmitted;
}

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Submitted"))]
pub(crate) struct LegacySubmitted {
    pub(crate) task_id: String,
    pub(crate) status: &'static str,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Shown"))]
pub(crate) struct LegacyTask {
    pub(crate) task_id: String,
    pub(crate) status: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<serde_json::Value>"))]
    pub(crate) result: Option<Box<RawValue>>,
    /// Why it failed, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Cancelled"))]
pub(crate) struct LegacyCancelled {
    pub(crate) task_id: String,
    pub(crate) cancelled: bool,
}
