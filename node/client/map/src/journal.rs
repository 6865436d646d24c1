//! Remembers what a command has done to which files, so that a later run can skip them and leaves their results alone.
//! Each run of the same command in the same directory continues one journal below the data directory, with a line of
//! JSON for each file. An entry is written at once, so that it survives a crash of this program, and confirmed when its
//! results would survive a power cut, too.

mod changed;
mod entry;
mod undone;
mod watched;

pub use changed::ChangedFiles;
pub use entry::{FileState, FileVersion, GroupMember, JournalEntry, SyncMark, journal_path};
use rc_node_client::ShortHash;
pub use undone::note_undo;

use entry::{AnnouncedFiles, SharedResultAddition, json_line};
use rc_node_base::durable::{self, PRIVATE, Survives};
use rc_node_base::file_details::BytePath;
use rc_node_client::describe::MapError;
use rc_node_client::system::{file_name, hash_of};
use rc_node_tree::{InputVersion, WalkOptions};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// Journals of `map` that nobody has continued for so long are deleted. Those of `watch` stay.
const KEPT: Duration = Duration::from_secs(365 * 86_400);
/// Older versions write this line before the first file of a run that began anew, and a digest for each file.
const OLD_ANEW: &[u8] = b"-";

/// The journal's verdict on a file that is as it was left.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JournalVerdict {
    /// The file needs no further run.
    Done {
        /// A result that something else has changed since.
        altered: Option<BytePath>,
    },
    /// It has only output, which was not printed.
    Unfinished,
    /// The command has failed.
    Failed,
    /// `watch` found it at its first start.
    Found,
    /// It was done, but no longer counts.
    Outdated {
        /// The change, in words.
        why: String,
        /// A result to which another run would append once more.
        added_to: Option<BytePath>,
    },
    /// It was changed in place before the last run began anew.
    Superseded,
}

impl JournalVerdict {
    /// Done, with all results as they were left.
    pub const DONE: Self = Self::Done { altered: None };
}

/// A file that the journal has.
#[derive(Clone, Debug)]
pub struct KnownFile {
    stamp: Option<ShortHash>,
    /// The verdict of its last entry.
    pub verdict: JournalVerdict,
    /// The command has changed or removed it, so doing it again would give another result.
    pub is_changed: bool,
    /// Its content after that.
    content: Option<ShortHash>,
    /// Its task, if the output of that was not printed.
    pub unprinted: Option<String>,
    /// [The group](ShortHash::of_group) that it was in.
    pub group: Option<ShortHash>,
    /// See [`JournalEntry::sent_as`].
    sent_as: Option<ShortHash>,
}

/// The last writer of a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResultOwner {
    /// The file that it is a result of, or the first one of the group.
    pub file: ShortHash,
    /// The number of the command that wrote it; 0 in an earlier run.
    pub number: u64,
    /// Its stamp after that.
    pub stamp: ShortHash,
    /// Its content after that.
    pub content: ShortHash,
}

/// The files that a command has worked on.
#[derive(Debug)]
pub struct MapJournal {
    path: PathBuf,
    /// The directory that its paths start from.
    here: PathBuf,
    /// The variables and the input of this run, by their names for people.
    settings: BTreeMap<String, ShortHash>,
    files: HashMap<ShortHash, KnownFile>,
    results: HashMap<ShortHash, ResultOwner>,
    /// For each file, the first files of the groups that it was in during earlier runs.
    groups: HashMap<ShortHash, Vec<ShortHash>>,
    /// The files that commands have removed.
    removed: HashSet<PathBuf>,
    /// The files that the user has deleted since they were done.
    deleted: HashSet<ShortHash>,
    /// The directories and data that it describes, each with how it has changed since.
    inputs: HashMap<String, Option<String>>,
    /// The files that an older version has done, by [`ShortHash::old_key`].
    old: HashSet<ShortHash>,
    /// The additions of commands that an earlier run has not finished.
    additions: Vec<SharedResultAddition>,
    /// The path and the content of each new file of such commands.
    unfinished: HashMap<ShortHash, ShortHash>,
    writer: Option<File>,
    /// The mark of the last entry with results.
    mark: SyncMark,
    /// For each run, the number of its confirmed entries.
    confirmed: HashMap<u32, u64>,
    /// The first entry ends the earlier runs.
    is_anew: bool,
}

