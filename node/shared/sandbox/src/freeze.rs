//! Holds all processes of a task still, tells which files they have locked or open for writing, and asks them to end in
//! a way that lets each of them finish. Does not know why.

use super::member_search::MemberSearch;
use super::tree::{self, members};
use super::{SandboxTier, TaskCgroup, survivors};
use rc_node_base::locks::locked;
use rc_node_base::system::processes::ProcessStat;
use rustix::process::{Pid, Signal, kill_process, kill_process_group, test_kill_process_group};
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

/// A process stops only after its system call, which may wait for a slow disk.
const FREEZE_TIME_MAX: Duration = Duration::from_secs(2);
const POLL_PAUSE: Duration = Duration::from_micros(300);
/// Time for a signal to take effect where its effect cannot be seen.
const BLIND_PAUSE: Duration = Duration::from_millis(50);

/// The number that, in place of a signal, tells the spawner to let a group outlive its leader.
pub(super) const SPARE_GROUP: i32 = 0;

/// A way in which a process has a file open for writing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WriteAccess {
    /// For appending.
    Append,
    /// For writing only.
    Write,
    /// For reading and writing.
    Update,
    /// As shared memory.
    Mapped,
}

/// A file that a process of a task has open for writing.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct WrittenFile {
    /// Its path, as the process sees it.
    pub path: PathBuf,
    /// How it is open.
    pub access: WriteAccess,
    /// Whether the process handles, ignores or blocks SIGTERM, and so can finish the file.
    pub survives_sigterm: bool,
}

/// The reasons for which the processes stand still.
#[derive(Debug, Default)]
struct StopReasons {
    freezes: usize,
    is_suspended: bool,
    /// The processes that were asked to end. Without a namespace, one whose parent has ended may not be found again.
    terminated: BTreeSet<i32>,
}

/// All processes of a running task. Its functions block. Do not use it after the leader was collected.
#[derive(Clone)]
pub struct TaskProcesses {
    leader: i32,
    tier: SandboxTier,
    /// Returns whether the processes are still this task's; they then stay so.
    claim: Arc<dyn Fn() -> bool + Send + Sync>,
    reasons: Arc<Mutex<StopReasons>>,
}

/// Lets the processes go on when it is dropped.
pub struct FreezeGuard(TaskProcesses);

impl FreezeGuard {
    /// Whether the task still has processes. One that was killed has left its files as they were, and none open.
    pub fn is_task_alive(&self) -> bool {
        !TaskProcesses::are_visible() || self.0.is_any_alive()
    }
}

impl Drop for FreezeGuard {
    fn drop(&mut self) {
        let mut reasons = self.0.reasons();
        reasons.freezes -= 1;
        if reasons.freezes == 0 && !reasons.is_suspended {
            self.0.signal_group(Signal::CONT);
            // Children first, so that no parent finds one stopped.
            self.0.pids(&reasons).into_iter().rev().for_each(|pid| send(pid, Signal::CONT));
        }
    }
}

fn proc() -> &'static Path {
    Path::new("/proc")
}

fn send(pid: i32, signal: Signal) {
    // It may have ended. One that cannot be signalled does not stop, which the caller notices.
    let _ = Pid::from_raw(pid).map(|pid| kill_process(pid, signal));
}

/// The state and the parent of a process or thread; they follow its name, which may contain anything.
fn state_of(dir: &Path) -> Option<(u8, i32)> {
    let stat = fs::read(dir.join("stat")).ok()?;
    let rest = str::from_utf8(&stat[stat.iter().rposition(|byte| *byte == b')')? + 1..]).ok()?;
    let mut fields = rest.split_whitespace();
    Some((fields.next()?.bytes().next()?, fields.next()?.parse().ok()?))
}

/// Whether a thread of the process is in none of these states.
fn has_thread_outside(pid: i32, states: &[u8]) -> bool {
    let mut threads = fs::read_dir(proc().join(format!("{pid}/task"))).into_iter().flatten().flatten();
    threads.any(|thread| state_of(&thread.path()).is_some_and(|(state, _)| !states.contains(&state)))
}

fn is_running(pid: i32) -> bool {
    has_thread_outside(pid, b"TtZX")
}

