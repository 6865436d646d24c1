//! The route by which a worker program of the owner offers task types.

use crate::endpoint::routes;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::PathBuf;

routes! {
    /// Offers task types that warm programs on this device run, until this request is closed.
    OFFER_HANDLERS: Owner = POST "/v1/handlers" (; HandlerOffer) -> ();
}

/// The task types of a worker.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct HandlerOffer {
    /// The program for each task type.
    pub handlers: BTreeMap<String, OfferedHandler>,
}

/// A program that runs one task after another, as the manual's page `worker-protocol` describes.
#[derive(Debug, Clone, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct OfferedHandler {
    /// The program and its arguments.
    pub command: Vec<String>,
    /// The time for which an idle process stays, e.g. `5m`.
    pub warm: String,
    /// The absolute paths of the files and directories that the program may read.
    #[serde(default)]
    pub software: Vec<PathBuf>,
    /// The absolute paths of the files and directories that it may also change.
    #[serde(default)]
    pub writable: Vec<PathBuf>,
    /// Environment variables for the program.
    #[serde(default)]
    pub env: BTreeMap<String, String>,
    /// Longest run of one task.
    #[serde(default)]
    pub run_ms_max: Option<u64>,
    /// Limit on the memory of the program.
    #[serde(default)]
    pub memory_bytes_max: Option<u64>,
    /// The latest version of the worker protocol that the program speaks. The default is 1.
    #[serde(default)]
    pub protocol: Option<u32>,
    /// Identifies the handler's code. The default is a hash of `command` and the files that it names.
    #[serde(default)]
    pub fingerprint: Option<String>,
}
