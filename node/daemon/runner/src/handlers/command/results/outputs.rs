//! Stores the files that a command leaves as blobs: up to [`SINGLE_FILES_MAX`] one by one, so that other tasks can use
//! them, and all others together in an archive. Small ones go inside the result instead, if the payload asks for that.

use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rc_scheduler::{BlobRef, PAYLOAD_BYTES_MAX};
use serde_json::json;

use rc_node_base::archive::{self, ArchiveEntry};
use rc_node_base::file_details::{FileDetails, SINGLE_FILES_MAX};
use rc_node_base::windows_names::path_bytes;
use rc_node_handler::TaskContext;
use rc_node_model::command::inline_files::INLINE_BYTES_MAX;
use rc_node_model::command::payload::CommandFile;
use rc_node_model::command::result::{CommandResult, ResultArchive};
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_sandbox::directory::FileStatus;

use super::search::{OutputRoot, search};
use crate::handlers::command::inputs::files::WorkDirSnapshot;

/// Size of the buffer between reading files and storing the archive.
const PIPE_BYTES: usize = 256 * 1024;
/// A shorter file is copied in less time than its syncs take.
const LINKED_BYTES_MIN: u64 = 256 * 1024;

/// If a result that may have files inside has more small ones than this, and they do not fit, they go into the archive.
const UNPACKED_MAX: usize = 8;
const PACKED_BYTES_MAX: u64 = 256 * 1024;

/// Most bytes that the entries of one file add to a result besides its path and content, and that an outcome has
/// besides the result.
const ENTRY_BYTES: usize = 320;
const OUTCOME_BYTES: usize = 2048;

/// The bytes of files that fit into the fact with this result, which is going to get `details` and these `files`.
fn inline_room(result: &CommandResult, details: &serde_json::Value, files: &[PathBuf]) -> u64 {
    // An outcome has the output twice as text, and once as base64 if it is not text.
    let output = 4 * json!(result.output).to_string().len();
    let entries: usize = files.iter().map(|path| json!(path.to_str()).to_string().len() + ENTRY_BYTES).sum();
    let left = PAYLOAD_BYTES_MAX.saturating_sub(OUTCOME_BYTES + output + entries + details.to_string().len());
    INLINE_BYTES_MAX.min(left as u64 / 4 * 3)
}

/// Stores the files that match `globs`, and adds them and their details to the result. Inputs that are unchanged are
/// blobs already.
pub(crate) async fn store_outputs(
    ctx: &TaskContext,
    inputs: Arc<WorkDirSnapshot>,
    globs: Vec<String>,
    is_inline: bool,
    whole_result: &mut CommandResult,
) -> Result<(), TaskError> {
    let is_asked = !globs.is_empty();
    let searched = tokio::task::spawn_blocking(move || search(&inputs, &globs).map(|found| (inputs, found)));
    let (inputs, (root, mut search)) = match searched.await.map_err(io::Error::other).flatten() {
        Err(_) if !is_asked => return Ok(()),
        searched => searched.map_err(|error| unread(&error))?,
    };
    if !is_asked {
        whole_result.files.details = Some(search.details);
        return Ok(());
    }

    let is_all = search.details.left.is_empty() && search.skipped.is_empty() && search.limit.is_none();
    let is_last_use =
        is_all && search.details.visible_outside().next().is_none() && whole_result.output.return_code == Some(0);
    let (single, packed) = divide(search.files, is_inline, |path| small_new_bytes(&root, &inputs, path));
    // Guests can read every record.
    let is_private = ctx.settings().scope.is_private;
    let mut room = (is_inline && !is_private)
        .then(|| inline_room(whole_result, &json!((&search.details, &search.skipped, &search.withheld)), &single));
    // A directory that is kept or used again needs its files as they are, and another user could still change them.
    let may_link =
        cfg!(unix) && is_last_use && !inputs.is_reused && inputs.cache_dirs.is_empty() && inputs.user.is_none();

    let result = &mut whole_result.files;
    let mut files = Vec::new();
    for path in single {
        let (file, status) = root.open(&inputs, &path).map_err(|error| unread(&error))?;
        check_complete(ctx, &path, &status).map_err(|error| unread(&error))?;
        let given = inputs.files.get(&path).and_then(|copied| copied.blob.filter(|_| copied.is_unchanged(&status)));
        let bytes = status.bytes;
        let blob = if let Some(blob) = given {
            ctx.leave_blob(blob)?
        } else if let Some(left) = room.and_then(|room| room.checked_sub(bytes)) {
            room = Some(left);
            let mut content = Vec::with_capacity(usize::try_from(bytes).unwrap_or(0));
            file.take(bytes).read_to_end(&mut content).map_err(|error| unread(&error))?;
            BlobRef { hash: result.inline.add(&content), bytes: content.len() as u64 }
        } else if may_link && let Some(blob) = link_output(ctx, inputs.dirs.work.join(&path), status).await {
            ctx.leave_blob(blob)?
        } else {
            ctx.put_blob(tokio::fs::File::from_std(file)).await?
        };

        let mode = inputs.file_mode(&path, &status);
        let modified_ns = Some(status.modified_ns);
        files.push(CommandFile {
            blob: blob.hash.to_string(),
            bytes: Some(blob.bytes),
            directory: None,
            executable: (mode & 0o100 != 0).then_some(true),
            path: String::from_utf8_lossy(&path_bytes(&path)).into_owned(),
        });
        // Not in the entry, because it may be passed on as an entry of `in`, which takes no further fields.
        search.details.files.push(FileDetails { mode: Some(mode), modified_ns, ..FileDetails::default() });
    }

    result.details = Some(search.details);
    result.omitted = Some(!packed.is_empty() || search.limit.is_some());
    result.listed = Some(files);
    if !packed.is_empty() {
        result.archive = Some(store_archive(ctx, &root, &inputs, &packed).await?);
    }
    (result.skipped, result.skipped_kinds) = search.skipped.into_iter().unzip();
    result.limit = search.limit;
    result.withheld = inputs.folder.as_ref().map(|_| search.withheld);
    Ok(())
}

