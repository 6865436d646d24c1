//! Decides when the next command of `map` may start.

use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::Instant;

/// The default for commands under way is within these bounds.
pub const JOBS_MIN: usize = 4;
/// See [`JOBS_MIN`].
pub const JOBS_MAX: usize = 256;
/// For short commands, the round trip to a device takes longer than the work, so the usual number of commands would
/// leave devices idle. A reserve is added to that number: one command for each command that has ended within this time.
const RESERVE_TIME: Duration = Duration::from_millis(400);

/// The limits on commands under way.
pub struct InFlightLimits {
    /// `--jobs`.
    chosen: Option<usize>,
    /// The number that keeps all devices busy with long commands.
    pub usual: usize,
    /// The total length of the files of the commands under way.
    pub bytes: u64,
    /// The limit on `bytes`.
    pub bytes_max: u64,
    /// The times at which commands have ended within the last [`RESERVE_TIME`].
    ends: VecDeque<Instant>,
    /// Commands are being started until the whole reserve is under way. Then this becomes `false`, and none start until
    /// less than half of the reserve is still under way.
    is_filling: bool,
}

impl InFlightLimits {
    /// `chosen` is the value of `--jobs`.
    pub fn new(chosen: Option<usize>, bytes_max: u64) -> Self {
        Self { chosen, usual: JOBS_MIN, bytes: 0, bytes_max, ends: VecDeque::new(), is_filling: true }
    }

    /// Whether one more command, whose files have this length, may start now; if so, counts its files as under way.
    /// The answer is always yes if no other command is under way.
    pub fn admits(&mut self, under_way: usize, bytes: u64) -> bool {
        while self.ends.front().is_some_and(|end| end.elapsed() > RESERVE_TIME) {
            self.ends.pop_front();
        }

        // The last end alone says nothing about the pace.
        let reserve = self.ends.len().saturating_sub(1).min(JOBS_MAX.saturating_sub(self.usual));
        // The reserve is refilled only when half of it is used, so that the new tasks share a request and a disk sync.
        let default_limit = self.usual + if self.is_filling { reserve } else { reserve / 2 };
        self.is_filling = under_way < self.chosen.unwrap_or(default_limit);

        let admits = under_way == 0 || (self.is_filling && self.bytes.saturating_add(bytes) <= self.bytes_max);
        if admits {
            self.bytes += bytes;
        }
        admits
    }

    /// A command whose files have this length has ended.
    pub fn note_end(&mut self, bytes: u64) {
        self.bytes -= bytes;
        self.ends.push_back(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ends one command after each pause. Returns the most commands under way, and the most that started together.
    async fn run(chosen: Option<usize>, pause: Duration) -> (usize, usize) {
        let mut limits = InFlightLimits::new(chosen, u64::MAX);
        let mut under_way = 0;
        let mut most = (0, 0);
        for round in 0..500 {
            let before = under_way;
            while limits.admits(under_way, 1) {
                under_way += 1;
            }
            assert!(under_way >= chosen.unwrap_or(JOBS_MIN), "a device could be idle");
            most = (most.0.max(under_way), most.1.max(if round == 0 { 0 } else { under_way - before }));
            tokio::time::advance(pause).await;
            limits.note_end(1);
            under_way -= 1;
        }
        most
    }

    #[tokio::test(start_paused = true)]
    async fn only_short_commands_start_in_groups() {
        assert_eq!(run(None, Duration::from_secs(1)).await, (JOBS_MIN, 1));
        assert_eq!(run(Some(7), Duration::from_millis(2)).await, (7, 1));
        let (under_way, together) = run(None, RESERVE_TIME / 100).await;
        assert!((100..110).contains(&under_way) && together >= 50, "{under_way} {together}");
        assert_eq!(run(None, Duration::ZERO).await.0, JOBS_MAX);
    }
}
