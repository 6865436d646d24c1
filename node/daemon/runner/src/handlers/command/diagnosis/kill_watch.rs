//! Finds out whether a kill for memory has hit a command that has no control group. The system only counts its kills, and
//! bash says nothing about a killed program in the middle of a pipeline, which then succeeds with a part of its output.
//!
//! Each kill is compared with the processes of the command that have ended at that time. For example, four commands run
//! while the count goes from 6 to 7:
//!
//! | command | its processes | finding |
//! |---|---|---|
//! | `xz -9` | none has ended | [`Spared`](KillFinding::Spared) |
//! | `make` | some have ended, and nobody has seen how | [`Possible`](KillFinding::Possible) |
//! | `sort \| uniq` | the same, and half of its memory has gone with them | [`Likely`](KillFinding::Likely) |
//! | `tail \| wc` | SIGKILL has ended `tail` | [`Likely`](KillFinding::Likely) |
//!
//! The last one explains kill 7, which lowers the two findings above it by one step.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Mutex;

use rc_node_base::locks::locked;
use rc_node_handler::TaskContext;
use rc_node_sandbox::{ProcessEnds, VICTIM_BYTES_MIN};
use rc_scheduler::RerunCause;

use super::memory::SystemKills;

/// A lower peak is no sign of a kill. Small programs that live between two measurements reach it with their mapped files.
const PEAK_BYTES_MIN: u64 = 64 << 20;

/// The kills whose victim a command of this node has seen, by their numbers in the system's count.
static EXPLAINED: Mutex<BTreeSet<u64>> = Mutex::new(BTreeSet::new());

/// Whether the system has killed a process of a command for memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum KillFinding {
    /// The system does not count its kills.
    #[default]
    Uncounted,
    Spared,
    /// One of its processes has ended at the time of a kill, but another command has seen the victim.
    Explained,
    /// One of its processes has ended at the time of a kill.
    Possible,
    /// There is also a sign that this process was the victim.
    Likely,
    /// Its control group says so.
    Certain,
}

impl KillFinding {
    /// The finding from the count of a control group.
    pub(crate) const fn of_group(has_lost_process: bool) -> Self {
        if has_lost_process { Self::Certain } else { Self::Spared }
    }

    /// Takes a second doubt about a large command for a sign: the same kill may go unseen in every run.
    pub(crate) fn with_earlier_attempts(self, ctx: &TaskContext) -> Self {
        let is_large = || ctx.usage().memory_bytes_max >= Some(PEAK_BYTES_MIN);
        if self == Self::Possible && is_testing_kill(ctx) && is_large() { Self::Likely } else { self }
    }

    /// Whether the work of the command does not count.
    #[cfg(unix)]
    pub(crate) fn discards_run(self, does_doubt_count: bool) -> bool {
        self >= Self::Likely || self == Self::Possible && does_doubt_count
    }

    /// The finding if another command has seen the victim. A sign still counts a little, because that command may have
    /// sent the SIGKILL itself.
    const fn lowered(self) -> Self {
        if matches!(self, Self::Likely) { Self::Possible } else { Self::Explained }
    }
}

/// Whether a kill may have hit an earlier attempt of a command that may run again on suspicion.
pub(crate) fn is_testing_kill(ctx: &TaskContext) -> bool {
    let reruns = &ctx.settings().reruns;
    reruns.may_have_lacked_memory && reruns.permits_here(RerunCause::SuspectedKill)
}

/// One measurement of a command.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CommandSize {
    pub(crate) processes: u32,
    pub(crate) bytes: u64,
    /// The most that one of these processes has had.
    pub(crate) process_peak_bytes: u64,
}

/// The measurements of one command, as far as they concern kills.
#[derive(Debug)]
pub(crate) struct KillWatch {
    /// The system's count at the last two measurements, because a killed process takes a moment to go.
    counts: [SystemKills; 2],
    explained: &'static Mutex<BTreeSet<u64>>,
    /// The kills that may have hit the command, by their numbers.
    suspects: BTreeMap<u64, KillFinding>,
    /// The kills at whose time SIGKILL has ended one of its processes.
    matched: Vec<u64>,
    /// SIGKILL has ended one of its processes while the system killed none, so the command sends that signal itself.
    has_own_kills: bool,
    bytes: u64,
    /// The most that the measured processes have had.
    bytes_max: u64,
    /// The last look has not measured.
    is_outdated: bool,
    /// The system has killed a process after a look that has not measured.
    has_missed_kill: bool,
    /// The kill of a command's only process shows in its exit code.
    has_had_children: bool,
}

