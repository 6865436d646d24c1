//! The state of the rules, saved over a restart: a device that spares its battery until it reaches 60 % must continue
//! to do so after a restart at 45 %. Without a valid file the rules start afresh.

use crate::identity::{read_private, write_private};
use serde::{Deserialize, Serialize};
use std::io;
use std::path::Path;

const FILE: &str = "policy-state.json";
const FILE_BYTES_MAX: u64 = 4 * 1024;

/// The rules that block until a value has recovered, each with the limit it was judged by.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LatchedRules {
    /// The battery was below this limit, in percent.
    pub(super) battery_below: Option<u8>,
    /// The charger was too weak.
    pub(super) charge_falls: bool,
    /// The temperature was above this limit, in °C.
    pub(super) hotter_than: Option<u8>,
}

impl LatchedRules {
    /// Reads the saved state; the default if there is none.
    pub(super) fn read(data_dir: &Path) -> Self {
        let path = data_dir.join(FILE);
        let read = read_private(&path, FILE_BYTES_MAX);
        let parse = |bytes: Vec<u8>| serde_json::from_slice(&bytes).map_err(io::Error::other);
        read.and_then(|bytes| bytes.map(parse).transpose()).map(Option::unwrap_or_default).unwrap_or_else(|error| {
            tracing::warn!(path = %path.display(), %error, "cannot read the saved policy state; ignoring it");
            Self::default()
        })
    }

    /// Saves the state.
    pub(super) fn write(&self, data_dir: &Path) -> io::Result<()> {
        write_private(&data_dir.join(FILE), &serde_json::to_vec(self).map_err(io::Error::other)?)
    }
}
