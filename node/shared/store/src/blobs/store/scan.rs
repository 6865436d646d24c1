//! Builds the index of a store from its files, its journal and the tasks on this disk.

use super::index::{BlobEntry, BlobIndex, FreshArrival, RECENT, StoreTime, micros};
use super::journal::JournalLine;
use super::read_members;
use super::unsynced::MARKER_ENDING;
use crate::blobs::refs::TaskBlobs;
use rc_node_base::blobs::DRAFTS_DIR;
use rc_scheduler::{BlobHash, TaskId};
use std::collections::{HashMap, HashSet};
use std::fs::{self, Metadata};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

fn store_time(time: SystemTime) -> StoreTime {
    time.duration_since(SystemTime::UNIX_EPOCH).map_or(0, micros)
}

fn hash_in(path: &Path) -> Option<BlobHash> {
    path.file_stem()?.to_str()?.parse().ok()
}

/// Also removes unfinished writes of an earlier run, but keeps unfinished fetches. Returns the markers of
/// [unsynced](super::unsynced) blobs, too.
pub(super) fn scan(
    dir: &Path,
    grace: Duration,
    journal: &HashMap<BlobHash, JournalLine>,
    tasks: Vec<(TaskId, TaskBlobs)>,
) -> io::Result<(BlobIndex, Vec<PathBuf>)> {
    for part in ["objects", "partial", "new", DRAFTS_DIR] {
        fs::create_dir_all(dir.join(part))?;
    }

    for left in fs::read_dir(dir.join("new"))?.flatten() {
        fs::remove_file(left.path())?;
    }

    // The clock of a device without a battery starts in 1970.
    let began = journal.values().map(|line| line.used).fold(store_time(SystemTime::now()), Ord::max);
    let mut index = BlobIndex::new(grace, began);
    let now = index.now();
    // Without a journal, the blobs that are left of removed tasks would look like new uploads.
    let mut removed = HashSet::new();
    for (task, blobs) in tasks {
        removed.extend(blobs.hashes().filter(|_| journal.is_empty() && blobs.is_removed()));
        index.refs.replace(task, Some(blobs));
    }

    for (hash, claims) in &mut index.refs.blobs {
        claims.taken = journal.get(hash).map_or(0, |line| line.taken).min(claims.awaited);
    }

    let written = |about: &Metadata| about.modified().map_or(began, store_time).min(began);
    let mut markers = Vec::new();
    for shard in fs::read_dir(dir.join("objects"))?.flatten() {
        for file in fs::read_dir(shard.path())?.flatten() {
            let path = file.path();
            if path.extension() == Some(MARKER_ENDING.as_ref()) {
                markers.push(path);
                continue;
            }

            if path.extension().is_some() && !path.with_extension("").exists() {
                // The list of a blob that was never moved into place.
                fs::remove_file(&path)?;
            }

            let Some(hash) = hash_in(&path) else { continue };
            if path.extension().is_some() {
                continue;
            }

            let about = file.metadata()?;
            let line = journal.get(&hash).copied().filter(|line| line.used > 0).unwrap_or_else(|| {
                index.unsaved.insert(hash);
                JournalLine { used: written(&about), is_fresh: true, ..JournalLine::default() }
            });
            let is_claimed = index.refs.blobs.contains_key(&hash) || removed.contains(&hash);
            let arrival = FreshArrival { began: line.used, ended: line.used, until: index.after(line.used, RECENT) };

            let entry = BlobEntry {
                bytes: about.len(),
                // The directory has not outlived the process, but the blob is still data for later tasks.
                unpacked: line.unpacked.and(Some(0)),
                used: line.used,
                until: if line.is_released { index.after(line.used, RECENT) } else { index.after(now, grace) },
                claimed: if is_claimed { now } else { 0 },
                fresh: (line.is_fresh && !is_claimed).then_some(arrival),
                is_released: line.is_released,
                was_private: line.was_private,
                list: None,
            };

            // A file that cannot be read is found to be damaged when it is needed.
            let members = if line.is_plain { None } else { read_members(&path).unwrap_or_default() };
            index.insert(hash, entry, members);
        }
    }

    for file in fs::read_dir(dir.join("partial"))?.flatten() {
        let (Some(hash), Ok(about)) = (hash_in(&file.path()), file.metadata()) else { continue };
        let (bytes, used) = index.partials.entry(hash).or_default();
        *bytes += about.len();
        *used = written(&about).max(*used);
        index.used += about.len();
    }
    Ok((index, markers))
}
