//! The output stored in a task's result: the beginning of each stream, up to a limit, and the blobs that hold all of a
//! longer one.

use crate::handle::DriverHandle;
use data_encoding::BASE64;
use rc_node_handler::{OutputStream, STREAM_BYTES_MAX};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::command::result::ResultOutput;
use rc_node_model::reports::TaskReport;
use rc_node_model::stored_forms::is_cut;
use rc_node_runner::live::OutputChunk;
use rc_node_store::blobs::BodyBlobs;
use rc_scheduler::{BlobHash, BlobRef, Epoch};
use serde::Deserialize;

/// The stored part of both streams.
#[derive(Debug)]
pub(crate) struct StoredOutput {
    pub(crate) streams: [StoredStream; 2],
    /// How the streams were interleaved: the numbers of bytes that went to stdout, then to stderr, then to stdout again, and
    /// so on. Empty if that is unknown.
    order: Vec<usize>,
}

/// The stored part of a stream.
#[derive(Debug)]
pub(crate) struct StoredStream {
    pub(crate) stream: OutputStream,
    pub(crate) bytes: Vec<u8>,
    /// Whether `bytes` are certain to be the bytes that were written. A result may have only text, with U+FFFD in place
    /// of invalid UTF-8. In such a text, the positions may differ from those in the original stream.
    pub(crate) exact: bool,
    /// The stream is longer than `bytes`.
    pub(crate) is_cut: bool,
    /// The blob with the whole stream, if the stream is longer than `bytes`.
    whole: Option<BlobRef>,
}

impl StoredStream {
    fn new(stream: OutputStream, text: String, base64: Option<String>) -> Self {
        let decoded = base64.and_then(|base64| BASE64.decode(base64.as_bytes()).ok());
        let exact = decoded.is_some() || !text.contains(char::REPLACEMENT_CHARACTER);
        Self { stream, bytes: decoded.unwrap_or_else(|| text.into_bytes()), exact, is_cut: false, whole: None }
    }

    /// Replaces the beginning by all of the stream, if it was stored.
    pub(crate) async fn complete(mut self, handle: &DriverHandle) -> Self {
        if let Some(blob) = self.whole.take()
            && let Ok(bytes) = handle.blobs().load(blob, STREAM_BYTES_MAX).await
        {
            self.bytes = bytes;
            self.exact = true;
            self.is_cut = false;
        }
        self
    }
}

/// The fields of an outcome's body that describe its output.
#[derive(Default, Deserialize)]
#[serde(default)]
struct StoredOutputBody {
    stdout: String,
    stderr: String,
    stdout_base64: Option<String>,
    stderr_base64: Option<String>,
    /// Some field was too long and has been shortened.
    truncated: bool,
    /// The names of the shortened fields.
    cut: Vec<String>,
    output_order: Vec<usize>,
    result: serde_json::Value,
}

impl StoredOutputBody {
    /// Reads the body from the record, or from the blob that the record names. If that blob is unavailable, the body is
    /// empty and counts as truncated.
    async fn load(handle: &DriverHandle, report: &TaskReport, body_blobs: &BodyBlobs) -> Self {
        let blobs = handle.blobs();
        let bytes = match body_blobs.body {
            // A body that was too long for the record is one of the task's files, and has been removed with them.
            Some(_) if report.are_files_removed() && body_blobs.long_body().is_some() => None,
            // This device is a guest, and the output is private.
            Some(_) if !handle.gets_output_of(report) => None,
            Some(blob) => blobs.load(blob, blobs.payload_bytes_max()).await.ok(),
            None => Some(report.outcome.as_ref().map(|outcome| outcome.body.to_vec()).unwrap_or_default()),
        };

        match bytes {
            Some(bytes) => serde_json::from_slice(&bytes).unwrap_or_default(),
            None => Self { truncated: true, ..Self::default() },
        }
    }
}

/// Finds the blob with this hash among the blobs that an attempt has produced.
fn produced_blob(body_blobs: &BodyBlobs, hash: &str) -> Option<BlobRef> {
    let hash: BlobHash = hash.parse().ok()?;
    body_blobs.made.iter().chain(&body_blobs.awaited).find(|blob| blob.hash == hash).copied()
}

