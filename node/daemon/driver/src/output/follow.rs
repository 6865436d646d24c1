//! Follows a task's output from device to device: reads from the device that runs it, or from a copy if that device is
//! gone, and continues with the next attempt. Output that no device has any more is taken from the result.
//!
//! The *journal* of an attempt is its live output: stdout and stderr in the order in which they were written. A *copy of
//! the output* is that journal on another device. A *copy of an attempt* is a second run of a late attempt on another
//! device; its field `beside` has the epoch of the original. The field `guardian` names the coordinator of an attempt.

use crate::handle::DriverHandle;
use crate::output::stored_output::StoredOutput;
use crate::output::task_news::news;
use rc_node_base::boxed;
use rc_node_handler::OutputStream;
use rc_node_model::log_event::{AttemptProgress, LogEvent};
use rc_node_model::reports::{AttemptReport, DriverError, TaskReport};
use rc_node_model::states::OpenAttempt;
use rc_node_runner::live::{LiveFrame, LiveRequest, OutputChunk};
use rc_node_streams::network::PeerStream;
use rc_scheduler::{Epoch, SchedulerEvent, TaskId};
use std::pin::pin;
use std::time::Duration;
use tokio::sync::{broadcast, mpsc};
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

/// Limit on the events that wait for the receiver. When the queue is full, the source waits.
const EVENTS_MAX: usize = 64;
/// Time for a device to accept a stream, and to send the next frame when it is only asked for existing output.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(2);
/// Stored output is reported in parts of this size.
const PART_BYTES: usize = 64 * 1024;
/// Time for the device that runs the attempt to send its last output after the other devices know that the attempt has
/// ended.
const LAST_OUTPUT_TIME: Duration = Duration::from_millis(1500);

impl DriverHandle {
    /// Reports the output of a task so far and, with `stay`, until the task has ended. Drop the receiver to stop.
    ///
    /// # Errors
    /// As [`DriverHandle::task`].
    pub async fn logs(&self, task: TaskId, stay: bool) -> Result<mpsc::Receiver<LogEvent>, DriverError> {
        let news = self.watch();
        // Fails early if the task does not exist.
        self.task(task).await?;

        let (sender, events) = mpsc::channel(EVENTS_MAX);
        let follower =
            LogFollower { handle: self.clone(), task, stay, sender, news, reported: ReportedOutput::default() };
        boxed::spawn(async move {
            let sender = follower.sender.clone();
            if let Err(error) = follower.run().await {
                // An error means that nobody reads the events any more.
                drop(sender.send(LogEvent::Broken(error.to_string())).await);
            }
        });
        Ok(events)
    }

    /// The state of a task's running attempt, as its device reports it; `None` if that device does not answer at once.
    ///
    /// # Errors
    /// As [`DriverHandle::task`].
    pub async fn live_state(&self, task: TaskId) -> Result<Option<AttemptProgress>, DriverError> {
        let report = self.task(task).await?;
        let Some(attempt) = report.attempts.last() else { return Ok(None) };
        if report.status.is_terminal() {
            return Ok(None);
        }

        let live = self.live();
        // Asks for the output after its end, because only the state is wanted.
        let request = LiveRequest::Follow { key: (task, attempt.epoch), from: u64::MAX, stay: false };
        let read_state = async {
            let mut stream = live.open(attempt.device, request).await.ok()?;
            match LiveFrame::read(&mut stream).await.ok()? {
                LiveFrame::State(state) => Some(state),
                _ => None,
            }
        };
        Ok(timeout(ANSWER_TIME_MAX / 4, read_state).await.ok().flatten())
    }
}

/// The part of an attempt's output that has been reported.
#[derive(Debug, Default)]
struct ReportedOutput {
    /// The position to continue from, in bytes of both streams together.
    at: u64,
    /// Bytes reported of stdout and of stderr, indexed by [`OutputStream`].
    streams: [u64; 2],
    /// Some output was skipped.
    has_gap: bool,
    /// A device reported the end of the output.
    is_complete: bool,
    /// The beginning of the attempt was reported.
    has_begun: bool,
    /// The last speculative copy of the attempt that was reported.
    copy: Option<Epoch>,
    state: AttemptProgress,
}

