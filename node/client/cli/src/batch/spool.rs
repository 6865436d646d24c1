//! Keeps the rows of `batch results` in a file, so that memory does not grow with the outputs.

use rc_node_table::{TaskResult, TaskResults};
use std::cell::RefCell;
use std::io::{self, BufRead, BufReader, Read, Seek, Write};
use std::path::Path;
use tempfile::SpooledTempFile;

/// Rows of up to this many bytes need no file, so a full disk does not hide small results.
const MEMORY_BYTES_MAX: usize = 8 << 20;

/// Rows as lines of JSON.
pub(crate) struct ResultSpool {
    file: RefCell<SpooledTempFile>,
    pub(crate) count: usize,
    /// The error that has ended a reading early.
    pub(crate) error: RefCell<Option<io::Error>>,
}

impl ResultSpool {
    /// `dir` is on a disk, which the temporary directory may not be.
    pub(crate) fn new(dir: &Path) -> Self {
        Self { file: SpooledTempFile::new_in(MEMORY_BYTES_MAX, dir).into(), count: 0, error: RefCell::default() }
    }

    pub(crate) fn push(&mut self, row: &TaskResult) -> io::Result<()> {
        let mut line = serde_json::to_vec(row)?;
        line.push(b'\n');
        self.count += 1;
        self.file.get_mut().write_all(&line)
    }

    /// Repeats a row until there are `count`.
    pub(crate) fn fill(&mut self, count: usize, row: &TaskResult) -> io::Result<()> {
        (self.count..count).try_for_each(|_| self.push(row))
    }
}

impl Read for &ResultSpool {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.borrow_mut().read(buffer)
    }
}

impl TaskResults for ResultSpool {
    fn all(&self) -> Box<dyn Iterator<Item = TaskResult> + '_> {
        let failed = self.file.borrow_mut().rewind().err().map(Err);
        let rows = failed.into_iter().chain(BufReader::new(self).lines()).map(|line| Ok(serde_json::from_str(&line?)?));
        Box::new(rows.map_while(|row| row.map_err(|error| self.error.replace(Some(error))).ok()))
    }
}
