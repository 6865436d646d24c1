//! Copies the log into a file of bounded size, for a node whose standard error nobody keeps.

use rc_node_base::locks::locked;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

/// A longer file moves to `NAME.old`.
const FILE_BYTES_MAX: u64 = 256 << 10;

static COPY: Mutex<Option<(PathBuf, File)>> = Mutex::new(None);

/// Appends all further lines to this file, too, if it can be written.
pub fn copy_log_to(path: &Path) {
    *locked(&COPY) = File::options().create(true).append(true).open(path).ok().map(|file| (path.to_owned(), file));
}

/// That file alone. Each write is a whole line.
pub(super) struct LogFile;

/// Standard error with that copy. Each write is a whole line.
pub(super) struct CopiedStderr;

fn append((path, file): &mut (PathBuf, File), line: &[u8]) -> io::Result<()> {
    if file.metadata()?.len() > FILE_BYTES_MAX {
        // `tail -f` would not follow a new file.
        fs::copy(&*path, path.with_added_extension("old")).and_then(|_| File::create(&*path))?;
    }
    let mut is_colour = false;
    let is_text = |byte: &u8| {
        let was_colour = is_colour || *byte == 0x1b;
        is_colour = was_colour && *byte != b'm';
        !was_colour
    };
    file.write_all(&Vec::from_iter(line.iter().copied().filter(is_text)))
}

impl Write for LogFile {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        // A full disk must not silence the log.
        drop(locked(&COPY).as_mut().map(|copy| append(copy, line)));
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Write for CopiedStderr {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        LogFile.write_all(line)?;
        io::stderr().write_all(line).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
