//! Implements WASI preview 1 with standard streams, arguments, environment variables, clocks and random bytes, but
//! without files, directories and sockets.
//!
//! Everything is held in memory; the only system calls that a module can cause are clock reads, short sleeps and
//! sending output to the node. Pointers and lengths come from the module, so each is checked against its memory, and
//! lists are bounded.

mod guest;
mod live;
mod poll;

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use wasmi::{Caller, Engine, Error, FuncType, Linker, Val, ValType};

use super::engine::WasmHostState;
use guest::GuestMemory;
use live::LiveOutput;
pub(super) use live::parse_part;

/// The module name of these imports.
pub(super) const MODULE: &str = "wasi_snapshot_preview1";

/// Most buffers per read or write; the caller gets a short count and continues with the rest.
const BUFFERS_MAX: u32 = 1024;

const SUCCESS: i32 = 0;
const BADF: i32 = 8;
const FAULT: i32 = 21;
const INVAL: i32 = 28;
const NOSYS: i32 = 52;
const SPIPE: i32 = 70;

/// The result of a call: a WASI error number, or an error that ends the run.
type WasiResult = Result<i32, Error>;

/// Ends a run whose time is up during a call.
#[derive(Debug)]
pub(super) struct TimeUp;

impl std::fmt::Display for TimeUp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the time is up")
    }
}

impl wasmi::errors::HostError for TimeUp {}

/// Output of a program, up to a cap.
#[derive(Debug, Default)]
pub(super) struct CappedOutput {
    pub(super) bytes: Vec<u8>,
    pub(super) more: bool,
}

/// The state of one program's imports.
pub(super) struct WasiContext {
    /// The first one is the program's name.
    args: Vec<Vec<u8>>,
    /// `NAME=value`.
    env: Vec<Vec<u8>>,
    stdin: Vec<u8>,
    read: usize,
    pub(super) stdout: CappedOutput,
    pub(super) stderr: CappedOutput,
    output_bytes_max: usize,
    random: blake3::OutputReader,
    clock: WasiClock,
    deadline: Instant,
    live: Option<LiveOutput>,
}

/// The source of time.
enum WasiClock {
    /// The system's clocks; monotonic ones start at the given time.
    Real(Instant),
    /// Nanoseconds that advance with each query and sleep, for reproducible runs.
    Counted(u64),
}

impl WasiContext {
    pub(super) fn new(
        args: &[String],
        env: &[(String, String)],
        stdin: Vec<u8>,
        output_bytes_max: usize,
        seed: &[u8; 32],
        reproducible: bool,
    ) -> Self {
        let now = Instant::now();
        let name = b"module.wasm".to_vec();
        Self {
            args: std::iter::once(name).chain(args.iter().map(|arg| arg.clone().into_bytes())).collect(),
            env: env.iter().map(|(name, value)| format!("{name}={value}").into_bytes()).collect(),
            stdin,
            read: 0,
            stdout: CappedOutput::default(),
            stderr: CappedOutput::default(),
            output_bytes_max,
            random: blake3::Hasher::new_keyed(seed).finalize_xof(),
            clock: if reproducible { WasiClock::Counted(0) } else { WasiClock::Real(now) },
            deadline: now,
            live: None,
        }
    }

    /// Sets the time at which a sleep ends the run.
    pub(super) fn set_deadline(&mut self, deadline: Instant) {
        self.deadline = deadline;
    }

