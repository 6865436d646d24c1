//! Reads a directory with all that a user could notice about its files.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

/// Dates before this one, in seconds since 1970, were chosen; later ones are the time of the run.
const CHOSEN_BEFORE: i64 = 1_500_000_000;
const BACKUPS: &str = ".rc-node-backup";

#[derive(Debug, PartialEq, Eq)]
enum Item {
    Directory { mode: String },
    Link { to: String },
    File { lines: Vec<String>, mode: String, names: u64, date: Option<(i64, i64)> },
}

/// The items by path.
#[derive(Debug)]
pub struct Tree(BTreeMap<String, Item>);

fn lines(path: &Path) -> Vec<String> {
    let mut bytes = fs::read(path).expect("a file");
    if bytes.starts_with(b"\x1f\x8b") {
        let file = fs::File::open(path).expect("a file");
        bytes = Command::new("gzip").arg("-d").stdin(file).output().expect("gzip is installed").stdout;
    }
    let mut lines: Vec<_> = String::from_utf8_lossy(&bytes).lines().map(str::to_owned).collect();
    // Commands that run at the same time add to it in any order.
    if path.file_name().is_some_and(|name| name == "all.txt" || name == "al-0") {
        lines.sort();
    }
    lines
}

impl Tree {
    pub fn of(root: &Path) -> Self {
        let (mut items, mut dirs) = (BTreeMap::new(), vec![root.to_owned()]);
        while let Some(dir) = dirs.pop() {
            for entry in fs::read_dir(dir).expect("a directory") {
                let path = entry.expect("an entry").path();
                let about = path.symlink_metadata().expect("it is there");
                let mode = format!("{:o}", about.mode() & 0o7777);
                let item = if about.is_dir() {
                    dirs.push(path.clone());
                    Item::Directory { mode }
                } else if let Ok(to) = path.read_link() {
                    Item::Link { to: to.display().to_string() }
                } else {
                    let date =
                        Some((about.mtime(), about.mtime_nsec())).filter(|(seconds, _)| *seconds < CHOSEN_BEFORE);
                    Item::File { lines: lines(&path), mode, names: about.nlink(), date }
                };
                items.insert(path.strip_prefix(root).expect("below it").display().to_string(), item);
            }
        }
        Self(items)
    }

    /// The paths at which two trees differ, apart from backups.
    pub fn differences(&self, other: &Self) -> BTreeSet<String> {
        let paths = self.0.keys().chain(other.0.keys()).filter(|path| !path.contains(BACKUPS));
        paths.filter(|path| self.0.get(*path) != other.0.get(*path)).cloned().collect()
    }
}
