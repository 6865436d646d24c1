//! Runs a cell: the init process of a set of namespaces, in which programs run one after the other.
//!
//! Building the namespaces, the file system and the filter takes several times as long as a small program. So a cell
//! stays for further programs with the same grants, as long as none of them finds anything of an earlier one:
//!
//! | part | between two programs |
//! |---|---|
//! | work directory, IPC namespace, landlock domain | new |
//! | `/dev/shm` | new if a program has touched it |
//! | processes | all killed; ids start again |
//! | file system, `/proc` | read-only |
//! | init process | hidden; its capabilities and its filter keep programs from changing it |
//! | loopback, terminals, a `/tmp` in memory | the cell ends if a program has left any trace there |
//! | the device's mounts, system files and granted paths | the cell ends if they have changed |
//! | a granted [disk](super::disks) | the cell ends, because it would keep the disk busy |
//!
//! The node then asks the spawner for a new cell, as it does for each program on kernels before 5.8.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use super::super::WORK;
use super::super::sys::{check, convert};
use super::child::{LaunchFailure, LaunchSite, PreparedLaunch, at};
use super::disk_change::offer_namespaces;
use super::disk_tmp::DiskTmp;
use super::joined;
use super::landlock::guards_signals;
use super::loopback::{self, NetworkRecords};
use super::privilege::{die_with_parent, hide_memory, no_new_privileges};
use super::root;
use super::seccomp::{SeccompProfile, install};
use super::server::signal_file;
use super::shm::ShmMount;
use super::stamp::PathStamp;
use super::wire::{LaunchMessage, LaunchStep, ProgramReport, receive};

/// Size of the stack on which a child prepares its program. Only the pages that it touches take memory.
const STACK_BYTES: usize = 512 * 1024;

struct SandboxCell<'a> {
    site: &'a LaunchSite,
    socket: UnixStream,
    /// Readable when a child has ended.
    ended: OwnedFd,
    stack: Vec<u8>,
    shm: ShmMount,
    tmp: Option<DiskTmp>,
    /// The node asks for sockets in the cell's network here.
    sockets: Option<OwnedFd>,
    /// The node may send programs that [join](joined) the running one.
    is_joinable: bool,
    /// `None` if the current program is the last.
    reuse: Option<ReuseState>,
}

/// Everything that a cell needs for further programs.
struct ReuseState {
    /// The device's list of mounts, which reports changes.
    device_mounts: File,
    /// A mount namespace in which work directories are found. It has only `work_root`, because a copy of any other mount
    /// would keep `umount` from writing out that disk.
    outer: File,
    /// The device's directory with the work directories.
    work_root: PathBuf,
    /// The mount namespace of programs.
    inner: File,
    /// The place of the work directory in it.
    mount_point: &'static str,
    /// Its second place, if any.
    alias: Option<PathBuf>,
    tmp_dirs: Vec<PathStamp>,
    network: Option<NetworkRecords>,
    /// The setting that has the last process id, if the kernel has it.
    last_pid: Option<File>,
}

/// The files by which a cell follows the device's mounts.
pub(super) struct MountLinks {
    /// The device's list of mounts, which reports changes. `None` if the cell must serve only one program.
    pub(super) device_mounts: Option<File>,
    /// The socket on which the spawner expects the cell's namespaces.
    pub(super) spawner: Option<UnixStream>,
}

