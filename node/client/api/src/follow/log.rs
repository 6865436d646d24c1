//! Follows the log of a task through restarts of the node, and prints each byte once.
//!
//! The node keeps no position for a reader: after a reconnect, it sends the log from its beginning. Without a cursor, `exec`
//! would print its output twice. So the client counts the bytes that it has passed on, for each stream of the last attempt,
//! and drops that part of the next response.
//!
//! Suppose that attempt 1 has failed, and that the client has passed on 100 bytes of attempt 2 when the node restarts:
//!
//! | the new response has | stage | the caller gets |
//! |---|---|---|
//! | attempt 1 and its output | `EarlierAttempts` | nothing |
//! | the start of attempt 2 | `SameAttempt` | nothing |
//! | bytes 0 to 150 | `SameAttempt` | bytes 100 to 150 |
//! | the start of attempt 3 | `Fresh` | that line, and all that follow |
//!
//! A device buffers only some of the live output, so the response may say that bytes are missing. A gap within the first 100
//! bytes is harmless. For a later gap, [`OutputGaps`] chooses between a notice and waiting for the stored result.

use crate::client::{ApiClient, ClientError};
use rc_node_model::api::LogView;
use rc_node_model::routes::{LOGS, LogsQuery};
use std::collections::HashSet;

/// The way to deal with output that a device has dropped while the node was away.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OutputGaps {
    /// The log says that it is missing, and goes on.
    Reported,
    /// The output pauses until the task has ended, and goes on from the stored result.
    Filled,
}

#[derive(Debug, Default)]
struct ReadAttempt {
    epoch: u64,
    number: u32,
    device_id: String,
    /// The bytes of standard output and standard error that were passed on.
    offsets: [u64; 2],
    has_gap: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ReadStage {
    /// The lines are new.
    #[default]
    Fresh,
    /// The node repeats the attempts before the last one that was read.
    EarlierAttempts,
    /// The node repeats that attempt, and continues it.
    SameAttempt,
    /// The node has left out a part of that attempt.
    AfterGap,
}

/// The position of a reader in a log.
#[derive(Debug, Default)]
struct LogCursor {
    attempt: Option<ReadAttempt>,
    stage: ReadStage,
    /// The output pauses at a gap in this answer of the node.
    fills_gaps: bool,
    /// The lines about ends and copies of attempts that were passed on.
    remarks: HashSet<Vec<u8>>,
    /// The bytes of the attempt that this answer of the node has reported, as output or as missing.
    reported_bytes: u64,
    /// This answer lacks output that was passed on before.
    has_harmless_gap: bool,
    /// The device of the attempt whose end was reported last, until the next one begins.
    has_ended_on: Option<String>,
}

impl LogCursor {
    /// Prepares for a further answer of the node.
    fn rewind(&mut self) {
        self.stage = if self.attempt.is_some() { ReadStage::EarlierAttempts } else { ReadStage::Fresh };
        self.reported_bytes = 0;
        self.has_harmless_gap = false;
    }

    /// The part of a line that is new.
    fn advance(&mut self, view: LogView) -> Option<LogView> {
        match view {
            LogView::Attempt { attempt, epoch, ref device_id, ref device } => {
                let has_restarted = self.has_ended_on.take().as_ref() == Some(device);
                let new = ReadAttempt { epoch, number: attempt, device_id: device_id.clone(), ..Default::default() };
                self.enter(new, has_restarted).then_some(view)
            }
            LogView::Over { .. } | LogView::Copy { .. } => {
                let is_new = self.remarks.insert(serde_json::to_vec(&view).unwrap_or_default());
                if let LogView::Over { device, .. } = &view {
                    self.has_ended_on = Some(device.clone());
                }
                (is_new || self.stage == ReadStage::Fresh).then_some(view)
            }
            LogView::Missing { bytes } => self.skip(bytes),
            LogView::Output { .. } => self.trim(view),
            LogView::Progress { .. } if self.stage == ReadStage::EarlierAttempts => None,
            LogView::Ended { .. } if self.stage == ReadStage::AfterGap => None,
            LogView::Ended { status, truncated } => {
                let has_gap = self.attempt.as_ref().is_some_and(|attempt| attempt.has_gap);
                Some(LogView::Ended { status, truncated: has_gap || (truncated && !self.has_harmless_gap) })
            }
            LogView::Progress { .. } | LogView::Broken { .. } => Some(view),
        }
    }

