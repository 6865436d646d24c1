//! Follows a task's output from device to device: reads from the device that runs it, or from a copy if that device is
//! gone, and continues with the next attempt. Output that no device has any more is taken from the result.

use super::handle::NodeHandle;
use super::stored_output::StoredOutput;
use super::task_news::news;
use rc_node_base::boxed;
use rc_node_base::network::PeerStream;
use rc_node_handler::OutputStream;
use rc_node_model::log_event::{AttemptProgress, LogEvent};
use rc_node_model::reports::{AttemptReport, DriverError, TaskReport};
use rc_node_model::states::OpenAttempt;
use rc_node_runner::live::{LiveFrame, LiveRequest, OutputChunk};
use rc_scheduler::{Epoch, SchedulerEvent, TaskId};
use std::pin::pin;
use std::time::Duration;
use tokio::sync::{broadcast, mpsc};
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

/// Events waiting for the follower; when the queue is full, the source waits.
const EVENTS_MAX: usize = 64;
/// Time for a device to accept a stream, and to send the next frame when it is only asked for existing output.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(2);
/// Stored output is reported in parts of this size.
const PART_BYTES: usize = 64 * 1024;
/// Time for the device that runs the attempt to send its last output after the others know that it has ended.
const LAST_OUTPUT_TIME: Duration = Duration::from_millis(1500);

impl NodeHandle {
    /// Reports the output of a task so far and, with `stay`, until the task has ended. Drop the receiver to stop.
    ///
    /// # Errors
    /// As [`NodeHandle::task`].
    pub async fn logs(&self, task: TaskId, stay: bool) -> Result<mpsc::Receiver<LogEvent>, DriverError> {
        let news = self.watch();
        self.task(task).await?;
        let (out, events) = mpsc::channel(EVENTS_MAX);
        let follower = LogFollower { handle: self.clone(), task, stay, out, news, reported: ReportedOutput::default() };
        boxed::spawn(async move {
            let out = follower.out.clone();
            if let Err(error) = follower.run().await {
                // An error means that nobody reads the events any more.
                drop(out.send(LogEvent::Broken(error.to_string())).await);
            }
        });
        Ok(events)
    }

    /// The state of a task's running attempt, as its device reports it; `None` if that device does not answer at once.
    ///
    /// # Errors
    /// As [`NodeHandle::task`].
    pub async fn live_state(&self, task: TaskId) -> Result<Option<AttemptProgress>, DriverError> {
        let report = self.task(task).await?;
        let Some(attempt) = report.attempts.last() else { return Ok(None) };
        if report.status.is_terminal() {
            return Ok(None);
        }

        let live = self.live();
        let key = (task, attempt.epoch);
        let ask = async {
            let mut stream =
                live.open(attempt.device, LiveRequest::Follow { key, from: u64::MAX, stay: false }).await.ok()?;
            match LiveFrame::read(&mut stream).await.ok()? {
                LiveFrame::State(state) => Some(state),
                _ => None,
            }
        };
        Ok(timeout(ANSWER_TIME_MAX / 4, ask).await.ok().flatten())
    }
}

/// How much of an attempt has been reported.
#[derive(Debug, Default)]
struct ReportedOutput {
    /// The position to continue from.
    at: u64,
    /// Bytes reported of each stream.
    streams: [u64; 2],
    /// Some output was skipped.
    gap: bool,
    /// A device reported the end of the output.
    all: bool,
    /// The beginning of the attempt was reported.
    attempt: bool,
    /// The last copy reported beside the attempt.
    copy: Option<Epoch>,
    state: AttemptProgress,
}

/// Why reading from a device ended.
#[derive(PartialEq)]
enum FollowOutcome {
    /// Everything was read, and the attempt has ended.
    All,
    /// Everything so far was read.
    Now,
    /// The device does not know the attempt, or does not answer.
    Nothing,
}

struct LogFollower {
    handle: NodeHandle,
    task: TaskId,
    stay: bool,
    out: mpsc::Sender<LogEvent>,
    news: broadcast::Receiver<SchedulerEvent>,
    reported: ReportedOutput,
}

/// Nobody reads the events any more.
const GONE: DriverError = DriverError::Stopping;

impl LogFollower {
    async fn emit(&self, event: LogEvent) -> Result<(), DriverError> {
        self.out.send(event).await.map_err(|_| GONE)
    }

