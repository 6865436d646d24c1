//! The driver connects the scheduler with the outside world: one task owns the scheduler, feeds it inputs and carries
//! out its effects.
//!
//! `run` is the loop; `inputs` turns events of the network, disk and executor into inputs, and `effects` does the
//! reverse; `requests` and `replies` handle the questions from a [`Handle`]. `report` prepares tasks and the cluster
//! for display. The driver makes no decisions about tasks.

mod alarm;
mod attempts;
mod capacity;
mod certified;
mod device_records;
mod disk;
mod effects;
mod ended_tasks;
mod event_rows;
mod explanation;
pub(crate) mod follow;
mod handle;
mod hosts;
mod inputs;
mod internet;
mod keys;
mod large;
mod leave;
mod long_runs;
mod meter;
mod needs;
mod overdue;
mod peers;
mod placeholders;
pub(crate) mod ports;
mod replies;
mod report;
mod request;
mod requests;
mod run;
mod schedules;
mod stop;
pub(crate) mod stored_output;
mod submit;
mod users;
mod waiters;
mod watch;
mod weak_handle;

pub use crate::model::explanation::{Explanation, Placed};
pub use attempts::ResultBody;
pub(crate) use attempts::with_blobs;
pub(crate) use capacity::{Latest, Owner, PublishedCapacity};
pub(crate) use certified::belongs;
pub(crate) use device_records::DEVICE_CELL;
pub use handle::*;
pub(crate) use hosts::Hosts;
pub(crate) use internet::Internet;
pub(crate) use keys::{CLOCK_CELL, PURGED_CELL, decode_clock, decode_member, decode_purged, decode_record};
pub(crate) use meter::ALERT_CELL;
pub(crate) use needs::read_needs;
pub(crate) use peers::{PEER_CELL, VERSION_CELL, decode_addresses, decode_peer, decode_version};
pub(crate) use run::{Driver, Parts};
pub use schedules::Schedules;
pub(crate) use submit::stage;
pub(crate) use watch::{SampleSignal, Watch, first_capacity, watch as watch_capacity};
