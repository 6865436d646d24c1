//! Replaces the URLs in the `data` of a command by blobs on this disk, before its attempt starts.

use super::attempts;
use super::blob_staging::{failed, waiting_for};
use super::placeholders::PayloadError;
use crate::downloads::{DownloadError, DownloadProgress, DownloadService};
use rc_node_base::text::mentions;
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::handler::TaskPermission;
use rc_node_model::task_error::ErrorClass;
use rc_node_store::blobs::{BlobError, BlobService, FetchError, PinGuard};
use rc_scheduler::{AttemptOutcome, BlobHash, BlobRef, Capacity, DeviceFault, DeviceId, DeviceRecord, SchedulerView};
use tokio::sync::watch;

/// Times that a URL is located, if the devices that had it are gone each time before it has arrived here.
const ROUNDS_MAX: usize = 3;

/// The transfers for the URLs of one attempt.
pub(super) struct UrlTransfers<'a> {
    pub(super) blobs: &'a BlobService,
    pub(super) downloads: &'a DownloadService,
    /// The blob that is being fetched from another device.
    pub(super) current: &'a watch::Sender<Option<BlobHash>>,
    /// The download that the attempt waits for.
    pub(super) progress: &'a watch::Sender<Option<DownloadProgress>>,
}

impl UrlTransfers<'_> {
    /// Returns the payload with a blob for each URL. The handler refuses an invalid payload.
    pub(super) async fn resolved(&self, task_type: &str, json: Vec<u8>) -> Result<Vec<u8>, PayloadError> {
        // No record names these blobs, and one download must not push out another.
        let mut pins = Vec::new();
        if task_type != CommandPayload::TASK_TYPE || !mentions(&json, b"\"url\"") {
            return Ok(json);
        }
        let mut payload = CommandPayload::decode(&json);
        let mut entries = payload.data.clone().read().unwrap_or_default();
        for entry in entries.iter_mut().filter(|entry| entry.blob.is_none()) {
            let Some(url) = entry.url.take() else { continue };
            entry.blob = Some(self.fetch(&url, &mut pins).await?.hash.to_string());
            entry.executable.get_or_insert(true);
        }
        if pins.is_empty() {
            return Ok(json);
        }
        payload.data.set(entries);
        Ok(payload.encode().get().into())
    }

    async fn fetch(&self, url: &str, pins: &mut Vec<PinGuard>) -> Result<BlobRef, PayloadError> {
        let report = |progress| _ = self.progress.send_replace(Some(progress));
        let failed = |DownloadError { class, message }, unable| {
            PayloadError::Download(
                DownloadError { class, message: format!("cannot download {url}: {message}") },
                unable,
            )
        };
        for _ in 0..ROUNDS_MAX {
            let mut unable = Vec::new();
            let blob = self.downloads.locate(url, &report, &mut unable).await.map_err(|error| failed(error, unable))?;
            self.progress.send_replace(None);
            self.current.send_replace(Some(blob.hash));
            pins.push(self.blobs.pin([blob.hash]));
            match self.blobs.ensure_for_task(blob.hash, Some(blob.bytes)).await {
                Ok(_) => {
                    self.downloads.remember(url, blob).await;
                    return Ok(blob);
                }
                Err(FetchError { error: BlobError::Missing { .. }, .. }) => {}
                Err(error) => return Err(PayloadError::Blob(error)),
            }
        }
        let message = "the devices that have it did not send it".to_owned();
        Err(failed(DownloadError { class: ErrorClass::NetworkError, message }, Vec::new()))
    }
}

/// The outcome of an attempt whose data was not downloaded. The task waits if a device that may download is away:
/// it has not said that it is `unable`. One that has just died may still count as online.
pub(super) fn not_downloaded(view: SchedulerView<'_>, error: DownloadError, unable: &[DeviceId]) -> AttemptOutcome {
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
    attempts::marked(failed(attempts::class(error.class), error.message), fault, false)
}
