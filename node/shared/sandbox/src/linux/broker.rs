//! Opens the files that a program without namespaces needs, but that Landlock cannot grant to it alone.
//!
//! The filter holds the program's calls of `open` that read a file, and those of `link` and `unlink`, until the spawner has
//! looked at their paths:
//!
//! | path | answer |
//! |---|---|
//! | `/dev/shm/NAME` | the file of that name in the program's temporary directory |
//! | `/tmp` with `O_TMPFILE`, as in `tmpfile` | a file without a name in that directory |
//! | in `/proc`, about the system or one of the program's processes | that file |
//! | accounts and host names in `/etc` | generated ones, as with namespaces |
//! | elsewhere in `/etc` and not granted | it does not exist, as with namespaces: programs give up on settings that are refused |
//! | in `/tmp` and missing | the call goes on, and the temporary directory gets a mark |
//! | any other | the call goes on, and Landlock decides |
//!
//! A program gains nothing by changing a path meanwhile, because the spawner acts on its own copy.
//!
//! The broker also lets a program schedule its own threads, which a filter cannot tell from others. ZeroMQ aborts otherwise.

pub(super) mod listener;

use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use rc_node_base::file_details::NO_TMP_MARK;
use rustix::fs::{AtFlags, MemfdFlags, Mode, OFlags, linkat, memfd_create, open, openat, unlinkat};
use rustix::io::Errno;

use super::super::TASK_DIRS;
use super::super::family::ProcessFamily;
use super::child::{LaunchSite, PreparedLaunch};
use super::shm::SHM_DIR;
use super::view::{ACCOUNTS, generated_settings};
use super::wire::receive;
use listener::{CallListener, CallReply, HeldCall};

/// The parts of `/proc` that describe the system and none of its users.
const SYSTEM_FILES: [&str; 16] = [
    "cpuinfo",
    "devices",
    "diskstats",
    "driver/nvidia",
    "filesystems",
    "loadavg",
    "meminfo",
    "modules",
    "stat",
    "sys/kernel/osrelease",
    "sys/kernel/pid_max",
    "sys/kernel/random/uuid",
    "sys/vm",
    "uptime",
    "version",
    "vmstat",
];
/// The files of a process that tell nothing about others. None of them is a link.
const PROCESS_FILES: [&str; 12] =
    ["auxv", "cmdline", "comm", "environ", "io", "limits", "maps", "smaps", "smaps_rollup", "stat", "statm", "status"];
/// Hidden settings that read as empty, because their programs have seen that they exist.
const EMPTY_SETTINGS: [(&str, &str); 3] = [
    ("/etc/gitconfig", ""),
    ("/etc/maven/settings.xml", "<settings/>"),
    ("/etc/maven/toolchains.xml", "<toolchains/>"),
];
/// The spawner follows no link of a program, and waits for none of its pipes and leases.
const SAFE_FLAGS: OFlags = OFlags::NOFOLLOW.union(OFlags::NONBLOCK).union(OFlags::CLOEXEC);

