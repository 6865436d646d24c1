//! Writes results over the user's files; no other code does. The writer holds a lock while it writes the results of one
//! command, and keeps all originals for `rc-node undo`.
//!
//! A *run* is the unit that `rc-node undo` takes back: normally, all changes by one call of `rc-node`.

mod facts;

use super::native::ForeignBuilder;
use super::plan::{CommandFacts, PathKind, RemovalFacts, RemovalPlan, plan_file, plan_removal};
use super::{
    FetchedFile, FilePlan, FileRecord, LocalContent, OutputFiles, RemovalRecord, RemovalRefusal, RemovedPaths,
};
use crate::LocalNode;
use crate::error::FilesError;
use crate::notices::{NoticeKind, NoticeLog};
use crate::system::hash_of;
use facts::ResultOnDisk;
use rc_node_base::disks::disk_names::DiskNames;
use rc_node_base::file_details::{BytePath, FileLink};
use rc_node_tree::{ArrivedFiles, CACHE_MARKS, FolderIgnores, is_cache};
use rc_node_undo::{RunHeader, RunJournal, StoredRun, UndoStore};
use std::cell::{RefCell, RefMut};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Limit on the words of the command line that name a run.
const WORDS_MAX: usize = 40;

/// The facts about one command that decide what becomes of its results.
#[derive(Debug, Default)]
pub struct ResultTerms {
    /// The folder of `--here`, spelled as in the local paths of the results.
    pub folder: Option<PathBuf>,
    /// The user has named the results with `--out`.
    pub are_named: bool,
    /// The links of the folder that lead out of it.
    pub links: Vec<FileLink>,
    /// The device that has run the command, if it has another platform and has returned machine code.
    pub builder: Option<ForeignBuilder>,
}

/// The command whose results are being written. It is reset when its [`WriterTurn`] ends.
#[derive(Debug, Default)]
struct CurrentCommand {
    terms: ResultTerms,
    folder: Option<CanonicalFolder>,
    /// The command has made commits, branches, tags or stashes in git.
    changes_references: bool,
    /// The command has looked for a file in `/tmp`, which its sandbox lacks.
    has_missed_tmp: bool,
    /// The first result that was built for another platform.
    foreign: Option<PathBuf>,
}

/// The folder of `--here` with its ignore patterns.
#[derive(Debug)]
struct CanonicalFolder {
    /// An absolute path without links.
    path: PathBuf,
    ignores: FolderIgnores,
}

/// A file that commands do not get, because `.rcignore` leaves it out or because it marks a cache. Both paths are absolute.
struct LeftOutFile {
    /// The path that is left out as a whole: the file itself, or a directory above it.
    root: PathBuf,
    file: PathBuf,
}

/// The local outcome for a path that a command has removed.
#[derive(Debug)]
pub enum RemovalOutcome {
    /// No file has gone: there was none, or it was an empty directory.
    NoFile,
    /// The file has gone, and may have this backup.
    Removed(Option<PathBuf>),
    /// The path stays.
    Refused(RemovalRefusal),
}

/// The writer of one run.
#[derive(Debug)]
pub struct ResultWriter {
    node: LocalNode,
    /// `false` with `--no-backup`.
    backs_up: bool,
    journal: RefCell<RunJournal>,
    began: RefCell<Instant>,
    /// The argument of `rc-node undo` that names this run, once a notice has needed it.
    undo_argument: RefCell<Option<String>>,
    current: RefCell<CurrentCommand>,
    names: RefCell<DiskNames>,
    /// Records which left-out files are the results of earlier commands, and so are not the user's own.
    arrived: RefCell<ArrivedFiles>,
    notices: RefCell<NoticeLog>,
}

/// Holds the writer's lock. Nothing may be awaited meanwhile, because other commands of the run need the lock.
#[derive(Debug)]
pub struct WriterTurn<'a>(&'a ResultWriter);

