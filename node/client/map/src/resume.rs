//! Decides for which files of a group the command of `map` has to run.

use crate::client::ApiClient;
use crate::job::{JobOutcome, UnreadableFile, regular_file};
use crate::journal::{FileState, GroupMember, JournalEntry, JournalVerdict, KnownFile};
use crate::layout::real_file;
use crate::notices::{NoticeKind, PendingNotice};
use crate::sent::SentCommand;
use crate::stored::SendOptions;
use crate::subject::{CommandSubject, InputBlock, ValueRule};
use crate::system::file_name;
use crate::work::MapContext;
use rc_node_client::ShortHash;
use rc_node_model::routes::RESULT;
use rc_node_outcome::command_output::command_output;
use rc_node_tree::LocalTree;
use std::collections::HashSet;
use std::ffi::{OsStr, OsString};
use std::fs::Metadata;
use std::path::Path;

/// The advice for a file that the command would change a second time.
const AGAIN: &str = "to run the command on it once more, leave out --resume";

/// The failure of a command for several files, of which another run has changed only some.
pub(crate) const PARTLY_DONE: &str = "another run has changed some of them; --resume does the others";

/// The next step for a file.
enum FilePlan {
    Run,
    /// An earlier run has done it.
    Skip,
    Fail(String),
}

/// The journal's record of a file.
struct JournalRecord {
    key: ShortHash,
    known: KnownFile,
}

/// A file of a group.
struct PlannedFile {
    name: OsString,
    /// `None` if the journal does not have the file, or earlier runs do not count.
    record: Option<JournalRecord>,
    /// The command has changed it in place under another path.
    is_moved: bool,
    plan: FilePlan,
    bytes: u64,
}

impl PlannedFile {
    /// Whether an earlier run has done the file, and did so in this very group if the journal has the file.
    fn is_done_in(&self, group: Option<ShortHash>) -> bool {
        matches!(self.plan, FilePlan::Skip) && self.record.as_ref().is_none_or(|record| record.known.group == group)
    }

    fn is_changed_in_place(&self) -> bool {
        self.is_moved || self.record.as_ref().is_some_and(|record| record.known.is_changed)
    }
}

/// The next steps for a group.
#[derive(Default)]
pub struct GroupPlan {
    /// The files that an earlier run has done, each with its output, if that was not printed.
    pub skipped: Vec<JobOutcome>,
    /// The files for which the command cannot run.
    pub failed: Vec<(OsString, JobOutcome)>,
    /// The files that the command gets.
    pub names: Vec<OsString>,
    /// The total size of the input that `names` stands for.
    pub bytes: u64,
    /// The meaning of `names`.
    pub subject: CommandSubject,
    /// The reasons for which files run again, or do not.
    pub notices: Vec<PendingNotice>,
}

impl GroupPlan {
    /// The plan for a name that cannot be read.
    pub fn failure(name: OsString, why: String) -> Self {
        Self { failed: vec![(name, JobOutcome::failed(why))], ..Self::default() }
    }

    /// Adds a file that is done, with its output if that was not printed.
    async fn skip(&mut self, work: &MapContext, client: &mut ApiClient, name: OsString, record: Option<JournalRecord>) {
        let outcome = match record {
            Some(JournalRecord { key, known: KnownFile { unprinted: Some(task), .. } }) => {
                recover_output(work, client, key, task).await
            }
            _ => JobOutcome::default(),
        };

        if outcome.failure.is_some() {
            self.failed.push((name, outcome));
        } else {
            self.skipped.push(outcome);
        }
    }
}

fn key_of(work: &MapContext, name: &OsStr) -> ShortHash {
    ShortHash::of_path(&real_file(&work.command.here, name.as_ref()).unwrap_or_default())
}

/// Whether a file that a walk has found is a result of this command.
pub fn is_result(work: &MapContext, name: &OsStr) -> bool {
    work.journal.borrow().is_result(key_of(work, name))
}

/// Decides about a command that an earlier process has sent. The present state of its files does not count.
pub async fn plan_sent(work: &MapContext, client: &mut ApiClient, sent: &SentCommand) -> GroupPlan {
    let mut group = GroupPlan { subject: sent.subject.clone(), ..GroupPlan::default() };
    for name in &sent.names {
        let key = match sent.subject.member(sent.number) {
            Some(member) => member.file,
            None if work.command.template.group_size() > 0 => key_of(work, name),
            None => ShortHash::of_number(sent.number),
        };

        let known = work.journal.borrow().collected(key, work.sent_as(sent.number)).cloned();
        match known {
            Some(known) if !matches!(known.verdict, JournalVerdict::Failed | JournalVerdict::Unfinished) => {
                group.skip(work, client, name.clone(), Some(JournalRecord { key, known })).await;
            }
            _ if sent.is_cancelled => {
                group.failed.push((name.clone(), JobOutcome { is_cancelled: true, ..JobOutcome::default() }))
            }
            _ => return GroupPlan { names: sent.names.clone(), subject: group.subject, ..GroupPlan::default() },
        }
    }
    group
}

