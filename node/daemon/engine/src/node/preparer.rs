//! Puts together the steps that prepare an attempt: room on the disk, blobs, secrets, URLs and checkpoints.

use crate::downloads::UrlDownloader;
use crate::downloads::url_data::{self, UrlTransfers};
use crate::handle::NodeSubsystems;
use crate::secrets::SecretDistributor;
use crate::software::SoftwareSignals;
use futures_util::future::BoxFuture;
use rc_node_checkpoint::CheckpointRepository;
use rc_node_driver::attempts::attempt_settings::is_own_job;
use rc_node_driver::attempts::preparation::{AttemptInputs, PayloadError};
use rc_node_driver::hooks::AttemptPreparer;
use rc_node_model::command::secrets::TaskApproval;
use rc_node_model::command::software_notes::software_of;
use rc_node_model::task_types::checkpoint::has_checkpoints;
use rc_node_workdirs::{KeptDirs, RoomUser};
use rc_scheduler::{Fact, SchedulerView, StartAttempt, TaskSpec};
use std::sync::Arc;

/// The subsystems that take part in preparing an attempt.
#[derive(Clone)]
pub(super) struct NodePreparer {
    downloads: UrlDownloader,
    secrets: Arc<SecretDistributor>,
    kept: KeptDirs,
    checkpoints: CheckpointRepository,
    software: Arc<SoftwareSignals>,
}

impl NodePreparer {
    pub(super) fn new(subsystems: &NodeSubsystems) -> Self {
        Self {
            downloads: subsystems.downloads.clone(),
            secrets: Arc::clone(&subsystems.secrets),
            kept: subsystems.commands.kept.clone(),
            checkpoints: subsystems.checkpoints.clone(),
            software: Arc::clone(subsystems.software.signals()),
        }
    }
}

impl AttemptPreparer for NodePreparer {
    fn is_needed(&self, start: &StartAttempt) -> bool {
        TaskApproval::of(&start.spec).is_some() || has_checkpoints(&start.spec) || url_data::may_have_urls(start)
    }

    fn prepare(
        &self,
        inputs: Arc<AttemptInputs>,
        view: SchedulerView<'_>,
    ) -> BoxFuture<'static, Result<Vec<u8>, PayloadError>> {
        let Self { downloads, secrets, kept, checkpoints, .. } = self.clone();
        let is_first = is_first_lease(&inputs.start, view);
        let job = url_data::job_start(&inputs.start, view);
        let room_user = if is_own_job(&inputs.start, view) { RoomUser::OwnJob } else { RoomUser::Other };

        Box::pin(async move {
            let AttemptInputs { start, blobs, guest, progress, .. } = &*inputs;
            // Makes room on the disk for the data, by deleting kept directories if necessary.
            kept.give_way(room_user, inputs.disk_needed()).await;

            let submitted = inputs.submitted_payload().await?;
            secrets.check(start, &submitted).await?;
            let filled = inputs.filled_payload(submitted).await?;

            let urls = UrlTransfers {
                blobs,
                downloads: &downloads,
                vault: &secrets.vault,
                job,
                guest: *guest,
                current: &progress.blob,
                progress: &progress.download,
            };
            let payload = urls.resolved(&start.spec, filled).await?;

            if has_checkpoints(&start.spec) {
                let restored = checkpoints.prepare(start.task, start.epoch.0, is_first, &progress.blob);
                restored.await.map_err(PayloadError::Blob)?;
            }
            Ok(payload)
        })
    }

    fn installation(&self, spec: &TaskSpec) -> Option<[u64; 2]> {
        self.software.installation(software_of(spec)?)
    }
}

/// Whether the attempt's task has had no other lease.
fn is_first_lease(start: &StartAttempt, view: SchedulerView<'_>) -> bool {
    let is_other_lease = |fact: &Fact| matches!(fact, Fact::Leased(lease) if lease.epoch != start.epoch);
    view.record(start.task).is_none_or(|record| !record.facts().any(is_other_lease))
}
