//! The JSON types of the API: task requests coming in; tasks, results and devices going out. Knows the scheduler's
//! words and limits, but nothing about HTTP, sockets or terminals.

mod arrival;
mod batch;
mod blob;
mod body;
mod checkpoint;
mod cluster;
mod command_line;
mod event;
mod file_job;
mod flow;
mod forecast;
mod health;
mod job;
mod job_limit;
mod log;
mod log_place;
mod names;
mod notify;
mod outcome;
mod policy;
mod schedule;
mod secret;
mod series;
mod service;
mod software;
mod states;
mod stats;
mod stores;
mod task;
mod template;
mod template_run;
mod volume;
mod why;
mod workdir;

#[cfg(test)]
mod tests;

pub use crate::catalog::{MODULE_KEPT_AS, SCHEDULE_KEPT_AS, SCHEDULE_LOG_KEPT_AS, TEMPLATE_KEPT_AS, is_system_task};
pub use crate::conventions::{BUILT_IN_TYPES, NO_TIMEOUT, PURE_TASK_TYPES, SECONDS_MAX};
pub use crate::json::interpolate::used_names;
pub use crate::json::number_literals::{holds_text, is_meant_as_text, keep_spelling};
pub use crate::reasons::{AttemptEnd, CodedReason, ReasonKind};
pub use crate::states::{DeviceState, OpenAttempt, SkippedRun};
pub use crate::task::request::head::BatchHead;
pub use crate::task::request::links::TaskLinks;
pub use crate::task::request::number::InvalidRequest;
pub use crate::task::request::priority::parse_priority;
pub use crate::task::request::registered::{RegisteredModule, check_type, mistyped};
pub use crate::task::request::requirements::{GB_BYTES, REQUIREMENT_WORDS, unseen_device};
pub use crate::task::request::{TaskRequest, current_name, noted_batch, task_fields};
pub use arrival::{ArrivalQuery, ArrivalView};
pub use batch::{
    BATCH_BYTES_MAX, BatchAccepted, BatchDone, BatchRequest, BatchTaskView, BatchView, DeviceShareView, FORGOTTEN,
    JSON_LINES, LARGE_BATCH_TASKS_MAX, OFFLINE, UnfitView, WAITING, batch_tasks, batch_wall_ms, began_again,
    eta_seconds, is_bad_end, new_batch_id,
};
pub use blob::{BlobList, BlobView, BlobsView};
pub use body::{JSON_DEPTH_MAX, TASKS_PER_REQUEST_MAX, TaskRequests, parse_batch, parse_json, parse_line, parse_tasks};
pub use checkpoint::CheckpointView;
pub use cluster::{ClusterView, PeerView, QueueView, TermsView};
pub use command_line::{input, is_long, shorten};
pub use event::EventView;
pub use file_job::{FileJob, FileJobAccepted, FileJobRequest, UploadedFile};
pub use flow::{FlowTaskView, FlowView, flow_tasks, parse_flow, parse_flow_with};
pub use forecast::{ExtraRequest, ForecastView, SimulateRequest, SimulateView, TaskForecastView};
pub use health::{BreakageView, TroubleKind, TroubleSeverity, TroubleTopic, TroubleView};
pub use job::{JobOverview, JobView, TimelineAttempt, TimelineLane, TimelineState, TimelineSuspension, TimelineView};
pub use job_limit::JobLimit;
pub use log::{LogLines, LogView};
pub use log_place::LogPlace;
pub use names::{distinct, matching};
pub use notify::{NotifyTargetRequest, NotifyTargetView};
pub use outcome::{ErrorView, ResultView, UsageView};
pub use policy::{LimitView, PauseRequest, PolicyView, ReadingsView, ReasonView, parse_pause};
pub use schedule::{NewSchedule, ScheduleRequest, ScheduleRunView, ScheduleTrouble, ScheduleView, ScheduledWork};
pub use secret::{SecretRequest, SecretView};
pub use series::{DeviceSeriesView, MeasureView, SeriesView};
pub use service::{ForwardView, REPLICAS_MAX, ReplicaView, ScaleRequest, ServiceRequest, ServiceStatus, ServiceView};
pub use software::{
    SoftwareActivityView, SoftwareDeviceView, SoftwareInstallView, SoftwareList, SoftwarePackageView,
    SoftwarePlatformView, SoftwareResolveRequest, SoftwareUpdated, SoftwareView,
};
pub use stats::{PercentilesView, StatsRowView, StatsView};
pub use stores::{HoldingView, RemoveRequest, RemovedView, StoreView, StoresView, UnreachedReason, UnreachedStore};
pub use task::{
    AcceptedView, AttemptView, BatchPlaceView, CancelledView, HistoryView, PlacementView, TaskDetail, TaskView,
    extra_name, status_filter,
};
pub use template::{check_template, check_types};
pub use template_run::{StoredTemplate, TemplateRunRequest, TemplateView, may_use_secrets, secret_withheld_from};
pub use volume::{SnapshotView, VolumeMoveRequest, VolumeRestoreRequest, VolumeStatus, VolumeView};
pub use why::{ContentionView, DecidedView, ExplainRowView, ExplainView, ExplainedView, FetchView, WouldRunView};
pub use workdir::{WorkDirView, WorkFileView};

use rc_scheduler::DeviceId;

/// Maps devices to names.
pub trait DeviceNames {
    /// The device's name, or its id if the name is unknown.
    fn name(&self, device: DeviceId) -> String;
}
