//! Sends a program's output to the node while it runs, at most once per interval. Short runs send nothing before their
//! reply.

use std::io;
use std::time::{Duration, Instant};

use rc_node_handler::OutputStream;

/// Shortest time between two sends.
const INTERVAL: Duration = Duration::from_millis(50);

/// Remembers how much of stdout and stderr was sent.
pub(super) struct LiveOutput {
    send_part: fn(Vec<u8>) -> io::Result<()>,
    last: Instant,
    sent: [usize; 2],
}

impl LiveOutput {
    pub(super) fn new(send_part: fn(Vec<u8>) -> io::Result<()>) -> Self {
        Self { send_part, last: Instant::now(), sent: [0; 2] }
    }

    pub(super) fn is_due(&self) -> bool {
        self.last.elapsed() >= INTERVAL
    }

    /// Sends new output of the two streams.
    pub(super) fn send(&mut self, streams: [&[u8]; 2]) {
        for (index, bytes) in streams.into_iter().enumerate() {
            let new = bytes.get(self.sent[index]..).unwrap_or_default();
            if new.is_empty() {
                continue;
            }
            self.sent[index] = bytes.len();
            let mut part = vec![u8::from(index == 1)];
            part.extend_from_slice(new);
            // An error means that the node is gone or will kill this worker; the reply will fail too.
            let _ = (self.send_part)(part);
        }
        self.last = Instant::now();
    }
}

/// Reads a part of the output; `None` if it is invalid.
pub(in crate::handlers::wasm) fn parse_part(part: &[u8]) -> Option<(OutputStream, &[u8])> {
    match part.split_first()? {
        (0, bytes) => Some((OutputStream::Stdout, bytes)),
        (1, bytes) => Some((OutputStream::Stderr, bytes)),
        _ => None,
    }
}