impl MapJournal {
    fn at(dir: &Path, words: &[Vec<u8>], here: &Path, settings: BTreeMap<String, ShortHash>) -> Result<Self, MapError> {
        fs::create_dir_all(dir).map_err(|error| MapError::file("create", dir.display(), error))?;
        let mut hasher = blake3::Hasher::new();
        for word in words {
            hasher.update(&word.len().to_le_bytes()).update(word);
        }

        let path = dir.join(hasher.finalize().to_hex().as_str());
        let here = here.to_owned();
        let (files, results, groups, removed, inputs, old, confirmed) = Default::default();
        let mark = SyncMark(u32::try_from(RandomState::new().hash_one(()) >> 32).unwrap_or(0), 0);
        Ok(Self {
            path,
            here,
            settings,
            files,
            results,
            groups,
            removed,
            inputs,
            old,
            mark,
            confirmed,
            deleted: HashSet::new(),
            additions: Vec::new(),
            unfinished: HashMap::new(),
            writer: None,
            is_anew: false,
        })
    }

    /// Opens the journal of `map` with a command that `words` describe.
    pub fn of_map(
        data_dir: &Path,
        words: &[Vec<u8>],
        here: &Path,
        settings: BTreeMap<String, ShortHash>,
    ) -> Result<Self, MapError> {
        let mut journal = Self::at(&data_dir.join("map"), words, here, settings)?;
        journal.load(true)?;
        for file in fs::read_dir(data_dir.join("map")).into_iter().flatten().flatten() {
            let age = file.metadata().and_then(|about| about.modified()).ok().and_then(|time| time.elapsed().ok());
            if file.path() != journal.path && age.is_some_and(|age| age > KEPT) {
                // It is tried again next time.
                drop(fs::remove_file(file.path()));
            }
        }
        Ok(journal)
    }

    fn unwritten(&self) -> impl Fn(io::Error) -> MapError + use<> {
        let path = self.path.clone();
        move |error| MapError::file("write", path.display(), error)
    }