fn is_alive(pid: i32) -> bool {
    has_thread_outside(pid, b"ZX")
}

impl TaskProcesses {
    pub(super) fn new(leader: i32, tier: SandboxTier, claim: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self { leader, tier, claim: Arc::new(claim), reasons: Arc::default() }
    }

    fn reasons(&self) -> MutexGuard<'_, StopReasons> {
        locked(&self.reasons)
    }

    /// Whether this system shows processes.
    pub fn are_visible() -> bool {
        proc().join("self/task").exists()
    }

    /// The processes, without the init process of a namespace.
    fn pids(&self, reasons: &StopReasons) -> BTreeSet<i32> {
        if !(self.claim)() {
            return BTreeSet::new();
        }
        let mut pids = members(proc(), self.leader, self.tier);
        if self.tier == SandboxTier::Namespaces {
            pids.remove(&self.leader);
        }
        pids.extend(reasons.terminated.iter().filter(|pid| is_alive(**pid)));
        pids
    }

    /// Moves the processes into a control group, and returns whether all are in it. Their sandbox stays fit for another
    /// program, so the task's process must not be dropped meanwhile.
    pub fn move_into(&self, group: &TaskCgroup) -> bool {
        let search = MemberSearch::new(proc(), self.leader, self.tier);
        let find = || search.members().into_iter().filter(|pid| !search.is_init(*pid)).collect();
        group.take_in(find).unwrap_or(false)
    }

    fn signal_group(&self, signal: Signal) {
        if self.tier != SandboxTier::Namespaces && (self.claim)() {
            let _ = Pid::from_raw(self.leader).map(|group| kill_process_group(group, signal));
        }
    }

    /// Suspends the processes or lets them go on, unless they are frozen. Returns whether that worked.
    pub fn suspend(&self, suspend: bool) -> bool {
        let mut reasons = self.reasons();
        reasons.is_suspended = suspend;
        if !(self.claim)() {
            return true;
        }
        if !suspend && reasons.freezes > 0 {
            if self.tier == SandboxTier::Namespaces {
                send(self.leader, Signal::CONT);
            }
            return true;
        }
        tree::signal(proc(), self.leader, self.tier, if suspend { Signal::STOP } else { Signal::CONT })
    }

    /// Stops the processes, and returns when none of them is in a system call any more. `None` if that takes too long.
    pub fn freeze(&self) -> Option<FreezeGuard> {
        self.reasons().freezes += 1;
        let guard = FreezeGuard(self.clone());
        let until = Instant::now() + FREEZE_TIME_MAX;
        if !Self::are_visible() {
            self.signal_group(Signal::STOP);
            std::thread::sleep(BLIND_PAUSE);
            return Some(guard);
        }

        let mut earlier = None;
        loop {
            let pids = self.pids(&self.reasons());
            let running: BTreeSet<_> = pids.iter().copied().filter(|pid| is_running(*pid)).collect();
            // A process may fork and end between the search and the look at its state.
            if running.is_empty() && earlier.as_ref() == Some(&pids) {
                return Some(guard);
            }

            // Parents first: after `vfork`, a parent cannot stop before its child has started its program.
            let parent = |pid: &i32| state_of(&proc().join(pid.to_string())).map_or(0, |(_, parent)| parent);
            let mut stopping: Vec<_> = running.iter().copied().filter(|pid| !running.contains(&parent(pid))).collect();
            while !stopping.is_empty() && Instant::now() < until {
                stopping.iter().for_each(|pid| send(*pid, Signal::STOP));
                std::thread::sleep(POLL_PAUSE);
                stopping.retain(|pid| is_running(*pid));
            }

            if Instant::now() >= until {
                return None;
            }
            earlier = Some(pids);
        }
    }

    /// The files below a directory that the processes have open for writing; `None` if the system does not tell.
    pub fn written_files(&self, below: &Path) -> Option<Vec<WrittenFile>> {
        self.search(|pid, files| written_by(pid, below, files))
    }

    /// The files in these directories on which the processes hold a lock; `None` if the system does not tell.
    pub fn locked_files(&self, dirs: &[PathBuf]) -> Option<Vec<PathBuf>> {
        self.search(|pid, files| locked_by(pid, dirs, files))
    }

    /// Collects what `look` finds about the files of each process.
    fn search<T: Send>(&self, look: impl Fn(i32, &mut Vec<T>) -> io::Result<()> + Sync) -> Option<Vec<T>> {
        let pids = Self::are_visible().then(|| self.pids(&self.reasons()))?;
        let search = || {
            let mut found = Vec::new();
            let is_complete = pids.iter().all(|pid| look(*pid, &mut found).is_ok() || !is_alive(*pid));
            is_complete.then_some(found)
        };

        // Without `CAP_SYS_PTRACE`, as in Docker, root sees the files of a process only as its user.
        #[cfg(target_os = "linux")]
        if rustix::process::geteuid().is_root() {
            return search().or_else(|| super::user::with_task_users_rights(search).ok()?);
        }
        search()
    }

    /// Calls `on_expiry` if a timer of the suspended processes has expired, or when one expires later. The process may
    /// then never get the timer's signal, so the caller must end the task.
    pub fn watch_timers(&self, on_expiry: &(impl Fn() + Clone + Send + 'static)) {
        #[cfg(any(target_os = "linux", target_os = "android"))]
        for pid in self.pids(&self.reasons()) {
            super::alarms::watch(pid, on_expiry.clone());
        }
        // Other systems show no timers.
        let _ = on_expiry;
    }

    /// Whether a process listens on a TCP port of the device, and then whether on all addresses.
    pub fn listens_on(&self, port: u16) -> Option<bool> {
        crate::listening::on_port(|| self.pids(&self.reasons()), port)
    }

    /// Whether any process has not ended.
    pub fn is_any_alive(&self) -> bool {
        if !Self::are_visible() {
            return Pid::from_raw(self.leader).is_some_and(|group| test_kill_process_group(group).is_ok());
        }
        let pids = self.pids(&self.reasons());
        pids.into_iter().any(is_alive)
    }

    /// Remembers the processes while their parents live, adds the daemons with this tag or these marks, and ends a
    /// suspension.
    pub(super) fn prepare_stop(&self, tag: Option<u32>, marks: &[String]) {
        let mut reasons = self.reasons();
        if self.tier != SandboxTier::Namespaces {
            reasons.terminated = self.pids(&reasons);
            reasons.terminated.extend(survivors::find(proc(), tag, marks));
        }
        let is_suspended = reasons.is_suspended;
        drop(reasons);

        if is_suspended {
            self.suspend(false);
        }
    }

    /// Sends SIGTERM to each process. The init process of a namespace would kill them all when the first one has ended,
    /// so it stands still until [`Self::kill`]. `by_spawner`: the spawner was told to signal the group and to let it go on.
    pub(super) fn terminate(&self, by_spawner: bool, stop_signal: Option<Signal>) {
        if by_spawner {
            let until = Instant::now() + FREEZE_TIME_MAX;
            while is_alive(self.leader) && !is_running(self.leader) && Instant::now() < until {
                std::thread::sleep(POLL_PAUSE);
            }
        } else {
            self.signal_group(Signal::TERM);
        }

        let mut reasons = self.reasons();
        let pids = self.pids(&reasons);
        if self.tier == SandboxTier::Namespaces && !pids.is_empty() {
            send(self.leader, Signal::STOP);
        }

        let group = |pid: &i32| ProcessStat::read(&proc().join(pid.to_string())).map(|stat| stat.group);
        let is_missed =
            |pid: &&i32| self.tier == SandboxTier::Namespaces || group(pid).is_some_and(|it| it != self.leader);
        let is_top =
            |group: i32| state_of(&proc().join(group.to_string())).is_none_or(|(_, parent)| parent == self.leader);
        // A program with its own signal ends its helpers in other groups by itself. The cell's group has the joined commands.
        let signal_for = |pid: &i32| match stop_signal.filter(|_| group(pid) != group(&self.leader)) {
            Some(own) => group(pid).is_some_and(is_top).then_some(own),
            None => Some(Signal::TERM),
        };
        let signals = Vec::from_iter(pids.iter().filter(is_missed).filter_map(|pid| Some((*pid, signal_for(pid)?))));
        signals.into_iter().for_each(|(pid, signal)| send(pid, signal));
        reasons.terminated = pids;
    }

    /// Kills all processes, and lets the init process of a namespace report how the first one has ended.
    pub fn kill(&self) {
        let pids = self.pids(&self.reasons());
        self.signal_group(Signal::KILL);
        pids.into_iter().for_each(|pid| send(pid, Signal::KILL));
        if self.tier == SandboxTier::Namespaces && (self.claim)() {
            send(self.leader, Signal::CONT);
        }
    }
}

