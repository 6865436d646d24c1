//! Start-time fair queueing among submitters of the same priority: each has a clock that advances by the duration of
//! its tasks, and the one furthest behind goes first. A submitter that was idle starts at the present.

use super::SubmitterShare;
use crate::time::TimeSpan;
use alloc::collections::BTreeMap;

/// Cost of a task whose type has never run, and minimum cost of any: starting a task is work, too.
const LEAST: TimeSpan = TimeSpan::from_ms(1);
/// Most submitters remembered whose clocks are ahead of the present; beyond that, the one least ahead is forgotten.
const AHEAD_MAX: usize = 4_096;

/// The clocks.
#[derive(Clone, Debug, Default)]
pub(super) struct FairShareClocks {
    /// The clock of the last submitter served, before its turn.
    present: u64,
    /// The submitters ahead of the present.
    ahead: BTreeMap<SubmitterShare, u64>,
}

impl FairShareClocks {
    /// A submitter's clock; the lowest goes first.
    pub(super) fn of(&self, share: SubmitterShare) -> u64 {
        self.ahead.get(&share).map_or(self.present, |at| self.present.max(*at))
    }

    /// Charges a submitter for a task.
    pub(super) fn serve(&mut self, share: SubmitterShare, takes: TimeSpan) {
        let start = self.of(share);
        self.present = self.present.max(start);
        self.ahead.insert(share, start.saturating_add(takes.0.max(LEAST.0)));
        if self.ahead.len() > AHEAD_MAX {
            let present = self.present;
            self.ahead.retain(|_, at| *at > present);
            if self.ahead.len() > AHEAD_MAX
                && let Some(least) = self.ahead.iter().min_by_key(|(_, at)| **at).map(|(share, _)| *share)
            {
                self.ahead.remove(&least);
            }
        }
    }
}