    /// Calls `each` for each line.
    fn read(path: &Path, mut each: impl FnMut(&[u8])) -> Result<(), MapError> {
        let read = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            file => file
                .and_then(|file| BufReader::new(file).split(b'\n').try_for_each(|line| line.map(|line| each(&line)))),
        };
        read.map_err(|error| MapError::file("read", path.display(), error))
    }

    /// Reads the journal. With `needs_results`, a file whose result is gone is not done.
    fn load(&mut self, needs_results: bool) -> Result<(), MapError> {
        let path = self.path.clone();
        let undone = undone::UndoneResults::read(&path)?;
        let mut announced = HashMap::new();
        // A crash may have cut the last line.
        Self::read(&path, |line| match JournalEntry::of_line(line) {
            Some(entry) if undone.has(&entry, &self.here) => {}
            Some(entry) => {
                let is_gone = |source| self.full(source).symlink_metadata().is_err();
                if entry.stamp.is_some() && entry.source.as_ref().is_some_and(is_gone) {
                    self.deleted.insert(entry.file);
                }
                self.note_results(&entry, 0);
                if entry.is_finished() {
                    announced.remove(&entry.file);
                    self.additions.retain(|addition| addition.by.iter().all(|member| member.file != entry.file));
                }
            }
            None if let Ok(addition) = serde_json::from_slice::<SharedResultAddition>(line) => {
                self.additions.retain(|earlier| !addition.replaces(earlier));
                self.additions.push(addition);
            }
            None if let Ok(AnnouncedFiles { of, new }) = serde_json::from_slice(line) => {
                announced.entry(of).or_insert_with(Vec::new).extend(new);
            }
            None if line == OLD_ANEW => self.old.clear(),
            None if let Ok(SyncMark(run, count)) = serde_json::from_slice(line) => {
                self.confirmed.extend([(run, count)]);
            }
            None => self.old.extend(ShortHash::of_hex(line)),
        })?;
        self.unfinished = announced.into_values().flatten().collect();
        for addition in std::mem::take(&mut self.additions) {
            let path = self.full(&addition.to.path);
            if let Some(stamp) = ShortHash::stamp_at(&path)
                && addition.is_in(&path)
            {
                let file = addition.by.first().map(|member| member.file).unwrap_or_default();
                let owner = ResultOwner { file, number: 0, stamp, content: addition.to.content };
                self.results.insert(ShortHash::of_path(&path), owner);
                self.additions.push(addition);
            }
        }

        // Only now is it known which files are results.
        let mut hashes = HashMap::new();
        Self::read(&path, |line| {
            let Some(mut entry) = JournalEntry::of_line(line) else { return self.judge_input(line) };
            if undone.has(&entry, &self.here) {
                return;
            }
            entry.sent_as = entry.sent_as.filter(|_| self.lost_result(&entry).is_none());
            let is_done = entry.state == FileState::Done;
            let done = if is_done { self.judge(&entry, needs_results, &mut hashes) } else { JournalVerdict::DONE };
            entry.others.iter().for_each(|other| self.groups.entry(other.file).or_default().push(entry.file));
            self.note_file(&entry, done);
        })
    }

    /// Compares a directory or data with the line that describes it. Changes by the command itself do not count.
    fn judge_input(&mut self, line: &[u8]) {
        let Ok(version) = serde_json::from_slice::<InputVersion>(line) else { return };
        let mut walk = WalkOptions::default();
        walk.is_confirmed = true;
        walk.home = std::env::home_dir();
        walk.follows_links = true;
        // A journal is in a subdirectory of the data directory.
        walk.data_dir = self.path.ancestors().nth(2).map(Path::to_owned);
        let is_ours = |path: &Path| self.removed.contains(path) || self.owner(ShortHash::of_path(path)).is_some();
        let id = version.input.clone();
        let why = version.change(walk, is_ours).map(|(path, how)| format!("{} {how}", journal_path(&self.here, &path)));
        self.inputs.insert(id, why);
    }

    fn full(&self, path: &BytePath) -> PathBuf {
        self.here.join(file_name(path.0.clone()))
    }

    /// Whether the work of an entry still counts. `hashes` remembers the contents of files that many entries have read.
    fn judge(
        &self,
        entry: &JournalEntry,
        needs_results: bool,
        hashes: &mut HashMap<PathBuf, Option<ShortHash>>,
    ) -> JournalVerdict {
        let owner = |path: &Path| self.owner(ShortHash::of_path(path));
        let mut has_changed = |file: &&FileVersion| {
            let path = self.full(&file.path);
            let hash = |path: &PathBuf| hash_of(path).ok().map(|hash| ShortHash::of_blob(&hash));
            // The command itself changes files that it writes for several others.
            ShortHash::stamp_at(&path) != Some(file.stamp)
                && owner(&path).is_none()
                && !self.removed.contains(&path)
                && *hashes.entry(path).or_insert_with_key(hash) != Some(file.content)
        };

        let is_new =
            |path: &&BytePath| Some(self.full(path)).is_some_and(|path| path.is_file() && owner(&path).is_none());
        let mut results = entry.wrote.iter().map(|file| &file.path).chain(&entry.made).filter(|_| needs_results);
        let setting = entry.settings.iter().find(|(name, value)| self.settings.get(*name) != Some(value));
        let why = setting
            .map(|(name, _)| format!("{name} has changed"))
            .or_else(|| entry.read.iter().find(&mut has_changed).map(|file| format!("{} has changed", file.path)))
            .or_else(|| entry.inputs.iter().find_map(|input| self.inputs.get(input)?.clone()))
            .or_else(|| entry.absent.iter().find(is_new).map(|path| format!("{path} is new")))
            .or_else(|| {
                results.find(|path| self.full(path).symlink_metadata().is_err()).map(|path| format!("{path} is gone"))
            })
            .or_else(|| self.lost_result(entry).map(|path| format!("{path} has not reached the disk")));

        if let Some(why) = why {
            return JournalVerdict::Outdated {
                why,
                added_to: entry.added_to.clone().filter(|path| self.full(path).exists()),
            };
        }

        let is_altered = |file: &&FileVersion| {
            let path = self.full(&file.path);
            let (key, last) = (ShortHash::of_path(&path), |key| self.owner(key).filter(|_| needs_results));
            last(key).is_some_and(|last| ShortHash::stamp_at(&path) != Some(last.stamp))
                && entry.members().all(|member| member.file != key)
        };

        match &entry.unprinted {
            // Doing it again does no harm, and does not depend on the task being kept.
            Some(_) if entry.wrote.is_empty() && entry.members().all(|member| !member.is_changed) => {
                JournalVerdict::Unfinished
            }
            _ => JournalVerdict::Done { altered: entry.wrote.iter().find(is_altered).map(|file| file.path.clone()) },
        }
    }

    /// A result that a power cut has taken back. Versions up to 0.2.0 synced nothing, and so left empty files.
    fn lost_result<'a>(&self, entry: &'a JournalEntry) -> Option<&'a BytePath> {
        if entry.mark.is_some_and(|SyncMark(run, count)| self.confirmed.get(&run) >= Some(&count)) {
            return None;
        }
        let is_lost = |path: &&BytePath| {
            let path = self.full(path);
            let may_be_lost = match (path.metadata(), entry.noted_at) {
                (Ok(metadata), None) => metadata.len() == 0,
                (Ok(metadata), noted_at) => metadata.modified().ok().and_then(milliseconds) <= noted_at,
                (Err(_), noted_at) => noted_at.is_some(),
            };
            may_be_lost && self.owner(ShortHash::of_path(&path)).map(|last| last.stamp) != ShortHash::stamp_at(&path)
        };
        entry.wrote.iter().map(|file| &file.path).find(is_lost)
    }

    fn note_results(&mut self, entry: &JournalEntry, number: u64) {
        self.removed.extend(entry.removed.iter().map(|path| self.here.join(file_name(path.0.clone()))));
        for result in &entry.wrote {
            let owner = ResultOwner { file: entry.file, number, stamp: result.stamp, content: result.content };
            self.results.insert(ShortHash::of_path(&self.full(&result.path)), owner);
        }
    }

    /// `done` is the verdict if the entry says that the file is done.
    fn note_file(&mut self, entry: &JournalEntry, done: JournalVerdict) {
        let verdict = match entry.state {
            FileState::Printed => {
                for member in entry.members() {
                    let Some(known) = self.files.get_mut(&member.file) else { continue };
                    known.unprinted = None;
                    if known.verdict == JournalVerdict::Unfinished {
                        known.verdict = JournalVerdict::DONE;
                    }
                }
                return;
            }
            FileState::Done => done,
            FileState::Superseded => JournalVerdict::Superseded,
            FileState::Failed => JournalVerdict::Failed,
            FileState::Found => JournalVerdict::Found,
        };

        let group = ShortHash::of_group(entry.members().map(|member| member.file));
        for GroupMember { file, stamp, is_changed, content } in entry.members() {
            let verdict = verdict.clone();
            let unprinted = entry.unprinted.clone();
            let sent_as = entry.sent_as;
            self.files.insert(file, KnownFile { stamp, verdict, is_changed, content, unprinted, group, sent_as });
        }
    }

    /// The number of files that earlier runs have done.
    pub fn earlier(&self) -> usize {
        self.files.values().filter(|known| matches!(known.verdict, JournalVerdict::Done { .. })).count()
            + self.old.len()
    }

    /// Whether it has no file at all.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty() && self.old.is_empty()
    }

    /// From the next entry on, earlier runs do not count. A run that ends before that leaves them as they are.
    pub fn begin_anew(&mut self) {
        self.results.clear();
        self.inputs.clear();
        self.additions.clear();
        self.unfinished.clear();
        self.is_anew = true;
    }

    /// Whether [`Self::begin_anew`] was called, and nothing is written yet.
    pub(crate) const fn begins_anew(&self) -> bool {
        self.is_anew
    }

    /// The file with this path, if it still has the stamp that it was left with; `None` is the stamp of a missing one.
    pub fn known(&self, path: ShortHash, stamp: Option<ShortHash>) -> Option<&KnownFile> {
        self.files.get(&path).filter(|known| known.stamp == stamp)
    }

    /// The file with this path, whatever has happened to it since, if its entry is about this command of an earlier
    /// process.
    pub fn collected(&self, path: ShortHash, sent_as: ShortHash) -> Option<&KnownFile> {
        self.files.get(&path).filter(|known| known.sent_as == Some(sent_as))
    }

    /// Whether a file is the result of the command for another one.
    pub fn is_result(&self, path: ShortHash) -> bool {
        self.owner(path).is_some_and(|owner| !self.is_result_of(owner, path)) && !self.files.contains_key(&path)
    }

    /// Ends the earlier runs now, if this one [begins anew](Self::begin_anew).
    pub fn settle(&mut self) -> Result<(), MapError> {
        self.append(b"")
    }

    /// The file at `path`, if the command has changed it in place and it still has that content, whatever its date.
    pub fn still_changed(&self, path: &Path) -> Option<&KnownFile> {
        let is_same = |content| hash_of(path).is_ok_and(|hash| ShortHash::of_blob(&hash) == content);
        self.files.get(&ShortHash::of_path(path)).filter(|known| known.content.is_some_and(is_same))
    }

    /// Whether an older version has done a file.
    pub fn was_done_by_older(&self, typed: &OsStr, about: &Metadata) -> bool {
        self.old.contains(&ShortHash::old_key(typed, about))
    }

    /// The last writer of the result with this path.
    pub fn owner(&self, path: ShortHash) -> Option<ResultOwner> {
        self.results.get(&path).copied()
    }

    /// Whether a result is that of this file, alone or in a group.
    pub fn is_result_of(&self, owner: ResultOwner, file: ShortHash) -> bool {
        let was_in_group = || self.groups.get(&file).is_some_and(|firsts| firsts.contains(&owner.file));
        owner.file == file || (owner.number == 0 && was_in_group())
    }

    /// Whether the user has deleted the file of an earlier result, so that the result for another file may replace it.
    pub fn is_orphan(&self, owner: ResultOwner) -> bool {
        owner.number == 0 && self.deleted.contains(&owner.file)
    }

    /// The number of this run.
    pub const fn run(&self) -> u32 {
        self.mark.0
    }

    fn writer(&mut self) -> Result<&mut File, MapError> {
        let file = match self.writer.take() {
            Some(file) => file,
            None => {
                let mut file =
                    File::options().create(true).append(true).read(true).open(&self.path).map_err(self.unwritten())?;
                // The last line may be incomplete.
                file.write_all(b"\n").map_err(self.unwritten())?;
                file
            }
        };
        Ok(self.writer.insert(file))
    }

    /// Notes an entry of the file with this number for this run only.
    pub fn remember(&mut self, entry: JournalEntry, number: u64) {
        self.note_results(&entry, number);
        self.note_file(&JournalEntry { unprinted: None, ..entry }, JournalVerdict::DONE);
    }

    /// Notes an entry of the file with this number.
    pub fn add(&mut self, mut entry: JournalEntry, number: u64) -> Result<(), MapError> {
        if !entry.wrote.is_empty() || !entry.removed.is_empty() {
            self.mark.1 += 1;
            entry.mark = Some(self.mark);
            entry.noted_at = milliseconds(SystemTime::now());
        }
        self.append(&entry.line())?;
        self.remember(entry, number);
        Ok(())
    }

    /// Notes that the command for these files has added to a result, so that it does not do so twice.
    pub fn note_addition(&mut self, by: &[GroupMember], to: FileVersion) -> Result<(), MapError> {
        self.append(&json_line(&SharedResultAddition { by: by.to_vec(), to, span: None }))
    }

    /// The same before a blob of this length is appended, so that no kill can come between the two.
    pub fn announce_append(&mut self, by: &[GroupMember], path: &Path, blob: &str, bytes: u64) -> Result<(), MapError> {
        let to = FileVersion::new(&self.here, path, ShortHash::default(), blob);
        let start = path.metadata().map_or(0, |metadata| metadata.len());
        self.append(&json_line(&SharedResultAddition { by: by.to_vec(), to, span: Some(start..start + bytes) }))
    }

    /// Notes the paths and contents of the new files of the command for a file, before they are written.
    pub fn announce_files(&mut self, of: ShortHash, new: Vec<(ShortHash, ShortHash)>) -> Result<(), MapError> {
        if new.is_empty() { Ok(()) } else { self.append(&json_line(&AnnouncedFiles { of, new })) }
    }

    /// Whether an interrupted run has created this file for a command that has to run again. That must not see it:
    /// `gzip` would refuse to replace it.
    pub fn is_unfinished(&self, path: &Path) -> bool {
        let content = (!self.unfinished.is_empty()).then(|| self.unfinished.get(&ShortHash::of_path(path))).flatten();
        content.is_some_and(|content| hash_of(path).is_ok_and(|hash| ShortHash::of_blob(&hash) == *content))
    }

    /// The number of these files for which an interrupted run has added to this result.
    pub fn added_before(&self, files: &[GroupMember], path: &Path) -> usize {
        let additions = self.additions.iter().filter(|addition| self.full(&addition.to.path) == path);
        let added: HashSet<_> = additions.flat_map(|addition| &addition.by).map(|by| (by.file, by.stamp)).collect();
        files.iter().filter(|member| added.contains(&(member.file, member.stamp))).count()
    }

    /// Its file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Stands for all entries so far.
    pub const fn mark(&self) -> SyncMark {
        self.mark
    }

    /// Notes that the results of the entries up to a mark are on the disk.
    pub fn confirm(&mut self, SyncMark(run, count): SyncMark) -> Result<(), MapError> {
        if self.confirmed.insert(run, count).unwrap_or(0) == count {
            return Ok(());
        }
        self.append(format!("[{run},{count}]\n").as_bytes())
    }

    /// Describes a directory or data that entries name, unless it has done so.
    pub fn add_input(&mut self, version: &InputVersion) -> Result<(), MapError> {
        if self.inputs.contains_key(&version.input) {
            return Ok(());
        }
        self.inputs.insert(version.input.clone(), None);
        self.append(&json_line(version))
    }

    fn append(&mut self, line: &[u8]) -> Result<(), MapError> {
        let mut lines = Vec::new();
        let unwritten = self.unwritten();
        if std::mem::take(&mut self.is_anew) {
            // `--resume` must never change a file twice, whatever has run in between.
            for (file, known) in self.files.drain().filter(|(_, known)| known.is_changed) {
                let state = FileState::Superseded;
                lines.extend(
                    JournalEntry {
                        file,
                        stamp: known.stamp,
                        content: known.content,
                        state,
                        is_changed: true,
                        ..JournalEntry::default()
                    }
                    .line(),
                );
            }

            durable::replace(&self.path, &lines, PRIVATE, Survives::PowerCut).map_err(&unwritten)?;
            self.writer = None;
        }

        // One call for each line, so that runs at the same time do not mix theirs.
        self.writer()?.write_all(line).map_err(unwritten)
    }
}

fn milliseconds(time: SystemTime) -> Option<u128> {
    time.duration_since(SystemTime::UNIX_EPOCH).ok().map(|since| since.as_millis())
}

#[cfg(test)]
mod tests;
