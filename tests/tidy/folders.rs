//! The listing of each folder fits on a screen.

use super::{complain, root};
use std::collections::BTreeSet;
use std::fs;

/// `foo.rs` and `foo/` count as one entry.
const ENTRIES_MAX: usize = 40;

#[test]
fn no_folder_has_too_many_entries() {
    let mut crowded = Vec::new();
    let mut dirs = Vec::from([".ci", "scheduler", "p2p", "node", "tests", "examples"].map(|dir| root().join(dir)));
    while let Some(dir) = dirs.pop() {
        let mut subjects = BTreeSet::new();
        for entry in fs::read_dir(&dir).expect("a readable directory").flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let is_generated = name.starts_with('.') || ["target", "__pycache__", "corpus"].contains(&&*name);
            if is_generated {
                continue;
            }

            if entry.path().is_dir() {
                dirs.push(entry.path());
            }
            subjects.insert(name.trim_end_matches(".rs").to_owned());
        }

        if subjects.len() > ENTRIES_MAX {
            crowded.push(format!("{}: {} entries", dir.display(), subjects.len()));
        }
    }
    complain("group these by subject", crowded);
}
