//! Represents the processes of a task: waits for the first one, and ends all of them with it or when dropped.

use super::job::{JobObject, KILLED};
use super::launcher::SocketSource;
use crate::{SandboxTier, TreeUsage};
use rc_node_base::usage::ResourceUsage;
use std::io;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;
use tokio::process::{Child, ChildStderr, ChildStdin, ChildStdout};
use windows_sys::Win32::Foundation::{
    DBG_TERMINATE_PROCESS, STATUS_ACCESS_VIOLATION, STATUS_CONTROL_C_EXIT, STATUS_DLL_INIT_FAILED_LOGOFF,
    STATUS_DLL_NOT_FOUND, STATUS_ENTRYPOINT_NOT_FOUND, STATUS_ILLEGAL_INSTRUCTION, STATUS_STACK_OVERFLOW,
};

/// Killed processes keep their files open until they are gone. The pause between two looks, and the most looks.
const END_PAUSE: Duration = Duration::from_millis(5);
const END_LOOKS_MAX: usize = 1_000;

/// A request to the processes of a task, with its number on Linux. Windows can only end them or hold them still.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Signal(i32);

#[expect(missing_docs, reason = "the names are those of POSIX")]
impl Signal {
    pub const ILL: Self = Self(4);
    pub const ABORT: Self = Self(6);
    pub const KILL: Self = Self(9);
    pub const SEGV: Self = Self(11);
    pub const ALARM: Self = Self(14);
    pub const TERM: Self = Self(15);
    pub const CONT: Self = Self(18);
    pub const STOP: Self = Self(19);
    pub const XFSZ: Self = Self(25);

    pub const fn as_raw(self) -> i32 {
        self.0
    }
}

/// Finds no ends, because Windows kills no process for memory.
#[doc(hidden)]
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ProcessEndLog;

impl ProcessEndLog {
    /// The ends since the last call.
    pub fn take(&self) -> crate::ProcessEnds {
        crate::ProcessEnds::default()
    }

    /// The same after the end of the task.
    pub fn take_last(&self) -> crate::ProcessEnds {
        self.take()
    }
}

/// How a process ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProcessExit {
    /// The exit code, or the code of the exception.
    pub status: ExitStatus,
    /// Resources used by all processes of the task.
    pub usage: ResourceUsage,
}

impl ProcessExit {
    /// The code as a shell on Linux would report it. Readers of results take a negative one for a signal.
    pub fn code(&self) -> i32 {
        match (self.signal(), self.status.code().unwrap_or(-1)) {
            (Some(signal), _) => 128 + signal,
            (_, STATUS_DLL_NOT_FOUND | STATUS_ENTRYPOINT_NOT_FOUND) => 127,
            (_, code @ 0..) => code,
            (_, code) => (code & 0xff).max(1),
        }
    }

    /// The signal that would have ended the process on Linux.
    pub fn signal(&self) -> Option<i32> {
        let signal = match self.status.code()? {
            STATUS_DLL_NOT_FOUND | STATUS_ENTRYPOINT_NOT_FOUND => return None,
            // The user logs off, or the system shuts down.
            STATUS_CONTROL_C_EXIT | STATUS_DLL_INIT_FAILED_LOGOFF | DBG_TERMINATE_PROCESS => Signal::TERM,
            STATUS_ILLEGAL_INSTRUCTION => Signal::ILL,
            STATUS_ACCESS_VIOLATION | STATUS_STACK_OVERFLOW => Signal::SEGV,
            code if code.cast_unsigned() == KILLED => Signal::KILL,
            code if code.cast_unsigned() >> 16 == 0xC000 => Signal::ABORT,
            _ => return None,
        };
        Some(signal.0)
    }
}

/// All processes of a running task.
#[derive(Debug, Clone)]
pub struct TaskProcesses(Arc<JobObject>);

impl TaskProcesses {
    /// No process can move to another job.
    pub const fn move_into(&self, _group: &super::TaskCgroup) -> bool {
        false
    }

    /// Windows is not asked for the ports of processes.
    pub const fn listens_on(&self, _port: u16) -> Option<bool> {
        None
    }

