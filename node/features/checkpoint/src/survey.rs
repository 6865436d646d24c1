//! Asks all connected devices for the checkpoints of tasks, and combines their answers.

use crate::notes::{AttemptNote, CheckpointNote, TaskNotes};
use crate::repository::{CheckpointRepository, CheckpointRequest, HeldNotes};
use futures_util::future::join_all;
use rc_scheduler::{BlobHash, DeviceId, TaskId};
use std::collections::BTreeMap;
use std::time::Duration;

/// The checkpoints of a task on the devices that have answered.
#[derive(Debug, Default)]
pub struct CheckpointSurvey {
    pub(crate) notes: TaskNotes,
    holders: BTreeMap<BlobHash, Vec<DeviceId>>,
    /// A device is still making the last checkpoint of an attempt.
    pub(crate) is_saving: bool,
}

impl CheckpointSurvey {
    fn add(&mut self, device: DeviceId, held: HeldNotes) {
        self.notes.merge(held.notes);
        held.whole.into_iter().for_each(|root| self.holders.entry(root).or_default().push(device));
        self.is_saving |= held.is_saving;
    }

    /// The devices that have a checkpoint on their disks.
    #[must_use]
    pub fn holders(&self, note: &CheckpointNote) -> &[DeviceId] {
        self.holders.get(&note.root.hash).map_or(&[][..], Vec::as_slice)
    }

    /// The best checkpoint that can be fetched, or else the best one that is known.
    #[must_use]
    pub fn newest(&self) -> Option<&CheckpointNote> {
        let all = &self.notes.checkpoints;
        all.iter().find(|note| !self.holders(note).is_empty()).or(all.first())
    }

    /// The note of the latest attempt.
    #[must_use]
    pub const fn attempt(&self) -> Option<&AttemptNote> {
        self.notes.attempt.as_ref()
    }

    /// The checkpoints that can be fetched, in the order in which an attempt tries them. A state may be the cause of a
    /// failure, so the two best take turns after failures.
    pub(crate) fn candidates(&self) -> Vec<CheckpointNote> {
        let mut all = self.notes.checkpoints.clone();
        all.retain(|note| !self.holders(note).is_empty());
        if matches!(all[..], [newest, older, ..] if newest.failures > older.failures) {
            all.swap(0, 1);
        }
        all
    }
}

impl CheckpointRepository {
    /// Asks about at most 1,000 tasks. Also returns whether all connected devices have answered within `patience`.
    /// A stream that breaks counts as an answer.
    pub async fn survey(&self, tasks: &[TaskId], patience: Duration) -> (BTreeMap<TaskId, CheckpointSurvey>, bool) {
        let request = &CheckpointRequest::Ask(tasks.to_vec());
        let ask = |peer: DeviceId| async move {
            let mut trusted = Vec::new();
            for held in self.ask(peer, request).await.unwrap_or_default() {
                if tasks.contains(&held.task) && self.may_supply(peer, held.task).await {
                    trusted.push(held);
                }
            }
            (peer, trusted)
        };

        let answers =
            join_all(self.0.network.linked().into_iter().map(|peer| tokio::time::timeout(patience, ask(peer))));
        let answers = answers.await;
        let is_complete = answers.iter().all(Result::is_ok);
        let mut surveys = BTreeMap::<TaskId, CheckpointSurvey>::new();
        for (device, all) in [(self.0.me, self.held(tasks))].into_iter().chain(answers.into_iter().flatten()) {
            all.into_iter().for_each(|held| surveys.entry(held.task).or_default().add(device, held));
        }
        (surveys, is_complete)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notes::tests::note;

    #[test]
    fn the_two_best_checkpoints_take_turns_after_failures() {
        let order = |failures: [u32; 3], whole: &[u8]| {
            let checkpoints =
                (1..=3).map(|n| CheckpointNote { failures: failures[n as usize - 1], ..note(n, n.into()) });
            let notes = TaskNotes { checkpoints: checkpoints.collect(), attempt: None };
            let whole = whole.iter().map(|n| BlobHash([*n; 32])).collect();
            let mut survey = CheckpointSurvey::default();
            survey.add(DeviceId::default(), HeldNotes { task: TaskId::default(), notes, whole, is_saving: false });
            survey.candidates().iter().map(|note| note.number).collect::<Vec<_>>()
        };
        assert_eq!(order([0, 0, 0], &[1, 2, 3]), [3, 2, 1]);
        assert_eq!(order([0, 0, 1], &[1, 2, 3]), [2, 3, 1]);
        assert_eq!(order([0, 1, 1], &[1, 2, 3]), [3, 2, 1]);
        assert_eq!(order([0, 0, 5], &[3]), [3]);
        assert_eq!(order([0, 0, 0], &[1]), [1]);
    }
}
