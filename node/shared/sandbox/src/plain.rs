//! Starts processes without isolation, by fork and exec from a thread that lives as long as the node.
//!
//! The kernel kills a child when the *thread* that forked it ends, and runtime threads come and go, so all children
//! need one permanent thread. This thread also collects children that nobody waits for any more.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use async_trait::async_trait;
use rustix::process::Pid;
use tokio::sync::oneshot;

use super::limits::confine;
use super::process::{SandboxedProcess, wait4};
use super::survivors::{self, ProcessTags};
use super::user::TaskUser;
use super::{LaunchError, PRIVATE_UMASK, ProcessLauncher, ProgramSpec, WindowSize, pty};

/// Pause between two checks for killed children that still need collecting.
const REAP_INTERVAL: Duration = Duration::from_millis(20);

/// A request to the thread. The queue is bounded by its senders: every launch waits in a task that has a slot, and
/// every child is abandoned at most once.
#[derive(Debug)]
pub(super) enum LauncherRequest {
    Launch(Box<PlainLaunch>),
    /// A killed child that nobody waits for, and the tag of processes that it may have left.
    Collect(Pid, Option<u32>),
}

#[derive(Debug)]
pub(super) struct PlainLaunch {
    program: ProgramSpec,
    /// The user to switch to, if the node runs as root.
    user: Option<TaskUser>,
    /// The tag that its descendants inherit.
    tag: Option<u32>,
    umask: u32,
    terminal: Option<WindowSize>,
    lock: Option<Arc<File>>,
    reply: oneshot::Sender<io::Result<SandboxedProcess>>,
    /// Lets the process ask to be collected.
    requests: mpsc::Sender<LauncherRequest>,
    runtime: tokio::runtime::Handle,
}

/// Starts processes with limits, each in its own group, that die with the node. No isolation: level 0.
#[derive(Debug)]
pub struct PlainLauncher {
    requests: mpsc::Sender<LauncherRequest>,
    /// Tags for programs that may leave processes behind.
    tags: Option<ProcessTags>,
}

impl PlainLauncher {
    /// Starts the launcher's thread.
    ///
    /// # Errors
    /// The system cannot create a thread.
    pub fn new() -> io::Result<Self> {
        let (requests, queue) = mpsc::channel();
        std::thread::Builder::new().name("spawner".to_owned()).spawn(move || serve(&queue))?;
        Ok(Self { requests, tags: None })
    }

    /// A launcher for untrusted programs, which finds and kills the processes that they leave behind. Also kills those
    /// left by an earlier launcher with the same work directory. Blocks while it looks at all processes.
    ///
    /// # Errors
    /// The system cannot create a thread.
    pub(super) fn for_programs(work_root: &Path) -> io::Result<Self> {
        // Uses the full path, because two nodes may use the same relative one. It may not exist yet.
        let whole = crate::own_paths::trace(work_root).0;
        let path = whole.as_os_str().as_encoded_bytes();
        // Nodes in two containers may have the same path, and see each other's processes.
        let place = whole.with_file_name("").metadata().map_or([0; 2], |above| [above.dev(), above.ino()]);
        let tags = ProcessTags::of(&[path, place.map(u64::to_le_bytes).as_flattened()].concat());
        tags.sweep(Path::new("/proc"));
        Ok(Self { tags: Some(tags), ..Self::new()? })
    }
}

impl PlainLauncher {
    /// Starts an untrusted program: as `user` if this process is root, and with a tag that finds the processes it
    /// leaves behind.
    pub(super) async fn launch_as(
        &self,
        program: ProgramSpec,
        user: Option<TaskUser>,
        umask: u32,
        terminal: Option<WindowSize>,
        lock: Option<Arc<File>>,
    ) -> Result<SandboxedProcess, LaunchError> {
        self.start(program, user, self.tags.as_ref().map(ProcessTags::next), umask, terminal, lock).await
    }