    /// Returns whether the attempt is new.
    fn enter(&mut self, new: ReadAttempt, has_restarted: bool) -> bool {
        if let Some(last) = &mut self.attempt
            && self.stage == ReadStage::EarlierAttempts
        {
            if new.epoch < last.epoch {
                return false;
            }
            // A device that has lost its coordinator goes on under a lease of its own.
            let goes_on = !has_restarted && new.number == last.number && new.device_id == last.device_id;
            if new.epoch == last.epoch || goes_on {
                last.epoch = new.epoch;
                self.stage = ReadStage::SameAttempt;
                return false;
            }
        }

        self.attempt = Some(new);
        self.stage = ReadStage::Fresh;
        self.reported_bytes = 0;
        self.has_harmless_gap = false;
        true
    }

    fn skip(&mut self, bytes: u64) -> Option<LogView> {
        let Some(attempt) = &mut self.attempt else { return Some(LogView::Missing { bytes }) };
        let unread = match self.stage {
            ReadStage::EarlierAttempts | ReadStage::AfterGap => return None,
            ReadStage::Fresh => bytes,
            ReadStage::SameAttempt => {
                self.reported_bytes += bytes;
                self.reported_bytes.saturating_sub(attempt.offsets.iter().sum())
            }
        };

        if unread == 0 {
            self.has_harmless_gap = true;
            return None;
        }
        if self.fills_gaps {
            self.stage = ReadStage::AfterGap;
            return None;
        }
        attempt.has_gap = true;
        Some(LogView::Missing { bytes: unread })
    }

