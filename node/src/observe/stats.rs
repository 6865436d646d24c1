//! Task statistics of a period: counts, success rate and times, by device or by type. Calculated from the records in
//! the cluster; each task is counted by one of the devices that have its record. Memory is bounded, because only sums
//! and histograms are kept.
//!
//! Times are by the clocks of the devices that recorded them. *Delay* is the time from submission to the start of the
//! attempt that counts, including earlier attempts and the pauses between them; *run* is the duration of that attempt;
//! *response* is both together.

mod ask;
mod exchange;
mod histogram;
mod report;
mod row;
mod tally;

pub(crate) use exchange::{EndedTasks, StatsCollector, fuzz_decode};
pub use histogram::SparseHistogram;
pub use report::{StatsAsk, StatsReport};
pub(crate) use row::{EndedPart, EndedRow};
pub use tally::{GroupBy, PeriodCounts, TaskTally};

// The names of earlier releases.
pub use self::{GroupBy as By, PeriodCounts as Counts, SparseHistogram as Histogram, TaskTally as Tally};
