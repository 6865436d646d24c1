//! Decides what becomes of a user's file that a command has written or removed, for every client. Reads nothing: a client
//! passes what it has recorded, and the disk is asked through [`DiskFacts`], so that a file is hashed only if that matters.
//!
//! Every change can be undone for a while. Content that the command has not seen also gets a backup, which stays.
//! `plan/rows.txt` has a row for each rule.

mod content;
mod removal;
#[cfg(test)]
mod tests;

pub use content::LocalContent;
pub(super) use removal::{PathKind, RemovalFacts, RemovalPlan, plan_removal};
pub use removal::{RemovalRecord, RemovalRefusal};

use super::OverwriteBasis;
use crate::describe::SentFile;

/// Stands for the hash of a local file that exists but was not read. It equals no real hash.
const UNKNOWN_HASH: &str = "";

/// Whether the results of an attempt were written to a directory before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EarlierDelivery {
    Never,
    /// Some may have been: a delivery has failed, or the job was submitted elsewhere.
    Unknown,
    Complete,
}

/// A client's record of the file at the path of a result.
#[derive(Clone, Copy, Debug)]
pub(super) enum FileHistory<'a> {
    /// The client has no record, so only the hashes can be compared.
    Unrecorded,
    /// The same delivery has written another command's result there, with this hash. That was no input of this command.
    OtherResult(&'a str),
    /// The journal of `map` has compared the file with its state at the command's start.
    Compared(LocalContent),
}

/// All that a client knows about the path of a result.
#[derive(Clone, Copy, Debug)]
pub struct FileRecord<'a> {
    pub(super) history: FileHistory<'a>,
    /// In a record, [`OverwriteBasis::Seen`] only says that the file was sent with the command. It may have changed since.
    pub(super) basis: OverwriteBasis<'a>,
    pub(super) earlier: EarlierDelivery,
    /// The file is a log: the command's line names it only after `>>`.
    pub(super) is_log: bool,
    /// The file was written, moved or given another mode since the job's files were read: its `ctime` is newer.
    pub(super) is_edited: bool,
    /// Stricter than `is_edited`: the file's modification date is newer, too, so its content was written. A change by
    /// `undo` does not count, because `undo` restores that date.
    pub(super) is_rewritten: bool,
    /// The user has named the directory for the results, as in `result last --out .`. That asks for a result again even
    /// if it has arrived before and the user has edited the file since.
    pub(super) is_asked_again: bool,
    /// The file is the result of `watch` for an earlier input of the same name, as when a scanner uses a name again.
    pub(super) is_earlier_result: bool,
}

impl<'a> FileRecord<'a> {
    /// A record from the journal of `map`. It assumes a first delivery, because that journal itself keeps a result from
    /// arriving twice.
    pub const fn compared(content: LocalContent, basis: OverwriteBasis<'a>, is_earlier_result: bool) -> Self {
        Self {
            history: FileHistory::Compared(content),
            basis,
            earlier: EarlierDelivery::Never,
            is_log: false,
            is_edited: false,
            is_rewritten: false,
            is_asked_again: false,
            is_earlier_result,
        }
    }

    /// The same record for a file that was sent, and that the command's line names only after `>>`.
    #[must_use]
    pub const fn into_log(self) -> Self {
        Self { is_log: true, is_edited: matches!(self.history, FileHistory::Compared(LocalContent::Edited)), ..self }
    }

    /// The same record for a result that has arrived before, and whose file has changed since.
    #[must_use]
    pub const fn into_edited_after_delivery(self) -> Self {
        let earlier = EarlierDelivery::Complete;
        Self { history: FileHistory::Unrecorded, earlier, is_edited: true, is_rewritten: true, ..self }
    }

    const fn sent(&self) -> Option<&'a SentFile> {
        if let OverwriteBasis::Seen(sent) = self.basis { Some(sent) } else { None }
    }
}

/// The facts about a command that hold for all of its results.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct CommandFacts {
    /// The results go to the folder of `--here`.
    pub(super) has_folder: bool,
    /// The user has named them with `--out`.
    pub(super) are_named: bool,
    /// The command has made commits, branches, tags or stashes, which do not come back.
    pub(super) changes_references: bool,
    /// The command has looked for a file in `/tmp` and not found it.
    pub(super) has_missed_tmp: bool,
}

/// A question about a result and the file whose place it is to take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DiskFact {
    /// A regular file is there.
    Exists,
    /// The result is the file that was sent with further lines, and the local file still begins with the sent content.
    AddsLines,
    /// The result is empty, and the file is not.
    Empties,
    /// The file lies in a cache.
    InCache,
    /// The file is machine code for this device, the result is not, and the user has not chosen the other platform.
    OwnPlatform,
    /// The disk has the path in another spelling.
    OtherSpelling,
    /// `.rcignore` keeps the file from commands.
    Ignored,
    /// `.rcignore` would keep any file in the same directory from commands.
    InIgnoredDirectory,
    /// An earlier command has written the ignored file.
    FromCommand,
    /// The file is an SQLite database.
    Database,
    /// The result is machine code.
    MachineCode,
}

