//! Starts the spawner process and asks it to run programs. The spawner reports on each program over a separate pipe.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use rustix::fs::{Mode, OFlags};
use rustix::pipe::{PipeFlags, pipe_with};
use tokio::net::unix::pipe::Receiver;
use tokio::process::{ChildStderr, ChildStdin, ChildStdout};

use super::super::process::{ProcessExit, SandboxedProcess};
use super::super::{AccessPolicy, LaunchError, ProgramSpec, SPAWNER_KIND, SandboxTier};
use super::wire::{
    LaunchLimits, LaunchMessage, LaunchStep, OsBytes, ProgramReport, RECORD_BYTES, SpawnerHello, SpawnerMessage,
    receive, send,
};
use rc_node_base::usage::ResourceUsage;

/// Time that the spawner has to get ready.
const HELLO_TIME_MAX: Duration = Duration::from_secs(5);
/// Time that a program has to start. Enough for slow storage.
const START_TIME_MAX: Duration = Duration::from_secs(20);

struct SpawnerOrder {
    message: SpawnerMessage,
    files: Vec<OwnedFd>,
}

/// A running spawner. Dropping it ends the process and everything that it started.
#[derive(Debug)]
pub(crate) struct SpawnerClient {
    orders: mpsc::Sender<SpawnerOrder>,
    next: AtomicU64,
    own_network: bool,
}

impl SpawnerClient {
    /// Starts a spawner: another process of the node's own program. Blocks until it is ready.
    ///
    /// # Errors
    /// The process cannot be started, or reports that it cannot serve.
    pub(crate) fn start(program: &Path, network: bool) -> io::Result<Self> {
        let (mut ours, theirs) = UnixStream::pair()?;
        let mut child = Command::new(program)
            .args(["__worker", SPAWNER_KIND])
            .env_clear()
            .current_dir("/")
            .stdin(Stdio::from(OwnedFd::from(theirs)))
            .stdout(Stdio::null())
            .spawn()?;
        let hello = (|| {
            ours.set_read_timeout(Some(HELLO_TIME_MAX))?;
            ours.set_write_timeout(Some(HELLO_TIME_MAX))?;
            send(&mut ours, &SpawnerMessage::Configure { network }, &[])?;
            let (hello, _) =
                receive::<SpawnerHello>(&mut ours)?.ok_or_else(|| io::Error::other("the process exited at once"))?;
            ours.set_write_timeout(None)?;
            match hello.trouble {
                Some(trouble) => Err(io::Error::other(trouble)),
                None => Ok(hello),
            }
        })();
        let hello = match hello {
            Ok(hello) => hello,
            Err(error) => {
                end(&mut child);
                return Err(error);
            }
        };
        let (orders, queue) = mpsc::channel();
        std::thread::Builder::new().name("spawner".to_owned()).spawn(move || forward(ours, child, &queue))?;
        Ok(Self { orders, next: AtomicU64::new(1), own_network: hello.own_network })
    }

    /// Whether its programs run in an empty network namespace.
    pub(crate) fn own_network(&self) -> bool {
        self.own_network
    }

    /// Starts a program. `processes_max` is the kernel's limit for its user, counted within its namespace if it has
    /// one.
    ///
    /// # Errors
    /// The program could not be started. Nothing of it is left running.
    pub(crate) async fn launch(
        &self,
        program: ProgramSpec,
        hold: &AccessPolicy,
        tier: SandboxTier,
        processes_max: u64,
        umask: u32,
    ) -> Result<SandboxedProcess, LaunchError> {
        let name = program.program.to_string_lossy().into_owned();
        let failed = |source: io::Error| LaunchError::Spawn { program: name.clone(), source };
        let work = rustix::fs::open(&hold.work, OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty());
        let work = work.map_err(|error| LaunchError::Hold(format!("cannot open the work directory: {error}")))?;
        let made = ProgramPipes::make(program.stdin).map_err(failed)?;
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let launch = launch_message(id, program, hold, tier, processes_max, umask);
        let ProgramPipes { mut exec_pipe, report, stdout, stderr, stdin, theirs } = made;
        let mut files = theirs;
        files.insert(4, work);
        files.extend(hold.groups.iter().filter_map(|group| group.try_clone().ok()));
        let order = SpawnerOrder { message: SpawnerMessage::Launch(Box::new(launch)), files };
        self.orders.send(order).map_err(|_| LaunchError::Gone)?;
        // From here on, dropping `spawned` kills the program.
        let mut spawned = SpawnedProgram::new(id, report, self.orders.clone());
        match tokio::time::timeout(START_TIME_MAX, started(&mut exec_pipe)).await {
            Err(_) => return Err(failed(io::Error::from(io::ErrorKind::TimedOut))),
            Ok(Err(error)) => return Err(failed(error)),
            Ok(Ok(None)) => {}
            Ok(Ok(Some((step, error)))) => {
                spawned.exit =
                    Some(ProcessExit { status: ExitStatus::from_raw(126 << 8), usage: ResourceUsage::default() });
                return Err(match step {
                    LaunchStep::Execute => failed(error),
                    LaunchStep::Directory => LaunchError::Directory(error),
                    LaunchStep::Clone | LaunchStep::Fork => failed(error),
                    step => LaunchError::Hold(format!("cannot {}: {error}", step.text())),
                });
            }
        }
        let pid = spawned.pid().await.map_err(|_| LaunchError::Gone)?;
        SandboxedProcess::from_spawner(pid, tier, spawned, stdin, stdout, stderr).map_err(failed)
    }
}

