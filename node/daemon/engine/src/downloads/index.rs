//! The URLs whose content this device has got, in memory and in a file with a line for each: the hash of the URL, that
//! of the content with [`VOLATILE`], and its validator. The file is a cache, so it is not synced: a lost line costs one download.

use super::wire::UrlContent;
use rc_scheduler::{BlobHash, BlobRef};
use std::collections::HashMap;
use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;

/// Lines that may be added before those of removed blobs are dropped, besides as many as there were.
const LINES_SPARE: usize = 64;

/// Follows the hash of content that is known to change.
const VOLATILE: &str = "~";

/// Tells whether a blob is on this disk.
type BlobCheck<'a> = &'a dyn Fn(&BlobHash) -> bool;

pub(super) struct DownloadIndex {
    file: PathBuf,
    blobs: HashMap<BlobHash, UrlContent>,
    /// Lines that may be added until the file is written anew.
    lines_left: usize,
}

/// A URL may hold a secret, and is up to 8 KiB long.
fn key_of(url: &str) -> BlobHash {
    BlobHash(*blake3::hash(url.as_bytes()).as_bytes())
}

fn line((key, content): (&BlobHash, &UrlContent)) -> String {
    let validator = content.validator.iter().filter(|text| !text.contains('\n')).map(|text| format!(" {text}"));
    let mark = if content.is_volatile { VOLATILE } else { "" };
    format!("{key} {}{mark}{}\n", content.blob.hash, String::from_iter(validator))
}

/// The store knows the length, and a restart forgets the time of the last check.
fn read_line(line: &str) -> Option<(BlobHash, UrlContent)> {
    let mut words = line.splitn(3, ' ');
    let key = words.next()?.parse().ok()?;
    let hash = words.next()?;
    let blob = BlobRef { hash: hash.trim_end_matches(VOLATILE).parse().ok()?, bytes: 0 };
    let validator = words.next().map(str::to_owned);
    Some((key, UrlContent { blob, checked: None, validator, is_volatile: hash.ends_with(VOLATILE) }))
}

impl DownloadIndex {
    /// Reads the file. Blocks.
    pub(super) fn open(file: PathBuf, is_here: BlobCheck<'_>) -> Self {
        let bytes = fs::read(&file).unwrap_or_default();
        let mut blobs: HashMap<_, _> = String::from_utf8_lossy(&bytes).lines().filter_map(read_line).collect();
        blobs.retain(|_, content| is_here(&content.blob.hash));
        // The first entry rewrites the file, whose last line may be torn.
        Self { file, blobs, lines_left: 0 }
    }

    pub(super) fn get(&self, url: &str) -> Option<UrlContent> {
        self.blobs.get(&key_of(url)).cloned()
    }

    /// Adds an entry. Blocks.
    pub(super) fn insert(&mut self, url: &str, content: &UrlContent, is_here: BlobCheck<'_>) {
        let key = key_of(url);
        let before = self.blobs.insert(key, content.clone());
        if before.is_some_and(|before| line((&key, &before)) == line((&key, content))) {
            return;
        }

        let written = if self.lines_left == 0 {
            self.blobs.retain(|_, content| is_here(&content.blob.hash));
            self.lines_left = self.blobs.len() + LINES_SPARE;
            fs::write(&self.file, self.blobs.iter().map(line).collect::<String>())
        } else {
            self.lines_left -= 1;
            let file = File::options().create(true).append(true).open(&self.file);
            file.and_then(|mut file| file.write_all(line((&key, content)).as_bytes()))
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
        let [kept, gone] = &[1, 2].map(|byte| UrlContent {
            blob: BlobRef { hash: BlobHash([byte; 32]), bytes: 0 },
            checked: None,
            is_volatile: true,
            validator: Some("a date".to_owned()),
        });
        let is_here = |blob: &BlobHash| *blob == kept.blob.hash;
        fs::write(&file, "a torn li").unwrap();
        let mut index = DownloadIndex::open(file.clone(), &is_here);
        index.insert("first", kept, &is_here);
        (0..1_000).for_each(|n| index.insert(&n.to_string(), gone, &is_here));
        index.insert("last", kept, &is_here);
        assert!(fs::read_to_string(&file).unwrap().lines().count() < 2 * LINES_SPARE);
        let index = DownloadIndex::open(file, &is_here);
        assert_eq!(["first", "999", "last"].map(|url| index.get(url)), [Some(kept.clone()), None, Some(kept.clone())]);
    }
}
