//! The environments on the disk.
//!
//! | entry | holds |
//! |---|---|
//! | `NAME/env` | the packages; `NAME` has 32 random hex digits |
//! | `NAME/system` | Debian's system or an image, if they have one |
//! | `NAME.json` | the record, which says that they are complete; its date is that of their last use |
//! | `LOCK` | a symbolic link to `NAME`, for each lock that uses them |
//!
//! Everything else is left over from an interrupted installation or removal.

use rc_node_base::durable;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use data_encoding::HEXLOWER;
use rc_node_sandbox::TaskUser;
use rc_node_sandbox::removal::remove_path;
use serde::{Deserialize, Serialize};

use super::activation::ActivationVariables;
use super::files::{self, FileSummary};

/// The name of the directory into which packages are installed.
pub(super) const PREFIX: &str = "env";
/// The directory beside it with Debian's system, and the `PATH` in that.
pub(super) const SYSTEM: &str = "system";
pub(super) const SYSTEM_PATH: &str = "/usr/local/bin:/usr/bin:/usr/sbin:/usr/games";
/// The directory below [`PREFIX`] with all that installs local projects.
pub(super) const PROJECTS_DIR: &str = "lib/rc-node";
/// Tries to remove a directory, and the pause between them. A process that was just killed may still add a file.
const REMOVAL_TRIES: usize = 3;
const REMOVAL_PAUSE: Duration = Duration::from_millis(200);

/// A directory with a random name. Dropping it removes it, unless it is kept.
#[derive(Debug)]
pub(super) struct OwnedDirectory {
    path: PathBuf,
    kept: AtomicBool,
}

impl OwnedDirectory {
    /// Creates a directory. With an `owner`, only that user can enter it.
    pub(super) fn create(root: &Path, suffix: &str, owner: Option<TaskUser>) -> io::Result<Self> {
        let mut name = [0; 16];
        getrandom::fill(&mut name).map_err(io::Error::other)?;
        let dir = Self { path: root.join(HEXLOWER.encode(&name) + suffix), kept: AtomicBool::new(false) };
        fs::create_dir(&dir.path)?;
        fs::set_permissions(&dir.path, fs::Permissions::from_mode(if owner.is_some() { 0o700 } else { 0o755 }))?;
        owner.map_or(Ok(()), |user| std::os::unix::fs::chown(&dir.path, Some(user.uid), Some(user.gid)))?;
        Ok(dir)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn set_kept(&self, kept: bool) {
        self.kept.store(kept, Ordering::Relaxed);
    }

    /// Removes the directory, and completes when its space is free.
    pub(super) async fn delete(self) {
        self.set_kept(true);
        // An error means that the runtime is shutting down. The next start removes the directory.
        let _ = tokio::task::spawn_blocking(move || clear(&self.path)).await;
    }
}

impl Drop for OwnedDirectory {
    fn drop(&mut self) {
        if !*self.kept.get_mut() {
            let path = std::mem::take(&mut self.path);
            match tokio::runtime::Handle::try_current() {
                Ok(runtime) => drop(runtime.spawn_blocking(move || clear(&path))),
                Err(_) => clear(&path),
            }
        }
    }
}

fn record_path(dir: &Path) -> PathBuf {
    dir.with_extension("json")
}

/// Removes a directory, after its record and the links to it.
fn clear(dir: &Path) {
    if fs::remove_file(record_path(dir)).is_ok() {
        let links = entries(dir.parent().unwrap_or(dir));
        for link in links.iter().filter(|link| link.read_link().is_ok_and(|to| dir.ends_with(to))) {
            // The next start removes a link that stays.
            let _ = fs::remove_file(link);
        }
    }
    for tries in 1..=REMOVAL_TRIES {
        match remove_path(dir) {
            Err(error) if dir.exists() && tries == REMOVAL_TRIES => {
                tracing::warn!(%error, path = %dir.display(), "cannot remove unused software");
            }
            Err(_) if dir.exists() => std::thread::sleep(REMOVAL_PAUSE),
            _ => return,
        }
    }
}

fn entries(dir: &Path) -> Vec<PathBuf> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// The description of a complete environment.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct EnvironmentRecord {
    pub(super) digest: String,
    /// The path under which commands see the packages, and which the files hold.
    pub(super) prefix: PathBuf,
    /// The owner's packages, if the environment builds on them.
    pub(super) provides: Option<BTreeSet<String>>,
    pub(super) files: FileSummary,
    pub(super) variables: ActivationVariables,
    /// Commands start through `project.py`.
    #[serde(default)]
    pub(super) has_projects: bool,
    #[serde(default)]
    pub(super) has_system: bool,
    /// The system is an image.
    #[serde(default)]
    pub(super) image: Option<crate::ImageSettings>,
    /// The hashes of the programs that have travelled as files.
    #[serde(default)]
    pub(super) programs: Vec<String>,
}

