//! Notices a disk that is not mounted. Its mount point looks like an empty folder: a task would find no files there, and
//! its results would fill the disk below and vanish with the next mount.
//!
//! A file in the data directory notes each mount point that has been seen with its disk. `/etc/fstab` names the others.
//! The node applies the rule to the granted paths of each task, and a client to the files that it reads and writes itself.

use crate::disks::mount_table::{Mount, MountTable, path_of_bytes, unescaped_path};
use crate::file_system::{FileId, file_id, without_links};
use crate::locks::locked;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, HashMap, HashSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

/// Disks are noted unasked down to this many levels below a granted directory, as `/media/NAME/LABEL` is below `/media`.
/// Deeper mounts are often those of containers, which come and go by the thousand.
const NOTED_LEVELS_MAX: usize = 2;

/// The mount points of this device.
#[derive(Debug)]
pub struct KnownDisks {
    notes_dir: PathBuf,
    /// The noted mount points, for a process that cannot reach `notes_dir`.
    copied_notes: Option<BTreeSet<PathBuf>>,
    /// All known mount points. The value is the id that the directory had when it passed [`Self::check`], which accepts
    /// it at once while it has that id. `None` if it is unchecked, or if its note could not be written.
    points: Mutex<HashMap<PathBuf, Option<FileId>>>,
}

/// The node's findings, for a process in the sandbox.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct DiskNotes {
    notes_dir: PathBuf,
    absent: BTreeSet<PathBuf>,
}

/// A disk that is not mounted.
#[derive(Debug, Clone, thiserror::Error)]
#[error("the disk at {} is not mounted", .point.display())]
#[non_exhaustive]
pub struct AbsentDisk {
    /// Its mount point.
    pub point: PathBuf,
    note: Option<PathBuf>,
}

impl AbsentDisk {
    /// Says what the owner can do.
    pub fn hint(&self) -> String {
        let record = self.note.as_ref().map_or("any line for it in /etc/fstab".into(), |note| note.to_string_lossy());
        format!("mount it; if it is an ordinary directory now, delete {record}")
    }

    /// The line for the error output of a command that finds an empty directory in place of the disk.
    pub fn notice(&self) -> String {
        format!("rc-node: {self}; {}\n", self.hint())
    }

    /// The lines of a command's error output that are such notices.
    pub fn notices_in(stderr: &str) -> impl Iterator<Item = &str> {
        stderr.lines().filter(|line| line.starts_with("rc-node: the disk at ") && line.contains(" is not mounted; "))
    }
}

fn id_of(path: &Path) -> Option<FileId> {
    file_id(&path.metadata().ok()?)
}

/// The mount points in `/etc/fstab`.
fn listed_points() -> Vec<PathBuf> {
    let table = fs::read("/etc/fstab").unwrap_or_default();
    let lines = table.split(|byte| *byte == b'\n').filter(|line| !line.trim_ascii_start().starts_with(b"#"));
    let points = lines.filter_map(|line| line.split(u8::is_ascii_whitespace).filter(|field| !field.is_empty()).nth(1));
    points.map(unescaped_path).collect()
}

/// Equal names suggest that a sandbox has mounted a granted directory. Such a mount proves no disk, because the sandbox
/// does so for an empty mount point, too.
fn proves_disk(mount: &Mount) -> bool {
    mount.point.file_name() != mount.root.file_name()
}

/// Whether an entry of `/Volumes` on macOS lies on another file system than `/Volumes` itself.
fn is_mounted_volume(path: &Path) -> bool {
    match (id_of(path), id_of("/Volumes".as_ref())) {
        (Some((device, _)), Some((parent_device, _))) => device != parent_device,
        _ => false,
    }
}

