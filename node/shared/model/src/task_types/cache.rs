//! Reads the field `cache` of a command, and checks it against the other fields.

use super::command::{CheckedCommand, relative_path};
use crate::task::error::TaskError;
use rc_scheduler::BlobHash;
use std::path::PathBuf;

const CACHES_MAX: usize = 8;
const NAME_BYTES_MAX: usize = 64;

/// A directory that a device keeps for later commands.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct CacheUse {
    /// Commands with the same name get the same directory.
    pub name: String,
    /// Its path below the work directory.
    pub dir: PathBuf,
}

impl CacheUse {
    /// Reads `NAME:DIR`.
    pub fn parse(entry: &str) -> Result<Self, String> {
        let (name, dir) = entry.split_once(':').ok_or("write NAME:DIR, e.g. npm:.npm")?;
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) || name.contains(char::is_control) {
            return Err(format!("a name has 1 to {NAME_BYTES_MAX} bytes"));
        }
        let dir = relative_path(dir.trim_start_matches("./").trim_end_matches('/')).filter(|dir| !dir.starts_with("~"));
        let dir = dir.ok_or("the directory must be below the command's own; tell the program to use such a one")?;
        Ok(Self { name: name.to_owned(), dir })
    }

    /// The number under which a device lists the cache, for placement.
    pub fn affinity_key(&self) -> u32 {
        BlobHash(blake3::derive_key("rc-node cache", self.name.as_bytes())).short()
    }
}

/// The caches of a command by name, so that commands which wait for each other take them in the same order.
pub(super) fn caches_of(entries: &[&str], command: &CheckedCommand) -> Result<Vec<CacheUse>, TaskError> {
    let invalid = |why: String| TaskError::invalid(format!("`cache` (--cache): {why}"));
    if entries.len() > CACHES_MAX {
        return Err(invalid(format!("a command may have at most {CACHES_MAX} caches")));
    }
    let mut caches =
        entries.iter().map(|entry| CacheUse::parse(entry)).collect::<Result<Vec<_>, _>>().map_err(invalid)?;
    caches.sort();
    caches.dedup();

    for (at, CacheUse { name, dir }) in caches.iter().enumerate() {
        let mut taken = (command.input_files.iter().map(|file| &file.path))
            .chain(command.data.iter().map(|data| &data.path))
            .chain(command.secrets.iter().flat_map(|secret| &secret.file))
            .chain(command.checkpoint.iter().map(|checkpoint| &checkpoint.dir))
            .chain(caches[..at].iter().map(|other| &other.dir));
        if let Some(other) = taken.find(|other| other.starts_with(dir) || dir.starts_with(other)) {
            return Err(invalid(format!(
                "{} overlaps with {}, which the command gets, too",
                dir.display(),
                other.display()
            )));
        } else if caches[..at].iter().any(|other| other.name == *name) {
            return Err(invalid(format!("the name {name} is used twice")));
        } else if command.warm.is_some() {
            return Err(invalid("a warm process would keep it from all other commands".to_owned()));
        }
    }
    Ok(caches)
}