impl Drop for WriterTurn<'_> {
    fn drop(&mut self) {
        let writer = self.0;
        let CurrentCommand { terms, foreign, changes_references, .. } = writer.current.take();
        if changes_references {
            writer.advise(
                "the command's commits, branches, tags and stashes do not come back, only its changes to files",
            );
        }

        if let Some((path, builder)) = foreign.zip(terms.builder) {
            let text = format!(
                "results such as {} are built for the platform of {}, and do not work here",
                writer.shown(&path),
                builder.shown
            );
            writer.advise(&text);
        }

        // `end` releases the lock.
        if let Some(why) = writer.journal().end() {
            writer.tell(format!("this run can no longer be undone whole: {why}"));
        }
    }
}

impl Drop for ResultWriter {
    fn drop(&mut self) {
        self.notices.get_mut().end(self.node.user);
        self.tell_losses();
        self.tell_space();
    }
}

impl CurrentCommand {
    const fn facts(&self) -> CommandFacts {
        CommandFacts {
            has_folder: self.terms.folder.is_some(),
            are_named: self.terms.are_named,
            changes_references: self.changes_references,
            has_missed_tmp: self.has_missed_tmp,
        }
    }

    /// The path of a result relative to the folder of `--here`; `None` if it is outside, or there is no such folder.
    fn below<'a>(&self, path: &'a Path) -> Option<&'a Path> {
        let folder = self.terms.folder.as_ref()?;
        let below = if folder == Path::new(".") { path } else { path.strip_prefix(folder).ok()? };
        crate::describe::input::is_below(below).then_some(below)
    }

    fn is_cache(&self, path: &Path) -> bool {
        let Some(folder) = &self.folder else { return false };
        self.below(path).is_some_and(|below| is_cache(&folder.path, below))
    }

    /// Describes the file if `.rcignore` leaves it out.
    fn left_out(&mut self, path: &Path) -> Option<LeftOutFile> {
        let below = self.below(path)?;
        let folder = self.folder.as_mut()?;
        Some(LeftOutFile { root: folder.ignores.left_out(below)?, file: folder.path.join(below) })
    }

    /// Whether `.rcignore` would leave out a file of any name beside this one, as with `build/` and `build/*`.
    fn is_in_left_out_dir(&mut self, path: &Path) -> bool {
        let is_at_top = self.below(path).is_none_or(|below| below.iter().count() == 1);
        !is_at_top && self.left_out(&path.with_file_name("any name")).is_some()
    }

    /// Whether the disk lists the file, or a directory between it and the folder, under another spelling, such as `A`
    /// for `a` on a disk that ignores case.
    fn is_other_spelling(&self, names: &mut DiskNames, path: &Path) -> bool {
        let depth = self.below(path).map_or(0, |below| below.iter().count());
        path.ancestors().take(depth).any(|above| names.is_other_spelling(above))
    }

    /// The builder of a result that does not suit this device.
    fn foreign_builder(&self, result: &FetchedFile) -> Option<&ForeignBuilder> {
        let builder = self.terms.builder.as_ref()?;
        let platform = result.native_platform()?;
        if platform.suits(&builder.own) { None } else { Some(builder) }
    }
}

impl ResultWriter {
    /// Creates the writer for a run in this directory.
    pub fn new(node: &LocalNode, dir: &Path, backs_up: bool) -> Self {
        let mut header = RunHeader::default();
        header.folder = BytePath::of(&dir.canonicalize().unwrap_or_default());
        header.words = std::env::args_os().skip(1).take(WORDS_MAX).map(|word| word.to_string_lossy().into()).collect();
        Self {
            node: node.clone(),
            backs_up,
            journal: RunJournal::new(UndoStore::new(&node.data_dir), header, backs_up).into(),
            began: Instant::now().into(),
            undo_argument: RefCell::default(),
            current: RefCell::default(),
            names: RefCell::default(),
            arrived: ArrivedFiles::new(&node.data_dir).into(),
            notices: RefCell::default(),
        }
    }

