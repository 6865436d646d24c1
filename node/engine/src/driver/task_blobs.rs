//! Reads from the record of a task which blobs it needs, for the store. The answer depends on the facts alone, not on
//! the order in which they arrived.

use rc_node_base::text::mentions;
use rc_node_model::conventions::blobs_read;
use rc_node_model::removal::is_removed;
use rc_node_store::blobs::{BlobService, BodyBlobs, TaskBlobs, TaskStage};
use rc_scheduler::{Fact, FactRecord, LeaseEnd, SchedulerView, TaskId, TaskSpec, wire};

/// Whether a fact may name a blob. Almost none does, and this is much faster than finding out.
fn may_name_blobs(fact: &Fact) -> bool {
    match fact {
        Fact::Submitted(submitted) => {
            let in_payload = |word: &[u8]| mentions(&submitted.payload, word);
            mentions(&submitted.spec, b"blob")
                || in_payload(b"blob\"")
                || in_payload(b"module\"")
                || in_payload(b"archive")
        }
        Fact::Closed(closed) => {
            matches!(&closed.close, LeaseEnd::Finished(outcome) if BodyBlobs::may_be_in(&outcome.body))
        }
        Fact::DepDone(done) => BodyBlobs::may_be_in(&done.values),
        Fact::Leased(_) | Fact::CancelAsked(_) | Fact::Reopened(_) | Fact::Settled(_) => false,
        Fact::Committed(_) | Fact::Unknown { .. } => false,
    }
}

/// An end that is not committed may yet give way to another attempt.
fn stage_of(record: &FactRecord) -> TaskStage {
    match record.resolve().is_reportable() {
        false => TaskStage::Open,
        true if is_removed(record) => TaskStage::Removed,
        true => TaskStage::Ended,
    }
}

/// The blobs of a task.
pub(crate) fn of_record(record: &FactRecord, spec: Option<&TaskSpec>) -> TaskBlobs {
    let submitted = spec.zip(record.resolve().submitted);
    let read = submitted.map(|(spec, submitted)| blobs_read(&spec.task_type, &submitted.payload)).unwrap_or_default();
    TaskBlobs::new(stage_of(record), spec, read, record.facts())
}

/// The blobs of a task whose facts were read from the disk, if it has any.
pub(crate) fn of_stored(facts: &[Fact]) -> Option<TaskBlobs> {
    let record = facts.iter().any(may_name_blobs).then(|| FactRecord::from_facts(facts.iter().cloned()))?;
    let spec = record.resolve().submitted.and_then(|submitted| wire::decode_spec(&submitted.spec).ok());
    Some(of_record(&record, spec.as_ref())).filter(|blobs| !blobs.is_empty())
}

/// Tells the store about a fact that is about to be stored.
pub(super) fn note(blobs: &BlobService, task: TaskId, fact: &Fact, view: SchedulerView<'_>) {
    if (may_name_blobs(fact) || blobs.has_blobs_of(task))
        && let Some(record) = view.record(task)
    {
        blobs.refer(task, of_record(record, view.spec(task)));
    }
}
