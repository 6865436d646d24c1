//! Builds the file system of a cell in a mount namespace, from parts of the device's own. Files that are not
//! mounted there do not exist for the program.

use std::ffi::{CStr, CString, OsStr};
use std::fs;
use std::io::{self, Write};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

use super::super::file_calls::expire_mount;
use super::super::own_paths::PathGuard;
use super::super::sys::check;
use super::super::user::TaskUser;
use super::super::{SystemRoot, WORK, mounted_at};
use super::child::{LaunchFailure, LaunchSite, at};
use super::overlay;
use super::own_system::{self, OpenSystem};
use super::places;
use super::remount::remount;
use super::served_root::mount_served;
use super::shm::SHM_DIR;
use super::stamp::{PathStamp, await_later_time};
use super::view::{self, VisiblePath, is_system};
use super::wire::{LaunchMessage, LaunchStep, OsBytes};

/// Where the new file system is built. It hides what was there, and is not visible under this path afterwards.
const STAGING: &str = "/tmp";
/// The host name that programs see.
const HOST_NAME: &str = "rc-node";
/// The options of a `/tmp` that is not the work directory. It is in memory, and no limit of the task counts it.
/// A command gets [one on its disk](super::disk_tmp) on top of it.
const OWN_TMP: &CStr = c"mode=0700,size=64m,nr_inodes=4096";
/// The options of the file system for pseudo-terminals, of which the whole device has a few thousand.
const TERMINALS: &CStr = c"newinstance,ptmxmode=0666,mode=0600,max=64";

/// The properties of a finished file system.
pub(super) struct BuiltRoot {
    /// Whether `/proc` hides the init process, whose counters tell of earlier programs. Needs Linux 5.8.
    pub(super) hides_init: bool,
    /// The directories of `/tmp` that programs can change, if that is a file system of its own.
    pub(super) tmp_dirs: Vec<PathStamp>,
}

/// Maps the user to itself in the new user namespace, in which no other user exists; root becomes somebody else.
/// Only a package manager gets id 0.
pub(super) fn map_user(user: TaskUser, is_installing: bool) -> io::Result<()> {
    let inside = if is_installing { TaskUser { uid: 0, gid: 0 } } else { user.within_namespace() };
    // Unprivileged processes must write this before `gid_map`.
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("{} {} 1", inside.uid, user.uid))?;
    fs::write("/proc/self/gid_map", format!("{} {} 1", inside.gid, user.gid))
}

/// Builds the file system and makes it the root. Expects the work directory to be the current directory.
pub(super) fn build(
    site: &LaunchSite,
    launch: &LaunchMessage,
    root_server: Option<UnixStream>,
) -> Result<BuiltRoot, LaunchFailure> {
    // If paths below /tmp are granted, /tmp must be a directory of its own, or they would be mounted in the work
    // directory.
    let own_tmp = launch.overlay.is_none()
        && mount_points(launch).any(|seen| seen.starts_with("/tmp"))
        && granted(launch).all(|(_, seen)| !Path::new("/tmp").starts_with(seen));
    let mut sources = open_sources(launch).map_err(at(LaunchStep::Root))?;
    if let Some(node) = root_server {
        let served = mount_served(STAGING.as_ref(), &node).and_then(|()| OpenSystem::open(STAGING.as_ref()));
        sources.1 = Some(served.map_err(at(LaunchStep::Fuse))?);
    }

    let assembled = match (sources, &launch.overlay) {
        ((granted, Some(image)), Some(name)) => {
            overlay::mount_image(&image, &Path::new(SystemRoot::OVERLAYS).join(name))
                .map_err(at(LaunchStep::Overlay))?;
            furnish_image(site, launch, granted)
        }
        (sources, _) => assemble(site, launch, sources, own_tmp),
    };

    assembled.map_err(at(LaunchStep::Root))?;
    let placed = places::prepare(launch, own_tmp).map_err(at(LaunchStep::Place))?;
    let proc = staged("/proc");
    let flags = libc::MS_NOSUID | libc::MS_NODEV | libc::MS_NOEXEC;
    make_dir(&proc).map_err(at(LaunchStep::Proc))?;

    let hides_init = mount(c"proc", &proc, Some(c"proc"), flags, Some(c"hidepid=ptraceable")).is_ok();
    if !hides_init {
        mount(c"proc", &proc, Some(c"proc"), flags, None).map_err(at(LaunchStep::Proc))?;
    }

    enter(launch).map_err(at(LaunchStep::Root))?;
    places::mount(launch, &placed).map_err(at(LaunchStep::Place))?;
    let tmp_dirs = if own_tmp { open_tmp(launch).map_err(at(LaunchStep::Root))? } else { Vec::new() };
    Ok(BuiltRoot { hides_init, tmp_dirs })
}

