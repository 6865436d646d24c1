//! Remembers what a command has done to which files, so that a later run can skip them and leaves their results alone.
//! Each run of the same command in the same directory continues one journal below the data directory, with a line of
//! JSON for each file. An entry is written at once, so that it survives a crash of this program, and confirmed when its
//! results would survive a power cut, too.
//!
//! A *run* is one start of `map` or `watch`. The journal knows a file by the hash of its path, and notices a change by the
//! file's *stamp*, a hash of its length and date. A run without `--resume` *begins anew*: it discards the earlier runs.

mod changed;
mod entry;
mod stored_forms;
mod undone;
mod watched;

pub use changed::ChangedFiles;
pub use entry::{FileState, FileVersion, GroupMember, JournalEntry, SyncMark, journal_path};
pub use undone::note_undo;

use entry::{AnnouncedFiles, SharedResultAddition, json_line};
use rc_node_base::durable::{self, PRIVATE, Survives};
use rc_node_base::file_details::BytePath;
use rc_node_client::ShortHash;
use rc_node_client::describe::MapError;
use rc_node_client::system::{FileId, file_id, file_name, hash_of, id_of};
use rc_node_tree::{InputVersion, WalkOptions};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use stored_forms::{DoneDigests, may_be_lost_without_date};
use undone::UndoneResults;

/// Journals of `map` that nobody has continued for this long are deleted. The journals of `watch` stay.
const KEPT: Duration = Duration::from_secs(365 * 86_400);
/// The [number](ResultOwner::number) for any command of an earlier run. The commands of this run count from 1.
const EARLIER_COMMAND: u64 = 0;

/// The content hashes of the files that were read so far; `None` for an unreadable file.
type HashCache = HashMap<PathBuf, Option<ShortHash>>;

/// The journal's verdict on a file that has not changed since its last entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JournalVerdict {
    /// The file needs no further run.
    Done {
        /// A result that something else has changed since.
        altered: Option<BytePath>,
    },
    /// The command has produced only output, and that was not printed.
    Unfinished,
    /// The command has failed.
    Failed,
    /// `watch` found it at its first start.
    Found,
    /// The file was done, but something that its command depends on has changed since.
    Outdated {
        /// The change, in words.
        why: String,
        /// A result to which another run would append once more.
        added_to: Option<BytePath>,
    },
    /// The file was changed in place before the last run began anew.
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

/// The effect of a missing or altered result on a file that is done.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MissingResults {
    /// The file is no longer done if a result is gone, and an altered result is reported.
    Outdate,
    /// The results are not checked.
    Ignore,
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
    /// The same results by their device and inode, under which their hard links and other mount points have them.
    results_by_id: HashMap<FileId, ResultOwner>,
    /// For each file, the first files of the groups that it was in during earlier runs.
    groups: HashMap<ShortHash, Vec<ShortHash>>,
    /// The files that commands have removed.
    removed: HashSet<PathBuf>,
    /// The files that the user has deleted since they were done.
    deleted: HashSet<ShortHash>,
    /// The directories and data that the journal describes, by their ids. The value says how the input has changed since,
    /// and is `None` if it has not.
    inputs: HashMap<String, Option<String>>,
    /// The files that are done, but have no entries.
    digests: DoneDigests,
    /// The additions that commands have made to shared results, such as a log, before their run was interrupted.
    additions: Vec<SharedResultAddition>,
    /// The new files of such commands: the content hash by the path hash.
    unfinished: HashMap<ShortHash, ShortHash>,
    writer: Option<File>,
    /// The mark of the last entry with results.
    mark: SyncMark,
    /// For each run, the number of its confirmed entries.
    confirmed: HashMap<u32, u64>,
    /// The next line that is written discards the earlier runs.
    is_anew: bool,
}

