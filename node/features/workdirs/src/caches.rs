//! The directories of `--cache`. One moves into a work directory and back, so a crash during its command only costs the
//! cache.
//!
//! `caches/KEY/files` is the directory, and `caches/KEY/note` its [`CacheNote`].

use crate::kept::{clear, free_bytes};
use crate::walk;
use rc_node_base::clock::system_ms;
use rc_node_base::disks::disk_space::BLOB_SPARE_BYTES;
use rc_node_base::file_system::directory_builder;
use rc_node_base::locks::locked;
use rustix::fs::{CWD, renameat};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use tokio::sync::OwnedMutexGuard;

/// Caches take at most one part in this many of the disk's usable space.
const DISK_SHARE: u64 = 2;
const CACHES_MAX: usize = 64;
const UNUSED_MS_MAX: u64 = 30 * 24 * 3_600_000;
/// After this time the system has written most files by itself, so that a sync is cheap.
const SYNC_AFTER_MS: u64 = 60_000;

/// Keeps an affinity key in the device's record until it is dropped.
pub type CacheListing = Box<dyn Send + Sync>;

#[derive(Default, Serialize, Deserialize)]
struct CacheNote {
    affinity: u32,
    bytes: u64,
    used_ms: u64,
    /// The boot in which its files were written, until they are synced. A power cut may leave them empty.
    unsynced_in: Option<String>,
}

/// A cache between two commands.
struct StoredCache {
    note: CacheNote,
    _listing: Option<CacheListing>,
}

type CacheSlot = Arc<tokio::sync::Mutex<Option<StoredCache>>>;

/// The caches of a device. The default has no place for any.
#[derive(Default)]
pub struct CacheDirs {
    root: PathBuf,
    slots: Mutex<BTreeMap<String, CacheSlot>>,
    list: OnceLock<Box<dyn Fn(u32) -> CacheListing + Send + Sync>>,
}

/// The right to use a cache. Its functions block.
pub struct CacheTurn {
    dir: PathBuf,
    affinity: u32,
    listing: Option<CacheListing>,
    stored: OwnedMutexGuard<Option<StoredCache>>,
}

impl std::fmt::Debug for CacheDirs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("CacheDirs").field(&self.root).finish()
    }
}

/// Without such an id, each start of the node counts as a boot.
fn boot_id() -> String {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_else(|_| std::process::id().to_string())
}

impl CacheNote {
    fn write(&self, dir: &Path) -> io::Result<()> {
        fs::write(dir.join("note"), serde_json::to_vec(self)?)
    }
}

impl CacheDirs {
    pub(crate) fn open(root: PathBuf) -> Self {
        let mut slots = BTreeMap::new();
        for found in fs::read_dir(&root).into_iter().flatten().flatten() {
            let note = fs::read(found.path().join("note")).ok().and_then(|json| serde_json::from_slice(&json).ok());
            match note.filter(|note: &CacheNote| note.unsynced_in.as_ref().is_none_or(|boot| *boot == boot_id())) {
                Some(note) => {
                    let slot = Arc::new(Some(StoredCache { note, _listing: None }).into());
                    slots.insert(found.file_name().to_string_lossy().into_owned(), slot);
                }
                None => clear(&found.path()),
            }
        }
        Self { root, slots: Mutex::new(slots), list: OnceLock::new() }
    }

    /// No code that can panic runs under the lock.
    fn slots(&self) -> MutexGuard<'_, BTreeMap<String, CacheSlot>> {
        locked(&self.slots)
    }

    /// Has each cache listed from now on.
    pub fn list_with(&self, list: impl Fn(u32) -> CacheListing + Send + Sync + 'static) {
        for (_, mut slot) in self.idle() {
            slot.iter_mut()
                .filter(|stored| stored.note.affinity != 0)
                .for_each(|stored| stored._listing = Some(list(stored.note.affinity)));
        }
        self.list.get_or_init(|| Box::new(list));
    }

    /// Waits until no other command has the cache. `key` is a name for a file. `None` if there is no place for caches.
    pub async fn turn(&self, key: &str, affinity: u32) -> Option<CacheTurn> {
        self.root.parent()?;
        let slot = Arc::clone(self.slots().entry(key.to_owned()).or_default());
        let listing = self.list.get().map(|list| list(affinity));
        Some(CacheTurn { dir: self.root.join(key), affinity, listing, stored: slot.lock_owned().await })
    }

    /// The same without waiting, for a cache that placement does not know. `None` if another command has it.
    pub fn free_turn(&self, key: &str) -> Option<CacheTurn> {
        self.root.parent()?;
        let stored = Arc::clone(self.slots().entry(key.to_owned()).or_default()).try_lock_owned().ok()?;
        Some(CacheTurn { dir: self.root.join(key), affinity: 0, listing: None, stored })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.slots().is_empty()
    }

    /// The caches that no command has, the longest unused first.
    fn idle(&self) -> Vec<(PathBuf, OwnedMutexGuard<Option<StoredCache>>)> {
        let mut slots = self.slots();
        slots.retain(|_, slot| Arc::strong_count(slot) > 1 || slot.try_lock().is_ok_and(|stored| stored.is_some()));
        let lock =
            |(key, slot): (&String, &CacheSlot)| Some((self.root.join(key), Arc::clone(slot).try_lock_owned().ok()?));
        let mut idle: Vec<_> = slots.iter().filter_map(lock).collect();
        idle.sort_by_key(|(_, slot)| slot.as_ref().map(|stored| stored.note.used_ms));
        idle
    }

    /// Removes caches until the limits hold and the disk has `needed` bytes free, and syncs those that have rested.
    /// Returns the bytes that it has freed. Blocks.
    pub(crate) fn make_room(&self, needed: u64) -> u64 {
        let idle = self.idle();
        let before: u64 = idle.iter().filter_map(|(_, slot)| Some(slot.as_ref()?.note.bytes)).sum();
        let mut bytes = before;
        let mut count = idle.len();
        for (dir, mut slot) in idle {
            let Some(StoredCache { note, .. }) = &mut *slot else { continue };
            let free = free_bytes(&self.root);
            let budget = free.saturating_add(bytes).saturating_sub(BLOB_SPARE_BYTES) / DISK_SHARE;
            let unused_ms = system_ms().abs_diff(note.used_ms);

            if free < needed || bytes > budget || count > CACHES_MAX || unused_ms > UNUSED_MS_MAX {
                bytes -= note.bytes;
                count -= 1;
                *slot = None;
                // Half a directory must not pass for a whole one.
                drop(forget(&dir));
                clear(&dir);
            } else if unused_ms > SYNC_AFTER_MS && note.unsynced_in.take().is_some() {
                // After a failure, the next boot drops the cache.
                drop(sync_file_system(&dir).and_then(|()| note.write(&dir)));
            }
        }
        before - bytes
    }
}