/// Why reading from a device ended.
#[derive(PartialEq)]
enum FollowOutcome {
    /// Everything was read, and the attempt has ended.
    Complete,
    /// Everything so far was read.
    CaughtUp,
    /// The device does not know the attempt, or does not answer.
    Unavailable,
}

/// Sends the output of one task to one receiver.
struct LogFollower {
    handle: DriverHandle,
    task: TaskId,
    /// The follower waits for new output until the task has ended.
    stay: bool,
    sender: mpsc::Sender<LogEvent>,
    news: broadcast::Receiver<SchedulerEvent>,
    reported: ReportedOutput,
}

/// Ends the follower when nobody reads its events any more.
const RECEIVER_DROPPED: DriverError = DriverError::Stopping;

impl LogFollower {
    async fn emit(&self, event: LogEvent) -> Result<(), DriverError> {
        self.sender.send(event).await.map_err(|_| RECEIVER_DROPPED)
    }

    /// Waits for the next event about the task.
    async fn wait_for_news(&mut self) -> Result<(), DriverError> {
        tokio::select! {
            () = self.sender.closed() => Err(RECEIVER_DROPPED),
            () = news(&mut self.news, self.task) => Ok(()),
        }
    }

    async fn run(mut self) -> Result<(), DriverError> {
        let mut last = None;
        loop {
            let report = self.handle.task(self.task).await?;
            // An attempt that goes on under a later lease is not reported again.
            last = last.map(|last| current_state(&report, last));
            let last_epoch = last.as_ref().map(|last| last.epoch);

            if let Some(attempt) = next_attempt(&report, last_epoch).cloned() {
                self.reported = ReportedOutput::default();
                last = Some(self.follow_attempt(attempt).await?);
            } else if report.status.is_terminal() {
                return self.emit_task_end(&report, last_epoch).await;
            } else if self.stay {
                self.wait_for_news().await?;
            } else {
                return Ok(());
            }
        }
    }

    async fn emit_task_end(&mut self, report: &TaskReport, last_epoch: Option<Epoch>) -> Result<(), DriverError> {
        let mut truncated = self.reported.has_gap;
        if report.decided.is_some() && report.decided == last_epoch {
            truncated |= self.emit_stored_rest(report).await?;
        }
        self.emit(LogEvent::Ended { status: report.status, truncated }).await
    }

    /// Reports one attempt until it is over, or until everything so far was reported. Returns its latest state.
    async fn follow_attempt(&mut self, mut attempt: AttemptReport) -> Result<AttemptReport, DriverError> {
        loop {
            let report = self.handle.task(self.task).await?;
            attempt = current_state(&report, attempt);
            self.emit_new_copy(&report, &attempt).await?;

            let stay = self.stay && !is_over(&report, attempt.epoch);
            let is_complete = self.read_any(&report, &attempt, stay).await?;
            if stay && !is_complete {
                self.wait_for_news().await?;
                continue;
            }

            let latest = self.handle.task(self.task).await?;
            let has_later_lease = current_state(&latest, attempt.clone()).epoch != attempt.epoch;
            if has_later_lease {
                // The same attempt goes on under the later lease, so more output may follow.
                self.reported.is_complete = false;
                continue;
            }

            self.emit_if_replaced(&latest, &attempt).await?;
            return Ok(attempt);
        }
    }

    /// Reports the end of an attempt that has started, has not decided the task, and is followed by another attempt.
    async fn emit_if_replaced(&self, report: &TaskReport, attempt: &AttemptReport) -> Result<(), DriverError> {
        let row = report.attempts.iter().find(|row| row.epoch == attempt.epoch);
        let has_started = self.reported.has_begun || row.is_some_and(|row| row.started_wall_ms.is_some());
        let has_successor = report.attempts.iter().any(|row| row.epoch > attempt.epoch);
        let is_deciding = report.decided == Some(attempt.epoch);
        if !has_started || !has_successor || is_deciding {
            return Ok(());
        }

        let outcome = row.map_or_else(String::new, |row| row.outcome.clone());
        self.emit(LogEvent::Over { attempt: attempt.attempt, device: attempt.device, outcome }).await
    }