impl MapJournal {
    fn at(dir: &Path, words: &[Vec<u8>], here: &Path, settings: BTreeMap<String, ShortHash>) -> Result<Self, MapError> {
        fs::create_dir_all(dir).map_err(|error| MapError::file("create", dir.display(), error))?;
        let mut hasher = blake3::Hasher::new();
        for word in words {
            hasher.update(&word.len().to_le_bytes()).update(word);
        }

        // Each run has a random number. `RandomState` serves as the source of randomness.
        let run = u32::try_from(RandomState::new().hash_one(()) >> 32).unwrap_or(0);
        Ok(Self {
            path: dir.join(hasher.finalize().to_hex().as_str()),
            here: here.to_owned(),
            settings,
            files: HashMap::new(),
            results: HashMap::new(),
            results_by_id: HashMap::new(),
            groups: HashMap::new(),
            removed: HashSet::new(),
            inputs: HashMap::new(),
            digests: DoneDigests::default(),
            mark: SyncMark(run, 0),
            confirmed: HashMap::new(),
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
        journal.load(MissingResults::Outdate)?;

        for file in fs::read_dir(data_dir.join("map")).into_iter().flatten().flatten() {
            let age =
                file.metadata().and_then(|metadata| metadata.modified()).ok().and_then(|time| time.elapsed().ok());
            if file.path() != journal.path && age.is_some_and(|age| age > KEPT) {
                // If this fails, the next run tries again.
                drop(fs::remove_file(file.path()));
            }
        }
        Ok(journal)
    }

    /// Returns a function that turns an I/O error into the error for a journal that cannot be written.
    fn unwritten(&self) -> impl Fn(io::Error) -> MapError + use<> {
        let path = self.path.clone();
        move |error| MapError::file("write", path.display(), error)
    }

    /// Calls `each` for each line.
    fn read(path: &Path, mut each: impl FnMut(&[u8])) -> Result<(), MapError> {
        let unreadable = |error| MapError::file("read", path.display(), error);
        let file = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            file => file.map_err(unreadable)?,
        };

        for line in BufReader::new(file).split(b'\n') {
            each(&line.map_err(unreadable)?);
        }
        Ok(())
    }

    /// Reads the journal in two passes, because a verdict depends on which files are results.
    fn load(&mut self, missing: MissingResults) -> Result<(), MapError> {
        let path = self.path.clone();
        let undone = UndoneResults::read(&path)?;

        self.load_results(&path, &undone)?;
        self.keep_completed_additions();
        self.load_verdicts(&path, &undone, missing)
    }

    /// The first pass: reads the results, and the announcements of interrupted commands.
    fn load_results(&mut self, path: &Path, undone: &UndoneResults) -> Result<(), MapError> {
        let mut announced = HashMap::new();
        // A line does not name its kind, so each kind is tried in turn. A line of no kind is skipped, because a crash may
        // have cut it.
        Self::read(path, |line| match JournalEntry::of_line(line) {
            // `undo` has taken the entry's results back.
            Some(entry) if undone.has(&entry, &self.here) => {}
            Some(entry) => {
                let is_gone = |source| self.full(source).symlink_metadata().is_err();
                // The command has left its file in place, so if the file is gone now, the user has deleted it.
                if entry.stamp.is_some() && entry.source.as_ref().is_some_and(is_gone) {
                    self.deleted.insert(entry.file);
                }
                self.note_results(&entry, EARLIER_COMMAND);
                // The announcements of a command matter only if it was interrupted.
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
            None if let Ok(SyncMark(run, count)) = serde_json::from_slice(line) => {
                self.confirmed.insert(run, count);
            }
            None => self.digests.read_line(line),
        })?;

        self.unfinished = announced.into_values().flatten().collect();
        Ok(())
    }

    /// Keeps only the additions that their files really contain, and counts these files as results.
    fn keep_completed_additions(&mut self) {
        for addition in std::mem::take(&mut self.additions) {
            let path = self.full(&addition.to.path);
            if let Some(stamp) = ShortHash::stamp_at(&path)
                && addition.is_in(&path)
            {
                let file = addition.by.first().map(|member| member.file).unwrap_or_default();
                let owner = ResultOwner { file, number: EARLIER_COMMAND, stamp, content: addition.to.content };
                self.note_result(&path, owner);
                self.additions.push(addition);
            }
        }
    }

    /// The second pass: judges each entry, and each input that entries name.
    fn load_verdicts(&mut self, path: &Path, undone: &UndoneResults, missing: MissingResults) -> Result<(), MapError> {
        let mut hashes = HashCache::new();
        Self::read(path, |line| {
            let Some(mut entry) = JournalEntry::of_line(line) else { return self.judge_input(line) };
            if undone.has(&entry, &self.here) {
                return;
            }

            // A power cut has cost a result. Without `sent_as`, `attach` does not take the results for fetched.
            if entry.sent_as.is_some() && self.lost_result(&entry).is_some() {
                entry.sent_as = None;
            }
            let is_done = entry.state == FileState::Done;
            // `note_file` ignores this verdict unless the entry is done.
            let done = if is_done { self.judge(&entry, missing, &mut hashes) } else { JournalVerdict::DONE };
            for other in &entry.others {
                self.groups.entry(other.file).or_default().push(entry.file);
            }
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

        let id = version.input.clone();
        let change = version.change(walk, |path: &Path| self.is_changed_by_command(path));
        let why = change.map(|(path, how)| format!("{} {how}", journal_path(&self.here, &path)));
        self.inputs.insert(id, why);
    }

    /// Whether the command itself has written or removed a file.
    fn is_changed_by_command(&self, path: &Path) -> bool {
        self.removed.contains(path) || self.owner(ShortHash::of_path(path)).is_some() || self.is_as_written(path)
    }

    fn full(&self, path: &BytePath) -> PathBuf {
        self.here.join(file_name(path.0.clone()))
    }

    /// Decides whether the work of an entry still counts.
    fn judge(&self, entry: &JournalEntry, missing: MissingResults, hashes: &mut HashCache) -> JournalVerdict {
        if let Some(why) = self.why_outdated(entry, missing, hashes) {
            let added_to = entry.added_to.clone().filter(|path| self.full(path).exists());
            return JournalVerdict::Outdated { why, added_to };
        }

        match &entry.unprinted {
            // The command has produced only output, which was never printed. It runs again: that does no harm, and works
            // even if the cluster has purged the task.
            Some(_) if entry.wrote.is_empty() && entry.members().all(|member| !member.is_changed) => {
                JournalVerdict::Unfinished
            }
            _ if missing == MissingResults::Ignore => JournalVerdict::DONE,
            _ => {
                let altered = entry.wrote.iter().find(|result| self.is_altered(entry, result));
                JournalVerdict::Done { altered: altered.map(|result| result.path.clone()) }
            }
        }
    }

    /// The first reason why an entry no longer counts, in words.
    fn why_outdated(&self, entry: &JournalEntry, missing: MissingResults, hashes: &mut HashCache) -> Option<String> {
        if let Some((name, _)) = entry.settings.iter().find(|(name, value)| self.settings.get(*name) != Some(value)) {
            return Some(format!("{name} has changed"));
        }
        if let Some(file) = entry.read.iter().find(|file| self.has_changed(file, hashes)) {
            return Some(format!("{} has changed", file.path));
        }
        if let Some(why) = entry.inputs.iter().find_map(|input| self.inputs.get(input)?.clone()) {
            return Some(why);
        }
        if let Some(path) = entry.absent.iter().find(|path| self.has_appeared(path)) {
            return Some(format!("{path} is new"));
        }

        let mut results = entry.wrote.iter().map(|file| &file.path).chain(&entry.made);
        if missing == MissingResults::Outdate
            && let Some(path) = results.find(|path| self.full(path).symlink_metadata().is_err())
        {
            return Some(format!("{path} is gone"));
        }
        self.lost_result(entry).map(|path| format!("{path} has not reached the disk"))
    }

    /// Whether a file that a command has read has changed since. Changes by the command itself do not count, because it
    /// may write one file for several others.
    fn has_changed(&self, file: &FileVersion, hashes: &mut HashCache) -> bool {
        let path = self.full(&file.path);
        if ShortHash::stamp_at(&path) == Some(file.stamp) || self.is_changed_by_command(&path) {
            return false;
        }
        *hashes.entry(path).or_insert_with_key(|path| content_hash(path)) != Some(file.content)
    }

    /// Whether a file that was absent exists now, and is not a result.
    fn has_appeared(&self, path: &BytePath) -> bool {
        let path = self.full(path);
        path.is_file() && self.owner(ShortHash::of_path(&path)).is_none()
    }

    /// Whether something else has changed a result since its last writer. The entry's own files do not count.
    fn is_altered(&self, entry: &JournalEntry, result: &FileVersion) -> bool {
        let path = self.full(&result.path);
        let key = ShortHash::of_path(&path);
        self.owner(key).is_some_and(|owner| ShortHash::stamp_at(&path) != Some(owner.stamp))
            && entry.members().all(|member| member.file != key)
            && !self.is_as_written(&path)
    }

    /// A result that was lost in a power cut. The results of a confirmed entry are safe.
    fn lost_result<'a>(&self, entry: &'a JournalEntry) -> Option<&'a BytePath> {
        if entry.mark.is_some_and(|SyncMark(run, count)| self.confirmed.get(&run) >= Some(&count)) {
            return None;
        }
        entry.wrote.iter().map(|file| &file.path).find(|path| self.is_lost(path, entry.noted_at))
    }

    /// Whether an unconfirmed result differs from what was written, although nobody has edited it since `noted_at`.
    fn is_lost(&self, path: &BytePath, noted_at: Option<u128>) -> bool {
        let path = self.full(path);
        let may_be_lost = match noted_at {
            // A file with a later date than the entry was edited, and not lost.
            Some(_) => {
                path.metadata().ok().is_none_or(|metadata| metadata.modified().ok().and_then(milliseconds) <= noted_at)
            }
            None => may_be_lost_without_date(&path),
        };
        may_be_lost && self.owner(ShortHash::of_path(&path)).map(|owner| owner.stamp) != ShortHash::stamp_at(&path)
    }

    fn note_results(&mut self, entry: &JournalEntry, number: u64) {
        self.removed.extend(entry.removed.iter().map(|path| self.here.join(file_name(path.0.clone()))));
        for result in &entry.wrote {
            let owner = ResultOwner { file: entry.file, number, stamp: result.stamp, content: result.content };
            self.note_result(&self.full(&result.path), owner);
        }
    }

    fn note_result(&mut self, path: &Path, owner: ResultOwner) {
        self.results.insert(ShortHash::of_path(path), owner);
        if let Some(id) = id_of(path) {
            self.results_by_id.insert(id, owner);
        }
    }

    /// Updates the known files from an entry. `done` is their verdict if the entry says that they are done.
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
            + self.digests.count()
    }

    /// Whether it has no file at all.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty() && self.digests.count() == 0
    }

