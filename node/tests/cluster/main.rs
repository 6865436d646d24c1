//! Whole nodes in one process on loopback.
#![cfg(test)]

#[cfg(feature = "http")]
mod alerts;
mod blobs;
mod embedder;
mod large_batches;
mod liar;
mod life;
mod rest;
mod schedules;
mod secrets;
mod support;