    async fn run(mut self) -> Result<(), DriverError> {
        let mut last = None;
        loop {
            let report = self.handle.task(self.task).await?;
            // An attempt that goes on under a later lease is not reported again.
            last = last.map(|last| present(&report, last));
            let after = last.as_ref().map(|last| last.epoch);
            let counts = |epoch| report.decided.is_none_or(|decided| epoch <= decided);
            let later = |attempt: &&AttemptReport| after.is_none_or(|after| attempt.epoch > after);
            let next = report.attempts.iter().filter(later).find(|attempt| counts(attempt.epoch)).cloned();

            if let Some(attempt) = next {
                self.reported = ReportedOutput::default();
                last = Some(self.attempt(attempt).await?);
            } else if report.status.is_terminal() {
                return self.end(&report, after).await;
            } else if self.stay {
                let out = self.out.clone();
                tokio::select! {
                    () = out.closed() => return Err(GONE),
                    () = news(&mut self.news, self.task) => {}
                }
            } else {
                return Ok(());
            }
        }
    }

    async fn end(&mut self, report: &TaskReport, last: Option<Epoch>) -> Result<(), DriverError> {
        let mut truncated = self.reported.gap;
        if report.decided.is_some() && report.decided == last {
            truncated |= self.rest(report).await?;
        }
        self.emit(LogEvent::Ended { status: report.status, truncated }).await
    }

    /// Reports one attempt until it is over, or until everything so far was reported. Returns its latest state.
    async fn attempt(&mut self, mut attempt: AttemptReport) -> Result<AttemptReport, DriverError> {
        loop {
            let report = self.handle.task(self.task).await?;
            attempt = present(&report, attempt);
            self.copy(&report, &attempt).await?;
            let over = is_over(&report, attempt.epoch);
            let stay = self.stay && !over;
            let all = self.read_any(&report, &attempt, stay).await?;

            if all || !stay {
                let now = self.handle.task(self.task).await?;
                if present(&now, attempt.clone()).epoch != attempt.epoch {
                    self.reported.all = false;
                    continue;
                }

                let row = now.attempts.iter().find(|row| row.epoch == attempt.epoch);
                let started = self.reported.attempt || row.is_some_and(|row| row.started_wall_ms.is_some());
                let next = now.attempts.iter().any(|row| row.epoch > attempt.epoch);
                let counts = now.decided == Some(attempt.epoch);
                if started && next && !counts {
                    let outcome = row.map_or_else(String::new, |row| row.outcome.clone());
                    let (attempt, device) = (attempt.attempt, attempt.device);
                    self.emit(LogEvent::Over { attempt, device, outcome }).await?;
                }
                return Ok(attempt);
            }

            let out = self.out.clone();
            tokio::select! {
                () = out.closed() => return Err(GONE),
                () = news(&mut self.news, self.task) => {}
            }
        }
    }

    /// Reads from the devices that may have the attempt's output, first from the one that runs it. Returns whether
    /// everything was reported.
    async fn read_any(&mut self, report: &TaskReport, from: &AttemptReport, stay: bool) -> Result<bool, DriverError> {
        if self.read_record(report, from).await? {
            return Ok(true);
        }

        let live = self.handle.live().clone();
        let mut devices = vec![from.device, live.me(), from.guardian];
        devices.extend(report.acceptor);
        devices.extend(self.handle.replica_set(self.task).await?);

        let mut asked = Vec::new();
        for device in devices {
            if asked.contains(&device) {
                continue;
            }

            asked.push(device);
            let is_source = device == from.device;
            // While the attempt continues, its device may come back with the output that a copy lacks.
            let may_skip = is_source || !stay;
            // A copy is only read once: asking the attempt's device again shows how it continues.
            let stay = stay && is_source;
            let request = LiveRequest::Follow { key: (self.task, from.epoch), from: self.reported.at, stay };
            let mut opening = pin!(timeout(ANSWER_TIME_MAX, live.open(device, request)));

            let opened = loop {
                tokio::select! {
                    opened = &mut opening => break opened,
                    () = news(&mut self.news, self.task), if self.stay => {}
                }
                if self.read_record(&self.handle.task(self.task).await?, from).await? {
                    return Ok(true);
                }
            };

            let Ok(Ok(stream)) = opened else { continue };
            match self.read_from(stream, from, stay, may_skip).await? {
                FollowOutcome::All => return Ok(true),
                // Another device may have a newer copy.
                FollowOutcome::Now if is_source => return Ok(false),
                FollowOutcome::Now | FollowOutcome::Nothing => {}
            }
        }
        Ok(false)
    }

