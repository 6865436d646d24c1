//! Chooses and fetches the checkpoint from which an attempt starts.

use crate::notes::{AttemptNote, CheckpointNote, TaskNotes};
use crate::repository::CheckpointRepository;
use crate::survey::CheckpointSurvey;
use rc_node_base::locks::locked;
use rc_node_store::blobs::{BlobError, FetchError, PinGuard};
use rc_scheduler::{BlobHash, TaskId};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::watch;

/// Time for the devices to answer. A dead link is closed sooner, so only a device that is slow takes this long.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);
/// Tries before a device that is connected, or a checkpoint that a device says it has, is given up.
const TRIES_MAX: u32 = 3;
/// Pause before asking again.
const ASK_PAUSE: Duration = Duration::from_millis(250);

/// The start of an attempt.
#[derive(Debug, Default)]
#[cfg_attr(not(unix), expect(dead_code, reason = "only Unix makes checkpoints"))]
pub(crate) struct ResumePoint {
    /// The checkpoint, which is on this disk; `None` for the beginning.
    pub(crate) from: Option<(CheckpointNote, PinGuard)>,
    /// The run time and the number from which the attempt counts on.
    pub(crate) run_ms: u64,
    pub(crate) number: u64,
    pub(crate) note: AttemptNote,
}

impl CheckpointRepository {
    /// Fetches the checkpoint for an attempt that is about to start. `is_first`: the task had no earlier lease.
    /// `current` names the blob under way.
    ///
    /// # Errors
    /// This device cannot store the checkpoint. An older one might fit, but would lose work that another device can go on
    /// with.
    pub async fn prepare(
        &self,
        task: TaskId,
        epoch: u64,
        is_first: bool,
        current: &watch::Sender<Option<BlobHash>>,
    ) -> Result<(), FetchError> {
        // A node that stops cannot ask any more.
        self.stop_grace().await;
        let mut tries = 0;
        let mut given_up = Vec::new();
        let (survey, from) = loop {
            let (mut surveys, is_complete) = self.survey(&[task], ANSWER_TIME_MAX).await;
            let survey = surveys.remove(&task).unwrap_or_default();
            tries += u32::from(!survey.is_saving);
            if survey.is_saving || !is_complete && tries < TRIES_MAX {
                tokio::time::sleep(ASK_PAUSE).await;
                continue;
            }

            let best = survey.candidates().into_iter().find(|note| !given_up.contains(&note.root));
            let Some(note) = best else { break (survey, None) };
            current.send_replace(Some(note.root.hash));
            let pin = self.0.blobs.pin([note.root.hash]);
            match self.fetch_checked(&note).await {
                Ok(()) => break (survey, Some((note, pin))),
                Err(FetchError { error: BlobError::Missing { .. } | BlobError::Damaged(_), .. }) => {
                    given_up.extend((tries >= TRIES_MAX).then_some(note.root));
                    tokio::time::sleep(ASK_PAUSE).await;
                }
                Err(error) => return Err(error),
            }
        };

        let point = resume_point(&survey, from, epoch, is_first);
        if let Some(why) = &point.note.fallback {
            tracing::warn!(%task, why, "the task does not resume from its newest checkpoint");
        }

        if !is_first || point.from.is_some() {
            let notes = TaskNotes { attempt: Some(point.note.clone()), ..survey.notes };
            // A disk that is full shows at the first checkpoint.
            drop(self.merge(task, notes).await);
            locked(&self.0.prepared).insert(task, (epoch, point));
        }
        Ok(())
    }

    /// Fetches a checkpoint and reads it once: a damaged part must show while another copy can still be chosen.
    async fn fetch_checked(&self, note: &CheckpointNote) -> Result<(), FetchError> {
        let blobs = &self.0.blobs;
        blobs.ensure_with_members(note.root.hash, Some(note.root.bytes)).await?;
        let failed = |error| FetchError { error, lacking: BTreeSet::new() };
        for blob in blobs.members(note.root.hash).await.map_err(failed)?.into_iter().chain([note.root]) {
            blobs.file(blob.hash).await.map_err(failed)?;
        }
        Ok(())
    }
}

fn resume_point(
    survey: &CheckpointSurvey,
    from: Option<(CheckpointNote, PinGuard)>,
    epoch: u64,
    is_first: bool,
) -> ResumePoint {
    let known = &survey.notes.checkpoints;
    let chosen = from.as_ref().map(|(note, _)| *note);
    let passed_over = || known.iter().take_while(|note| Some(**note) != chosen);
    let rejected = passed_over().find(|note| chosen.is_some_and(|chosen| note.failures > chosen.failures));
    let fallback = match (passed_over().next(), rejected) {
        (Some(best), Some(failed)) if best == failed => {
            Some(format!("an attempt failed with checkpoint {}", best.number))
        }
        (Some(best), _) => Some(format!("no online device has checkpoint {}", best.number)),
        (None, _) => (chosen.is_none() && !is_first).then(|| "no online device has a checkpoint".to_owned()),
    };

    ResumePoint {
        // New checkpoints must win over one that has failed, but not over one that may come back with more work.
        run_ms: rejected.or(chosen.as_ref()).map_or(0, |note| note.run_ms),
        number: known.iter().map(|note| note.number).max().unwrap_or(0),
        note: AttemptNote { epoch, resumed_from: chosen.map(|note| note.number), fallback, ..AttemptNote::default() },
        from,
    }
}
