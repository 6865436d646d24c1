//! The URLs whose content this device has got, in memory and in a file with a line for each: the hash of the URL, and
//! that of the content. The file is a cache, so it is not synced: a lost line costs one download.

use rc_scheduler::BlobHash;
use std::collections::HashMap;
use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;

/// Lines that may be added before those of removed blobs are dropped, besides as many as there were.
const LINES_SPARE: usize = 64;

/// Tells whether a blob is on this disk.
type BlobCheck<'a> = &'a dyn Fn(&BlobHash) -> bool;

pub(super) struct DownloadIndex {
    file: PathBuf,
    blobs: HashMap<BlobHash, BlobHash>,
    /// Lines that may be added until the file is written anew.
    lines_left: usize,
}

/// A URL may hold a secret, and is up to 8 KiB long.
fn key_of(url: &str) -> BlobHash {
    BlobHash(*blake3::hash(url.as_bytes()).as_bytes())
}

fn line((key, blob): (&BlobHash, &BlobHash)) -> String {
    format!("{key} {blob}\n")
}

impl DownloadIndex {
    /// Reads the file. Blocks.
    pub(super) fn open(file: PathBuf, is_here: BlobCheck<'_>) -> Self {
        let bytes = fs::read(&file).unwrap_or_default();
        let read = |line: &str| line.split_once(' ').and_then(|(key, blob)| key.parse().ok().zip(blob.parse().ok()));
        let mut blobs: HashMap<_, _> = String::from_utf8_lossy(&bytes).lines().filter_map(read).collect();
        blobs.retain(|_, blob| is_here(blob));
        // The first entry rewrites the file, whose last line may be torn.
        Self { file, blobs, lines_left: 0 }
    }

    pub(super) fn get(&self, url: &str) -> Option<BlobHash> {
        self.blobs.get(&key_of(url)).copied()
    }

    /// Adds an entry. Blocks.
    pub(super) fn insert(&mut self, url: &str, blob: BlobHash, is_here: BlobCheck<'_>) {
        let key = key_of(url);
        self.blobs.insert(key, blob);
        let written = if self.lines_left == 0 {
            self.blobs.retain(|_, blob| is_here(blob));
            self.lines_left = self.blobs.len() + LINES_SPARE;
            fs::write(&self.file, self.blobs.iter().map(line).collect::<String>())
        } else {
            self.lines_left -= 1;
            let file = File::options().create(true).append(true).open(&self.file);
            file.and_then(|mut file| file.write_all(line((&key, &blob)).as_bytes()))
        };
        if let Err(error) = written {
            tracing::warn!(%error, "cannot note a download; it may be repeated after a restart");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_keeps_the_downloads_that_are_here_and_does_not_grow() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("downloads");
        let (kept, gone) = (BlobHash([1; 32]), BlobHash([2; 32]));
        let is_here = |blob: &BlobHash| *blob == kept;
        fs::write(&file, "a torn li").unwrap();
        let mut index = DownloadIndex::open(file.clone(), &is_here);
        index.insert("first", kept, &is_here);
        (0..1_000).for_each(|n| index.insert(&n.to_string(), gone, &is_here));
        index.insert("last", kept, &is_here);
        assert!(fs::read_to_string(&file).unwrap().lines().count() < 2 * LINES_SPARE);
        let index = DownloadIndex::open(file, &is_here);
        assert_eq!(["first", "999", "last"].map(|url| index.get(url)), [Some(kept), None, Some(kept)]);
    }
}
