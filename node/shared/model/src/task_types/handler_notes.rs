//! The notes in a device's record about the owner's task types: the version of each handler, and the workers that have
//! stopped.

use rc_scheduler::Capacity;
use std::collections::BTreeMap;

/// Longest fingerprint, bytes.
pub const FINGERPRINT_BYTES_MAX: usize = 64;
/// Most fingerprints in a record, which has room for 256 notes of all kinds.
pub const FINGERPRINTS_MAX: usize = 64;
/// Most task types of stopped workers in a record.
pub const STOPPED_TYPES_MAX: usize = 64;

const FINGERPRINT_PREFIX: &str = "handler:";
const STOPPED_PREFIX: &str = "stopped-worker:";

/// Whether a text can be shown and published as a fingerprint.
#[must_use]
pub fn is_fingerprint(text: &str) -> bool {
    let is_printable = text.bytes().all(|byte| byte.is_ascii_graphic() || byte == b' ');
    is_printable && (1..=FINGERPRINT_BYTES_MAX).contains(&text.len())
}

/// The name of the note with the fingerprint of a handler.
#[must_use]
pub fn fingerprint_note(task_type: &str) -> String {
    format!("{FINGERPRINT_PREFIX}{task_type}")
}

/// The name of the note which says that the worker of a task type has stopped.
#[must_use]
pub fn stopped_note(task_type: &str) -> String {
    format!("{STOPPED_PREFIX}{task_type}")
}

/// The fingerprints of a device's handlers, by task type.
#[must_use]
pub fn fingerprints(device: &Capacity) -> BTreeMap<String, String> {
    let valid = device.notes.iter().filter(|(_, text)| is_fingerprint(text));
    valid.filter_map(|(name, text)| Some((name.strip_prefix(FINGERPRINT_PREFIX)?.to_owned(), text.clone()))).collect()
}
