//! The cache directory. Nothing in it is trusted after a crash: packages are checked before each use, and the lists
//! that the tools keep are deleted unless their last use ended in good order.
//!
//! | path | holds |
//! |---|---|
//! | `packages/SHA256` | downloaded files; the least recently used go first |
//! | `used/SHA256` | an empty file whose date is the last use of that package |
//! | `tools`, `npm`, `skopeo` | an environment with uv and pip, and one for each other tool |
//! | `LANE.lock` | the lock of a lane |
//! | `LANE/work` | the files of the current call; if it exists at a start, a call was interrupted |
//! | `LANE/lists` | the lists of packages that micromamba, uv and apt have downloaded |

use rc_node_base::file_system::directory_builder;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rc_node_base::disks::disk_space::{COMMAND_SPARE_BYTES, file_system_space};

use crate::SoftwareError;

const PACKAGES_DIR: &str = "packages";
const MARKS_DIR: &str = "used";
const PACKAGES_BYTES_MAX: u64 = 1 << 30;
const LISTS_BYTES_MAX: u64 = 1 << 30;
/// Unused packages are deleted after this time, and the tools are replaced.
pub(super) const AGE_MAX: Duration = Duration::from_hours(30 * 24);
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The exclusive right to one kind of work in the cache. A holder of the lane for resolving may wait for the lane for
/// downloading, never the reverse.
pub(super) struct CacheLane {
    pub cache_dir: PathBuf,
    dir: PathBuf,
    /// Each tool inherits it, so one that outlives a killed node keeps the lane until it ends.
    pub lock: File,
}

impl CacheLane {
    pub const RESOLVING: &str = "resolving";
    pub const DOWNLOADING: &str = "downloading";
    /// Holders of the other two wait for this one, because they share apt's lists.
    pub const APT: &str = "apt";

    pub async fn enter(cache_dir: &Path, name: &str) -> Result<Self, SoftwareError> {
        let dir = cache_dir.join(name);
        let mut private = directory_builder(0o700);
        // The files for the tools may hold the credentials of a mirror.
        fs::create_dir_all(cache_dir).map_err(SoftwareError::at(cache_dir))?;
        private.recursive(true).create(&dir).map_err(SoftwareError::at(&dir))?;

        let path = dir.with_extension("lock");
        let lock =
            File::options().read(true).append(true).create(true).open(&path).map_err(SoftwareError::at(&path))?;
        loop {
            match lock.try_lock() {
                Ok(()) => break,
                Err(TryLockError::WouldBlock) => tokio::time::sleep(LOCK_POLL_INTERVAL).await,
                Err(TryLockError::Error(error)) => return Err(SoftwareError::at(&path)(error)),
            }
        }

        let lane = Self { cache_dir: cache_dir.to_owned(), dir, lock };
        if lane.work().exists() {
            remove(lane.lists()).await;
            remove(lane.work()).await;
        }

        fs::create_dir(lane.work()).map_err(SoftwareError::at(cache_dir))?;
        Ok(lane)
    }

    pub fn work(&self) -> PathBuf {
        self.dir.join("work")
    }

    pub fn lists(&self) -> PathBuf {
        self.dir.join("lists")
    }

    /// A new directory, which lasts until the call ends.
    pub fn scratch(&self) -> Result<PathBuf, SoftwareError> {
        Ok(tempfile::tempdir_in(self.work()).map_err(SoftwareError::at(&self.cache_dir))?.keep())
    }

    /// The place of a downloaded file. Only the lane for downloading uses it.
    pub fn package(&self, sha256: &str) -> PathBuf {
        self.cache_dir.join(PACKAGES_DIR).join(sha256)
    }