impl KillWatch {
    /// `count` is from before the start of the command.
    pub(crate) fn new(count: SystemKills) -> Self {
        Self {
            counts: [count; 2],
            explained: &EXPLAINED,
            suspects: BTreeMap::new(),
            matched: Vec::new(),
            has_own_kills: false,
            bytes: 0,
            bytes_max: 0,
            is_outdated: false,
            has_missed_kill: false,
            has_had_children: false,
        }
    }

    /// Notes a measurement. `count` was read after it.
    pub(crate) fn measured(&mut self, count: SystemKills, size: CommandSize, ends: ProcessEnds) {
        let CommandSize { processes, bytes, process_peak_bytes } = size;
        self.has_had_children |= processes > 1;
        if ends.has_any {
            let has_fallen = self.bytes >= VICTIM_BYTES_MIN && bytes + ends.unkilled_bytes <= self.bytes / 2;
            let finding = if has_fallen && self.has_had_children { KillFinding::Likely } else { KillFinding::Possible };
            self.suspect(self.recent_kills(count), finding);
        }
        if ends.has_killed {
            self.note_sigkill(count);
        }

        self.has_missed_kill |= std::mem::take(&mut self.is_outdated) && count != self.counts[1];
        self.counts = [self.counts[1], count];
        self.bytes = bytes;
        self.bytes_max = self.bytes_max.max(bytes).max(process_peak_bytes);
    }

    /// Notes a look that has not measured.
    pub(crate) const fn looked(&mut self) {
        self.is_outdated = true;
    }

    /// Notes the end of a command that has had `peak_bytes` at most.
    pub(crate) fn ended(&mut self, count: SystemKills, peak_bytes: u64, mut ends: ProcessEnds) {
        // The sandbox kills the processes that are left, so a last SIGKILL does not show that the command sends any.
        ends.has_killed &= !self.recent_kills(count).is_empty();

        if peak_bytes >= PEAK_BYTES_MIN && peak_bytes > self.bytes_max {
            // A process may have grown and died between two measurements.
            if self.has_had_children && self.has_missed_kill && peak_bytes > 2 * self.bytes_max {
                self.suspects.values_mut().for_each(|finding| *finding = KillFinding::Likely);
            }
            self.bytes = peak_bytes;
        }
        self.measured(count, CommandSize::default(), ends);
    }

    /// The finding at this count; `None` until two measurements have followed the last kill.
    pub(crate) fn settled_finding(&self, count: SystemKills) -> Option<KillFinding> {
        self.recent_kills(count).is_empty().then(|| self.finding())
    }

    pub(crate) fn finding(&self) -> KillFinding {
        if self.counts[0].number().is_none() {
            return KillFinding::Uncounted;
        }
        if !self.matched.is_empty() && !self.has_own_kills {
            return KillFinding::Likely;
        }

        let explained = locked(self.explained);
        let findings = self.suspects.iter().map(|(kill, finding)| {
            // The command sends SIGKILL itself, so the loss of such a process is no sign.
            let finding = if self.matched.contains(kill) { KillFinding::Possible } else { *finding };
            if explained.contains(kill) { finding.lowered() } else { finding }
        });
        findings.max().unwrap_or(KillFinding::Spared)
    }

    /// The numbers of the kills whose victims may have gone since the last measurement.
    fn recent_kills(&self, count: SystemKills) -> RangeInclusive<u64> {
        let before = self.counts[0].number().unwrap_or(0);
        before + 1..=count.number().unwrap_or(0)
    }

    fn suspect(&mut self, kills: RangeInclusive<u64>, finding: KillFinding) {
        for kill in kills {
            let earlier = self.suspects.entry(kill).or_insert(finding);
            *earlier = finding.max(*earlier);
        }
    }