    /// From the next entry on, earlier runs do not count. A run that ends before that leaves them as they are.
    pub fn begin_anew(&mut self) {
        self.results.clear();
        self.results_by_id.clear();
        self.inputs.clear();
        self.additions.clear();
        self.unfinished.clear();
        self.is_anew = true;
    }

    /// Whether [`Self::begin_anew`] was called, and nothing is written yet.
    pub(crate) const fn begins_anew(&self) -> bool {
        self.is_anew
    }

    /// The file with this path, if it still has the stamp of its last entry. A missing file has the stamp `None`.
    pub fn known(&self, path: ShortHash, stamp: Option<ShortHash>) -> Option<&KnownFile> {
        self.files.get(&path).filter(|known| known.stamp == stamp)
    }

    /// Whether it has an entry for the file with this path, whatever the file's present stamp.
    pub fn has_file(&self, path: ShortHash) -> bool {
        self.files.contains_key(&path)
    }

    /// The file with this path, if its last entry is about the command `sent_as`, which an earlier process has sent. The
    /// file's present stamp does not matter.
    pub fn collected(&self, path: ShortHash, sent_as: ShortHash) -> Option<&KnownFile> {
        self.files.get(&path).filter(|known| known.sent_as == Some(sent_as))
    }

    /// Whether a file is the result of the command for another one.
    pub fn is_result(&self, path: ShortHash) -> bool {
        self.owner(path).is_some_and(|owner| !self.is_result_of(owner, path)) && !self.files.contains_key(&path)
    }

