//! Recognises the files that a command has changed in place, after they or their folders were renamed. The journal cannot:
//! it knows files by their paths, and belongs to one current directory.

use super::MapJournal;
use super::entry::json_line;
use super::stored_forms::changed_in_place;
use rc_node_base::file_details::BytePath;
use rc_node_client::ShortHash;
use rc_node_client::describe::MapError;
use rc_node_client::system::{file_name, hash_of, is_same_file, path_bytes};
use serde::{Deserialize, Serialize};
use std::collections::{HashMap, HashSet};
use std::fs::{File, Metadata};
use std::io::{self, BufRead, BufReader, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

/// A line of the list.
#[derive(Debug, Serialize, Deserialize)]
struct ChangedFile {
    path: BytePath,
    content: ShortHash,
    /// The content that the command got at this path.
    before: Option<ShortHash>,
    /// See [`marks_of`].
    marks: [ShortHash; 2],
}

/// The path and the stamp with which the command has left a file.
#[derive(Debug)]
struct FormerFile {
    path: PathBuf,
    stamp: ShortHash,
}

/// The files that one command line has changed, in any directory.
#[derive(Debug, Default)]
pub struct ChangedFiles {
    list: PathBuf,
    /// The [marks](marks_of) of all listed files. Only a file with one of these marks is hashed.
    marks: HashSet<ShortHash>,
    /// For each content, the files that were left with it.
    by_content: HashMap<ShortHash, Vec<FormerFile>>,
    /// The length of the part of the list that this run has read.
    read_bytes: u64,
    /// The files that other runs have changed since this run began, by the stamps with which they have left them.
    concurrent: HashMap<ShortHash, Vec<PathBuf>>,
}

/// The stamp, which a renamed file keeps, and a hash of the length, which a copy keeps, too.
fn marks_of(metadata: &Metadata) -> [ShortHash; 2] {
    [ShortHash::stamp(metadata), ShortHash::of_number(metadata.len())]
}

impl ChangedFiles {
    /// Reads the list for this command `line` and these `variables`. The list is in the directory of the journal.
    pub fn open(journal: &MapJournal, line: &[u8], variables: &[String]) -> Result<Self, MapError> {
        let name = String::from(ShortHash::of(&json_line(&(line, variables))));
        let list = journal.path.with_file_name(name).with_extension("changed");

        let mut changed = Self { list, ..Self::default() };
        changed.read_new_lines(Self::remember)?;

        if changed.is_empty() {
            changed.import_journal(journal)?;
        }
        if !changed.is_empty() {
            changed.follow_other_commands()?;
        }
        Ok(changed)
    }

    /// Calls `each` for the lines that were added since the last call.
    fn read_new_lines(&mut self, mut each: impl FnMut(&mut Self, ChangedFile)) -> Result<(), MapError> {
        let mut read = || -> io::Result<()> {
            let mut list = BufReader::new(File::open(&self.list)?);
            list.seek(SeekFrom::Start(self.read_bytes))?;

            let mut line = Vec::new();
            // Another run may be writing the last line.
            while list.read_until(b'\n', &mut line)? > 0 && line.ends_with(b"\n") {
                self.read_bytes += line.len() as u64;
                if let Ok(file) = serde_json::from_slice(&line) {
                    each(self, file);
                }
                line.clear();
            }
            Ok(())
        };

        match read() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            read => read.map_err(|error| MapError::file("read", self.list.display(), error)),
        }
    }

    /// Whether another run of the command line has changed this file since this run began, and left it as it is now. Such a
    /// run was started in another directory, so the lock of the job has not kept it away. Call it with the writer's lock,
    /// under which the list grows.
    pub fn is_done_concurrently(&mut self, path: &Path) -> Result<bool, MapError> {
        self.read_new_lines(|changed, file| {
            let [stamp, _] = file.marks;
            let path = file.path.to_path();
            let mut own = changed.by_content.get(&file.content).into_iter().flatten();
            if !own.any(|former| former.stamp == stamp && former.path == path) {
                changed.concurrent.entry(stamp).or_default().push(path);
            }
        })?;

        let same_stamp = ShortHash::stamp_at(path).and_then(|stamp| self.concurrent.get(&stamp));
        Ok(same_stamp.into_iter().flatten().any(|other| is_same_file(path, other)))
    }

    /// Fills an empty list from the journal.
    fn import_journal(&mut self, journal: &MapJournal) -> Result<(), MapError> {
        for file in changed_in_place(journal)? {
            let path = BytePath(path_bytes(&journal.full(&file.path)));
            // The journal has no lengths, so the stamp serves as both marks.
            let line = ChangedFile { path, content: file.content, before: None, marks: [file.stamp; 2] };
            // The line stays in memory if it cannot be written.
            drop(self.append(line));
        }
        Ok(())
    }

    /// If other command lines have changed a listed file further, lists their results, too. Otherwise two nightly jobs
    /// that change the same files would each take the other's results for new files, and change them again every night.
    fn follow_other_commands(&mut self) -> Result<(), MapError> {
        let entries = self.list.parent().into_iter().flat_map(Path::read_dir).flatten().flatten();
        let beside = entries.map(|entry| entry.path());
        // For each content, the files that other command lines have made from it.
        let mut made_of: HashMap<_, Vec<_>> = HashMap::new();
        for list in beside.filter(|list| list.extension() == self.list.extension() && *list != self.list) {
            MapJournal::read(&list, |line| {
                if let Ok(file @ ChangedFile { before: Some(before), .. }) = serde_json::from_slice(line) {
                    made_of.entry(before).or_default().push(file);
                }
            })?;
        }

        let mut contents = Vec::from_iter(self.by_content.keys().copied());
        while let Some(content) = contents.pop() {
            for file in made_of.remove(&content).unwrap_or_default() {
                contents.push(file.content);
                self.remember(file);
            }
        }
        Ok(())
    }

    fn remember(&mut self, ChangedFile { path, content, marks, .. }: ChangedFile) {
        self.marks.extend(marks);
        let [stamp, _] = marks;
        self.by_content.entry(content).or_default().push(FormerFile { path: file_name(path.0).into(), stamp });
    }

    /// Notes that the command has left a file with this content in place of its own.
    pub fn add(&mut self, path: &Path, before: Option<ShortHash>, content: ShortHash) -> Result<(), MapError> {
        let Ok(metadata) = path.metadata() else { return Ok(()) };
        self.append(ChangedFile { path: BytePath(path_bytes(path)), content, before, marks: marks_of(&metadata) })
    }

    fn append(&mut self, file: ChangedFile) -> Result<(), MapError> {
        // The line begins with a newline, because a crash may have cut the last line.
        let line = [b"\n", &*json_line(&file)].concat();
        self.remember(file);
        let written =
            File::options().create(true).append(true).open(&self.list).and_then(|mut list| list.write_all(&line));
        written.map_err(|error| MapError::file("write", self.list.display(), error))
    }

    /// Whether it has no file.
    pub fn is_empty(&self) -> bool {
        self.by_content.is_empty()
    }

    /// If the file at `path` is one that the command has changed, returns the path that it had then. Returns `None` for a
    /// copy of such a file, as long as the original is still in its place.
    pub fn former_path(&self, path: &Path) -> Option<&Path> {
        let metadata = path.metadata().ok().filter(Metadata::is_file)?;
        if !marks_of(&metadata).iter().any(|mark| self.marks.contains(mark)) {
            return None;
        }

        let candidates = self.by_content.get(&ShortHash::of_blob(&hash_of(path).ok()?))?;
        let has_moved = |former: &FormerFile| ShortHash::stamp_at(&former.path) != Some(former.stamp);
        let former = candidates.iter().find(|former| is_same_file(&former.path, path) || has_moved(former))?;
        Some(&former.path)
    }
}
