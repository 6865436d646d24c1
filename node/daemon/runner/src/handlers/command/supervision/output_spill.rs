//! Stores long output as a whole. A result holds only the beginning of each stream; once a stream is longer, all of it
//! goes into a blob as it comes, which the result names as `stdout_blob` or `stderr_blob`. A stream beyond
//! [`STREAM_BYTES_MAX`], or more for a filter, is not stored,
//! because blobs are copied to another device, and none is if blobs take half of
//! the room that they may take. Then the result has its length, `stdout_length` or `stderr_length`.

use std::sync::Arc;

use rc_node_secrets::OutputMask;
use rc_scheduler::BlobRef;
use tokio::io::{AsyncWriteExt, DuplexStream};
use tokio::sync::Mutex;
use tokio_util::task::AbortOnDropHandle;

use rc_node_handler::{OutputStream, STREAM_BYTES_MAX, TaskContext};
use rc_node_model::command::result::ResultOutput;
use rc_node_model::task::error::TaskError;

use super::output::CHUNK_BYTES;
use super::rerun_alarm::{RerunAlarm, RunVerdict};

/// Size of the buffer between the output and the blob.
const PIPE_BYTES: usize = 64 * 1024;
/// A filter may print so many bytes more for each byte of its standard input.
const FILTER_GROWTH: u64 = 4;
/// Limit on the standard output that waits for a verdict on its run.
const HELD_BYTES_MAX: usize = 4 << 20;

/// A blob that is being written. Dropping it discards the blob: the first field is dropped first.
struct SpillBlob {
    stored: AbortOnDropHandle<Result<BlobRef, TaskError>>,
    pipe: DuplexStream,
}

/// One stream, from its beginning.
#[derive(Default)]
pub(crate) struct StreamSpill {
    bytes: u64,
    /// The length that is stored beyond the usual limit.
    extra_bytes: u64,
    draft: Option<SpillBlob>,
    /// Hides the values of the attempt's secrets.
    mask: Option<OutputMask>,
    /// Output that follows the start of a placeholder is wrong, and nobody gets it.
    pub(crate) placeholders: Option<crate::handlers::command::diagnosis::placeholders::CommandPlaceholders>,
    pub(super) rerun_alarm: Option<RerunAlarm>,
    /// The standard output that waits for the alarm's verdict.
    held: Vec<u8>,
}

impl StreamSpill {
    /// Takes the next output and gives it to the context, both without the values of secrets. An empty chunk ends the
    /// stream.
    pub(crate) async fn pass_on(&mut self, ctx: &TaskContext, stream: OutputStream, chunk: &[u8]) {
        let mask = ctx.hidden_values().map(|values| self.mask.get_or_insert_with(|| OutputMask::new(values)));
        let masked = mask.map(|mask| if chunk.is_empty() { mask.finish() } else { mask.push(chunk) });
        let chunk = masked.as_deref().unwrap_or(chunk);
        if chunk.is_empty() || self.placeholders.as_ref().is_some_and(|it| it.started().is_some()) {
            return;
        }

        if let Some(alarm) = &self.rerun_alarm {
            if stream == OutputStream::Stdout {
                self.held.extend_from_slice(chunk);
                return self.judge_held(ctx, chunk).await;
            }
            // Errors always leave, because they explain the repetition.
            alarm.judge(stream, chunk, false);
        }
        self.write(ctx, stream, chunk).await;
        ctx.output(stream, chunk);
    }

    pub(super) const fn is_holding(&self) -> bool {
        !self.held.is_empty()
    }

    /// Passes on the held output if its run is sound. `latest` is the part that the alarm has not seen.
    pub(super) async fn judge_held(&mut self, ctx: &TaskContext, latest: &[u8]) {
        let Some(alarm) = &self.rerun_alarm else { return };
        match alarm.judge(OutputStream::Stdout, latest, self.held.len() >= HELD_BYTES_MAX) {
            RunVerdict::Sound => self.release_held(ctx).await,
            RunVerdict::Undecided => {}
            RunVerdict::Spoiled => self.held.clear(),
        }
    }

