//! Brings the data of an attempt to this device. The node's [`AttemptPreparer`](crate::hooks::AttemptPreparer) calls
//! these steps, and adds its own between them.

use super::placeholders;
use crate::hooks::PreparationFailure;
use crate::tasks::task_blobs;
use rc_node_base::units::show_size;
use rc_node_guess::shell::values::UnsafeValue;
use rc_node_model::conventions::blobs_read;
use rc_node_model::json::interpolate::InterpolationError;
use rc_node_store::blobs::{BlobError, BlobRepository, BodyBlobs, FetchError};
use rc_scheduler::{BlobHash, DeviceId, StartAttempt};
use serde::{Deserialize, Serialize};
use std::time::Instant;
use tokio::sync::watch;

/// An attempt that waits for its data.
pub struct AttemptInputs {
    /// The scheduler's order to start the attempt.
    pub start: StartAttempt,
    /// The store that receives the data.
    pub blobs: BlobRepository,
    /// The guest, a device with a restricted role, whose task it is.
    pub guest: Option<DeviceId>,
    /// The driver reports this progress to the scheduler.
    pub progress: FetchProgress,
}

impl AttemptInputs {
    /// The bytes that the attempt's data will add to the disk.
    pub fn disk_needed(&self) -> u64 {
        task_blobs::disk_needed(&self.blobs, &self.start)
    }

    /// Fetches the blobs that the task names, and returns the payload as it was submitted.
    pub async fn submitted_payload(&self) -> Result<Vec<u8>, PayloadError> {
        let Self { start, blobs, .. } = self;
        let input_bodies = start.inputs.iter().filter_map(|(_, body)| BodyBlobs::of(body).body);
        let named: Vec<_> = start.spec.all_blobs().chain(input_bodies).collect();
        for blob in named {
            self.fetch_blob(blob.hash, Some(blob.bytes)).await?;
        }

        Ok(match start.spec.payload_blob {
            Some(blob) => blobs.load(blob, blobs.payload_bytes_max()).await?,
            None => start.payload.to_vec(),
        })
    }

    /// Fills the results of other tasks into the submitted payload, and fetches the blobs that it then reads.
    pub async fn filled_payload(&self, submitted: Vec<u8>) -> Result<Vec<u8>, PayloadError> {
        let Self { start, blobs, .. } = self;
        let payload = placeholders::filled(blobs, start, submitted, self.guest).await?;

        for hash in blobs_read(&start.spec.task_type, &payload) {
            self.fetch_blob(hash, None).await?;
        }
        task_blobs::make_work_room(blobs, &start.spec.task_type, &payload).await;
        Ok(payload)
    }

    async fn fetch_blob(&self, hash: BlobHash, bytes: Option<u64>) -> Result<(), PayloadError> {
        self.progress.blob.send_replace(Some(hash));
        self.blobs.ensure_with_members(hash, bytes).await.map_err(PayloadError::Blob)?;
        Ok(())
    }
}

/// Why the payload of an attempt could not be prepared.
#[derive(Debug)]
pub enum PayloadError {
    /// A blob is unavailable.
    Blob(FetchError),
    /// A placeholder cannot be filled.
    Fill(InterpolationError),
    /// A shell could run a part of a result.
    Unsafe(UnsafeValue),
    /// The task of a guest uses the result of a private task.
    Private,
    /// A step of the [`AttemptPreparer`](crate::hooks::AttemptPreparer) has failed.
    Preparer(Box<dyn PreparationFailure>),
}

impl From<BlobError> for PayloadError {
    fn from(error: BlobError) -> Self {
        Self::Blob(error.into())
    }
}

/// The part of a download that has arrived.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct DownloadProgress {
    /// The bytes that have arrived.
    pub bytes_done: u64,
    /// The whole length, if the server has told it.
    pub bytes: Option<u64>,
}

/// The progress of fetching an attempt's data.
#[derive(Default)]
pub struct FetchProgress {
    /// The blob that is being fetched.
    pub blob: watch::Sender<Option<BlobHash>>,
    /// The URL download that is running.
    pub download: watch::Sender<Option<DownloadProgress>>,
    /// The progress at the time of the last report. Nobody subscribes to these two channels; they only hold a value.
    reported_blob: watch::Sender<BlobSample>,
    reported_download: watch::Sender<Option<DownloadSample>>,
}

/// The progress of a blob at the time of a report.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct BlobSample {
    hash: Option<BlobHash>,
    bytes_done: u64,
}

/// The progress of a download at the time of a report.
struct DownloadSample {
    taken_at: Instant,
    bytes_done: u64,
}

impl FetchProgress {
    /// The bytes per second of the download since the last report.
    fn download_rate(&self, bytes_done: u64) -> Option<u64> {
        let sample = DownloadSample { taken_at: Instant::now(), bytes_done };
        let previous = self.reported_download.send_replace(Some(sample))?;

        let new_bytes = bytes_done.checked_sub(previous.bytes_done)?;
        let elapsed_ms = u64::try_from(previous.taken_at.elapsed().as_millis()).ok()?;
        new_bytes.saturating_mul(1_000).checked_div(elapsed_ms)
    }

    /// The text of the next report.
    pub(super) async fn describe(&self, blobs: &BlobRepository) -> String {
        let hash = *self.blob.borrow();
        let arrival = blobs.arrival(hash.as_slice()).await;

        if let Some(DownloadProgress { bytes_done, bytes }) = *self.download.borrow() {
            let total = bytes.map(|bytes| format!(" of {}", show_size(bytes))).unwrap_or_default();
            let rate =
                self.download_rate(bytes_done).map(|rate| format!(", {}/s", show_size(rate))).unwrap_or_default();
            return format!("downloading its data: {}{total}{rate}", show_size(bytes_done));
        }

        let sample = BlobSample { hash, bytes_done: arrival.bytes_done };
        let previous = self.reported_blob.send_replace(sample);
        if sample == previous || sample.bytes_done == 0 {
            "waits for its data".to_owned()
        } else {
            format!("fetching its data: {} of {}", show_size(arrival.bytes_done), show_size(arrival.bytes))
        }
    }
}
