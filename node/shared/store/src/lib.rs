//! The data on this device's disk: a log of records, and files for large data.

#![forbid(unsafe_code)]

pub mod blobs;
pub mod storage;
