//! Tells on which addresses of the device's network some processes listen.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

/// The state `TCP_LISTEN` in `/proc/net/tcp`.
const LISTENS: &str = "0A";

/// Whether one of the processes listens on a TCP port, and then whether on all addresses. `None` also if the system does
/// not tell.
pub(super) fn on_port(pids: impl FnOnce() -> BTreeSet<i32>, port: u16) -> Option<bool> {
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(|table| fs::read_to_string(table).unwrap_or_default());
    let listener = |line: &str| {
        let [_, local, _, LISTENS, _, _, _, _, _, inode, ..] = Vec::from_iter(line.split_whitespace())[..] else {
            return None;
        };
        let address = local.strip_suffix(&format!(":{port:04X}"))?;
        Some((PathBuf::from(format!("socket:[{inode}]")), address.bytes().all(|digit| digit == b'0')))
    };
    let listeners = Vec::from_iter(tables.iter().flat_map(|table| table.lines()).filter_map(listener));
    listeners.first()?;

    let files = pids().into_iter().flat_map(|pid| fs::read_dir(format!("/proc/{pid}/fd"))).flatten().flatten();
    let open = BTreeSet::from_iter(files.flat_map(|file| file.path().read_link()));
    listeners.into_iter().filter(|(socket, _)| open.contains(socket)).map(|(_, is_public)| is_public).max()
}
