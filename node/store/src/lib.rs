//! The data on this device's disk: a log of records, and files for large data.

#![forbid(unsafe_code)]

pub mod blobs;
#[cfg(test)]
#[path = "../../../tests/rig/eventually.rs"]
mod eventually;
pub mod storage;