/// The granted paths that need a mount, each with the path at which the program sees it. System paths are mounted
/// read-only anyway, even if write access was granted.
pub(super) fn granted(launch: &LaunchMessage) -> impl Iterator<Item = (&Path, PathBuf)> {
    let all = launch.read.iter().chain(&launch.write).map(path_of).map(|path| (path, mounted_at(path)));
    all.filter(|(_, seen)| !is_system(seen) || launch.system.is_some() && seen.starts_with("/opt"))
}

/// The paths at which the program sees its grants, its alias, its links, its outer mounts and the places that it needs.
fn mount_points(launch: &LaunchMessage) -> impl Iterator<Item = PathBuf> {
    let places = launch.places.iter().filter(|place| !place.is_optional).map(|place| place.path.as_path());
    let links = launch.links.iter().map(|(path, _)| path_of(path)).chain(places);
    granted(launch)
        .map(|(_, seen)| seen)
        .chain(links.chain(launch.alias_path()).chain(launch.outer_mounts()).map(Path::to_owned))
}

/// Opens a granted path. Fails if a task has chosen it, and it now leads elsewhere.
pub(super) fn open_granted(launch: &LaunchMessage, path: &Path) -> io::Result<OwnedFd> {
    let file = rustix::fs::open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?;
    let is_chosen = launch.chosen.iter().any(|chosen| path_of(chosen) == path);
    if is_chosen && fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd()))? != path {
        return Err(io::Error::from_raw_os_error(libc::ELOOP));
    }
    Ok(file)
}

/// The open paths of [`granted`], by the paths at which the program sees them.
type OpenGrants = Vec<(PathBuf, OwnedFd)>;

/// Opens all that is to be mounted, because mounting on the staging directory may hide it.
fn open_sources(launch: &LaunchMessage) -> io::Result<(OpenGrants, Option<OpenSystem>)> {
    // An unmount on the device still reaches the disks that the cell is about to drop.
    set_propagation(Path::new("/"), libc::MS_SLAVE)?;
    let open = |(path, seen): (&Path, PathBuf)| open_granted(launch, path).map(|file| (seen, file));
    let system = if launch.is_served { None } else { launch.system.as_ref() };
    let system = system.map(|path| OpenSystem::open(path_of(path))).transpose()?;
    Ok((granted(launch).map(open).collect::<Result<_, _>>()?, system))
}

fn mount_work(launch: &LaunchMessage) -> io::Result<()> {
    let work = staged(launch.mount_point());
    make_dir(&work)?;
    bind(OsStr::new("."), &work, 0)?;
    if launch.is_nested {
        std::os::unix::fs::symlink(&launch.directories()[0], staged(WORK))?;
    }
    Ok(())
}

/// Completes the file system of an image.
fn furnish_image(site: &LaunchSite, launch: &LaunchMessage, granted: OpenGrants) -> io::Result<()> {
    overlay::make_room(granted.iter().map(|(seen, _)| seen))?;
    if launch.is_served {
        overlay::complete_served()?;
    }
    mount_work(launch)?;
    mount_memory(&staged(launch.mount_point()).join(SystemRoot::OVERLAYS))?;
    let generated = staged("/dev/.etc");
    write_settings(site, launch, &generated).and_then(|()| overlay::add_settings(&generated, launch.network))?;
    make_devices()?;
    mount_grants(launch, granted)
}

