//! Decides which files of the watched directory are new and complete, and in which order they are worked on.
//!
//! A file is complete when it has not changed for a while and no writer has it open. A scanner that pauses for a minute
//! between two pages keeps its file open, so the file is *held* until the scanner closes it. A log is never closed,
//! so only `--delete` waits without a limit. Any other `watch` works on the file again when it changes.

use super::tree::{OutageChange, WatchedTree};
use crate::journal::{JournalVerdict, MapJournal};
use rc_node_base::text::strip_os_error_code;
use rc_node_client::ShortHash;
use rc_node_client::system::open_current;
use rc_node_sandbox::has_writer;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::Instant;

/// A file that stays open for longer is taken for a log.
const WRITER_PATIENCE: Duration = Duration::from_secs(15);

/// A new file that may still be written to.
#[derive(Debug)]
struct WaitingFile {
    path: PathBuf,
    stamp: ShortHash,
    /// The time at which the file was first seen with this stamp.
    since: Instant,
}

/// The watched directory. The paths of files start from it.
#[derive(Debug)]
pub struct WatchInbox {
    /// Its path as it was typed.
    pub typed: PathBuf,
    /// Its path without links.
    pub real: PathBuf,
    tree: WatchedTree,
    /// `--existing`.
    takes_old: bool,
    /// A file is complete when it has not changed for this long.
    quiet: Duration,
    /// The new files, the earliest first.
    waiting: VecDeque<WaitingFile>,
    /// The files that have stopped changing, but that a writer has open.
    held: BTreeMap<PathBuf, WaitingFile>,
    /// The time at which each open file was first found complete otherwise.
    open_since: HashMap<PathBuf, Instant>,
    /// The longest wait for a writer.
    writer_patience: Duration,
    /// The files that have become held since the last look.
    newly_held: Vec<PathBuf>,
    /// The files that are worked on. The value is `true` if a newer version of the file has become complete meanwhile.
    under_way: HashMap<PathBuf, bool>,
}

/// Whether a file still has this stamp, the hash of its length and date. Opens the file, because a network share may
/// answer other questions from its cache.
fn is_unchanged(path: &Path, stamp: ShortHash) -> io::Result<bool> {
    // Opening a pipe would wait for its writer.
    if ShortHash::stamp_at(path) != Some(stamp) {
        return Ok(false);
    }

    let (mut file, metadata) = open_current(path)?;
    // Some shares give an old length even for an open file, but let it be read beyond that.
    file.seek(SeekFrom::Start(metadata.len()))?;
    Ok(ShortHash::stamp(&metadata) == stamp && file.read(&mut [0])? == 0)
}

impl WatchInbox {
    /// A file is complete when it has not changed for `quiet`. With `takes_old`, files from before the first start count.
    pub fn new((typed, real): (PathBuf, PathBuf), tree: WatchedTree, takes_old: bool, quiet: Duration) -> Self {
        Self {
            typed,
            real,
            tree,
            takes_old,
            quiet,
            waiting: VecDeque::new(),
            held: BTreeMap::new(),
            open_since: HashMap::new(),
            writer_patience: WRITER_PATIENCE,
            newly_held: Vec::new(),
            under_way: HashMap::new(),
        }
    }

    /// Makes it wait for each writer without a limit, because the command may remove the file.
    pub const fn await_all_writers(&mut self) {
        self.writer_patience = Duration::MAX;
    }

    /// The reason why a file is not new. `None` if it is new.
    fn verdict(&self, journal: &MapJournal, file: &Path, stamp: ShortHash) -> Option<JournalVerdict> {
        let path = ShortHash::of_real_path(&self.real.join(file));
        match journal.known(path, Some(stamp)) {
            // The file is a result of the command.
            _ if journal.owner(path).is_some_and(|owner| owner.stamp == stamp) => Some(JournalVerdict::DONE),
            // The command has changed it through another hard link. Doing this name would change that one again, for ever.
            None if journal.has_file(path) && journal.is_as_written(&self.real.join(file)) => {
                Some(JournalVerdict::DONE)
            }
            Some(known)
                if self.takes_old
                    && matches!(known.verdict, JournalVerdict::Found | JournalVerdict::Outdated { .. }) =>
            {
                None
            }
            known => known.map(|known| known.verdict.clone()),
        }
    }

