//! Keeps the disks in a cell in step with the device's. Runs in the spawner, which stays in the device's mount namespace.
//!
//! A cell has copies of the device's mounts. The kernel writes out a disk only when its last copy goes, and `umount` does
//! not look for copies: it would succeed, and the owner would pull a disk that lacks files. Take a service that may read
//! `/media`:
//!
//! 1. The owner mounts `/media/usb`. The spawner opens that mount, and [attaches](super::disk_change) a read-only copy
//!    in the cell.
//! 2. `umount /media/usb` finds the open file, and fails as busy.
//! 3. The service is removed. The spawner collects its cell and closes the file. Now `umount` succeeds, and writes out
//!    the disk.
//!
//! Slave mounts (`mount_namespaces(7)`) cannot do this. A mount that propagates is as writable as on the device, also
//! below a read-only grant, and has no guards for the node's own files. An unmount does not propagate from a private
//! mount, nor to a copy that is itself the grant or that has further mounts on it.

use std::collections::BTreeSet;
use std::fs;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use rc_node_base::disks::mount_table::{Mount, MountTable, rebased};
use rustix::fs::{Mode, OFlags};

use super::super::{PlacedPath, SYSTEM_DIRS, mounted_at};
use super::child::PreparedLaunch;
use super::disk_change::{self, DiskChange, ShownDirectory};
use super::root::{granted, path_of};
use super::view::is_system;
use super::wire::LaunchMessage;

/// The disks of one cell. Drop it only after the cell has ended.
pub(super) struct CellDisks {
    /// The cell sends its namespaces here once it is built. `None` if it has no grants. The namespaces hold the copies,
    /// so this field is dropped before `held`.
    namespaces: Option<UnixStream>,
    /// The device's mounts of which the cell has a copy, each with the file that keeps it busy. There is no file if
    /// this user may not enter a directory above the mount point.
    held: Vec<(Mount, Option<OwnedFd>)>,
    grants: Vec<PathBuf>,
    writable: Vec<PathBuf>,
    places: Vec<PlacedPath>,
    own_paths: Vec<PathBuf>,
    /// The file systems without which the node does not run, so that nobody ejects them.
    fixed_devices: BTreeSet<String>,
}

impl CellDisks {
    /// Keeps the disks busy that the cell for this program will copy. Also returns the socket for the cell's namespaces.
    pub(super) fn hold(start: &PreparedLaunch, table: &MountTable) -> (Self, Option<UnixStream>) {
        let launch = &start.launch;
        let grants = shown_grants(launch);
        let (namespaces, to_spawner) = (!grants.is_empty()).then(UnixStream::pair).and_then(Result::ok).unzip();
        let writable = launch.write.iter().map(path_of).filter(|path| !is_system(path));

        let mut disks = Self {
            namespaces,
            held: Vec::new(),
            grants,
            writable: writable.map(Path::to_owned).collect(),
            places: launch.places.clone(),
            own_paths: launch.own_paths.iter().map(|path| path_of(path).to_owned()).collect(),
            fixed_devices: fixed_devices(start, table),
        };

        for mount in table.mounts() {
            let is_among_programs = launch.system.is_none() && is_system(&mount.point);
            let can_lose_files = mount.is_on_block_device() && mount.has_option("rw");
            if (is_among_programs && can_lose_files) || !disks.granted_parts(mount, table).is_empty() {
                disks.keep_busy(mount);
            }
        }
        (disks, to_spawner)
    }

    /// Whether the cell keeps a disk busy.
    pub(super) fn holds_any(&self) -> bool {
        !self.held.is_empty()
    }

    /// Repeats in the cell what has changed between two tables of the device.
    pub(super) fn follow(&mut self, before: &MountTable, now: &MountTable) {
        let mut change = DiskChange::default();

        // `umount --lazy` removes a busy mount, too.
        self.held.retain(|(mount, _)| now.has(mount));
        for mount in before.mounts().iter().filter(|mount| !now.has(mount)) {
            change.detached.extend(self.shown_directories(mount, before).into_iter().flat_map(|shown| shown.targets));
        }

        for mount in now.mounts().iter().filter(|mount| !before.has(mount)) {
            let shown = self.shown_directories(mount, now);
            if !shown.is_empty() {
                self.keep_busy(mount);
            }
            change.attached.extend(shown);
        }

        if let Some(namespaces) = &self.namespaces {
            disk_change::start(change, namespaces);
        }
    }

    fn keep_busy(&mut self, mount: &Mount) {
        if !self.fixed_devices.contains(&mount.device) {
            let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
            let file = rustix::fs::open(&mount.point, flags, Mode::empty());
            self.held.push((mount.clone(), file.ok()));
        }
    }

    /// The parts of a mount that are granted: all of it if it lies in a grant, and each grant that lies in it.
    fn granted_parts(&self, mount: &Mount, table: &MountTable) -> BTreeSet<PathBuf> {
        let mut parts = BTreeSet::new();
        for grant in &self.grants {
            if mount.point.starts_with(grant) {
                parts.insert(mount.point.clone());
            } else if grant.starts_with(&mount.point) && table.containing(grant).is_some_and(|it| it.is_same(mount)) {
                parts.insert(grant.clone());
            }
        }
        parts
    }

    /// The granted parts of a mount that may come and go in a running cell. Only a new cell has guards for a part with
    /// files of the node.
    fn shown_directories(&self, mount: &Mount, table: &MountTable) -> Vec<ShownDirectory> {
        let parts = self.granted_parts(mount, table).into_iter();
        let harmless = parts.filter(|part| !self.overlaps_own_paths(part, table));
        harmless
            .map(|source| ShownDirectory {
                is_writable: self.writable.iter().any(|grant| source.starts_with(grant)),
                targets: self.targets(&source),
                source,
            })
            .collect()
    }

    fn overlaps_own_paths(&self, dir: &Path, table: &MountTable) -> bool {
        let overlap = |one: &Path, other: &Path| one.starts_with(other) || other.starts_with(one);
        let places = table.places_of(dir);
        self.own_paths.iter().any(|own| {
            places.iter().any(|place| overlap(place, own)) || table.places_of(own).iter().any(|it| overlap(it, dir))
        })
    }

    /// The paths at which the cell shows a granted directory.
    fn targets(&self, source: &Path) -> Vec<PathBuf> {
        let placed = self.places.iter().filter_map(|place| rebased(source, &place.source, &place.path));
        placed.chain([mounted_at(source)]).collect()
    }
}

/// The granted paths that the cell shows. Those among the system's programs have no mounts of their own.
fn shown_grants(launch: &LaunchMessage) -> Vec<PathBuf> {
    if launch.system.is_some() {
        return granted(launch).map(|(path, _)| path.to_owned()).collect();
    }
    launch.read.iter().chain(&launch.write).map(|path| path_of(path).to_owned()).collect()
}

/// The file systems with the root directory, the system's programs and the work directory.
fn fixed_devices(start: &PreparedLaunch, table: &MountTable) -> BTreeSet<String> {
    let work = start.work.as_ref().and_then(|dir| fs::read_link(format!("/proc/self/fd/{}", dir.as_raw_fd())).ok());
    let needed = SYSTEM_DIRS.into_iter().chain(["/"]).map(Path::new).chain(work.as_deref());
    needed.filter_map(|path| table.containing(path)).map(|mount| mount.device.clone()).collect()
}