fn assemble(
    site: &LaunchSite,
    launch: &LaunchMessage,
    (granted, system): (OpenGrants, Option<OpenSystem>),
    own_tmp: bool,
) -> io::Result<()> {
    mount_memory(STAGING.as_ref())?;
    mount_work(launch)?;
    let [_, _, tmp] = launch.directories();
    if own_tmp {
        make_dir(&staged("/tmp"))?;
        let flags = libc::MS_NOSUID | libc::MS_NODEV | libc::MS_NOATIME;
        mount(c"tmpfs", &staged("/tmp"), Some(c"tmpfs"), flags, Some(OWN_TMP))?;
    } else if !granted.iter().any(|(seen, _)| seen.starts_with("/tmp")) {
        std::os::unix::fs::symlink(&tmp, staged("/tmp"))?;
    }
    if !mount_points(launch).any(|seen| seen.starts_with("/var/tmp")) {
        make_dir(&staged("/var"))?;
        std::os::unix::fs::symlink(&tmp, staged("/var/tmp"))?;
    }

    let generated = staged(if system.is_some() { "/dev/.etc" } else { "/etc" });
    write_settings(site, launch, &generated)?;
    match system {
        Some(system) if launch.is_installing => system.mount(true)?,
        Some(system) => {
            system.mount(false)?;
            own_system::cover_settings(&generated, launch.network)?;
            // A mount point must not be made in the installed files, nor behind one of their links.
            let dirs = granted.iter().filter_map(|(seen, _)| Some((seen.parent()?, seen.file_name()?)));
            for (dir, name) in dirs.filter(|(dir, _)| ["/etc", "/opt", "/var"].iter().any(|top| dir.starts_with(top))) {
                make_alias_point(dir, own_tmp)?;
                rebuild_without(&staged_path(dir), name)?;
            }
        }
        None => {
            for (path, piece) in site.view.pieces.iter().filter(|(path, _)| path != Path::new(view::HOSTS)) {
                show(path, piece)?;
            }
        }
    }
    make_devices()?;

    mount_grants(launch, granted)?;
    for (path, target) in &launch.links {
        make_link(path_of(path), path_of(target), own_tmp)?;
    }
    launch.outer_mounts().chain(launch.alias_path()).try_for_each(|path| make_alias_point(path, own_tmp))
}

/// The node's own paths that the program could see. An image has them only in granted directories.
fn guards(launch: &LaunchMessage) -> impl Iterator<Item = (&Path, PathGuard)> {
    let all = launch.guards.iter().map(|(path, guard)| (path_of(path), *guard));
    all.filter(|(path, _)| launch.overlay.is_none() || granted(launch).any(|(_, seen)| path.starts_with(seen)))
}

fn mount_grants(launch: &LaunchMessage, mut granted: OpenGrants) -> io::Result<()> {
    // A guard comes after the grants around it, and before those inside it.
    for (path, guard) in guards(launch) {
        granted.extract_if(.., |(seen, _)| path.starts_with(seen)).try_for_each(mount_granted)?;
        unless_closed(launch, mount_guard(&staged_path(path), guard))?;
    }
    granted.into_iter().try_for_each(mount_granted)
}

/// Covers a directory with a small one in memory.
pub(super) fn mount_memory(dir: &Path) -> io::Result<()> {
    mount(c"tmpfs", dir, Some(c"tmpfs"), libc::MS_NOSUID | libc::MS_NODEV, Some(c"mode=0755,size=4m"))
}

/// Writes the files of `/etc` that describe the cell into `dir`.
fn write_settings(site: &LaunchSite, launch: &LaunchMessage, dir: &Path) -> io::Result<()> {
    make_dir(dir)?;
    let [_, task_home, _] = launch.directories();
    let home = launch.home.as_deref().unwrap_or(&task_home);
    let mut settings = view::generated_settings(site.user.within_namespace(), home, HOST_NAME, launch.network);
    if let Some(login) = &launch.login {
        settings.retain(|(path, _)| !view::ACCOUNTS.contains(path));
        settings.extend(view::named_accounts(site.user.within_namespace(), login, home));
    }
    settings.extend(launch.network.then(|| (view::HOSTS, view::device_hosts_with(HOST_NAME))));
    settings.extend(launch.hosts.iter().map(|(name, address)| (view::HOSTS, format!("{address} {name}\n"))));
    for (path, text) in settings {
        let path = dir.join(path.trim_start_matches("/etc/"));
        fs::File::options().create(true).append(true).open(path)?.write_all(text.as_bytes())?;
    }
    Ok(())
}