/// Answers the calls of one program.
pub(super) struct CallBroker {
    source: CallSource,
    family: ProcessFamily,
    tmp: Result<OwnedFd, Errno>,
    is_nested: bool,
    granted: Vec<PathBuf>,
    /// The paths and texts of files that stand in for hidden ones.
    settings: Vec<(&'static str, String)>,
}

enum CallSource {
    /// The program sends its listener here before it starts.
    Awaited(UnixStream),
    Ready(CallListener),
}

impl CallBroker {
    pub(super) fn new(socket: UnixStream, leader: i32, start: &PreparedLaunch, site: &LaunchSite) -> Self {
        let [.., tmp] = TASK_DIRS;
        let tmp = if start.launch.is_nested { Path::new("..").join(tmp) } else { ".".into() };
        let work = start.work.as_ref().ok_or(Errno::ACCESS);
        let tmp = work.and_then(|work| openat(work, tmp, OFlags::PATH | SAFE_FLAGS, Mode::empty()));

        let (mut granted, write) = start.granted(site);
        granted.extend(write);
        granted.push(super::root::path_of(&start.launch.work).to_owned());
        granted.retain(|path| !ACCOUNTS.iter().any(|accounts| path == Path::new(accounts)));

        // Java and OpenSSH take the home directory from the account.
        let home = start.launch.env.iter().find_map(|variable| variable.strip_prefix(b"HOME="));
        let home = String::from_utf8_lossy(home.unwrap_or(b"/"));
        let system = rustix::system::uname();
        let mut settings =
            generated_settings(site.user, &home, &system.nodename().to_string_lossy(), start.launch.network);
        settings.extend(EMPTY_SETTINGS.map(|(path, text)| (path, text.to_owned())));
        Self {
            source: CallSource::Awaited(socket),
            family: ProcessFamily::of(leader),
            tmp,
            is_nested: start.launch.is_nested,
            granted,
            settings,
        }
    }

    /// Handles what has made it readable. Fails if the program has no listener.
    pub(super) fn serve(&mut self) -> io::Result<()> {
        if let CallSource::Awaited(socket) = &mut self.source {
            let listener = receive::<()>(socket)?.and_then(|((), mut files)| files.pop());
            self.source = CallSource::Ready(CallListener::new(listener.ok_or(io::ErrorKind::UnexpectedEof)?));
        } else if let CallSource::Ready(listener) = &self.source {
            listener.answer_next(|thread, call| self.answer(thread, &call));
        }
        Ok(())
    }

    /// `None` leaves the call to the kernel.
    fn answer(&self, thread: u32, call: &HeldCall) -> Option<CallReply> {
        let tmp = self.tmp.as_ref().ok();
        if let HeldCall::Open(path, _) | HeldCall::Unlink(path) = call
            && let Some(tmp) = tmp
            && self.is_nested
            && self.is_missing_in_tmp(path)
        {
            drop(openat(tmp, NO_TMP_MARK, OFlags::CREATE | SAFE_FLAGS, Mode::RUSR));
        }

        let done = match call {
            HeldCall::Open(path, flags) => return Some(self.open(thread, path, *flags)?.map(Some)),
            HeldCall::Schedule(id) if *id == 0 || self.family.has(format!("/proc/{id}").as_ref()) => return None,
            HeldCall::Socket { .. } | HeldCall::Watched(_) => return None,
            HeldCall::Schedule(_) => Err(Errno::PERM),
            HeldCall::Link(from, to) => linkat(tmp?, self.shm_name(from)?, tmp?, self.shm_name(to)?, AtFlags::empty()),
            HeldCall::Unlink(path) => unlinkat(tmp?, self.shm_name(path)?, AtFlags::empty()),
        };
        Some(done.map(|()| None))
    }

    fn open(&self, thread: u32, path: &str, flags: OFlags) -> Option<Result<OwnedFd, Errno>> {
        if path.split('/').any(|part| part == "..") {
            return None;
        }
        let is_unnamed = flags.contains(OFlags::TMPFILE) && path == "/tmp";
        if let Some(name) = if is_unnamed { Some(".") } else { self.shm_name(path) } {
            return Some(openat(self.tmp.as_ref().ok()?, name, flags | SAFE_FLAGS, Mode::RUSR | Mode::WUSR));
        }

        let access = flags & OFlags::RWMODE;
        // `lscpu` starts there. The listing has only the ids of processes, which `stat` tells as well.
        if path == "/proc" && access == OFlags::RDONLY {
            return Some(open(path, SAFE_FLAGS, Mode::empty()));
        }
        if let Some(below) = path.strip_prefix("/proc/") {
            if access == OFlags::RDONLY && SYSTEM_FILES.iter().any(|shown| Path::new(below).starts_with(shown)) {
                return Some(open(path, SAFE_FLAGS, Mode::empty()));
            }
            return self.open_of_process(thread, below, access);
        }

        let may_be_setting =
            path.starts_with("/usr/") || (path.starts_with("/etc/") && !self.is_granted(path.as_ref()));
        if !may_be_setting || access != OFlags::RDONLY {
            return None;
        }

        // Debian links settings such as `/usr/lib/ssl/openssl.cnf` and `/usr/share/maven/conf` into `/etc`.
        let real = real_path(path).filter(|real| path.starts_with("/etc/") || real.starts_with("/etc"))?;
        let stand_in = self.settings.iter().find(|(name, _)| *name == path || real == Path::new(name));
        (!self.is_granted(&real)).then(|| file_with(&stand_in.ok_or(Errno::NOENT)?.1))
    }

