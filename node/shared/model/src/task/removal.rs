//! The fact that the files of a task were removed (rule 31k), and the answers that say so.

use crate::api::ResultView;
use crate::problem::{ApiProblem, ErrorCode};
use crate::reasons::{CodedReason, ReasonKind};
use crate::reports::TaskReport;
use rc_scheduler::{Fact, FactRecord};
use std::fmt::Display;

/// The kind of the fact; the scheduler does not interpret it (rule 6a).
const REMOVAL_KIND: u8 = 128;

/// The fact that removes the files of a task that has ended in this round. It has no writer, so that all devices write
/// the same bytes.
pub fn removal_fact(round: u32) -> Fact {
    Fact::Unknown { kind: REMOVAL_KIND, body: round.to_be_bytes().as_slice().into() }
}

/// The round whose files a fact removes.
pub fn removed_round(fact: &Fact) -> Option<u32> {
    let Fact::Unknown { kind: REMOVAL_KIND, body } = fact else { return None };
    body.first_chunk().copied().map(u32::from_be_bytes)
}

/// Whether the files of a task were removed. A removal does not apply to a later round, which a device may have begun
/// without knowing of it.
pub fn is_removed(record: &FactRecord) -> bool {
    record.facts().filter_map(removed_round).any(|round| {
        let state = record.resolve();
        round == state.round && state.is_reportable()
    })
}

/// Whether the `cause` of a task says that its files were removed.
pub fn says_removed(cause: Option<&CodedReason>) -> bool {
    cause.is_some_and(|cause| *cause.kind() == ReasonKind::FilesRemoved)
}

impl TaskReport {
    /// Whether the task's files were removed.
    #[doc(hidden)]
    #[must_use]
    pub fn are_files_removed(&self) -> bool {
        says_removed(self.cause.as_ref())
    }
}

impl ResultView {
    /// Whether the task's files were removed.
    #[must_use]
    pub fn are_files_removed(&self) -> bool {
        says_removed(self.cause.as_ref())
    }
}

/// The error for a request that needs the removed files of a task.
pub fn files_removed(task: impl Display) -> ApiProblem {
    let detail = "`rc-node rm` has removed the inputs, the files, and any long result or output";
    let problem = ApiProblem::new(ErrorCode::BlobMissing, detail)
        .hint("submit the task again; if it had an idempotency key, use a new one");
    ApiProblem { title: format!("the files of task {task} were removed").into(), ..problem }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rc_scheduler::{CommittedFact, DeviceId, Epoch, Incarnation, ReopenedFact, SettledFact, TaskVerdict, wire};

    const BY: DeviceId = DeviceId([1; 16]);

    fn end(round: u32) -> [Fact; 2] {
        let verdict = TaskVerdict::Cancelled;
        [
            Fact::Settled(SettledFact { round, term: 1, by: BY, by_inc: Incarnation::default(), verdict }),
            Fact::Committed(CommittedFact { round, term: 1, by: BY, disks: 2 }),
        ]
    }

    /// Other versions store these bytes and pass them on.
    #[test]
    fn the_bytes_of_the_fact_never_change() {
        let (kind, body) = wire::encode_fact(&removal_fact(258));
        assert_eq!((kind, &body[..]), (128, &[0, 0, 1, 2][..]));
        assert_eq!(removed_round(&Fact::Unknown { kind: 128, body: [1].as_slice().into() }), None);
    }

    #[test]
    fn a_removal_applies_to_the_end_of_its_round_only() {
        let mut record = FactRecord::from_facts([removal_fact(0)]);
        let mut after = |facts: &[Fact]| {
            facts.iter().for_each(|fact| _ = record.merge(fact.clone()));
            is_removed(&record)
        };
        assert!(!after(&[]), "the end is not known yet");
        assert!(after(&end(0)));
        assert!(!after(&[Fact::Reopened(ReopenedFact { round: 1, by: BY, settled_term: 1, epoch: Epoch(0) })]));
        assert!(!after(&end(1)), "the retry has files of its own");
        assert!(after(&[removal_fact(1)]));
    }
}
