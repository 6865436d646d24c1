//! Runs the spawner: a small single-threaded process that starts programs for the node, and ends with it.
//!
//! The node cannot fork programs itself: it has many threads and much memory, so a copy of it is slow to make and
//! unsafe to run code in. The spawner is another process of the node's own program. It holds no secrets and gives up
//! root first. All programs, or their cells, are its children, so it learns when one ends.

use std::collections::HashMap;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::process::ExitCode;

use rc_node_base::disks::mount_table::MountTable;
use rustix::fs::{Mode, OFlags};

use super::super::family::ProcessFamily;
use super::super::mount_changes::MountChanges;
use super::super::sys::{check, convert};
use super::super::user::{TaskUser, drop_root, task_user};
use super::broker::CallBroker;
use super::cell::{self, MountLinks};
use super::child::{LaunchSite, PreparedLaunch};
use super::disks::CellDisks;
use super::root::map_user;
use super::view::SystemView;
use super::wire::{LaunchMessage, LaunchStep, ProgramReport, SpawnerHello, SpawnerMessage, receive, send};

/// Makes the kernel kill programs before the node when memory runs out.
const OOM_SCORE_ADJ: &str = "500";

/// A program or a cell that is still running.
struct RunningChild {
    id: u64,
    namespaces: bool,
    /// The node kills the rest of the group itself.
    is_spared: bool,
    report: OwnedFd,
    /// `None` without namespaces.
    disks: Option<CellDisks>,
}

struct SpawnerServer {
    socket: UnixStream,
    network: bool,
    site: LaunchSite,
    children: HashMap<libc::pid_t, RunningChild>,
    /// The programs whose other processes may outlive the first one, until the node asks to kill them.
    spared: HashMap<u64, ProcessFamily>,
    brokers: Vec<CallBroker>,
    mount_changes: MountChanges,
    /// The device's mounts, as all cells have them.
    mounts: MountTable,
}

