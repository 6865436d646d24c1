//! The runs that can be undone, in the directory `undo` of a data directory:
//!
//! | path | content |
//! |---|---|
//! | `RUN/journal`, `RUN/NUMBER` | a run's journal, and its originals |
//! | `RUN/undone` | exists if the run was taken back, and has originals left |
//! | `writing/RUN` | exists while the run writes the results of a command |
//! | `lock` | is locked meanwhile |
//! | `pruned` | the bytes of originals on this disk when old runs were last looked for |
//! | `ages` | the ages of the runs at that time |
//! | `evicted/PROCESS` | lines with the number and the bytes of originals that have gone for lack of room, until a job reports them |

use crate::age::{AgeLedger, ClockSample};
use crate::location::RunLocation;
use crate::run::{StoredRun, UNDONE_MARK};
use rc_node_base::file_system::directory_builder;
use std::fs::{self, File, TryLockError};
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// A writer that holds the lock for longer has much to write, or is suspended.
const LOCK_PATIENCE: Duration = Duration::from_secs(5);

/// The runs of one user.
#[derive(Clone, Debug)]
pub struct UndoStore {
    pub(crate) dir: PathBuf,
}

impl UndoStore {
    /// The store in this data directory. Creates nothing.
    pub fn new(data_dir: &Path) -> Self {
        let dir = data_dir.join("undo");
        Self { dir: std::path::absolute(&dir).unwrap_or(dir) }
    }

    pub(crate) fn journal(&self, run: &str) -> PathBuf {
        self.dir.join(run).join("journal")
    }

    pub(crate) fn writing(&self) -> PathBuf {
        self.dir.join("writing")
    }

    pub(crate) fn ages(&self) -> PathBuf {
        self.dir.join("ages")
    }

    /// Waits until no other process writes. After a while, asks whether to wait any longer.
    pub(crate) fn lock(&self, waits_on: impl FnOnce() -> bool) -> io::Result<File> {
        let open = || File::options().create(true).write(true).truncate(false).open(self.dir.join("lock"));
        let file =
            open().or_else(|_| directory_builder(0o700).recursive(true).create(&self.dir).and_then(|()| open()))?;

        let began = Instant::now();
        while matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
            if began.elapsed() > LOCK_PATIENCE {
                return if waits_on() { file.lock().map(|()| file) } else { Err(io::ErrorKind::TimedOut.into()) };
            }
            std::thread::sleep(Duration::from_millis(2));
        }
        Ok(file)
    }

    /// The same without a limit; calls `on_delay` if it takes long.
    pub(crate) fn wait_for_lock(&self, on_delay: impl FnOnce()) -> io::Result<File> {
        self.lock(|| {
            on_delay();
            true
        })
    }

    /// Reads a run, without its age.
    pub(crate) fn read_run(&self, id: String) -> Option<StoredRun> {
        let journal = File::open(self.journal(&id)).ok()?;
        let changed_at = journal.metadata().ok()?.modified().ok()?;
        let first = BufReader::new(journal).lines().next().and_then(Result::ok).unwrap_or_default();
        Some(StoredRun {
            header: serde_json::from_str(&first).unwrap_or_default(),
            changed_at,
            age: Duration::ZERO,
            is_undone: self.dir.join(&id).join(UNDONE_MARK).exists(),
            location: RunLocation::Recorded,
            store: self.clone(),
            id,
        })
    }

    fn runs_named_in(&self, dir: &Path) -> Vec<StoredRun> {
        let entries = fs::read_dir(dir).into_iter().flatten().flatten();
        entries.filter_map(|entry| self.read_run(entry.file_name().into_string().ok()?)).collect()
    }

    /// All runs, the latest first.
    pub fn runs(&self) -> Vec<StoredRun> {
        let mut all = self.runs_named_in(&self.dir);
        if let Ok(ledger) = serde_json::from_slice::<AgeLedger>(&fs::read(self.ages()).unwrap_or_default()) {
            let now = ClockSample::now();
            for run in &mut all {
                run.age = ledger.age(&run.id, run.changed_at, now);
            }
        }

        all.sort_by(StoredRun::latest_first);
        all
    }

    /// The runs in, above and below a folder that were killed while they wrote. Each is returned once. Needs the lock.
    pub(crate) fn take_interrupted(&self, folder: &Path) -> Vec<StoredRun> {
        let mut all = self.runs_named_in(&self.writing());
        all.retain(|run| {
            let own = run.header.folder.to_path();
            (own.starts_with(folder) || folder.starts_with(own))
                && fs::remove_file(self.writing().join(&run.id)).is_ok()
        });
        all
    }
}
