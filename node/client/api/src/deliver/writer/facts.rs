//! Reads from the disk the facts that `plan_file` asks for while it decides about a result.

use super::ResultWriter;
use crate::deliver::plan::{DiskFact, DiskFacts};
use crate::deliver::{FetchedFile, NativePlatform, OverwriteBasis};
use crate::system::hash_of;
use std::cell::OnceCell;
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// A result, and the file whose place it is to take.
pub(super) struct ResultOnDisk<'a> {
    writer: &'a ResultWriter,
    result: &'a FetchedFile,
    basis: OverwriteBasis<'a>,
    /// The hash of the local file; `None` inside if the file cannot be read.
    hash: OnceCell<Option<String>>,
    /// `None` inside if the result is not the sent file with further lines.
    added_lines: OnceCell<Option<Vec<u8>>>,
}

impl<'a> ResultOnDisk<'a> {
    pub(super) const fn new(writer: &'a ResultWriter, result: &'a FetchedFile, basis: OverwriteBasis<'a>) -> Self {
        Self { writer, result, basis, hash: OnceCell::new(), added_lines: OnceCell::new() }
    }

    /// The lines that the command has added, if the plan has asked for them.
    pub(super) fn into_added_lines(self) -> Option<Vec<u8>> {
        self.added_lines.into_inner().flatten()
    }

    fn adds_lines(&self) -> bool {
        let OverwriteBasis::Seen(sent) = self.basis else { return false };
        self.added_lines.get_or_init(|| self.result.added_lines(&sent.blob)).is_some()
    }
}

impl DiskFacts for ResultOnDisk<'_> {
    fn has(&self, fact: DiskFact) -> bool {
        let command = &mut *self.writer.current.borrow_mut();
        let path = &self.result.path;
        match fact {
            DiskFact::Exists => path.is_file(),
            DiskFact::AddsLines => self.adds_lines(),
            DiskFact::Empties => self.result.empties(),
            DiskFact::InCache => command.is_cache(path),
            // The local file suits this device, and the result is for another platform that the user has not asked for.
            DiskFact::OwnPlatform => command.foreign_builder(self.result).is_some_and(|builder| {
                !builder.is_named && NativePlatform::of(path).is_some_and(|platform| platform.suits(&builder.own))
            }),
            DiskFact::OtherSpelling => command.is_other_spelling(&mut self.writer.names.borrow_mut(), path),
            DiskFact::Ignored => command.left_out(path).is_some(),
            DiskFact::InIgnoredDirectory => command.is_in_left_out_dir(path),
            DiskFact::FromCommand => {
                let Some(left_out) = command.left_out(path) else { return false };
                self.writer.arrived.borrow_mut().has(&left_out.root, &left_out.file)
            }
            DiskFact::Database => is_database(path),
            DiskFact::MachineCode => self.result.native_platform().is_some(),
        }
    }

    fn result(&self) -> &str {
        &self.result.content.blob
    }

    fn here(&self) -> Option<&str> {
        self.hash.get_or_init(|| hash_of(&self.result.path).ok()).as_deref()
    }
}

fn is_database(path: &Path) -> bool {
    let mut header = [0; 16];
    File::open(path).and_then(|mut file| file.read_exact(&mut header)).is_ok() && header == *b"SQLite format 3\0"
}
