//! Runs your own Rust functions on a cluster of laptops, phones and single-board computers that has no master.
//!
//! This program is the whole `rc-node` with one more task type. It joins stock nodes, and any of them can then run
//! `rc-node submit fibonacci -p n=90 --wait`:
//!
//! ```no_run
#![doc = include_str!("../../examples/fibonacci.rs")]
//! ```
//!
//! [`Client`] submits tasks with typed inputs and results. [`Client::local`] connects to the node that runs on this
//! device, and [`App::start`] embeds a node in the program:
//!
//! ```
//! use rc_node::{App, NodeConfig, Priority, TaskContext, TaskError};
//!
//! async fn square(number: u64, _: TaskContext) -> Result<u64, TaskError> {
//!     number.checked_mul(number).ok_or_else(|| TaskError::invalid("the number is too large"))
//! }
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let data_dir = tempfile::tempdir()?;
//!     let mut config = NodeConfig::new(data_dir.path(), "attic");
//!     // This node stays alone, and works whatever the battery says.
//!     config.listen = vec!["/ip4/127.0.0.1/tcp/0".parse()?];
//!     config.mdns = false;
//!     config.policy = None;
//!
//!     let node = App::new().idempotent_task("square", square).start(config).await?;
//!     let client = node.client();
//!
//!     let result: u64 = client.call("square", &12).await?;
//!     assert_eq!(result, 144);
//!
//!     let mut results = client.task("square").priority(Priority::Low).map(1..=3);
//!     let mut squares: Vec<u64> = Vec::new();
//!     while let Some(result) = results.next().await {
//!         squares.push(result?);
//!     }
//!     assert_eq!(squares, [1, 4, 9]);
//!
//!     node.stop().await;
//!     Ok(())
//! }
//! ```
//!
//! `rc-node help rust` has the details. The modules below have the parts of a node, for programs that need more control:
//! [`node::Node`] runs one without a socket, and [`driver::NodeHandle`] takes tasks without the checks of the API.

#![forbid(unsafe_code)]

pub mod api;
mod app;
pub mod config;
mod daemon;
pub mod flow;
pub mod handlers;
pub mod node;
#[doc(hidden)]
pub mod parsers;
pub mod policy;
pub mod sandbox;
pub mod storage;
mod typed_client;

pub use app::{App, EmbedError, EmbeddedNode, HandlerFunction};
pub use rc_node_config::NodeConfig;
pub use rc_node_handler::TaskContext;
pub use rc_node_model::task::error::{ErrorClass, TaskError};
pub use rc_scheduler::{BlobHash, Priority, Status};
pub use typed_client::{CallError, Client, ResultStream, SubmittedTask, TaskBuilder, TaskProgress};

use std::process::ExitCode;

/// Compiles the examples of the manual's page on Rust.
#[cfg(doctest)]
#[doc = include_str!("../docs/reference/programs/rust.md")]
struct RustGuide;

/// Entry point of worker processes, which the node starts as `rc-node __worker KIND`. [`App::main`] calls it, and a program
/// that uses [`node::Node`] must do so before anything else when started that way.
///
/// A worker serves its parent over stdin and stdout and ends with it. Exit code 2 means that KIND is unknown or not
/// built in.
pub fn worker_main(kind: &str) -> ExitCode {
    // Android, for example, would otherwise end the process for a system call that it does not allow.
    #[cfg(unix)]
    rc_node_sandbox::survive_refusals();
    let main = || match kind {
        #[cfg(feature = "python")]
        handlers::python::WORKER_KIND => handlers::python::serve_worker(),
        #[cfg(feature = "wasm")]
        handlers::wasm::WORKER_KIND => handlers::wasm::serve_worker(),
        #[cfg(unix)]
        sandbox::SPAWNER_KIND => sandbox::serve_spawner(),
        #[cfg(unix)]
        rc_node_model::map_job::AGENT_KIND => daemon::run_agent(),
        _ => ExitCode::from(2),
    };
    #[cfg(windows)]
    let main = || rc_node_sandbox::windows::run_main(main);
    main()
}