    /// Ends the earlier runs now, if this one [begins anew](Self::begin_anew).
    pub fn settle(&mut self) -> Result<(), MapError> {
        // `append` discards the earlier runs before its first line, even if that is empty.
        self.append(b"")
    }

    /// The file at `path`, if the command has changed it in place and it still has that content, whatever its date.
    pub fn still_changed(&self, path: &Path) -> Option<&KnownFile> {
        let known = self.files.get(&ShortHash::of_path(path))?;
        (known.content? == content_hash(path)?).then_some(known)
    }

    /// Whether a file is done although it has no entry. `typed` is its name as the user typed it.
    pub fn is_done_without_entry(&self, typed: &OsStr, metadata: &Metadata) -> bool {
        self.digests.contains(typed, metadata)
    }

    /// The last writer of the result with this path.
    pub fn owner(&self, path: ShortHash) -> Option<ResultOwner> {
        self.results.get(&path).copied()
    }

    /// Whether a file is as a command has left it, under this path or another one.
    pub fn is_as_written(&self, path: &Path) -> bool {
        let Ok(metadata) = path.metadata() else { return false };
        let has_stamp = |owner: &ResultOwner| owner.stamp == ShortHash::stamp(&metadata);
        file_id(&metadata).and_then(|id| self.results_by_id.get(&id)).is_some_and(has_stamp)
            || self.results.get(&ShortHash::of_path(path)).is_some_and(has_stamp)
    }

