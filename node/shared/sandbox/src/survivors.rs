//! Finds and kills processes of a task that left its process group, on devices without namespaces or control groups.
//!
//! A signal to the group misses a child that calls `setsid`; a daemon is not even a descendant any more. `/proc` finds
//! the first kind by their ancestors while those live. The others are found by a tag: a number unique to the program,
//! stored in a resource limit that has no effect here (`RLIMIT_RTTIME`) and that all descendants inherit. Systems
//! without that limit only have the task's environment variables. A process escapes only if it lowers the limit and
//! clears its environment.

use rc_node_base::system::processes::pids;
use std::collections::BTreeSet;
use std::fs;
use std::io::Read;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};

use rustix::process::{Pid, Signal, kill_process};

/// Bytes of a process's environment that are searched. The task's variables come first in it.
const ENVIRON_BYTES_MAX: u64 = 16 * 1024;

/// Assigns a tag to each program: a part that identifies the launcher, also after a restart, and a counter. Fits into
/// the limits of every system.
#[derive(Debug)]
pub(super) struct ProcessTags {
    own: u32,
    next: AtomicU32,
}

/// This bit is set in every tag, and no higher one.
const TAG_BIT: u32 = 1 << 30;
/// Number of bits that count programs.
const COUNTER_BITS: u32 = 13;

impl ProcessTags {
    /// The tags of the launcher that `key` identifies.
    pub(super) fn of(key: &[u8]) -> Self {
        let hash = blake3::hash(key);
        let [a, b, c, d, ..] = *hash.as_bytes();
        let own = TAG_BIT | (u32::from_le_bytes([a, b, c, d]) & (TAG_BIT - 1)) >> COUNTER_BITS << COUNTER_BITS;
        Self { own, next: AtomicU32::new(0) }
    }

    /// The tag for the next program.
    pub(super) fn next(&self) -> u32 {
        self.own | (self.next.fetch_add(1, Ordering::Relaxed) & ((1 << COUNTER_BITS) - 1))
    }

    /// Whether a tag belongs to this launcher.
    fn has(&self, tag: u32) -> bool {
        tag >> COUNTER_BITS == self.own >> COUNTER_BITS
    }

    /// Kills all processes with one of these tags. Used at the start, for what an earlier run of the node left.
    pub(super) fn sweep(&self, proc: &Path) {
        kill_again(|| tagged(proc, |tag| self.has(tag)));
    }
}

/// All processes whose tag matches.
fn tagged(proc: &Path, which: impl Fn(u32) -> bool) -> BTreeSet<i32> {
    let tag = |pid: i32| -> Option<u32> {
        let limits = fs::read_to_string(proc.join(pid.to_string()).join("limits")).ok()?;
        // Columns: name, soft limit, hard limit, unit.
        let row = limits.lines().find_map(|line| line.strip_prefix("Max realtime timeout"))?;
        row.split_whitespace().nth(1)?.parse().ok()
    };
    pids(proc).filter(|pid| tag(*pid).is_some_and(&which)).collect()
}

/// All processes whose environment contains every one of `marks` (`NAME=value`). Empty without marks.
pub(super) fn marked(proc: &Path, marks: &[String]) -> BTreeSet<i32> {
    if marks.is_empty() {
        return BTreeSet::new();
    }
    let carries = |pid: &i32| {
        let mut environ = Vec::new();
        let Ok(file) = fs::File::open(proc.join(pid.to_string()).join("environ")) else {
            return false;
        };
        if file.take(ENVIRON_BYTES_MAX).read_to_end(&mut environ).is_err() {
            return false;
        }
        let has = |mark: &String| environ.split(|b| *b == 0).any(|entry| entry == mark.as_bytes());
        marks.iter().all(has)
    };
    pids(proc).filter(carries).collect()
}

/// The other processes with a program's tag or `marks`.
pub(super) fn find(proc: &Path, tag: Option<u32>, marks: &[String]) -> BTreeSet<i32> {
    let mut found = marked(proc, marks);
    found.extend(tag.map(|own| tagged(proc, |tag| tag == own)).unwrap_or_default());
    found.remove(&std::process::id().cast_signed());
    found
}

/// Kills the processes with a program's tag or `marks`, and those in `more`. Repeats the search, because they may fork
/// meanwhile.
pub(super) fn kill(proc: &Path, tag: Option<u32>, marks: &[String], more: &BTreeSet<i32>) {
    let mut more = more.clone();
    kill_again(|| {
        let mut targets = std::mem::take(&mut more);
        targets.extend(find(proc, tag, marks));
        targets
    });
}

fn kill_again(mut find: impl FnMut() -> BTreeSet<i32>) {
    /// A process may fork between the search and its death; the next round finds the child.
    const ROUNDS_MAX: usize = 8;
    let me = std::process::id();
    for _ in 0..ROUNDS_MAX {
        let targets = find();
        if targets.is_empty() {
            return;
        }
        for pid in targets {
            if let Some(pid) = Pid::from_raw(pid).filter(|pid| u32::try_from(pid.as_raw_nonzero().get()) != Ok(me)) {
                // It may have ended already.
                let _ = kill_process(pid, Signal::KILL);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_is_read_from_its_own_column_only() {
        let dir = tempfile::tempdir().unwrap();
        let process = |pid: &str, realtime: &str| {
            fs::create_dir_all(dir.path().join(pid)).unwrap();
            let text = format!(
                "Limit                     Soft Limit           Hard Limit           Units     \n\
                 Max cpu time              1073741825           1073741825           seconds   \n{realtime}"
            );
            fs::write(dir.path().join(pid).join("limits"), text).unwrap();
        };
        process("10", "Max realtime timeout      1073741825           1073741825           us        \n");
        process("11", "Max realtime timeout      5                    1073741825           us        \n");
        process("12", "Max realtime timeout      1073741825           10737418250          us        \n");
        process("13", "Max realtime timeout      unlimited            unlimited            us        \n");
        process("14", "");
        process("self", "Max realtime timeout      1073741825           1073741825           us        \n");
        assert_eq!(tagged(dir.path(), |tag| tag == 1_073_741_825), [10, 11].into());
        let own = ProcessTags::of(b"own");
        let other = ProcessTags::of(b"other");
        let one = own.next();
        let two = own.next();
        assert!(one != two && (TAG_BIT..2 * TAG_BIT).contains(&one));
        assert!(own.has(one) && own.has(two) && !other.has(one) && ProcessTags::of(b"own").has(one));
        (0..1 << COUNTER_BITS).for_each(|_| assert!(own.has(own.next())));
        assert!(own.has(one) && !own.has(0) && !own.has(1_000_000), "limits set by others are not tags");
    }
}