/// Blobs: large data, addressed by its blake3 hash, stored in files, and copied between devices on separate streams.
pub mod blobs {
    pub use rc_node_store::blobs::{
        BlobError, BlobReader, BlobRepository, BlobRow, BlobStats, BodyBlobs, GROUP_BYTES, StoreLimits, StoreUsage,
        copy_time,
    };
    pub use rc_node_streams::network::{PeerNetwork, PeerStream};

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_store::blobs::BlobRepository as Blobs;
    #[doc(hidden)]
    pub use rc_node_streams::network::{PeerNetwork as Network, PeerStream as Stream};
    /// The earlier name of [`BlobRepository`].
    #[doc(hidden)]
    #[deprecated(since = "0.3.0", note = "use `BlobRepository`")]
    pub type BlobService = BlobRepository;
}

/// Measures this device: its hardware, load, battery and network, which peers use to place tasks.
pub mod capabilities {
    pub use rc_node_device::capabilities::{BatteryState, DeviceCapabilities, DeviceSampler, NO_GPU};

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_device::capabilities::{
        BatteryState as Battery, DeviceCapabilities as Capabilities, DeviceSampler as Sampler,
    };
}

/// The command line: parses arguments, talks to a node over its API and prints the answers. Every verb except `run` is
/// a client of a running node, or of one that it starts for itself. Decides nothing about tasks.
pub mod cli {
    pub use crate::daemon::main;
    pub use rc_node_cli::{CliError, EngineError, ExitKind};

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_cli::ExitKind as Exit;
}

/// A client for the node on this device: HTTP/1.1 over its unix socket, one request after another on one connection.
/// Knows the API's paths and errors, but nothing about terminals.
pub mod client {
    pub use rc_node_client::client::{
        ApiClient, ApiResponse, ClientError, TransferError, download, get_blob, put_blob, upload,
    };
    pub use rc_node_model::endpoint::path_part;

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_client::client::{ApiClient as Client, ApiResponse as Answer};
}

/// Reads the clocks. The rest of the node receives the time as a value.
pub mod clock {
    pub use rc_node_base::clock::{LocalTime, PolicyTime, SET_MS, are_comparable, moment, now};

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_base::clock::PolicyTime as Moment;
}

/// The driver connects the scheduler with the outside world: one task owns the scheduler, feeds it inputs and carries
/// out its effects. It makes no decisions about tasks.
pub mod driver {
    pub use rc_node_driver::attempts::conversion::ResultBody;
    pub use rc_node_driver::handle::pending::AcceptedTasks;
    pub use rc_node_driver::handle::queries::BatchList;
    pub use rc_node_engine::handle::{LocalSchedules, NodeHandle};
    pub use rc_node_model::explanation::{DecidedPlacement, TaskExplanation};
    pub use rc_node_model::reports::{
        AttemptReport, DriverError, HistoryRow, LeaveProgress, NodeStatus, PeerReport, TaskReport,
    };

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_driver::handle::pending::AcceptedTasks as Accepted;
    #[doc(hidden)]
    pub use rc_node_engine::handle::{LocalSchedules as Schedules, NodeHandle as Handle};
    #[doc(hidden)]
    pub use rc_node_model::explanation::{DecidedPlacement as Placed, TaskExplanation as Explanation};
    #[doc(hidden)]
    pub use rc_node_model::reports::LeaveProgress as Leaving;
}

/// Recent events for people and programs that listen: a ring buffer from which a listener can continue after an
/// interruption and learn how many events it has missed.
pub mod events {
    pub use rc_node_model::event::{EventId, EventKind, EventRow};
    pub use rc_node_telemetry::events::{EventBatch, EventLog, EventReader};

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_telemetry::events::EventBatch as Batch;
}

/// Runs assigned tasks and reports the end of each exactly once.
pub mod executor {
    pub use rc_node_runner::executor::{
        AttemptAssignment, AttemptListener, AttemptStopReason, ExecutionOutcome, ExecutorEvent, ExecutorLimits,
        TaskExecutor,
    };

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_runner::executor::{
        AttemptAssignment as Assignment, AttemptListener as Listener, AttemptStopReason as StopReason,
        ExecutionOutcome as Outcome, TaskExecutor as Executor,
    };
}

