//! Marks the processes of a program that has filters but no namespace, so that they are found in any group and session.
//!
//! The mark is the limit on file locks, which Linux ignores. All descendants inherit it, and the filter keeps them from
//! changing it. Its soft value is the id of the first process, and its hard value the PID namespace of that id.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rc_node_base::system::processes::pids;
use rustix::process::{Pid, Signal, kill_process};

/// The mark of one program.
#[derive(Clone, Copy)]
pub(super) struct ProcessFamily {
    leader: u64,
    namespace: u64,
}

impl ProcessFamily {
    /// The family of the program whose first process has this id.
    pub(super) fn of(leader: i32) -> Self {
        // These inode numbers lie above all process ids, and fit into 32 bits.
        let namespace = fs::metadata("/proc/self/ns/pid").map_or(1 << 31, |namespace| namespace.ino());
        Self { leader: leader.unsigned_abs().into(), namespace }
    }

    /// Marks this process. Fails if an administrator has lowered the limit.
    #[cfg(target_os = "linux")]
    pub(super) fn join(self) -> std::io::Result<()> {
        use rustix::process::{Resource, Rlimit, setrlimit};
        Ok(setrlimit(Resource::Locks, Rlimit { current: Some(self.leader), maximum: Some(self.namespace) })?)
    }

    /// Whether the process with this directory in `/proc` has the mark.
    pub(super) fn has(self, process: &Path) -> bool {
        let limits = fs::read_to_string(process.join("limits")).unwrap_or_default();
        let row = limits.lines().find_map(|line| line.strip_prefix("Max file locks")).unwrap_or_default();
        row.split_whitespace().flat_map(str::parse::<u64>).eq([self.leader, self.namespace])
    }

    pub(super) fn members(self, proc: &Path) -> impl Iterator<Item = i32> {
        pids(proc).filter(move |pid| self.has(&proc.join(pid.to_string())))
    }

    /// Kills all members. They cannot flee from the spawner by forking for long: those that end count towards their limit
    /// until it collects them.
    pub(super) fn kill(self) {
        let mut killed = BTreeSet::new();
        loop {
            let count = killed.len();
            for pid in self.members(Path::new("/proc")).filter(|pid| killed.insert(*pid)).filter_map(Pid::from_raw) {
                // An error means that the process has ended.
                let _ = kill_process(pid, Signal::KILL);
            }
            if killed.len() == count {
                return;
            }
        }
    }
}