    /// The journal through which each change goes.
    pub fn journal(&self) -> RefMut<'_, RunJournal> {
        self.journal.borrow_mut()
    }

    /// Says how many originals have gone for lack of room.
    fn tell_losses(&self) {
        if let Some(notice) = UndoStore::new(&self.node.data_dir).take_loss_notice(crate::system::has_ended) {
            self.node.user.notice(&format!("rc-node: {notice}"));
        }
    }

    /// Says so if the originals of the run take much of a disk.
    fn tell_space(&self) {
        if let Some(notice) = self.journal().space_notice() {
            self.node.user.notice(&format!("rc-node: {notice}"));
        }
    }

    /// For a job without an end: reports lost originals, and starts a new run for `undo` if the current run has lasted
    /// longer than `time`.
    pub fn split_after(&self, time: Duration) {
        self.tell_losses();
        if self.began.borrow().elapsed() > time {
            self.tell_space();
            self.began.replace(Instant::now());
            self.undo_argument.take();
            self.journal.replace_with(|old| {
                RunJournal::new(UndoStore::new(&self.node.data_dir), old.header.clone(), self.backs_up)
            });
        }
    }

    fn tell(&self, text: String) {
        self.notices.borrow_mut().tell(self.node.user, (NoticeKind::Undoable, text));
    }

    /// Shows a notice, with the command that undoes the run if there is one.
    fn advise(&self, text: &str) {
        let argument = &mut *self.undo_argument.borrow_mut();
        if argument.is_none() && self.backs_up {
            *argument = self.journal().undo_argument();
        }

        self.tell(match argument {
            Some(argument) => format!("{text}; to take the run back: rc-node undo {argument}"),
            None => text.to_owned(),
        });
    }

    fn shown(&self, path: &Path) -> String {
        path.strip_prefix(self.journal().header.folder.to_path()).unwrap_or(path).display().to_string()
    }

    /// Takes the lock for the results of a command. Call it before looking at the files that they replace.
    pub fn begin(&self, left: &OutputFiles, terms: ResultTerms) -> WriterTurn<'_> {
        let on_delay = || self.tell("waiting for another rc-node that writes results".to_owned());
        for killed in self.journal().begin(on_delay) {
            self.tell(interruption_notice(&killed));
        }

        let top = terms.folder.as_ref().and_then(|folder| folder.canonicalize().ok());
        self.current.replace(CurrentCommand {
            terms,
            folder: top.map(|path| CanonicalFolder { ignores: FolderIgnores::new(&path), path }),
            changes_references: left.details.as_ref().is_some_and(|details| details.changes_references),
            has_missed_tmp: left.details.as_ref().is_some_and(|details| details.has_missed_tmp()),
            ..CurrentCommand::default()
        });
        WriterTurn(self)
    }

    /// Decides about a result. Call it right before [`Self::carry_out`]: earlier results change the facts.
    pub fn plan<'a>(&self, result: &mut FetchedFile, record: &FileRecord<'a>) -> FilePlan<'a> {
        let command = self.current.borrow().facts();
        let disk = ResultOnDisk::new(self, result, record.basis);
        let plan = plan_file(record, command, &disk);

        // To append only the new lines, the result's content is reduced to those lines. Any other plan needs no change.
        let (FilePlan::AppendNewLines, Some(lines)) = (plan, disk.into_added_lines()) else { return plan };
        match result.replace_content(&lines) {
            Ok(()) => plan,
            // The disk may be full. Setting the whole result aside needs no further room.
            Err(_) => FilePlan::SetAside(LocalContent::Stale),
        }
    }

    /// Carries out a plan. Returns the backup that it has made, of the old file or of the result.
    pub fn carry_out(&self, result: FetchedFile, plan: FilePlan<'_>) -> Result<Option<PathBuf>, FilesError> {
        let current = &mut *self.current.borrow_mut();
        let path = result.path.clone();
        if current.foreign.is_none() && current.foreign_builder(&result).is_some() {
            current.foreign = Some(path.clone());
        }

        // A plan without a basis leaves the local file as it is.
        let Some(basis) = plan.basis() else {
            return if matches!(plan, FilePlan::SetAside(_)) { result.set_aside() } else { Ok(None) };
        };

        // The local file has content that was not sent with the command.
        let is_unseen = matches!(plan, FilePlan::BackUp(_));
        let appends = matches!(plan, FilePlan::Append | FilePlan::AppendNewLines);
        let empties = !appends && result.empties() && !current.is_cache(&path);
        let left_out = current.left_out(&path);
        // No content of the user's own is lost: the file is new, an earlier command has made it, or the command has seen it.
        let is_command_output = !path.exists()
            || match &left_out {
                Some(left_out) => self.arrived.borrow_mut().has(&left_out.root, &left_out.file),
                None => !is_unseen,
            };
        // `--no-backup` is meant for builds, but an ignored directory may hold the user's data instead. So such a file
        // gets a backup all the same, unless the user has named the results with `--out`.
        let backs_up = self.backs_up || (left_out.is_some() && !is_command_output && !current.terms.are_named);

        let backup = result.write(&mut self.journal(), basis, backs_up && is_unseen)?;
        if empties {
            self.advise(&format!("the command has emptied {}", self.shown(&path)));
        }

        // Record that this left-out file has come from a command, so that a later result may replace it.
        if let Some(LeftOutFile { root, file }) = left_out.or_else(|| marked_cache(&path))
            && is_command_output
            && current.folder.is_some()
        {
            self.arrived.borrow_mut().add(&root, &file);
        }
        Ok(backup)
    }

    /// Plans and carries out the removal of `path`, which is one of `all`, from the folder of `--here`. `is_complete`
    /// says that all results of the command are on the disk. Otherwise the file is kept as a backup even with
    /// `--no-backup`.
    pub fn remove(
        &self,
        all: &RemovedPaths,
        path: &Path,
        record: RemovalRecord<'_>,
        is_complete: bool,
    ) -> io::Result<RemovalOutcome> {
        let facts = RemovalFacts {
            here: kind_at(path),
            is_in_cache: all.is_cache(path),
            needs_backup: self.backs_up || !is_complete,
        };
        let plan = plan_removal(record, facts, |sent| hash_of(path).map(|here| here == sent))?;

        let journal = &mut *self.journal();
        Ok(match plan {
            RemovalPlan::Nothing => RemovalOutcome::NoFile,
            RemovalPlan::Refuse(why) => RemovalOutcome::Refused(why),
            RemovalPlan::RemoveDirectory => match all.remove_directory(journal, path) {
                Ok(()) => RemovalOutcome::NoFile,
                Err(_) => RemovalOutcome::Refused(RemovalRefusal::UnseenFiles),
            },
            RemovalPlan::Delete => {
                journal.remove(path)?;
                RemovalOutcome::Removed(None)
            }
            RemovalPlan::KeepAside => {
                RemovalOutcome::Removed(Some(all.keep_aside(journal, path, record.sent.unwrap_or_default())?))
            }
        })
    }

    /// Whether a link at `path` with this target would lead to the same file as one of the links that the folder had
    /// when it was sent.
    pub(crate) fn is_known_target(&self, path: &Path, target: &Path) -> bool {
        let ResultTerms { folder: Some(folder), links, .. } = &self.current.borrow().terms else { return false };
        let Some(reached) = canonical_target(path, target) else { return false };
        links.iter().any(|link| {
            canonical_target(&folder.join(link.path.to_path()), &link.target.to_path()).as_ref() == Some(&reached)
        })
    }
}