    /// Reads from the devices that may have the attempt's output, first from the one that runs it. Returns whether
    /// everything was reported.
    async fn read_any(
        &mut self,
        report: &TaskReport,
        attempt: &AttemptReport,
        stay: bool,
    ) -> Result<bool, DriverError> {
        if self.read_record(report, attempt).await? {
            return Ok(true);
        }

        let live = self.handle.live().clone();
        let mut devices = vec![attempt.device, live.me(), attempt.guardian];
        devices.extend(report.acceptor);
        devices.extend(self.handle.replica_set(self.task).await?);

        let mut asked = Vec::new();
        for device in devices {
            if asked.contains(&device) {
                continue;
            }
            asked.push(device);

            let is_source = device == attempt.device;
            // A gap in a copy of the output is not skipped while the attempt is being followed, because the attempt's
            // own device may come back with the missing part.
            let may_skip = is_source || !stay;
            // A copy of the output is read only once, because only the attempt's own device has new output.
            let stay = stay && is_source;
            let request = LiveRequest::Follow { key: (self.task, attempt.epoch), from: self.reported.at, stay };

            // The task may end while the stream is being opened, and its record may then have all of the output.
            let mut opening = pin!(timeout(ANSWER_TIME_MAX, live.open(device, request)));
            let opened = loop {
                tokio::select! {
                    opened = &mut opening => break opened,
                    () = news(&mut self.news, self.task), if self.stay => {}
                }
                if self.read_record(&self.handle.task(self.task).await?, attempt).await? {
                    return Ok(true);
                }
            };
            let Ok(Ok(stream)) = opened else { continue };

            match self.read_from(stream, attempt, stay, may_skip).await? {
                FollowOutcome::Complete => return Ok(true),
                // No copy has more output than the attempt's own device.
                FollowOutcome::CaughtUp if is_source => return Ok(false),
                // The next device may have a newer copy.
                FollowOutcome::CaughtUp | FollowOutcome::Unavailable => {}
            }
        }
        Ok(false)
    }

    /// Reports the rest of the output from the record, if the record has all of it: a short command ends sooner than a
    /// stream to its device opens and answers. Returns whether nothing is left to read.
    async fn read_record(&mut self, report: &TaskReport, attempt: &AttemptReport) -> Result<bool, DriverError> {
        // If a copy of the attempt has decided the task, the device of the original attempt is slow or offline. So the
        // follower does not wait for the rest of its output, unless the task has itself asked for speculative copies.
        let is_beaten_by_copy =
            report.attempts.iter().any(|row| row.beside == Some(attempt.epoch) && Some(row.epoch) == report.decided);
        if is_beaten_by_copy && self.stay && !report.spec.as_ref().is_some_and(|spec| spec.speculative) {
            return Ok(true);
        }

        let Some(pieces) = StoredOutput::journal(&self.handle, report, attempt.epoch).await else { return Ok(false) };
        for piece in pieces {
            let piece = piece.rest_from(self.reported.at);
            if !piece.bytes.is_empty() {
                self.emit_output(attempt, piece).await?;
            }
        }

        self.reported.is_complete = true;
        Ok(true)
    }