/// Answers questions about one result.
pub(super) trait DiskFacts {
    fn has(&self, fact: DiskFact) -> bool;
    /// The hash of the result.
    fn result(&self) -> &str;
    /// The hash of the local file, if it can be read.
    fn here(&self) -> Option<&str>;
}

/// The reason for which a result is dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LeaveReason {
    /// The result brings nothing new.
    Known,
    /// Any version of a file in a cache will do.
    Cached,
    /// The result has arrived before, and the user has edited it since.
    EditedAfterDelivery,
    /// The file is a log that has got the command's lines before.
    LinesAdded,
    /// The command has not changed the file, but it has changed locally.
    ChangedOnlyHere,
    /// Another command has made the same change, as when both increment a counter.
    SameChange,
}

impl LeaveReason {
    /// The notice for the user, if the reason deserves one.
    pub fn notice(self, path: &std::path::Path) -> Option<crate::notices::PendingNotice> {
        use crate::notices::NoticeKind::{Differs, NotFetched};

        let path = path.display();
        Some(match self {
            Self::Known | Self::Cached => return None,
            Self::EditedAfterDelivery => (
                NotFetched,
                format!("{path} stays: it has changed since it was fetched (to fetch it again, move it away)"),
            ),
            Self::LinesAdded => (NotFetched, format!("{path} stays: it has got the command's lines before")),
            Self::ChangedOnlyHere => {
                (NotFetched, format!("{path} stays: it differs from what was sent, which the command has not changed"))
            }
            Self::SameChange => (
                Differs,
                format!(
                    "several commands have made the same change to {path}, because each has seen it as it was at the start"
                ),
            ),
        })
    }
}

/// The decision about a local file and the result for its path.
#[derive(Clone, Copy, Debug)]
pub enum FilePlan<'a> {
    /// The result replaces the file.
    Write(OverwriteBasis<'a>),
    /// The result replaces the file, and the old content becomes a backup.
    BackUp(OverwriteBasis<'a>),
    /// The result is appended to the file.
    Append,
    /// Only the lines that the command has added to the sent file are appended.
    AppendNewLines,
    /// The file stays because of this content, and the result becomes a backup.
    SetAside(LocalContent),
    /// The file stays, and the result is dropped.
    Leave(LeaveReason),
}

impl<'a> FilePlan<'a> {
    /// Says how much the command knew about the file; `None` if the plan does not change the file.
    pub const fn basis(self) -> Option<OverwriteBasis<'a>> {
        match self {
            Self::Write(basis) | Self::BackUp(basis) => Some(basis),
            Self::Append | Self::AppendNewLines => Some(OverwriteBasis::Appended),
            Self::SetAside(_) | Self::Leave(_) => None,
        }
    }
}

/// Decides about one result.
pub(super) fn plan_file<'a>(record: &FileRecord<'a>, command: CommandFacts, disk: &impl DiskFacts) -> FilePlan<'a> {
    if is_edited_after_delivery(record, disk) {
        return FilePlan::Leave(if record.is_log { LeaveReason::LinesAdded } else { LeaveReason::EditedAfterDelivery });
    }
    if let Some(plan) = plan_log(record, command, disk).or_else(|| plan_shared_file(record, command, disk)) {
        return plan;
    }

    let (content, basis) = match record.history {
        FileHistory::Compared(content) => (content, record.basis),
        FileHistory::OtherResult(hash) if hash == disk.result() => return FilePlan::Leave(LeaveReason::Known),
        FileHistory::OtherResult(_) => (LocalContent::OtherResult, record.basis),
        FileHistory::Unrecorded => compare_versions(record, disk),
    };
    // Caches are only found by `examine`, below. At this point, `Cached` comes from `LocalContent::of_versions`, and
    // means that the command has returned the file as it was sent, while the local file differs.
    let is_changed_only_here = content == LocalContent::Cached;
    if is_changed_only_here {
        return FilePlan::Leave(LeaveReason::ChangedOnlyHere);
    }

    match examine(content, command, disk).plan(basis) {
        FilePlan::Write(basis) if record.is_earlier_result => FilePlan::BackUp(basis),
        plan => plan,
    }
}

fn is_edited_after_delivery(record: &FileRecord<'_>, disk: &impl DiskFacts) -> bool {
    let is_repeated = record.earlier == EarlierDelivery::Complete && matches!(record.history, FileHistory::Unrecorded);
    let is_new_version = |here: &str| here != disk.result() && record.sent().is_none_or(|sent| sent.blob != here);
    is_repeated && !record.is_asked_again && record.is_rewritten && disk.here().is_some_and(is_new_version)
}

