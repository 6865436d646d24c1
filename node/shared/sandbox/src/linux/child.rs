//! Sets up a new process before it runs a program: directory, limits, files and system call filters.
//!
//! Runs in children of the spawner and of cells. These have one thread, so no lock can be held and memory can be
//! allocated. A cell shares its memory with the child, which therefore must hold no allocation when it runs the program.

use std::ffi::{CString, OsStr};
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use rustix::fs::{Mode, OFlags};

use super::super::family::ProcessFamily;
use super::super::limits::{RlimitResource, lower_priority, set, set_open_files};
use super::super::own_paths::parts_without;
use super::super::sys::check;
use super::super::user::{TaskUser, give_up_capabilities};
use super::super::{WORK, WindowSize, mounted_at, pty};
use super::landlock::{LandlockSupport, confine, forbids_moves};
use super::privilege::{die_with_parent, no_new_privileges};
use super::root::{open_granted, path_of};
use super::seccomp::{SeccompProfile, hold_calls, install, install_listener};
use super::view::{self, SystemView};
use super::wire::{LaunchLimits, LaunchMessage, LaunchStep, OsBytes, send};

/// The step that failed, and the error.
pub(super) type LaunchFailure = (LaunchStep, io::Error);

/// The surroundings that the programs of a spawner or of a cell have in common.
pub(super) struct LaunchSite {
    pub(super) user: TaskUser,
    pub(super) view: SystemView,
    /// Whether `/tmp` is a file system of its own, which programs may write to.
    pub(super) own_tmp: bool,
}

/// A list of strings as `execve` takes it.
struct StringList {
    /// Ends with a null pointer.
    pointers: Vec<*const libc::c_char>,
    _texts: Vec<CString>,
}

impl StringList {
    fn new(texts: &[OsBytes]) -> io::Result<Self> {
        let texts = texts.iter().map(|text| CString::new(text.to_vec())).collect::<Result<Vec<_>, _>>()?;
        let pointers = texts.iter().map(|text| text.as_ptr()).chain([std::ptr::null()]).collect();
        Ok(Self { pointers, _texts: texts })
    }
}

/// Everything needed to start a program, prepared before the fork.
pub(super) struct PreparedLaunch {
    pub(super) launch: LaunchMessage,
    /// Closed by a successful exec. An error written to it before says why there was none.
    exec_pipe: OwnedFd,
    stdout: OwnedFd,
    stderr: OwnedFd,
    /// A cell closes it before the program starts, because it leads to the device's own file system.
    pub(super) work: Option<OwnedFd>,
    stdin: Option<OwnedFd>,
    /// The node asks the cell for sockets here.
    pub(super) sockets: Option<OwnedFd>,
    /// Leads to the broker of a program without namespaces, or to the node that answers its held calls.
    pub(super) broker: Option<UnixStream>,
    /// Leads to the node that serves the program's root.
    pub(super) root_server: Option<UnixStream>,
    groups: Vec<OwnedFd>,
    /// Paths to try for the program, in this order.
    candidates: Vec<CString>,
    argv: StringList,
    env: StringList,
}

impl PreparedLaunch {
    /// Takes a message with its files apart.
    pub(super) fn new(launch: LaunchMessage, files: Vec<OwnedFd>) -> io::Result<Self> {
        let mut files = files.into_iter();
        let mut next = || files.next().ok_or_else(|| io::Error::other("a file is missing"));
        let exec_pipe = next()?;
        let stdout = next()?;
        let stderr = next()?;
        let work = Some(next()?);
        let stdin = (launch.stdin || launch.terminal.is_some()).then(&mut next).transpose()?;
        let sockets = launch.sockets.then(&mut next).transpose()?;
        let broker = launch.held.any().then(&mut next).transpose()?.map(UnixStream::from);
        let root_server = launch.is_served.then(next).transpose()?.map(UnixStream::from);
        let argv = StringList::new(&launch.argv)?;
        let env = StringList::new(&launch.env)?;
        let program = launch.argv.first().ok_or_else(|| io::Error::other("no program"))?;
        let candidates = candidates(program, &launch.env)?;

        Ok(Self {
            launch,
            exec_pipe,
            stdout,
            stderr,
            work,
            stdin,
            sockets,
            broker,
            root_server,
            groups: files.collect(),
            candidates,
            argv,
            env,
        })
    }