/// The number after `name` in a file of `/proc`.
pub(super) fn field(text: &str, name: &str, radix: u32) -> Option<u64> {
    u64::from_str_radix(text.lines().find_map(|line| line.strip_prefix(name))?.trim(), radix).ok()
}

/// The directory of a thread that shows the process's files. A main thread that has ended before the others shows none.
fn live_thread(pid: i32) -> io::Result<Option<PathBuf>> {
    let mut threads = fs::read_dir(proc().join(format!("{pid}/task")))?.flatten().map(|thread| thread.path());
    Ok(threads.find(|dir| state_of(dir).is_some_and(|(state, _)| !b"ZX".contains(&state))))
}

/// The open files of a thread that `is_wanted` selects by their paths, each with the text of its `fdinfo`.
fn open_files(thread: &Path, is_wanted: impl Fn(&Path) -> bool) -> io::Result<Vec<(PathBuf, String)>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(thread.join("fd"))? {
        let name = entry?.file_name();
        let path = match fs::read_link(thread.join("fd").join(&name)) {
            // It was closed a moment ago.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            path => path?,
        };

        if is_wanted(&path)
            && let Ok(info) = fs::read_to_string(thread.join("fdinfo").join(&name))
        {
            files.push((path, info));
        }
    }
    Ok(files)
}

