//! Represents a running process of a task and its group: waits for it, signals it, and kills it when dropped.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::ExitStatus;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use tokio::process::{ChildStderr, ChildStdin, ChildStdout};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::spawn_blocking;

use super::family::ProcessFamily;
use super::freeze::{SPARE_GROUP, TaskProcesses};
use super::lifeline::GroupLifeline;
use super::member_search::MemberSearch;
use super::plain::LauncherRequest;
use super::platform::SpawnedProgram;
use super::process_ends::ProcessEndLog;
use super::sys::convert;
use super::{SandboxTier, SocketSource, TreeActivity, TreeUsage, survivors, tree};
use rc_node_base::usage::ResourceUsage;

/// The pause between two looks for processes that were asked to end; it doubles.
const END_PAUSE_MIN: Duration = Duration::from_millis(2);
const END_PAUSE_MAX: Duration = Duration::from_millis(100);

/// How a process ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProcessExit {
    /// Exit code or signal.
    pub status: ExitStatus,
    /// Resources used by the process and the children it waited for.
    pub usage: ResourceUsage,
}

impl ProcessExit {
    /// The code as a shell reports it: the exit code, or 128 plus the number of the signal that ended the process.
    pub fn code(&self) -> i32 {
        self.status.code().or_else(|| self.status.signal().map(|n| 128 + n)).unwrap_or(-1)
    }

    /// The signal that ended the process.
    pub fn signal(&self) -> Option<i32> {
        self.status.signal()
    }
}

/// A process that leads its own group or runs in its own namespaces. Dropping it kills all of its processes; the
/// launcher then collects their exit status.
#[derive(Debug)]
pub struct SandboxedProcess {
    pid: Pid,
    tier: SandboxTier,
    exit: Option<ProcessExit>,
    parent: ProcessParent,
    lifeline: Option<GroupLifeline>,
    ends: ProcessEndLog,
    /// The other processes are not killed when the leader ends.
    is_spared: bool,
    /// Takes the place of SIGTERM in [`Self::terminate`], at [`SandboxTier::Namespaces`].
    #[doc(hidden)]
    pub stop_signal: Option<Signal>,
    /// The master of its pseudo-terminal, if it has one.
    terminal: Option<OwnedFd>,
    /// The way into its network, if that was asked for.
    pub(super) sockets: Option<SocketSource>,
    /// Standard input, if requested and not taken yet.
    pub stdin: Option<ChildStdin>,
    /// Standard output.
    pub stdout: Option<ChildStdout>,
    /// Standard error.
    pub stderr: Option<ChildStderr>,
}

/// Kills spared processes, which nothing else does once their leader has ended.
struct KillOnDrop(Option<TaskProcesses>);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        self.0.iter().for_each(TaskProcesses::kill);
    }
}

/// The parent of the process.
#[derive(Debug)]
enum ProcessParent {
    /// The node. Has the channel to the thread that collects abandoned children, and the tag that finds processes
    /// outside the group.
    Node(mpsc::Sender<LauncherRequest>, Option<u32>),
    /// The spawner process.
    Spawner(Box<SpawnedProgram>),
}

impl SandboxedProcess {
    /// Takes over a program that the spawner started.
    #[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "only Linux has a spawner"))]
    pub(super) fn from_spawner(
        pid: i32,
        tier: SandboxTier,
        program: SpawnedProgram,
        stdin: Option<ChildStdin>,
        stdout: ChildStdout,
        stderr: ChildStderr,
    ) -> io::Result<Self> {
        let pid = Pid::from_raw(pid).ok_or_else(|| io::Error::other("the program has no process id"))?;
        let parent = ProcessParent::Spawner(Box::new(program));
        let stdout = Some(stdout);
        let stderr = Some(stderr);
        Ok(Self {
            pid,
            tier,
            exit: None,
            parent,
            lifeline: None,
            ends: ProcessEndLog::default(),
            is_spared: false,
            stop_signal: None,
            terminal: None,
            sockets: None,
            stdin,
            stdout,
            stderr,
        })
    }

