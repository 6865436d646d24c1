//! Opens the files that a program without namespaces needs, but that Landlock cannot grant to it alone.
//!
//! The filter holds the program's calls of `open` that read a file, and those of `link` and `unlink`, until the spawner has
//! looked at their paths:
//!
//! | path | answer |
//! |---|---|
//! | `/dev/shm/NAME` | the file of that name in the program's temporary directory |
//! | in `/proc`, about the system or one of the program's processes | that file |
//! | in `/etc` and not granted | it does not exist, as with namespaces: programs give up on settings that are refused |
//! | any other | the call goes on, and Landlock decides |
//!
//! A program gains nothing by changing a path meanwhile, because the spawner acts on its own copy.
//!
//! The broker also lets a program schedule its own threads, which a filter cannot tell from others. ZeroMQ aborts otherwise.

mod listener;

use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, Mode, OFlags, linkat, open, openat, unlinkat};
use rustix::io::Errno;

use super::super::TASK_DIRS;
use super::super::family::ProcessFamily;
use super::child::{LaunchSite, PreparedLaunch};
use super::shm::SHM_DIR;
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
const EMPTY_SETTINGS: [&str; 1] = ["/etc/gitconfig"];
/// The spawner follows no link of a program, and waits for none of its pipes and leases.
const SAFE_FLAGS: OFlags = OFlags::NOFOLLOW.union(OFlags::NONBLOCK).union(OFlags::CLOEXEC);

/// Answers the calls of one program.
pub(super) struct CallBroker {
    source: CallSource,
    family: ProcessFamily,
    tmp: Result<OwnedFd, Errno>,
    granted: Vec<PathBuf>,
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
        Self { source: CallSource::Awaited(socket), family: ProcessFamily::of(leader), tmp, granted }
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
        let done = match call {
            HeldCall::Open(path, flags) => return Some(self.open(thread, path, *flags)?.map(Some)),
            HeldCall::Schedule(id) if *id == 0 || self.family.has(format!("/proc/{id}").as_ref()) => return None,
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
        if let Some(name) = self.shm_name(path) {
            return Some(openat(self.tmp.as_ref().ok()?, name, flags | SAFE_FLAGS, Mode::RUSR | Mode::WUSR));
        }

        let access = flags & OFlags::RWMODE;
        if let Some(below) = path.strip_prefix("/proc/") {
            if access == OFlags::RDONLY && SYSTEM_FILES.iter().any(|shown| Path::new(below).starts_with(shown)) {
                return Some(open(path, SAFE_FLAGS, Mode::empty()));
            }
            return self.open_of_process(thread, below, access);
        }

        // Debian links settings such as `/usr/lib/ssl/openssl.cnf` into `/etc`.
        let is_setting = (path.starts_with("/etc/") && !self.is_granted(path.as_ref()))
            || (path.starts_with("/usr/") && std::fs::read_link(path).is_ok_and(|target| target.starts_with("/etc")));
        let is_hidden = is_setting && access == OFlags::RDONLY && !self.is_granted(&std::fs::canonicalize(path).ok()?);
        is_hidden.then(|| {
            if EMPTY_SETTINGS.contains(&path) {
                open("/dev/null", SAFE_FLAGS, Mode::empty())
            } else {
                Err(Errno::NOENT)
            }
        })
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

fn process_of(thread: u32) -> Option<u32> {
    let status = std::fs::read(format!("/proc/{thread}/status")).ok()?;
    String::from_utf8_lossy(&status).lines().find_map(|line| line.strip_prefix("Tgid:")?.trim().parse().ok())
}