    /// Reports the rest of the output from the record, if that has all of it. A short command ends sooner than a stream
    /// to its device opens and answers.
    async fn read_record(&mut self, report: &TaskReport, from: &AttemptReport) -> Result<bool, DriverError> {
        // The device of an attempt that its copy has beaten is the last one to wait for.
        if report.attempts.iter().any(|row| row.beside == Some(from.epoch) && Some(row.epoch) == report.decided)
            && self.stay
            && !report.spec.as_ref().is_some_and(|spec| spec.speculative)
        {
            return Ok(true);
        }

        let Some(pieces) = StoredOutput::journal(&self.handle, report, from.epoch).await else { return Ok(false) };
        for piece in pieces {
            let piece = piece.rest_from(self.reported.at);
            if !piece.bytes.is_empty() {
                self.output(from, piece).await?;
            }
        }

        self.reported.all = true;
        Ok(true)
    }

    /// Reads from one device; without `may_skip`, up to the first output that it lacks.
    async fn read_from(
        &mut self,
        mut stream: Box<dyn PeerStream>,
        from: &AttemptReport,
        stay: bool,
        may_skip: bool,
    ) -> Result<FollowOutcome, DriverError> {
        let (emit, mut frames) = mpsc::channel(4);
        // Reads in a separate task, because reading must not be cancelled in the middle of a frame.
        let _reader = AbortOnDropHandle::new(boxed::spawn(async move {
            while let Ok(frame) = LiveFrame::read(&mut stream).await {
                if emit.send(frame).await.is_err() {
                    return;
                }
            }
        }));

        let out = self.out.clone();
        let mut until = (!stay).then(|| Instant::now() + ANSWER_TIME_MAX);
        loop {
            let late = async {
                match until {
                    Some(until) => tokio::time::sleep_until(until).await,
                    None => std::future::pending().await,
                }
            };

            let frame = tokio::select! {
                biased;
                frame = frames.recv() => frame,
                () = out.closed() => return Err(GONE),
                () = late => return Ok(FollowOutcome::Nothing),
                () = news(&mut self.news, self.task), if self.stay => {
                    let report = self.handle.task(self.task).await?;
                    self.copy(&report, from).await?;
                    if self.read_record(&report, from).await? {
                        return Ok(FollowOutcome::All);
                    }
                    if until.is_none() && is_over(&report, from.epoch) {
                        until = Some(Instant::now() + LAST_OUTPUT_TIME);
                    }
                    continue;
                }
            };

            until = until.map(|_| Instant::now() + ANSWER_TIME_MAX);
            match frame {
                Some(LiveFrame::Output(piece)) if !may_skip && piece.at > self.reported.at => {
                    return Ok(FollowOutcome::Nothing);
                }
                Some(LiveFrame::Output(piece)) => self.output(from, piece).await?,
                Some(LiveFrame::State(state)) => {
                    if self.reported.state != state && state != AttemptProgress::default() {
                        self.reported.state = state.clone();
                        self.begin(from).await?;
                        self.emit(LogEvent::State(state)).await?;
                    }
                }
                Some(LiveFrame::End(at)) => {
                    self.missing(at).await?;
                    self.reported.all = true;
                    return Ok(FollowOutcome::All);
                }
                Some(LiveFrame::Open(_)) => return Ok(FollowOutcome::Now),
                Some(LiveFrame::Absent | LiveFrame::About(_)) | None => return Ok(FollowOutcome::Nothing),
            }
        }
    }

    async fn begin(&mut self, from: &AttemptReport) -> Result<(), DriverError> {
        if std::mem::replace(&mut self.reported.attempt, true) {
            return Ok(());
        }
        let epoch = from.epoch;
        let attempt = from.attempt;
        let device = from.device;
        self.emit(LogEvent::Attempt { epoch, attempt, device }).await
    }

    /// Reports once that a copy runs beside an attempt that is still running.
    async fn copy(&mut self, report: &TaskReport, from: &AttemptReport) -> Result<(), DriverError> {
        let copies = report.attempts.iter().filter(|row| row.beside == Some(from.epoch) && goes_on(row));
        let Some(copy) = copies.max_by_key(|row| row.epoch).filter(|copy| self.reported.copy < Some(copy.epoch)) else {
            return Ok(());
        };
        if !self.stay || is_over(report, from.epoch) {
            return Ok(());
        }
        self.reported.copy = Some(copy.epoch);
        self.emit(LogEvent::Copy { attempt: from.attempt, device: copy.device }).await
    }