    /// Whether a result is that of this file, alone or in a group.
    pub fn is_result_of(&self, owner: ResultOwner, file: ShortHash) -> bool {
        let was_in_group = || self.groups.get(&file).is_some_and(|firsts| firsts.contains(&owner.file));
        owner.file == file || (owner.number == EARLIER_COMMAND && was_in_group())
    }

    /// Whether the user has deleted the file of an earlier result, so that the result for another file may replace it.
    pub fn is_orphan(&self, owner: ResultOwner) -> bool {
        owner.number == EARLIER_COMMAND && self.deleted.contains(&owner.file)
    }

    /// The number of this run.
    pub const fn run(&self) -> u32 {
        let SyncMark(run, _) = self.mark;
        run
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

    /// Notes the entry of the command with this number in memory only, so that a later run does not see it.
    pub fn remember(&mut self, entry: JournalEntry, number: u64) {
        self.note_results(&entry, number);
        self.note_file(&JournalEntry { unprinted: None, ..entry }, JournalVerdict::DONE);
    }

    /// Writes the entry of the command with this number to the journal.
    pub fn add(&mut self, mut entry: JournalEntry, number: u64) -> Result<(), MapError> {
        if !entry.wrote.is_empty() || !entry.removed.is_empty() {
            let SyncMark(run, count) = self.mark;
            self.mark = SyncMark(run, count + 1);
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

    /// Notes an addition before a blob of this length is appended, so that a kill cannot leave it unrecorded.
    pub fn announce_append(&mut self, by: &[GroupMember], path: &Path, blob: &str, bytes: u64) -> Result<(), MapError> {
        let to = FileVersion::new(&self.here, path, ShortHash::default(), blob);
        let start = path.metadata().map_or(0, |metadata| metadata.len());
        self.append(&json_line(&SharedResultAddition { by: by.to_vec(), to, span: Some(start..start + bytes) }))
    }

    /// Notes the paths and contents of the new files of the command for a file, before they are written.
    pub fn announce_files(&mut self, of: ShortHash, new: Vec<(ShortHash, ShortHash)>) -> Result<(), MapError> {
        if new.is_empty() { Ok(()) } else { self.append(&json_line(&AnnouncedFiles { of, new })) }
    }

    /// Whether an interrupted run has created this file for a command that has to run again. The command must not see the
    /// file: `gzip` would refuse to replace it.
    pub fn is_unfinished(&self, path: &Path) -> bool {
        if self.unfinished.is_empty() {
            return false;
        }
        self.unfinished.get(&ShortHash::of_path(path)).is_some_and(|content| content_hash(path) == Some(*content))
    }

    /// The number of these files for which an interrupted run has added to this result.
    pub fn added_before(&self, files: &[GroupMember], path: &Path) -> usize {
        let additions = self.additions.iter().filter(|addition| self.full(&addition.to.path) == path);
        let added: HashSet<_> = additions.flat_map(|addition| &addition.by).map(|by| (by.file, by.stamp)).collect();
        files.iter().filter(|member| added.contains(&(member.file, member.stamp))).count()
    }

    /// The journal's file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The mark that covers all entries so far.
    pub const fn mark(&self) -> SyncMark {
        self.mark
    }

    /// Notes that the results of the entries up to a mark are on the disk.
    pub fn confirm(&mut self, SyncMark(run, count): SyncMark) -> Result<(), MapError> {
        let confirmed_before = self.confirmed.insert(run, count).unwrap_or(0);
        if confirmed_before == count {
            return Ok(());
        }
        // This is the mark as JSON.
        self.append(format!("[{run},{count}]\n").as_bytes())
    }

    /// Describes a directory or data that entries name, unless the journal has that description already.
    pub fn add_input(&mut self, version: &InputVersion) -> Result<(), MapError> {
        if self.inputs.contains_key(&version.input) {
            return Ok(());
        }
        self.inputs.insert(version.input.clone(), None);
        self.append(&json_line(version))
    }

    fn append(&mut self, line: &[u8]) -> Result<(), MapError> {
        if std::mem::take(&mut self.is_anew) {
            self.discard_earlier_runs()?;
        }

        // Each line is written with one call, so that concurrent runs do not interleave their lines.
        self.writer()?.write_all(line).map_err(self.unwritten())
    }

    /// Replaces the journal with entries for only the files that were changed in place. `--resume` must never change a
    /// file twice, whatever has run in between.
    fn discard_earlier_runs(&mut self) -> Result<(), MapError> {
        let mut lines = Vec::new();
        for (file, known) in self.files.drain().filter(|(_, known)| known.is_changed) {
            let entry = JournalEntry {
                file,
                stamp: known.stamp,
                content: known.content,
                state: FileState::Superseded,
                is_changed: true,
                ..JournalEntry::default()
            };
            lines.extend(entry.line());
        }

        durable::replace(&self.path, &lines, PRIVATE, Survives::PowerCut).map_err(self.unwritten())?;
        self.writer = None;
        Ok(())
    }
}

/// The hash of a file's content, or `None` if the file cannot be read.
fn content_hash(path: &Path) -> Option<ShortHash> {
    hash_of(path).ok().map(|hash| ShortHash::of_blob(&hash))
}

fn milliseconds(time: SystemTime) -> Option<u128> {
    time.duration_since(SystemTime::UNIX_EPOCH).ok().map(|since| since.as_millis())
}

#[cfg(test)]
mod tests;