/// The mount points that have a disk now.
fn mounted(table: &MountTable) -> HashSet<PathBuf> {
    let volumes = fs::read_dir("/Volumes").into_iter().flatten().flatten().map(|entry| entry.path());
    let on_macos = volumes.filter(|path| is_mounted_volume(path));
    let on_linux = table.mounts().iter().filter(|mount| proves_disk(mount)).map(|mount| mount.point.clone());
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
        let points = noted.map(path_of_bytes).chain(listed_points()).chain(mounted(&MountTable::read()));
        Self::with_points(notes_dir, None, points)
    }

    /// Knows the absent disks that the node has passed on with [`Self::notes_within`], and those that are mounted now.
    pub fn from_notes(DiskNotes { notes_dir, absent: mut points }: DiskNotes) -> Self {
        points.extend(mounted(&MountTable::read()));
        Self::with_points(notes_dir, Some(points.clone()), points.into_iter())
    }

    fn with_points(
        notes_dir: PathBuf,
        copied_notes: Option<BTreeSet<PathBuf>>,
        points: impl Iterator<Item = PathBuf>,
    ) -> Self {
        // `/` is always mounted. `/tmp` is a file system of its own only in some sandboxes and after some boots.
        let points = points.filter(|point| point.parent().is_some() && point != Path::new("/tmp"));
        Self { notes_dir, copied_notes, points: Mutex::new(points.map(|point| (point, None)).collect()) }
    }

    /// Fails if a path lies on a disk that is not mounted, and otherwise notes its disk. The path need not exist.
    pub fn check(&self, path: &Path) -> Result<(), AbsentDisk> {
        let real =
            std::path::absolute(Path::new(".").join(path)).and_then(|path| without_links(&path)).unwrap_or_default();
        let mut points = locked(&self.points);
        let Some(point) = real.ancestors().find(|above| points.contains_key(*above)) else { return Ok(()) };
        let id = id_of(point);
        if id.is_some() && points[point] == id {
            return Ok(());
        }

        let table = MountTable::read();
        if mounted(&table).contains(point) {
            let is_noted = id.is_some() && self.note(point);
            points.insert(point.to_owned(), if is_noted { id } else { None });
            return Ok(());
        }

        self.check_unmounted(point, &table)?;
        points.insert(point.to_owned(), id);
        Ok(())
    }

    /// The absent disks whose mount points lie below one of these directories, which have no links. Notes the others.
    /// Touches no mounted disk, because one that the task does not use may not answer.
    pub fn absent_below(&self, dirs: &[PathBuf]) -> Vec<AbsentDisk> {
        let is_below = |point: &&PathBuf| dirs.iter().any(|dir| point.starts_with(dir)) && !dirs.contains(point);
        let below: BTreeSet<_> = locked(&self.points).keys().filter(is_below).cloned().collect();
        if below.is_empty() {
            return Vec::new();
        }

        let table = MountTable::read();
        let mounted = mounted(&table);
        let mut absent = Vec::new();
        for point in below {
            if mounted.contains(&point) {
                self.note(&point);
            } else {
                absent.extend(self.check_unmounted(&point, &table).err());
            }
        }
        absent
    }

    /// Notes the disks on which these paths lie, and those close below them. Touches none of them, because that would
    /// mount an automounted disk again as soon as it has been unmounted.
    pub fn note_mounted(&self, paths: &[PathBuf]) {
        let points = locked(&self.points);
        let mut mounted = mounted(&MountTable::read());
        mounted.retain(|point| points.contains_key(point));

        for path in paths {
            let containing = path.ancestors().find(|above| mounted.contains(*above));
            let is_close = |point: &&Path| point.ancestors().take(1 + NOTED_LEVELS_MAX).any(|above| above == path);
            for point in mounted.iter().map(PathBuf::as_path).filter(is_close).chain(containing) {
                self.note(point);
            }
        }
    }

    /// The absent disks at and below these paths. Notes the others.
    pub fn notes_within(&self, paths: &[PathBuf]) -> DiskNotes {
        let absent = paths.iter().filter_map(|path| self.check(path).err()).chain(self.absent_below(paths));
        DiskNotes { notes_dir: self.notes_dir.clone(), absent: absent.map(|disk| disk.point).collect() }
    }

    /// Judges a known mount point without a disk. If no disk has been seen there and it has files, it is an ordinary folder.
    fn check_unmounted(&self, point: &Path, table: &MountTable) -> Result<(), AbsentDisk> {
        let is_noted = self.is_noted(point);
        if !is_noted && (table.mounts().iter().any(|mount| mount.point == point) || has_entries(point)) {
            return Ok(());
        }
        Err(AbsentDisk { point: point.to_owned(), note: is_noted.then(|| self.note_file(point)) })
    }

    fn is_noted(&self, point: &Path) -> bool {
        self.copied_notes.as_ref().map_or_else(|| self.note_file(point).exists(), |notes| notes.contains(point))
    }

    /// Returns whether the note exists afterwards. It does not if no node has made the data directory yet.
    fn note(&self, point: &Path) -> bool {
        let is_noted = self.is_noted(point);
        if is_noted || self.copied_notes.is_some() {
            return is_noted;
        }

        drop(fs::create_dir(&self.notes_dir));
        fs::write(self.note_file(point), point.as_os_str().as_encoded_bytes()).is_ok()
    }

    fn note_file(&self, point: &Path) -> PathBuf {
        self.notes_dir.join(&blake3::hash(point.as_os_str().as_encoded_bytes()).to_hex()[..32])
    }
}