/// Waits until the program has started. `Some` says which step failed, and why.
async fn started(exec_pipe: &mut Receiver) -> io::Result<Option<(LaunchStep, io::Error)>> {
    use tokio::io::AsyncReadExt;
    let mut bytes = Vec::with_capacity(8);
    exec_pipe.take(8).read_to_end(&mut bytes).await?;
    let Ok(bytes) = <[u8; 8]>::try_from(bytes) else { return Ok(None) };
    let number = |at: usize| [bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]];
    let step = LaunchStep::of(u32::from_le_bytes(number(0))).unwrap_or(LaunchStep::Clone);
    Ok(Some((step, io::Error::from_raw_os_error(i32::from_le_bytes(number(4))))))
}

fn launch_message(
    id: u64,
    program: ProgramSpec,
    hold: &AccessPolicy,
    tier: SandboxTier,
    processes_max: u64,
    umask: u32,
) -> LaunchMessage {
    let text = |text: &OsStr| OsBytes::from(text.as_bytes());
    let paths = |paths: &[PathBuf]| paths.iter().map(|path| text(path.as_os_str())).collect();
    let argv = std::iter::once(&program.program).chain(&program.args).map(|arg| text(arg)).collect();
    // The last of two variables with the same name counts.
    let env: BTreeMap<OsString, OsString> = program.env.into_iter().collect();
    let variable = |(name, value): (OsString, OsString)| {
        let mut line = name;
        line.push("=");
        line.push(value);
        text(&line)
    };
    LaunchMessage {
        id,
        namespaces: tier == SandboxTier::Namespaces,
        argv,
        env: env.into_iter().map(variable).collect(),
        cwd: text(program.cwd.as_os_str()),
        stdin: program.stdin,
        network: hold.network,
        read: paths(&hold.read),
        write: paths(&hold.write),
        limits: LaunchLimits {
            memory_bytes: program.limits.memory_bytes,
            file_bytes: program.limits.file_bytes,
            open_files: program.limits.open_files,
            stack_bytes: program.limits.stack_bytes,
            processes: Some(processes_max),
            umask,
        },
    }
}

/// The pipes of a program, with both ends.
struct ProgramPipes {
    exec_pipe: Receiver,
    report: Receiver,
    stdout: ChildStdout,
    stderr: ChildStderr,
    stdin: Option<ChildStdin>,
    /// The program's ends: exec pipe, report, stdout, stderr, and stdin if there is one.
    theirs: Vec<OwnedFd>,
}

impl ProgramPipes {
    fn make(stdin: bool) -> io::Result<Self> {
        let pipe = || pipe_with(PipeFlags::CLOEXEC);
        let (exec_pipe, exec_pipe_in) = pipe()?;
        let (report, report_in) = pipe()?;
        let (stdout, stdout_in) = pipe()?;
        let (stderr, stderr_in) = pipe()?;
        let mut theirs = vec![exec_pipe_in, report_in, stdout_in, stderr_in];
        let stdin = if stdin {
            let (from, into) = pipe()?;
            theirs.push(from);
            Some(ChildStdin::from_std(into.into())?)
        } else {
            None
        };
        for stream in &theirs[2..] {
            // A program that runs as another user opens its streams again as `/dev/stdout` and so on.
            let _ = rustix::fs::fchmod(stream, Mode::from_raw_mode(0o666));
        }
        Ok(Self {
            exec_pipe: Receiver::from_owned_fd(exec_pipe)?,
            report: Receiver::from_owned_fd(report)?,
            stdout: ChildStdout::from_std(stdout.into())?,
            stderr: ChildStderr::from_std(stderr.into())?,
            stdin,
            theirs,
        })
    }
}