    /// Reads from one device. Without `may_skip`, stops at the first output that the device lacks.
    async fn read_from(
        &mut self,
        stream: Box<dyn PeerStream>,
        attempt: &AttemptReport,
        stay: bool,
        may_skip: bool,
    ) -> Result<FollowOutcome, DriverError> {
        let (frame_sender, mut frames) = mpsc::channel(4);
        // Reads in a separate task, because reading must not be cancelled in the middle of a frame.
        let _reader = AbortOnDropHandle::new(boxed::spawn(forward_frames(stream, frame_sender)));

        let sender = self.sender.clone();
        let mut deadline = (!stay).then(|| Instant::now() + ANSWER_TIME_MAX);
        loop {
            let frame = tokio::select! {
                biased;
                frame = frames.recv() => frame,
                () = sender.closed() => return Err(RECEIVER_DROPPED),
                () = sleep_until_or_forever(deadline) => return Ok(FollowOutcome::Unavailable),
                () = news(&mut self.news, self.task), if self.stay => {
                    let report = self.handle.task(self.task).await?;
                    self.emit_new_copy(&report, attempt).await?;
                    if self.read_record(&report, attempt).await? {
                        return Ok(FollowOutcome::Complete);
                    }
                    if deadline.is_none() && is_over(&report, attempt.epoch) {
                        deadline = Some(Instant::now() + LAST_OUTPUT_TIME);
                    }
                    continue;
                }
            };
            // Each frame restarts the deadline, if there is one.
            if deadline.is_some() {
                deadline = Some(Instant::now() + ANSWER_TIME_MAX);
            }

            match frame {
                Some(LiveFrame::Output(piece)) if !may_skip && piece.at > self.reported.at => {
                    return Ok(FollowOutcome::Unavailable);
                }
                Some(LiveFrame::Output(piece)) => self.emit_output(attempt, piece).await?,
                Some(LiveFrame::State(state)) => {
                    if self.reported.state != state && state != AttemptProgress::default() {
                        self.reported.state = state.clone();
                        self.emit_attempt_start(attempt).await?;
                        self.emit(LogEvent::State(state)).await?;
                    }
                }
                Some(LiveFrame::End(at)) => {
                    self.emit_gap(at).await?;
                    self.reported.is_complete = true;
                    return Ok(FollowOutcome::Complete);
                }
                Some(LiveFrame::Open(_)) => return Ok(FollowOutcome::CaughtUp),
                Some(LiveFrame::Absent | LiveFrame::About(_)) | None => return Ok(FollowOutcome::Unavailable),
            }
        }
    }

    /// Reports the beginning of the attempt, once.
    async fn emit_attempt_start(&mut self, attempt: &AttemptReport) -> Result<(), DriverError> {
        if std::mem::replace(&mut self.reported.has_begun, true) {
            return Ok(());
        }
        self.emit(LogEvent::Attempt { epoch: attempt.epoch, attempt: attempt.attempt, device: attempt.device }).await
    }

    /// Reports each new copy of an attempt once, as long as the attempt itself is still running.
    async fn emit_new_copy(&mut self, report: &TaskReport, attempt: &AttemptReport) -> Result<(), DriverError> {
        let copies = report.attempts.iter().filter(|row| row.beside == Some(attempt.epoch) && goes_on(row));
        let Some(copy) = copies.max_by_key(|row| row.epoch) else { return Ok(()) };
        let is_new = self.reported.copy < Some(copy.epoch);
        if !is_new || !self.stay || is_over(report, attempt.epoch) {
            return Ok(());
        }

        self.reported.copy = Some(copy.epoch);
        self.emit(LogEvent::Copy { attempt: attempt.attempt, device: copy.device }).await
    }

    /// Reports a gap if the output before `at` has not all been reported.
    async fn emit_gap(&mut self, at: u64) -> Result<(), DriverError> {
        if at <= self.reported.at {
            return Ok(());
        }

        let bytes = at - self.reported.at;
        self.reported.at = at;
        self.reported.has_gap = true;
        self.emit(LogEvent::Missing(bytes)).await
    }

    async fn emit_output(&mut self, attempt: &AttemptReport, piece: OutputChunk) -> Result<(), DriverError> {
        let OutputChunk { at, stream, offset, bytes } = piece;
        self.emit_attempt_start(attempt).await?;

        if self.reported.at == 0 && at > 0 {
            // This piece follows `offset` bytes of its own stream. The other bytes before it belong to the other stream.
            let mut before = [at.saturating_sub(offset); 2];
            before[stream as usize] = offset;
            self.emit_stored_beginning(attempt.epoch, before).await?;
        }
        self.emit_gap(at).await?;

        self.reported.at = self.reported.at.max(at.saturating_add(bytes.len() as u64));
        self.reported.streams[stream as usize] = offset.saturating_add(bytes.len() as u64);
        self.emit(LogEvent::Output { stream, offset, bytes }).await
    }