    /// Tells the node why the program does not start.
    pub(super) fn report(&self, (step, error): &LaunchFailure) {
        let mut bytes = [0; 8];
        bytes[..4].copy_from_slice(&(*step as u32).to_le_bytes());
        bytes[4..].copy_from_slice(&error.raw_os_error().unwrap_or(libc::EIO).to_le_bytes());
        // An error means that the node is gone.
        let _ = rustix::io::write(&self.exec_pipe, &bytes);
    }

    /// Reports an error and ends the process.
    pub(super) fn fail(&self, failure: &LaunchFailure) -> ! {
        self.report(failure);
        // SAFETY: ends this process at once.
        unsafe { libc::_exit(126) }
    }

    /// Runs the program in this process, or reports over the exec pipe what failed.
    pub(super) fn execute(&self, site: &LaunchSite) -> ! {
        match self.prepare(site) {
            Ok(()) => self.fail(&(LaunchStep::Execute, self.exec())),
            Err(failure) => self.fail(&failure),
        }
    }

    fn prepare(&self, site: &LaunchSite) -> Result<(), LaunchFailure> {
        let launch = &self.launch;
        die_with_parent().map_err(at(LaunchStep::Limits))?;
        for group in &self.groups {
            rustix::io::write(group, b"0").map_err(|error| (LaunchStep::ControlGroup, error.into()))?;
        }

        self.enter_directory().map_err(at(LaunchStep::Directory))?;
        let nothing;
        let stdin = if let Some(stdin) = &self.stdin {
            stdin
        } else {
            // Opened for each program, because an open file has flags and locks that others would see.
            let opened = rustix::fs::open(c"/dev/null", OFlags::RDWR | OFlags::CLOEXEC, Mode::empty());
            nothing = opened.map_err(|error| (LaunchStep::Limits, error.into()))?;
            &nothing
        };

        for (from, to) in [(stdin, 0), (&self.stdout, 1), (&self.stderr, 2)] {
            // SAFETY: both are numbers of open files; the copy stays open across the exec.
            check(unsafe { libc::dup2(from.as_raw_fd(), to) }).map_err(at(LaunchStep::Limits))?;
        }

        match launch.terminal {
            Some(size) => open_terminal(stdin, size).map_err(at(LaunchStep::Terminal))?,
            // SAFETY: plain integers; this process does not lead a group yet.
            None => drop(check(unsafe { libc::setpgid(0, 0) }).map_err(at(LaunchStep::Limits))?),
        }

        default_signals().map_err(at(LaunchStep::Limits))?;
        no_new_privileges().map_err(at(LaunchStep::Limits))?;
        if site.user.uid == 0 || launch.is_installing {
            // Id 0 would keep them.
            give_up_capabilities().map_err(at(LaunchStep::Limits))?;
        }

        let is_confined = launch.namespaces && (launch.is_spared || launch.joins);
        let enforced = if is_confined { LandlockSupport::default() } else { self.confine(site)? };
        if !launch.namespaces && !enforced.changes {
            // Neither namespaces nor landlock would isolate the program.
            return Err((LaunchStep::Landlock, io::Error::from_raw_os_error(libc::EOPNOTSUPP)));
        }

        let filter = if launch.namespaces {
            if let Some(node) = &self.broker {
                let sent = hold_calls(launch.held).and_then(|it| send(&mut node.try_clone()?, &(), &[it.as_fd()]));
                sent.map_err(at(LaunchStep::Filter))?;
            }
            SeccompProfile::InCell { fakes_owners: launch.owns_system() }
        } else {
            SeccompProfile::Command {
                internet: launch.network,
                everybody: enforced.scopes,
                is_marked: ProcessFamily::of(std::process::id().cast_signed()).join().is_ok(),
                own_session: launch.terminal.is_some(),
                has_broker: self.connect_broker().map_err(at(LaunchStep::Filter))?,
            }
        };

        install(filter).map_err(at(LaunchStep::Filter))?;
        // Last, because the steps before need memory and open files.
        limit(&launch.limits).map_err(at(LaunchStep::Limits))
    }