    /// Nanoseconds of a clock. Clock 0 is the time of day; all others count from the start of the run.
    fn now(&mut self, clock: u32) -> u64 {
        let nanos = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        match &mut self.clock {
            WasiClock::Real(_) if clock == 0 => SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, nanos),
            WasiClock::Real(start) => nanos(start.elapsed()),
            WasiClock::Counted(now) => {
                *now = now.saturating_add(1_000);
                *now
            }
        }
    }

    /// Sends output while the program runs. The reply carries the rest.
    pub(super) fn send_live_with(&mut self, send: fn(Vec<u8>) -> std::io::Result<()>) {
        self.live = Some(LiveOutput::new(send));
    }

    fn write(&mut self, fd: u32, bytes: &[u8]) {
        let written = if fd == 1 { &mut self.stdout } else { &mut self.stderr };
        let room = self.output_bytes_max.saturating_sub(written.bytes.len());
        let kept = bytes.len().min(room);
        written.bytes.extend_from_slice(&bytes[..kept]);
        written.more |= kept < bytes.len();
        if let Some(live) = self.live.as_mut().filter(|live| live.is_due()) {
            live.send([&self.stdout.bytes, &self.stderr.bytes]);
        }
    }

    /// Sends output before the program sleeps.
    fn send_live_now(&mut self) {
        if let Some(live) = &mut self.live {
            live.send([&self.stdout.bytes, &self.stderr.bytes]);
        }
    }
}

/// Functions that exist only to return an error (or success without effect), with their parameter types: `i` is 32
/// bits, `I` is 64.
const REFUSED: [(&str, &str, i32); 33] = [
    ("fd_advise", "iIIi", BADF),
    ("fd_allocate", "iII", BADF),
    ("fd_datasync", "i", BADF),
    ("fd_fdstat_set_rights", "iII", BADF),
    ("fd_filestat_set_size", "iI", BADF),
    ("fd_filestat_set_times", "iIIi", BADF),
    ("fd_pread", "iiiIi", BADF),
    ("fd_prestat_get", "ii", BADF),
    ("fd_prestat_dir_name", "iii", BADF),
    ("fd_pwrite", "iiiIi", BADF),
    ("fd_readdir", "iiiIi", BADF),
    ("fd_renumber", "ii", BADF),
    ("fd_seek", "iIii", SPIPE),
    ("fd_sync", "i", BADF),
    ("fd_tell", "ii", SPIPE),
    ("path_create_directory", "iii", BADF),
    ("path_filestat_get", "iiiii", BADF),
    ("path_filestat_set_times", "iiiiIIi", BADF),
    ("path_link", "iiiiiii", BADF),
    ("path_open", "iiiiiIIii", BADF),
    ("path_readlink", "iiiiii", BADF),
    ("path_remove_directory", "iii", BADF),
    ("path_rename", "iiiiii", BADF),
    ("path_symlink", "iiiii", BADF),
    ("path_unlink_file", "iii", BADF),
    ("proc_raise", "i", NOSYS),
    ("sock_accept", "iii", BADF),
    ("sock_recv", "iiiiii", BADF),
    ("sock_send", "iiiii", BADF),
    ("sock_shutdown", "ii", BADF),
    ("fd_fdstat_set_flags", "ii", SUCCESS),
    ("sched_yield", "", SUCCESS),
    ("fd_close", "i", SUCCESS),
];

/// Functions with an implementation.
const OFFERED: [&str; 12] = [
    "args_get",
    "args_sizes_get",
    "clock_res_get",
    "clock_time_get",
    "environ_get",
    "environ_sizes_get",
    "fd_fdstat_get",
    "fd_filestat_get",
    "fd_read",
    "fd_write",
    "random_get",
    "poll_oneoff",
];

/// Whether a module may import a function.
pub(super) fn offers(name: &str) -> bool {
    name == "proc_exit" || OFFERED.contains(&name) || REFUSED.iter().any(|(refused, ..)| *refused == name)
}

/// The imports for all modules.
pub(super) fn linker(engine: &Engine) -> Linker<WasmHostState> {
    let mut linker = Linker::new(engine);
    let made = define(&mut linker);
    // Fails only if a name is defined twice, which every test that runs a module would notice.
    debug_assert!(made.is_ok(), "{made:?}");
    linker
}