/// Makes a symbolic link, unless the program sees something of the device at `path`.
fn make_link(path: &Path, target: &Path, own_tmp: bool) -> io::Result<()> {
    let link = staged_path(path);
    if link.symlink_metadata().is_ok() {
        return Ok(());
    }
    make_alias_point(path, own_tmp)?;
    fs::remove_dir(&link).and_then(|()| std::os::unix::fs::symlink(target, link))
}

/// Makes a directory at `path` without changing any of the device's.
pub(super) fn make_alias_point(path: &Path, own_tmp: bool) -> io::Result<()> {
    let mut dir = PathBuf::from(STAGING);
    let mut rest = path.iter().skip(1).peekable();
    while let Some(name) = rest.next_if(|name| dir.join(name).symlink_metadata().is_ok_and(|found| found.is_dir())) {
        dir.push(name);
    }
    let Some(missing) = rest.next() else { return Ok(()) };

    let own = if own_tmp && path.starts_with("/tmp") { staged("/tmp") } else { STAGING.into() };
    if dir.metadata()?.dev() != own.metadata()?.dev() {
        rebuild_without(&dir, missing)?;
    }
    fs::create_dir(dir.join(missing))?;
    let target = staged_path(path);
    make_dir(&target)?;
    // Writing to `..` must fail, because nothing there comes back.
    let mut made = target.ancestors().take_while(|above| *above != dir);
    made.try_for_each(|above| rc_node_base::file_system::set_mode(above, 0o555))
}

/// Covers a directory of the device, such as `/opt`, with one in memory that has all its entries but one.
fn rebuild_without(dir: &Path, left_out: &OsStr) -> io::Result<()> {
    let covered = fs::File::open(dir)?;
    mount_memory(dir)?;
    let entries = fs::read_dir(format!("/proc/self/fd/{}", covered.as_raw_fd()))?;
    for entry in entries.flatten().filter(|entry| entry.file_name() != left_out) {
        let target = dir.join(entry.file_name());
        if let Ok(link) = entry.path().read_link() {
            std::os::unix::fs::symlink(link, target)?;
        } else {
            make_mount_point(&target, entry.file_type()?.is_dir())?;
            bind(entry.path().as_os_str(), &target, libc::MS_REC)?;
        }
    }
    Ok(())
}

fn mount_granted((path, file): (PathBuf, OwnedFd)) -> io::Result<()> {
    let target = staged_path(&path);
    let source = format!("/proc/self/fd/{}", file.as_raw_fd());
    make_mount_point(&target, fs::metadata(&source)?.is_dir())?;
    bind(OsStr::new(&source), &target, libc::MS_REC)
}

/// Makes a path a mount point. A hidden one is empty then.
fn mount_guard(target: &Path, guard: PathGuard) -> io::Result<()> {
    if guard < PathGuard::Hidden {
        return bind(target.as_os_str(), target, libc::MS_REC);
    }
    if fs::metadata(target)?.is_dir() {
        return mount(c"tmpfs", target, Some(c"tmpfs"), libc::MS_NOSUID | libc::MS_NODEV, Some(c"mode=0755,size=64k"));
    }

    let empty = staged("/dev/.empty");
    fs::File::create(&empty)?;
    bind(empty.as_os_str(), target, 0)
}

/// A path that the cell cannot reach needs no guard: its programs have no more rights.
/// A system of its own lacks the device's paths.
fn unless_closed(launch: &LaunchMessage, guarded: io::Result<()>) -> io::Result<()> {
    match guarded.as_ref().map_err(io::Error::raw_os_error) {
        Err(Some(libc::EACCES)) => Ok(()),
        Err(Some(libc::ENOENT)) if launch.system.is_some() => Ok(()),
        _ => guarded,
    }
}

