//! Finds the processes of a task again and again, at a cost that does not grow with the other processes of the device.
//!
//! A process belongs to a task from its birth, or never. So only those count that are younger than the task's leader, and
//! each stranger is read once.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::DirEntryExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use rc_node_base::locks::locked;
use rc_node_base::system::processes::{ProcessStat, below, hides_children};

use super::SandboxTier;
use super::family::ProcessFamily;

/// The id of a process, and the inode of its directory, which differs when the id is used again.
type ProcessKey = (i32, u64);

/// The start of each process of the device, shared by all searches.
static STARTS: Mutex<BTreeMap<ProcessKey, u64>> = Mutex::new(BTreeMap::new());

/// The search for the processes of one task.
#[derive(Debug)]
pub(super) struct MemberSearch {
    proc: PathBuf,
    leader: i32,
    tier: SandboxTier,
    known: Mutex<KnownProcesses>,
}

#[derive(Debug, Default)]
struct KnownProcesses {
    leader_start: Option<u64>,
    strangers: BTreeSet<ProcessKey>,
}

/// Lists all processes with their starts, and reads only the new ones.
fn list_starts(proc: &Path) -> BTreeMap<ProcessKey, u64> {
    let mut known = locked(&STARTS);
    let mut starts = BTreeMap::new();
    for entry in fs::read_dir(proc).into_iter().flatten().flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
        let key = (pid, entry.ino());
        let start = known.get(&key).copied().or_else(|| Some(ProcessStat::read(&entry.path())?.started));
        starts.extend(start.map(|start| (key, start)));
    }

    known.clone_from(&starts);
    starts
}

impl MemberSearch {
    pub(super) fn new(proc: &Path, leader: i32, tier: SandboxTier) -> Self {
        Self { proc: proc.to_owned(), leader, tier, known: Mutex::default() }
    }

    pub(super) fn dir_of(&self, pid: i32) -> PathBuf {
        self.proc.join(pid.to_string())
    }

    /// Whether a member is the sandbox's own first process.
    pub(super) fn is_init(&self, pid: i32) -> bool {
        self.tier == SandboxTier::Namespaces && pid == self.leader
    }

    pub(super) fn members(&self) -> BTreeSet<i32> {
        if self.tier == SandboxTier::Namespaces && !hides_children(&self.proc, self.leader) {
            return below(&self.proc, self.leader);
        }

        let starts = list_starts(&self.proc);
        let mut known = locked(&self.known);
        let leader_start = starts.iter().find(|((pid, _), _)| *pid == self.leader).map(|(_, start)| *start);
        known.leader_start = known.leader_start.or(leader_start);
        known.strangers.retain(|key| starts.contains_key(key));

        let mut others = Vec::new();
        for (key, start) in starts {
            if Some(start) >= known.leader_start && !known.strangers.contains(&key) {
                others.extend(ProcessStat::read(&self.dir_of(key.0)).map(|stat| (key, stat)));
            }
        }

        let mut members = BTreeSet::new();
        loop {
            let is_member = |((pid, _), stat): &mut (ProcessKey, ProcessStat)| {
                members.contains(&stat.parent) || self.is_marked(*pid, stat)
            };
            let found = Vec::from_iter(others.extract_if(.., is_member).map(|((pid, _), _)| pid));
            if found.is_empty() {
                break;
            }
            members.extend(found);
        }
        known.strangers.extend(others.into_iter().map(|(key, _)| key));
        members
    }

    /// Whether a process belongs to the task whoever its parent is.
    fn is_marked(&self, pid: i32, stat: &ProcessStat) -> bool {
        let is_in_group = stat.group == self.leader || stat.session == self.leader;
        match self.tier {
            _ if pid == self.leader => true,
            SandboxTier::Namespaces => false,
            SandboxTier::Filters => is_in_group || ProcessFamily::of(self.leader).has(&self.dir_of(pid)),
            SandboxTier::Limits => is_in_group,
        }
    }
}
