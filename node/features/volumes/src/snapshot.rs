//! Makes a snapshot of a volume's directory: what a power cut would leave of it, if the disk had all that was written.

use crate::directory::{on_disk, sync_changes};
use crate::volume::{ChangeOrigin, Volume};
use rc_node_checkpoint::{SnapshotError, StateDirectory};
use rc_node_sandbox::{FreezeGuard, TaskProcesses, WriteAccess};
use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

/// The time in which a moment is sought when no file is being saved, and the pause between two looks.
const QUIET_PATIENCE: Duration = Duration::from_secs(2);
const LOOK_PAUSE: Duration = Duration::from_millis(20);
/// Snapshots that hold a command still for longer than this take at most one part in so many of its time.
const SLOW_PAUSE: Duration = Duration::from_secs(2);
const FROZEN_SHARE: u32 = 20;

/// A command that has the directory.
#[derive(Clone)]
pub(crate) struct RunningCommand {
    pub(crate) processes: TaskProcesses,
    /// Paths in the volume, each with a path under which the command sees it. An inner mount comes later.
    pub(crate) seen: Vec<(PathBuf, PathBuf)>,
}

impl std::fmt::Debug for RunningCommand {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.seen.fmt(f)
    }
}

/// A command that stands still.
struct FrozenCommand {
    _guard: FreezeGuard,
    since: Instant,
    /// The files that it has mapped, whose dates do not follow their changes; `None` if the system does not tell.
    mapped: Option<BTreeSet<PathBuf>>,
}

impl RunningCommand {
    /// Whether it has a file open that it neither appends to nor updates in place. Blocks.
    fn is_saving(&self) -> bool {
        self.open_as(WriteAccess::Write).is_some_and(|files| !files.is_empty())
    }

    /// Freezes it, if possible while it saves no file. Blocks.
    fn freeze(&self) -> io::Result<FrozenCommand> {
        let until = Instant::now() + QUIET_PATIENCE;
        loop {
            let is_late = Instant::now() >= until;
            if is_late || !self.is_saving() {
                let since = Instant::now();
                let guard = self.processes.freeze().ok_or_else(|| io::Error::other("a process does not stop"))?;
                if is_late || !self.is_saving() {
                    return Ok(FrozenCommand { _guard: guard, since, mapped: self.open_as(WriteAccess::Mapped) });
                }
            }
            std::thread::sleep(LOOK_PAUSE);
        }
    }

    /// The files of the volume that it has open in this way; `None` if the system does not tell.
    fn open_as(&self, access: WriteAccess) -> Option<BTreeSet<PathBuf>> {
        let files = self.processes.written_files("/".as_ref())?.into_iter().filter(|file| file.access == access);
        let in_volume = |path: PathBuf| {
            self.seen.iter().rev().find_map(|(part, seen)| Some(part.join(path.strip_prefix(seen).ok()?)))
        };
        Some(files.filter_map(|file| in_volume(file.path)).collect())
    }
}

impl Volume {
    /// Stores the directory with this id. The caller holds [`Volume::files`]. `mapped` has the files that were mapped at
    /// the last snapshot; without it, no hash from then counts.
    pub(crate) async fn snapshot(
        self: &Arc<Self>,
        id: u64,
        mapped: &mut Option<BTreeSet<PathBuf>>,
    ) -> Result<(), String> {
        let path = self.path(id).await?;
        let began = SystemTime::now();
        let dir = StateDirectory::of_volume(&path);
        let hashes = self.hashes_dir();
        let (is_final, running) = {
            let user = &self.data().user;
            (user.is_none(), Vec::from_iter(user.iter().flat_map(|user| user.running.values().cloned())))
        };
        if mapped.is_none() {
            drop(tokio::fs::remove_dir_all(&hashes).await);
        }

        let freeze = move || running.iter().map(RunningCommand::freeze).collect::<io::Result<Vec<_>>>();
        let frozen = on_disk("hold the command still", freeze).await?;
        let mapped_now = frozen.iter().try_fold(BTreeSet::new(), |all, it| Some(&all | it.mapped.as_ref()?));
        let unsure = mapped.iter().chain(&mapped_now).flatten().cloned().collect();
        let read = dir.read(&self.node.blobs, self.claims(), &hashes, &unsure).await;
        if let Some(since) = frozen.into_iter().map(|it| it.since).min() {
            self.note_pause(since.elapsed());
        }

        let failed = |error: SnapshotError| format!("no snapshot is made: {error}");
        let snapshot = read.map_err(failed)?;
        // After a power cut the directory counts, and its unwritten files would replace those of the snapshot.
        let since = self.data().synced_at.filter(|_| mapped.is_some());
        on_disk("sync its files", move || sync_changes(&path, since, &unsure)).await?;
        self.data().synced_at = Some(began);
        *mapped = mapped_now;
        snapshot.store().await.map_err(failed)?;
        let content = (snapshot.root, snapshot.bytes);
        self.change(ChangeOrigin::Own, move |state, here| state.snapshot_made(content, is_final, here)).await
    }

    fn note_pause(&self, pause: Duration) {
        let mut data = self.data();
        let earlier = data.pause_ms.replace(pause.as_millis() as u64).map_or(Duration::ZERO, Duration::from_millis);
        // One slow snapshot says little: the first one has all files.
        let usual = pause.min(earlier);
        data.keeper.every_min_ms = if usual >= SLOW_PAUSE { (usual * FROZEN_SHARE).as_millis() as u64 } else { 0 };
    }
}
