//! Notices a disk that is not mounted. Its mount point looks like an empty folder: a job would find no files there, and
//! its results would fill the disk below and vanish with the next mount.
//!
//! A file in the data directory notes each mount point that a job has used. `/etc/fstab` names the others.

use crate::ShortHash;
use crate::describe::MapError;
use crate::system::{FileId, file_name, id_of, path_bytes};
use rc_node_base::locks::locked;
use std::collections::{HashMap, HashSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

/// The mount points of this device.
#[derive(Debug)]
pub struct KnownDisks {
    notes_dir: PathBuf,
    /// All known mount points. The value is the id that the directory had when it passed [`Self::check`], which accepts
    /// it at once while it has that id. `None` if it is unchecked, or if its note could not be written.
    points: Mutex<HashMap<PathBuf, Option<FileId>>>,
}

/// The fields of each line of a system table such as `/etc/fstab`.
fn rows(table: &str) -> Vec<Vec<PathBuf>> {
    let text = String::from_utf8_lossy(&fs::read(table).unwrap_or_default()).into_owned();
    let row = |line: &str| line.split_ascii_whitespace().map(|field| field.replace("\\040", " ").into()).collect();
    text.lines().filter(|line| !line.trim_start().starts_with('#')).map(row).collect()
}

/// The mount point in a row of `/proc/self/mountinfo`.
fn mount_point(row: Vec<PathBuf>) -> Option<PathBuf> {
    let [_, _, _, root, point, ..] = &row[..] else { return None };
    // `root` is the directory that is mounted at `point`. Equal names suggest that a sandbox has mounted a granted
    // directory. Such a row proves no disk, because the sandbox does so for an empty mount point, too.
    (point.file_name() != root.file_name()).then(|| point.clone())
}

/// Whether an entry of `/Volumes` on macOS lies on another file system than `/Volumes` itself.
fn is_mounted_volume(path: &Path) -> bool {
    match (id_of(path), id_of("/Volumes".as_ref())) {
        (Some((device, _)), Some((parent_device, _))) => device != parent_device,
        _ => false,
    }
}

/// The mount points that have a disk now.
fn mounted() -> HashSet<PathBuf> {
    let volumes = fs::read_dir("/Volumes").into_iter().flatten().flatten().map(|entry| entry.path());
    let on_macos = volumes.filter(|path| is_mounted_volume(path));
    let on_linux = rows("/proc/self/mountinfo").into_iter().filter_map(mount_point);
    on_linux.chain(on_macos).collect()
}

fn has_entries(dir: &Path) -> bool {
    dir.read_dir().is_ok_and(|mut entries| entries.next().is_some())
}

impl KnownDisks {
    /// Reads the notes and the tables of the system.
    pub fn new(data_dir: &Path) -> Self {
        let notes_dir = data_dir.join("disks");
        let noted = notes_dir.read_dir().into_iter().flatten().flatten().flat_map(|note| fs::read(note.path()));
        let listed = rows("/etc/fstab").into_iter().filter_map(|row| row.into_iter().nth(1));
        let all = noted.map(|path_as_bytes| file_name(path_as_bytes).into()).chain(listed).chain(mounted());

        // `/` is always mounted. `/tmp` is a file system of its own only in some sandboxes and after some boots.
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
        if mounted().contains(point) {
            // This fails if the directory exists, or if no node has made the data directory yet. The latter leaves no note.
            drop(fs::create_dir(&self.notes_dir));
            let is_noted = id.is_some() && (note.exists() || fs::write(&note, path_bytes(point)).is_ok());
            points.insert(point.to_owned(), if is_noted { id } else { None });
        } else if note.exists() || !has_entries(point) {
            let record =
                if note.exists() { note.display().to_string() } else { "any line for it in /etc/fstab".to_owned() };
            let hint = format!("mount it; if it is an ordinary folder now, delete {record}");
            return Err(MapError::usage(format!("the disk at {} is not mounted", point.display()), hint));
        } else {
            // No job has seen a disk at this point, and it has files, so it is an ordinary folder.
            points.insert(point.to_owned(), id);
        }
        Ok(())
    }
}
