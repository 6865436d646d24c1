//! A task's log as lines of JSON. Text is given as text and other bytes as base64; a character that is split between
//! two chunks goes into the second line.

use super::{DeviceNames, UsageView};
use crate::log_event::LogEvent;
use crate::task::output::OutputStream;
use data_encoding::BASE64;
use serde::{Deserialize, Serialize};

/// One line of a log.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "event", rename_all = "snake_case")]
#[expect(missing_docs, reason = "the fields are named for what they are")]
pub enum LogView {
    /// The following lines are from this attempt.
    Attempt { attempt: u32, epoch: u64, device: String, device_id: String },
    /// A copy of the attempt starts on this device; its output follows once the attempt is over.
    Copy { attempt: u32, device: String },
    /// Output of the task; `base64` if it is not text.
    Output {
        /// `stdout` or `stderr`.
        stream: String,
        /// Position in the stream, in bytes.
        offset: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        text: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        base64: Option<String>,
    },
    /// This many bytes are not available.
    Missing { bytes: u64 },
    /// A progress report.
    Progress {
        #[serde(default)]
        percent: Option<u8>,
        #[serde(default)]
        text: String,
        #[serde(default)]
        resource_usage: Option<UsageView>,
    },
    /// The attempt is over, and another follows.
    Over { attempt: u32, device: String, outcome: String },
    /// The task has ended.
    Ended { status: String, truncated: bool },
    /// The node can no longer follow the task.
    Broken { detail: String },
}

impl LogView {
    /// The name of the line's kind.
    #[must_use]
    pub const fn event(&self) -> &'static str {
        match self {
            Self::Attempt { .. } => "attempt",
            Self::Copy { .. } => "copy",
            Self::Output { .. } => "output",
            Self::Missing { .. } => "missing",
            Self::Progress { .. } => "progress",
            Self::Over { .. } => "over",
            Self::Ended { .. } => "ended",
            Self::Broken { .. } => "broken",
        }
    }

    /// The line for output at an offset of a stream.
    pub fn of_output(stream: String, offset: u64, bytes: Vec<u8>) -> Self {
        match String::from_utf8(bytes) {
            Ok(text) => Self::Output { stream, offset, text: Some(text), base64: None },
            Err(error) => Self::Output { stream, offset, text: None, base64: Some(BASE64.encode(error.as_bytes())) },
        }
    }

    /// The bytes of an output line; empty for other lines.
    #[must_use]
    pub fn bytes(&self) -> Vec<u8> {
        match self {
            Self::Output { text: Some(text), .. } => text.clone().into_bytes(),
            Self::Output { base64: Some(text), .. } => BASE64.decode(text.as_bytes()).unwrap_or_default(),
            _ => Vec::new(),
        }
    }
}

const fn word(stream: OutputStream) -> &'static str {
    match stream {
        OutputStream::Stdout => "stdout",
        OutputStream::Stderr => "stderr",
    }
}

/// Converts log events into lines, and holds back incomplete characters.
#[derive(Debug, Default)]
pub struct LogLines {
    /// For each stream: the position and bytes of an incomplete character.
    halves: [(u64, Vec<u8>); 2],
}

impl LogLines {
    /// Converts one event.
    pub fn lines(&mut self, event: LogEvent, names: &dyn DeviceNames) -> Vec<LogView> {
        let mut lines = Vec::new();
        match event {
            LogEvent::Output { stream, offset, bytes } => return self.output(stream, offset, bytes),
            LogEvent::State(state) => {
                let resource_usage = UsageView::of(&state);
                return vec![LogView::Progress { percent: state.percent, text: state.text, resource_usage }];
            }
            _ => lines.extend(self.flush()),
        }

        lines.push(match event {
            LogEvent::Attempt { epoch, attempt, device } => {
                let (device, device_id) = (names.name(device), device.to_string());
                LogView::Attempt { attempt, epoch: epoch.0, device, device_id }
            }
            LogEvent::Copy { attempt, device } => LogView::Copy { attempt, device: names.name(device) },
            LogEvent::Over { attempt, device, outcome } => {
                LogView::Over { attempt, device: names.name(device), outcome }
            }
            LogEvent::Ended { status, truncated } => LogView::Ended { status: status.word().to_owned(), truncated },
            LogEvent::Broken(detail) => LogView::Broken { detail },
            LogEvent::Missing(bytes) => LogView::Missing { bytes },
            LogEvent::Output { .. } | LogEvent::State(_) => return lines,
        });
        lines
    }

    /// Returns the incomplete characters at the end of the log.
    pub fn flush(&mut self) -> Vec<LogView> {
        [OutputStream::Stdout, OutputStream::Stderr]
            .into_iter()
            .filter_map(|stream| {
                let (offset, half) = std::mem::take(&mut self.halves[stream as usize]);
                (!half.is_empty()).then(|| line(stream, offset, half))
            })
            .collect()
    }

    fn output(&mut self, stream: OutputStream, offset: u64, bytes: Vec<u8>) -> Vec<LogView> {
        let (half_at, mut whole) = std::mem::take(&mut self.halves[stream as usize]);
        let start = if whole.is_empty() { offset } else { half_at };
        whole.extend(bytes);
        if let Err(error) = std::str::from_utf8(&whole)
            && error.error_len().is_none()
        {
            let half = whole.split_off(error.valid_up_to());
            self.halves[stream as usize] = (start + whole.len() as u64, half);
        }
        if whole.is_empty() { Vec::new() } else { vec![line(stream, start, whole)] }
    }
}

fn line(stream: OutputStream, offset: u64, bytes: Vec<u8>) -> LogView {
    LogView::of_output(word(stream).to_owned(), offset, bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_byte_is_lost_and_no_character_is_cut() {
        struct None;
        impl DeviceNames for None {
            fn name(&self, device: rc_scheduler::DeviceId) -> String {
                device.to_string()
            }
        }
        let mut lines = LogLines::default();
        let mut all = Vec::new();
        let mut offset = 0;
        for part in [&b"a\xc3"[..], b"\xbc\xe2\x82", b"\xac", b"\xff\x00", b"z\xc3"] {
            let event = LogEvent::Output { stream: OutputStream::Stdout, offset, bytes: part.to_vec() };
            offset += part.len() as u64;
            all.extend(lines.lines(event, &None));
        }
        all.extend(lines.lines(LogEvent::Missing(3), &None));
        let texts: Vec<_> = all
            .iter()
            .filter_map(|line| match line {
                LogView::Output { text, offset, .. } => Some((*offset, text.as_deref())),
                _ => Option::None,
            })
            .collect();
        assert_eq!(
            texts,
            [(0, Some("a")), (1, Some("ü")), (3, Some("€")), (6, Option::None), (8, Some("z")), (9, Option::None)]
        );
        let bytes: Vec<u8> = all.iter().flat_map(LogView::bytes).collect();
        assert_eq!(bytes, b"a\xc3\xbc\xe2\x82\xac\xff\x00z\xc3");
        assert_eq!(all.last(), Some(&LogView::Missing { bytes: 3 }));
    }
}
