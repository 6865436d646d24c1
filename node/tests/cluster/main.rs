//! Whole nodes in one process on loopback.
#![cfg(test)]

#[cfg(feature = "http")]
mod alerts;
mod blobs;
mod embedder;
#[path = "../../../tests/rig/eventually.rs"]
mod eventually;
mod large_batches;
mod liar;
mod life;
#[path = "../../../tests/rig/own_process.rs"]
mod own_process;
mod rest;
mod schedules;
mod secrets;
mod support;
