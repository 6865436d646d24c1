//! Brings the checkpoints of a running attempt to other devices, and tells when that or making them fails.

use crate::notes::{AttemptNote, CheckpointNote, TaskNotes};
use crate::repository::{CheckpointRepository, CheckpointRequest};
use futures_util::future::join_all;
use rc_node_base::locks::locked;
use rc_node_store::blobs::copy_time;
use rc_scheduler::{DeviceId, TaskId};
use std::sync::Mutex;
use tokio::sync::Notify;

/// Other devices that get a checkpoint.
const COPIES: usize = 2;

/// The step at which checkpoints fail.
#[derive(Clone, Copy)]
pub(crate) enum FailingStep {
    Saving,
    Copying,
}

#[derive(Default)]
struct SenderState {
    note: AttemptNote,
    /// The cause for each [`FailingStep`].
    problems: [Option<String>; 2],
    latest: Option<CheckpointNote>,
    /// The devices that have the checkpoint `sent`. They lack least of the next one.
    keepers: Vec<DeviceId>,
    sent: Option<CheckpointNote>,
}

/// The part of an attempt's checkpoints that works while the command runs on.
pub(crate) struct CheckpointSender {
    pub(crate) repository: CheckpointRepository,
    pub(crate) task: TaskId,
    state: Mutex<SenderState>,
    pub(crate) wake: Notify,
}

impl CheckpointSender {
    /// `latest` is the checkpoint from which the attempt starts.
    pub(crate) fn new(
        repository: CheckpointRepository,
        task: TaskId,
        note: AttemptNote,
        latest: Option<CheckpointNote>,
    ) -> Self {
        Self {
            repository,
            task,
            state: Mutex::new(SenderState { note, latest, ..SenderState::default() }),
            wake: Notify::new(),
        }
    }

    pub(crate) fn latest(&self) -> Option<CheckpointNote> {
        locked(&self.state).latest
    }

    pub(crate) fn set_latest(&self, note: CheckpointNote) {
        let mut state = locked(&self.state);
        // A copy that a stop has interrupted may report after the last one.
        state.latest = state.latest.filter(|latest| latest.rank() > note.rank()).or(Some(note));
        drop(state);
        self.wake.notify_one();
    }

    /// Notes why a step fails, or that it works. Returns whether it has just begun to fail; a changed figure in the
    /// cause is no news.
    pub(crate) async fn set_problem(&self, step: FailingStep, cause: Option<String>) -> bool {
        let is_failing = cause.is_some();
        let note = {
            let mut state = locked(&self.state);
            if state.problems[step as usize].is_some() == is_failing {
                if matches!(step, FailingStep::Saving) && state.note.problem.is_none() {
                    // An earlier attempt may have reported one.
                    self.repository.report_trouble(self.task, None);
                }
                return false;
            }

            state.problems[step as usize] = cause;
            state.note.problem = state.problems.iter().flatten().next().cloned();
            state.note.sequence += 1;
            state.note.clone()
        };

        if let Some(cause) = note.problem.as_ref()
            && is_failing
        {
            tracing::warn!(task = %self.task, cause, "the task's checkpoints fail");
        }

        self.repository.report_trouble(self.task, note.problem.clone());
        // Only `show` reads this note.
        drop(self.repository.merge(self.task, TaskNotes::of(None, Some(note))).await);
        is_failing
    }

    /// Sends the latest checkpoint whenever it is woken.
    pub(crate) async fn run(&self) {
        loop {
            self.wake.notified().await;
            self.send().await;
        }
    }

    /// Sends the latest checkpoint, unless enough devices have it. Waits as long as they make progress.
    pub(crate) async fn send(&self) {
        let (latest, earlier, is_sent) = {
            let state = locked(&self.state);
            (state.latest, state.keepers.clone(), state.sent == state.latest)
        };
        let (Some(latest), Some(cluster)) = (latest, self.repository.0.cluster.get()) else { return };
        let _pin = self.repository.0.blobs.pin([latest.root.hash]);
        let linked =
            || self.repository.0.network.linked().into_iter().filter(|peer| cluster.is_trusted(*peer)).collect();
        let mut candidates: Vec<_> = cluster.keepers(self.task).await.unwrap_or_else(linked);
        let mut keepers: Vec<_> = candidates.iter().copied().filter(|peer| is_sent && earlier.contains(peer)).collect();
        candidates.retain(|peer| !keepers.contains(peer));
        candidates.sort_by_key(|peer| !earlier.contains(peer));

        let mut candidates = candidates.into_iter();
        let mut has_failed = false;
        while keepers.len() < COPIES && candidates.len() > 0 {
            let next: Vec<_> = candidates.by_ref().take(COPIES - keepers.len()).collect();
            let held = join_all(next.iter().map(|peer| self.copy_to(*peer, &latest))).await;
            has_failed |= held.contains(&Some(false));
            keepers.extend(next.into_iter().zip(held).filter(|(_, held)| *held == Some(true)).map(|(peer, _)| peer));
        }

        let cause =
            "checkpoints are only on the device that runs the task: the others have no room, or the transfer fails";
        self.set_problem(FailingStep::Copying, (has_failed && keepers.is_empty()).then(|| cause.to_owned())).await;
        let mut state = locked(&self.state);
        state.keepers = keepers;
        state.sent = Some(latest);
    }

    /// Returns whether the device has the checkpoint now; `None` if it does not answer.
    async fn copy_to(&self, peer: DeviceId, note: &CheckpointNote) -> Option<bool> {
        // The note goes first. If the blobs do not make it, the next attempt at least knows what it lacks.
        self.tell(peer).await?;
        let held = self.repository.0.blobs.replicate_to(&[note.root], &[peer], copy_time(note.bytes) * 5).await;
        if held.is_empty() {
            return self.repository.0.network.linked().contains(&peer).then_some(false);
        }
        // The device claims the blobs now that they are whole.
        self.tell(peer).await.map(|()| true)
    }

    async fn tell(&self, peer: DeviceId) -> Option<()> {
        let request = CheckpointRequest::Keep(self.task, self.repository.0.shelf.get(self.task)?);
        self.repository.ask(peer, &request).await.ok().map(drop)
    }
}