    /// Takes over a child that leads a group. Must be called on a runtime.
    pub(super) fn new(
        mut child: std::process::Child,
        tag: Option<u32>,
        reaper: mpsc::Sender<LauncherRequest>,
    ) -> io::Result<Self> {
        let raw = i32::try_from(child.id()).ok().and_then(Pid::from_raw);
        let pid = raw.ok_or_else(|| io::Error::other("the child has no process id"))?;
        let stdin = child.stdin.take();
        let stdout = child.stdout.take();
        let stderr = child.stderr.take();
        // From here on, an error drops `process`, which kills the group.
        let parent = ProcessParent::Node(reaper, tag);

        let mut process = Self {
            pid,
            tier: SandboxTier::Limits,
            exit: None,
            parent,
            lifeline: None,
            ends: ProcessEndLog::default(),
            is_spared: false,
            stop_signal: None,
            terminal: None,
            sockets: None,
            stdin: None,
            stdout: None,
            stderr: None,
        };

        if !TaskProcesses::are_visible() {
            process.lifeline = Some(GroupLifeline::new(process.id())?);
        }

        process.stdin = stdin.map(ChildStdin::from_std).transpose()?;
        process.stdout = stdout.map(ChildStdout::from_std).transpose()?;
        process.stderr = stderr.map(ChildStderr::from_std).transpose()?;
        Ok(process)
    }

    pub(super) fn with_terminal(mut self, master: Option<OwnedFd>) -> Self {
        self.terminal = master;
        self
    }

    pub(super) fn spared(mut self, is_spared: bool) -> Self {
        self.is_spared = is_spared;
        self
    }

    /// Takes the master of its pseudo-terminal. Closing that hangs the terminal up.
    pub fn take_terminal(&mut self) -> Option<OwnedFd> {
        self.terminal.take()
    }

    /// Takes the source of sockets in its network.
    pub fn take_sockets(&mut self) -> Option<SocketSource> {
        self.sockets.take()
    }

    /// The way for further programs into its namespaces, if it has any.
    #[cfg(target_os = "linux")]
    pub fn entrance(&self) -> Option<crate::SandboxEntrance> {
        self.spawned().filter(|_| self.is_spared && self.tier == SandboxTier::Namespaces)?.entrance()
    }

    /// Returns a function that tells whether its sandbox has kept a disk busy. [`wait`](Self::wait) updates the answer.
    pub fn disk_probe(&self) -> impl Fn() -> bool + Send + Sync + use<> {
        let holds_disks = self.spawned().map(SpawnedProgram::holds_disks);
        move || holds_disks.as_ref().is_some_and(|once| once.get().is_some())
    }

    /// Returns a function that kills the processes of the task. Do not call it after [`wait`](Self::wait) has returned.
    pub fn killer(&self) -> impl FnOnce() + Send + use<> {
        let pid = self.id();
        let tier = self.tier;
        let claim = self.spawned().map(SpawnedProgram::claimer);
        move || {
            if claim.is_none_or(|claim| claim()) {
                tree::signal(Path::new("/proc"), pid, tier, Signal::KILL);
            }
        }
    }

    /// How the process is isolated.
    pub fn tier(&self) -> SandboxTier {
        self.tier
    }

