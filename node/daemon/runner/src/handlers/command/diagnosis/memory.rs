//! Recognises a command for which the device had too little memory. Linux tells an ordinary user how many processes it
//! has killed for that reason in a control group, but not which.

use rc_node_base::locks::locked;
use rc_node_sandbox::VICTIM_BYTES_MIN;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Seek};
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Mutex};
use std::time::{Duration, Instant};

/// The number of processes that the system has killed for lack of memory; `None` where it does not say, as on Android.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SystemKills(Option<u64>);

impl SystemKills {
    /// The number within the last moments: reading it for each command would slow down short ones.
    pub(crate) fn now() -> Self {
        static LAST: Mutex<Option<(Instant, SystemKills)>> = Mutex::new(None);
        let mut last = locked(&LAST);
        last.take_if(|(read, _)| read.elapsed() > Duration::from_millis(100));
        last.get_or_insert_with(|| (Instant::now(), Self::read())).1
    }

    /// Whether the system has killed a process since; `None` if it does not say. Reads the number only if that `matters`.
    pub(crate) fn has_grown(self, matters: bool) -> Option<bool> {
        self.0.map(|_| matters && Self::read() != self)
    }

    fn read() -> Self {
        static COUNTERS: LazyLock<Option<Mutex<File>>> =
            LazyLock::new(|| File::open(counters_below(Path::new("/"))?).ok().map(Mutex::new));
        Self(COUNTERS.as_ref().and_then(|file| kills_in(&mut locked(file))))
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

/// For a command without a control group: notices when it loses a process or half of its memory at the moment of a kill.
/// Bash says nothing about a killed program in the middle of a pipeline, which then succeeds with a part of its output.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KillWatch {
    /// At the last two looks, because a killed process takes a moment to go.
    kills: [SystemKills; 2],
    bytes: u64,
    /// The most that was measured.
    bytes_max: u64,
    /// The last look has not measured.
    is_outdated: bool,
    /// There was a kill at such a time.
    has_missed_kill: bool,
    /// The kill of a command's only process shows in its exit code.
    has_had_children: bool,
    /// The command has probably lost a process.
    pub(crate) was_hit: bool,
}

impl Default for KillWatch {
    fn default() -> Self {
        // A kill may come before the first measurement.
        Self {
            kills: [SystemKills::now(); 2],
            bytes: 0,
            bytes_max: 0,
            is_outdated: false,
            has_missed_kill: false,
            has_had_children: false,
            was_hit: false,
        }
    }
}

impl KillWatch {
    /// Notes the processes and the memory that the command has now.
    pub(crate) fn measured(&mut self, processes: u32, bytes: u64, has_seen_kill: bool) {
        let kills = SystemKills::read();
        self.has_had_children |= processes > 1;
        self.was_hit |= has_seen_kill && kills != self.kills[0];
        self.note(bytes, kills);
    }

    /// Notes a look that has found no further kill, and has not measured.
    pub(crate) const fn looked(&mut self) {
        self.kills[0] = self.kills[1];
        self.is_outdated = true;
    }

    /// Notes the end of a command that has had this much at most.
    pub(crate) fn ended(&mut self, peak_bytes: u64) {
        if peak_bytes >= VICTIM_BYTES_MIN {
            // A process may have grown and died between two measurements.
            self.was_hit |= self.has_had_children && self.has_missed_kill && peak_bytes > 2 * self.bytes_max;
            self.bytes = peak_bytes;
            self.note(0, SystemKills::read());
        }
    }

    fn note(&mut self, bytes: u64, kills: SystemKills) {
        let has_fallen = self.bytes >= VICTIM_BYTES_MIN && bytes <= self.bytes / 2;
        self.was_hit |= self.has_had_children && has_fallen && kills != self.kills[0];
        self.has_missed_kill |= std::mem::take(&mut self.is_outdated) && kills != self.kills[1];

        self.kills = [self.kills[1], kills];
        self.bytes = bytes;
        self.bytes_max = self.bytes_max.max(bytes);
    }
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

    #[test]
    fn a_silent_kill_shows_as_memory_that_falls_at_that_moment() {
        let was_hit = |samples: &[(u64, u64)]| {
            let mut watch =
                KillWatch { kills: [SystemKills(Some(0)); 2], has_had_children: true, ..KillWatch::default() };
            samples.iter().for_each(|(mib, kills)| watch.note(mib << 20, SystemKills(Some(*kills))));
            watch.was_hit
        };
        assert!(was_hit(&[(90, 0), (3, 1)]) && was_hit(&[(90, 0), (80, 1), (3, 1)]));
        assert!(!was_hit(&[(90, 0), (3, 0)]) && !was_hit(&[(90, 1), (90, 1), (90, 1), (0, 1)]));
    }

    #[test]
    fn a_victim_that_was_never_measured_shows_in_the_peak() {
        let was_hit = |peak_mib: u64| {
            let earlier = SystemKills(Some(u64::MAX));
            let kills = SystemKills::read();
            let mut watch = KillWatch { kills: [earlier; 2], has_had_children: true, ..KillWatch::default() };
            watch.note(20 << 20, earlier);
            watch.looked();
            (0..3).for_each(|_| watch.note(20 << 20, kills));
            watch.ended(peak_mib << 20);
            watch.was_hit
        };
        assert!(was_hit(900) && !was_hit(25));
    }
}