fn forget(dir: &Path) -> io::Result<()> {
    fs::remove_file(dir.join("note"))?;
    rc_node_base::durable::sync(dir)
}

#[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "only Linux syncs a single file system"))]
fn sync_file_system(dir: &Path) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::fs::syncfs(fs::File::open(dir)?)?;
    #[cfg(not(target_os = "linux"))]
    rustix::fs::sync();
    Ok(())
}

impl CacheTurn {
    /// A file that lasts as long as the cache, and that its command does not see.
    pub fn side_file(&self) -> PathBuf {
        self.dir.join("inputs")
    }

    /// Lets the command begin without the stored files.
    pub fn discard(&mut self) {
        *self.stored = None;
    }

    /// Puts the cache at `path` below `top`, which is free or an empty directory. Returns `false` if there was none.
    pub fn move_in(&mut self, top: &Path, path: &Path) -> io::Result<bool> {
        let (parent, name) = walk::open_parent(top, path)?;
        let is_stored = self.stored.take().is_some() && forget(&self.dir).is_ok();
        if is_stored && renameat(CWD, self.dir.join("files"), parent, name).is_ok() {
            return Ok(true);
        }

        clear(&self.dir);
        directory_builder(0o700).recursive(true).create(&self.dir).map(|()| false)
    }

    /// Takes the directory back, after the command's end.
    pub fn keep(mut self, top: &Path, path: &Path) {
        let kept = || {
            let (parent, name) = walk::open_parent(top, path)?;
            renameat(parent, name, CWD, self.dir.join("files"))?;
            // This fails for anything but a directory.
            let (bytes, _) = walk::shrink(&self.dir.join("files"), |bytes| bytes)?.unwrap_or_default();
            let note = CacheNote { affinity: self.affinity, bytes, used_ms: system_ms(), unsynced_in: Some(boot_id()) };
            note.write(&self.dir).map(|()| note)
        };
        match kept() {
            Ok(note) => *self.stored = Some(StoredCache { note, _listing: self.listing }),
            // The command may remove its cache.
            Err(_) => clear(&self.dir),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs `command` in a work directory with the cache at `a/c`. Returns whether the cache was there.
    async fn used(caches: &CacheDirs, command: impl FnOnce(&Path)) -> bool {
        let work = tempfile::tempdir().unwrap();
        let path = Path::new("a/c");
        fs::create_dir_all(work.path().join(path)).unwrap();
        let mut turn = caches.turn("key", 1).await.unwrap();
        let was_there = turn.move_in(work.path(), path).unwrap();
        command(work.path());
        turn.keep(work.path(), path);
        was_there
    }

    #[tokio::test]
    async fn a_cache_outlasts_the_node_but_not_a_power_cut_or_a_lack_of_room() {
        let root = tempfile::tempdir().unwrap();
        let open = || CacheDirs::open(root.path().to_owned());
        assert!(!used(&open(), |work| fs::write(work.join("a/c/f"), "1").unwrap()).await);
        assert!(used(&open(), |work| assert!(work.join("a/c/f").exists())).await);

        let caches = open();
        assert!(used(&caches, |_| assert_eq!(caches.make_room(u64::MAX), 0)).await);
        assert!(caches.make_room(u64::MAX) > 0);
        assert!(!used(&caches, |_| ()).await);

        let note = CacheNote { unsynced_in: Some("another boot".to_owned()), ..CacheNote::default() };
        note.write(&root.path().join("key")).unwrap();
        assert!(!used(&open(), |_| ()).await);
    }

    #[tokio::test]
    async fn no_link_brings_another_directory_into_a_cache() {
        let [root, private] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let caches = CacheDirs::open(root.path().to_owned());
        fs::create_dir(private.path().join("c")).unwrap();
        for link in ["a", "a/c", "a"] {
            let swap = |work: &Path| {
                fs::remove_dir_all(work.join(link)).unwrap();
                std::os::unix::fs::symlink(private.path(), work.join(link)).unwrap();
            };
            assert!(!used(&caches, swap).await && private.path().join("c").exists());
        }
    }
}
