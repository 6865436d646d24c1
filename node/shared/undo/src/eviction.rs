//! Deletes originals when the user's own job would otherwise fail on a full disk, and counts them so that the job can say so.
//!
//! Suppose that a card has 46 MB free, and a job shrinks 26 films from 4 MB to 2.8 MB each. A local loop finishes, because
//! each film frees its own room. rc-node keeps the old films, so the card is full after 16 results. For the 17th, the
//! evictor deletes the original of the first film, and nothing more. If a result of 200 MB arrived instead, all originals
//! together would not make room for it, so none would go.

use crate::format::linked_id;
use crate::run::StoredRun;
use crate::store::UndoStore;
use rc_node_base::disks::disk_space::file_system_space;
use rc_node_base::file_system::file_id;
use rc_node_base::units::show_size;
use std::collections::{HashMap, VecDeque};
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

/// A run's originals are worth a notice from one part in this many of their disk.
const NOTABLE_SHARE: u64 = 10;
/// The same holds for fewer bytes if they exceed the free space, but not for fewer than these.
pub(crate) const NOTABLE_BYTES_MIN: u64 = 1 << 20;

/// Identifies a file system: by its number where the system tells, and by its size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct DiskIdentity {
    number: Option<u64>,
    total_bytes: u64,
}

fn disk_of(dir: &Path) -> Option<DiskIdentity> {
    let number = file_id(&dir.metadata().ok()?).map(|(disk, _)| disk);
    Some(DiskIdentity { number, total_bytes: file_system_space(dir)?.0 })
}

/// Finds the disks of files, and asks only once for each directory.
#[derive(Default)]
struct DiskLookup(HashMap<PathBuf, Option<DiskIdentity>>);

impl DiskLookup {
    fn disk_of_file(&mut self, file: &Path) -> Option<DiskIdentity> {
        *self.0.entry(file.with_file_name("")).or_insert_with_key(|dir| disk_of(dir))
    }
}

fn lacking_bytes(dir: &Path, needed: u64) -> u64 {
    file_system_space(dir).map_or(0, |(_, free)| needed.saturating_sub(free))
}

/// The free space that a job needs on one disk, in bytes.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct RoomNeed {
    /// For its next step.
    pub now: u64,
    /// For all steps that only succeed together. No original goes unless this much can be freed.
    pub in_all: u64,
}

impl From<u64> for RoomNeed {
    fn from(bytes: u64) -> Self {
        Self { now: bytes, in_all: bytes }
    }
}

/// The directory with the records of originals that have gone, until a job reports them.
const LOSSES_DIR: &str = "evicted";
/// The node's record, which the next job takes. A client's is named after its process, so that no other job takes it.
const NODE_RECORD: &str = "node";

/// Deletes the oldest originals of a disk. It reads the journals again only when its list has run short.
#[derive(Debug, Default)]
pub struct OriginalEvictor {
    /// The store and the disk that `oldest_first` describes.
    listed: Option<(PathBuf, DiskIdentity)>,
    oldest_first: VecDeque<(PathBuf, u64)>,
    listed_bytes: u64,
    is_of_node: bool,
}

impl OriginalEvictor {
    /// An evictor for the node, which leaves it to a client to say what has gone.
    pub fn of_node() -> Self {
        Self { is_of_node: true, ..Self::default() }
    }

    /// Frees room on the disk of `dir`. Returns whether it has deleted anything.
    pub fn make_room(&mut self, store: &UndoStore, dir: &Path, need: RoomNeed) -> bool {
        if lacking_bytes(dir, need.now) == 0 || !store.dir.exists() {
            return false;
        }
        let Ok(_lock) = store.lock(|| false) else { return false };
        self.make_room_with_lock(store, dir, need)
    }

    pub(crate) fn make_room_with_lock(&mut self, store: &UndoStore, dir: &Path, need: RoomNeed) -> bool {
        let lacking = lacking_bytes(dir, need.now);
        let lacking_in_all = lacking_bytes(dir, need.in_all);
        let Some(disk) = disk_of(dir).filter(|_| lacking > 0) else { return false };

        let subject = Some((store.dir.clone(), disk));
        let is_list_usable = self.listed == subject && self.oldest_first.front().is_some_and(|(kept, _)| kept.exists());
        if !is_list_usable || self.listed_bytes < lacking.max(lacking_in_all) {
            self.list(store, dir, disk);
            self.listed = subject;
        }
        if self.listed_bytes < lacking_in_all {
            return false;
        }

        // Some file systems show the freed space only later, so the deleted bytes count too.
        let mut lost = LostOriginals::default();
        while lost.bytes < lacking
            && lacking_bytes(dir, need.now) > 0
            && let Some((kept, bytes)) = self.oldest_first.pop_front()
        {
            self.listed_bytes -= bytes;
            if fs::remove_file(kept).is_ok() {
                lost.files += 1;
                lost.bytes += bytes;
            }
        }

        if self.is_of_node {
            store.record_loss(NODE_RECORD, lost)
        } else {
            store.note_loss(lost)
        }
        lost.files > 0
    }