/// Divides files into those that are stored one by one and those for the archive. `small_bytes` is the length of a file
/// that is worth packing.
fn divide(
    files: Vec<PathBuf>,
    is_inline: bool,
    small_bytes: impl Fn(&Path) -> Option<u64>,
) -> (Vec<PathBuf>, Vec<PathBuf>) {
    let (mut single, mut packed) = files.into_iter().partition::<Vec<_>, _>(|path| path.to_str().is_some());

    if is_inline && single.len() > UNPACKED_MAX {
        // The submitter fetches all of them at once, and each blob would cost syncs and a round trip.
        let mut bytes = 0;
        let is_small = |path: &PathBuf| small_bytes(path).inspect(|own| bytes += own).is_some();
        let (small, others): (Vec<_>, Vec<_>) = single.iter().cloned().partition(is_small);
        if small.len() > UNPACKED_MAX && bytes > INLINE_BYTES_MAX {
            single = others;
            packed.splice(..0, small);
        }
    }

    if single.len() > SINGLE_FILES_MAX || !packed.is_empty() {
        // The archive is a blob, too.
        let rest = single.split_off(single.len().min(SINGLE_FILES_MAX - 1));
        packed.splice(..0, rest);
    }
    (single, packed)
}

/// The length of a small file that is no unchanged input.
fn small_new_bytes(root: &OutputRoot, inputs: &WorkDirSnapshot, path: &Path) -> Option<u64> {
    let (_, status) = root.open(inputs, path).ok()?;
    let is_unchanged = inputs.files.get(path).is_some_and(|copied| copied.is_unchanged(&status));
    (!is_unchanged && status.bytes < PACKED_BYTES_MAX).then_some(status.bytes)
}

/// Stores files as one archive, without a copy of it on the disk.
async fn store_archive(
    ctx: &TaskContext,
    root: &OutputRoot,
    inputs: &WorkDirSnapshot,
    paths: &[PathBuf],
) -> Result<ResultArchive, TaskError> {
    let (source, sink) = tokio::io::duplex(PIPE_BYTES);
    let pack = async move {
        // Dropped when packing fails, so that storing ends, too.
        let mut sink = sink;
        for path in paths {
            let (file, status) = root.open(inputs, path)?;
            check_complete(ctx, path, &status)?;
            let entry = ArchiveEntry {
                path: path_bytes(path),
                bytes: status.bytes,
                mode: inputs.file_mode(path, &status),
                modified_ns: status.modified_ns,
            };
            entry.write(tokio::fs::File::from_std(file), &mut sink).await?;
        }

        archive::finish(&mut sink).await
    };

    let (packed, stored) = tokio::join!(pack, ctx.put_blob(source));
    // If storing fails, so does packing, and this is the better explanation.
    let blob = stored?;
    packed.map_err(|error| unread(&error))?;
    Ok(ResultArchive { blob: blob.hash.to_string(), bytes: blob.bytes, files: paths.len() })
}

/// Makes a large file a blob without copying it; `None` if that fails.
async fn link_output(ctx: &TaskContext, path: PathBuf, status: FileStatus) -> Option<BlobRef> {
    if status.names != 1 || status.bytes < LINKED_BYTES_MIN {
        return None;
    }

    let is_meant = move |link: &Path| FileStatus::at(link).is_ok_and(|linked| linked.inode == status.inode);
    let is_transient = ctx.settings().scope.has_transient_results;
    ctx.blobs()?.repository()?.put_link(path, is_meant, is_transient).await.ok()?
}

fn unread(error: &io::Error) -> TaskError {
    TaskError::new(ErrorClass::ResourceExhausted, format!("cannot read the files of `out`: {error}"))
}

/// Refuses a file that has just reached the limit: a command that ignores the failed write leaves it incomplete. Longer
/// ones are no output: they were copied in.
fn check_complete(ctx: &TaskContext, path: &Path, status: &FileStatus) -> io::Result<()> {
    let bytes_max = ctx.limits().file_bytes_max;
    if status.bytes != bytes_max {
        return Ok(());
    }
    ctx.set_over_own_limit();
    let path = path.display();
    Err(io::Error::other(format!("{path} has reached the limit of {bytes_max} bytes (--max-file-size) and may be cut")))
}
