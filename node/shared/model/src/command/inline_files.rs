//! Small files that travel inside the payload and the result of a command, in place of blobs.
//!
//! Entries of `in` and `files` name their content by its hash either way. A table beside them holds the content of some
//! hashes, so a reader that takes the table out and stores it as blobs has the usual payload or result.

use crate::api::InvalidRequest;
use crate::command::payload::CommandPayload;
use data_encoding::BASE64;
use rc_node_base::text::mentions;
use rc_scheduler::BlobHash;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};
use std::collections::BTreeMap;

/// Most bytes of files in a payload, and in a result. As base64 they leave a third of a fact for everything else.
pub const INLINE_BYTES_MAX: u64 = 32 * 1024;
/// The table's field in a payload.
pub const INPUTS_FIELD: &str = "inline";
/// The table's field in a result.
pub const OUTPUTS_FIELD: &str = "files_inline";

/// The content of small files in base64, by hash.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct InlineFiles(BTreeMap<String, String>);

/// The hash that this content has as a blob.
pub(crate) fn hash_of(content: &[u8]) -> BlobHash {
    BlobHash(*blake3::hash(content).as_bytes())
}

/// Decodes the content of a hash; `None` if it is not base64 or has another hash.
pub(crate) fn decoded(hash: &str, base64: &str) -> Option<(BlobHash, Vec<u8>)> {
    let hash = hash.parse().ok()?;
    let content = BASE64.decode(base64.as_bytes()).ok()?;
    (hash_of(&content) == hash).then_some((hash, content))
}

impl InlineFiles {
    /// Whether the table has no files.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the table has an entry for this hash.
    pub fn contains(&self, hash: &str) -> bool {
        self.0.contains_key(hash)
    }

    /// Adds a file, and returns its hash.
    pub fn add(&mut self, content: &[u8]) -> BlobHash {
        let hash = hash_of(content);
        self.0.insert(hash.to_string(), BASE64.encode(content));
        hash
    }

    /// The content with this hash; `None` if the table lacks it or has something else in its place.
    pub fn get(&self, hash: &str) -> Option<Vec<u8>> {
        decoded(hash, self.0.get(hash)?).map(|(_, content)| content)
    }

    /// Each file with its hash, except those whose content has another hash.
    pub fn contents(&self) -> impl Iterator<Item = (BlobHash, Vec<u8>)> {
        self.0.iter().filter_map(|(hash, base64)| decoded(hash, base64))
    }

    /// The hashes in the table.
    pub fn hashes(&self) -> impl Iterator<Item = BlobHash> {
        self.0.keys().filter_map(|hash| hash.parse().ok())
    }

    /// Splits a JSON object into the table in `field` and all other fields; `None` if it has no such table.
    pub fn split(object: &[u8], field: &str) -> Option<(Self, Box<RawValue>)> {
        if !mentions(object, field.as_bytes()) {
            return None;
        }
        let mut fields: BTreeMap<String, &RawValue> = serde_json::from_slice(object).ok()?;
        let table = serde_json::from_str(fields.remove(field)?.get()).ok()?;
        Some((table, to_raw_value(&fields).ok()?))
    }
}

/// Moves the `base64` of entries of a command's `in` into the table, and gives them their `blob`: few clients can
/// compute the hash. `None` if no entry has one.
///
/// # Errors
/// The content is not base64, or the entry has a hash already.
pub(crate) fn with_table(task_type: &str, payload: &RawValue) -> Result<Option<Box<RawValue>>, InvalidRequest> {
    let read = || {
        let fields: BTreeMap<String, &RawValue> = serde_json::from_str(payload.get()).ok()?;
        let entries: Vec<Value> = serde_json::from_str(fields.get("in")?.get()).ok()?;
        let table = fields.get(INPUTS_FIELD).map_or(Ok(None), |table| serde_json::from_str(table.get())).ok()?;
        entries.iter().any(|entry| entry.get("base64").is_some()).then_some((fields, entries, table))
    };

    let may_have = task_type == CommandPayload::TASK_TYPE && mentions(payload.get().as_bytes(), b"\"base64\"");
    let Some((fields, mut entries, table)) = may_have.then(read).flatten() else { return Ok(None) };
    let mut table: InlineFiles = Option::unwrap_or_default(table);
    for entry in entries.iter_mut().filter_map(Value::as_object_mut) {
        let Some(base64) = entry.remove("base64") else { continue };
        let wrong = |why| InvalidRequest::new("payload", format!("`in`: {why}"));
        let content = base64.as_str().and_then(|text| BASE64.decode(text.as_bytes()).ok());
        let hash = table.add(&content.ok_or_else(|| wrong("`base64` must be base64, with padding and in one line"))?);
        if entry.insert("blob".to_owned(), hash.to_string().into()).is_some() {
            return Err(wrong("give `blob` or `base64`, not both"));
        }
    }

    let written = || {
        let entries = to_raw_value(&entries)?;
        let table = to_raw_value(&table)?;
        let mut fields = fields.clone();
        fields.extend([("in".to_owned(), &*entries), (INPUTS_FIELD.to_owned(), &*table)]);
        to_raw_value(&fields)
    };
    Ok(written().ok())
}