/// Turns this process, the first in its namespaces, into a cell. Expects the work directory of the first program to be
/// the current directory. When the cell ends, the kernel kills all other processes in it.
pub(super) fn run(site: &mut LaunchSite, mut first: PreparedLaunch, socket: UnixStream, mounts: MountLinks) -> ! {
    let root_server = first.root_server.take();
    let built = SandboxCell::build(site, &first.launch, socket, mounts, root_server);
    let mut cell = built.unwrap_or_else(|error| first.fail(&error));
    if first.launch.is_spared {
        // Only processes with the same restriction may see and signal each other.
        first.confine(cell.site).unwrap_or_else(|error| first.fail(&error));
    }
    for (node, address) in first.sockets.iter().cycle().zip(&first.launch.listeners) {
        loopback::send_listener(node, *address).unwrap_or_else(|error| first.fail(&(LaunchStep::Network, error)));
    }

    let mut next = Some(first);
    while let Some(mut start) = next {
        start.work = None;
        let program = cell.start(&start).unwrap_or_else(|error| start.fail(&(LaunchStep::Fork, error)));
        // From here on, the pipes close when the program closes them.
        cell.sockets = start.sockets.take();

        let is_spared = start.launch.is_spared;
        drop(start);
        let report = cell.wait(program, is_spared);
        cell.shm.mark_leftovers();
        if !is_spared && cell.tmp.take().is_some_and(|tmp| tmp.unmount().is_err()) {
            cell.reuse = None;
        }

        report.send(&cell.socket);
        if is_spared {
            // SAFETY: no status is asked for. Fails when no process is left.
            while unsafe { libc::waitpid(-1, std::ptr::null_mut(), libc::__WALL) } > 0 {}
            break;
        }

        next = cell.next_program();
    }
    // SAFETY: ends this process at once.
    unsafe { libc::_exit(0) }
}

impl<'a> SandboxCell<'a> {
    fn build(
        site: &'a mut LaunchSite,
        first: &LaunchMessage,
        socket: UnixStream,
        MountLinks { device_mounts, spawner }: MountLinks,
        root_server: Option<UnixStream>,
    ) -> Result<Self, LaunchFailure> {
        die_with_parent()
            .and_then(|()| root::map_user(site.user, first.is_installing))
            .map_err(at(LaunchStep::Identity))?;
        // Without a network namespace, the filter refuses sockets.
        let loopback = !first.network && loopback::enter().is_ok();
        if first.sockets {
            loopback.then(loopback::open_low_ports).ok_or((LaunchStep::Network, io::Error::last_os_error()))?;
            if first.is_spared && first.overlay.is_some() {
                loopback::add_stranger_addresses();
            }
        }

        let last_pid = File::options().write(true).open("/proc/sys/kernel/ns_last_pid").ok();
        let outer = File::open("/proc/self/ns/mnt");
        let ipc = if first.is_spared { libc::CLONE_NEWIPC } else { 0 };

        // SAFETY: a plain integer; this process has one thread.
        check(unsafe { libc::unshare(libc::CLONE_NEWNS | ipc) }).map_err(at(LaunchStep::Root))?;
        let built = root::build(site, first, root_server)?;
        let mut shm = ShmMount::default();
        shm.prepare(first).map_err(at(LaunchStep::Root))?;
        site.own_tmp = !built.tmp_dirs.is_empty();

        let tmp = disk_tmp(site, first).map_err(at(LaunchStep::Root))?;
        // A grant in the work directory would leave with it.
        let is_lasting = built.hides_init
            && first.shares_cell()
            && root::granted(first).all(|(_, seen)| !seen.starts_with(WORK) && !seen.starts_with(first.mount_point()));
        let mut reuse = device_mounts.filter(|_| is_lasting).and_then(|device_mounts| {
            let outer = outer.ok()?;
            let inner = File::open("/proc/self/ns/mnt").ok()?;
            let network = loopback.then(NetworkRecords::read).transpose().ok()?;
            Some(ReuseState {
                device_mounts,
                outer,
                work_root: root::path_of(&first.work).parent()?.to_owned(),
                inner,
                mount_point: first.mount_point(),
                alias: first.alias_path().map(Into::into),
                tmp_dirs: built.tmp_dirs,
                network,
                last_pid,
            })
        });

        if let Some(state) = &reuse
            && !state.drop_device_mounts().map_err(at(LaunchStep::Root))?
        {
            reuse = None;
        }
        spawner.map_or(Ok(()), offer_namespaces).map_err(at(LaunchStep::Root))?;

        let ended = signal_file(libc::SIGCHLD).map_err(at(LaunchStep::Limits))?;
        forward_terminations();
        hide_memory().and_then(|()| no_new_privileges()).map_err(at(LaunchStep::Limits))?;
        let local = loopback || guards_signals();
        install(SeccompProfile::Cell { internet: first.network, loopback, local }).map_err(at(LaunchStep::Filter))?;
        Ok(Self {
            site,
            socket,
            ended,
            stack: vec![0; STACK_BYTES],
            shm,
            tmp,
            sockets: None,
            is_joinable: first.is_spared,
            reuse,
        })
    }