fn define(linker: &mut Linker<WasmHostState>) -> Result<(), wasmi::errors::LinkerError> {
    for (name, params, errno) in REFUSED {
        let params: Vec<_> = params.chars().map(|c| if c == 'I' { ValType::I64 } else { ValType::I32 }).collect();
        let refuse = move |_: Caller<'_, WasmHostState>, _: &[Val], out: &mut [Val]| {
            out.iter_mut().for_each(|out| *out = Val::I32(errno));
            Ok(())
        };
        linker.func_new(MODULE, name, FuncType::new(params, [ValType::I32]), refuse)?;
    }

    linker.func_wrap(MODULE, "proc_exit", |code: i32| -> Result<(), Error> { Err(Error::i32_exit(code)) })?;
    linker.func_wrap(
        MODULE,
        "args_sizes_get",
        |mut c: Caller<'_, WasmHostState>, count: u32, bytes: u32| -> WasiResult {
            with(&mut c, |guest, wasi| sizes(guest, &wasi.args, count, bytes))
        },
    )?;

    linker.func_wrap(MODULE, "args_get", |mut c: Caller<'_, WasmHostState>, list: u32, text: u32| -> WasiResult {
        with(&mut c, |guest, wasi| texts(guest, &wasi.args, list, text))
    })?;
    linker.func_wrap(
        MODULE,
        "environ_sizes_get",
        |mut c: Caller<'_, WasmHostState>, count: u32, bytes: u32| -> WasiResult {
            with(&mut c, |guest, wasi| sizes(guest, &wasi.env, count, bytes))
        },
    )?;

    linker.func_wrap(
        MODULE,
        "environ_get",
        |mut c: Caller<'_, WasmHostState>, list: u32, text: u32| -> WasiResult {
            with(&mut c, |guest, wasi| texts(guest, &wasi.env, list, text))
        },
    )?;

    linker.func_wrap(
        MODULE,
        "clock_res_get",
        |mut c: Caller<'_, WasmHostState>, clock: u32, out: u32| -> WasiResult {
            with(&mut c, |guest, _| if clock > 3 { Err(INVAL) } else { guest.put_u64(out, 1_000) })
        },
    )?;

    linker.func_wrap(
        MODULE,
        "clock_time_get",
        |mut c: Caller<'_, WasmHostState>, clock: u32, _: u64, out: u32| -> WasiResult {
            with(&mut c, |guest, wasi| if clock > 3 { Err(INVAL) } else { guest.put_u64(out, wasi.now(clock)) })
        },
    )?;

    linker.func_wrap(MODULE, "random_get", |mut c: Caller<'_, WasmHostState>, at: u32, bytes: u32| -> WasiResult {
        with(&mut c, |guest, wasi| {
            wasi.random.fill(guest.slice_mut(at, bytes)?);
            Ok(())
        })
    })?;

    linker.func_wrap(
        MODULE,
        "fd_read",
        |mut c: Caller<'_, WasmHostState>, fd: u32, list: u32, n: u32, out: u32| -> WasiResult {
            with(&mut c, |guest, wasi| read(guest, wasi, fd, list, n, out))
        },
    )?;

    linker.func_wrap(
        MODULE,
        "fd_write",
        |mut c: Caller<'_, WasmHostState>, fd: u32, list: u32, n: u32, out: u32| -> WasiResult {
            with(&mut c, |guest, wasi| write(guest, wasi, fd, list, n, out))
        },
    )?;

    linker.func_wrap(MODULE, "fd_fdstat_get", |mut c: Caller<'_, WasmHostState>, fd: u32, out: u32| -> WasiResult {
        with(&mut c, |guest, _| guest.put_stream(fd, out, 24))
    })?;
    linker.func_wrap(
        MODULE,
        "fd_filestat_get",
        |mut c: Caller<'_, WasmHostState>, fd: u32, out: u32| -> WasiResult {
            with(&mut c, |guest, _| guest.put_stream(fd, out, 64))
        },
    )?;

    linker.func_wrap(
        MODULE,
        "poll_oneoff",
        |mut c: Caller<'_, WasmHostState>, list: u32, events: u32, n: u32, out: u32| -> WasiResult {
            let polled = inside(&mut c, |guest, wasi| poll::poll(guest, wasi, list, events, n, out));
            match polled {
                Ok(poll::PollCompleted) => Ok(SUCCESS),
                Err(poll::PollFailure::Errno(errno)) => Ok(errno),
                Err(poll::PollFailure::TimeUp) => Err(Error::host(TimeUp)),
            }
        },
    )?;
    Ok(())
}

