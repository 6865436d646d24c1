//! Replaces the URLs in the `data` of a command by blobs on this disk, before its attempt starts.

use super::{DownloadError, JobStart, UrlDownloader, WantedUrl};
use crate::secrets::ApprovalError;
use rc_node_base::text::mentions;
use rc_node_driver::attempts::blob_staging::{failed, waiting_for};
use rc_node_driver::attempts::conversion;
use rc_node_driver::attempts::preparation::{DownloadProgress, PayloadError};
use rc_node_driver::hooks::PreparationFailure;
use rc_node_handler::TaskPermission;
use rc_node_model::command::data_entry::{url_setting, without_login};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::command::secrets::TaskApproval;
use rc_node_model::conventions::{BEGAN_LABEL, NOTICE_VARIABLE};
use rc_node_model::task::error::ErrorClass;
use rc_node_model::task::metadata::TaskMetadata;
use rc_node_secrets::SecretVault;
use rc_node_store::blobs::{BlobError, BlobRepository, FetchError, PinGuard};
use rc_scheduler::{
    AttemptOutcome, BlobHash, Capacity, DeviceFault, DeviceId, DeviceRecord, SchedulerView, StartAttempt, TaskSpec,
};
use std::fmt::Write;
use tokio::sync::watch;

/// Times that a URL is located, if the devices that had it are gone each time before it has arrived here.
const ROUNDS_MAX: usize = 3;

/// The transfers for the URLs of one attempt.
pub(crate) struct UrlTransfers<'a> {
    pub(crate) blobs: &'a BlobRepository,
    pub(crate) downloads: &'a UrlDownloader,
    pub(crate) vault: &'a SecretVault,
    /// See [`job_start`].
    pub(crate) job: Option<JobStart>,
    /// The guest whose task it is.
    pub(crate) guest: Option<DeviceId>,
    /// The blob that is being fetched from another device.
    pub(crate) current: &'a watch::Sender<Option<BlobHash>>,
    /// The download that the attempt waits for.
    pub(crate) progress: &'a watch::Sender<Option<DownloadProgress>>,
}

/// A URL that cannot be downloaded.
#[derive(Debug)]
struct FailedDownload {
    error: DownloadError,
    /// The devices that have reported that they cannot download it either.
    unable: Vec<DeviceId>,
}

impl PreparationFailure for FailedDownload {
    fn into_outcome(self: Box<Self>, view: SchedulerView<'_>) -> AttemptOutcome {
        not_downloaded(view, self.error, &self.unable)
    }
}

/// Whether the `data` of an attempt may name URLs. Does not parse the payload.
pub(crate) fn may_have_urls(start: &StartAttempt) -> bool {
    start.spec.required_permissions.contains(Capacity::DATA_CAPABILITY) && mentions(&start.payload, b"\"data\"")
}

/// The time since which a server must have confirmed the content of an attempt's URLs.
pub(crate) fn job_start(start: &StartAttempt, view: SchedulerView<'_>) -> Option<JobStart> {
    let labels = TaskMetadata::mentioning(&start.spec, BEGAN_LABEL.as_bytes()).labels.read().unwrap_or_default();
    let submitted = view.record(start.task)?.resolve().submitted?;
    let began_ms = labels.get(BEGAN_LABEL).and_then(|time| time.parse().ok());
    Some(JobStart { by: submitted.by, wall_ms: began_ms.unwrap_or(submitted.wall_ms) })
}

