//! Starts the spawner process and asks it to run programs. Each program is reported on over a separate socket.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io::{self, Read};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, mpsc};
use std::time::Duration;

use rustix::fs::{Mode, OFlags};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::net::unix::pipe::Receiver;

use super::super::process::{ProcessExit, SandboxedProcess};
use super::super::sys::is_transient;
use super::super::{
    AccessPolicy, LaunchError, ProgramChannels, ProgramSpec, SPAWNER_KIND, SandboxEntrance, SandboxTier, SocketSource,
};
use super::held_calls::{self, HeldKinds};
use super::pipes::ProgramPipes;
use super::pool::{CellHandle, CellPool};
use super::served_root;
use super::wire::{
    LaunchLimits, LaunchMessage, LaunchStep, OsBytes, ProgramReport, RECORD_BYTES, SpawnerHello, SpawnerMessage,
    receive, send,
};
use rc_node_base::locks::locked;
use rc_node_base::usage::ResourceUsage;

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
    cells: Arc<CellPool>,
}

impl SpawnerClient {
    /// Starts a spawner: another process of the node's own program. Blocks until it is ready.
    ///
    /// # Errors
    /// The process cannot be started, or reports that it cannot serve.
    pub(crate) fn start(program: &Path, network: bool, time_limit: Duration) -> io::Result<Self> {
        let (mut ours, theirs) = UnixStream::pair()?;
        let mut child = Command::new(program)
            .args(["__worker", SPAWNER_KIND])
            .env_clear()
            .current_dir("/")
            .stdin(Stdio::from(OwnedFd::from(theirs)))
            .stdout(Stdio::null())
            .spawn()?;

        let hello = (|| {
            ours.set_read_timeout(Some(time_limit))?;
            ours.set_write_timeout(Some(time_limit))?;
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
                drop(ours);
                end(&mut child);
                // Either it has stalled, or the system was short of memory.
                let was_killed = child.wait()?.signal() == Some(libc::SIGKILL);
                return Err(if was_killed { io::ErrorKind::TimedOut.into() } else { error });
            }
        };

        let (orders, queue) = mpsc::channel();
        std::thread::Builder::new().name("spawner".to_owned()).spawn(move || forward(ours, child, &queue))?;
        Ok(Self { orders, next: AtomicU64::new(1), own_network: hello.own_network, cells: Arc::default() })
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
        ProgramChannels {
            terminal,
            sockets,
            listeners,
            hosts,
            is_spared,
            writes_proc,
            is_nested,
            mounts,
            read_only,
            tripwires,
            alias,
            links,
            places,
            chosen,
            guards,
            own_paths,
            system,
            joins,
            detours,
            watcher,
            ..
        }: ProgramChannels,
    ) -> Result<SandboxedProcess, LaunchError> {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let name = program.program.to_string_lossy().into_owned();
        let failed = |source: io::Error| LaunchError::Spawn { program: name.clone(), source };
        let work = rustix::fs::open(&hold.work, OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty());
        let work = work.map_err(|error| LaunchError::Hold(format!("cannot open the work directory: {error}")))?;
        let bytes = |path: &PathBuf| OsBytes::from(path.as_os_str().as_bytes());
        let mounts = mounts.iter().map(|(source, target)| (bytes(source), bytes(target))).collect();
        let root_server = system.as_ref().and_then(|system| system.server.clone());

        let launch = LaunchMessage {
            is_served: root_server.is_some(),
            terminal,
            sockets,
            listeners,
            hosts,
            is_spared,
            writes_proc,
            is_nested,
            mounts,
            places,
            links: links.iter().map(|(path, target)| (bytes(path), bytes(target))).collect(),
            alias: alias.map(|(below, path)| (bytes(&below), bytes(&path))),
            system: system.as_ref().map(|system| bytes(&system.path)),
            overlay: system.as_ref().and_then(|system| system.overlay.clone()),
            home: system.as_ref().and_then(|system| Some(system.home.as_ref()?.display().to_string())),
            login: system.as_ref().and_then(|system| system.login.clone()),
            is_installing: system.is_some_and(|system| system.is_installing),
            joins: joins.is_some(),
            held: HeldKinds::of(&detours, watcher.as_deref()),
            read_only: read_only.iter().map(bytes).collect(),
            tripwires: tripwires.iter().map(bytes).collect(),
            chosen: chosen.iter().map(bytes).collect(),
            guards: guards.iter().map(|(path, guard)| (bytes(path), *guard)).collect(),
            own_paths: own_paths.iter().map(bytes).collect(),
            ..launch_message(id, program, hold, tier, processes_max, umask)
        };

        loop {
            let ProgramPipes { mut exec_pipe, stdout, stderr, stdin, mut theirs } =
                ProgramPipes::make(launch.stdin && terminal.is_none()).map_err(failed)?;
            let (master_socket, their_socket) =
                terminal.map(|_| UnixStream::pair()).transpose().map_err(failed)?.unzip();
            theirs.extend(their_socket.map(OwnedFd::from));

            let (source, their_source) = sockets.then(UnixStream::pair).transpose().map_err(failed)?.unzip();
            theirs.extend(their_source.map(OwnedFd::from));
            let (calls, their_calls) = launch.held.any().then(UnixStream::pair).transpose().map_err(failed)?.unzip();
            theirs.extend(their_calls.map(OwnedFd::from));
            if let Some(server) = &root_server {
                let (cell, their_root) = UnixStream::pair().map_err(failed)?;
                served_root::serve(cell, Arc::clone(server)).map_err(failed)?;
                theirs.push(their_root.into());
            }

            let mut files: Vec<_> = theirs.iter().chain(&hold.groups).map(AsFd::as_fd).collect();
            files.insert(3, work.as_fd());
            let idle = self.cells.take(&launch);
            let is_further = idle.is_some();
            let cell = match idle {
                // The socket does not block: a message that is too long for it goes to a new cell.
                Some(mut cell) => match send(&mut cell.socket, &launch, &files) {
                    Ok(()) => cell,
                    Err(_) => continue,
                },
                None => self.order(&launch, &files, joins.as_ref()).map_err(failed)?.ok_or(LaunchError::Gone)?,
            };

            drop(theirs);
            // From here on, dropping `spawned` kills the program.
            let mut spawned = SpawnedProgram::new(cell, self, launch.joins).map_err(failed)?;
            if is_spared || launch.joins {
                // Its cell may still have processes after the end, so no other program gets it.
                spawned.claimer()();
            }
            if let Some(calls) = calls {
                held_calls::serve(calls, detours.clone(), watcher.clone()).map_err(failed)?;
            }

            // The files of a served root may come from a device that is offline. The server ends such a wait.
            let start_time_max = if launch.is_served { Duration::MAX } else { START_TIME_MAX };
            match tokio::time::timeout(start_time_max, started(&mut exec_pipe)).await {
                Err(_) => return Err(failed(io::Error::from(io::ErrorKind::TimedOut))),
                Ok(Err(error)) => return Err(failed(error)),
                Ok(Ok(None)) => {}
                Ok(Ok(Some((LaunchStep::Execute | LaunchStep::Clone | LaunchStep::Fork, error)))) => {
                    return Err(failed(error));
                }
                Ok(Ok(Some((_, error)))) if is_transient(&error) => return Err(failed(error)),
                Ok(Ok(Some((LaunchStep::Directory, error)))) => return Err(LaunchError::Directory(error)),
                Ok(Ok(Some((step, error)))) => {
                    return Err(LaunchError::Hold(format!("cannot {}: {error}", step.text())));
                }
            }

            // A cell that has ended, or that is not fit for this program, has not started it.
            if is_further && !spawned.is_accepted().await {
                continue;
            }

            let pid =
                spawned.pid().await.map_err(|error| if launch.joins { failed(error) } else { LaunchError::Gone })?;

            let master = master_socket.map(receive_file).transpose().map_err(failed)?;
            let mut process =
                SandboxedProcess::from_spawner(pid, tier, spawned, stdin, stdout, stderr).map_err(failed)?;
            process.sockets = source.map(SocketSource::new).transpose().map_err(failed)?;
            return Ok(process.with_terminal(master).spared(is_spared));
        }
    }

