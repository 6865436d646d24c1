//! The routes for notifications.

#[cfg(test)]
use crate::api::NotifyTargetRequest;
use crate::api::NotifyTargetView;
use crate::endpoint::routes;
use serde::{Deserialize, Serialize};

routes! {
    /// The targets of notifications, each with the state of its deliveries.
    NOTIFY_TARGETS: Quick = GET "/v1/notify/targets" () -> Vec<NotifyTargetView>;
    /// Adds a target for the whole cluster, or replaces the one of its name.
    ADD_NOTIFY_TARGET: Quick = POST "/v1/notify/targets" (; NotifyTargetRequest) -> NotifyTargetView;
    /// Removes a target.
    REMOVE_NOTIFY_TARGET: Quick = DELETE "/v1/notify/targets/{name}" () -> NotifyTargetView;
    /// Sends a test message from this device. The `error` of a target says why it has not taken it.
    TEST_NOTIFY_TARGETS: Quick = POST "/v1/notify/test" (NotifyTestQuery) -> Vec<NotifyTargetView>;
    /// Says that all tasks with a label `map` have completed, which ends the trouble of an earlier run.
    MAP_COMPLETED: Quick = POST "/v1/notify/completed" (MapCompletedQuery) -> bool;
}

/// The query of [`TEST_NOTIFY_TARGETS`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NotifyTestQuery {
    /// The name of one target; by default all get the message.
    pub name: Option<String>,
}

/// The query of [`MAP_COMPLETED`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct MapCompletedQuery {
    /// The value of the label.
    pub map: String,
}