    fn note_sigkill(&mut self, count: SystemKills) {
        let kills = self.recent_kills(count);
        self.has_own_kills |= kills.is_empty();
        self.matched.extend(kills.clone());

        let mut explained = locked(self.explained);
        if self.has_own_kills {
            explained.retain(|kill| !self.matched.contains(kill));
        } else if kills.start() == kills.end() {
            // One victim cannot explain several kills.
            explained.extend(kills);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::KillFinding::{Explained, Likely, Possible, Spared, Uncounted};
    use super::*;

    const MIB: u64 = 1 << 20;
    const NONE: ProcessEnds = ProcessEnds::NONE;
    const UNKNOWN: ProcessEnds = ProcessEnds::UNKNOWN;
    const KILLED: ProcessEnds = ProcessEnds::KILLED;
    const EXITED: ProcessEnds = {
        let mut ends = UNKNOWN;
        ends.unkilled_bytes = 88 * MIB;
        ends
    };

    /// The system's count, the memory in MiB, and the ends.
    type Measurement = (u64, u64, ProcessEnds);

    /// Watches the commands of one node.
    struct Node(&'static Mutex<BTreeSet<u64>>);

    impl Node {
        fn new() -> Self {
            Self(Box::leak(Box::default()))
        }

        /// A pipeline that had 90 MiB before any kill, and 200 MiB for a moment.
        fn pipeline(&self, measurements: &[Measurement]) -> KillWatch {
            let mut watch = KillWatch { explained: self.0, ..KillWatch::new(SystemKills::of(0)) };
            for (count, mib, ends) in [(0, 90, NONE)].iter().chain(measurements) {
                watch.looked();
                let size = CommandSize { processes: 3, bytes: mib * MIB, process_peak_bytes: 200 * MIB };
                watch.measured(SystemKills::of(*count), size, *ends);
            }
            watch
        }
    }

    #[test]
    fn only_a_process_that_ends_at_the_time_of_a_kill_may_be_its_victim() {
        let cases: [(&[Measurement], _); 12] = [
            (&[(0, 3, KILLED)], Spared),
            (&[(1, 3, NONE), (1, 3, NONE)], Spared),
            (&[(1, 90, NONE), (1, 90, NONE), (1, 3, KILLED)], Spared),
            (&[(1, 80, UNKNOWN)], Possible),
            (&[(1, 2, EXITED)], Possible),
            (&[(1, 3, UNKNOWN)], Likely),
            (&[(1, 80, NONE), (1, 3, UNKNOWN)], Likely),
            (&[(1, 3, UNKNOWN), (1, 3, UNKNOWN)], Likely),
            (&[(1, 80, KILLED)], Likely),
            (&[(0, 90, KILLED), (1, 90, KILLED)], Possible),
            (&[(0, 90, KILLED), (1, 3, KILLED)], Possible),
            (&[(1, 90, KILLED), (1, 90, NONE), (1, 90, KILLED)], Possible),
        ];
        for (measurements, expected) in cases {
            assert_eq!(Node::new().pipeline(measurements).finding(), expected, "{measurements:?}");
        }
        assert_eq!(KillWatch::new(SystemKills::UNCOUNTED).finding(), Uncounted);
    }

    #[test]
    fn the_end_of_a_command_is_judged_by_its_peak() {
        let earlier_kill = [(1, 90, UNKNOWN), (1, 90, NONE)];
        let cases: [(&[Measurement], _, _, _); 7] = [
            (&[], 90, UNKNOWN, Likely),
            (&[], 200, EXITED, Possible),
            (&[(0, 1, UNKNOWN)], 200, UNKNOWN, Possible),
            (&[], 900, EXITED, Likely),
            (&earlier_kill, 200, UNKNOWN, Possible),
            (&earlier_kill, 900, UNKNOWN, Likely),
            (&[(1, 80, KILLED), (1, 80, NONE)], 200, KILLED, Likely),
        ];
        for (measurements, peak_mib, ends, expected) in cases {
            let mut watch = Node::new().pipeline(measurements);
            watch.ended(SystemKills::of(1), peak_mib * MIB, ends);
            assert_eq!(watch.finding(), expected, "{measurements:?} {peak_mib} {ends:?}");
        }
    }

    #[test]
    fn a_victim_explains_one_kill_for_the_other_commands() {
        for (count, expected) in [(1, [Explained, Possible, Likely]), (2, [Possible, Likely, Likely])] {
            let node = Node::new();
            let commands = [(count, 80, UNKNOWN), (count, 3, UNKNOWN), (count, 80, KILLED)];
            let watches = commands.map(|measurement| node.pipeline(&[measurement]));
            assert_eq!(watches.each_ref().map(KillWatch::finding), expected, "{count}");
        }
    }
}
