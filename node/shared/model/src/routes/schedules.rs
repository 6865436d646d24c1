//! The routes for schedules.

#[cfg(test)]
use crate::api::NewSchedule;
use crate::api::{ScheduleRunView, ScheduleView};
use crate::endpoint::routes;
use serde::{Deserialize, Serialize};

routes! {
    /// The schedules, each with its next due times and its latest run.
    SCHEDULES: Quick = GET "/v1/schedules" () -> Vec<ScheduleView>;
    /// A schedule with its task or flow.
    SCHEDULE: Quick = GET "/v1/schedules/{name}" () -> ScheduleView;
    /// Removes a schedule; what it has submitted goes on.
    REMOVE_SCHEDULE: Quick = DELETE "/v1/schedules/{name}" () -> ScheduleView;
    /// Pauses a schedule.
    PAUSE_SCHEDULE: Quick = POST "/v1/schedules/{name}/pause" () -> ScheduleView;
    /// Ends the pause of a schedule.
    RESUME_SCHEDULE: Quick = POST "/v1/schedules/{name}/resume" () -> ScheduleView;
    /// The latest runs of a schedule.
    SCHEDULE_HISTORY: Quick = GET "/v1/schedules/{name}/history" () -> Vec<ScheduleRunView>;
    /// Stores a schedule, or replaces the one of its name.
    ADD_SCHEDULE: Bulk = POST "/v1/schedules" (; NewSchedule) -> ScheduleView;
    /// Starts a run of a schedule now; or returns the run that is still going, unless `overlap` is `replace`.
    RUN_SCHEDULE: Bulk = POST "/v1/schedules/{name}/run" (RunScheduleQuery) -> ScheduleRunView;
}

/// The query of [`RUN_SCHEDULE`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RunScheduleQuery {
    /// Start it beside a run that is still going.
    #[serde(default, deserialize_with = "rc_node_base::switch::switch")]
    pub force: bool,
}
