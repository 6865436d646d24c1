//! Recognises the files that a command has changed in place, after they or their folders were renamed. The journal cannot:
//! it knows files by their paths, and belongs to one current directory.

use super::entry::json_line;
use super::{JournalEntry, MapJournal};
use rc_node_base::file_details::BytePath;
use rc_node_client::ShortHash;
use rc_node_client::describe::MapError;
use rc_node_client::system::{file_name, hash_of, path_bytes};
use serde::{Deserialize, Serialize};
use std::collections::{HashMap, HashSet};
use std::fs::{File, Metadata};
use std::io::Write;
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

/// The files that one command line has changed, in any directory.
#[derive(Debug, Default)]
pub struct ChangedFiles {
    list: PathBuf,
    /// Only a file with one of these is read.
    marks: HashSet<ShortHash>,
    /// For each content, the paths and stamps of the files that were left with it.
    places: HashMap<ShortHash, Vec<(PathBuf, ShortHash)>>,
}

/// The stamp, which a renamed file keeps, and a hash of the length, which a copy keeps, too.
fn marks_of(about: &Metadata) -> [ShortHash; 2] {
    [ShortHash::stamp(about), ShortHash::of_number(about.len())]
}

impl ChangedFiles {
    /// Reads the list of a command with these variables, which lies beside its journal.
    pub fn open(journal: &MapJournal, line: &[u8], variables: &[String]) -> Result<Self, MapError> {
        let name = String::from(ShortHash::of(&json_line(&(line, variables))));
        let list = journal.path.with_file_name(name).with_extension("changed");
        let mut all = Self::default();
        MapJournal::read(&list, |line| serde_json::from_slice(line).into_iter().for_each(|file| all.remember(file)))?;
        all.list = list;

        // Versions up to 0.3.0 have only the journal.
        if all.is_empty() {
            let undone = super::undone::UndoneResults::read(&journal.path)?;
            MapJournal::read(&journal.path, |line| {
                let Some(entry) = JournalEntry::of_line(line).filter(|entry| !undone.has(entry, &journal.here)) else {
                    return;
                };
                for file in
                    entry.wrote.iter().filter(|file| entry.members().any(|own| own.content == Some(file.content)))
                {
                    let path = BytePath(path_bytes(&journal.full(&file.path)));
                    // It stays in memory if it cannot be written.
                    drop(all.append(ChangedFile { path, content: file.content, before: None, marks: [file.stamp; 2] }));
                }
            })?;
        }
        if !all.is_empty() {
            all.follow_other_commands()?;
        }
        Ok(all)
    }

    /// Adds what other commands have made of these files. Otherwise two nightly jobs would give each other work for ever.
    fn follow_other_commands(&mut self) -> Result<(), MapError> {
        let beside = self.list.parent().into_iter().flat_map(Path::read_dir).flatten().flatten().map(|it| it.path());
        let mut made_of: HashMap<_, Vec<_>> = HashMap::new();
        for list in beside.filter(|list| list.extension() == self.list.extension() && *list != self.list) {
            MapJournal::read(&list, |line| {
                if let Ok(file @ ChangedFile { before: Some(before), .. }) = serde_json::from_slice(line) {
                    made_of.entry(before).or_default().push(file);
                }
            })?;
        }

        let mut contents = Vec::from_iter(self.places.keys().copied());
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
        self.places.entry(content).or_default().push((file_name(path.0).into(), marks[0]));
    }

    /// Notes that the command has left a file with this content in place of its own.
    pub fn add(&mut self, path: &Path, before: Option<ShortHash>, content: ShortHash) -> Result<(), MapError> {
        let Ok(about) = path.metadata() else { return Ok(()) };
        self.append(ChangedFile { path: BytePath(path_bytes(path)), content, before, marks: marks_of(&about) })
    }

    fn append(&mut self, file: ChangedFile) -> Result<(), MapError> {
        // A crash may have cut the last line.
        let line = [b"\n", &*json_line(&file)].concat();
        self.remember(file);
        let written =
            File::options().create(true).append(true).open(&self.list).and_then(|mut list| list.write_all(&line));
        written.map_err(|error| MapError::file("write", self.list.display(), error))
    }

    /// Whether it has no file.
    pub fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    /// The path under which the command has changed a file. A copy of a file that is still there has none.
    pub fn former_path(&self, path: &Path) -> Option<&Path> {
        let about = path.metadata().ok().filter(Metadata::is_file)?;
        marks_of(&about).iter().find(|mark| self.marks.contains(mark))?;

        let places = self.places.get(&ShortHash::of_blob(&hash_of(path).ok()?))?;
        let (former, _) =
            places.iter().find(|(former, stamp)| former == path || ShortHash::stamp_at(former) != Some(*stamp))?;
        Some(former)
    }
}