    /// Returns a function that measures what all processes of the task use at the moment. It returns `None` if they
    /// have ended or cannot be seen, and takes a millisecond or more below [`SandboxTier::Namespaces`]. Do not call it
    /// after [`wait`](Self::wait) has returned.
    pub fn usage_sampler(&self) -> impl FnOnce() -> Option<TreeUsage> + Clone + Send + Sync + 'static + use<> {
        let sampler = self.activity_sampler();
        move || sampler().map(|activity| activity.usage)
    }

    /// The same for the state of the processes, too.
    pub fn activity_sampler(&self) -> impl Fn() -> Option<TreeActivity> + Clone + Send + Sync + 'static + use<> {
        let search = self.member_search();
        let ends = self.end_log();
        let earlier = self.spawned().map_or(0, SpawnedProgram::earlier_cpu_micros);
        move || {
            let mut activity = tree::activity(&search, &ends)?;
            activity.usage.cpu_micros = activity.usage.cpu_micros.saturating_sub(earlier);
            Some(activity)
        }
    }

    /// The ends of processes that its samplers find.
    pub fn end_log(&self) -> ProcessEndLog {
        self.ends.clone()
    }

    fn member_search(&self) -> Arc<MemberSearch> {
        Arc::new(MemberSearch::new(Path::new("/proc"), self.id(), self.tier))
    }

    /// Returns a function that suspends all processes of the task (`true`) or lets them go on, and returns whether that
    /// worked. Takes a millisecond or more. Do not call it after [`wait`](Self::wait) has returned.
    pub fn suspender(&self) -> impl Fn(bool) -> bool + Clone + Send + 'static + use<> {
        let processes = self.processes();
        move |suspend| processes.suspend(suspend)
    }

    /// All processes of the task. Clones of one such value do not undo each other's suspension or freeze.
    pub fn processes(&self) -> TaskProcesses {
        let claim = self.spawned().map(SpawnedProgram::claimer);
        TaskProcesses::new(self.id(), self.tier, move || claim.as_ref().is_none_or(|claim| claim()))
    }

    /// Sends SIGTERM to all processes, which may be frozen. None is killed when the leader ends, so a program can finish
    /// although the script that started it has not. Call [`TaskProcesses::kill`] afterwards.
    pub async fn terminate(&mut self, processes: &TaskProcesses) {
        let was_spared = std::mem::replace(&mut self.is_spared, true);
        let spawned = self.spawned().filter(|_| self.tier != SandboxTier::Namespaces && !was_spared);
        for signal in [SPARE_GROUP, libc::SIGTERM, libc::SIGCONT] {
            spawned.inspect(|program| program.signal(signal));
        }
        let by_spawner = spawned.is_some();
        let processes = processes.clone();
        let signal = self.stop_signal;
        // An error means that the runtime is shutting down.
        let _ = spawn_blocking(move || processes.terminate(by_spawner, signal)).await;
    }

    /// Waits until no process is left after [`terminate`](Self::terminate).
    pub async fn all_ended(&mut self, processes: &TaskProcesses) {
        if !TaskProcesses::are_visible() {
            // A leader that has not been collected counts as a member of its group.
            drop(self.wait().await);
        }

        let mut pause = END_PAUSE_MIN;
        loop {
            tokio::time::sleep(pause).await;
            let processes = processes.clone();
            if !spawn_blocking(move || processes.is_any_alive()).await.unwrap_or(false) {
                return;
            }
            pause = END_PAUSE_MAX.min(2 * pause);
        }
    }

    /// Ends all processes, also suspended ones and those that [`kill_tree`](Self::kill_tree) finds by `marks`. Each gets
    /// SIGTERM, and SIGKILL after `grace`.
    pub async fn stop(&mut self, processes: &TaskProcesses, marks: Vec<String>, grace: Duration) {
        let until = tokio::time::Instant::now() + grace;
        let mut unfinished = KillOnDrop(Some(processes.clone()));
        let found = processes.clone();
        let tag = self.tag();
        let searched = marks.clone();
        drop(spawn_blocking(move || found.prepare_stop(tag, &searched)).await);

        self.terminate(processes).await;
        // Whether they have ended or not, all that remain are killed next.
        let _ = tokio::time::timeout_at(until, self.all_ended(processes)).await;

        let remaining = KillOnDrop(unfinished.0.take());
        drop(spawn_blocking(move || drop(remaining)).await);
        // Before a cell is killed, it must have reported how the leader has ended.
        let _ = tokio::time::timeout(crate::PIPE_GRACE, self.wait()).await;
        self.kill_tree(marks).await;
    }

    fn tag(&self) -> Option<u32> {
        if let ProcessParent::Node(_, tag) = self.parent { tag } else { None }
    }

    /// Returns a function that tells whether all processes of the task only wait for input from pipes, or for each
    /// other. It returns `false` where the system does not tell, and takes a millisecond or more.
    pub fn input_probe(&self) -> impl Fn() -> bool + Clone + Send + 'static + use<> {
        let search = self.member_search();
        move || tree::awaits_input(&search)
    }

    fn spawned(&self) -> Option<&SpawnedProgram> {
        match &self.parent {
            ProcessParent::Spawner(program) => Some(program),
            ProcessParent::Node(..) => None,
        }
    }

    /// The process id of the leader, which is also the id of its group.
    pub fn id(&self) -> i32 {
        self.pid.as_raw_nonzero().get()
    }

    /// Waits for the leader to end, then kills the rest of its group. Can be called again, also after the future was
    /// dropped.
    ///
    /// # Errors
    /// The system does not know the child, or the runtime cannot receive signals.
    pub async fn wait(&mut self) -> io::Result<ProcessExit> {
        if let ProcessParent::Spawner(program) = &mut self.parent {
            let exit = program.wait().await?;
            self.exit = Some(exit);
            return Ok(exit);
        }
        // Subscribes before the first check, so that no signal is missed between the two.
        let mut children = signal(SignalKind::child())?;
        loop {
            if let Some(exit) = self.try_wait()? {
                return Ok(exit);
            }
            if children.recv().await.is_none() {
                return Err(io::Error::other("the runtime does not report signals any more"));
            }
        }
    }

    fn try_wait(&mut self) -> io::Result<Option<ProcessExit>> {
        if self.exit.is_none() {
            let look = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
            if waitid(WaitId::Pid(self.pid), look)?.is_none() {
                return Ok(None);
            }
            if !self.is_spared {
                // The group's id cannot be reused before the leader is collected, so this cannot hit another group.
                self.signal_group(Signal::KILL);
            }
            self.exit = wait4(self.pid)?;
        }
        Ok(self.exit)
    }

    /// Kills the group and the processes that left it, as far as `/proc` shows them: descendants of the leader,
    /// processes with its tag, and those whose environment contains all of `marks` (`NAME=value`).
    pub async fn kill_tree(&self, marks: Vec<String>) {
        if let ProcessParent::Spawner(_) = self.parent {
            self.signal_group(Signal::KILL);
            if self.tier == SandboxTier::Namespaces {
                // No process can leave the namespace, and none outlives its init process.
                return;
            }
            // The spawner does this too, but it may have died.
            if self.exit.is_none() {
                let _ = kill_process_group(self.pid, Signal::KILL);
                let family = ProcessFamily::of(self.id());
                drop(spawn_blocking(move || family.kill()).await);
            }
        }

        let leader = self.id();
        // Walking /proc takes a millisecond or more, too long for a runtime thread.
        let walk =
            spawn_blocking(move || (rc_node_base::system::processes::descendants(Path::new("/proc"), leader), marks));
        let walked = walk.await;
        self.signal_group(Signal::KILL);
        if let Ok((descendants, marks)) = walked {
            let tag = self.tag();
            let kill = move || survivors::kill(Path::new("/proc"), tag, &marks, &descendants);
            // An error means that the runtime is shutting down. The group is dead already.
            let _ = spawn_blocking(kill).await;
        }
    }

    /// Sends a signal to the whole group. Does nothing after the leader was collected, because the group's id may have
    /// been reused.
    pub fn signal_group(&self, signal: Signal) {
        if let ProcessParent::Spawner(program) = &self.parent {
            program.signal(signal.as_raw());
        } else if self.exit.is_none() {
            let _ = kill_process_group(self.pid, signal);
        }
    }
}

impl Drop for SandboxedProcess {
    fn drop(&mut self) {
        let ProcessParent::Node(reaper, tag) = &self.parent else { return };
        self.signal_group(Signal::KILL);
        if self.exit.is_none() {
            // If the launcher is gone, this process is about to end, and its parent collects the child.
            let _ = reaper.send(LauncherRequest::Collect(self.pid, *tag));
        }
    }
}

/// Collects the exit status of a child that has ended, without waiting.
pub(super) fn wait4(pid: Pid) -> io::Result<Option<ProcessExit>> {
    let mut status = 0;
    // SAFETY: both pointers are to valid integers (rusage consists of them) that the call fills in. Nothing else
    // collects this child: its `Child` was taken apart in `SandboxedProcess::new`, which does not wait.
    let (pid, usage) = unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        let pid = libc::wait4(pid.as_raw_nonzero().get(), &mut status, libc::WNOHANG, &mut usage);
        (pid, usage)
    };
    match pid {
        -1 => Err(io::Error::last_os_error()),
        0 => Ok(None),
        _ => Ok(Some(ProcessExit { status: ExitStatus::from_raw(status), usage: convert(&usage) })),
    }
}
