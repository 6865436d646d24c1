//! Reads how many processes Linux has killed for lack of memory. It tells an ordinary user that number for a control group,
//! but not which processes they were.

use rc_node_base::locks::locked;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Seek};
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Mutex};
use std::time::{Duration, Instant};

/// The number of processes that the system has killed for lack of memory; `None` where it does not say, as on Android.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SystemKills(Option<u64>);

/// The latest number, and when it was read.
static LATEST: Mutex<Option<(Instant, SystemKills)>> = Mutex::new(None);

impl SystemKills {
    #[cfg(test)]
    pub(super) const UNCOUNTED: Self = Self(None);

    #[cfg(test)]
    pub(super) const fn of(number: u64) -> Self {
        Self(Some(number))
    }

    /// The number within the last moments, which saves a read for most short commands.
    pub(crate) fn now() -> Self {
        let latest = *locked(&LATEST);
        match latest {
            Some((read_at, kills)) if read_at.elapsed() <= Duration::from_millis(100) => kills,
            _ => Self::read(),
        }
    }

    pub(crate) fn read() -> Self {
        static COUNTERS: LazyLock<Option<Mutex<File>>> =
            LazyLock::new(|| File::open(counters_below(Path::new("/"))?).ok().map(Mutex::new));
        let kills = Self(COUNTERS.as_ref().and_then(|file| kills_in(&mut locked(file))));
        *locked(&LATEST) = Some((Instant::now(), kills));
        kills
    }

    pub(super) const fn number(self) -> Option<u64> {
        self.0
    }

    /// Whether the system has killed a process since; `None` if it does not say. Reads the number only if that `matters`.
    pub(crate) fn has_grown(self, matters: bool) -> Option<bool> {
        self.0.map(|_| matters && Self::read() != self)
    }
}

/// Prefers the count of the node's control group, so that the kill of another program fails no command.
fn counters_below(root: &Path) -> Option<PathBuf> {
    let has_count = |path: &PathBuf| File::open(path).is_ok_and(|mut file| kills_in(&mut file).is_some());
    let groups = fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let in_group = |marker: &str, mount: &str, file: &str| {
        let (_, own) = groups.lines().find_map(|line| line.split_once(marker))?;
        // A node that makes groups for its tasks has moved into one beside them.
        let groups = Path::new(own).ancestors().skip(own.ends_with("-self").into());
        groups.map(|group| root.join(mount).join(group).join(file)).find(has_count)
    };

    in_group(":memory:/", "sys/fs/cgroup/memory", "memory.oom_control")
        .or_else(|| in_group("0::/", "sys/fs/cgroup", "memory.events"))
        .or_else(|| Some(root.join("proc/vmstat")).filter(has_count))
}

fn kills_in(counters: &mut File) -> Option<u64> {
    counters.rewind().ok()?;
    let mut lines = BufReader::new(counters).lines().map_while(Result::ok);
    lines.find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kills_are_counted_in_the_smallest_group_that_has_the_node() {
        let root = tempfile::tempdir().unwrap();
        for (file, text, expected) in [
            ("proc/self/cgroup", "4:memory:/old\n0::/user/node\n", None),
            ("proc/vmstat", "oom_kill 9\n", Some(9)),
            ("sys/fs/cgroup/user/memory.events", "oom 7\noom_kill 5\n", Some(5)),
            ("sys/fs/cgroup/user/node/memory.events", "oom_kill 2\n", Some(2)),
            ("sys/fs/cgroup/memory/old/memory.oom_control", "oom_kill_disable 0\noom_kill 1\n", Some(1)),
            ("sys/fs/cgroup/user/node/rc-node-1-self/memory.events", "oom_kill 0\n", Some(1)),
            ("proc/self/cgroup", "0::/user/node/rc-node-1-self\n", Some(2)),
        ] {
            let path = root.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
            let count = counters_below(root.path()).and_then(|path| kills_in(&mut File::open(path).unwrap()));
            assert_eq!(count, expected, "{file}");
        }
    }
}
