//! Task statistics of a period, as counts and histograms that can be merged.

pub mod histogram;
pub mod report;
pub mod row;
pub mod tally;
