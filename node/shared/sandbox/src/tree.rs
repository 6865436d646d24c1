//! All processes of a task together, found in `/proc`: measures what they use, suspends them and lets them go on.

use rc_node_base::system::processes::{PROCESSES_MAX, ProcessStat, below, depth, pids};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use super::family::ProcessFamily;
use super::member_search::MemberSearch;
use super::process_ends::{ProcessEndLog, ProcessState};
use super::{SandboxTier, TreeActivity, TreeUsage};

/// Most threads of one process whose states are read.
const THREADS_READ_MAX: usize = 32;

/// Measures the processes of a task. `None` if there are none or they cannot be seen.
pub(super) fn activity(search: &MemberSearch, ends: &ProcessEndLog) -> Option<TreeActivity> {
    let mut sum = TreeUsage::default();
    let mut is_runnable = false;
    let mut process_peak_bytes = 0;
    let mut states = BTreeMap::new();
    for pid in search.members().into_iter().take(PROCESSES_MAX) {
        let dir = search.dir_of(pid);
        if let Some(stat) = ProcessStat::read(&dir) {
            let status = fs::read_to_string(dir.join("status")).unwrap_or_default();
            let memory_bytes = memory(&dir, &status).unwrap_or(0);
            let collected_faults = stat.collected_faults;
            states.insert(pid, ProcessState { memory_bytes, collected_faults, is_killed: is_killed(&status) });

            sum.processes += 1;
            sum.cpu_micros = sum.cpu_micros.saturating_add(ticks_to_micros(stat.ticks));
            sum.memory_bytes = sum.memory_bytes.saturating_add(memory_bytes);
            process_peak_bytes = process_peak_bytes.max(kib(&status, "VmHWM:").unwrap_or(0) * 1024);
            is_runnable = is_runnable || stat.is_runnable || stat.threads > 1 && has_runnable_thread(&dir);
        }
    }

    ends.measured(states);
    (sum.processes > 0).then_some(TreeActivity { usage: sum, is_runnable, process_peak_bytes })
}

fn has_runnable_thread(process: &Path) -> bool {
    let threads = fs::read_dir(process.join("task")).into_iter().flatten().flatten().take(THREADS_READ_MAX);
    threads.filter_map(|thread| ProcessStat::read(&thread.path())).any(|stat| stat.is_runnable)
}

/// Sends a signal to all processes of a task. Returns `false` if one of them cannot be signalled.
///
/// A shell with job control takes a stopped child for an ended one. So parents stop first, and resume last.
pub(super) fn signal(proc: &Path, leader: i32, tier: SandboxTier, signal: Signal) -> bool {
    if signal == Signal::CONT {
        let is_sent = signal_members(proc, leader, tier, signal);
        signal_group(leader, tier, signal);
        is_sent
    } else {
        signal_group(leader, tier, signal);
        signal_members(proc, leader, tier, signal)
    }
}

/// Where there is no `/proc`, this is all that can be done.
fn signal_group(leader: i32, tier: SandboxTier, signal: Signal) {
    if tier != SandboxTier::Namespaces
        && let Some(group) = Pid::from_raw(leader)
    {
        let _ = kill_process_group(group, signal);
    }
}

fn signal_members(proc: &Path, leader: i32, tier: SandboxTier, signal: Signal) -> bool {
    /// A process may fork between the search and its stop; the next round finds the child.
    const ROUNDS_MAX: usize = 20;
    let mut done = BTreeSet::new();
    for _ in 0..ROUNDS_MAX {
        let mut new: Vec<_> = members(proc, leader, tier).difference(&done).copied().collect();
        if new.is_empty() {
            break;
        }
        match signal {
            Signal::STOP => new.sort_by_cached_key(|pid| depth(proc, *pid)),
            Signal::CONT => new.sort_by_cached_key(|pid| Reverse(depth(proc, *pid))),
            _ => {}
        }

        for pid in new {
            let sent = Pid::from_raw(pid).map_or(Ok(()), |pid| kill_process(pid, signal));
            // It may have ended in the meantime.
            if !matches!(sent, Ok(()) | Err(Errno::SRCH)) {
                return false;
            }
            if signal == Signal::STOP {
                until_out_of_wait(proc, pid);
            }
            done.insert(pid);
        }
    }
    true
}

