//! The progress of transfers in requests and answers.

use rc_node_base::blobs::{ARRIVAL_BLOBS_MAX, BlobArrival};
use rc_scheduler::BlobHash;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Asks how much of some blobs has arrived.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct ArrivalQuery {
    /// The hashes, separated by commas; at most 256. The root of a directory stands for all of it.
    pub blobs: String,
    /// The id of the device. By default this one, unless it has the blobs and is sending them: then the receiver that
    /// is furthest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device_id: Option<String>,
}

impl ArrivalQuery {
    /// Asks for the blobs whose hashes are strings in a JSON text, such as a request or a payload of any type.
    #[must_use]
    pub fn of_json(json: &[u8], device_id: Option<String>) -> Self {
        let texts = json.split(|byte| *byte == b'"').filter_map(|text| std::str::from_utf8(text).ok());
        let with_next = texts.clone().zip(texts.skip(1)).filter(|(text, _)| text.parse::<BlobHash>().is_ok());
        // Only inline files have their hash as a key, and they are no blobs.
        let (keys, values): (Vec<_>, Vec<_>) = with_next.partition(|(_, next)| next.starts_with(':'));
        let mut hashes: BTreeSet<_> = values.into_iter().map(|(hash, _)| hash).collect();
        keys.into_iter().for_each(|(hash, _)| _ = hashes.remove(hash));
        Self::of_blobs(hashes, device_id)
    }

    /// Asks for these blobs.
    #[must_use]
    pub fn of_blobs<'a>(hashes: impl IntoIterator<Item = &'a str>, device_id: Option<String>) -> Self {
        Self { blobs: Vec::from_iter(hashes.into_iter().take(ARRIVAL_BLOBS_MAX)).join(","), device_id }
    }
}

/// The part of some blobs that a device has.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct ArrivalView {
    /// The device's name; `null` for this one.
    pub device: Option<String>,
    /// Its id; `null` for this one.
    pub device_id: Option<String>,
    /// The bytes that it has.
    pub bytes_done: u64,
    /// The length of all of them, as far as it is known.
    pub bytes: u64,
    /// Whether it has all of them.
    pub is_complete: bool,
}

impl ArrivalView {
    /// `peer` is the name and the id of the device, unless it is this one.
    #[must_use]
    pub fn new(peer: Option<(String, String)>, arrival: BlobArrival) -> Self {
        let (device, device_id) = peer.unzip();
        let BlobArrival { bytes_done, bytes, is_complete, .. } = arrival;
        Self { device, device_id, bytes_done, bytes, is_complete }
    }
}
