//! Tells people when something in the cluster is wrong, and when that is over.
//!
//! A *trouble* has a key, begins and ends. A *target* is a web address that is told of both. Troubles, targets and the
//! marks of what was told form a small ledger, which all devices but guests store and merge. So any device may raise a
//! trouble, and any may send it. Does not know HTTP connections, the scheduler's state or the disk: a [`NotifyHost`]
//! provides them.

#![forbid(unsafe_code)]

mod address;
mod delivery;
mod devices;
mod exchange;
mod format;
mod inbox;
mod jobs;
mod ledger;
mod notifier;
mod stores;
mod targets;
#[cfg(test)]
mod tests;
mod trouble;

pub use address::OutgoingPost;
pub use devices::{DevicePresence, OfflineWatch, WatchedDevice};
pub use exchange::fuzz_exchange;
pub use inbox::TaskEnd;
pub use jobs::{OutputTail, TaskJob, failure_report};
pub use notifier::{Notifier, NotifyHost};
pub use stores::StoreWatch;
pub use trouble::TroubleReport;
