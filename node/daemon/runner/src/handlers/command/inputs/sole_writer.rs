//! Keeps a volume from two writers on a system without `/proc`, such as macOS, where a daemon can outlive its command.
//!
//! The processes of a command inherit a variable and a locked file. The next command kills those that have the variable,
//! and does not start while any has the lock: daemons often overwrite their environment, or close their files.

use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::path::Path;
use std::time::Duration;

use sysinfo::{ProcessRefreshKind, ProcessesToUpdate, System, UpdateKind};

/// Has the path of the locked file.
pub(crate) const LOCK_VARIABLE: &str = "RC_VOLUME_LOCK";
/// Killed processes get this many pauses to go.
const TRIES: usize = 30;
const PAUSE: Duration = Duration::from_millis(100);

/// Ends the earlier writers, and returns the locked file. Blocks.
pub(crate) fn take_over(path: &Path) -> io::Result<File> {
    let lock = File::create(path)?;
    let mark = [OsStr::new(LOCK_VARIABLE), path.as_os_str()].join(OsStr::new("="));
    for _ in 0..TRIES {
        let mut system = System::new().map_err(|error| io::Error::other(error.to_string()))?;
        let kind = ProcessRefreshKind::nothing().with_environ(UpdateKind::Always);
        system.refresh_processes_specifics(ProcessesToUpdate::All, true, kind);
        let killed = system.processes().values().filter(|it| it.environ().contains(&mark) && it.kill()).count();
        if killed == 0 && lock.try_lock().is_ok() {
            return Ok(lock);
        }
        std::thread::sleep(PAUSE);
    }

    let path = rc_scheduler::shell_word(&path.to_string_lossy()).to_string();
    Err(io::Error::other(format!(
        "a daemon of an earlier command still uses it; on its device, run: kill $(lsof -t {path})"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn only_a_daemon_of_the_same_volume_is_killed() {
        let dir = tempfile::tempdir().unwrap();
        let locks = ["own", "other"].map(|name| dir.path().join(name));
        let start = |lock| {
            let mut daemon = Command::new("sh");
            daemon.args(["-c", "echo; read line; true"]).env(LOCK_VARIABLE, lock);
            let mut daemon =
                daemon.stdin(std::process::Stdio::piped()).stdout(std::process::Stdio::piped()).spawn().unwrap();
            io::Read::read_exact(daemon.stdout.as_mut().unwrap(), &mut [0]).unwrap();
            daemon
        };
        let daemons = locks.each_ref().map(start);
        take_over(&locks[0]).unwrap();
        assert_eq!(daemons.map(|mut daemon| daemon.wait().unwrap().code()), [None, Some(0)]);
    }
}
