//! Reads from the record of a task which blobs it needs, for the store. The answer depends on the facts alone, not on
//! the order in which they arrived.

use rc_node_base::disks::disk_space::{COMMAND_LARGE_BYTES, COMMAND_SPARE_BYTES, LARGE_COMMAND_SPARE_BYTES};
use rc_node_base::text::mentions;
use rc_node_model::catalog::BATCH_PART_KEPT_AS;
use rc_node_model::catalog::{CatalogKind, LockKind, LockRecord};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::conventions::blobs_read;
use rc_node_model::task::guest_mark::marked_guest;
use rc_node_model::task::privacy::{is_private, may_have_private_command};
use rc_node_model::task::removal::is_removed;
use rc_node_store::blobs::{BlobRepository, BodyBlobs, TaskBlobs, TaskParties, TaskStage};
use rc_scheduler::catalog::ENTRY_TYPES;
use rc_scheduler::{BlobHash, DeviceId, Fact, FactRecord, LeaseEnd, SchedulerView, TaskId, TaskSpec, wire};

/// Whether a fact may name a blob. Almost no fact does, and this check is much faster than parsing the fact.
fn may_name_blobs(fact: &Fact) -> bool {
    match fact {
        Fact::Submitted(submitted) => {
            // These are the names, or parts of the names, of the fields that can refer to a blob.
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

/// A task counts as open until its end is committed, because another attempt may still replace that end.
fn stage_of(record: &FactRecord) -> TaskStage {
    if !record.resolve().is_reportable() {
        TaskStage::Open
    } else if is_removed(record) {
        TaskStage::Removed
    } else {
        TaskStage::Ended
    }
}

/// The blobs of a task.
pub fn of_record(me: DeviceId, record: &FactRecord, spec: Option<&TaskSpec>) -> TaskBlobs {
    let submitted = spec.zip(record.resolve().submitted);
    let read = submitted.map(|(spec, submitted)| blobs_read(&spec.task_type, &submitted.payload)).unwrap_or_default();
    let is_private = submitted.is_some_and(|(spec, submitted)| has_private_blobs(spec, &submitted.payload));
    let parties = TaskParties::of(record, spec.and_then(marked_guest));
    let blobs = TaskBlobs::new(me, stage_of(record), record, spec, read).with_parties(parties, is_private);

    match spec {
        // This system task stores a part of a large batch. Its first blob has the tasks of the part. The other blobs are
        // their inputs, which it only keeps for them ("borrows"), and so must not make public.
        Some(spec) if spec.task_type == BATCH_PART_KEPT_AS => {
            blobs.with_borrowed(spec.blobs.iter().skip(1).map(|blob| blob.hash))
        }
        // The first blob of a lock lists its packages. The others are the user's own files, such as programs.
        Some(spec) if spec.task_type == LockKind::TASK_TYPE => {
            let parties = TaskParties::of(record, LockRecord::guest_of(spec));
            blobs.with_parties(parties, true).with_public(spec.blobs.first().map(|blob| blob.hash))
        }
        _ => blobs,
    }
}

/// Whether a task is private, or is the service or schedule that stores a private command.
fn has_private_blobs(spec: &TaskSpec, payload: &[u8]) -> bool {
    is_private(spec) || (ENTRY_TYPES.contains(&spec.task_type.as_str()) && may_have_private_command(payload))
}

/// The blobs of a task whose facts were read from the disk, if it has any.
pub fn of_stored(me: DeviceId, facts: &[Fact]) -> Option<TaskBlobs> {
    if !facts.iter().any(may_name_blobs) {
        return None;
    }

    let record = FactRecord::from_facts(facts.iter().cloned());
    let spec = record.resolve().submitted.and_then(|submitted| wire::decode_spec(&submitted.spec).ok());
    Some(of_record(me, &record, spec.as_ref())).filter(|blobs| !blobs.is_empty())
}

/// The blobs that an open task reads although its specification does not list them, for the tasks that this device has
/// accepted. A submit copies only the listed blobs to a second disk.
pub fn unnamed_inputs(view: SchedulerView<'_>) -> Vec<(TaskId, BlobHash)> {
    let mut inputs = Vec::new();
    for task in view.tasks() {
        let (Some(record), Some(spec)) = (view.record(task), view.spec(task)) else { continue };
        let state = record.resolve();
        if let Some(submitted) = state.submitted
            && submitted.by == view.me()
            && !state.is_reportable()
        {
            let read = blobs_read(&spec.task_type, &submitted.payload).into_iter();
            let unnamed = read.filter(|hash| spec.all_blobs().all(|blob| blob.hash != *hash));
            inputs.extend(unnamed.map(|hash| (task, hash)));
        }
    }
    inputs
}

/// Tells the store about a fact that is about to be stored.
pub(crate) fn note(blobs: &BlobRepository, task: TaskId, fact: &Fact, view: SchedulerView<'_>) {
    if may_name_blobs(fact) || blobs.has_blobs_of(task) {
        update_references(blobs, task, view);
    }
}

/// Tells the store that a task has ended, as soon as the client is told. [`note`] would do so only when the commit is
/// stored, which may be too late: the client's next upload may need the space that this task's inputs take.
pub(crate) fn note_end(blobs: &BlobRepository, task: TaskId, view: SchedulerView<'_>) {
    if blobs.has_blobs_of(task) {
        update_references(blobs, task, view);
    }
}

fn update_references(blobs: &BlobRepository, task: TaskId, view: SchedulerView<'_>) {
    if let Some(record) = view.record(task) {
        blobs.refer(task, of_record(view.me(), record, view.spec(task)));
    }
}

/// The disk space that an attempt is likely to take: its blobs that are not here yet, and the copies of its files.
pub(crate) fn disk_needed(blobs: &BlobRepository, start: &rc_scheduler::StartAttempt) -> u64 {
    let files = CommandPayload::decode(&start.payload).files.read().unwrap_or_default();
    let absent = start.spec.all_blobs().filter(|blob| !blobs.is_whole(&blob.hash)).map(|blob| blob.bytes);
    // As in `make_work_room`, each file counts twice: once for its copy, and once for as much output.
    let in_work_dir = files.iter().filter_map(|file| file.bytes?.checked_mul(2));
    absent.chain(in_work_dir).fold(0, u64::saturating_add)
}

/// Evicts cached blobs to make room for the work directory of a command. Tries to free space for the copies of its
/// files and as much output, or else for the copies alone.
pub(crate) async fn make_work_room(blobs: &BlobRepository, task_type: &str, payload: &[u8]) {
    if task_type != CommandPayload::TASK_TYPE {
        return;
    }
    let Some(copies) = input_file_bytes(blobs, payload) else { return };

    for bytes in [copies.saturating_mul(2), copies] {
        let spare = if bytes > COMMAND_LARGE_BYTES { LARGE_COMMAND_SPARE_BYTES } else { COMMAND_SPARE_BYTES };
        let has_room = blobs.make_disk_room(bytes.saturating_add(spare)).await;
        if has_room {
            return;
        }
    }
}

/// The total length of the command's files that the store knows; `None` if it knows none.
fn input_file_bytes(blobs: &BlobRepository, payload: &[u8]) -> Option<u64> {
    let files = CommandPayload::decode(payload).files.read()?;
    files.iter().filter_map(|file| blobs.total_bytes(&file.blob.parse().ok()?)).reduce(u64::saturating_add)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rc_scheduler::{
        BlobHash, BlobRef, CommittedFact, DepDone, Epoch, Incarnation, ReopenedFact, SettledFact, Status,
        SubmittedFact, TaskVerdict,
    };

    const ME: DeviceId = DeviceId([1; 16]);

    fn submitted(payload: &str) -> Fact {
        let spec = wire::encode_spec(&TaskSpec { task_type: "command".into(), ..TaskSpec::idempotent() });
        let by_inc = Incarnation::default();
        let payload = payload.as_bytes().into();
        Fact::Submitted(SubmittedFact { by: ME, by_inc, number: 1, nonce: 1, wall_ms: 1, spec, payload })
    }

    #[test]
    fn a_task_is_open_until_the_end_of_its_last_round_is_committed_in_whatever_order_that_is_heard() {
        let by_inc = Incarnation::default();
        let verdict = TaskVerdict::Cancelled;
        let facts = [
            submitted(&serde_json::json!({ "stdin_blob": BlobHash([2; 32]) }).to_string()),
            Fact::Settled(SettledFact { round: 0, term: 1, by: ME, by_inc, verdict }),
            Fact::Committed(CommittedFact { round: 0, term: 1, by: ME, disks: 2 }),
            Fact::Reopened(ReopenedFact { round: 1, by: ME, settled_term: 1, epoch: Epoch(0) }),
        ];
        let of = |order: &[usize]| of_stored(ME, &order.iter().map(|at| facts[*at].clone()).collect::<Vec<_>>());
        let open = of(&[0]);
        let ended = of(&[0, 1, 2]);
        assert!(open.is_some() && ended.is_some() && open != ended);
        for order in [&[0, 1][..], &[2, 0], &[0, 1, 2, 3], &[3, 2, 1, 0]] {
            assert_eq!(of(order), open, "{order:?}");
        }
        assert_eq!(of(&[2, 1, 0]), ended);
    }

    #[test]
    fn a_task_needs_the_files_of_the_results_that_it_uses() {
        assert_eq!(of_stored(ME, &[submitted("{}")]), None);
        let blobs = vec![BlobRef { hash: BlobHash([2; 32]), bytes: 1 }];
        let made = BodyBlobs { made: blobs.clone(), ..BodyBlobs::default() };
        for body in [made, BodyBlobs { awaited: blobs, ..BodyBlobs::default() }] {
            let values = serde_json::to_vec(&body).unwrap().into();
            let done = Fact::DepDone(DepDone { dep: TaskId([3; 16]), by: ME, status: Status::Completed, values });
            let needed = of_stored(ME, &[submitted("{}"), done]).unwrap();
            assert_eq!(needed.hashes().collect::<Vec<_>>(), [BlobHash([2; 32])]);
        }
    }
}