/// Gives `act` access to the module's memory. Without a memory, every pointer is invalid.
fn inside<T>(
    caller: &mut Caller<'_, WasmHostState>,
    act: impl FnOnce(&mut GuestMemory<'_>, &mut WasiContext) -> T,
) -> T {
    let memory = caller.get_export("memory").and_then(|export| export.into_memory());
    match memory {
        Some(memory) => {
            let (bytes, state) = memory.data_and_store_mut(caller);
            act(&mut GuestMemory::new(bytes), &mut state.wasi)
        }
        None => act(&mut GuestMemory::new(&mut []), &mut caller.data_mut().wasi),
    }
}

fn with(
    caller: &mut Caller<'_, WasmHostState>,
    act: impl FnOnce(&mut GuestMemory<'_>, &mut WasiContext) -> Result<(), i32>,
) -> WasiResult {
    Ok(inside(caller, act).err().unwrap_or(SUCCESS))
}

fn length(bytes: usize) -> Result<u32, i32> {
    u32::try_from(bytes).map_err(|_| INVAL)
}

/// Writes the number of strings, and their total length with a terminating zero each.
fn sizes(guest: &mut GuestMemory<'_>, texts: &[Vec<u8>], count: u32, bytes: u32) -> Result<(), i32> {
    guest.put_u32(count, length(texts.len())?)?;
    guest.put_u32(bytes, length(texts.iter().map(|text| text.len() + 1).sum())?)
}

/// Writes the strings, and a list of pointers to them.
fn texts(guest: &mut GuestMemory<'_>, texts: &[Vec<u8>], list: u32, mut at: u32) -> Result<(), i32> {
    let mut entry = list;
    for text in texts {
        guest.put_u32(entry, at)?;
        let bytes = length(text.len())?;
        guest.slice_mut(at, bytes)?.copy_from_slice(text);
        let end = at.checked_add(bytes).ok_or(FAULT)?;
        guest.slice_mut(end, 1)?[0] = 0;
        at = end.checked_add(1).ok_or(FAULT)?;
        entry = entry.checked_add(4).ok_or(FAULT)?;
    }
    Ok(())
}

fn read(guest: &mut GuestMemory<'_>, wasi: &mut WasiContext, fd: u32, list: u32, n: u32, out: u32) -> Result<(), i32> {
    if fd != 0 {
        return Err(BADF);
    }

    let mut total = 0;
    for index in 0..n.min(BUFFERS_MAX) {
        let (at, bytes) = guest.buffer(list, index)?;
        let to = guest.slice_mut(at, bytes)?;
        let rest = &wasi.stdin[wasi.read..];
        let moved = rest.len().min(to.len());
        to[..moved].copy_from_slice(&rest[..moved]);
        wasi.read += moved;
        total += moved;
        if moved < to.len() {
            break;
        }
    }

    guest.put_u32(out, length(total)?)
}

fn write(guest: &mut GuestMemory<'_>, wasi: &mut WasiContext, fd: u32, list: u32, n: u32, out: u32) -> Result<(), i32> {
    if !(1..=2).contains(&fd) {
        return Err(BADF);
    }
    let mut total = 0_u32;
    for index in 0..n.min(BUFFERS_MAX) {
        let (at, bytes) = guest.buffer(list, index)?;
        let Some(sum) = total.checked_add(bytes) else { break };
        wasi.write(fd, guest.slice(at, bytes)?);
        total = sum;
    }
    guest.put_u32(out, total)
}