    /// Opens a path below `/proc`, if that describes one of the program's processes or threads.
    fn open_of_process(&self, thread: u32, below: &str, access: OFlags) -> Option<Result<OwnedFd, Errno>> {
        let (process, file) = below.split_once('/')?;
        let ([name] | ["task", _, name]) = file.split('/').collect::<Vec<_>>()[..] else { return None };
        // CUDA does not start unless it can name its threads in this way.
        if !PROCESS_FILES.contains(&name) || (access != OFlags::RDONLY && name != "comm") {
            return None;
        }

        let dir = match process {
            "self" => format!("/proc/{}", process_of(thread)?),
            "thread-self" => format!("/proc/{thread}/task/{thread}"),
            pid => format!("/proc/{}", pid.parse::<u32>().ok()?),
        };
        // Opened before the check, so that it cannot come to mean a later process with the same id.
        let pinned = open(&dir, OFlags::PATH | SAFE_FLAGS, Mode::empty()).ok()?;
        self.family.has(dir.as_ref()).then(|| openat(pinned, file, access | SAFE_FLAGS, Mode::empty()))
    }

    fn shm_name<'a>(&self, path: &'a str) -> Option<&'a str> {
        let name = path.strip_prefix(SHM_DIR)?.strip_prefix('/')?;
        (!name.contains('/') && !["", ".", ".."].contains(&name) && !self.is_granted(path.as_ref())).then_some(name)
    }

    /// Whether a path may be a scratch file that the program could not create. Programs look for hidden settings there.
    fn is_missing_in_tmp(&self, path: &str) -> bool {
        let name = path.strip_prefix("/tmp").and_then(|below| below.strip_prefix('/')?.split('/').next());
        name.is_some_and(|name| {
            !name.starts_with('.') && !self.is_granted(path.as_ref()) && !Path::new("/tmp").join(name).exists()
        })
    }

    fn is_granted(&self, path: &Path) -> bool {
        self.granted.iter().any(|granted| path.starts_with(granted))
    }
}

impl AsRawFd for CallBroker {
    /// Hangs up when the program has no process left.
    fn as_raw_fd(&self) -> RawFd {
        match &self.source {
            CallSource::Awaited(socket) => socket.as_raw_fd(),
            CallSource::Ready(listener) => listener.as_raw_fd(),
        }
    }
}

/// Unlike `canonicalize`, this takes no system call for each part of the path.
fn real_path(path: &str) -> Option<PathBuf> {
    let file = open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty()).ok()?;
    std::fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).ok()
}

fn file_with(text: &str) -> Result<OwnedFd, Errno> {
    let file = memfd_create("setting", MemfdFlags::CLOEXEC)?;
    rustix::io::pwrite(&file, text.as_bytes(), 0).map(|_| file)
}

pub(super) fn process_of(thread: u32) -> Option<u32> {
    let status = std::fs::read(format!("/proc/{thread}/status")).ok()?;
    String::from_utf8_lossy(&status).lines().find_map(|line| line.strip_prefix("Tgid:")?.trim().parse().ok())
}
