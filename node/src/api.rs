//! The node's HTTP API, on a unix socket for this device's own commands, and on a TCP port for programs that have the
//! token. Reaches the node only through [`NodeApi`] and decides nothing about tasks.

pub use rc_node_config::paths::TOKEN_FILE;
pub use rc_node_engine::handle::NodeApi;
pub use rc_node_model::problem::{ApiProblem, ErrorCode};
pub use rc_node_server::{
    ApiFrontend, ApiToken, AppState, HttpServer, SocketServer, TlsCertificate, TokenError, serve_http, serve_https,
    serve_socket,
};

/// All routes, for the unix socket.
pub fn socket_frontend<N: NodeApi>(app: AppState<N>) -> ApiFrontend<N> {
    rc_node_server::socket_frontend(app, &rc_node_pages::BuiltInManual)
}

/// The routes for the TCP port, which leave out the owner's routes. All need the token, except for informational ones.
pub fn tcp_frontend<N: NodeApi>(app: AppState<N>, token: ApiToken) -> ApiFrontend<N> {
    rc_node_server::tcp_frontend(app, token, &rc_node_pages::BuiltInManual)
}

// The names of earlier releases.
#[doc(hidden)]
pub use self::{
    socket_frontend as door_socket, socket_frontend as socket_service, tcp_frontend as door_http,
    tcp_frontend as tcp_service,
};
#[doc(hidden)]
pub use rc_node_model::problem::{ApiProblem as Problem, ErrorCode as Code};
#[doc(hidden)]
pub use rc_node_server::{ApiFrontend as Door, ApiToken as Token, AppState as App, TlsCertificate as Certificate};
/// The earlier name of [`ApiFrontend`].
#[doc(hidden)]
#[deprecated(since = "0.3.0", note = "use `ApiFrontend`")]
pub type ApiService<N> = ApiFrontend<N>;

/// The JSON types of the API: task requests coming in; tasks, results and devices going out. Knows the scheduler's
/// words and limits, but nothing about HTTP, sockets or terminals.
pub mod model {
    pub use rc_node_base::calendar::timestamp::{parse_rfc3339, rfc3339};
    pub use rc_node_base::parse_error::without_place;
    pub use rc_node_device::policy::parse_limits;
    pub use rc_node_model::api::{
        AcceptedView, AttemptEnd, AttemptView, BUILT_IN_TYPES, BatchAccepted, BatchDone, BatchHead, BatchPlaceView,
        BatchRequest, BatchTaskView, BatchView, BlobView, BlobsView, CancelledView, ClusterView, CodedReason,
        ContentionView, DecidedView, DeviceNames, DeviceSeriesView, DeviceShareView, DeviceState, ErrorView, EventView,
        ExplainRowView, ExplainView, ExplainedView, ExtraRequest, FORGOTTEN, FetchView, FlowTaskView, FlowView,
        ForecastView, GB_BYTES, HistoryView, InvalidRequest, JSON_DEPTH_MAX, LimitView, LogLines, LogPlace, LogView,
        MODULE_KEPT_AS, MeasureView, NO_TIMEOUT, NewSchedule, OFFLINE, OpenAttempt, PURE_TASK_TYPES, PauseRequest,
        PeerView, PercentilesView, PlacementView, PolicyView, QueueView, REQUIREMENT_WORDS, ReadingsView, ReasonKind,
        ReasonView, RegisteredModule, ResultView, SCHEDULE_KEPT_AS, SCHEDULE_LOG_KEPT_AS, SECONDS_MAX, ScheduleRequest,
        ScheduleRunView, ScheduleTrouble, ScheduleView, ScheduledWork, SeriesView, SimulateRequest, SimulateView,
        SkippedRun, StatsRowView, StatsView, TASKS_PER_REQUEST_MAX, TEMPLATE_KEPT_AS, TaskDetail, TaskForecastView,
        TaskLinks, TaskRequest, TaskRequests, TaskView, TermsView, UnfitView, UsageView, WAITING, WouldRunView,
        batch_tasks, batch_wall_ms, began_again, check_template, check_type, check_types, current_name, distinct,
        eta_seconds, extra_name, flow_tasks, holds_text, is_bad_end, is_meant_as_text, is_system_task, keep_spelling,
        matching, mistyped, new_batch_id, noted_batch, parse_batch, parse_flow, parse_pause, parse_priority,
        parse_tasks, status_filter, task_fields, unseen_device, used_names,
    };

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_model::api::{
        InvalidRequest as Invalid, RegisteredModule as Registered, TaskLinks as Links, UsageView as Usage,
        is_system_task as is_keeper,
    };
}
