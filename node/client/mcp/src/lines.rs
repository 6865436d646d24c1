//! Splits the input into lines of bounded length, and finds the id of a request that cannot be parsed as a whole.

use serde_json::Value;
use std::io::{self, BufRead};

const OUTLINE_BYTES_MAX: usize = 4_096;

/// One line of the input.
pub(crate) struct InputLine {
    /// `None` if the line is too long.
    pub(crate) bytes: Option<Vec<u8>>,
    pub(crate) outline: MessageOutline,
}

/// The top level of a JSON object, with `0` for each list or object in it. A client waits for the answer with its id,
/// also if the parameters are too long, or contain `NaN` or half of a surrogate pair.
#[derive(Default)]
pub(crate) struct MessageOutline {
    bytes: Vec<u8>,
    depth: usize,
    in_string: bool,
    is_escaped: bool,
}

impl MessageOutline {
    fn push(&mut self, byte: u8) {
        let mut kept = (self.depth <= 1).then_some(byte);
        match byte {
            _ if self.is_escaped => self.is_escaped = false,
            b'\\' if self.in_string => self.is_escaped = true,
            b'"' => self.in_string = !self.in_string,
            b'{' | b'[' if !self.in_string => {
                self.depth += 1;
                if self.depth == 2 {
                    kept = Some(b'0');
                }
            }
            b'}' | b']' if !self.in_string => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }

        if self.bytes.len() < OUTLINE_BYTES_MAX {
            self.bytes.extend(kept);
        }
    }

    /// The top level, or `null` if it is not JSON either.
    pub(crate) fn parse(&self) -> Value {
        serde_json::from_slice(&self.bytes).unwrap_or_default()
    }
}

/// Reads the next line; the last one needs no line break. Returns `None` at the end of the input.
pub(crate) fn read_line(input: &mut impl BufRead, bytes_max: usize) -> io::Result<Option<InputLine>> {
    let mut line = None;
    loop {
        let ready = match input.fill_buf() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            ready => ready?,
        };
        if ready.is_empty() {
            return Ok(line);
        }

        let end = ready.iter().position(|byte| *byte == b'\n');
        let part = &ready[..end.unwrap_or(ready.len())];
        let InputLine { bytes, outline } =
            line.get_or_insert_with(|| InputLine { bytes: Some(Vec::new()), outline: MessageOutline::default() });
        for byte in part {
            outline.push(*byte);
        }

        match bytes {
            Some(bytes) if bytes.len() + part.len() <= bytes_max => bytes.extend_from_slice(part),
            _ => *bytes = None,
        }

        let used = part.len() + usize::from(end.is_some());
        input.consume(used);
        if end.is_some() {
            return Ok(line);
        }
    }
}
