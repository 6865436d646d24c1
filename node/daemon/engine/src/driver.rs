//! The driver connects the scheduler with the outside world: one task owns the scheduler, feeds it inputs and carries
//! out its effects. It makes no decisions about tasks.
//!
//! `state` lists the parts of the driver. Four modules connect the parts, and each uses only the modules below it:
//!
//! - `run` is the event loop.
//! - `requests` handles the requests of a [`NodeHandle`].
//! - `inputs` handles the events of the network, the disk and the executor.
//! - `effects` carries out the scheduler's effects.
//!
//! `queries` has the queries of a [`NodeHandle`], and `report` prepares tasks and the cluster for display.

mod alarm;
pub(crate) mod answer;
pub(crate) mod attempt_phases;
pub(crate) mod attempt_settings;
mod attempt_variables;
pub(crate) mod attempts;
pub(crate) mod blob_replicas;
pub(crate) mod blob_staging;
mod boot_summary;
mod capacity;
mod device_records;
pub(crate) mod disk;
mod early_start;
mod effects;
mod ended_tasks;
mod event_rows;
mod fetch_ahead;
pub(crate) mod follow;
pub(crate) mod handle;
mod hosts;
mod inline_files;
mod inputs;
mod internet;
pub(crate) mod keys;
mod links;
mod listed_blobs;
mod local_attempts;
pub(crate) mod log_fields;
mod long_runs;
pub(crate) mod needs;
mod overdue;
mod own_capacity;
mod peers;
mod pending;
pub(crate) mod placeholders;
pub(crate) mod ports;
pub(crate) mod private_output;
mod queries;
pub(crate) mod report;
pub(crate) mod request;
mod requests;
pub(crate) mod restart_drain;
mod run;
mod shutdown;
pub(crate) mod state;
mod status;
pub(crate) mod stored_output;
pub(crate) mod submit;
mod suspensions;
pub(crate) mod system_tasks;
pub(crate) mod task_blobs;
pub(crate) mod task_data;
mod task_index;
mod task_news;
mod telemetry;
mod timed_scheduler;
mod waiters;
mod waits;
mod watch;
pub(crate) mod weak_handle;

pub use crate::schedules::driver::LocalSchedules;
pub use attempts::ResultBody;
pub use attempts::with_blobs;
pub(crate) use blob_staging::BlobStaging;
pub(crate) use boot_summary::BootSummary;
pub(crate) use capacity::{GrantedOffer, LatestSample, OwnerSettings, PublishedCapacity};
pub(crate) use device_records::DEVICE_CELL;
pub(crate) use disk::DiskWriter;
pub use handle::NodeHandle;
pub(crate) use hosts::MemberAddresses;
pub use inline_files::store_inline_files;
pub(crate) use internet::InternetProbe;
pub(crate) use keys::{CLOCK_CELL, PURGED_CELL, decode_clock, decode_member, decode_purged, decode_record};
pub(crate) use links::PeerLinks;
pub(crate) use local_attempts::LocalAttempts;
pub(crate) use needs::read_needs;
pub(crate) use own_capacity::OwnCapacity;
pub(crate) use peers::{PEER_CELL, PeerDirectory, VERSION_CELL, decode_addresses, decode_peer, decode_version};
pub use pending::AcceptedTasks;
pub(crate) use pending::PendingRequests;
pub use queries::BatchList;
pub(crate) use run::{DriverLoop, EventSources};
pub(crate) use shutdown::ShutdownState;
pub(crate) use state::Driver;
pub(crate) use submit::stage;
pub(crate) use task_index::TaskIndex;
pub(crate) use telemetry::DriverTelemetry;
pub(crate) use timed_scheduler::TimedScheduler;
pub(crate) use watch::{
    CapacityUpdate, GrantChange, SampleSignal, SamplingTask, first_capacity, watch as watch_capacity,
};