    fn trim(&mut self, view: LogView) -> Option<LogView> {
        let LogView::Output { stream, offset, .. } = &view else { return Some(view) };
        let Some(attempt) = &mut self.attempt else { return Some(view) };
        if matches!(self.stage, ReadStage::EarlierAttempts | ReadStage::AfterGap) {
            return None;
        }

        let read = &mut attempt.offsets[usize::from(stream != "stdout")];
        let known = if self.stage == ReadStage::Fresh { 0 } else { read.saturating_sub(*offset) };
        let bytes = view.bytes();
        *read = (offset + bytes.len() as u64).max(*read);
        self.reported_bytes += bytes.len() as u64;
        if known == 0 {
            return Some(view);
        }

        let new = bytes.get(usize::try_from(known).ok()?..).filter(|new| !new.is_empty())?;
        Some(LogView::of_output(stream.clone(), offset + known, new.to_vec()))
    }
}

/// Passes each line of a task's log to `show`, which ends the reading by returning `false`. A log that is followed goes on
/// after a restart of the node, without repeating anything.
pub async fn read_log(
    client: &mut ApiClient,
    task: &str,
    query: LogsQuery,
    gaps: OutputGaps,
    mut show: impl FnMut(&LogView) -> bool,
) -> Result<(), ClientError> {
    let uri = LOGS.of(task).query(&query).uri;
    let mut cursor = LogCursor::default();
    let mut may_fill = gaps == OutputGaps::Filled;
    loop {
        // The node may have stopped before the first line of an attempt, or before the first request.
        cursor.fills_gaps = may_fill && ApiClient::was_node_away();

        let mut end = AnswerEnd::Cut;
        let read = client
            .get_lines(&uri, |line| {
                end = pass_on(line, &mut cursor, &mut show);
                matches!(end, AnswerEnd::Cut | AnswerEnd::TaskEnded)
            })
            .await;

        match end {
            AnswerEnd::Invalid(error) => return Err(ClientError::Nonsense(error.to_string())),
            AnswerEnd::TaskEnded if cursor.stage == ReadStage::AfterGap => may_fill = false,
            AnswerEnd::TaskEnded | AnswerEnd::Unwanted => return Ok(()),
            AnswerEnd::Cut | AnswerEnd::Broken(_) => {
                let is_refused = read.as_ref().is_err_and(|error| !error.is_node_away());
                if !query.follow || is_refused || !client.wait_for_restart().await {
                    if let AnswerEnd::Broken(view) = end {
                        show(&view);
                    }
                    return read;
                }
            }
        }
        cursor.rewind();
    }
}

/// The reason for which an answer of the node would end after its latest line.
enum AnswerEnd {
    Cut,
    Broken(LogView),
    TaskEnded,
    Unwanted,
    Invalid(serde_json::Error),
}

fn pass_on(line: &[u8], cursor: &mut LogCursor, show: &mut impl FnMut(&LogView) -> bool) -> AnswerEnd {
    let view = match serde_json::from_slice(line) {
        Ok(view @ LogView::Broken { .. }) => return AnswerEnd::Broken(view),
        Ok(view) => view,
        Err(error) => return AnswerEnd::Invalid(error),
    };

    let end = if matches!(view, LogView::Ended { .. }) { AnswerEnd::TaskEnded } else { AnswerEnd::Cut };
    if cursor.advance(view).is_none_or(|new| show(&new)) { end } else { AnswerEnd::Unwanted }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `@2`: an attempt with this epoch; `3:de`: output at an offset; `-3`: missing bytes; `|`: a restart.
    fn passed_on(script: &str) -> String {
        let mut cursor = LogCursor::default();
        let mut shown = Vec::new();
        for word in script.split(' ') {
            let device = "nas".to_owned();
            let view = if let Some(epoch) = word.strip_prefix('@') {
                LogView::Attempt { attempt: 1, epoch: epoch.parse().unwrap(), device_id: device.clone(), device }
            } else if let Some(bytes) = word.strip_prefix('-') {
                LogView::Missing { bytes: bytes.parse().unwrap() }
            } else if let Some((offset, text)) = word.split_once(':') {
                LogView::of_output("stdout".to_owned(), offset.parse().unwrap(), text.into())
            } else if word == "over" {
                LogView::Over { attempt: 1, device, outcome: "lost".to_owned() }
            } else if word == "|" {
                cursor.rewind();
                continue;
            } else {
                LogView::Ended { status: "completed".to_owned(), truncated: word == "truncated" }
            };

            shown.extend(cursor.advance(view).map(|view| match view {
                LogView::Output { text, .. } => text.unwrap(),
                LogView::Missing { bytes } => format!("-{bytes}"),
                LogView::Ended { truncated: true, .. } => "truncated".to_owned(),
                other => other.event().to_owned(),
            }));
        }
        shown.join(" ")
    }

    #[test]
    fn a_repeated_log_goes_on_where_the_reader_was() {
        for (script, expected) in [
            ("@1 0:ab | @1 0:a 1:bcd | @1 0:abcde ended", "attempt ab cd e ended"),
            ("@1 0:abc | @1 -2 2:cd truncated", "attempt abc d ended"),
            ("@1 0:a | @1 -3 3:d truncated", "attempt a -2 d truncated"),
            ("@1 -2 2:c | @1 0:abcd ended", "attempt -2 c d truncated"),
            ("@1 0:ab | @2 0:abc ended", "attempt ab c ended"),
            ("@1 0:ab | over @2 0:xyz ended", "attempt ab over attempt xyz ended"),
            ("@1 0:a over @2 0:x | @1 0:a over @2 0:xy ended", "attempt a over attempt x y ended"),
        ] {
            assert_eq!(passed_on(script), expected, "{script}");
        }
    }
}
