//! Reads a list of files or values ahead of the commands, so that an endless one is refused at once.

use std::collections::VecDeque;
use std::io::{self, BufRead, Read};
use std::sync::{Arc, OnceLock, mpsc};

const NAMES_MAX: usize = 5_000_000;
const BYTES_MAX: usize = 512 << 20;
/// Eight times the longest path on Linux.
const NAME_BYTES_MAX: usize = 32 << 10;

/// The reason for which the list is refused, as soon as there is one.
pub(super) type ListRefusal = Arc<OnceLock<String>>;

/// The bytes that a thread has read.
pub(super) struct NameList {
    parts: mpsc::Receiver<io::Result<Vec<u8>>>,
    part: VecDeque<u8>,
}

/// Passes the input on until its end or a limit.
fn read_all(mut input: impl BufRead, separator: u8, parts: &mpsc::Sender<io::Result<Vec<u8>>>) -> io::Result<()> {
    let mut names = 0;
    let mut bytes = 0;
    let mut name_bytes = 0;
    // Excel on a Mac ends lines with a CR. The first line end decides; UTF-16 is decoded later.
    let mut has_lone_crs = (separator == 0 || matches!(input.fill_buf()?, [0xfe | 0xff, ..])).then_some(false);
    loop {
        let mut part = input.fill_buf()?.to_vec();
        input.consume(part.len());
        let has_cr = || part.split_last().is_some_and(|(_, before)| before.contains(&b'\r'));
        has_lone_crs =
            has_lone_crs.or_else(|| part.contains(&b'\n').then_some(false).or_else(|| has_cr().then_some(true)));
        if has_lone_crs == Some(true) {
            part.iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
        }
        bytes += part.len();
        names += part.iter().filter(|byte| **byte == separator).count();
        name_bytes = part.iter().rev().position(|byte| *byte == separator).unwrap_or(name_bytes + part.len());

        if names > NAMES_MAX || bytes > BYTES_MAX {
            return Err(io::Error::other("the list has more than 5,000,000 names or 512 MiB; split it, or use -r"));
        } else if name_bytes > NAME_BYTES_MAX {
            return Err(io::Error::other("a name is longer than 32 KiB; names end with a line feed, or with -0 a NUL"));
        } else if part.is_empty() || parts.send(Ok(part)).is_err() {
            return Ok(());
        }
    }
}

impl NameList {
    /// Begins to read names that end with a line feed, or with `null`, a NUL character.
    pub(super) fn new(input: impl Read + Send + 'static, null: bool, refusal: ListRefusal) -> Self {
        let (sender, parts) = mpsc::channel();
        std::thread::spawn(move || {
            if let Err(error) = read_all(io::BufReader::new(input), if null { 0 } else { b'\n' }, &sender) {
                refusal.get_or_init(|| rc_node_base::text::strip_os_error_code(&error));
                drop(sender.send(Err(error)));
            }
        });
        Self { parts, part: VecDeque::new() }
    }
}

impl Read for NameList {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.part.is_empty() {
            self.part = self.parts.recv().unwrap_or(Ok(Vec::new()))?.into();
        }
        self.part.read(buffer)
    }
}