/// Gives a parent of jobs a moment to stop. Until it gets the CPU, a pending `wait` would still report the stop of a child.
fn until_out_of_wait(proc: &Path, pid: i32) {
    const LOOKS_MAX: usize = 50;
    let dir = proc.join(pid.to_string());
    let Some(own) = ProcessStat::read(&dir) else { return };

    let children = fs::read_to_string(dir.join(format!("task/{pid}/children"))).unwrap_or_default();
    let mut children = children.split_whitespace().filter_map(|child| ProcessStat::read(&proc.join(child)));
    if children.all(|child| child.group == own.group) {
        return;
    }
    for _ in 0..LOOKS_MAX {
        if ProcessStat::read(&dir).is_none_or(|stat| stat.is_stopped) {
            return;
        }
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// Whether some process of a task is blocked in reading a pipe, and all others wait for that, too, or for a child.
pub(super) fn awaits_input(search: &MemberSearch) -> bool {
    let mut reads = false;
    for pid in search.members().into_iter().filter(|pid| !search.is_init(*pid)) {
        for thread in fs::read_dir(search.dir_of(pid).join("task")).into_iter().flatten().flatten() {
            // The kernel function in which the thread sleeps. Before Linux 5.6, readers of pipes are in `pipe_wait`.
            let place = fs::read_to_string(thread.path().join("wchan")).unwrap_or_default();
            let is_reading = place.contains("pipe_read") || place == "pipe_wait";
            // Numeric libraries keep threads that wait for work.
            let is_spare = place.contains("futex") && thread.file_name() != *pid.to_string();
            if !(is_reading || is_spare || place == "do_wait") {
                return false;
            }
            reads |= is_reading;
        }
    }
    reads
}

/// Relies on nothing that an earlier search has found.
pub(super) fn members(proc: &Path, leader: i32, tier: SandboxTier) -> BTreeSet<i32> {
    match tier {
        SandboxTier::Namespaces => below(proc, leader),
        SandboxTier::Filters => {
            group(proc, leader).into_iter().chain(ProcessFamily::of(leader).members(proc)).collect()
        }
        SandboxTier::Limits => group(proc, leader),
    }
}

/// All processes in the group of a leader, and its descendants. The jobs of a program on a terminal have groups of their
/// own, in its session.
fn group(proc: &Path, leader: i32) -> BTreeSet<i32> {
    let is_member = |pid: &i32| {
        let stat = ProcessStat::read(&proc.join(pid.to_string()));
        stat.is_some_and(|stat| stat.group == leader || stat.session == leader)
    };
    below(proc, leader).into_iter().chain(pids(proc).filter(is_member)).collect()
}

/// A tick is 1/100 s on all Linux systems; the kernel's interface fixes this value.
fn ticks_to_micros(ticks: u64) -> u64 {
    ticks.saturating_mul(10_000)
}

/// The first word of a row in `/proc/PID/status`.
fn row<'a>(status: &'a str, name: &str) -> Option<&'a str> {
    status.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()
}

fn kib(status: &str, name: &str) -> Option<u64> {
    row(status, name)?.parse().ok()
}

/// Whether SIGKILL is among the signals that are pending for the whole process.
fn is_killed(status: &str) -> bool {
    let pending = row(status, "ShdPnd:").and_then(|mask| u128::from_str_radix(mask, 16).ok());
    pending.is_some_and(|mask| mask & (1 << (libc::SIGKILL - 1)) != 0)
}