    /// Cleans up after a call that was not interrupted.
    pub async fn finish<T>(self, result: Result<T, SoftwareError>) -> Result<T, SoftwareError> {
        // The tools have many words for a full disk, and some that hide it.
        let is_full = || file_system_space(&self.dir).is_some_and(|(_, free)| free < COMMAND_SPARE_BYTES);
        let result = match result {
            Err(SoftwareError::Failed(_)) if is_full() => Err(SoftwareError::disk_full(&self.cache_dir)),
            other => other,
        };
        let is_suspect = matches!(result, Err(SoftwareError::DiskFull(_) | SoftwareError::Failed(_)));

        let cleaned = blocking(move || {
            let mut bytes = 0;
            visit_files(&self.lists(), &|_| true, &mut |_, size| bytes += size);
            if is_suspect || bytes > LISTS_BYTES_MAX {
                drop(fs::remove_dir_all(self.lists()));
            }
            if self.dir.ends_with(Self::DOWNLOADING) {
                trim(&self.cache_dir, PACKAGES_BYTES_MAX);
            }
            fs::remove_dir_all(self.work())
        });

        if let Err(error) = cleaned.await {
            tracing::warn!(%error, "cannot clean the cache of packages");
        }
        result
    }
}

/// Deletes the packages that are unused for too long, and the least recently used beyond `bytes_max`.
fn trim(cache_dir: &Path, bytes_max: u64) {
    let mut packages = Vec::new();
    visit_files(&cache_dir.join(PACKAGES_DIR), &|_| false, &mut |path, size| {
        let mark = cache_dir.join(MARKS_DIR).join(path.file_name().unwrap_or_default());
        let used = mark.metadata().and_then(|about| about.modified());
        let age = used.map_or(AGE_MAX, |date| date.elapsed().unwrap_or_default());
        packages.push((age, size, [path, mark]));
    });
    packages.sort();

    let mut bytes = 0;
    for (age, size, files) in packages {
        if age > AGE_MAX || bytes + size > bytes_max {
            files.iter().for_each(|file| drop(fs::remove_file(file)));
        } else {
            bytes += size;
        }
    }
}

/// Notes the use of a package. Its own date must not change: the pack of another job may be reading a hard link to it.
pub(super) fn mark_used(cache_dir: &Path, sha256: &str) -> io::Result<()> {
    let dir = cache_dir.join(MARKS_DIR);
    fs::create_dir_all(&dir)?;
    File::create(dir.join(sha256))?.set_modified(SystemTime::now())
}

/// Calls `visit` with the path and size of each file below `dir`, in the directories whose names `enters` accepts.
pub(super) fn visit_files(dir: &Path, enters: &dyn Fn(&str) -> bool, visit: &mut dyn FnMut(PathBuf, u64)) {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        match entry.metadata() {
            Ok(found) if found.is_file() => visit(entry.path(), found.len()),
            Ok(found) if found.is_dir() && enters(&entry.file_name().to_string_lossy()) => {
                visit_files(&entry.path(), enters, visit);
            }
            _ => {}
        }
    }
}

pub(super) async fn link_or_copy(from: PathBuf, to: PathBuf) -> Result<(), SoftwareError> {
    let target = to.clone();
    let placed = blocking(move || {
        to.parent().map_or(Ok(()), fs::create_dir_all)?;
        // Copying onto a link to `from` would empty both.
        drop(fs::remove_file(&to));
        fs::hard_link(&from, &to).or_else(|_| fs::copy(&from, &to).map(drop))
    });
    placed.await.map_err(SoftwareError::at(&target))
}

pub(super) async fn remove(dir: PathBuf) {
    drop(blocking(move || fs::remove_dir_all(dir)).await);
}

pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(io::Error::other)?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_recently_used_packages_go_first() {
        let dir = tempfile::tempdir().unwrap();
        let packages = dir.path().join(PACKAGES_DIR);
        fs::create_dir(&packages).unwrap();
        for (name, days, size) in [("new", 1, 4), ("older", 2, 4), ("used", 3, 4), ("expired", 31, 0)] {
            File::create(packages.join(name)).unwrap().set_len(size).unwrap();
            mark_used(dir.path(), name).unwrap();
            let mark = File::options().write(true).open(dir.path().join(MARKS_DIR).join(name)).unwrap();
            mark.set_modified(SystemTime::now() - Duration::from_hours(24 * days)).unwrap();
        }

        File::options().write(true).open(packages.join("used")).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        let date = || packages.join("used").metadata().unwrap().modified().unwrap();
        let before = date();
        mark_used(dir.path(), "used").unwrap();
        assert_eq!(date(), before, "a pack with a link to it would count as changed");

        trim(dir.path(), 10);
        let mut left: Vec<_> = fs::read_dir(&packages).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        left.sort();
        assert_eq!(left, ["new", "used"]);
    }
}