    /// Restricts this process to the files of the program.
    pub(super) fn confine(&self, site: &LaunchSite) -> Result<LandlockSupport, LaunchFailure> {
        if self.launch.namespaces && forbids_moves() {
            // The namespaces isolate the program without it, and many tools move files between directories.
            return Ok(LandlockSupport::default());
        }
        let (mut read, mut write) = self.granted(site);
        let _open = self.open_chosen(read.iter_mut().chain(&mut write)).map_err(at(LaunchStep::Landlock))?;
        confine(read.iter().map(PathBuf::as_path), write.iter().map(PathBuf::as_path)).map_err(at(LaunchStep::Landlock))
    }

    /// Returns whether a broker answers from now on. Without one the program is just as isolated, and can do less.
    fn connect_broker(&self) -> io::Result<bool> {
        let Some(broker) = &self.broker else { return Ok(false) };
        let Ok(listener) = install_listener(&self.launch) else { return Ok(false) };
        send(&mut broker.try_clone()?, &(), &[listener.as_fd()]).map(|()| true)
    }

    fn enter_directory(&self) -> io::Result<()> {
        match &self.work {
            Some(work) => rustix::process::fchdir(work)?,
            None => rustix::process::chdir(WORK)?,
        }
        if !self.launch.cwd.is_empty() {
            rustix::process::chdir(OsStr::from_bytes(&self.launch.cwd))?;
        }
        Ok(())
    }

    /// Paths that the program may read, and those that it may also change.
    pub(super) fn granted(&self, site: &LaunchSite) -> (Vec<PathBuf>, Vec<PathBuf>) {
        let paths =
            |texts: &[OsBytes]| texts.iter().map(|text| OsStr::from_bytes(text).into()).collect::<Vec<PathBuf>>();
        let mut read = paths(&self.launch.read);
        let mut write = paths(&self.launch.write);
        if self.launch.namespaces {
            // Its file system contains nothing else.
            read.push("/".into());
            write = write.iter().map(|path| mounted_at(path)).collect();
            write.push(if self.launch.owns_system() { "/" } else { "/dev" }.into());
            write.extend(self.launch.directories().map(PathBuf::from));
            write.extend(self.launch.outer_mounts().chain(self.launch.alias_path()).map(PathBuf::from));
            write.extend(site.own_tmp.then(|| "/tmp".into()));
            write.extend(self.launch.writes_proc.then(|| "/proc".into()));
        } else {
            write.extend(view::DEVICES.iter().map(PathBuf::from));
            write.extend(self.launch.terminal.iter().flat_map(|_| ["/proc/self/fd/0", "/dev/tty"]).map(PathBuf::from));
            read.extend(site.view.pieces.iter().map(|(path, _)| path.clone()));
            let guarded: Vec<_> = self.launch.guards.iter().map(|(path, _)| path_of(path)).collect();
            read = read.iter().flat_map(|dir| parts_without(dir, &guarded)).collect();
            read.extend(view::ACCOUNTS.iter().map(PathBuf::from));
            write.extend(self.work.iter().map(|work| format!("/proc/self/fd/{}", work.as_raw_fd()).into()));
        }
        (read, write)
    }