    /// Reports the beginning of an attempt's output if its journal starts later. The result has the first part of each
    /// stream; `before` is the number of bytes of each stream that the journal lacks.
    async fn emit_stored_beginning(&mut self, epoch: Epoch, before: [u64; 2]) -> Result<(), DriverError> {
        let report = self.handle.task(self.task).await?;
        if report.decided != Some(epoch) || !report.status.is_terminal() {
            return Ok(());
        }

        for stored in StoredOutput::of(&self.handle, &report).await.streams {
            let missing_bytes = usize::try_from(before[stored.stream as usize]).unwrap_or(usize::MAX);
            let stored = if missing_bytes > stored.bytes.len() { stored.complete(&self.handle).await } else { stored };

            let length = missing_bytes.min(stored.bytes.len());
            if length > 0 && stored.exact {
                self.reported.at = self.reported.at.saturating_add(length as u64);
                self.reported.streams[stored.stream as usize] = length as u64;
                self.emit_stored(stored.stream, &stored.bytes[..length], 0).await?;
            }
        }
        Ok(())
    }

    /// Reports output from the result that was not reported yet. Returns whether some of it is still missing.
    async fn emit_stored_rest(&mut self, report: &TaskReport) -> Result<bool, DriverError> {
        let ReportedOutput { streams: reported_bytes, is_complete, has_gap, .. } = self.reported;

        let mut is_truncated = false;
        for stored in StoredOutput::of(&self.handle, report).await.streams {
            let stored = if stored.is_cut && !is_complete { stored.complete(&self.handle).await } else { stored };
            is_truncated |= stored.is_cut && !is_complete;

            let offset = usize::try_from(reported_bytes[stored.stream as usize]).unwrap_or(usize::MAX);
            // If the stored text has replacement characters, its positions differ from those of the live output.
            let is_offset_valid = offset == 0 || stored.exact;
            if !has_gap && is_offset_valid && offset < stored.bytes.len() {
                self.emit_stored(stored.stream, &stored.bytes, offset).await?;
            }
        }
        Ok(is_truncated)
    }

    /// Reports stored output from `offset` on.
    async fn emit_stored(&self, stream: OutputStream, bytes: &[u8], mut offset: usize) -> Result<(), DriverError> {
        for part in bytes[offset..].chunks(PART_BYTES) {
            self.emit(LogEvent::Output { stream, offset: offset as u64, bytes: part.to_vec() }).await?;
            offset += part.len();
        }
        Ok(())
    }
}

/// Passes on the frames of a stream until it ends or fails, or until the receiver is dropped.
async fn forward_frames(mut stream: Box<dyn PeerStream>, frames: mpsc::Sender<LiveFrame>) {
    while let Ok(frame) = LiveFrame::read(&mut stream).await {
        if frames.send(frame).await.is_err() {
            return;
        }
    }
}

async fn sleep_until_or_forever(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

/// The first attempt after the epoch `after`. Attempts after the one that decided the task are left out.
fn next_attempt(report: &TaskReport, after: Option<Epoch>) -> Option<&AttemptReport> {
    report
        .attempts
        .iter()
        .filter(|attempt| after.is_none_or(|after| attempt.epoch > after))
        .find(|attempt| report.decided.is_none_or(|decided| attempt.epoch <= decided))
}

/// The state of an attempt in a newer report. If the attempt goes on under a later lease, the report lists only that
/// lease.
fn current_state(report: &TaskReport, attempt: AttemptReport) -> AttemptReport {
    let listed = report.attempts.iter().find(|row| row.epoch == attempt.epoch);
    listed.or_else(|| report.attempts.iter().find(|row| is_continuation(row, &attempt))).cloned().unwrap_or(attempt)
}

/// Whether `row` is a later lease for the same attempt, which the attempt's device has granted to itself.
fn is_continuation(row: &AttemptReport, attempt: &AttemptReport) -> bool {
    row.device == attempt.device
        && row.guardian == attempt.device
        && row.attempt == attempt.attempt
        && row.epoch > attempt.epoch
        && row.beside.is_none()
}

fn goes_on(row: &AttemptReport) -> bool {
    OpenAttempt::goes_on(&row.outcome)
}

/// Returns whether the attempt will not continue.
fn is_over(report: &TaskReport, epoch: Epoch) -> bool {
    let row = report.attempts.iter().find(|row| row.epoch == epoch);
    let is_successor = |other: &AttemptReport| other.epoch > epoch && other.beside.is_none();
    report.status.is_terminal() || !row.is_some_and(goes_on) || report.attempts.iter().any(is_successor)
}