    /// Starts a program without copying this process. Returns once it runs or has failed.
    fn start(&mut self, start: &PreparedLaunch) -> io::Result<libc::pid_t> {
        extern "C" fn execute(both: *mut libc::c_void) -> libc::c_int {
            // SAFETY: the pointer that is passed to `clone` below.
            let (start, site) = unsafe { *both.cast::<(&PreparedLaunch, &LaunchSite)>() };
            start.execute(site)
        }
        let mut both = (start, self.site);
        let top = self.stack.as_mut_ptr_range().end.map_addr(|address| address & !15);
        let ipc = if self.is_joinable { 0 } else { libc::CLONE_NEWIPC };
        let flags = libc::CLONE_VM | libc::CLONE_VFORK | ipc | libc::SIGCHLD;
        // SAFETY: the child has a stack of its own. This process has one thread, which stands still as long as the child
        // uses its memory. The child never returns.
        check(unsafe { libc::clone(execute, top.cast(), flags, (&raw mut both).cast()) })
    }

    /// Collects processes until the program has ended, and then kills and collects the rest, unless that is spared.
    fn wait(&mut self, program: libc::pid_t, is_spared: bool) -> ProgramReport {
        let mut ended = None;
        let mut cpu_micros = 0;
        let mut memory_bytes = 0;
        loop {
            let mut status = 0;
            // SAFETY: plain data to fill in.
            let (pid, usage) = unsafe {
                let mut usage: libc::rusage = std::mem::zeroed();
                (libc::wait4(-1, &mut status, libc::WNOHANG | libc::__WALL, &mut usage), convert(&usage))
            };
            let done = ProgramReport::Done { status: ended.unwrap_or(libc::SIGKILL), cpu_micros, memory_bytes };

            match pid {
                -1 => return done,
                0 if is_spared && ended.is_some() => return done,
                0 => {
                    if ended.is_some() {
                        // SAFETY: plain integers. -1 means every process in this namespace but the caller.
                        unsafe { libc::kill(-1, libc::SIGKILL) };
                    }
                    self.sleep_until_readable(self.ended.as_raw_fd());
                    let _ = rustix::io::read(&self.ended, &mut [0_u8; size_of::<libc::signalfd_siginfo>()]);
                }
                _ => {
                    ended = ended.or((pid == program).then_some(status));
                    cpu_micros += usage.cpu_micros.unwrap_or(0);
                    memory_bytes = memory_bytes.max(usage.memory_bytes_max.unwrap_or(0));
                }
            }
        }
    }

    /// Also returns after a request of the node, and when the device's mounts have changed. The cell is out of date then.
    fn sleep_until_readable(&mut self, file: libc::c_int) {
        let mounts = self.reuse.as_ref().map_or(-1, |reuse| reuse.device_mounts.as_raw_fd());
        let sockets = self.sockets.as_ref().map_or(-1, AsRawFd::as_raw_fd);
        let joins = if self.is_joinable { self.socket.as_raw_fd() } else { -1 };
        let waits = [(file, libc::POLLIN), (mounts, libc::POLLPRI), (sockets, libc::POLLIN), (joins, libc::POLLIN)];
        let mut waits = waits.map(|(fd, events)| libc::pollfd { fd, events, revents: 0 });
        // SAFETY: four structures, alive for the call.
        while unsafe { libc::poll(waits.as_mut_ptr(), 4, -1) } == -1 {}
        self.sockets.take_if(|node| waits[2].revents != 0 && loopback::send_socket(node).is_err());
        self.is_joinable &= waits[3].revents == 0 || joined::admit(&mut self.socket, self.site).is_ok();
        if waits[1].revents != 0 {
            self.reuse = None;
        }
    }