fn memory(dir: &Path, status: &str) -> Option<u64> {
    if let Some(private) = kib(status, "RssAnon:") {
        return Some((private + kib(status, "RssShmem:").unwrap_or(0)) * 1024);
    }

    // Before Linux 4.5, only `statm` tells which part of the resident pages belongs to files.
    let statm = fs::read_to_string(dir.join("statm")).ok()?;
    let pages = |column: usize| statm.split_whitespace().nth(column)?.parse::<u64>().ok();
    let resident = pages(1)?;
    (kib(status, "VmRSS:")? * resident.saturating_sub(pages(2)?)).checked_div(resident).map(|kib| kib * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn activity(search: &MemberSearch) -> Option<TreeActivity> {
        super::activity(search, &ProcessEndLog::default())
    }

    fn usage(proc: &Path, leader: i32, tier: SandboxTier) -> Option<TreeUsage> {
        activity(&MemberSearch::new(proc, leader, tier)).map(|activity| activity.usage)
    }

    #[test]
    fn a_stranger_is_read_once() {
        let dir = tempfile::tempdir().unwrap();
        let process = |pid: i32, state: &str, parent: i32, started: u64| {
            let stat = format!("{pid} (x) {state} {parent} {pid} 1 0 -1 0 0 0 0 0 1 1 1 1 20 0 1 0 {started} 9 9");
            fs::create_dir_all(dir.path().join(pid.to_string())).unwrap();
            fs::write(dir.path().join(format!("{pid}/stat")), stat).unwrap();
        };
        process(20, "S", 1, 5);
        process(21, "S", 1, 9);
        process(22, "R", 1, 12);
        let search = MemberSearch::new(dir.path(), 21, SandboxTier::Limits);
        assert_eq!(activity(&search).map(|found| (found.usage.processes, found.is_runnable)), Some((1, false)));

        // No kernel makes these two children of the leader, so only a further read would count them.
        process(20, "S", 21, 5);
        process(22, "S", 21, 12);
        process(23, "R", 21, 13);
        assert_eq!(activity(&search).map(|found| (found.usage.processes, found.is_runnable)), Some((2, true)));
    }

    #[test]
    fn memory_is_measured_before_linux_4_5() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("statm"), "2000 1000 250 10 0 900 0\n").unwrap();
        assert_eq!(memory(dir.path(), "VmSize:\t 8000 kB\nVmRSS:\t 4000 kB\n"), Some(3000 * 1024));
    }

    #[test]
    fn a_tree_is_summed_whatever_the_process_names() {
        let dir = tempfile::tempdir().unwrap();
        let process = |pid: i32, name: &str, parent: i32, group: i32, ticks: u64, kib: u64, children: &str| {
            let at = dir.path().join(pid.to_string());
            fs::create_dir_all(at.join(format!("task/{pid}"))).unwrap();
            let stat = format!("{pid} ({name}) S {parent} {group} 1 0 -1 0 0 0 0 0 {ticks} 1 2 3 20 0 1 0 9 9 9");
            fs::write(at.join("stat"), stat).unwrap();
            fs::write(at.join("status"), format!("Name:\tx\nRssAnon:\t{kib} kB\nRssFile:\t77 kB\nRssShmem:\t1 kB\n"))
                .unwrap();
            fs::write(at.join(format!("task/{pid}/children")), children).unwrap();
        };
        process(10, "a b) S 9", 1, 10, 4, 100, "11 12 ");
        process(11, "sh", 10, 10, 14, 10, "");
        process(12, "left", 10, 12, 94, 1000, "");
        process(13, "orphan", 1, 10, 0, 1, "");
        process(14, "stranger", 1, 14, 5000, 5000, "");
        let tree = usage(dir.path(), 10, SandboxTier::Namespaces).unwrap();
        assert_eq!((tree.processes, tree.cpu_micros, tree.memory_bytes), (3, 1_300_000, 1113 * 1024));
        let group = usage(dir.path(), 10, SandboxTier::Filters).unwrap();
        assert_eq!((group.processes, group.memory_bytes), (4, 1115 * 1024));
        assert_eq!(usage(dir.path(), 99, SandboxTier::Namespaces), None);
        // The same on a kernel that does not list children.
        (10..15).for_each(|pid| fs::remove_file(dir.path().join(format!("{pid}/task/{pid}/children"))).unwrap());
        assert_eq!(usage(dir.path(), 10, SandboxTier::Namespaces), Some(tree));
        assert_eq!(usage(dir.path(), 10, SandboxTier::Filters), Some(group));
    }
}