impl StoredOutput {
    /// Reads the output of a task. It is empty if there is no result, and empty and cut if the result's blob is
    /// unavailable.
    pub(crate) async fn of(handle: &DriverHandle, report: &TaskReport) -> Self {
        let body_blobs = report.outcome.as_ref().map(|outcome| BodyBlobs::of(&outcome.body)).unwrap_or_default();
        let body = StoredOutputBody::load(handle, report, &body_blobs).await;
        let result: ResultOutput = if body.result.is_object() {
            serde_json::from_value(body.result).unwrap_or_default()
        } else {
            ResultOutput::default()
        };

        // If a program could not be started, the explanation is only in the result.
        let is_command = result.return_code.is_some();
        let stdout = if body.stdout.is_empty() && is_command { result.stdout } else { body.stdout };
        let stderr = if body.stderr.is_empty() && is_command { result.stderr } else { body.stderr };
        let mut streams = [
            StoredStream::new(OutputStream::Stdout, stdout, body.stdout_base64),
            StoredStream::new(OutputStream::Stderr, stderr, body.stderr_base64),
        ];

        let hashes = [("stdout", result.stdout_blob), ("stderr", result.stderr_blob)];
        for (stream, (name, hash)) in streams.iter_mut().zip(hashes) {
            stream.is_cut = is_cut(name, body.truncated, &body.cut);
            if !report.are_files_removed() {
                stream.whole = hash.and_then(|hash| produced_blob(&body_blobs, &hash));
            }
        }

        Self { streams, order: body.output_order }
    }

    /// Rebuilds the journal of a command: its output as chunks, in the order in which they were written. Returns `None`
    /// unless the attempt `epoch` has ended the task, and its result is short and has all of the output and its order.
    pub(crate) async fn journal(handle: &DriverHandle, report: &TaskReport, epoch: Epoch) -> Option<Vec<OutputChunk>> {
        let is_command = report.spec.as_ref()?.task_type == CommandPayload::TASK_TYPE;
        let is_short = BodyBlobs::of(&report.outcome.as_ref()?.body).long_body().is_none();
        if !(is_command && is_short && report.status.is_terminal() && report.decided == Some(epoch)) {
            return None;
        }
        Self::of(handle, report).await.pieces()
    }

    /// Interleaves the two streams as `order` says. Returns `None` unless that gives exactly the output that was written.
    fn pieces(self) -> Option<Vec<OutputChunk>> {
        let lengths = self.streams.each_ref().map(|stored| stored.bytes.len());
        // If a stream is empty, the order is obvious.
        let order = if lengths.contains(&0) { lengths.to_vec() } else { self.order };

        let mut pieces = Vec::new();
        let mut offsets = [0_usize; 2];
        for (turn, length) in order.into_iter().enumerate().filter(|(_, length)| *length > 0) {
            // Even turns belong to stdout, and odd turns to stderr.
            let stream_index = turn % 2;
            let stored = &self.streams[stream_index];
            let offset = offsets[stream_index];
            let bytes = stored.bytes.get(offset..offset.checked_add(length)?)?.to_vec();
            let at = (offsets[0] + offsets[1]) as u64;
            pieces.push(OutputChunk { at, stream: stored.stream, offset: offset as u64, bytes });
            offsets[stream_index] += length;
        }

        let is_complete = offsets == lengths && self.streams.iter().all(|stored| stored.exact && !stored.is_cut);
        is_complete.then_some(pieces)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pieces(stdout: &str, stderr: &str, order: &[usize]) -> Option<String> {
        let streams = [(OutputStream::Stdout, stdout), (OutputStream::Stderr, stderr)];
        let streams = streams.map(|(stream, text)| StoredStream::new(stream, text.to_owned(), None));
        let shown = |it: OutputChunk| format!("{}/{} {} ", it.at, it.offset, String::from_utf8(it.bytes).unwrap());
        Some(StoredOutput { streams, order: order.to_vec() }.pieces()?.into_iter().map(shown).collect())
    }

    #[test]
    fn output_is_taken_from_the_record_only_if_its_order_and_its_bytes_are_known() {
        assert_eq!(pieces("", "", &[]).unwrap(), "");
        assert_eq!(pieces("", "E", &[]).unwrap(), "0/0 E ");
        assert_eq!(pieces("abc", "EF", &[0, 1, 2, 1, 1]).unwrap(), "0/0 E 1/0 ab 3/1 F 4/2 c ");
        for order in [&[][..], &[3], &[3, 3], &[1, 2, usize::MAX]] {
            assert_eq!(pieces("abc", "EF", order), None, "{order:?}");
        }
        assert_eq!(pieces("a\u{fffd}", "", &[]), None);
    }
}