    /// Replaces the paths that the task has chosen by those of open files, unless they are mounted.
    fn open_chosen<'a>(&self, paths: impl Iterator<Item = &'a mut PathBuf>) -> io::Result<Vec<OwnedFd>> {
        let is_chosen = |path: &&mut PathBuf| self.launch.chosen.iter().any(|chosen| path_of(chosen) == **path);
        let open = |path: &mut PathBuf| {
            open_granted(&self.launch, path)
                .inspect(|file| *path = format!("/proc/self/fd/{}", file.as_raw_fd()).into())
        };
        paths.filter(|path| !self.launch.namespaces && is_chosen(path)).map(open).collect()
    }

    /// Runs the program. Returns only if that fails.
    fn exec(&self) -> io::Error {
        let mut refused = None;
        for candidate in &self.candidates {
            // SAFETY: NUL-terminated strings and lists that end with a null pointer, all alive.
            unsafe { libc::execve(candidate.as_ptr(), self.argv.pointers.as_ptr(), self.env.pointers.as_ptr()) };
            let error = io::Error::last_os_error();
            match error.raw_os_error() {
                Some(libc::ENOENT | libc::ENOTDIR) => {}
                // Either the file is not executable, or its directory cannot be entered. Only the first is reported,
                // and only if no later candidate works.
                Some(libc::EACCES) => {
                    if rustix::fs::stat(candidate.as_c_str()).is_ok() {
                        refused = Some(error);
                    }
                }
                _ => return error,
            }
        }

        refused.unwrap_or_else(|| io::Error::from_raw_os_error(libc::ENOENT))
    }
}

/// Opens the terminal here, so that it is one of the cell's own, and sends its master to the node.
fn open_terminal(node: &OwnedFd, size: WindowSize) -> io::Result<()> {
    let (master, slave) = pty::open(size)?;
    send(&mut node.try_clone()?.into(), &(), &[master.as_fd()])?;
    pty::adopt(slave.as_raw_fd())
}

/// Adds the step to an error.
pub(super) fn at(step: LaunchStep) -> impl Fn(io::Error) -> LaunchFailure {
    move |error| (step, error)
}

fn limit(limits: &LaunchLimits) -> io::Result<()> {
    set(libc::RLIMIT_CORE as RlimitResource, Some(0))?;
    set(libc::RLIMIT_FSIZE as RlimitResource, limits.file_bytes)?;
    set_open_files(limits.open_files)?;
    set(libc::RLIMIT_DATA as RlimitResource, limits.memory_bytes)?;
    set(libc::RLIMIT_STACK as RlimitResource, limits.stack_bytes)?;
    set(libc::RLIMIT_NPROC as RlimitResource, limits.processes)?;
    lower_priority();
    // SAFETY: a plain integer.
    unsafe { libc::umask(limits.umask) };
    Ok(())
}

/// Resets signal handling to the defaults that programs expect.
fn default_signals() -> io::Result<()> {
    // SAFETY: a signal set is plain data that `sigemptyset` fills in; SIG_DFL is a valid disposition for these.
    unsafe {
        let mut none: libc::sigset_t = std::mem::zeroed();
        libc::sigemptyset(&mut none);
        check(libc::sigprocmask(libc::SIG_SETMASK, &none, std::ptr::null_mut()))?;
        for signal in [libc::SIGPIPE, libc::SIGTERM, libc::SIGINT, libc::SIGQUIT] {
            libc::signal(signal, libc::SIG_DFL);
        }
    }
    Ok(())
}

/// Paths at which a program may be found: its own if it contains a slash, otherwise one in each directory of `PATH`.
fn candidates(program: &[u8], env: &[OsBytes]) -> io::Result<Vec<CString>> {
    let text = |bytes: Vec<u8>| CString::new(bytes).map_err(io::Error::other);
    if program.contains(&b'/') {
        return Ok(vec![text(program.to_vec())?]);
    }
    // The first of two variables with the same name counts, as in programs.
    let path = env.iter().find_map(|variable| variable.strip_prefix(b"PATH=")).unwrap_or(b"/usr/bin:/bin");
    path.split(|byte| *byte == b':')
        .map(|dir| {
            let dir = if dir.is_empty() { b"." } else { dir };
            text([dir, b"/", program].concat())
        })
        .collect()
}