/// The rule for `>>`. If the local file has lines that the command has not seen, the command's lines are appended to it, but
/// only by the first delivery. Returns `None` if the ordinary rules apply.
fn plan_log<'a>(record: &FileRecord<'a>, command: CommandFacts, disk: &impl DiskFacts) -> Option<FilePlan<'a>> {
    if matches!(record.basis, OverwriteBasis::Appended) {
        return Some(FilePlan::Append);
    }
    if !record.is_log {
        return None;
    }

    let is_first_time = record.earlier == EarlierDelivery::Never;
    if record.sent().is_some() {
        let has_lines_to_merge = is_first_time && record.is_edited && disk.has(DiskFact::AddsLines);
        return has_lines_to_merge.then_some(FilePlan::AppendNewLines);
    }

    let has_other_lines = record.is_edited || (command.has_folder && disk.has(DiskFact::Exists));
    let is_from_other_command = matches!(record.history, FileHistory::OtherResult(_));
    (is_from_other_command || (is_first_time && has_other_lines)).then_some(FilePlan::Append)
}

/// The rule for a file in the folder of `--here` that another command has changed. Each command has seen the file as it
/// was at the start. Returns `None` if the ordinary rules apply.
fn plan_shared_file<'a>(record: &FileRecord<'a>, command: CommandFacts, disk: &impl DiskFacts) -> Option<FilePlan<'a>> {
    let sent = record.sent()?;
    let is_shared = matches!(record.history, FileHistory::OtherResult(_) | FileHistory::Compared(LocalContent::Stale));
    if !is_shared || !command.has_folder {
        return None;
    }

    if sent.blob == disk.result() {
        Some(FilePlan::Leave(LeaveReason::Known))
    } else if disk.has(DiskFact::AddsLines) {
        Some(FilePlan::AppendNewLines)
    } else if disk.here() == Some(disk.result()) {
        Some(FilePlan::Leave(LeaveReason::SameChange))
    } else {
        None
    }
}

/// Compares the hashes of the sent file, the local file and the result, for a client without a record of the file.
fn compare_versions<'a>(record: &FileRecord<'a>, disk: &impl DiskFacts) -> (LocalContent, OverwriteBasis<'a>) {
    let sent = record.sent().map(|sent| sent.blob.as_str());
    let here = if !disk.has(DiskFact::Exists) {
        None
    } else if sent.is_some() {
        Some(disk.here().unwrap_or(UNKNOWN_HASH))
    } else {
        // A file that was not sent is not hashed yet. The writer does that when it decides whether to make a backup.
        Some(UNKNOWN_HASH)
    };

    let basis = if sent.is_some() && here == sent { record.basis } else { OverwriteBasis::Unseen };
    (LocalContent::of_versions(sent, here, disk.result(), record.is_edited), basis)
}

/// Refines `content` for special files, which need less or more care than a comparison of versions suggests.
fn examine(content: LocalContent, command: CommandFacts, disk: &impl DiskFacts) -> LocalContent {
    // The rules for caches, platforms and ignored files do not apply to results that the user has named with `--out`.
    let is_unnamed = !command.are_named;

    // Somebody else has written the file, so the result would be set aside. In a cache, it is simply dropped.
    let has_competing_change = !matches!(content, LocalContent::Sent | LocalContent::Unsent);
    if has_competing_change {
        return if is_unnamed && disk.has(DiskFact::InCache) { LocalContent::Cached } else { content };
    }
    if !disk.has(DiskFact::Exists) {
        return content;
    }

    // The result may be worse than the local file, whether that was sent or not.
    if command.has_missed_tmp && disk.has(DiskFact::Empties) {
        return LocalContent::LostInTmp;
    }
    if is_unnamed && disk.has(DiskFact::OwnPlatform) {
        return LocalContent::OwnPlatform;
    }

    if content == LocalContent::Sent {
        return if command.changes_references { LocalContent::Stashed } else { content };
    }

    // The command has not seen the file under this name. Two reasons for that need special care.
    if disk.has(DiskFact::OtherSpelling) {
        LocalContent::OtherSpelling
    } else if is_unnamed && disk.has(DiskFact::Ignored) && !disk.has(DiskFact::FromCommand) {
        examine_ignored(disk)
    } else {
        content
    }
}

/// Classifies an existing file that `.rcignore` has kept from the command, and that no earlier command has written.
fn examine_ignored(disk: &impl DiskFacts) -> LocalContent {
    // A file that cannot be read may differ from the result, so both are kept.
    let Some(here) = disk.here() else { return LocalContent::LeftOut };

    if here == disk.result() {
        // The file is in no cache, but gets the same plan: the result is dropped.
        LocalContent::Cached
    } else if (disk.has(DiskFact::InIgnoredDirectory) && !disk.has(DiskFact::Database))
        || disk.has(DiskFact::MachineCode)
    {
        LocalContent::LeftOutBuild
    } else {
        LocalContent::LeftOut
    }
}