fn make_devices() -> io::Result<()> {
    make_dir(&staged(SHM_DIR))?;
    make_dir(&staged("/dev/pts"))?;
    // Programs without terminals also run on a kernel that has none.
    let _ = mount(c"devpts", &staged("/dev/pts"), Some(c"devpts"), libc::MS_NOSUID | libc::MS_NOEXEC, Some(TERMINALS));
    // `/dev/tty` is a process's controlling terminal, which must not be the node's.
    let has_none = rustix::fs::open("/dev/tty", OFlags::CLOEXEC, Mode::empty()).err() == Some(rustix::io::Errno::NXIO);

    for path in view::DEVICES.into_iter().chain(has_none.then_some("/dev/tty")) {
        let target = staged(path);
        fs::File::create(&target)?;
        bind(OsStr::new(path), &target, 0)?;
    }

    for (target, name) in [
        ("/proc/self/fd", "/dev/fd"),
        ("/proc/self/fd/0", "/dev/stdin"),
        ("/proc/self/fd/1", "/dev/stdout"),
        ("/proc/self/fd/2", "/dev/stderr"),
        ("pts/ptmx", "/dev/ptmx"),
    ] {
        std::os::unix::fs::symlink(target, staged(name))?;
    }
    Ok(())
}

/// Leaves nothing in this mount namespace but `dir`, which becomes the root.
pub(super) fn keep_only(dir: &Path) -> io::Result<()> {
    bind(dir.as_os_str(), STAGING.as_ref(), libc::MS_REC)?;
    pivot_to_staging()
}

fn pivot_to_staging() -> io::Result<()> {
    rustix::process::chdir(STAGING)?;
    // SAFETY: NUL-terminated strings. `pivot_root` mounts the old root on top of the new one, and `umount2` removes it.
    unsafe {
        check(libc::syscall(libc::SYS_pivot_root, c".".as_ptr(), c".".as_ptr()))?;
        check(libc::umount2(c".".as_ptr(), libc::MNT_DETACH))?;
    }
    Ok(rustix::process::chdir("/")?)
}

/// Makes the new file system the root, read-only except for what is granted.
fn enter(launch: &LaunchMessage) -> io::Result<()> {
    pivot_to_staging()?;
    // A mount that propagates later would be writable. The spawner attaches [`disks`](super::disks) instead.
    set_propagation(Path::new("/"), libc::MS_PRIVATE)?;
    set_attributes(Path::new("/"), ATTR_RDONLY | ATTR_NOSUID, 0, true)?;
    set_attributes(Path::new(launch.mount_point()), ATTR_NODEV, ATTR_RDONLY, false)?;
    if launch.is_installing {
        own_system::installed_mounts().try_for_each(|path| set_attributes(&path, 0, ATTR_RDONLY, false))?;
    }

    if launch.overlay.is_some() {
        set_attributes(Path::new("/"), 0, ATTR_RDONLY, false)?;
        overlay::make_mount_points(launch)?;
    }

    if launch.writes_proc {
        set_attributes(Path::new("/proc"), 0, ATTR_RDONLY, false)?;
    }

    for path in launch.write.iter().map(path_of).map(mounted_at) {
        if !is_system(&path) {
            set_attributes(&path, 0, ATTR_RDONLY, true)?;
        }
    }

    for (path, guard) in guards(launch).filter(|(_, guard)| *guard != PathGuard::Pinned) {
        unless_closed(launch, set_attributes(path, ATTR_RDONLY, 0, guard == PathGuard::ReadOnly))?;
    }

    mount_in_work(launch)?;
    // SAFETY: a text and its length.
    check(unsafe { libc::sethostname(HOST_NAME.as_ptr().cast(), HOST_NAME.len()) })?;
    Ok(())
}

/// Makes a `/tmp` of its own writable, and returns the stamps of its directories.
fn open_tmp(launch: &LaunchMessage) -> io::Result<Vec<PathStamp>> {
    let tmp = Path::new("/tmp");
    set_attributes(tmp, 0, ATTR_RDONLY, false)?;
    let device = tmp.metadata()?.dev();
    let is_own = |dir: &&Path| dir.metadata().is_ok_and(|dir| dir.dev() == device);
    let mut stamps = Vec::new();
    for seen in mount_points(launch).chain(launch.places.iter().map(|place| place.path.clone())) {
        stamps.extend(seen.ancestors().filter(is_own).map(PathStamp::of_content));
    }
    await_later_time(tmp, &stamps)?;
    Ok(stamps)
}

