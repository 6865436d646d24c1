//! Finds processes and their descendants in `/proc`, and what they have used. Does not know whose processes they are.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// Most processes of one task that are counted; those with the lowest ids.
pub const PROCESSES_MAX: usize = 4096;

/// CPU time of a process, its descendants and the children they waited for, in ticks as in `/proc/stat`. `None` if the
/// process cannot be seen.
#[cfg(any(target_os = "linux", target_os = "android"))]
pub fn ticks_below(proc: &Path, root: u32) -> Option<u64> {
    let root = i32::try_from(root).ok()?;
    let ticks = |pid: i32| Some(ProcessStat::read(&proc.join(pid.to_string()))?.ticks);
    let own = ticks(root)?;
    Some(below(proc, root).into_iter().filter(|pid| *pid != root).filter_map(ticks).fold(own, u64::saturating_add))
}

/// Whether the kernel lacks `CONFIG_PROC_CHILDREN`, as on many phones. All processes have to be searched for their parents
/// then.
pub fn hides_children(proc: &Path, pid: i32) -> bool {
    let main_thread = proc.join(format!("{pid}/task/{pid}"));
    !main_thread.join("children").exists() && main_thread.exists()
}

/// A process and all of its descendants. In a namespace, these are all processes of a task.
pub fn below(proc: &Path, root: i32) -> BTreeSet<i32> {
    if hides_children(proc, root) {
        let mut found = descendants(proc, root);
        found.insert(root);
        return found;
    }

    let mut found = BTreeSet::new();
    let mut open = vec![root];
    while let Some(pid) = open.pop() {
        if found.len() >= PROCESSES_MAX || !found.insert(pid) {
            continue;
        }
        let threads = fs::read_dir(proc.join(pid.to_string()).join("task")).into_iter().flatten().flatten();
        for thread in threads {
            let children = fs::read_to_string(thread.path().join("children")).unwrap_or_default();
            open.extend(children.split_whitespace().filter_map(|pid| pid.parse::<i32>().ok()));
        }
    }
    found
}

/// The fields of `/proc/PID/stat` that the node uses.
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct ProcessStat {
    pub parent: i32,
    pub group: i32,
    pub session: i32,
    pub ticks: u64,
    /// The page faults of the children that it has waited for.
    pub collected_faults: u64,
    pub threads: u64,
    /// Its start, in ticks since the boot.
    pub started: u64,
    pub is_stopped: bool,
    /// It runs, or waits for a core or a disk.
    pub is_runnable: bool,
}

impl ProcessStat {
    /// The second field, the name, may contain anything, so reading starts after its last bracket.
    pub fn read(dir: &Path) -> Option<Self> {
        let stat = fs::read(dir.join("stat")).ok()?;
        let name_end = stat.iter().rposition(|byte| *byte == b')')?;
        let rest = std::str::from_utf8(&stat[name_end + 1..]).ok()?;
        let fields: Vec<&str> = rest.split_whitespace().collect();
        let number = |at: usize| fields.get(at)?.parse::<u64>().ok();
        // utime, stime, cutime, cstime: fields 14 to 17, counted from 1.
        let ticks = (11..15).map(number).sum::<Option<u64>>()?;
        let id = |at: usize| fields[at].parse().ok();

        Some(Self {
            parent: id(1)?,
            group: id(2)?,
            session: id(3)?,
            ticks,
            collected_faults: number(8).unwrap_or(0),
            threads: number(17).unwrap_or(1),
            started: number(19).unwrap_or(0),
            is_stopped: fields[0] == "T",
            is_runnable: matches!(fields[0], "R" | "D"),
        })
    }
}

/// All descendants of a process, found through their parents.
pub fn descendants(proc: &Path, root: i32) -> BTreeSet<i32> {
    let mut children: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
    for pid in pids(proc) {
        if let Some(parent) = parent_of(proc, pid) {
            children.entry(parent).or_default().push(pid);
        }
    }
    let mut found = BTreeSet::new();
    let mut open = vec![root];
    while let Some(pid) = open.pop() {
        for child in children.remove(&pid).unwrap_or_default() {
            found.insert(child);
            open.push(child);
        }
    }
    found
}

/// The number of a process's ancestors.
pub fn depth(proc: &Path, pid: i32) -> usize {
    std::iter::successors(parent_of(proc, pid), |parent| parent_of(proc, *parent)).take(PROCESSES_MAX).count()
}

/// The ids of the processes below `proc`.
pub fn pids(proc: &Path) -> impl Iterator<Item = i32> {
    let entries = fs::read_dir(proc).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// The parent's id, the fourth field of `stat`. The second field, the name, may contain anything, so reading starts
/// after its last bracket.
pub(crate) fn parent_of(proc: &Path, pid: i32) -> Option<i32> {
    let stat = fs::read(proc.join(pid.to_string()).join("stat")).ok()?;
    let name_end = stat.iter().rposition(|b| *b == b')')?;
    let rest = std::str::from_utf8(&stat[name_end + 1..]).ok()?;
    rest.split_whitespace().nth(1)?.parse().ok()
}