/// A complete environment.
#[derive(Debug)]
pub(super) struct StoredEnvironment {
    pub(super) dir: OwnedDirectory,
    pub(super) record: EnvironmentRecord,
    /// See [`files::inodes`].
    pub(super) inodes: Vec<(u64, u64)>,
}

impl StoredEnvironment {
    /// Writes the record. The files must be on the disk. A part of a record is not valid JSON, so it needs no temporary
    /// name. Blocks.
    pub(super) fn commit(&self) -> io::Result<()> {
        let mut file = File::create_new(record_path(self.dir.path()))?;
        file.write_all(&serde_json::to_vec(&self.record)?)?;
        file.set_permissions(fs::Permissions::from_mode(0o600))?;
        file.sync_all()?;
        durable::sync_dir(self.dir.path().parent().unwrap_or(self.dir.path()))
    }

    /// Notes that a lock uses this environment. If the note is lost, the lock's next task finds the environment again.
    pub(super) fn link(&self, lock: &str) {
        let dir = self.dir.path();
        let Some((root, name)) = dir.parent().zip(dir.file_name()) else { return };
        unlink(root, lock);
        if let Err(error) = std::os::unix::fs::symlink(name, root.join(lock)) {
            tracing::debug!(%error, lock, "cannot save which environment a lock uses");
        }
    }

    /// Saves the time of a use. Blocks.
    pub(super) fn save_use(dir: &Path, time: SystemTime) {
        // Without it, the environment only goes sooner after a restart.
        let _ = File::open(record_path(dir)).and_then(|record| record.set_modified(time));
    }

    /// Whether the environment is still there. Takes one system call.
    pub(super) fn exists(&self) -> bool {
        self.dir.path().join(PREFIX).is_dir()
    }

    /// Whether all files are as the installation left them. Blocks.
    pub(super) fn is_intact(&self) -> bool {
        files::summarize(self.dir.path()).is_ok_and(|files| files == self.record.files)
    }

    /// Removes the files of an environment that is not kept. If a command uses them, they go when it ends.
    pub(super) async fn delete_if_unused(self: Arc<Self>) {
        if let Some(stored) = Arc::into_inner(self) {
            stored.dir.delete().await;
        }
    }
}

/// Forgets which environment a lock uses.
pub(super) fn unlink(root: &Path, lock: &str) {
    // Usually there is no such link.
    let _ = fs::remove_file(root.join(lock));
}

/// Returns the intact environments that fit, with their locks and their last use, and removes all else. Blocks.
pub(super) fn load(
    root: &Path,
    fits: impl Fn(&StoredEnvironment) -> bool,
) -> Vec<(StoredEnvironment, BTreeSet<String>, SystemTime)> {
    let (dirs, others): (Vec<_>, Vec<_>) =
        entries(root).into_iter().partition(|path| path.symlink_metadata().is_ok_and(|about| about.is_dir()));
    let mut found = BTreeMap::new();
    for dir in dirs {
        let read = || {
            let record = serde_json::from_slice(&fs::read(record_path(&dir)).ok()?).ok()?;
            let used = record_path(&dir).metadata().ok()?.modified().ok()?;
            let dir = OwnedDirectory { path: dir.clone(), kept: AtomicBool::new(true) };
            Some((StoredEnvironment { inodes: files::inodes(dir.path()).ok()?, dir, record }, BTreeSet::new(), used))
        };
        if let Some(environment) = read().filter(|(stored, ..)| fits(stored) && stored.is_intact()) {
            found.insert(dir, environment);
        } else {
            tracing::info!(path = %dir.display(), "removing software that is unfinished, damaged or out of date");
            clear(&dir);
        }
    }

    for path in others {
        let environment = path.read_link().ok().and_then(|name| found.get_mut(&root.join(name)));
        if let Some((_, locks, _)) = environment {
            locks.extend(path.file_name().map(|lock| lock.to_string_lossy().into_owned()));
        } else if !found.contains_key(&path.with_extension("")) {
            // It may have gone with its directory.
            let _ = fs::remove_file(&path);
        }
    }

    found.into_values().collect()
}