/// Serves the node at the other end of standard input until the node closes it.
pub(crate) fn serve() -> ExitCode {
    let served = begin().and_then(|mut spawner| {
        let served = spawner.serve();
        spawner.end_all();
        served
    });
    match served {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("rc-node spawner: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Takes the socket from standard input, sets up this process and reports to the node.
fn begin() -> io::Result<SpawnerServer> {
    close_inherited_files_on_exec();
    outlast_shutdown();
    let nothing = rustix::fs::open("/dev/null", OFlags::RDWR | OFlags::CLOEXEC, Mode::empty())?;
    // SAFETY: standard input is open and nothing else in this process owns it. Afterwards another file replaces it.
    let socket = unsafe {
        let socket = check(libc::fcntl(0, libc::F_DUPFD_CLOEXEC, 3))?;
        check(libc::dup2(nothing.as_raw_fd(), 0))?;
        check(libc::dup2(nothing.as_raw_fd(), 1))?;
        OwnedFd::from_raw_fd(socket)
    };

    let mut socket = UnixStream::from(socket);
    let Some((SpawnerMessage::Configure { network }, _)) = receive(&mut socket)? else {
        return Err(io::Error::other("the first message is not the configuration"));
    };

    let user = task_user();
    let (hello, user) = set_up(user, network);
    send(&mut socket, &hello, &[])?;
    let site = LaunchSite { user, view: SystemView::find(network), own_tmp: false };
    Ok(SpawnerServer {
        socket,
        network,
        site,
        children: HashMap::new(),
        spared: HashMap::new(),
        brokers: Vec::new(),
        mount_changes: MountChanges::watch(),
        mounts: MountTable::read(),
    })
}

/// A system that shuts down may signal all processes at once. Programs die with this one, so it must last until the node
/// has stopped them. The signals are blocked and not ignored, because programs start with an empty mask.
fn outlast_shutdown() {
    // SAFETY: a signal set is plain data that `sigemptyset` fills in.
    unsafe {
        let mut set: libc::sigset_t = std::mem::zeroed();
        libc::sigemptyset(&mut set);
        libc::sigaddset(&mut set, libc::SIGTERM);
        libc::sigaddset(&mut set, libc::SIGHUP);
        libc::sigprocmask(libc::SIG_BLOCK, &set, std::ptr::null_mut());
    }
}

/// Keeps files that the node has inherited from its shell or service manager out of the programs, where /proc lists
/// them.
fn close_inherited_files_on_exec() {
    let open = std::fs::read_dir("/proc/self/fd").into_iter().flatten().flatten();
    let numbers = open.filter_map(|file| file.file_name().to_str()?.parse::<libc::c_int>().ok());
    for number in numbers.filter(|number| *number > 2) {
        // SAFETY: plain integers; a file that is closed by now is an error without effect.
        unsafe { libc::fcntl(number, libc::F_SETFD, libc::FD_CLOEXEC) };
    }
}

/// Sets up this process, so that all programs inherit the same environment. Returns the user's ids from then on.
fn set_up(user: TaskUser, network: bool) -> (SpawnerHello, TaskUser) {
    let prepared = (|| {
        // These three only improve priorities, and some systems refuse them.
        let _ = rustix::process::setsid();
        let _ = std::fs::write("/proc/self/autogroup", crate::groups::COMMANDS_NICE);
        let _ = std::fs::write("/proc/self/oom_score_adj", OOM_SCORE_ADJ);
        if user.uid != 0 {
            drop_root(user)?;
        }

        // Else there is only root, whose rights it takes to map root into a namespace. Each program drops them.
        // SAFETY: plain integers. `DUMPABLE` gives this process access to its own files in /proc again, which it lost
        // by changing its user. As subreaper it collects the processes that programs leave behind.
        unsafe {
            libc::umask(0o022);
            check(libc::prctl(libc::PR_SET_DUMPABLE, 1 as libc::c_ulong, 0, 0, 0))?;
            check(libc::prctl(libc::PR_SET_CHILD_SUBREAPER, 1 as libc::c_ulong, 0, 0, 0))?;
        }

        rustix::process::chdir("/")?;
        io::Result::Ok(())
    })();

    if let Err(error) = prepared {
        return (SpawnerHello { own_network: false, trouble: Some(error.to_string()) }, user);
    }
    if network {
        return (SpawnerHello { own_network: false, trouble: None }, user);
    }

    // Programs outside of cells share this network namespace, in which they get no sockets.
    let own_network = can_enter_empty_network(user) && enter_empty_network(user).is_ok();
    (SpawnerHello { own_network, trouble: None }, if own_network { user.within_namespace() } else { user })
}

/// Moves this process into an empty network namespace.
fn enter_empty_network(user: TaskUser) -> io::Result<()> {
    // SAFETY: this process has one thread.
    check(unsafe { libc::unshare(libc::CLONE_NEWUSER | libc::CLONE_NEWNET) })?;
    map_user(user, false)
}

/// Whether [`enter_empty_network`] works. Tested in a child process, because some systems allow the namespace and then
/// forbid the mapping that makes it usable.
fn can_enter_empty_network(user: TaskUser) -> bool {
    // SAFETY: this process has one thread; the child exits at once and only this function collects it.
    unsafe {
        let pid = libc::fork();
        if pid == 0 {
            libc::_exit(i32::from(enter_empty_network(user).is_err()));
        }
        let mut status = -1;
        pid > 0 && libc::waitpid(pid, &mut status, 0) == pid && status == 0
    }
}

impl SpawnerServer {
    fn serve(&mut self) -> io::Result<()> {
        let ended = signal_file(libc::SIGCHLD)?;
        loop {
            let files = [self.socket.as_raw_fd(), ended.as_raw_fd()]
                .into_iter()
                .chain(self.brokers.iter().map(AsRawFd::as_raw_fd));
            let mut waits: Vec<_> = files.map(|fd| libc::pollfd { fd, events: libc::POLLIN, revents: 0 }).collect();
            waits.push(self.mount_changes.poll_entry());
            // SAFETY: that many structures, alive for the call.
            match check(unsafe { libc::poll(waits.as_mut_ptr(), waits.len() as libc::nfds_t, -1) }) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                polled => polled?,
            };

            if waits.pop().is_some_and(|mounts| mounts.revents != 0) {
                self.follow_mounts();
            }

            let mut events = waits[2..].iter().map(|wait| wait.revents);
            self.brokers.retain_mut(|broker| match events.next().unwrap_or(0) {
                events if events & libc::POLLIN != 0 => broker.serve().is_ok(),
                events => events & libc::POLLHUP == 0,
            });
            if waits[1].revents != 0 {
                let mut signals = [0_u8; 8 * size_of::<libc::signalfd_siginfo>()];
                // The content does not matter: `collect` checks all children.
                let _ = rustix::io::read(&ended, &mut signals);
                self.collect();
            }
            if waits[0].revents != 0 {
                match receive(&mut self.socket)? {
                    None => return Ok(()),
                    Some((SpawnerMessage::Launch(launch), files)) => self.launch(*launch, files)?,
                    Some((SpawnerMessage::Signal { id, signal }, _)) => self.signal(id, signal),
                    Some((SpawnerMessage::Configure { .. }, _)) => return Err(io::Error::other("configured twice")),
                }
            }
        }
    }

    fn launch(&mut self, launch: LaunchMessage, mut files: Vec<OwnedFd>) -> io::Result<()> {
        let report = files.pop().ok_or_else(|| io::Error::other("a file is missing"));
        let (mut start, report) = match report.and_then(|report| Ok((PreparedLaunch::new(launch, files)?, report))) {
            Ok(prepared) => prepared,
            Err(error) => {
                // This closes the program's files, which tells the node. Other programs are not affected.
                eprintln!("rc-node spawner: invalid launch request: {error}");
                return Ok(());
            }
        };
        let LaunchMessage { id, namespaces, is_spared, .. } = start.launch;
        // Opened first and in the device's mount namespace, so that it reports every change that the cell lacks.
        let mounts = namespaces.then(|| std::fs::File::open("/proc/self/mountinfo").ok()).flatten();
        if self.mount_changes.take() {
            self.follow_mounts();
        }
        if !self.site.view.is_current() {
            self.site.view = SystemView::find(self.network);
        }
        let (broker, to_broker) = (!namespaces).then(UnixStream::pair).and_then(Result::ok).unzip();
        start.broker = to_broker.or(start.broker);

        let (disks, to_spawner) = namespaces.then(|| CellDisks::hold(&start, &self.mounts)).unzip();
        let holds_disks = disks.as_ref().is_some_and(CellDisks::holds_any);
        if holds_disks && !is_spared {
            ProgramReport::HoldsDisks.send(&report);
        }
        let mounts = MountLinks { device_mounts: mounts.filter(|_| !holds_disks), spawner: to_spawner.flatten() };

        match clone_process(&start) {
            Ok(0) if namespaces => {
                // The node notices the end of the spawner and of other cells when their sockets close.
                self.children.clear();
                self.brokers.clear();
                // These files lead to the device's own file system.
                drop(disks);
                // SAFETY: this process never returns to the code that owns the socket.
                unsafe { libc::close(self.socket.as_raw_fd()) };
                cell::run(&mut self.site, start, report.into(), mounts)
            }
            Ok(0) => start.execute(&self.site),
            Ok(pid) => {
                ProgramReport::Pid(pid).send(&report);
                self.brokers.extend(broker.map(|socket| CallBroker::new(socket, pid, &start, &self.site)));
                self.children.insert(pid, RunningChild { id, namespaces, is_spared, report, disks });
            }
            Err(error) => start.report(&(LaunchStep::Clone, error)),
        }
        if namespaces {
            rustix::process::chdir("/")?;
        }
        Ok(())
    }

    /// Passes a change of the device's mounts on to all cells.
    fn follow_mounts(&mut self) {
        let before = std::mem::replace(&mut self.mounts, MountTable::read());
        for child in self.children.values_mut() {
            let Some(disks) = &mut child.disks else { continue };
            let held_any = disks.holds_any();
            disks.follow(&before, &self.mounts);

            if disks.holds_any() && !held_any && !child.is_spared {
                ProgramReport::HoldsDisks.send(&child.report);
            }
        }
    }

    fn signal(&mut self, id: u64, signal: i32) {
        if let Some((pid, child)) = self.children.iter_mut().find(|(_, child)| child.id == id) {
            child.is_spared = signal != libc::SIGKILL && (child.is_spared || signal == crate::freeze::SPARE_GROUP);
            send_signal(*pid, child.namespaces, signal);
        } else if signal == libc::SIGKILL
            && let Some(family) = self.spared.remove(&id)
        {
            family.kill();
        }
    }

    /// Collects all children that have ended, and reports them to the node.
    fn collect(&mut self) {
        loop {
            // SAFETY: plain data to fill in.
            let pid = unsafe {
                let mut info: libc::siginfo_t = std::mem::zeroed();
                let look = libc::WEXITED | libc::WNOHANG | libc::WNOWAIT;
                if libc::waitid(libc::P_ALL, 0, &mut info, look) != 0 {
                    return;
                }
                info.si_pid()
            };

            if pid == 0 {
                return;
            }

            let child = self.children.remove(&pid);
            match child.as_ref().filter(|child| !child.namespaces) {
                Some(child) if child.is_spared => drop(self.spared.insert(child.id, ProcessFamily::of(pid))),
                Some(_) => self.kill_rest(pid),
                None => {}
            }

            let mut status = 0;
            // SAFETY: a child of this process that has ended, and plain data to fill in.
            let usage = unsafe {
                let mut usage: libc::rusage = std::mem::zeroed();
                libc::wait4(pid, &mut status, libc::WNOHANG, &mut usage);
                convert(&usage)
            };

            if let Some(child) = child {
                // The owner may unmount them as soon as the node reports the end.
                drop(child.disks);

                // The usage of a cell is that of its earlier programs.
                let own = |used: Option<u64>| used.filter(|_| !child.namespaces).unwrap_or(0);
                let cpu_micros = own(usage.cpu_micros);
                let memory_bytes = own(usage.memory_bytes_max);
                ProgramReport::Over { status, cpu_micros, memory_bytes }.send(&child.report);
            }
        }
    }

    /// Kills the other processes of a program whose leader has ended. Its id is not reused before it is collected.
    fn kill_rest(&self, leader: libc::pid_t) {
        send_signal(leader, false, libc::SIGKILL);

        // Orphans become children of this process. Most programs leave none, which saves a search of all processes.
        let is_leader = |pid: &str| pid.parse().is_ok_and(|pid| pid == leader || self.children.contains_key(&pid));
        let children = std::fs::read_to_string("/proc/thread-self/children");
        if !children.is_ok_and(|pids| pids.split_whitespace().all(is_leader)) {
            ProcessFamily::of(leader).kill();
        }
    }

    /// Kills all programs. Called when the node is gone.
    fn end_all(&mut self) {
        for (pid, child) in &self.children {
            send_signal(*pid, child.namespaces, libc::SIGKILL);
            if !child.namespaces {
                ProcessFamily::of(*pid).kill();
            }
        }
        self.spared.values().for_each(|family| family.kill());
    }
}

/// Forks this process, into new namespaces if requested. Returns 0 in the child.
fn clone_process(start: &PreparedLaunch) -> io::Result<libc::pid_t> {
    let namespaces = if start.launch.namespaces {
        // The working directory is the only one that a new mount namespace inherits independent of its path.
        start.work.iter().try_for_each(rustix::process::fchdir)?;
        libc::CLONE_NEWUSER | libc::CLONE_NEWPID | libc::CLONE_NEWNS | libc::CLONE_NEWUTS
    } else {
        0
    };
    let flags = (namespaces | libc::SIGCHLD) as libc::c_ulong;
    // SAFETY: like fork, without shared memory or a new stack. This process has one thread, so the child may run any
    // code.
    let pid = check(unsafe { libc::syscall(libc::SYS_clone, flags, 0_usize, 0_usize, 0_usize, 0_usize) });
    pid.map(|pid| pid as libc::pid_t)
}

/// Sends a signal to the init process of a namespace, or to a whole group. The process must not have been collected.
fn send_signal(pid: libc::pid_t, namespaces: bool, signal: i32) {
    // SAFETY: plain integers. An error means that the process has ended.
    unsafe {
        let reached_in_group = !namespaces && libc::kill(-pid, signal) == 0 && libc::getpgid(pid) == pid;
        // A child may not lead its group yet, or may have left it.
        if !reached_in_group {
            libc::kill(pid, signal);
        }
    }
}

/// A file that becomes readable when a signal arrives. Blocks the signal itself.
pub(super) fn signal_file(signal: libc::c_int) -> io::Result<OwnedFd> {
    // SAFETY: a signal set is plain data that `sigemptyset` fills in; nothing else owns the new descriptor.
    unsafe {
        let mut set: libc::sigset_t = std::mem::zeroed();
        libc::sigemptyset(&mut set);
        libc::sigaddset(&mut set, signal);
        check(libc::sigprocmask(libc::SIG_BLOCK, &set, std::ptr::null_mut()))?;
        let fd = check(libc::signalfd(-1, &set, libc::SFD_CLOEXEC | libc::SFD_NONBLOCK))?;
        Ok(OwnedFd::from_raw_fd(fd))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Many programs take a second SIGTERM for an order to give up their cleanup.
    #[test]
    fn a_program_gets_a_signal_once() {
        // Real-time signals are queued, so they can be counted; the one with the lower number arrives first.
        let counted = libc::SIGRTMIN();
        let last = libc::SIGRTMIN() + 1;
        for leads_group in [true, false] {
            let mut status = 0;
            // SAFETY: plain data and integers; the child only makes system calls, and is collected here.
            unsafe {
                let mut both: libc::sigset_t = std::mem::zeroed();
                libc::sigemptyset(&mut both);
                libc::sigaddset(&mut both, counted);
                libc::sigaddset(&mut both, last);
                libc::pthread_sigmask(libc::SIG_BLOCK, &both, std::ptr::null_mut());
                let pid = libc::fork();
                if pid == 0 {
                    let mut count = 0;
                    let mut signal = 0;
                    while libc::sigwait(&both, &mut signal) == 0 && signal == counted {
                        count += 1;
                    }
                    libc::_exit(count);
                }
                assert!(pid > 0 && (!leads_group || libc::setpgid(pid, pid) == 0));
                send_signal(pid, false, counted);
                libc::kill(pid, last);
                libc::waitpid(pid, &mut status, 0);
            }
            assert_eq!(libc::WEXITSTATUS(status), 1, "leads its group: {leads_group}");
        }
    }
}
