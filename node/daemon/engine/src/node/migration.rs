//! Brings the files that an earlier release has left in the data directory into today's format, before anything reads them.
//! Replicated records are never migrated; [`rc_node_model::stored_forms`] reads those.
//!
//! A migration is a list of steps, and the last one writes the number of the format. Each step is atomic, and the list
//! follows from the files alone. After a kill, the next start therefore finds just the steps that are left.
//!
//! | format | change |
//! |---|---|
//! | 1 | The markers of unsynced blobs move from `blobs/unsynced/`, where 0.5.0 has them, to their blobs. |
//! | | Each cached package gets a file in `software-cache/used/` with the date of its last use. |
//!
//! Releases up to 0.7.0 ignore the number, and can be started on format 1. They then write their own forms again. The
//! markers matter, so they are looked for at each start. A package without a date is only the first to leave the cache.
//!
//! The paths are spelled out here, because a migration must keep its result when a later format moves them.

use crate::start_error::NodeError;
use rc_node_base::durable::{self, PRIVATE, Survives};
use rc_scheduler::BlobHash;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The format that this release reads and writes.
const FORMAT: u32 = 1;
const FORMAT_FILE: &str = "data-format";

const OLD_MARKERS_DIR: &str = "blobs/unsynced";
const OBJECTS_DIR: &str = "blobs/objects";
const PACKAGES_DIR: &str = "software-cache/packages";
const USES_DIR: &str = "software-cache/used";

/// One atomic change of a data directory.
#[derive(Debug)]
enum MigrationStep {
    MoveMarker { from: PathBuf, to: PathBuf },
    RemoveEmptyDir(PathBuf),
    NoteLastUse { package: PathBuf, note: PathBuf },
    WriteFormat(PathBuf),
}

impl MigrationStep {
    fn apply(&self) -> io::Result<()> {
        match self {
            Self::MoveMarker { from, to } => {
                fs::create_dir_all(to.with_file_name(""))?;
                fs::rename(from, to)?;
                durable::sync_names([to])
            }
            Self::RemoveEmptyDir(dir) => fs::remove_dir(dir),
            Self::NoteLastUse { package, note } => {
                let last_use = package.metadata()?.modified()?;
                fs::create_dir_all(note.with_file_name(""))?;
                durable::replace_with(note, b"", Survives::Crash, |file| file.set_modified(last_use))
            }
            // A number that a power cut takes only makes the next start look again.
            Self::WriteFormat(file) => {
                durable::replace(file, format!("{FORMAT}\n").as_bytes(), PRIVATE, Survives::Crash)
            }
        }
    }
}

/// 0 for a directory without a number.
fn stored_format(data_dir: &Path) -> u32 {
    let text = fs::read_to_string(data_dir.join(FORMAT_FILE)).unwrap_or_default();
    text.trim().parse().unwrap_or(0)
}

/// Refuses a directory that a later release has migrated. Call it before anything opens the directory's files.
pub(super) fn check_format(data_dir: &Path) -> Result<(), NodeError> {
    match stored_format(data_dir) {
        0..=FORMAT => Ok(()),
        format => Err(NodeError::NewerFormat { data_dir: data_dir.to_owned(), format, known: FORMAT }),
    }
}

/// Migrates a directory whose lock the caller holds. Blocks.
pub(super) fn migrate(data_dir: &Path) -> io::Result<()> {
    remaining_steps(data_dir)?.iter().try_for_each(MigrationStep::apply)
}

fn remaining_steps(data_dir: &Path) -> io::Result<Vec<MigrationStep>> {
    let mut steps = marker_steps(data_dir)?;
    if stored_format(data_dir) < FORMAT {
        steps.extend(package_steps(data_dir)?);
        steps.push(MigrationStep::WriteFormat(data_dir.join(FORMAT_FILE)));
    }
    Ok(steps)
}

fn marker_steps(data_dir: &Path) -> io::Result<Vec<MigrationStep>> {
    let old_dir = data_dir.join(OLD_MARKERS_DIR);
    let entries = entries_of(&old_dir)?;

    let mut steps = Vec::new();
    for from in &entries {
        let Some(hash) = from.file_name().and_then(|name| name.to_str()?.parse::<BlobHash>().ok()) else { continue };
        let name = hash.to_string();
        let to = data_dir.join(OBJECTS_DIR).join(&name[..2]).join(format!("{name}.unsynced"));
        steps.push(MigrationStep::MoveMarker { from: from.clone(), to });
    }

    // A file that is no marker keeps the directory.
    if old_dir.is_dir() && steps.len() == entries.len() {
        steps.push(MigrationStep::RemoveEmptyDir(old_dir));
    }
    Ok(steps)
}