    /// Reports output before `at` that is missing.
    async fn missing(&mut self, at: u64) -> Result<(), DriverError> {
        if at <= self.reported.at {
            return Ok(());
        }
        let bytes = at - std::mem::replace(&mut self.reported.at, at);
        self.reported.gap = true;
        self.emit(LogEvent::Missing(bytes)).await
    }

    async fn output(&mut self, from: &AttemptReport, piece: OutputChunk) -> Result<(), DriverError> {
        let OutputChunk { at, stream, offset, bytes } = piece;
        self.begin(from).await?;
        if self.reported.at == 0 && at > 0 {
            let mut before = [at.saturating_sub(offset); 2];
            before[stream as usize] = offset;
            self.beginning(from.epoch, before).await?;
        }
        self.missing(at).await?;
        self.reported.at = self.reported.at.max(at.saturating_add(bytes.len() as u64));
        self.reported.streams[stream as usize] = offset.saturating_add(bytes.len() as u64);
        self.emit(LogEvent::Output { stream, offset, bytes }).await
    }

    /// Reports the beginning of an attempt's output if its journal starts later. The result has the first part of each
    /// stream; `before` is the number of bytes of each stream that the journal lacks.
    async fn beginning(&mut self, epoch: Epoch, before: [u64; 2]) -> Result<(), DriverError> {
        let report = self.handle.task(self.task).await?;
        if report.decided != Some(epoch) || !report.status.is_terminal() {
            return Ok(());
        }
        for stored in StoredOutput::of(&self.handle, &report).await.streams {
            let lacks = usize::try_from(before[stored.stream as usize]).unwrap_or(usize::MAX);
            let stored = if lacks > stored.bytes.len() { stored.complete(&self.handle).await } else { stored };
            let length = lacks.min(stored.bytes.len());
            if length > 0 && stored.exact {
                self.reported.at = self.reported.at.saturating_add(length as u64);
                self.reported.streams[stored.stream as usize] = length as u64;
                self.stored(stored.stream, &stored.bytes[..length], 0).await?;
            }
        }
        Ok(())
    }

    /// Reports output from the result that was not reported yet. Returns whether some of it is still missing.
    async fn rest(&mut self, report: &TaskReport) -> Result<bool, DriverError> {
        let ReportedOutput { streams: told, all, gap, .. } = self.reported;
        let mut short = false;
        for stored in StoredOutput::of(&self.handle, report).await.streams {
            let stored = if stored.is_cut && !all { stored.complete(&self.handle).await } else { stored };
            short |= stored.is_cut && !all;
            let done = usize::try_from(told[stored.stream as usize]).unwrap_or(usize::MAX);
            if !gap && (done == 0 || stored.exact) && done < stored.bytes.len() {
                self.stored(stored.stream, &stored.bytes, done).await?;
            }
        }
        Ok(short)
    }

    /// Reports stored output from `done` on.
    async fn stored(&self, stream: OutputStream, bytes: &[u8], mut done: usize) -> Result<(), DriverError> {
        for part in bytes[done..].chunks(PART_BYTES) {
            self.emit(LogEvent::Output { stream, offset: done as u64, bytes: part.to_vec() }).await?;
            done += part.len();
        }
        Ok(())
    }
}

/// The present state of an attempt. If it goes on under a later lease, which its device granted to itself, only that
/// lease is listed.
fn present(report: &TaskReport, attempt: AttemptReport) -> AttemptReport {
    let listed = report.attempts.iter().find(|row| row.epoch == attempt.epoch);
    let goes_on = |row: &&AttemptReport| {
        let same = (row.device, row.guardian, row.attempt) == (attempt.device, attempt.device, attempt.attempt);
        same && row.epoch > attempt.epoch && row.beside.is_none()
    };
    listed.or_else(|| report.attempts.iter().find(goes_on)).cloned().unwrap_or(attempt)
}

fn goes_on(row: &AttemptReport) -> bool {
    OpenAttempt::goes_on(&row.outcome)
}

/// Returns whether the attempt will not continue.
fn is_over(report: &TaskReport, epoch: Epoch) -> bool {
    let row = report.attempts.iter().find(|row| row.epoch == epoch);
    report.status.is_terminal()
        || !row.is_some_and(goes_on)
        || report.attempts.iter().any(|row| row.epoch > epoch && row.beside.is_none())
}