    fn list(&mut self, store: &UndoStore, dir: &Path, disk: DiskIdentity) {
        let near = dir.canonicalize().unwrap_or_default();
        let mut disks = DiskLookup::default();
        self.oldest_first.clear();
        for mut run in store.runs().into_iter().rev() {
            run.follow_originals(&near);
            // A file with another name would free nothing.
            let frees_room = |(kept, bytes): &(PathBuf, u64)| {
                *bytes > 0 && disks.disk_of_file(kept) == Some(disk) && linked_id(kept).is_none()
            };
            self.oldest_first.extend(run.own_files().into_iter().filter(frees_room));
        }
        self.listed_bytes = self.oldest_first.iter().map(|(_, bytes)| bytes).sum();
    }
}

/// Originals that have gone for lack of room.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LostOriginals {
    pub(crate) files: u64,
    pub(crate) bytes: u64,
}

impl UndoStore {
    /// Records a loss that this process reports. Needs the lock.
    pub(crate) fn note_loss(&self, lost: LostOriginals) {
        self.record_loss(&std::process::id().to_string(), lost);
    }

    fn record_loss(&self, name: &str, LostOriginals { files, bytes }: LostOriginals) {
        if files > 0 {
            let dir = self.dir.join(LOSSES_DIR);
            let log =
                fs::create_dir_all(&dir).and_then(|()| File::options().create(true).append(true).open(dir.join(name)));
            // Only the notice depends on it.
            drop(log.and_then(|mut log| log.write_all(format!("{files} {bytes}\n").as_bytes())));
        }
    }

    /// Says how many originals have gone for lack of room since the last call: for this process, for the node, and for the
    /// processes that have ended without saying so.
    pub fn take_loss_notice(&self, has_ended: fn(i32) -> bool) -> Option<String> {
        let is_ours = |name: &str| name == std::process::id().to_string() || name.parse().ok().is_none_or(has_ended);
        let entries = self.dir.join(LOSSES_DIR).read_dir().ok()?.flatten();
        let records = Vec::from_iter(entries.filter(|entry| entry.file_name().to_str().is_some_and(is_ours)));
        if records.is_empty() {
            return None;
        }

        let _lock = self.lock(|| false).ok()?;
        let mut lost = LostOriginals::default();
        for record in records {
            let log = fs::read_to_string(record.path()).unwrap_or_default();
            drop(fs::remove_file(record.path()));
            for (files, bytes) in log.lines().filter_map(|line| line.split_once(' ')) {
                lost.files = lost.files.saturating_add(files.parse().unwrap_or(0));
                lost.bytes = lost.bytes.saturating_add(bytes.parse().unwrap_or(0));
            }
        }
        self.forget_byte_count();

        let size = show_size(lost.bytes);
        let what = match lost.files {
            0 => return None,
            1 => format!("1 original ({size}) was deleted; its run"),
            files => format!("{files} originals ({size}) were deleted, the oldest first; their runs"),
        };
        Some(format!("the disk was full, so {what} can no longer be undone whole"))
    }

    /// The directory that has the runs.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Whether the store exists, and its disk has less than so many bytes free.
    pub fn is_short_of(&self, bytes: u64) -> bool {
        bytes > 0 && lacking_bytes(&self.dir, bytes) > 0
    }

    /// The same, and the store has originals that would have to go.
    pub fn would_give_way(&self, bytes: u64) -> bool {
        let has_originals = |run: &StoredRun| run.own_files().iter().any(|(kept, _)| kept.starts_with(&self.dir));
        self.is_short_of(bytes) && self.runs().iter().any(has_originals)
    }

    /// Whether a directory is on the store's disk.
    pub fn shares_disk_with(&self, dir: &Path) -> bool {
        disk_of(dir) == disk_of(&self.dir)
    }
}

impl StoredRun {
    /// Says so if its originals take much of a disk.
    pub(crate) fn space_notice(&self) -> Option<String> {
        let mut disks = DiskLookup::default();
        let mut by_disk = HashMap::<_, (u64, PathBuf)>::new();
        for (_, original) in self.recorded_originals() {
            let Some((kept, bytes)) = original.intact_copy().zip(original.state.file_bytes()) else { continue };
            by_disk.entry(disks.disk_of_file(&kept)).or_insert((0, kept)).0 += bytes;
        }

        let notable = by_disk.into_values().filter_map(|(bytes, kept)| {
            let (total, free) = file_system_space(kept.parent()?)?;
            let is_notable = bytes >= NOTABLE_BYTES_MIN && bytes >= free.min(total / NOTABLE_SHARE);
            is_notable.then_some((bytes, free))
        });
        let (bytes, free) = notable.max()?;
        Some(format!(
            "the originals of this run take {} for 7 days, and their disk has {} left; to delete them: rc-node undo {} --forget",
            show_size(bytes),
            show_size(free),
            self.undo_argument()
        ))
    }
}