    /// Windows is not asked for the locks of processes.
    pub const fn locked_files(&self, _dirs: &[std::path::PathBuf]) -> Option<Vec<std::path::PathBuf>> {
        None
    }

    /// Windows shows no timers.
    pub const fn watch_timers(&self, _on_expiry: &(impl Fn() + Clone + Send + 'static)) {}

    /// Suspends the processes or lets them go on. Returns whether that worked.
    pub fn suspend(&self, suspend: bool) -> bool {
        self.0.suspend(suspend)
    }
}

/// A process in a job object of its own. Dropping it kills all of its processes.
#[derive(Debug)]
pub struct SandboxedProcess {
    id: u32,
    child: Child,
    job: Arc<JobObject>,
    /// Standard input, if requested and not taken yet.
    pub stdin: Option<ChildStdin>,
    /// Standard output.
    pub stdout: Option<ChildStdout>,
    /// Standard error.
    pub stderr: Option<ChildStderr>,
}

impl SandboxedProcess {
    /// Takes over a child that was created suspended, and lets it run in the job.
    pub(super) fn new(mut child: Child, job: JobObject) -> io::Result<Self> {
        let (id, handle) = child.id().zip(child.raw_handle()).ok_or(io::ErrorKind::NotFound)?;
        job.adopt(handle).inspect_err(|_| drop(child.start_kill()))?;
        let stdin = child.stdin.take();
        let stdout = child.stdout.take();
        let stderr = child.stderr.take();
        Ok(Self { id, child, job: Arc::new(job), stdin, stdout, stderr })
    }

    /// No program has a network of its own.
    pub const fn take_sockets(&mut self) -> Option<SocketSource> {
        None
    }

    /// How the process is isolated.
    pub const fn tier(&self) -> SandboxTier {
        SandboxTier::Limits
    }

    /// The id of the first process.
    pub const fn id(&self) -> i32 {
        self.id.cast_signed()
    }

    /// Returns a function that measures what all processes of the task use at the moment.
    pub fn usage_sampler(&self) -> impl FnOnce() -> Option<TreeUsage> + Clone + Send + Sync + 'static + use<> {
        let job = Arc::clone(&self.job);
        move || job.usage()
    }

    /// The same in the form that Unix has. Windows does not say whether a process waits for a core.
    pub fn activity_sampler(&self) -> impl Fn() -> Option<crate::TreeActivity> + Clone + Send + Sync + 'static + use<> {
        let job = Arc::clone(&self.job);
        move || job.usage().map(|usage| crate::TreeActivity { usage, ..Default::default() })
    }

    /// The ends of processes that its samplers find.
    pub const fn end_log(&self) -> ProcessEndLog {
        ProcessEndLog
    }

    /// All processes of the task.
    pub fn processes(&self) -> TaskProcesses {
        TaskProcesses(Arc::clone(&self.job))
    }

    /// Waits for the first process to end, then kills the others. Can be called again.
    ///
    /// # Errors
    /// The system does not know the child.
    pub async fn wait(&mut self) -> io::Result<ProcessExit> {
        let status = self.child.wait().await?;
        self.kill_tree(Vec::new()).await;
        Ok(ProcessExit { status, usage: self.job.total_usage() })
    }

    /// Kills all processes, and waits until they are gone. None can leave the job, so no marks are needed to find them.
    pub async fn kill_tree(&self, _marks: Vec<String>) {
        for _ in 0..END_LOOKS_MAX {
            if self.job.processes() == 0 {
                return;
            }
            self.job.kill();
            tokio::time::sleep(END_PAUSE).await;
        }
    }

    /// Kills all processes: Windows has no signal that asks a program to end.
    pub async fn stop(&mut self, _processes: &TaskProcesses, marks: Vec<String>, _grace: Duration) {
        self.kill_tree(marks).await;
    }

    /// Suspends all processes, lets them go on, or kills them.
    pub fn signal_group(&self, signal: Signal) {
        match signal {
            Signal::STOP | Signal::CONT => drop(self.job.suspend(signal == Signal::STOP)),
            _ => self.job.kill(),
        }
    }
}

impl Drop for SandboxedProcess {
    fn drop(&mut self) {
        self.job.kill();
    }
}