/// The room for files inside a command's task.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct InlineRoom {
    /// The bytes of files that a payload should carry at most. If it is 0, set neither `inline` nor `inline_out`.
    pub bytes: u64,
}

impl InlineRoom {
    /// All the room that a task has.
    pub const WHOLE: Self = Self { bytes: INLINE_BYTES_MAX };
}

/// Collects the files that go inside the payload of one command. The default takes none.
#[derive(Debug, Default)]
pub struct InlineInputs {
    files: InlineFiles,
    /// The bytes that still fit; `None` if the task must not have anything inline.
    left: Option<u64>,
}

impl InlineInputs {
    /// Starts without files.
    pub fn new(room: InlineRoom) -> Self {
        Self { files: InlineFiles::default(), left: Some(room.bytes).filter(|bytes| *bytes > 0) }
    }

    /// Leaves room for other content of the payload.
    pub fn reserve(&mut self, bytes: u64) {
        self.left = self.left.map(|left| left.saturating_sub(bytes));
    }

    /// Whether there is room for content of this length.
    pub fn fits(&self, bytes: u64) -> bool {
        self.left.is_some_and(|left| bytes <= left)
    }

    /// Takes this content and returns its hash; `None` if it does not fit, and has to be a blob.
    pub fn add(&mut self, content: &[u8]) -> Option<String> {
        self.fits(content.len() as u64).then(|| {
            self.reserve(content.len() as u64);
            self.files.add(content).to_string()
        })
    }

    /// Adds the files to a payload that has its `out`. With `results`, small files also come back inside the result:
    /// for a client that waits for the result, and asks for it with `Prefer: inline`.
    pub fn apply(&self, payload: &mut CommandPayload<'_>, results: bool) {
        if !self.files.is_empty() {
            let mut table = std::mem::take(&mut payload.inline).read().unwrap_or_default();
            table.0.extend(self.files.0.clone());
            payload.inline.set(table);
        }
        if results && self.left.is_some() && !payload.out.is_unset() {
            payload.inline_out.set(true);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_go_inline_until_the_room_is_used() {
        let mut inputs = InlineInputs::new(InlineRoom { bytes: 5 });
        let taken = [&b"abc"[..], b"def", b"gh", b""].map(|content| inputs.add(content));
        assert_eq!(taken.each_ref().map(Option::is_some), [true, false, true, true]);
        assert_eq!(inputs.files.get(taken[2].as_ref().unwrap()).unwrap(), b"gh");
        let mut payload = CommandPayload::default();
        payload.out.set(Vec::new());
        let mut none = InlineInputs::new(InlineRoom::default());
        assert_eq!(none.add(b""), None);
        none.apply(&mut payload, true);
        assert_eq!(payload.encode().get(), r#"{"out":[]}"#);
        inputs.apply(&mut payload, true);
        let (table, rest) = InlineFiles::split(payload.encode().get().as_bytes(), INPUTS_FIELD).unwrap();
        assert_eq!((table, rest.get()), (inputs.files, r#"{"inline_out":true,"out":[]}"#));
    }

    #[test]
    fn content_in_an_entry_moves_to_the_table() {
        let moved = |json: &str| with_table("command", &RawValue::from_string(json.to_owned()).unwrap());
        let given = r#"{"timeout":1.50,"in":["{{x}}",{"base64":"YWJj"}]}"#;
        let hash = hash_of(b"abc");
        let expected =
            format!(r#"{{"in":["{{{{x}}}}",{{"blob":"{hash}"}}],"inline":{{"{hash}":"YWJj"}},"timeout":1.50}}"#);
        assert_eq!(moved(given).unwrap().unwrap().get(), expected);
        assert!(moved(r#"{"argv":["base64"],"in":[{"blob":"b"}]}"#).unwrap().is_none());
        for (entry, why) in [(r#"{"base64":"YQ"}"#, "padding"), (r#"{"base64":"","blob":""}"#, "not both")] {
            assert!(moved(&format!(r#"{{"in":[{entry}]}}"#)).unwrap_err().to_string().contains(why));
        }
    }

    #[test]
    fn content_with_another_hash_is_not_returned() {
        let hash = hash_of(b"abc").to_string();
        let table = |base64: &str| InlineFiles([(hash.clone(), base64.to_owned())].into()).get(&hash);
        assert_eq!([table("YWJj"), table("YWJk"), table("!")], [Some(b"abc".to_vec()), None, None]);
    }
}