/// Checks a command of an earlier process before it runs again. If another run has changed some of its files in place since
/// they were sent, the command must not run, and its outcome is returned.
///
/// `sent_stamps` has the stamps with which the files were sent. `None` is the stamp of anything but a regular file, so if
/// the set has it, all directories and missing files count as unchanged.
pub(crate) fn done_since(
    work: &MapContext,
    names: &[OsString],
    sent_stamps: &HashSet<Option<ShortHash>>,
) -> Option<JobOutcome> {
    let changed = names.iter().map(Path::new).filter(|path| !sent_stamps.contains(&ShortHash::stamp_at(path)));
    let notices: Vec<_> =
        changed.filter_map(|path| Some((NoticeKind::Resumed, why_done_elsewhere(work, path)?))).collect();
    match notices.len() {
        0 => None,
        done if done == names.len() => Some(JobOutcome { notices, ..JobOutcome::default() }),
        _ => Some(JobOutcome::failed(PARTLY_DONE.to_owned())),
    }
}

/// Decides about the group with this number. Earlier runs count if this one `resumes` them.
pub async fn plan(
    work: &MapContext,
    client: &mut ApiClient,
    (number, names): (u64, Vec<OsString>),
    block: Option<InputBlock>,
    resumes: bool,
) -> GroupPlan {
    let values = &work.command.values;
    // `sort` classifies the names as files or values. For the first group, it also replaces the rule `ByFirst` with its
    // decision, so the rule is read before.
    let was_undecided = values.rule.get() == ValueRule::ByFirst;
    let subject = match block {
        Some(block) => CommandSubject::Block(block),
        None => values.sort(&names, |key| work.journal.borrow().known(key, None).is_some()),
    };
    let member = subject.member(number);
    let mut group = GroupPlan { bytes: subject.bytes(), subject, ..GroupPlan::default() };
    if was_undecided && member.is_some() {
        let text = format!("{} is no file here, so the lines are taken as values", crate::shown(&names[..1]));
        group.notices.push((NoticeKind::Differs, text));
    }

    let mut files = Vec::with_capacity(names.len());
    for name in names {
        files.push(match member {
            Some(member) => plan_value(work, &mut group.notices, member, name, resumes),
            None => plan_file(work, &mut group.notices, number, name, resumes),
        });
    }
    if work.command.uses_positions() {
        keep_together(&mut files);
    }

    for PlannedFile { name, record, plan, bytes, .. } in files {
        match plan {
            FilePlan::Run => {
                group.names.push(name);
                group.bytes += bytes;
            }
            FilePlan::Fail(why) => group.failed.push((name, JobOutcome::failed(why))),
            FilePlan::Skip => group.skip(work, client, name, record).await,
        }
    }
    group
}

/// Makes the command run for all files of a group or for none: with fewer, `{2}` would be another file, and
/// `tar cf {#}.tar {}` would replace its result with a part of it.
fn keep_together(files: &mut [PlannedFile]) {
    let group = ShortHash::of_group(files.iter().filter_map(|file| Some(file.record.as_ref()?.key)));
    if files.iter().all(|file| file.is_done_in(group)) {
        return;
    }

    for file in files.iter_mut().filter(|file| matches!(file.plan, FilePlan::Skip)) {
        file.plan =
            if file.is_changed_in_place() { refusal(", and its group has to run again") } else { FilePlan::Run };
    }

    let Some(failed) = files.iter().find(|file| matches!(file.plan, FilePlan::Fail(_))) else { return };
    let why = format!("the command cannot run without {}", failed.name.display());
    for file in files.iter_mut().filter(|file| matches!(file.plan, FilePlan::Run)) {
        file.plan = FilePlan::Fail(why.clone());
    }
}

/// The failure for a file that the command would change in place a second time. `more` continues the first clause.
fn refusal(more: &str) -> FilePlan {
    FilePlan::Fail(format!("an earlier run has changed it in place{more}; {AGAIN}"))
}

/// Plans a value or a block, which `member` stands for in the journal.
fn plan_value(
    work: &MapContext,
    notices: &mut Vec<PendingNotice>,
    member: GroupMember,
    name: OsString,
    resumes: bool,
) -> PlannedFile {
    let known = if resumes { work.journal.borrow().known(member.file, member.stamp).cloned() } else { None };
    let plan = known.as_ref().map_or(FilePlan::Run, |known| plan_known(notices, &name, known));
    let record = known.map(|known| JournalRecord { key: member.file, known });
    PlannedFile { name, record, is_moved: false, plan, bytes: 0 }
}

/// Looks a file up in the journal. `metadata` is `None` if the command takes no files; then its number is the key.
fn find_record(
    work: &MapContext,
    number: u64,
    typed: &Path,
    metadata: Option<&Result<Metadata, UnreadableFile>>,
) -> Option<JournalRecord> {
    let journal = work.journal.borrow();
    let Some(metadata) = metadata else {
        let key = ShortHash::of_number(number);
        return Some(JournalRecord { key, known: journal.known(key, None)?.clone() });
    };

    let path = real_file(&work.command.here, typed).unwrap_or_default();
    let key = ShortHash::of_path(&path);
    let stamp = metadata.as_ref().ok().map(ShortHash::stamp);
    let known = journal.known(key, stamp).or_else(|| journal.still_changed(&path))?;
    Some(JournalRecord { key, known: known.clone() })
}

