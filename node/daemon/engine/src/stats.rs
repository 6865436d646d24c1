//! Task statistics of a period: counts, success rate and times, by device or by type. Calculated from the records in
//! the cluster; each task is counted by one of the devices that have its record. Memory is bounded, because only sums
//! and histograms are kept.
//!
//! Times are by the clocks of the devices that recorded them. *Delay* is the time from submission to the start of the
//! attempt that counts, including earlier attempts and the pauses between them; *run* is the duration of that attempt;
//! *response* is both together, with the attempt's suspensions.

mod ask;
mod exchange;

pub(crate) use exchange::StatsCollector;
pub use exchange::fuzz_decode;
