//! Does for the node on Windows what the Task Scheduler does not: keeps its output, starts it again when it has failed,
//! and lets it stop in order. The Task Scheduler can only kill this process; the node then finds its input closed.

use super::task_scheduler::SUPERVISE;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read, Seek, Write};
use std::os::windows::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

/// The variable that tells a node to stop when its input closes.
const SUPERVISED_VARIABLE: &str = "RC_SUPERVISED";
const CREATE_NO_WINDOW: u32 = 0x0800_0000;
const RESTART_PAUSE: Duration = Duration::from_secs(10);
const FOLLOW_PAUSE: Duration = Duration::from_millis(500);
/// Most bytes at the end of a log that are searched for its last lines.
const TAIL_BYTES_MAX: u64 = 16 << 20;

/// Supervises a node, if the arguments of this process ask for that.
pub fn run_if_asked() -> Option<ExitCode> {
    let args: Vec<OsString> = std::env::args_os().skip(1).collect();
    let [first, log, app_data, args @ ..] = &args[..] else { return None };
    (first == SUPERVISE).then(|| {
        rc_node_sandbox::windows::leave_console();
        let log = Path::new(log);
        // A missing or open log stays as it is, and the node runs even without one.
        let _ = fs::rename(log, log.with_added_extension("old"));
        let output = || File::options().create(true).append(true).open(log).map_or_else(|_| Stdio::null(), Stdio::from);
        let run = || {
            let mut command = Command::new(std::env::current_exe()?);
            // At boot, the variables may be those of the default profile.
            command.args(args).env("APPDATA", app_data).env(SUPERVISED_VARIABLE, "1").creation_flags(CREATE_NO_WINDOW);
            let mut node = command.stdin(Stdio::piped()).stdout(output()).stderr(output()).spawn()?;
            // `wait` would close it.
            let _input = node.stdin.take();
            node.wait()
        };

        while !run().is_ok_and(|status| status.success()) {
            std::thread::sleep(RESTART_PAUSE);
        }
        ExitCode::SUCCESS
    })
}

/// Calls a function when the supervisor of this node has ended, if it has one.
pub fn when_ended(tell: impl FnOnce() + Send + 'static) {
    if std::env::var_os(SUPERVISED_VARIABLE).is_some() {
        std::thread::spawn(move || {
            let _ = io::copy(&mut io::stdin(), &mut io::sink());
            tell();
        });
    }
}

/// Writes the last lines of a log, and with `follow` all later ones, as `tail` does elsewhere.
pub fn tail(log: &Path, lines: u32, follow: bool, out: &mut dyn Write) -> io::Result<()> {
    let mut file = File::open(log)?;
    let mut text = Vec::new();
    file.seek(io::SeekFrom::Start(file.metadata()?.len().saturating_sub(TAIL_BYTES_MAX)))?;
    file.read_to_end(&mut text)?;
    let last: Vec<_> = text.split_inclusive(|byte| *byte == b'\n').rev().take(lines as usize).collect();
    last.iter().rev().try_for_each(|line| out.write_all(String::from_utf8_lossy(line).as_bytes()))?;
    if !follow {
        return Ok(());
    }
    loop {
        out.flush()?;
        std::thread::sleep(FOLLOW_PAUSE);
        io::copy(&mut file, out)?;
    }
}