/// The file that a link at this path would lead to with this target.
fn canonical_target(link: &Path, target: &Path) -> Option<PathBuf> {
    link.with_file_name("").join(target).canonicalize().ok()
}

fn kind_at(path: &Path) -> PathKind {
    match path.symlink_metadata() {
        Err(_) => PathKind::Nothing,
        Ok(metadata) if metadata.is_dir() => PathKind::Directory,
        Ok(metadata) if metadata.is_symlink() => PathKind::Link,
        Ok(metadata) if metadata.is_file() => PathKind::File,
        Ok(_) => PathKind::Special,
    }
}

fn interruption_notice(killed: &StoredRun) -> String {
    let line = killed.header.words.join(" ");
    match &killed.header.takes_back {
        Some(run) => format!("an undo was killed while it took back: {line}; to finish it: rc-node undo {run}"),
        None => format!(
            "an earlier run was killed while it wrote its results, so some are missing: {line}; \
             to take it back: rc-node undo {}",
            killed.undo_argument()
        ),
    }
}

/// Describes the file if it marks its directory as a cache.
fn marked_cache(path: &Path) -> Option<LeftOutFile> {
    if !CACHE_MARKS.iter().any(|mark| path.ends_with(mark)) {
        return None;
    }
    let file = path.canonicalize().ok()?;
    Some(LeftOutFile { root: file.parent()?.to_owned(), file })
}
