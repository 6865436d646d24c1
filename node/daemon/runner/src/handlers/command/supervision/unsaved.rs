//! Notices when the program of a replica writes a file that would go with the replica.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rc_node_handler::{OutputStream, TaskContext};
use rc_node_sandbox::SystemRoot;
use rc_node_sandbox::directory::{FileKind, OpenDirectory};
use rc_node_serve::LocalReplica;
use tokio::time::{Instant, sleep, timeout};

use crate::handlers::command::inputs::files::WorkDirSnapshot;

/// The pause between two searches, unless a connection comes sooner; it doubles.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// Searches take at most one part in this many of the time.
const SEARCH_SHARE: u32 = 100;
/// The directories of an image that its entrypoint fills at each start.
const MADE_AT_START: [&str; 3] = ["/etc", "/run", "/var/run"];
const DEPTH_MAX: usize = 32;
/// Most bytes of the name that is published.
const NAME_BYTES_MAX: usize = 200;

/// Whether programs make such a file or directory again when they need it.
fn is_disposable(name: &OsStr) -> bool {
    let name = name.to_string_lossy().to_lowercase();
    let is_named =
        [".cache", "cache", "__pycache__", "node_modules", ".npm", ".venv", "log", "logs", "tmp"].contains(&&*name);
    is_named || [".log", ".lock", ".pid", ".pyc", ".tmp"].iter().any(|ending| name.ends_with(ending))
}

/// The first file below a directory that is not among the `inputs`. Follows no link. Blocks.
fn find(dir: &OpenDirectory, path: &Path, inputs: Option<&WorkDirSnapshot>) -> Option<PathBuf> {
    for name in dir.names().ok()?.flatten().filter(|name| !is_disposable(name)) {
        let (path, Ok(status)) = (path.join(&name), dir.status(&name)) else { continue };
        let is_given = inputs.is_some_and(|inputs| {
            let is_same = inputs.files.get(&path).is_some_and(|input| input.is_unchanged(&status));
            is_same || inputs.is_data(&path, &status) || inputs.secret_files.contains(&path)
        });
        let found = match status.kind {
            _ if is_given || MADE_AT_START.iter().any(|dir| path == Path::new(dir)) => None,
            FileKind::Regular => Some(path),
            FileKind::Directory if path.iter().count() < DEPTH_MAX => {
                dir.directory(&name).ok().and_then(|dir| find(&dir, &path, inputs))
            }
            _ => None,
        };

        if found.is_some() {
            return found;
        }
    }
    None
}

/// A file that the program has made or changed in its work directory, its home or its image. Blocks.
fn written_file(inputs: &WorkDirSnapshot, task: &str) -> Option<PathBuf> {
    let changes = inputs.dirs.top.join(SystemRoot::OVERLAYS).join(task).join(SystemRoot::CHANGED_FILES);
    let in_work = find(&OpenDirectory::open(&inputs.dirs.work).ok()?, Path::new(""), Some(inputs));
    in_work
        .or_else(|| find(&OpenDirectory::open(&inputs.dirs.home).ok()?, Path::new("~"), None))
        .or_else(|| find(&OpenDirectory::open(&changes).ok()?, Path::new("/"), None))
}

/// Searches until it finds such a file, and says so in the replica's note and output. Never returns.
pub(crate) async fn watch(ctx: &TaskContext, inputs: &Arc<WorkDirSnapshot>, replica: &LocalReplica) -> ! {
    let mut pause = PAUSE_MIN;
    let mut rest = PAUSE_MIN;
    let file = loop {
        // Activity during the rest counts, too.
        let (activity, ()) = tokio::join!(timeout(pause, replica.until_active()), sleep(rest));
        let began = Instant::now();
        let inputs = Arc::clone(inputs);
        let task = ctx.task().to_owned();
        if let Ok(Some(file)) = tokio::task::spawn_blocking(move || written_file(&inputs, &task)).await {
            break file;
        }
        rest = (began.elapsed() * SEARCH_SHARE).clamp(PAUSE_MIN, PAUSE_MAX);
        pause = if activity.is_ok() { PAUSE_MIN } else { PAUSE_MAX.min(2 * pause) };
    };

    let mut name: String = file.to_string_lossy().chars().filter(|letter| !letter.is_control()).collect();
    name.truncate(name.floor_char_boundary(NAME_BYTES_MAX));
    let notice = format!(
        "rc-node: {name} goes when the service is restarted, updated or moved; --here keeps all its files, and --volume one directory\n"
    );
    ctx.output(OutputStream::Stderr, notice.as_bytes());
    replica.note_unsaved(name);
    std::future::pending().await
}
