//! Records which tasks name which blobs: a blob is kept while a record on this disk names it. Held in memory and
//! rebuilt at every start.

use rc_node_base::text::mentions;
use rc_scheduler::{BlobHash, BlobRef, Fact, LeaseEnd, TaskId, wire};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;

/// The start of an outcome's body that names blobs; no other body starts like this.
const BODY_MARK: &[u8] = b"{\"blob";
/// Appears in the encoded spec of every task that names blobs: the key of a reference.
const SPEC_MARK: &[u8] = b"blob";

/// The fields of an outcome's body that name blobs. The rest of the body is ignored here.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BodyBlobs {
    /// The whole body, if it was too long for the fact.
    #[serde(rename = "blob_body", default, skip_serializing_if = "Option::is_none")]
    pub body: Option<BlobRef>,
    /// Number of disks that held that blob when the outcome was reported.
    #[serde(rename = "blob_disks", default, skip_serializing_if = "Option::is_none")]
    pub disks: Option<u32>,
    /// The blobs that the attempt produced.
    #[serde(rename = "blobs", default, skip_serializing_if = "Vec::is_empty")]
    pub made: Vec<BlobRef>,
}

impl BodyBlobs {
    /// Reads them from an outcome's body, which may have other fields.
    #[must_use]
    pub fn of(body: &[u8]) -> Self {
        if body.starts_with(BODY_MARK) { serde_json::from_slice(body).unwrap_or_default() } else { Self::default() }
    }

    fn all(&self) -> impl Iterator<Item = BlobRef> + '_ {
        self.body.iter().chain(&self.made).copied()
    }
}

/// The blobs named in a fact.
pub fn named_by(fact: &Fact) -> Vec<BlobRef> {
    match fact {
        Fact::Submitted(submitted) => {
            let names_some = mentions(&submitted.spec, SPEC_MARK);
            let spec = names_some.then(|| wire::decode_spec(&submitted.spec).ok()).flatten();
            spec.map(|spec| spec.all_blobs().collect()).unwrap_or_default()
        }
        Fact::Closed(closed) => match &closed.close {
            LeaseEnd::Finished(outcome) => BodyBlobs::of(&outcome.body).all().collect(),
            LeaseEnd::Released(_) => Vec::new(),
        },
        Fact::DepDone(done) => BodyBlobs::of(&done.values).all().collect(),
        Fact::Leased(_) | Fact::CancelAsked(_) | Fact::Reopened(_) | Fact::Settled(_) => Vec::new(),
        // This version cannot read unknown facts.
        Fact::Committed(_) | Fact::Unknown { .. } => Vec::new(),
    }
}

/// The references between tasks and blobs.
#[derive(Debug, Default)]
pub(super) struct BlobReferences {
    tasks: HashMap<TaskId, Vec<BlobRef>>,
    blobs: HashMap<BlobHash, (u64, usize)>,
}

impl BlobReferences {
    /// Records that a task names a blob. Returns true if no task did before.
    pub(super) fn add(&mut self, task: TaskId, blob: BlobRef) -> bool {
        let named = self.tasks.entry(task).or_default();
        if named.iter().any(|other| other.hash == blob.hash) {
            return false;
        }
        named.push(blob);
        let (_, count) = self.blobs.entry(blob.hash).or_insert((blob.bytes, 0));
        *count += 1;
        *count == 1
    }

    /// A task's record was removed. Returns the blobs that no task names any more.
    pub(super) fn drop_task(&mut self, task: TaskId) -> Vec<BlobHash> {
        let mut free = Vec::new();
        for blob in self.tasks.remove(&task).unwrap_or_default() {
            if let Some((_, count)) = self.blobs.get_mut(&blob.hash) {
                *count -= 1;
                if *count == 0 {
                    self.blobs.remove(&blob.hash);
                    free.push(blob.hash);
                }
            }
        }
        free
    }

    /// Number of tasks that name the blob.
    pub(super) fn count(&self, hash: &BlobHash) -> usize {
        self.blobs.get(hash).map_or(0, |(_, count)| *count)
    }

    /// All blobs that tasks name.
    pub(super) fn named(&self) -> impl Iterator<Item = BlobRef> + '_ {
        self.blobs.iter().map(|(hash, (bytes, _))| BlobRef { hash: *hash, bytes: *bytes })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rc_scheduler::{AttemptOutcome, ClosedFact, DeviceId, Epoch, Incarnation, SubmittedFact, TaskSpec, TimeSpan};

    fn blob(n: u8) -> BlobRef {
        BlobRef { hash: BlobHash([n; 32]), bytes: 100_000 + u64::from(n) }
    }

    #[test]
    fn a_blob_is_free_when_the_last_task_that_names_it_is_gone() {
        let [one, two] = [1, 2].map(|n| TaskId([n; 16]));
        let mut refs = BlobReferences::default();
        assert!(refs.add(one, blob(1)));
        assert!(!refs.add(one, blob(1)), "named twice by the same task counts once");
        assert!(!refs.add(two, blob(1)));
        assert!(refs.add(two, blob(2)));
        assert_eq!((refs.count(&blob(1).hash), refs.named().count()), (2, 2));
        assert_eq!(refs.drop_task(one), []);
        assert_eq!(refs.drop_task(one), []);
        assert_eq!(refs.drop_task(two), [blob(1).hash, blob(2).hash]);
        assert_eq!(refs.named().count(), 0);
    }

    #[test]
    fn facts_name_their_blobs() {
        let spec = TaskSpec { payload_blob: Some(blob(1)), blobs: vec![blob(2), blob(3)], ..TaskSpec::default() };
        let submitted = |spec: &TaskSpec| {
            Fact::Submitted(SubmittedFact {
                by: DeviceId([1; 16]),
                by_inc: Incarnation::default(),
                number: 1,
                nonce: 1,
                wall_ms: 1,
                spec: wire::encode_spec(spec),
                payload: rc_scheduler::Bytes::default(),
            })
        };
        assert_eq!(named_by(&submitted(&spec)), [blob(1), blob(2), blob(3)]);
        assert_eq!(named_by(&submitted(&TaskSpec { task_type: "blob".into(), ..TaskSpec::default() })), []);
        let closed = |body: Vec<u8>| {
            let outcome = AttemptOutcome {
                error: None,
                body: body.into(),
                started_wall_ms: 0,
                finished_wall_ms: 0,
                run: TimeSpan(0),
            };
            Fact::Closed(ClosedFact {
                epoch: Epoch(1),
                by: DeviceId([1; 16]),
                by_inc: Incarnation::default(),
                close: LeaseEnd::Finished(outcome),
            })
        };
        let body = BodyBlobs { body: Some(blob(4)), disks: Some(2), made: vec![blob(5)] };
        assert_eq!(named_by(&closed(serde_json::to_vec(&body).unwrap())), [blob(4), blob(5)]);
        let made = BodyBlobs { made: vec![blob(5)], ..BodyBlobs::default() };
        assert_eq!(named_by(&closed(serde_json::to_vec(&made).unwrap())), [blob(5)]);
        for other in [&b""[..], b"{}", b"{\"result\":{\"blobs\":[]}}", b"{\"blob nonsense"] {
            assert_eq!(named_by(&closed(other.to_vec())), []);
        }
    }
}
