//! Parts of long texts: an assistant reads a bounded piece, and is told where the next one begins.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::AsyncWrite;

/// Longest text in one answer, in bytes.
pub(super) const BYTES_MAX: usize = 16_000;

/// Keeps a part of a stream of bytes.
#[derive(Debug)]
pub(super) struct ByteWindow {
    /// The first byte that is wanted; a negative number counts from the end.
    from: i64,
    start: u64,
    bytes: Vec<u8>,
    /// The length of what was seen.
    total: u64,
}

impl ByteWindow {
    pub(super) const fn new(from: i64) -> Self {
        Self { from, start: 0, bytes: Vec::new(), total: 0 }
    }

    /// Takes what belongs to the part. `at` is the position of `data` in the stream.
    pub(super) fn put(&mut self, at: u64, data: &[u8]) {
        let end = at + data.len() as u64;
        self.total = self.total.max(end);
        if self.from < 0 {
            self.bytes.extend_from_slice(data);
            let kept = usize::try_from(self.from.unsigned_abs()).unwrap_or(BYTES_MAX).min(BYTES_MAX);
            self.bytes.drain(..self.bytes.len().saturating_sub(kept));
            self.start = end - self.bytes.len() as u64;
            return;
        }

        let first = self.from.unsigned_abs().max(at);
        let last = (self.from.unsigned_abs() + BYTES_MAX as u64).min(end);
        if first < last {
            if self.bytes.is_empty() {
                self.start = first;
            }
            let place = |position: u64| usize::try_from(position - at).unwrap_or(data.len());
            self.bytes.extend_from_slice(&data[place(first)..place(last)]);
        }
    }

    /// The text, the place behind it, and the length of the stream; `None` if it is no text.
    pub(super) fn text(&self) -> Option<(&str, u64, u64)> {
        // A part that begins within a character leaves out the rest of it.
        let begin = self.bytes.iter().take(3).take_while(|byte| **byte & 0xc0 == 0x80).count();
        let bytes = &self.bytes[begin.min(usize::try_from(self.start).unwrap_or(begin))..];
        let text = match std::str::from_utf8(bytes) {
            Ok(text) => text,
            Err(error) if error.error_len().is_none() => std::str::from_utf8(&bytes[..error.valid_up_to()]).ok()?,
            Err(_) => return None,
        };
        let next = match self.bytes.len() {
            // There is nothing at this place.
            0 => self.total,
            all => self.start + (all - bytes.len() + text.len()) as u64,
        };
        (!text.contains('\0')).then_some((text, next, self.total))
    }
}

/// Shortens a text; `rest` says how to get the rest.
pub(super) fn bounded(mut text: String, rest: &str) -> String {
    if text.len() > BYTES_MAX {
        let cut = text.floor_char_boundary(BYTES_MAX);
        let more = text.len() - cut;
        text.truncate(cut);
        text.push_str(&format!("\n[{more} more bytes; {rest}]\n"));
    }
    text
}

/// Receives a file and stops the transfer when it has the part.
pub(super) struct WindowReceiver {
    pub(super) window: ByteWindow,
    at: u64,
    /// Whether there is more behind the part.
    pub(super) more: bool,
}

impl WindowReceiver {
    pub(super) const fn new(from: i64) -> Self {
        Self { window: ByteWindow::new(from), at: 0, more: false }
    }
}

impl AsyncWrite for WindowReceiver {
    fn poll_write(mut self: Pin<&mut Self>, _: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        if self.window.bytes.len() == BYTES_MAX && self.window.from >= 0 {
            self.more = true;
            return Poll::Ready(Err(io::ErrorKind::Other.into()));
        }
        let at = self.at;
        self.window.put(at, data);
        self.at += data.len() as u64;
        self.more = self.window.from >= 0 && self.at > self.window.from.unsigned_abs() + BYTES_MAX as u64;
        Poll::Ready(Ok(data.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(from: i64, chunks: &[&[u8]]) -> ByteWindow {
        let mut window = ByteWindow::new(from);
        let mut at = 0;
        for chunk in chunks {
            window.put(at, chunk);
            at += chunk.len() as u64;
        }
        window
    }

    #[test]
    fn parts_join_without_a_gap() {
        let text = "aüö\n".repeat(9_000);
        let mut from = 0;
        let mut all = String::new();
        loop {
            let window = part(from, &[&text.as_bytes()[..7], &text.as_bytes()[7..20_001], &text.as_bytes()[20_001..]]);
            let (text, next, total) = window.text().expect("a text");
            all.push_str(text);
            if next == total {
                break;
            }
            from = i64::try_from(next).unwrap();
        }
        assert_eq!(all, text);
    }

    #[test]
    fn a_part_can_be_counted_from_the_end() {
        assert_eq!(part(-3, &[b"one", b"two", b"x"]).text(), Some(("wox", 7, 7)));
        assert_eq!(part(-100, &[b"one"]).text(), Some(("one", 3, 3)));
        assert_eq!(part(5, &[b"one"]).text(), Some(("", 3, 3)));
        assert_eq!(part(0, &[b"\xff\xfe", b"x"]).text(), None);
        assert_eq!(part(0, &[b"a\0b"]).text(), None);
    }

    #[test]
    fn a_cut_text_says_how_to_get_the_rest() {
        let text = bounded("x".repeat(BYTES_MAX + 5), "ask again");
        assert!(text.ends_with("\n[5 more bytes; ask again]\n"));
        assert_eq!(bounded("short".to_owned(), "no"), "short");
    }
}