    async fn release_held(&mut self, ctx: &TaskContext) {
        for chunk in std::mem::take(&mut self.held).chunks(CHUNK_BYTES) {
            self.write(ctx, OutputStream::Stdout, chunk).await;
            ctx.output(OutputStream::Stdout, chunk);
        }
    }

    /// Takes the next output, before the context does. Cancelling it discards the blob.
    async fn write(&mut self, ctx: &TaskContext, stream: OutputStream, chunk: &[u8]) {
        let kept_max = ctx.limits().output_bytes_max as u64;
        let before = self.bytes;
        self.bytes += chunk.len() as u64;
        let draft = self.draft.take();
        if self.bytes <= kept_max || self.bytes > STREAM_BYTES_MAX + self.extra_bytes {
            return;
        }

        let (mut draft, beginning) = match draft {
            Some(draft) => (draft, Vec::new()),
            None if before <= kept_max && ctx.blobs().is_some_and(|blobs| blobs.has_plenty()) => {
                let (stdout, stderr) = ctx.captured();
                (SpillBlob::new(ctx.clone()), if stream == OutputStream::Stdout { stdout.bytes } else { stderr.bytes })
            }
            // It is not stored, or could not be.
            None => return,
        };

        let written = async {
            draft.pipe.write_all(&beginning).await?;
            draft.pipe.write_all(chunk).await
        };
        if written.await.is_ok() {
            self.draft = Some(draft);
        }
    }

    /// The blob with all of the stream; `None` if the stream was short, too long, or could not be stored.
    async fn finish(&mut self) -> Option<BlobRef> {
        let SpillBlob { stored, pipe } = self.draft.take()?;
        drop(pipe);
        stored.await.ok()?.ok()
    }
}

impl SpillBlob {
    fn new(ctx: TaskContext) -> Self {
        let (pipe, source) = tokio::io::duplex(PIPE_BYTES);
        let stored = tokio::spawn(async move { ctx.put_blob(source).await });
        Self { stored: AbortOnDropHandle::new(stored), pipe }
    }
}

/// Both streams of a command.
#[derive(Clone, Default)]
pub(crate) struct OutputSpill {
    pub(crate) stdout: Arc<Mutex<StreamSpill>>,
    pub(crate) stderr: Arc<Mutex<StreamSpill>>,
}

impl OutputSpill {
    /// The streams of a command whose standard input has this length.
    pub(crate) fn of_filter(input_bytes: u64) -> Self {
        let stdout = StreamSpill { extra_bytes: FILTER_GROWTH * input_bytes, ..StreamSpill::default() };
        Self { stdout: Arc::new(Mutex::new(stdout)), ..Self::default() }
    }

    /// Streams that are never stored.
    pub(crate) fn unstored() -> Self {
        let stream = || Arc::new(Mutex::new(StreamSpill { bytes: STREAM_BYTES_MAX, ..StreamSpill::default() }));
        Self { stdout: stream(), stderr: stream() }
    }

    /// Passes on the output that was still held back when the command ended. Call it if the run counts.
    pub(crate) async fn release_held(&self, ctx: &TaskContext) {
        self.stdout.lock().await.release_held(ctx).await;
    }

    /// Adds the blobs of long streams to the result.
    pub(crate) async fn store(&self, result: &mut ResultOutput) {
        for (hash, spill) in [(&mut result.stdout_blob, &self.stdout), (&mut result.stderr_blob, &self.stderr)] {
            *hash = spill.lock().await.finish().await.map(|blob| blob.hash.to_string());
        }
    }

    /// Adds the lengths of the long streams that the result has no blob of. Does not wait.
    pub(crate) fn add_lengths(&self, ctx: &TaskContext, result: &mut ResultOutput) {
        let length = |spill: &Mutex<StreamSpill>, blob: &Option<String>| {
            let bytes = spill.try_lock().map_or(0, |spill| spill.bytes);
            (bytes > ctx.limits().output_bytes_max as u64 && blob.is_none()).then_some(bytes)
        };
        result.stdout_length = length(&self.stdout, &result.stdout_blob);
        result.stderr_length = length(&self.stderr, &result.stderr_blob);
    }
}