    /// Waits for a further program and mounts its work directory. `None` if the cell has to end.
    fn next_program(&mut self) -> Option<PreparedLaunch> {
        self.reuse.as_mut()?.clear()?;
        self.shm.clear().ok()?;
        self.sleep_until_readable(self.socket.as_raw_fd());
        let reuse = self.reuse.as_ref()?;
        let (launch, files) = receive(&mut self.socket).ok()??;
        let start = PreparedLaunch::new(launch, files).ok()?;

        enter_mounts(&reuse.outer).ok()?;
        let below_root = root::path_of(&start.launch.work).strip_prefix(&reuse.work_root).ok()?;
        let work = root::detached_mount(&Path::new("/").join(below_root)).ok()?;
        let identity = |dir| rustix::fs::fstat(dir).ok().map(|dir| (dir.st_dev, dir.st_ino));
        (identity(&work)? == identity(start.work.as_ref()?)?).then_some(())?;
        enter_mounts(&reuse.inner).ok()?;
        root::attach_work(&work, &start.launch).ok()?;
        self.shm.prepare(&start.launch).ok()?;
        self.tmp = disk_tmp(self.site, &start.launch).ok()?;
        ProgramReport::Accepted { cpu_micros: used_cpu_micros() }.send(&self.socket);
        Some(start)
    }
}

impl ReuseState {
    /// Reduces the outer namespace to the work root, and returns whether that was possible.
    fn drop_device_mounts(&self) -> io::Result<bool> {
        enter_mounts(&self.outer)?;
        let is_reduced = root::keep_only(&self.work_root).is_ok();
        enter_mounts(&self.inner)?;
        Ok(is_reduced)
    }

    /// Removes all that the last program has left. `None` if something remains.
    fn clear(&mut self) -> Option<()> {
        let has_terminals = fs::read_dir("/dev/pts").ok()?.nth(1).is_some();
        let is_clean = !has_terminals
            && self.tmp_dirs.iter().all(PathStamp::holds)
            && self.network.as_mut().is_none_or(NetworkRecords::are_unchanged);
        is_clean.then_some(())?;
        if let Some(last_pid) = &self.last_pid {
            // Without this, ids tell how many processes came before, as `/proc/stat` does anyway.
            let _ = last_pid.write_at(b"1", 0);
        }
        self.alias.iter().try_for_each(root::detach).ok()?;
        root::detach(self.mount_point).ok()
    }
}

/// `None` if `/tmp` is a link or the alias, or if the program has no temporary directory beside its work directory.
fn disk_tmp(site: &LaunchSite, launch: &LaunchMessage) -> io::Result<Option<DiskTmp>> {
    let is_alias = launch.alias_path() == Some("/tmp".as_ref());
    (site.own_tmp && launch.is_nested && !is_alias).then(|| DiskTmp::mount(launch)).transpose()
}

/// Enters a mount namespace, at its root.
fn enter_mounts(namespace: &File) -> io::Result<()> {
    // SAFETY: an open file; this process has one thread.
    check(unsafe { libc::setns(namespace.as_raw_fd(), libc::CLONE_NEWNS) }).map(drop)
}

/// The CPU time of this process and of all that it has collected.
fn used_cpu_micros() -> u64 {
    // SAFETY: plain data to fill in.
    let used = |whose| unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        libc::getrusage(whose, &mut usage);
        convert(&usage).cpu_micros.unwrap_or(0)
    };
    used(libc::RUSAGE_SELF) + used(libc::RUSAGE_CHILDREN)
}

/// Forwards SIGTERM from the init process to all other processes in the namespace.
fn forward_terminations() {
    extern "C" fn forward(signal: libc::c_int) {
        // SAFETY: `kill` is allowed in a signal handler. -1 means every process in this namespace but the caller.
        unsafe { libc::kill(-1, signal) };
    }
    // SAFETY: the handler only makes a system call. The signal set is plain data.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = forward as extern "C" fn(libc::c_int) as usize;
        action.sa_flags = libc::SA_RESTART;
        libc::sigaction(libc::SIGTERM, &action, std::ptr::null_mut());
        // Programs can send an init process only the signals that it handles or blocks.
        for inherited in [libc::SIGSEGV, libc::SIGBUS] {
            libc::signal(inherited, libc::SIG_DFL);
        }

        let mut blocked: libc::sigset_t = std::mem::zeroed();
        libc::sigemptyset(&mut blocked);
        libc::sigaddset(&mut blocked, libc::SIGCHLD);
        libc::sigprocmask(libc::SIG_SETMASK, &blocked, std::ptr::null_mut());
    }
}