/// Makes a mount of a directory that belongs to no namespace yet. Needs Linux 5.2.
pub(super) fn detached_mount(dir: &Path) -> io::Result<OwnedFd> {
    open_tree(dir, 0)
}

/// The same, with the mounts below the directory.
pub(super) fn detached_tree(dir: &Path) -> io::Result<OwnedFd> {
    open_tree(dir, libc::AT_RECURSIVE)
}

fn open_tree(dir: &Path, flags: libc::c_int) -> io::Result<OwnedFd> {
    /// From `linux/mount.h`.
    const OPEN_TREE_CLONE: libc::c_int = 1;
    let dir = CString::new(dir.as_os_str().as_bytes())?;
    // SAFETY: a NUL-terminated string; nothing else owns the new descriptor.
    unsafe {
        let flags = flags | OPEN_TREE_CLONE | libc::O_CLOEXEC;
        let tree = check(libc::syscall(libc::SYS_open_tree, libc::AT_FDCWD, dir.as_ptr(), flags))?;
        Ok(OwnedFd::from_raw_fd(tree as libc::c_int))
    }
}

/// Puts a [detached mount](detached_mount) on an open directory.
pub(super) fn attach(tree: &OwnedFd, point: &OwnedFd) -> io::Result<()> {
    /// `MOVE_MOUNT_F_EMPTY_PATH` and `MOVE_MOUNT_T_EMPTY_PATH` from `linux/mount.h`.
    const EMPTY_PATHS: libc::c_int = 0x4 | 0x40;
    let empty = c"".as_ptr();
    // SAFETY: open files and NUL-terminated strings.
    check(unsafe {
        libc::syscall(libc::SYS_move_mount, tree.as_raw_fd(), empty, point.as_raw_fd(), empty, EMPTY_PATHS)
    })
    .map(drop)
}

/// Makes a [detached mount](detached_mount) the work directory.
pub(super) fn attach_work(tree: &OwnedFd, launch: &LaunchMessage) -> io::Result<()> {
    attach(tree, &rustix::fs::open(launch.mount_point(), OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?)?;
    set_attributes(Path::new(launch.mount_point()), ATTR_NOSUID | ATTR_NODEV, 0, false)?;
    mount_in_work(launch)
}

/// Shows granted paths in the work directory, too. The new mounts are writable only if their sources are.
fn mount_in_work(launch: &LaunchMessage) -> io::Result<()> {
    for (source, target) in &launch.mounts {
        let point = Path::new(WORK).join(path_of(target));
        bind(path_of(source).as_os_str(), &point, libc::MS_REC)?;
        if launch.read_only.contains(target) {
            set_attributes(&point.canonicalize()?, ATTR_RDONLY, 0, true)?;
        }
    }
    if let Some((below, path)) = &launch.alias {
        let source = Path::new(WORK).join(path_of(below));
        if source.ends_with("..") {
            keep_grants_visible(launch, &source, path_of(path))?;
        }
        bind(source.as_os_str(), path_of(path), libc::MS_REC)?;
    }
    for point in launch.tripwires.iter().map(path_of) {
        bind(point.as_os_str(), point, libc::MS_REC)?;
        expire_mount(&CString::new(point.as_os_str().as_bytes())?);
    }
    Ok(())
}

/// Repeats the grants below `covered` in the directory that will cover it, where the node has made their mount points.
/// The copies keep the guards and the read-only flags.
fn keep_grants_visible(launch: &LaunchMessage, cover: &Path, covered: &Path) -> io::Result<()> {
    for (_, seen) in granted(launch) {
        if let Ok(below) = seen.strip_prefix(covered)
            && cover.join(below).exists()
        {
            bind(seen.as_os_str(), &cover.join(below), libc::MS_REC)?;
        }
    }
    Ok(())
}

/// Takes a mount out of the file system.
pub(super) fn detach(mount_point: impl AsRef<Path>) -> io::Result<()> {
    let path = CString::new(mount_point.as_ref().as_os_str().as_bytes())?;
    // SAFETY: a NUL-terminated string.
    check(unsafe { libc::umount2(path.as_ptr(), libc::MNT_DETACH) }).map(drop)
}

/// Mounts or links a part of the device at its own path.
pub(super) fn show(path: &Path, piece: &VisiblePath) -> io::Result<()> {
    let target = staged_path(path);
    match piece {
        VisiblePath::Link(to) => {
            if let Some(parent) = target.parent().filter(|parent| *parent != Path::new(STAGING)) {
                make_dir(parent)?;
            }
            std::os::unix::fs::symlink(to, target)
        }
        VisiblePath::Real { path, is_dir } => {
            make_mount_point(&target, *is_dir)?;
            bind(path.as_os_str(), &target, libc::MS_REC)
        }
    }
}

pub(super) fn path_of(text: &OsBytes) -> &Path {
    Path::new(OsStr::from_bytes(text))
}

pub(super) fn staged(path: &str) -> PathBuf {
    staged_path(Path::new(path))
}

/// The path in the staging directory for a path that the program will see.
pub(super) fn staged_path(path: &Path) -> PathBuf {
    Path::new(STAGING).join(path.strip_prefix("/").unwrap_or(path))
}

/// Creates an empty directory or file to mount on, unless one is there: a granted file may lie in a granted directory,
/// and creating it again would empty it.
pub(super) fn make_mount_point(target: &Path, dir: bool) -> io::Result<()> {
    if target.exists() {
        return Ok(());
    }
    if dir {
        return make_dir(target);
    }
    if let Some(parent) = target.parent() {
        make_dir(parent)?;
    }
    fs::File::create(target).map(drop)
}

pub(super) fn make_dir(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o755).create(path)
}