impl UrlTransfers<'_> {
    /// Returns the payload with a blob for each URL. The handler refuses an invalid payload.
    pub(crate) async fn resolved(&self, spec: &TaskSpec, json: Vec<u8>) -> Result<Vec<u8>, PayloadError> {
        // No record names these blobs, and one download must not push out another.
        let mut pins = Vec::new();
        if spec.task_type != CommandPayload::TASK_TYPE || !mentions(&json, b"\"url\"") {
            return Ok(json);
        }

        let mut payload = CommandPayload::decode(&json);
        let mut entries = payload.data.clone().read().unwrap_or_default();
        let mut notices = String::new();
        for entry in entries.iter_mut().filter(|entry| entry.blob.is_none()) {
            let Some(url) = entry.url.take() else { continue };
            entry.blob = Some(self.fetch(&self.wanted(spec, url).await?, &mut pins, &mut notices).await?.to_string());
            entry.executable.get_or_insert(true);
        }

        if pins.is_empty() {
            return Ok(json);
        }

        payload.data.set(entries);
        if !notices.is_empty() {
            payload.add_variable(NOTICE_VARIABLE, notices);
        }

        Ok(payload.encode().get().into())
    }

    async fn wanted(&self, spec: &TaskSpec, url: String) -> Result<WantedUrl, PayloadError> {
        let release = |name: &str| {
            let approval = TaskApproval::of(spec).unwrap_or_default();
            let value =
                approval.proofs.get(name).and_then(|proof| self.vault.release(name, &approval.digest, proof).ok());
            value.ok_or(ApprovalError::Refused("the task may not use the secret of its URL"))
        };
        let token = url_setting(&url, "secret").map(release).transpose()?;
        Ok(self.downloads.wanted(url, token, self.job).await)
    }

    async fn fetch(
        &self,
        wanted: &WantedUrl,
        pins: &mut Vec<PinGuard>,
        notices: &mut String,
    ) -> Result<BlobHash, PayloadError> {
        let report = |progress| _ = self.progress.send_replace(Some(progress));
        let url = without_login(&wanted.url);
        let failed = |DownloadError { class, message, .. }, unable| {
            let error = DownloadError::new(class, format!("cannot download {url}: {message}"));
            PayloadError::Preparer(Box::new(FailedDownload { error, unable }))
        };
        for _ in 0..ROUNDS_MAX {
            let mut unable = Vec::new();
            let content = match self.downloads.locate(wanted, &report, &mut unable).await {
                Ok(content) => content,
                Err(error)
                    if error.is_unanswered()
                        && let Some(copy) = self.downloads.lasting_copy(wanted).await =>
                {
                    let _ = writeln!(notices, "rc-node: using an earlier download of {url}: {}", error.message);
                    copy
                }
                Err(error) => return Err(failed(error, unable)),
            };

            let blob = content.blob;
            self.progress.send_replace(None);
            self.current.send_replace(Some(blob.hash));
            pins.push(self.blobs.pin([blob.hash]));
            match self.blobs.ensure_for_task(blob.hash, Some(blob.bytes)).await {
                Ok(_) => {
                    self.downloads.remember(&wanted.url, content).await;
                    if let Some(guest) = self.guest {
                        self.blobs.share_with(guest, blob.hash);
                    }
                    return Ok(blob.hash);
                }
                Err(FetchError { error: BlobError::Missing { .. }, .. }) => {}
                Err(error) => return Err(PayloadError::Blob(error)),
            }
        }

        let message = "the devices that have it did not send it".to_owned();
        Err(failed(DownloadError::new(ErrorClass::NetworkError, message), Vec::new()))
    }
}

/// The outcome of an attempt whose data was not downloaded. The task waits if a device that may download is away:
/// it has not said that it is `unable`. One that has just died may still count as online.
fn not_downloaded(view: SchedulerView<'_>, error: DownloadError, unable: &[DeviceId]) -> AttemptOutcome {
    let may_download = |record: &DeviceRecord| {
        let needed = [TaskPermission::NetworkAccess.as_str(), Capacity::DATA_CAPABILITY];
        needed.into_iter().all(|permission| record.capacity.permissions.contains(permission))
    };
    let away = view.peers().filter(|peer| !unable.contains(&peer.device) && peer.record.is_some_and(may_download));
    let away: Vec<_> = away.map(|peer| peer.device).filter(|id| view.members().present().any(|it| it == *id)).collect();
    if error.class == ErrorClass::PermissionDenied && !away.is_empty() {
        return waiting_for(view, &away, "which no online device may download");
    }
    let fault = error.is_of_device().then_some(DeviceFault::Unable);
    conversion::marked(failed(conversion::class(error.class), error.message), fault.map(Into::into), false)
}
