//! `file_operation`: reads and changes files in the directories that the owner of the device allows.
//!
//! Paths are resolved one component at a time from an open directory (`cap-std`), so neither `..` nor a symbolic link
//! leads out, even if the tree changes meanwhile. Only regular files with a single name are opened: reading a pipe may
//! never end, a device is not a file, and a second hard link may belong to a file outside. `write` and `copy` are
//! atomic.

mod operations;
mod roots;

pub use roots::{FileRoots, RootsError};

use std::sync::Arc;

use async_trait::async_trait;
use serde_json::{Value, json};

use super::DeviceFault;
use operations::FileReadResult;
use rc_node_handler::{TaskContext, TaskHandler, TaskPermission};
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::files::{FileAction, FileContent, FilePayload};
use rc_node_sandbox::own_paths::PathUse;
use roots::{ResolvedPath, failed};

/// Longest file whose content is part of the result, bytes; a longer one becomes a blob.
const CONTENT_BYTES_MAX: u64 = 1 << 20;

/// The handler of `file_operation`.
pub struct FileOperation {
    roots: Arc<FileRoots>,
}

impl FileOperation {
    /// A handler for files below `roots`.
    pub fn new(roots: Arc<FileRoots>) -> Self {
        Self { roots }
    }
}

#[async_trait]
impl TaskHandler for FileOperation {
    fn task_type(&self) -> &str {
        "file_operation"
    }

    fn permissions(&self) -> &[TaskPermission] {
        &[TaskPermission::ReadFiles, TaskPermission::WriteFiles]
    }

    // Not inline: disk access may block.

    async fn execute(&self, ctx: TaskContext, payload: Value) -> Result<Value, TaskError> {
        let FilePayload { operation, path } = FilePayload::read(&payload)?;
        let asked = &ctx.limits().sandbox;
        if asked.allow_filesystem == Some(false) {
            let message = "file_operation needs files, but the task's sandbox sets allow_filesystem to false";
            return Err(TaskError::new(ErrorClass::PermissionDenied, message));
        }

        // Other owners allow other directories.
        ctx.set_device_fault(Some(DeviceFault::Unable));
        let narrowed =
            (!asked.allowed_paths.is_empty()).then(|| self.roots.narrowed(&asked.allowed_paths)).transpose()?;
        let roots = narrowed.as_ref().unwrap_or(&self.roots);
        let usage = match operation {
            FileAction::Read { .. }
            | FileAction::List
            | FileAction::Stat
            | FileAction::Exists
            | FileAction::Copy { .. }
            | FileAction::Hash => PathUse::Read,
            FileAction::Mkdir { .. } => PathUse::Write,
            FileAction::Write(_) | FileAction::Append(_) | FileAction::Move { .. } | FileAction::Delete { .. } => {
                PathUse::Replace
            }
        };

        let place = roots.place(&path, usage)?;
        if let FileAction::Copy { to, .. } | FileAction::Move { to, .. } = &operation {
            roots.place(to, PathUse::Replace)?;
        }

        ctx.set_device_fault(None);
        let done = match operation {
            FileAction::Read { base64 } => return read(&ctx, &place, &path, base64).await,
            FileAction::Write(content) => {
                let content = ready(&ctx, content).await?;
                operations::write(&place, &mut content.open()?.0, &ctx)
            }
            FileAction::Append(content) => {
                let content = ready(&ctx, content).await?;
                let (mut source, bytes) = content.open()?;
                operations::append(&place, &mut source, bytes, &ctx)
            }
            FileAction::List => operations::list(&place),
            FileAction::Stat => operations::stat(&place),
            FileAction::Exists => operations::exists(&place),
            FileAction::Mkdir { recursive } => operations::mkdir(&place, recursive),
            FileAction::Copy { to, overwrite } => {
                operations::copy(&place, &roots.place(&to, PathUse::Replace)?, overwrite, &ctx)
                    .map(|done| with(done, &to))
            }
            FileAction::Move { to, overwrite } => {
                operations::rename(&place, &roots.place(&to, PathUse::Replace)?, overwrite, &ctx)
                    .map(|done| with(done, &to))
            }
            FileAction::Delete { recursive } => operations::delete(&place, recursive),
            FileAction::Hash => operations::hash(&place, &ctx),
        };

        let mut done = done.map_err(|error| failed(&path, &error))?;
        done["path"] = path.into();
        Ok(done)
    }
}

/// Content to write: bytes, or the file of a blob.
enum WriteSource {
    Bytes(Vec<u8>),
    File(std::path::PathBuf),
}

impl WriteSource {
    /// The content and its length.
    fn open(&self) -> Result<(Box<dyn std::io::Read + '_>, u64), TaskError> {
        let open = |path| {
            let file = std::fs::File::open(path)?;
            let bytes = file.metadata()?.len();
            Ok((Box::new(file) as Box<dyn std::io::Read>, bytes))
        };
        match self {
            Self::Bytes(bytes) => Ok((Box::new(bytes.as_slice()), bytes.len() as u64)),
            Self::File(path) => open(path).map_err(|error: std::io::Error| failed("the blob", &error)),
        }
    }
}

fn with(mut done: Value, destination: &str) -> Value {
    done["destination"] = destination.into();
    done
}

/// Fetches the content to write.
async fn ready(ctx: &TaskContext, content: FileContent) -> Result<WriteSource, TaskError> {
    match content {
        FileContent::Bytes(bytes) => Ok(WriteSource::Bytes(bytes)),
        FileContent::Blob(hash) => ctx.blob(hash).await.map(WriteSource::File),
    }
}

async fn read(ctx: &TaskContext, place: &ResolvedPath, path: &str, base64: bool) -> Result<Value, TaskError> {
    let bytes_max = ctx.limits().file_bytes_max;
    let read = operations::read(place, CONTENT_BYTES_MAX, bytes_max, base64).map_err(|e| failed(path, &e))?;
    match read {
        FileReadResult::Content { content, size, hash } => {
            Ok(json!({"path": path, "content": content, "size": size, "hash": hash}))
        }
        FileReadResult::Large { file, size } => {
            // Reads no further than the size seen above, or a file that keeps growing would never end.
            let file = tokio::io::AsyncReadExt::take(tokio::fs::File::from_std(file), size);
            let blob = ctx.put_blob(file).await?;
            let hash = blob.hash.to_string();
            Ok(json!({"path": path, "content": null, "size": blob.bytes, "hash": hash, "blob": hash}))
        }
    }
}

#[cfg(test)]
mod tests;
