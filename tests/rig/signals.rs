//! Signals for the programs that a test starts.

use tokio::signal::unix::{SignalKind, signal};

/// Under `nohup` or in the background of a script, this process ignores some signals, and its children would, too. They
/// do not inherit a handler, so this catches those signals instead.
pub fn stop_ignoring() {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    for kind in [SignalKind::hangup(), SignalKind::interrupt(), SignalKind::quit()] {
        if mask.is_some_and(|mask| mask >> (kind.as_raw_value() - 1) & 1 == 1) {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().expect("a runtime");
            let entered = runtime.enter();
            // The handler outlives the stream and the runtime.
            drop((signal(kind).expect("a handler"), entered));
            runtime.shutdown_background();
        }
    }
}

/// Sends a signal, such as `KILL`, to a process, or to a group if `target` is negative. Returns whether that exists.
/// Uses the shell, because a minimal system has no program `kill`.
pub fn send(name: &str, target: impl std::fmt::Display) -> bool {
    crate::succeeds(&format!("kill -s {name} -- {target}"))
}
