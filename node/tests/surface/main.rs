//! The API and the command line with a fake node: every bad input gets a clear error, every error its exit code, and
//! the node keeps working. Knows nothing of scheduling.

mod api;
mod batches;
mod cli;
mod encodings;
mod ends;
mod events;
mod fake;
mod help;
mod hostile;
mod metrics;
mod page;
mod reasons;
mod stats;
mod texts;
mod wrong_types;