    /// Queues the changed files that are new, in the order of their names, and calls `skipped` for the others.
    fn queue(&mut self, journal: &MapJournal, mut skipped: impl FnMut(JournalVerdict)) {
        let mut changes = std::mem::take(&mut self.tree.changes);
        let now = Instant::now();
        changes.sort_by(|(one, _), (other, _)| one.as_os_str().cmp(other.as_os_str()));
        for (file, stamp) in changes {
            match self.verdict(journal, &file, stamp) {
                Some(verdict) => skipped(verdict),
                None => self.waiting.push_back(WaitingFile { path: file, stamp, since: now }),
            }
        }
    }

    /// Queues the files that are there at the start. Returns notices about those that are skipped.
    pub fn begin(&mut self, journal: &MapJournal) -> Vec<String> {
        let mut counts = BTreeMap::<String, usize>::new();
        let takes_old = self.takes_old;
        self.queue(journal, |verdict| {
            let why = match verdict {
                JournalVerdict::Found => "were there at the first start; --existing includes them".to_owned(),
                JournalVerdict::Outdated { why, .. } => format!("were done before {why}; --existing does them again"),
                JournalVerdict::Failed => "have failed before; `touch` them to try again".to_owned(),
                _ if takes_old => "were done before; --existing does not repeat them".to_owned(),
                _ => return,
            };
            *counts.entry(why).or_default() += 1;
        });

        counts.insert("are left out by --include or --exclude".to_owned(), self.tree.filtered);
        counts.retain(|_, count| *count > 0);
        counts.iter().map(|(why, count)| format!("skipping {count} of the files: they {why}")).collect()
    }

    /// Looks for new files. Returns notices about directories that have gone or come back, and about held files.
    pub fn look(&mut self, journal: &MapJournal) -> Vec<String> {
        self.tree.look();
        // A link to the directory may lead elsewhere by now.
        if !self.tree.changes.is_empty()
            && let Ok(real) = self.tree.root.canonicalize()
        {
            self.real = real;
        }

        self.queue(journal, drop);
        self.release_closed();

        let outages = std::mem::take(&mut self.tree.outages);
        let held = std::mem::take(&mut self.newly_held);
        let held = held
            .iter()
            .map(|file| format!("{} waits: a program has it open for writing", self.typed.join(file).display()));
        outages.into_iter().map(|change| self.outage_notice(change)).chain(held).collect()
    }

    /// Whether a writer has a file open, and is still waited for.
    fn awaits_writer(&mut self, file: &Path) -> bool {
        let is_open = self.tree.stamp(file).is_some()
            && has_writer(&self.real.join(file)).unwrap_or_else(|| self.tree.is_unclosed(file));
        if !is_open {
            self.open_since.remove(file);
            return false;
        }
        self.open_since.entry(file.to_owned()).or_insert_with(Instant::now).elapsed() < self.writer_patience
    }

    /// Returns the held files without a writer to the front of the queue, where [`Self::take`] checks them again.
    fn release_closed(&mut self) {
        for (path, file) in std::mem::take(&mut self.held).into_iter().rev() {
            if self.awaits_writer(&path) {
                self.held.insert(path, file);
            } else {
                self.waiting.push_front(file);
            }
        }
    }

    fn hold(&mut self, file: WaitingFile) {
        if !self.held.contains_key(&file.path) {
            self.newly_held.push(file.path.clone());
        }
        self.held.insert(file.path.clone(), file);
    }

