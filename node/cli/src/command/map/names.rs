//! The names of the files: those of the command line, or as many as standard input has.

use crate::error::{CliError, ExitKind};
use crate::replacement::is_in;
use crate::system::file_name;
use rc_node_base::text::decode;
use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, IsTerminal, Read};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use tokio::sync::mpsc;

/// Names that are read before they are needed, so that their number is known early.
const AHEAD: usize = 100_000;

/// The number of names so far, and whether there are no more.
#[derive(Debug, Default)]
pub(super) struct NameCount {
    names: AtomicUsize,
    complete: AtomicBool,
}

/// A source of names.
#[derive(Debug)]
pub(super) enum NameSource {
    /// The names on the command line.
    Typed { names: std::vec::IntoIter<OsString>, total: usize },
    /// The names on standard input.
    Read { names: mpsc::Receiver<io::Result<OsString>>, count: Arc<NameCount> },
}

/// The lines of a list, or with `null`, strings that end with a NUL character. A list in UTF-16 is read as a whole.
fn lines(stdin: io::Stdin, null: bool) -> Box<dyn Iterator<Item = io::Result<Vec<u8>>>> {
    let mut input = BufReader::new(stdin);
    let is_utf16 = |begin: &[u8]| begin.starts_with(&[0xff, 0xfe]) || begin.starts_with(&[0xfe, 0xff]);
    if null || !input.fill_buf().is_ok_and(is_utf16) {
        return Box::new(input.split(if null { 0 } else { b'\n' }));
    }
    let mut whole = Vec::new();
    let text = input.read_to_end(&mut whole).and_then(|_| decode(whole).map_err(io::Error::other));
    match text {
        Ok(text) => Box::new(io::Cursor::new(text).split(b'\n')),
        Err(error) => Box::new(std::iter::once(Err(error))),
    }
}

/// The name on a line as its writer meant it: without a byte-order mark, and without spaces and a CR at its end unless
/// there is a file of that name.
fn meant(line: Vec<u8>) -> OsString {
    let line = line.strip_prefix(b"\xef\xbb\xbf").map_or(line.clone(), <[u8]>::to_vec);
    let short = line.trim_ascii_end();
    let whole = file_name(line.clone());
    if short.len() == line.len() || (!short.is_empty() && Path::new(&whole).exists()) {
        whole
    } else {
        file_name(short.to_vec())
    }
}

impl NameSource {
    /// `typed`, or without any, the lines of standard input; with `null`, strings that end with a NUL character.
    pub(super) fn open(typed: Vec<OsString>, null: bool) -> Result<Self, CliError> {
        if !typed.is_empty() {
            // GNU parallel takes a command of several words, and the files after `:::`.
            let is_its = |name: &&OsString| name.to_str().is_some_and(|name| name.starts_with(":::") || is_in(name));
            if let Some(word) = typed.iter().filter(is_its).find(|name| !Path::new(name).exists()) {
                let hint = "put the command in quotes, and the files right after it: rc-node map 'cp {} {}.bak' *.txt";
                return Err(CliError::usage(format!("{} is not a file", word.display()), hint));
            }
            #[cfg(windows)]
            let typed: Vec<_> = typed.into_iter().flat_map(crate::system::expanded).collect();
            let total = typed.len();
            return Ok(Self::Typed { names: typed.into_iter(), total });
        }
        let stdin = io::stdin();
        if stdin.is_terminal() {
            let hint = "e.g. rc-node map 'wc -l {}' *.txt, or find . -print0 | rc-node map -0 'wc -l {}'";
            return Err(CliError::usage("no files are given", hint));
        }
        let (tell, names) = mpsc::channel(AHEAD);
        let count = Arc::new(NameCount::default());
        let counted = Arc::clone(&count);
        // Ends with the process, if standard input does not end before.
        std::thread::spawn(move || {
            for name in lines(stdin, null) {
                let name = name.map(|name| if null { file_name(name) } else { meant(name) });
                if name.as_ref().is_ok_and(|name| name.is_empty()) {
                    continue;
                }
                counted.names.fetch_add(1, Ordering::Relaxed);
                let failed = name.is_err();
                if tell.blocking_send(name).is_err() || failed {
                    return;
                }
            }
            counted.complete.store(true, Ordering::Relaxed);
        });
        Ok(Self::Read { names, count })
    }

    /// The next name; `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<OsString>, CliError> {
        match self {
            Self::Typed { names, .. } => Ok(names.next()),
            Self::Read { names, .. } => names.recv().await.transpose().map_err(|error| CliError {
                exit: ExitKind::Failed,
                ..CliError::file("read", "standard input", &error)
            }),
        }
    }

    /// The number of names so far, and whether there are no more.
    pub(super) fn total(&self) -> (usize, bool) {
        match self {
            Self::Typed { total, .. } => (*total, true),
            Self::Read { count, .. } => {
                let complete = count.complete.load(Ordering::Relaxed);
                (count.names.load(Ordering::Relaxed), complete)
            }
        }
    }
}
