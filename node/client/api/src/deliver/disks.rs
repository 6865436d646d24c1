//! Notices a disk that is not mounted. Its mount point looks like an empty folder: a job would find no files there, and
//! its results would fill the disk below and vanish with the next mount.
//!
//! A file in the data directory notes each mount point that a job has used. `/etc/fstab` names the others.

use crate::ShortHash;
use crate::describe::MapError;
use crate::system::{FileId, file_id, file_name, path_bytes};
use rc_node_base::locks::locked;
use std::collections::{HashMap, HashSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

/// The mount points of this device.
#[derive(Debug)]
pub struct KnownDisks {
    notes_dir: PathBuf,
    /// Each with the id of its directory, once that is known to be mounted and noted.
    points: Mutex<HashMap<PathBuf, Option<FileId>>>,
}

fn id_of(path: &Path) -> Option<FileId> {
    file_id(&path.metadata().ok()?)
}

/// The fields of each line of a table of the system.
fn rows(table: &str) -> Vec<Vec<PathBuf>> {
    let text = String::from_utf8_lossy(&fs::read(table).unwrap_or_default()).into_owned();
    let row = |line: &str| line.split_ascii_whitespace().map(|field| field.replace("\\040", " ").into()).collect();
    text.lines().filter(|line| !line.trim_start().starts_with('#')).map(row).collect()
}

/// The places where a disk is mounted now.
fn mounted() -> HashSet<PathBuf> {
    // A sandbox mounts a granted directory under its own name, also if it is a bare mount point.
    let point = |row: Vec<PathBuf>| row.get(4).filter(|point| point.file_name() != row[3].file_name()).cloned();
    let of_mac = fs::read_dir("/Volumes").into_iter().flatten().flatten().map(|entry| entry.path());
    let of_mac =
        of_mac.filter(|path| id_of(path).zip(id_of("/Volumes".as_ref())).is_some_and(|(own, above)| own.0 != above.0));
    rows("/proc/self/mountinfo").into_iter().filter_map(point).chain(of_mac).collect()
}

impl KnownDisks {
    /// Reads the notes and the tables of the system.
    pub fn new(data_dir: &Path) -> Self {
        let notes_dir = data_dir.join("disks");
        let noted = notes_dir.read_dir().into_iter().flatten().flatten().flat_map(|note| fs::read(note.path()));
        let listed = rows("/etc/fstab").into_iter().filter_map(|row| row.into_iter().nth(1));
        let all = noted.map(|path| file_name(path).into()).chain(listed).chain(mounted());
        // `/tmp` is a file system of its own in some sandboxes and after some boots.
        let points = all.filter(|point| point.parent().is_some() && point != Path::new("/tmp"));
        Self { points: Mutex::new(points.map(|point| (point, None)).collect()), notes_dir }
    }

    /// Fails if a directory lies on a disk that is not mounted. The directory need not exist.
    pub fn check(&self, dir: &Path) -> Result<(), MapError> {
        let real = std::path::absolute(Path::new(".").join(dir))
            .and_then(|dir| crate::system::without_links(&dir))
            .unwrap_or_default();
        let mut points = locked(&self.points);
        let Some(point) = real.ancestors().find(|above| points.contains_key(*above)) else { return Ok(()) };
        let id = id_of(point);
        if id.is_some() && points[point] == id {
            return Ok(());
        }

        let note = self.notes_dir.join(String::from(ShortHash::of_real_path(point)));
        let is_bare = || !point.read_dir().is_ok_and(|mut names| names.next().is_some());
        if mounted().contains(point) {
            // Before the first start of a node, there is no data directory.
            drop(fs::create_dir(&self.notes_dir));
            points
                .insert(point.to_owned(), id.filter(|_| note.exists() || fs::write(&note, path_bytes(point)).is_ok()));
        } else if note.exists() || is_bare() {
            let record =
                if note.exists() { note.display().to_string() } else { "any line for it in /etc/fstab".to_owned() };
            let hint = format!("mount it; if it is an ordinary folder now, delete {record}");
            return Err(MapError::usage(format!("the disk at {} is not mounted", point.display()), hint));
        } else {
            points.insert(point.to_owned(), id);
        }
        Ok(())
    }
}
