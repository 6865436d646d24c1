//! A place in a task's log, for clients that continue after a lost connection. It is the id of a server-sent event:
//! `EPOCH.STDOUT.STDERR`, with the bytes sent of each stream, or `ended`.

use super::LogView;
use data_encoding::BASE64;
use std::fmt;
use std::str::FromStr;

/// The part of a log that a client has received.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LogPlace {
    epoch: u64,
    bytes: [u64; 2],
    /// The task has ended, and nothing follows.
    pub ended: bool,
}

impl fmt::Display for LogPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [stdout, stderr] = self.bytes;
        if self.ended { f.write_str("ended") } else { write!(f, "{}.{stdout}.{stderr}", self.epoch) }
    }
}

impl FromStr for LogPlace {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        if text == "ended" {
            return Ok(Self { ended: true, ..Self::default() });
        }
        let numbers: Result<Vec<u64>, _> = text.split('.').map(str::parse).collect();
        match numbers.as_deref() {
            Ok([epoch, stdout, stderr]) => Ok(Self { epoch: *epoch, bytes: [*stdout, *stderr], ended: false }),
            _ => Err("this is not the id of an event of this log"),
        }
    }
}

impl LogPlace {
    /// Moves past a line.
    pub fn pass(&mut self, line: &LogView) {
        match line {
            LogView::Attempt { epoch, .. } => *self = Self { epoch: *epoch, ..Self::default() },
            LogView::Output { stream, offset, .. } => {
                self.bytes[usize::from(stream == "stderr")] = offset + line.bytes().len() as u64;
            }
            LogView::Ended { .. } => self.ended = true,
            _ => {}
        }
    }

    /// The part of a line that a client at this place has not received. `now` is the place before the line.
    #[must_use]
    pub fn rest(&self, now: &Self, line: LogView) -> Option<LogView> {
        let epoch = if let LogView::Attempt { epoch, .. } = &line { *epoch } else { now.epoch };
        if epoch > self.epoch || matches!(line, LogView::Ended { .. } | LogView::Broken { .. }) {
            return Some(line);
        }

        let LogView::Output { stream, offset, text, .. } = &line else {
            // Progress is the current state, all else is history.
            return (epoch == self.epoch && matches!(line, LogView::Progress { .. })).then_some(line);
        };

        let has = self.bytes[usize::from(stream == "stderr")];
        let bytes = line.bytes();
        if epoch < self.epoch || has >= offset + bytes.len() as u64 {
            return None;
        }

        let known = usize::try_from(has.saturating_sub(*offset)).unwrap_or(usize::MAX);
        let offset = offset + known as u64;
        let stream = stream.clone();
        let rest = &bytes[known..];
        let (text, base64) = match (text, std::str::from_utf8(rest)) {
            (Some(_), Ok(text)) => (Some(text.to_owned()), None),
            _ => (None, Some(BASE64.encode(rest))),
        };
        Some(LogView::Output { stream, offset, text, base64 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn output(stream: &str, offset: u64, text: &str) -> LogView {
        LogView::Output { stream: stream.to_owned(), offset, text: Some(text.to_owned()), base64: None }
    }

    #[test]
    fn a_client_that_reconnects_gets_what_it_has_not_received() {
        let attempt = |epoch| LogView::Attempt { attempt: 1, epoch, device: String::new(), device_id: String::new() };
        let log = [
            attempt(5),
            output("stdout", 0, "old"),
            attempt(9),
            output("stdout", 0, "abc"),
            output("stderr", 0, "x"),
            output("stdout", 3, "def"),
            LogView::Ended { status: "completed".to_owned(), truncated: false },
        ];
        let ids: Vec<_> = log
            .iter()
            .scan(LogPlace::default(), |place, line| {
                place.pass(line);
                Some(place.to_string())
            })
            .collect();
        assert_eq!(ids, ["5.0.0", "5.3.0", "9.0.0", "9.3.0", "9.3.1", "9.6.1", "ended"]);
        for (id, seen) in ids.iter().zip(1..) {
            let from: LogPlace = id.parse().unwrap();
            let mut now = LogPlace::default();
            let mut rest = Vec::new();
            for line in &log {
                rest.extend(from.rest(&now, line.clone()));
                now.pass(line);
            }
            assert!(from.ended || rest == log[seen..], "{id}: {rest:?}");
        }
        // The next time, the same output may come in other pieces.
        let from: LogPlace = "9.2.0".parse().unwrap();
        let now = LogPlace { epoch: 9, ..LogPlace::default() };
        assert_eq!(from.rest(&now, output("stdout", 0, "abcd")), Some(output("stdout", 2, "cd")));
        assert!(["", "3.1", "last", "1.2.x"].iter().all(|id| id.parse::<LogPlace>().is_err()));
    }
}
