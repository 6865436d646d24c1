//! Replaces values in a stream of output by `***`, wherever the stream is cut into chunks. Catches accidents only: a
//! program can always encode a value in a way that is not known here.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use std::sync::Arc;

const MASK: &[u8] = b"***";
/// Shortest part of a value that is hidden: one of its lines, or its beginning where the stream ends. Shorter ones, such
/// as `},`, are too common in other output.
const PART_BYTES_MIN: usize = 10;
/// All but the unreserved characters of RFC 3986.
const URL_ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The state of one stream. Clone a new mask for each further stream.
#[derive(Clone)]
pub struct OutputMask {
    /// The texts to hide, by their first byte.
    patterns: Arc<[Vec<Vec<u8>>]>,
    /// The end of the stream so far, which may be the beginning of a pattern.
    held: Vec<u8>,
    /// The bytes at the start of `held` that the last `***` stands for.
    hidden: usize,
}

/// The forms in which programs print a value by accident.
fn variants(value: &[u8]) -> Vec<Vec<u8>> {
    // Spaces and line ends around it stay in the output, so a value is found with and without them.
    let value = Some(value.trim_ascii()).filter(|trimmed| !trimmed.is_empty()).unwrap_or(value);
    let lines: Vec<_> = value.split(|byte| *byte == b'\n').map(|it| it.strip_suffix(b"\r").unwrap_or(it)).collect();
    let words: Vec<_> = value.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty()).collect();
    // A shell joins the words of a variable without quotes by single spaces.
    let mut all = vec![value.to_vec(), lines.join(&b'\n'), lines.join(&b"\r\n"[..]), words.join(&b' ')];
    all.extend(lines.iter().map(|line| line.trim_ascii().to_vec()).filter(|line| line.len() >= PART_BYTES_MIN));
    all.push(percent_encode(value, URL_ESCAPED).to_string().into_bytes());

    if let Ok(text) = std::str::from_utf8(value) {
        let json = serde_json::Value::from(text).to_string().into_bytes();
        all.push(json[1..json.len() - 1].to_vec());
        // As `set -x` prints it.
        all.push(text.replace('\'', r"'\''").into_bytes());
    }

    all.sort_unstable();
    all.dedup();
    all
}

impl OutputMask {
    /// A mask for these values.
    pub fn new(values: &[impl AsRef<[u8]>]) -> Self {
        let mut patterns = vec![Vec::new(); 256];
        for pattern in values.iter().flat_map(|value| variants(value.as_ref())) {
            if let Some(first) = pattern.first() {
                patterns[usize::from(*first)].push(pattern);
            }
        }
        Self { patterns: patterns.into(), held: Vec::new(), hidden: 0 }
    }

    /// Takes the next chunk, and returns the output that is certain now.
    pub fn push(&mut self, chunk: &[u8]) -> Vec<u8> {
        self.held.extend_from_slice(chunk);
        self.drain(false)
    }

    /// Returns the rest, at the end of the stream.
    pub fn finish(&mut self) -> Vec<u8> {
        self.drain(true)
    }

    /// Hides the values in a complete text.
    #[must_use]
    pub fn whole(&self, text: &[u8]) -> Vec<u8> {
        Self { patterns: Arc::clone(&self.patterns), held: text.to_vec(), hidden: 0 }.finish()
    }

    /// Tries every position, so that values which overlap are hidden completely.
    fn drain(&mut self, is_end: bool) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.held.len());
        let mut at = 0;
        while let rest @ [first, ..] = &self.held[at..] {
            let patterns = &self.patterns[usize::from(*first)];
            let is_begun = patterns.iter().any(|pattern| pattern.len() > rest.len() && pattern.starts_with(rest));
            if is_begun && !is_end {
                break;
            }

            let longest = patterns.iter().filter(|pattern| rest.starts_with(pattern)).map(Vec::len).max();
            let found = if is_begun && rest.len() >= PART_BYTES_MIN { Some(rest.len()) } else { longest };
            match found {
                _ if at < self.hidden => {}
                Some(_) => out.extend_from_slice(MASK),
                None => out.push(*first),
            }

            self.hidden = self.hidden.max(at + found.unwrap_or(0));
            at += 1;
        }

        self.held.drain(..at);
        self.hidden = self.hidden.saturating_sub(at);
        out
    }
}

impl std::fmt::Debug for OutputMask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("OutputMask")
    }
}