pub(super) fn bind(source: &OsStr, target: &Path, flags: libc::c_ulong) -> io::Result<()> {
    let source = CString::new(source.as_bytes())?;
    mount(&source, target, None, libc::MS_BIND | flags, None)
}

/// Makes the mount at `path` and those below it `MS_SLAVE` or `MS_PRIVATE`.
pub(super) fn set_propagation(path: &Path, kind: libc::c_ulong) -> io::Result<()> {
    mount(c"none", path, None, libc::MS_REC | kind, None)
}

pub(super) fn mount(
    source: &CStr,
    target: &Path,
    kind: Option<&CStr>,
    flags: libc::c_ulong,
    options: Option<&CStr>,
) -> io::Result<()> {
    let target = CString::new(target.as_os_str().as_bytes())?;
    let pointer = |text: Option<&CStr>| text.map_or(std::ptr::null(), CStr::as_ptr);
    // SAFETY: NUL-terminated strings, or null where the call allows it.
    let done = unsafe { libc::mount(source.as_ptr(), target.as_ptr(), pointer(kind), flags, pointer(options).cast()) };
    check(done).map(drop)
}

/// From `linux/mount.h`. The flags of `mount` have the same values.
pub(super) const ATTR_RDONLY: u64 = 1;
pub(super) const ATTR_NOSUID: u64 = 2;
const ATTR_NODEV: u64 = 4;

/// Sets the attributes `on` and clears `off` for the mount at `path`, and for those below it if `below_too`.
pub(super) fn set_attributes(path: &Path, on: u64, off: u64, below_too: bool) -> io::Result<()> {
    /// `struct mount_attr`.
    #[repr(C)]
    struct MountAttributes {
        on: u64,
        off: u64,
        propagation: u64,
        user_namespace: u64,
    }

    let name = CString::new(path.as_os_str().as_bytes())?;
    let attributes = MountAttributes { on, off, propagation: 0, user_namespace: 0 };
    let flags = if below_too { libc::AT_RECURSIVE } else { 0 };
    // SAFETY: a NUL-terminated string, and a structure whose size is passed along.
    let set = check(unsafe {
        libc::syscall(
            libc::SYS_mount_setattr,
            libc::AT_FDCWD,
            name.as_ptr(),
            flags,
            &raw const attributes,
            size_of::<MountAttributes>(),
        )
    });

    match set {
        Err(error) if error.raw_os_error() == Some(libc::ENOSYS) => {
            remount(path, on as libc::c_ulong, off as libc::c_ulong, below_too)
        }
        set => set.map(drop),
    }
}
