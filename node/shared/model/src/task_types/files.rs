//! Reads and checks the payload of `file_operation`.

use data_encoding::BASE64;
use rc_scheduler::BlobHash;
use serde_json::Value;

use crate::json::payload_fields::{PayloadCheck, PayloadFields, missing};
use crate::task::error::TaskError;

const OPERATIONS: [&str; 11] =
    ["read", "write", "append", "list", "stat", "exists", "mkdir", "copy", "move", "delete", "hash"];
const FIELDS: [&str; 8] = ["operation", "path", "content", "blob", "encoding", "destination", "overwrite", "recursive"];

pub(super) const CHECK: PayloadCheck =
    PayloadCheck { fields: operation_fields, read: |payload| FilePayload::read(payload).map(drop) };

/// The operation, with its own fields.
#[derive(Debug, PartialEq, Eq)]
pub enum FileAction {
    /// Reads a file.
    Read {
        /// Whether the content is returned in base64.
        base64: bool,
    },
    /// Replaces a file.
    Write(FileContent),
    /// Adds to the end of a file.
    Append(FileContent),
    /// Lists a directory.
    List,
    /// Returns the metadata of a path.
    Stat,
    /// Returns whether a path exists.
    Exists,
    /// Creates a directory.
    Mkdir {
        /// Whether missing parents are created, too.
        recursive: bool,
    },
    /// Copies a file.
    Copy {
        /// The destination.
        to: String,
        /// Whether an existing destination is replaced.
        overwrite: bool,
    },
    /// Moves a file or a directory.
    Move {
        /// The destination.
        to: String,
        /// Whether an existing destination is replaced.
        overwrite: bool,
    },
    /// Deletes a file or a directory.
    Delete {
        /// Whether a directory is deleted with its content.
        recursive: bool,
    },
    /// Returns the hash of a file.
    Hash,
}

/// Content to write.
#[derive(Debug, PartialEq, Eq)]
pub enum FileContent {
    /// Given in the payload.
    Bytes(Vec<u8>),
    /// Stored as a blob.
    Blob(BlobHash),
}

/// A checked payload.
#[derive(Debug, PartialEq, Eq)]
pub struct FilePayload {
    /// The operation.
    pub operation: FileAction,
    /// The file or directory that the operation acts on.
    pub path: String,
}

impl FilePayload {
    /// Reads and checks a payload.
    ///
    /// # Errors
    /// The message names the field that is wrong.
    pub fn read(payload: &Value) -> Result<Self, TaskError> {
        let fields = PayloadFields::new(payload, &FIELDS)?;
        let name = fields.string("operation")?.ok_or_else(|| missing("operation"))?;
        // Rejects fields of other operations: `recursive` on a read is a mistake.
        PayloadFields::new(payload, operation_fields(payload))?;

        let flag = |name| fields.boolean(name).map(Option::unwrap_or_default);
        let to = || fields.string("destination")?.map(str::to_owned).ok_or_else(|| missing("destination"));
        let operation = match name {
            "read" => FileAction::Read { base64: base64(&fields)? },
            "write" => FileAction::Write(content(&fields)?),
            "append" => FileAction::Append(content(&fields)?),
            "list" => FileAction::List,
            "stat" => FileAction::Stat,
            "exists" => FileAction::Exists,
            "mkdir" => FileAction::Mkdir { recursive: flag("recursive")? },
            "copy" => FileAction::Copy { to: to()?, overwrite: flag("overwrite")? },
            "move" => FileAction::Move { to: to()?, overwrite: flag("overwrite")? },
            "delete" => FileAction::Delete { recursive: flag("recursive")? },
            "hash" => FileAction::Hash,
            _ => return Err(TaskError::invalid(format!("`operation` must be one of {}", OPERATIONS.join(", ")))),
        };

        let path = fields.string("path")?.ok_or_else(|| missing("path"))?;
        Ok(Self { operation, path: path.to_owned() })
    }
}

/// The fields of the payload's operation; those of all operations if it names none.
fn operation_fields(payload: &Value) -> &'static [&'static str] {
    match payload["operation"].as_str() {
        Some("read") => &["operation", "path", "encoding"],
        Some("write" | "append") => &["operation", "path", "content", "blob", "encoding"],
        Some("mkdir" | "delete") => &["operation", "path", "recursive"],
        Some("copy" | "move") => &["operation", "path", "destination", "overwrite"],
        Some(name) if OPERATIONS.contains(&name) => &["operation", "path"],
        _ => &FIELDS,
    }
}

fn base64(fields: &PayloadFields<'_>) -> Result<bool, TaskError> {
    match fields.string("encoding")? {
        None | Some("utf-8") => Ok(false),
        Some("base64") => Ok(true),
        Some(_) => Err(TaskError::invalid("`encoding` must be utf-8 or base64")),
    }
}

fn content(fields: &PayloadFields<'_>) -> Result<FileContent, TaskError> {
    let base64 = base64(fields)?;
    match (fields.string("content")?, fields.string("blob")?) {
        (Some(_), Some(_)) => Err(TaskError::invalid("give `content` or `blob`, not both")),
        (None, None) => Err(missing("content")),
        (Some(text), None) if base64 => {
            let bytes = BASE64.decode(text.as_bytes());
            bytes.map(FileContent::Bytes).map_err(|e| TaskError::invalid(format!("`content` is not base64: {e}")))
        }
        (Some(text), None) => Ok(FileContent::Bytes(text.as_bytes().to_vec())),
        (None, Some(hash)) => {
            let hash = hash.parse().map_err(|_| TaskError::invalid("`blob` must be the hash of a blob"))?;
            Ok(FileContent::Blob(hash))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn refusals_name_what_is_wrong() {
        let cases = [
            (json!({"path": "a"}), "`operation` is missing"),
            (json!({"operation": "read"}), "`path` is missing"),
            (json!({"operation": "chmod", "path": "a"}), "`operation` must be one of read, write"),
            (json!({"operation": "read", "path": "a", "recursive": true}), "unknown payload field `recursive`"),
            (json!({"operation": "write", "path": "a"}), "`content` is missing"),
            (json!({"operation": "write", "path": "a", "content": "x", "blob": "y"}), "not both"),
            (json!({"operation": "write", "path": "a", "blob": "y"}), "`blob` must be the hash"),
            (json!({"operation": "write", "path": "a", "content": "!", "encoding": "base64"}), "not base64"),
            (json!({"operation": "read", "path": "a", "encoding": "latin1"}), "`encoding` must be"),
            (json!({"operation": "copy", "path": "a"}), "`destination` is missing"),
            (json!({"operation": "read", "path": 7}), "`path` must be a string"),
        ];
        for (payload, expected) in cases {
            let error = FilePayload::read(&payload).unwrap_err();
            assert!(error.message.contains(expected), "{expected}: {}", error.message);
        }
    }
}
