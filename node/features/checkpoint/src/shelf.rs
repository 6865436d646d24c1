//! The notes on this disk, a file for each task, and their claims on the blob store.

use crate::locked;
use crate::notes::TaskNotes;
use rc_node_store::blobs::{BlobRepository, TaskBlobs, TaskStage};
use rc_scheduler::{BlobHash, DeviceId, FactRecord, TaskId};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

/// The notes of all tasks that have checkpoints on this device.
#[derive(Debug)]
pub struct NoteShelf {
    dir: PathBuf,
    tasks: Mutex<BTreeMap<TaskId, TaskNotes>>,
    /// Held while notes change; it has the tasks whose file is out of date. Taken before `tasks`.
    unwritten: Mutex<Vec<TaskId>>,
}

/// Marks in the first byte of a task's id, which is the top of a date, for the claims of its checkpoints and of a copy
/// that is being made. The id itself stands for the claims of the task's record, which may be on other devices.
const KEPT: u8 = 0x80;
const ADDED: u8 = 0x40;

/// The id under which blobs are claimed.
const fn claimant(mut task: TaskId, mark: u8) -> TaskId {
    task.0[0] ^= mark;
    task
}

/// The task whose checkpoint a blob is, if the blob store lists it with this id.
#[must_use]
pub fn checkpointed_task(listed: TaskId) -> Option<TaskId> {
    (listed.0[0] & KEPT != 0).then(|| claimant(listed, KEPT))
}

/// Keeps blobs on this disk, without fetching or copying them.
fn claim(blobs: Vec<BlobHash>) -> TaskBlobs {
    TaskBlobs::new(DeviceId::default(), TaskStage::Open, &FactRecord::default(), None, blobs)
}

/// Lets blobs give way as soon as nothing claims them. One that has just arrived would wait minutes for its task, and
/// old checkpoints and failed copies would fill the store.
pub(crate) fn end_waiting(blobs: &BlobRepository, task: TaskId, arrived: Vec<BlobHash>) {
    blobs.refer(claimant(task, ADDED), claim(arrived));
    blobs.forget(claimant(task, ADDED));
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
        let of = |(task, notes): (&TaskId, &TaskNotes)| (claimant(*task, KEPT), claim(notes.roots().collect()));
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
        blobs.refer(claimant(task, KEPT), claim(notes.roots().filter(|root| blobs.is_whole(root)).collect()));
        end_waiting(blobs, task, before.roots().chain(notes.roots()).collect());
        let dropped = before.roots().filter(|root| notes.roots().all(|kept| kept != *root)).collect();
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
        let draft = path.with_extension("new");
        let mut file = File::create(&draft)?;
        file.write_all(&serde_json::to_vec(notes)?)?;
        file.sync_all()?;
        fs::rename(&draft, &path)?;
        // Only Unix can sync directories.
        if cfg!(unix) { File::open(&self.dir)?.sync_all() } else { Ok(()) }
    }
}
