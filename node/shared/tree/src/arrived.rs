//! Remembers which of the files that `--here` leaves out have come from a command. Those are no originals of the user, so
//! a later result may replace them, and a cache that has come that way goes along.
//!
//! Each path that is left out has a file with a short hash for each such file in it. Losing one only protects more files.

use std::collections::{HashMap, HashSet};
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

/// A longer list loses its older half.
const LIST_BYTES_MAX: usize = 8 << 20;

type ArrivalMark = [u8; 16];

/// The lists in one data directory. All paths are absolute.
#[derive(Debug)]
pub struct ArrivedFiles {
    dir: PathBuf,
    read: HashMap<PathBuf, HashSet<ArrivalMark>>,
}

fn mark_of(path: &Path) -> Option<ArrivalMark> {
    let found = path.symlink_metadata().ok()?;
    let date = rc_node_base::file_details::to_nanoseconds(found.modified().ok()?)?;
    let mut hasher = blake3::Hasher::new();
    hasher.update(&found.len().to_be_bytes()).update(&date.to_be_bytes()).update(&crate::system::bytes_of(path));
    hasher.finalize().as_bytes().first_chunk().copied()
}

impl ArrivedFiles {
    /// Reads nothing yet.
    pub fn new(data_dir: &Path) -> Self {
        Self { dir: data_dir.join("arrived"), read: HashMap::new() }
    }

    fn list(&self, left_out: &Path) -> PathBuf {
        self.dir.join(&blake3::hash(&crate::system::bytes_of(left_out)).to_hex()[..32])
    }

    /// Whether a file in the path `left_out` is as it has arrived.
    pub fn has(&mut self, left_out: &Path, path: &Path) -> bool {
        let marks = self.read.entry(self.list(left_out)).or_insert_with_key(|list| {
            let bytes = fs::read(list).unwrap_or_default();
            if bytes.len() > LIST_BYTES_MAX {
                drop(fs::write(list, &bytes[bytes.len() - LIST_BYTES_MAX / 2..]));
            }
            bytes.as_rchunks().1.iter().copied().collect()
        });
        mark_of(path).is_some_and(|mark| marks.contains(&mark))
    }

    /// Notes a file that has just arrived in the path `left_out`.
    pub fn add(&mut self, left_out: &Path, path: &Path) {
        let Some(mark) = mark_of(path) else { return };
        let list = self.list(left_out);
        self.read.get_mut(&list).into_iter().for_each(|marks| _ = marks.insert(mark));

        drop(fs::create_dir(&self.dir));
        drop(File::options().create(true).append(true).open(list).and_then(|mut file| file.write_all(&mark)));
    }
}