/// A program that the spawner started. Dropping it kills all of the program's processes.
#[derive(Debug)]
pub(crate) struct SpawnedProgram {
    id: u64,
    report: Receiver,
    /// Bytes of a record that has not fully arrived.
    read: Vec<u8>,
    pid: Option<i32>,
    ended: Option<i32>,
    exit: Option<ProcessExit>,
    orders: mpsc::Sender<SpawnerOrder>,
}

impl SpawnedProgram {
    fn new(id: u64, report: Receiver, orders: mpsc::Sender<SpawnerOrder>) -> Self {
        Self { id, report, read: Vec::new(), pid: None, ended: None, exit: None, orders }
    }

    /// Waits until none of the program's processes is left. Can be called again, also after the future was dropped.
    ///
    /// # Errors
    /// The spawner has died.
    pub(crate) async fn wait(&mut self) -> io::Result<ProcessExit> {
        loop {
            if let Some(exit) = self.exit {
                return Ok(exit);
            }
            self.read_records().await?;
        }
    }

    async fn pid(&mut self) -> io::Result<i32> {
        loop {
            if let Some(pid) = self.pid {
                return Ok(pid);
            }
            self.read_records().await?;
        }
    }

    /// Reads the next records. Nothing is lost if the future is dropped.
    async fn read_records(&mut self) -> io::Result<()> {
        self.report.readable().await?;
        let mut bytes = [0; 4 * RECORD_BYTES];
        match self.report.try_read(&mut bytes) {
            Ok(0) => return Err(io::Error::other("the spawner process has died")),
            Ok(n) => self.read.extend_from_slice(&bytes[..n]),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(()),
            Err(error) => return Err(error),
        }
        while self.read.len() >= RECORD_BYTES {
            let mut record = [0; RECORD_BYTES];
            record.copy_from_slice(&self.read[..RECORD_BYTES]);
            self.read.drain(..RECORD_BYTES);
            match ProgramReport::decode(record) {
                Some(ProgramReport::Pid(pid)) => self.pid = Some(pid),
                Some(ProgramReport::Ended(status)) => self.ended = Some(status),
                Some(ProgramReport::Over { status, cpu_micros, memory_bytes }) => {
                    let status = ExitStatus::from_raw(self.ended.unwrap_or(status));
                    let usage = ResourceUsage { cpu_micros: Some(cpu_micros), memory_bytes_max: Some(memory_bytes) };
                    self.exit = Some(ProcessExit { status, usage });
                }
                None => return Err(io::Error::other("the spawner process sent an invalid record")),
            }
        }
        Ok(())
    }

    /// Sends a signal to all processes of the program.
    pub(crate) fn signal(&self, signal: i32) {
        if self.exit.is_none() {
            // If the spawner is gone, its programs are dead too.
            let _ = self
                .orders
                .send(SpawnerOrder { message: SpawnerMessage::Signal { id: self.id, signal }, files: Vec::new() });
        }
    }
}

impl Drop for SpawnedProgram {
    fn drop(&mut self) {
        self.signal(libc::SIGKILL);
    }
}

/// Writes orders to the spawner until all senders are dropped. Runs in its own thread, because writing may block.
fn forward(mut socket: UnixStream, mut child: Child, queue: &mpsc::Receiver<SpawnerOrder>) {
    while let Ok(SpawnerOrder { message, files }) = queue.recv() {
        let beside: Vec<BorrowedFd<'_>> = files.iter().map(AsFd::as_fd).collect();
        if let Err(error) = send(&mut socket, &message, &beside) {
            // An oversized message is not sent at all. Its files are dropped, so whoever waits for the program sees the
            // pipes close.
            if error.raw_os_error() != Some(libc::E2BIG) {
                tracing::warn!(%error, "the spawner process is gone; the next command starts another");
                break;
            }
        }
    }
    drop(socket);
    end(&mut child);
}

/// Waits for the spawner to end after its socket was closed, and kills it if it does not.
fn end(child: &mut Child) {
    for _ in 0..100 {
        if !matches!(child.try_wait(), Ok(None)) {
            return;
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    let _ = child.kill();
    let _ = child.wait();
}