    /// Asks the spawner, or the cell that it `joins`, to start a program. `None` if the spawner is gone.
    fn order(
        &self,
        launch: &LaunchMessage,
        files: &[BorrowedFd<'_>],
        joins: Option<&SandboxEntrance>,
    ) -> io::Result<Option<CellHandle>> {
        let (socket, theirs) = UnixStream::pair()?;
        socket.set_nonblocking(true)?;
        let cell = self.cells.describe(launch, socket);
        if let Some(entrance) = joins {
            send(&mut locked(&entrance.socket), launch, &[files, &[theirs.as_fd()]].concat())?;
            return Ok(Some(cell));
        }

        let files = files.iter().map(BorrowedFd::try_clone_to_owned).chain([Ok(theirs.into())]);
        let files = files.collect::<io::Result<_>>()?;
        let order = SpawnerOrder { message: SpawnerMessage::Launch(Box::new(launch.clone())), files };
        Ok(self.orders.send(order).ok().map(|()| cell))
    }
}

/// Takes a file that the program has sent before it started, such as the master of a pseudo-terminal.
fn receive_file(mut socket: UnixStream) -> io::Result<OwnedFd> {
    socket.set_nonblocking(true)?;
    let file = receive::<()>(&mut socket)?.and_then(|((), mut files)| files.pop());
    file.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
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
        work: text(std::path::absolute(&hold.work).unwrap_or_default().as_os_str()),
        cwd: text(program.cwd.as_os_str()),
        stdin: program.stdin,
        terminal: None,
        sockets: false,
        listeners: Vec::new(),
        hosts: Vec::new(),
        joins: false,
        held: HeldKinds::default(),
        is_served: false,
        is_spared: false,
        writes_proc: false,
        is_nested: false,
        mounts: Vec::new(),
        read_only: Vec::new(),
        tripwires: Vec::new(),
        alias: None,
        links: Vec::new(),
        places: Vec::new(),
        system: None,
        is_installing: false,
        overlay: None,
        home: None,
        login: None,
        chosen: Vec::new(),
        guards: Vec::new(),
        own_paths: Vec::new(),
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

/// A program that the spawner or one of its cells started. Dropping it kills all of the program's processes.
#[derive(Debug)]
pub(crate) struct SpawnedProgram {
    id: u64,
    /// `None` only while this is dropped.
    cell: Option<AsyncFd<CellHandle>>,
    /// Bytes of a record that has not fully arrived.
    read: Vec<u8>,
    /// The CPU time that its cell had used before, once the cell has accepted it as a further program.
    earlier_cpu_micros: Option<u64>,
    exit: Option<ProcessExit>,
    /// Whether the spawner's child has ended.
    is_over: bool,
    /// Set by [`ProgramReport::HoldsDisks`].
    holds_disks: Arc<OnceLock<()>>,
    /// It has [joined](super::joined) another program, so the spawner does not know it.
    is_joined: bool,
    /// Whether the cell goes to another program. A signal and the program's end compete for this decision, so that no
    /// signal reaches the next program.
    is_passed_on: Arc<OnceLock<bool>>,
    orders: mpsc::Sender<SpawnerOrder>,
    cells: Arc<CellPool>,
}

impl SpawnedProgram {
    fn new(cell: CellHandle, client: &SpawnerClient, is_joined: bool) -> io::Result<Self> {
        let mut program = Self {
            id: cell.id,
            cell: None,
            read: Vec::new(),
            earlier_cpu_micros: None,
            exit: None,
            is_over: false,
            holds_disks: Arc::default(),
            is_joined,
            is_passed_on: Arc::default(),
            orders: client.orders.clone(),
            cells: Arc::clone(&client.cells),
        };

        // An error drops `program`, which kills it.
        // SAFETY: the handle owns its socket and never replaces it.
        program.cell = Some(unsafe { AsyncFd::register_with_interest(cell, Interest::READABLE) }?);
        Ok(program)
    }

    /// Waits until none of the program's processes is left. Can be called again, also after the future was dropped.
    ///
    /// # Errors
    /// The spawner has died.
    pub(crate) async fn wait(&mut self) -> io::Result<ProcessExit> {
        loop {
            match self.exit {
                Some(exit) if self.is_over || self.holds_disks.get().is_none() => return Ok(exit),
                // The cell ends by itself, unless it has been suspended.
                Some(_) => self.order_signal(libc::SIGKILL),
                None => {}
            }
            self.read_records().await?;
        }
    }

    async fn is_accepted(&mut self) -> bool {
        while self.earlier_cpu_micros.is_none() && !self.is_over && self.read_records().await.is_ok() {}
        self.earlier_cpu_micros.is_some()
    }

    /// See [`SandboxEntrance`].
    pub(crate) fn entrance(&self) -> Option<SandboxEntrance> {
        Some(SandboxEntrance { socket: Arc::new(self.cell.as_ref()?.get_ref().socket.try_clone().ok()?.into()) })
    }

    async fn pid(&mut self) -> io::Result<i32> {
        if let Some(cell) = self.cell.as_mut().map(AsyncFd::get_mut)
            && self.is_joined
        {
            cell.pid = Some(super::joined::receive_pid(&mut cell.socket)?);
        }
        loop {
            if let Some(pid) = self.cell.as_ref().and_then(|cell| cell.get_ref().pid) {
                return Ok(pid);
            }
            self.read_records().await?;
        }
    }

    /// The part of the CPU time of its processes that belongs to earlier programs of its cell.
    pub(crate) fn earlier_cpu_micros(&self) -> u64 {
        self.earlier_cpu_micros.unwrap_or(0)
    }

    /// Is set once its cell keeps a disk busy.
    pub(crate) fn holds_disks(&self) -> Arc<OnceLock<()>> {
        Arc::clone(&self.holds_disks)
    }

    /// Returns a function to call before signalling the processes directly. It returns whether they are still this
    /// program's, and then they stay so.
    pub(crate) fn claimer(&self) -> impl Fn() -> bool + Clone + Send + 'static + use<> {
        let is_passed_on = Arc::clone(&self.is_passed_on);
        move || !*is_passed_on.get_or_init(|| false)
    }

    /// Reads the next records. Nothing is lost if the future is dropped.
    async fn read_records(&mut self) -> io::Result<()> {
        let gone = || io::Error::other("the spawner process has died");
        let cell = self.cell.as_mut().ok_or_else(gone)?;
        let mut bytes = [0; 4 * RECORD_BYTES];
        match cell.async_io(Interest::READABLE, |cell| (&cell.socket).read(&mut bytes)).await {
            Ok(0) | Err(_) if self.is_joined => {
                let killed =
                    ProcessExit { status: ExitStatus::from_raw(libc::SIGKILL), usage: ResourceUsage::default() };
                self.exit.get_or_insert(killed);
                self.is_over = true;
            }
            Ok(0) | Err(_) => return Err(gone()),
            Ok(n) => self.read.extend_from_slice(&bytes[..n]),
        }

        while let Some(&record) = self.read.first_chunk() {
            self.read.drain(..RECORD_BYTES);
            let record = ProgramReport::decode(record);
            self.is_over |= matches!(record, Some(ProgramReport::Over { .. }));
            match record.ok_or_else(|| io::Error::other("the spawner process sent an invalid record"))? {
                ProgramReport::Pid(pid) => cell.get_mut().pid = Some(pid),
                ProgramReport::HoldsDisks => _ = self.holds_disks.set(()),
                ProgramReport::Accepted { cpu_micros } => self.earlier_cpu_micros = Some(cpu_micros),
                ProgramReport::Done { status, cpu_micros, memory_bytes }
                | ProgramReport::Over { status, cpu_micros, memory_bytes } => {
                    let usage = ResourceUsage { cpu_micros: Some(cpu_micros), memory_bytes_max: Some(memory_bytes) };
                    self.exit.get_or_insert(ProcessExit { status: ExitStatus::from_raw(status), usage });
                }
            }
        }
        Ok(())
    }

    /// Sends a signal to all processes of the program.
    pub(crate) fn signal(&self, signal: i32) {
        if self.is_joined {
            let running = self.cell.as_ref().filter(|_| !self.is_over).and_then(|cell| cell.get_ref().pid);
            if let Some((pid, signal)) = running.zip(rustix::process::Signal::from_named_raw(signal)) {
                crate::tree::signal(Path::new("/proc"), pid, SandboxTier::Namespaces, signal);
            }
        } else if self.exit.is_none() && self.claimer()() {
            self.order_signal(signal);
        }
    }

    fn order_signal(&self, signal: i32) {
        let message = SpawnerMessage::Signal { id: self.id, signal };
        // If the spawner is gone, its programs are dead too.
        let _ = self.orders.send(SpawnerOrder { message, files: Vec::new() });
    }
}

impl Drop for SpawnedProgram {
    fn drop(&mut self) {
        // A program that was claimed may have spared processes, which the spawner kills below.
        if self.is_over && self.is_passed_on.get().is_none() {
            return;
        }
        let is_fit = self.exit.is_some() && self.read.is_empty() && *self.is_passed_on.get_or_init(|| true);
        match self.cell.take().filter(|_| is_fit) {
            Some(cell) => self.cells.put(cell.into_inner()),
            None => {
                // The cell may have been suspended after its program had ended.
                self.exit = None;
                self.signal(libc::SIGKILL);
            }
        }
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