    async fn start(
        &self,
        program: ProgramSpec,
        user: Option<TaskUser>,
        tag: Option<u32>,
        umask: u32,
        terminal: Option<WindowSize>,
        lock: Option<Arc<File>>,
    ) -> Result<SandboxedProcess, LaunchError> {
        let name = program.program.to_string_lossy().into_owned();
        let (reply, answer) = oneshot::channel();
        let requests = self.requests.clone();
        let runtime = tokio::runtime::Handle::current();
        let launch = PlainLaunch { program, user, tag, umask, terminal, lock, reply, requests, runtime };
        let request = LauncherRequest::Launch(Box::new(launch));
        self.requests.send(request).map_err(|_| LaunchError::Gone)?;
        let spawned = answer.await.map_err(|_| LaunchError::Gone)?;
        spawned.map_err(|source| LaunchError::Spawn { program: name, source })
    }
}

#[async_trait]
impl ProcessLauncher for PlainLauncher {
    async fn launch(&self, program: ProgramSpec) -> Result<SandboxedProcess, LaunchError> {
        self.start(program, None, None, PRIVATE_UMASK, None, None).await
    }
}

/// Runs the thread until no launcher and no process is left that could send a request.
fn serve(queue: &mpsc::Receiver<LauncherRequest>) {
    let mut orphans: Vec<Pid> = Vec::new();
    loop {
        orphans.retain(|pid| matches!(wait4(*pid), Ok(None)));
        let request = if orphans.is_empty() {
            queue.recv().map_err(|_| mpsc::RecvTimeoutError::Disconnected)
        } else {
            queue.recv_timeout(REAP_INTERVAL)
        };

        match request {
            Ok(LauncherRequest::Launch(launch)) => {
                let PlainLaunch { program, user, tag, umask, terminal, lock, reply, requests, runtime } = *launch;
                let _entered = runtime.enter();
                let process = spawn(program, user, tag, umask, terminal, lock)
                    .and_then(|(child, master)| Ok(SandboxedProcess::new(child, tag, requests)?.with_terminal(master)));
                // If the caller has given up, the process is dropped, which kills it.
                let _ = reply.send(process);
            }
            Ok(LauncherRequest::Collect(pid, tag)) => {
                orphans.push(pid);
                if tag.is_some() {
                    survivors::kill(Path::new("/proc"), tag, &[], &BTreeSet::new());
                }
            }
            Err(mpsc::RecvTimeoutError::Timeout) => {}
            Err(mpsc::RecvTimeoutError::Disconnected) if orphans.is_empty() => return,
            // No more requests can come, but killed children may not have ended yet.
            Err(mpsc::RecvTimeoutError::Disconnected) => std::thread::sleep(REAP_INTERVAL),
        }
    }
}

fn spawn(
    mut program: ProgramSpec,
    user: Option<TaskUser>,
    tag: Option<u32>,
    umask: u32,
    terminal: Option<WindowSize>,
    lock: Option<Arc<File>>,
) -> io::Result<(std::process::Child, Option<OwnedFd>)> {
    let (master, slave) = terminal.map(pty::open).transpose()?.unzip();
    if let (Some(slave), Some(user)) = (&slave, user) {
        std::os::unix::fs::fchown(slave, Some(user.uid), None)?;
    }

    let parent = rustix::process::getpid().as_raw_nonzero().get();
    if rc_node_base::system::android::is_android() {
        super::termux::relocate(&mut program);
    }

    let mut command = Command::new(&program.program);
    command
        .args(&program.args)
        .env_clear()
        .envs(program.env)
        .current_dir(&program.cwd)
        .stdin(if program.stdin { Stdio::piped() } else { Stdio::null() })
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());

    let limits = program.limits;
    // SAFETY: `confine` only makes system calls and does not allocate, whether it succeeds or fails.
    unsafe { command.pre_exec(move || confine(&limits, user, tag, umask, parent)) };
    if let Some(lock) = lock {
        // Scripts use the numbers up to 9. The copy stays open in the program.
        let copy = rustix::io::fcntl_dupfd_cloexec(&*lock, 20)?;
        // SAFETY: this makes one system call.
        unsafe { command.pre_exec(move || Ok(rustix::io::fcntl_setfd(&copy, rustix::io::FdFlags::empty())?)) };
    }

    match slave.as_ref().map(AsRawFd::as_raw_fd) {
        // SAFETY: the same holds for `adopt`, and the slave stays open until the child has started.
        Some(slave) => unsafe { command.pre_exec(move || pty::adopt(slave)) },
        None => command.process_group(0),
    };
    Ok((command.spawn()?, master))
}