/// Simulates what would happen to tasks: runs the scheduler in virtual time with the cluster's current devices and
/// tasks.
pub mod forecast {
    pub use rc_node_model::forecast::{
        AddedDevice, ClusterForecast, DEVICES_MAX, EstimateBasis, ForecastChanges, ForecastError, TASKS_MAX,
        TaskForecast,
    };

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_model::forecast::{
        AddedDevice as Extra, ClusterForecast as Forecast, EstimateBasis as Basis, ForecastChanges as Asked,
    };
}

/// The device's identity and its cluster's secret: two small, private files in the data directory.
pub mod identity {
    pub use rc_node_device::identity::{
        BLOBS_DIR, CLUSTER_FILE, IDENTITY_FILE, IdentityError, JoinError, LOG_DIR, LeaveError, cluster, has_cluster,
        join, join_certified, leave, load_or_create, load_or_create_cluster, may_join,
    };
    pub use rc_node_streams::network::device_id;
}

/// Live data of attempts: output, progress and resource use while a task runs. Live data is not part of the task's
/// facts. The device that runs the attempt keeps it in memory and sends copies to the coordinator and to the device
/// that accepted the task, so that whatever they received survives the loss of the first device. Anyone in the cluster
/// can follow it.
pub mod live {
    pub use rc_node_model::log_event::{AttemptProgress, LogEvent};
    pub use rc_node_runner::live::LiveFeeds;

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_model::log_event::AttemptProgress as LiveState;
    #[doc(hidden)]
    pub use rc_node_runner::live::LiveFeeds as Live;
    /// The earlier name of [`LiveFeeds`].
    #[doc(hidden)]
    #[deprecated(since = "0.3.0", note = "use `LiveFeeds`")]
    pub type LiveService = LiveFeeds;
}

/// This device's metrics for Prometheus: counted as things happen, formatted on request.
pub mod metrics {
    pub use rc_node_telemetry::metrics::{DurationBuckets, MetricCounts, MetricsReport, render};

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_telemetry::metrics::DurationBuckets as Buckets;
}

/// Task statistics of a period: counts, success rate and times, by device or by type. Calculated from the records in
/// the cluster; each task is counted by one of the devices that have its record. Memory is bounded, because only sums
/// and histograms are kept.
pub mod stats {
    pub use rc_node_model::stats::histogram::SparseHistogram;
    pub use rc_node_model::stats::report::{StatsAsk, StatsReport};
    pub use rc_node_model::stats::tally::{GroupBy, PeriodCounts, TaskTally};

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_model::stats::histogram::SparseHistogram as Histogram;
    #[doc(hidden)]
    pub use rc_node_model::stats::tally::{GroupBy as By, PeriodCounts as Counts, TaskTally as Tally};
}

/// Configures logging to stderr: short lines for people, or one JSON object per line for programs. Does not decide what
/// is logged.
pub mod telemetry {
    pub use rc_node_config::LogFormat;
    pub use rc_node_telemetry::{init, set_instance_id};

    /// Exports the traces of tasks to an OpenTelemetry collector, if the owner configured one. Uses OTLP over HTTP in JSON,
    /// without additional libraries.
    pub mod otlp {
        pub use rc_node_config::telemetry::{BadCollector, CollectorAddress};
        pub use rc_node_telemetry::otlp::{SpanExporter, TraceSpan};

        // The names of earlier releases.
        #[doc(hidden)]
        pub use rc_node_config::telemetry::CollectorAddress as Collector;
        #[doc(hidden)]
        pub use rc_node_telemetry::otlp::{SpanExporter as Exporter, TraceSpan as Span};
    }
}

/// The trace that a task belongs to (W3C trace context), and the ids of its spans.
pub mod trace {
    pub use rc_node_model::task::trace::{
        BadTraceparent, SpanId, TaskTrace, TraceContext, TraceId, TraceIds, named, split, stamp,
    };

    // The names of earlier releases.
    #[doc(hidden)]
    pub use rc_node_model::task::trace::{TaskTrace as Trace, TraceContext as Traceparent};
}