/// Earlier releases kept the last use of a package as the date of its own file.
fn package_steps(data_dir: &Path) -> io::Result<Vec<MigrationStep>> {
    let mut steps = Vec::new();
    for package in entries_of(&data_dir.join(PACKAGES_DIR))? {
        let note = data_dir.join(USES_DIR).join(package.file_name().unwrap_or_default());
        if package.is_file() && !note.exists() {
            steps.push(MigrationStep::NoteLastUse { package, note });
        }
    }
    Ok(steps)
}

/// A missing directory has no entries.
fn entries_of(dir: &Path) -> io::Result<Vec<PathBuf>> {
    match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries?.map(|entry| Ok(entry?.path())).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use std::time::{Duration, SystemTime};

    /// Writes a file that is dated so many seconds after 1970.
    fn put(dir: &Path, path: &str, content: &str, seconds: u64) {
        let path = dir.join(path);
        fs::create_dir_all(path.with_file_name("")).unwrap();
        fs::write(&path, content).unwrap();
        let file = fs::File::options().write(true).open(path).unwrap();
        file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds)).unwrap();
    }

    /// All files with their contents and dates, except for the number of the format.
    fn files(top: &Path) -> BTreeMap<PathBuf, (String, SystemTime)> {
        let mut files = BTreeMap::new();
        let mut paths = vec![top.to_owned()];
        while let Some(path) = paths.pop() {
            if path.is_dir() {
                paths.extend(entries_of(&path).unwrap());
            } else if !path.ends_with(FORMAT_FILE) {
                let state = (fs::read_to_string(&path).unwrap(), path.metadata().unwrap().modified().unwrap());
                files.insert(path.strip_prefix(top).unwrap().to_owned(), state);
            }
        }
        files
    }

    /// A directory with two markers and two packages, of which one has a noted use.
    fn directory(is_migrated: bool) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        let top = dir.path();
        let [stored, lost] = ["0a", "0b"].map(|byte| byte.repeat(32));
        put(top, &format!("blobs/objects/0a/{stored}"), "blob", 1);
        put(top, "software-cache/packages/old", "package", 2);
        put(top, "software-cache/packages/used", "package", 3);
        put(top, "software-cache/used/used", "", 4);

        if is_migrated {
            put(top, &format!("blobs/objects/0a/{stored}.unsynced"), "", 5);
            put(top, &format!("blobs/objects/0b/{lost}.unsynced"), "", 6);
            put(top, "software-cache/used/old", "", 2);
        } else {
            put(top, &format!("blobs/unsynced/{stored}"), "", 5);
            put(top, &format!("blobs/unsynced/{lost}"), "", 6);
        }
        dir
    }

    #[test]
    fn a_migration_that_is_stopped_after_any_step_ends_at_the_next_start() {
        const STEPS: usize = 5;
        let expected = files(directory(true).path());

        for done in 0..=STEPS {
            let dir = directory(false);
            let steps = remaining_steps(dir.path()).unwrap();
            assert_eq!(steps.len(), STEPS, "{steps:?}");
            steps[..done].iter().for_each(|step| step.apply().unwrap());
            assert_eq!(stored_format(dir.path()) == FORMAT, done == STEPS, "the number comes last");

            migrate(dir.path()).unwrap();
            assert_eq!(files(dir.path()), expected, "stopped after {done} steps");
            assert_eq!(stored_format(dir.path()), FORMAT);
            assert!(remaining_steps(dir.path()).unwrap().is_empty());
        }
    }

    #[test]
    fn the_markers_of_an_earlier_release_that_has_run_again_are_moved_too() {
        let dir = tempfile::tempdir().unwrap();
        migrate(dir.path()).unwrap();

        let hash = "0c".repeat(32);
        put(dir.path(), &format!("blobs/unsynced/{hash}"), "", 1);
        put(dir.path(), "blobs/unsynced/notes.txt", "not a marker", 1);
        migrate(dir.path()).unwrap();

        let expected = [format!("blobs/objects/0c/{hash}.unsynced"), "blobs/unsynced/notes.txt".to_owned()];
        assert_eq!(Vec::from_iter(files(dir.path()).into_keys()), expected.map(PathBuf::from));
    }

    #[tokio::test]
    async fn a_node_leaves_the_directory_of_a_later_release_untouched() {
        let dir = tempfile::tempdir().unwrap();
        put(dir.path(), FORMAT_FILE, &format!("{}\n", FORMAT + 1), 1);

        let error = super::super::boot::open(dir.path()).await.err().unwrap().to_string();
        assert!(error.contains("a newer rc-node has used") && error.contains("upgrade"), "{error}");
        assert_eq!((files(dir.path()).len(), stored_format(dir.path())), (0, FORMAT + 1));
    }
}
