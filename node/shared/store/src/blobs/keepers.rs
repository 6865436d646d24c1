//! Asks devices what they have already, to choose the devices for copies and to confirm these copies: for a submit, and
//! for a device that leaves.

use super::background::SHORT_BYTES_MAX;
use super::copy_watch::{ANSWER_TIME_MAX, KEEPERS};
use super::repository::BlobRepository;
use super::survey::{CopyStanding, QUESTIONS_MAX};
use super::wire::CopyPurpose;
use futures_util::future::join_all;
use rc_scheduler::{BlobHash, BlobRef, DeviceId, TaskId};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

/// Time that a submit waits for a device to say what it has.
const SUBMIT_PATIENCE: Duration = Duration::from_secs(1);

/// A blob of this disk that too few other devices keep.
#[derive(Debug)]
#[non_exhaustive]
pub struct BlobHandover {
    /// The blob.
    pub blob: BlobRef,
    /// The tasks for which it lacks keepers.
    pub tasks: Vec<TaskId>,
    /// The number of keepers that it should get.
    pub copies: usize,
    /// The devices to try, the best first.
    pub candidates: Vec<DeviceId>,
    /// Whether no other device keeps it for one of the tasks.
    pub is_only_here: bool,
}

impl BlobRepository {
    /// Sorts devices by the bytes of these local blobs, with their members, that they lack. Equal devices keep their
    /// order; those that do not answer come last.
    pub async fn nearest_first(&self, blobs: &[BlobRef], devices: Vec<DeviceId>) -> Vec<DeviceId> {
        if devices.len() < 2 || self.sum_bytes(blobs) <= SHORT_BYTES_MAX {
            return devices;
        }

        let mut parts = blobs.to_vec();
        for list in blobs.iter().filter(|blob| self.is_list(**blob)) {
            parts.extend(self.members(list.hash).await.unwrap_or_default());
        }

        // The longest parts stand for all.
        parts.sort_unstable_by_key(|part| Reverse((part.bytes, part.hash)));
        parts.dedup();
        parts.truncate(QUESTIONS_MAX);

        let questions: Vec<_> = parts.iter().map(|part| (TaskId::default(), part.hash)).collect();
        let answers = join_all(devices.iter().map(|device| self.survey(*device, &questions, SUBMIT_PATIENCE))).await;
        let lacking = |answers: Vec<CopyStanding>| {
            let lacking = parts.iter().zip(answers).filter(|(_, standing)| *standing < CopyStanding::Coming);
            lacking.map(|(part, _)| part.bytes).sum()
        };
        let mut ranked: Vec<_> =
            answers.into_iter().map(|answers| answers.map_or(u64::MAX, lacking)).zip(devices).collect();
        ranked.sort_by_key(|(lacking, _)| *lacking);
        ranked.into_iter().map(|(_, device)| device).collect()
    }

    /// Whether a peer has those of the local blobs that tasks still need. It gets the time `within` to fetch those
    /// that it lacks.
    ///
    /// Call it once the peer has stored the records of these tasks. Until then, it may drop a copy to make room.
    pub async fn confirm_copies(&self, blobs: &[BlobRef], peer: DeviceId, within: Duration) -> bool {
        let questions: Vec<_> = blobs.iter().map(|blob| (TaskId::default(), blob.hash)).collect();
        let answers = match self.survey(peer, &questions, ANSWER_TIME_MAX).await {
            Ok(answers) => answers,
            Err(error) if error.kind() == io::ErrorKind::TimedOut => return false,
            // A stream also breaks when its link moves to a better path.
            Err(_) => vec![CopyStanding::Lacks; blobs.len()],
        };

        let lacking = blobs.iter().zip(answers).filter(|(_, standing)| *standing < CopyStanding::Has);
        let mut lacking: Vec<_> = lacking.map(|(blob, _)| *blob).collect();
        lacking.retain(|blob| self.inner().store.is_needed(&blob.hash));
        lacking.is_empty() || self.hold_for(peer, &lacking, CopyPurpose::AfterRecords, within).await
    }

    /// The blobs that this disk keeps for tasks and that need copies on `devices`; the most urgent first. `unnamed` are
    /// further inputs of open tasks.
    pub async fn handovers(&self, devices: &[DeviceId], unnamed: Vec<(TaskId, BlobHash)>) -> Vec<BlobHandover> {
        let mut kept = self.wanted_by_task(false);
        kept.extend(unnamed.into_iter().filter_map(|(task, hash)| Some((task, self.here(&hash)?))));
        kept.retain(|(_, blob)| self.is_whole(&blob.hash));
        let questions: Vec<_> = kept.iter().map(|(task, blob)| (*task, blob.hash)).collect();
        let answers = join_all(devices.iter().map(|device| self.survey(*device, &questions, ANSWER_TIME_MAX))).await;
        let standing = |device: usize, at: usize| answers[device].as_ref().map_or(CopyStanding::Lacks, |all| all[at]);
        let keepers = |at| (0..devices.len()).filter(|device| standing(*device, at) >= CopyStanding::Keeps).count();
        let copies = devices.len().clamp(1, KEEPERS);
        let mut short = BTreeMap::<BlobRef, Vec<usize>>::new();
        for at in (0..kept.len()).filter(|at| keepers(*at) < copies) {
            short.entry(kept[at].1).or_default().push(at);
        }

        let handover = |(blob, places): (BlobRef, Vec<usize>)| {
            let mut order: Vec<_> = (0..devices.len()).collect();
            let merit = |device| places.iter().map(|at| standing(device, *at) as usize).sum::<usize>();
            order.sort_by_cached_key(|device| Reverse(merit(*device)));
            BlobHandover {
                blob,
                tasks: places.iter().map(|at| kept[*at].0).collect(),
                copies,
                candidates: order.into_iter().map(|device| devices[device]).collect(),
                is_only_here: places.iter().any(|at| keepers(*at) == 0),
            }
        };

        let mut handovers: Vec<_> = short.into_iter().map(handover).collect();
        handovers.sort_by_key(|handover| !handover.is_only_here);
        handovers
    }
}
