//! Builds a file system for one program in a mount namespace, from parts of the device's own. Files that are not
//! mounted there do not exist for the program.

use std::ffi::{CStr, CString, OsStr};
use std::fs;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

use super::super::sys::check;
use super::super::user::TaskUser;
use super::super::{WORK, mounted_at};
use super::child::{LaunchFailure, PreparedLaunch, at};
use super::remount::remount;
use super::view::{self, VisiblePath};
use super::wire::{LaunchStep, OsBytes};

/// Where the new file system is built. It hides what was there, and is not visible under this path afterwards.
const STAGING: &str = "/tmp";
/// The host name that programs see.
const HOST_NAME: &str = "rc-node";

/// Maps the user to itself in the new user namespace, in which no other user exists; root becomes somebody else.
pub(super) fn map_user(user: TaskUser) -> io::Result<()> {
    let inside = user.within_namespace();
    // Unprivileged processes must write this before `gid_map`.
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("{} {} 1", inside.uid, user.uid))?;
    fs::write("/proc/self/gid_map", format!("{} {} 1", inside.gid, user.gid))
}

/// Builds the file system and makes it the root. Expects the work directory to be the current directory.
pub(super) fn build(start: &PreparedLaunch) -> Result<(), LaunchFailure> {
    assemble(start).map_err(at(LaunchStep::Root))?;
    let (proc, flags) = (staged("/proc"), libc::MS_NOSUID | libc::MS_NODEV | libc::MS_NOEXEC);
    make_dir(&proc).map_err(at(LaunchStep::Proc))?;
    mount(c"proc", &proc, Some(c"proc"), flags, None).map_err(at(LaunchStep::Proc))?;
    enter(start).map_err(at(LaunchStep::Root))
}

fn assemble(start: &PreparedLaunch) -> io::Result<()> {
    let launch = &start.launch;
    mount(c"none", Path::new("/"), None, libc::MS_REC | libc::MS_PRIVATE, None)?;
    // Opens the granted paths first, because mounting on the staging directory may hide them.
    let open = |(path, seen): (&Path, PathBuf)| {
        rustix::fs::open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty()).map(|file| (seen, file))
    };
    // System paths are mounted read-only anyway, even if write access was granted.
    let system = |path: &Path| view::SYSTEM.iter().any(|shown| path.starts_with(shown));
    let all = launch.read.iter().chain(&launch.write).map(path_of).map(|path| (path, mounted_at(path)));
    let all = all.filter(|(_, seen)| !system(seen));
    let granted: Vec<_> = all.map(open).collect::<Result<_, _>>()?;
    mount(c"tmpfs", Path::new(STAGING), Some(c"tmpfs"), libc::MS_NOSUID | libc::MS_NODEV, Some(c"mode=0755,size=4m"))?;

    let work = staged(WORK);
    make_dir(&work)?;
    bind(OsStr::new("."), &work, 0)?;
    // If paths below /tmp are granted, /tmp must be a directory of its own, or they would be mounted in the work
    // directory.
    if granted.iter().any(|(path, _)| path.starts_with("/tmp")) {
        make_dir(&staged("/tmp"))?;
    } else {
        std::os::unix::fs::symlink(WORK, staged("/tmp"))?;
    }
    make_dir(&staged("/etc"))?;
    for (path, piece) in start.shown.iter() {
        show(path, piece)?;
    }
    let TaskUser { uid, gid } = start.user.within_namespace();
    let work_name = WORK;
    fs::write(staged("/etc/passwd"), format!("task:x:{uid}:{gid}:task:{work_name}:/bin/sh\n"))?;
    fs::write(staged("/etc/group"), format!("task:x:{gid}:\n"))?;

    make_dir(&staged("/dev"))?;
    for path in view::DEVICES {
        let target = staged(path);
        fs::File::create(&target)?;
        bind(OsStr::new(path), &target, 0)?;
    }
    for (target, name) in [
        ("/proc/self/fd", "/dev/fd"),
        ("/proc/self/fd/0", "/dev/stdin"),
        ("/proc/self/fd/1", "/dev/stdout"),
        ("/proc/self/fd/2", "/dev/stderr"),
        (WORK, "/dev/shm"),
    ] {
        std::os::unix::fs::symlink(target, staged(name))?;
    }
    for (path, file) in granted {
        let target = staged_path(&path);
        let source = format!("/proc/self/fd/{}", file.as_raw_fd());
        make_mount_point(&target, fs::metadata(&source)?.is_dir())?;
        bind(OsStr::new(&source), &target, libc::MS_REC)?;
    }
    Ok(())
}

/// Makes the new file system the root, read-only except for what is granted.
fn enter(start: &PreparedLaunch) -> io::Result<()> {
    rustix::process::chdir(STAGING)?;
    // SAFETY: NUL-terminated strings. `pivot_root` mounts the old root on top of the new one, and `umount2` removes it.
    unsafe {
        check(libc::syscall(libc::SYS_pivot_root, c".".as_ptr(), c".".as_ptr()))?;
        check(libc::umount2(c".".as_ptr(), libc::MNT_DETACH))?;
    }
    rustix::process::chdir("/")?;
    set_attributes(Path::new("/"), ATTR_RDONLY | ATTR_NOSUID, 0, true)?;
    set_attributes(Path::new(WORK), ATTR_NODEV, ATTR_RDONLY, false)?;
    for path in start.launch.write.iter().map(path_of).map(mounted_at) {
        if !view::SYSTEM.iter().any(|shown| path.starts_with(shown)) {
            set_attributes(&path, 0, ATTR_RDONLY, true)?;
        }
    }
    // SAFETY: a text and its length.
    check(unsafe { libc::sethostname(HOST_NAME.as_ptr().cast(), HOST_NAME.len()) })?;
    Ok(())
}

/// Mounts or links a part of the device at its own path.
fn show(path: &Path, piece: &VisiblePath) -> io::Result<()> {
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

fn path_of(text: &OsBytes) -> &Path {
    Path::new(OsStr::from_bytes(text))
}

fn staged(path: &str) -> PathBuf {
    staged_path(Path::new(path))
}

/// The path in the staging directory for a path that the program will see.
fn staged_path(path: &Path) -> PathBuf {
    Path::new(STAGING).join(path.strip_prefix("/").unwrap_or(path))
}

/// Creates an empty directory or file to mount on, unless one is there: a granted file may lie in a granted directory,
/// and creating it again would empty it.
fn make_mount_point(target: &Path, dir: bool) -> io::Result<()> {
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

fn make_dir(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o755).create(path)
}

fn bind(source: &OsStr, target: &Path, flags: libc::c_ulong) -> io::Result<()> {
    let source = CString::new(source.as_bytes())?;
    mount(&source, target, None, libc::MS_BIND | flags, None)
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
const ATTR_RDONLY: u64 = 1;
const ATTR_NOSUID: u64 = 2;
const ATTR_NODEV: u64 = 4;

/// Sets the attributes `on` and clears `off` for the mount at `path`, and for those below it if `below_too`.
fn set_attributes(path: &Path, on: u64, off: u64, below_too: bool) -> io::Result<()> {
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