    fn outage_notice(&self, OutageChange { dir, error }: OutageChange) -> String {
        let dir: PathBuf = self.typed.join(dir).components().collect();
        match error.map(|error| strip_os_error_code(&error).to_lowercase()) {
            None => format!("{} is back", dir.display()),
            Some(why) => format!("cannot read {}: {why}; waiting for it", dir.display()),
        }
    }

    /// Whether a file may be complete.
    pub fn has_due(&self) -> bool {
        self.waiting.front().is_some_and(|file| file.since.elapsed() >= self.quiet)
    }

    /// The next new, complete file with its stamp. It is under way until [`Self::put_back`].
    pub fn take(&mut self, journal: &MapJournal) -> Option<(PathBuf, ShortHash)> {
        while self.has_due() {
            let WaitingFile { path: file, stamp, since } = self.waiting.pop_front()?;
            // If the file has another stamp by now, the queue has a later entry for it, so this entry is dropped.
            if self.tree.stamp(&file) != Some(stamp) || self.verdict(journal, &file, stamp).is_some() {
                continue;
            }
            if let Some(is_due_again) = self.under_way.get_mut(&file) {
                *is_due_again = true;
                continue;
            }

            // This question comes first: a writer may add its last page and close the file between the two.
            if self.awaits_writer(&file) {
                self.hold(WaitingFile { path: file, stamp, since });
                continue;
            }
            match is_unchanged(&self.real.join(&file), stamp) {
                Ok(true) => {
                    self.under_way.insert(file.clone(), false);
                    return Some((file, stamp));
                }
                Ok(false) => self.requeue(&file),
                // The file may be unreadable until its writer is done. It is queued again when the tree next visits it.
                Err(_) => self.tree.forget(&file),
            }
        }
        None
    }

    /// Makes a file count as changed now, so that it is queued again.
    fn requeue(&mut self, file: &Path) {
        self.tree.forget(file);
        self.tree.visit(file);
    }

    /// The work on a file has ended. If it `is_still_new`, it is taken again as soon as it is there.
    pub fn put_back(&mut self, file: &Path, is_still_new: bool) {
        if self.under_way.remove(file) == Some(true) || is_still_new {
            self.requeue(file);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::filter::NameFilter;
    use super::super::notifier::ChangeNotifier;
    use super::*;
    use crate::journal::{FileState, JournalEntry};
    use std::fs;

    #[tokio::test(start_paused = true)]
    async fn a_file_is_complete_when_it_has_not_changed_for_a_while() {
        let dir = tempfile::tempdir().unwrap();
        let data = tempfile::tempdir().unwrap();
        let mut journal = MapJournal::of_map(data.path(), &[], dir.path(), BTreeMap::new()).unwrap();
        let quiet = Duration::from_secs(2);
        let real = dir.path().canonicalize().unwrap();
        let file = real.join("a");
        fs::write(&file, "1").unwrap();
        fs::write(real.join(".b"), "1").unwrap();
        fs::create_dir(real.join("c")).unwrap();
        let tree = WatchedTree::new(real.clone(), NameFilter::default(), Vec::new(), ChangeNotifier::default());
        let mut inbox = WatchInbox::new((real.clone(), real), tree, false, quiet);
        inbox.begin(&journal);
        assert_eq!(inbox.take(&journal), None);
        tokio::time::advance(quiet).await;
        fs::write(&file, "longer").unwrap();
        assert_eq!(inbox.take(&journal), None, "it was still being written");
        inbox.look(&journal);
        tokio::time::advance(quiet).await;
        let stamp = ShortHash::stamp_at(&file).unwrap();
        assert_eq!([inbox.take(&journal), inbox.take(&journal)], [Some(("a".into(), stamp)), None]);
        journal.add(JournalEntry::new(&file, Some(stamp), FileState::Done), 1).unwrap();
        inbox.put_back(Path::new("a"), true);
        inbox.look(&journal);
        tokio::time::advance(quiet).await;
        assert_eq!(inbox.take(&journal), None, "it is done");
    }
}
