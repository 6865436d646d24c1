//! Syncs the directory entries of written results, for many commands at once. The contents were synced before the files
//! got their names. Only after this sync does the journal confirm the results, and the cluster's copies are released.

use crate::error::CliError;
use crate::work::MapContext;
use rc_node_base::durable;
use std::cell::RefCell;
use std::io;
use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::Notify;

/// Results that are written within this time share one sync.
const GROUP_TIME: Duration = Duration::from_secs(1);

/// The results that were written since the last sync.
#[derive(Debug, Default)]
pub(crate) struct UnsyncedResults {
    paths: RefCell<Vec<PathBuf>>,
    blobs: RefCell<Vec<String>>,
    added: Notify,
}

impl UnsyncedResults {
    /// Adds files, and blobs to release once all files so far are on the disk.
    pub(crate) fn add(&self, paths: impl IntoIterator<Item = PathBuf>, blobs: impl IntoIterator<Item = String>) {
        self.paths.borrow_mut().extend(paths);
        self.blobs.borrow_mut().extend(blobs);
        self.added.notify_one();
    }
}

pub(crate) fn not_synced(error: &io::Error) -> CliError {
    CliError::file("write", "the results", error)
}

impl MapContext {
    /// Does `work`, and syncs the results that it writes: meanwhile, and the rest at its end.
    pub async fn syncing<T>(&self, work: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
        // This loop ends only with an error.
        let sync_loop = async {
            loop {
                self.unsynced.added.notified().await;
                tokio::time::sleep(GROUP_TIME).await;
                self.sync().await?;
            }
        };
        let done = tokio::select! {
            done = Box::pin(work) => done,
            // The final sync is skipped: after a failure, the system may drop the data, and then report success.
            failed = sync_loop => return failed,
        };

        self.sync().await?;
        done
    }

    /// Syncs the results so far, confirms them in the journal, and releases their blobs. Paths and blobs leave their lists
    /// only afterwards, so that the next call repeats the work if this future is dropped.
    async fn sync(&self) -> Result<(), CliError> {
        let mut paths = self.unsynced.paths.borrow().clone();
        let blobs = self.unsynced.blobs.borrow().clone();
        let count = paths.len();
        let mark = self.journal.borrow().mark();
        paths.push(self.journal.borrow().path().to_owned());
        if count > 0 {
            // The writer has a journal of its own, for `undo`.
            paths.push(self.writer.journal().path());
        }

        let synced = tokio::task::spawn_blocking(move || durable::sync_names(paths)).await;
        synced.map_err(io::Error::other).flatten().map_err(|error| not_synced(&error))?;
        self.unsynced.paths.borrow_mut().drain(..count);
        self.journal.borrow_mut().confirm(mark)?;

        let mut client = self.client();
        for blob in &blobs {
            self.uploads.release(&mut client, blob).await;
        }
        self.unsynced.blobs.borrow_mut().drain(..blobs.len());
        Ok(())
    }
}
