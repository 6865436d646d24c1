//! The notes on this disk, a file for each task, and their claims on the blob store.

use crate::claims::SnapshotClaims;
use crate::notes::TaskNotes;
use rc_node_base::durable;
use rc_node_base::locks::locked;
use rc_node_store::blobs::{BlobRepository, TaskBlobs};
use rc_scheduler::{BlobHash, TaskId};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::{fs, io};

/// The notes of all tasks that have checkpoints on this device.
#[derive(Debug)]
pub struct NoteShelf {
    dir: PathBuf,
    tasks: Mutex<BTreeMap<TaskId, TaskNotes>>,
    /// Held while notes change; it has the tasks whose file is out of date. Taken before `tasks`.
    unwritten: Mutex<Vec<TaskId>>,
}

impl NoteShelf {
    /// Reads the notes in a directory, which need not exist, and removes all else from it. Blocks.
    #[must_use]
    pub fn open(dir: &Path) -> Self {
        let mut tasks = BTreeMap::new();
        for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
            let path = entry.path();
            let Some(task) = entry.file_name().to_str().and_then(|name| name.parse::<TaskId>().ok()) else {
                drop(fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)));
                continue;
            };
            match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
                Ok(notes) => drop(tasks.insert(task, notes)),
                Err(error) => tracing::warn!(%task, %error, "cannot read the list of a task's checkpoints"),
            }
        }
        Self { dir: dir.to_owned(), tasks: Mutex::new(tasks), unwritten: Mutex::default() }
    }

    /// The claims that the blob store must know before it removes anything.
    #[must_use]
    pub fn claims(&self) -> Vec<(TaskId, TaskBlobs)> {
        let of = |(task, notes): (&TaskId, &TaskNotes)| SnapshotClaims(*task).at_start(notes.roots().collect());
        locked(&self.tasks).iter().map(of).collect()
    }

    /// A place for the hashes of an attempt's files.
    #[cfg(unix)]
    pub(crate) fn scratch_dir(&self, task: TaskId, epoch: u64) -> PathBuf {
        self.dir.join(format!("{task}.{epoch}"))
    }

    pub(crate) fn tasks(&self) -> Vec<TaskId> {
        locked(&self.tasks).keys().copied().collect()
    }

    pub(crate) fn get(&self, task: TaskId) -> Option<TaskNotes> {
        locked(&self.tasks).get(&task).cloned()
    }

    /// Changes the notes of a task; empty ones are removed. Returns the blobs that they no longer name, and whether
    /// the change is on disk. Blocks.
    pub(crate) fn change(
        &self,
        blobs: &BlobRepository,
        task: TaskId,
        change: impl FnOnce(&mut TaskNotes),
    ) -> (Vec<BlobHash>, io::Result<()>) {
        let mut unwritten = locked(&self.unwritten);
        let before = self.get(task).unwrap_or_default();
        let mut notes = before.clone();
        change(&mut notes);
        notes.prune(|root| blobs.is_whole(root));

        let written = if notes != before || unwritten.contains(&task) { self.write(task, &notes) } else { Ok(()) };
        unwritten.retain(|other| *other != task);
        unwritten.extend(written.is_err().then_some(task));
        let dropped = SnapshotClaims(task).replace(blobs, before.roots().collect(), &Vec::from_iter(notes.roots()));
        if notes == TaskNotes::default() {
            locked(&self.tasks).remove(&task);
        } else {
            locked(&self.tasks).insert(task, notes);
        }
        (dropped, written)
    }

    fn write(&self, task: TaskId, notes: &TaskNotes) -> io::Result<()> {
        let path = self.dir.join(task.to_string());
        if *notes == TaskNotes::default() {
            return fs::remove_file(&path).or_else(|error| if path.exists() { Err(error) } else { Ok(()) });
        }
        fs::create_dir_all(&self.dir)?;
        durable::replace(&path, &serde_json::to_vec(notes)?, durable::PRIVATE, durable::Survives::PowerCut)
    }
}