fn plan_file(
    work: &MapContext,
    notices: &mut Vec<PendingNotice>,
    number: u64,
    name: OsString,
    resumes: bool,
) -> PlannedFile {
    let typed = Path::new(&name);
    // `None` with `-N0`, where the command takes no files.
    let metadata = (work.command.template.group_size() > 0).then(|| regular_file(typed));
    let record = if resumes { find_record(work, number, typed, metadata.as_ref()) } else { None };

    let mut plan = record.as_ref().map_or(FilePlan::Run, |record| plan_known(notices, &name, &record.known));
    let may_have_moved = resumes && record.is_none() && metadata.is_some();
    let moved_notice = if may_have_moved { why_done_elsewhere(work, typed) } else { None };
    let is_moved = moved_notice.is_some();
    if let Some(text) = moved_notice {
        notices.push((NoticeKind::Resumed, text));
        plan = FilePlan::Skip;
    }

    let journal = work.journal.borrow();
    let would_run = matches!(plan, FilePlan::Run);
    let mut bytes = 0;
    match metadata {
        Some(Ok(metadata)) => {
            if resumes && would_run && journal.is_done_without_entry(&name, &metadata) {
                plan = FilePlan::Skip;
            } else {
                bytes = metadata.len();
            }
        }
        Some(Err(why)) if would_run => {
            if typed.is_dir() {
                let walked = LocalTree::walk(typed, &SendOptions::default().walk(&work.place.data_dir));
                bytes = walked.map_or(0, |tree| tree.file_bytes());
            } else {
                plan = FilePlan::Fail(why.to_string());
            }
        }
        // There is no file, or it is skipped or refused anyway, so it does not matter that it cannot be read.
        Some(Err(_)) | None => {}
    }

    PlannedFile { name, record, is_moved, plan, bytes }
}

/// The notice for a file or directory that the command has changed in place under another path, or from another directory.
pub fn why_done_elsewhere(work: &MapContext, typed: &Path) -> Option<String> {
    let changed = work.changed.borrow();
    if changed.is_empty() || work.command.mirror.is_some() {
        return None;
    }

    let path = real_file(&work.command.here, typed).ok()?;
    let former = if path.is_dir() {
        let tree = LocalTree::walk(&path, &SendOptions::default().walk(&work.place.data_dir)).ok()?;
        tree.entries().iter().find_map(|entry| changed.former_path(&path.join(file_name(entry.path.clone()))))?
    } else {
        changed.former_path(&path)?
    };
    // The file has not moved. If `watch` takes it for new, the user has run `touch` on it to have it done again.
    if work.command.watches && former == path {
        return None;
    }

    Some(format!("{} is skipped, because the command has changed it in place as {}", typed.display(), former.display()))
}

/// The plan for a file that is as an earlier run has left it.
fn plan_known(notices: &mut Vec<PendingNotice>, name: &OsStr, known: &KnownFile) -> FilePlan {
    let mut tell = |text: String| notices.push((NoticeKind::Resumed, text));
    match &known.verdict {
        JournalVerdict::Done { altered } => {
            if let Some(path) = altered {
                tell(format!("{path} stays, although it was changed after the command wrote it"));
            }
            FilePlan::Skip
        }
        JournalVerdict::Superseded => {
            let name = name.display();
            tell(format!("{name} is skipped, because a run before the last one has changed it in place; {AGAIN}"));
            FilePlan::Skip
        }
        JournalVerdict::Outdated { why, .. } if known.is_changed => refusal(&format!(", and {why}")),
        JournalVerdict::Outdated { why, added_to } => {
            let twice = added_to.as_ref().map(|path| format!(", and adds to {path} a second time")).unwrap_or_default();
            tell(format!("{why}, so the command runs again{twice}"));
            FilePlan::Run
        }
        JournalVerdict::Failed | JournalVerdict::Unfinished | JournalVerdict::Found => {
            if known.is_changed {
                refusal(" and failed")
            } else {
                FilePlan::Run
            }
        }
    }
}

/// Fetches the unprinted output for a file whose results are written. The file fails if that output is lost.
async fn recover_output(work: &MapContext, client: &mut ApiClient, file: ShortHash, task: String) -> JobOutcome {
    let when_printed = Some(JournalEntry { file, state: FileState::Printed, ..JournalEntry::default() });
    // The files of a group share their task, and its output is printed only once.
    if work.recovered.borrow().contains(&task) {
        return JobOutcome { when_printed, ..JobOutcome::default() };
    }

    let Some(output) = client.call(RESULT.of(&task)).await.ok().as_ref().and_then(command_output) else {
        return JobOutcome::failed(format!("its results are here, but its output is gone; {AGAIN}"));
    };
    let output = output.complete(client).await;
    if let Some(missing) = output.missing(&task) {
        return JobOutcome::failed(missing.in_one_line());
    }

    work.recovered.borrow_mut().insert(task.clone());
    JobOutcome { task, output: Some(output), when_printed, ..JobOutcome::default() }
}