/// Linux lists the locks of `flock` and `fcntl` in `fdinfo` since version 4.1.
fn locked_by(pid: i32, dirs: &[PathBuf], files: &mut Vec<PathBuf>) -> io::Result<()> {
    let Some(thread) = live_thread(pid)? else { return Ok(()) };

    for (path, info) in open_files(&thread, |path| dirs.iter().any(|dir| path.starts_with(dir)))? {
        if info.lines().any(|line| line.starts_with("lock:")) {
            files.push(path);
        }
    }
    Ok(())
}

fn written_by(pid: i32, below: &Path, files: &mut Vec<WrittenFile>) -> io::Result<()> {
    let Some(dir) = live_thread(pid)? else { return Ok(()) };

    let status = String::from_utf8_lossy(&fs::read(dir.join("status"))?).into_owned();
    let has_sigterm = |name| field(&status, name, 16).is_some_and(|mask| mask >> (libc::SIGTERM - 1) & 1 == 1);
    let survives_sigterm = ["SigCgt:", "SigIgn:", "SigBlk:"].into_iter().any(has_sigterm);
    for (path, info) in open_files(&dir, |path| path.starts_with(below))? {
        let Some(flags) = field(&info, "flags:", 8).and_then(|flags| i32::try_from(flags).ok()) else { continue };
        let access = match flags & (libc::O_WRONLY | libc::O_RDWR) {
            0 => continue,
            _ if flags & libc::O_APPEND != 0 => WriteAccess::Append,
            libc::O_WRONLY => WriteAccess::Write,
            _ => WriteAccess::Update,
        };
        files.push(WrittenFile { path, access, survives_sigterm });
    }

    for line in fs::read(dir.join("maps"))?.split(|byte| *byte == b'\n') {
        // Columns: addresses, permissions, offset, device, inode, path.
        let columns: Vec<_> = line.splitn(6, |byte| *byte == b' ').collect();
        if let [_, [_, b'w', _, b's'], _, _, _, path] = columns[..]
            && let path = Path::new(OsStr::from_bytes(path.trim_ascii_start()))
            && path.starts_with(below)
        {
            files.push(WrittenFile { path: path.to_owned(), access: WriteAccess::Mapped, survives_sigterm });
        }
    }
    Ok(())
}
