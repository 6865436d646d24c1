//! Keeps two runs of one job apart. A run with `--resume` reads the journal once, and then edits each file that the journal
//! lacks. Beside another run, it would edit the same files again.
//!
//! So a run that resumes holds the lock alone. Other runs share it, because they skip nothing, and may depend on each other,
//! as in `diff <(rc-node map CMD a/*) <(rc-node map CMD b/*)`.

use crate::error::CliError;
use crate::system::{id_of, path_bytes};
use rc_node_client::{LocalNode, ShortHash};
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::Path;
use std::time::{Duration, SystemTime};

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The runs beside which a run may work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum JobAccess {
    /// The run works alone.
    Exclusive,
    /// The run may work beside other runs with shared access.
    Shared,
}

/// The lock for one command line in one directory. It ends when it is dropped, or with the process.
#[derive(Debug)]
pub struct JobLock(File);

fn open_lock_file(path: &Path) -> io::Result<File> {
    fs::create_dir_all(path.with_file_name(""))?;
    let file = File::options().create(true).write(true).truncate(false).open(path)?;
    // The file expires with the journals beside it. A disk that sets no dates only costs a new file once a year.
    drop(file.set_modified(SystemTime::now()));
    Ok(file)
}

impl JobLock {
    /// Takes the lock for the command `line` in the directory `here`. Tells the user if it has to wait.
    pub async fn take(node: &LocalNode, here: &Path, line: &str, access: JobAccess) -> Result<Self, CliError> {
        // The id is the same at each mount point of the directory.
        let directory = match id_of(here) {
            Some((device, inode)) => format!("{device}:{inode}").into_bytes(),
            None => path_bytes(here),
        };
        let name = String::from(ShortHash::of(&[&directory[..], line.as_bytes()].join(&0)));
        let path = node.data_dir.join("map").join(name).with_extension("lock");
        let lock = Self(open_lock_file(&path).map_err(|error| CliError::file("write", path.display(), &error))?);

        if !lock.try_take(access) {
            node.user.notice("rc-node: waiting for another run of this command in this directory to end");
            while !lock.try_take(access) {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
        Ok(lock)
    }

    /// Returns `false` if another run is in the way. On a disk without locks, none is.
    fn try_take(&self, access: JobAccess) -> bool {
        let locked = match access {
            JobAccess::Exclusive => self.0.try_lock(),
            JobAccess::Shared => self.0.try_lock_shared(),
        };
        !matches!(locked, Err(TryLockError::WouldBlock))
    }
}
