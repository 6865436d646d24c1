//! Decides for which files of a group the command of `map` has to run.

use super::job::{JobOutcome, regular_file};
use super::journal::{FileState, JournalEntry, JournalVerdict, KnownFile, ShortHash};
use super::layout::real_file;
use super::report::MapReport;
use super::sent::SentCommand;
use super::work::MapContext;
use crate::client::ApiClient;
use crate::command::result::command_output;
use crate::notices::NoticeKind;
use crate::stored::SendOptions;
use rc_node_model::routes::RESULT;
use rc_node_tree::LocalTree;
use std::ffi::{OsStr, OsString};
use std::path::Path;

/// The advice for a file that the command would change a second time.
const AGAIN: &str = "to run the command on it once more, leave out --resume";

/// The next step for a file.
enum FilePlan {
    Run,
    /// An earlier run has done it.
    Skip,
    Fail(String),
}

/// A file of a group.
struct PlannedFile {
    name: OsString,
    /// Its key in the journal, and what that has, if earlier runs count.
    known: Option<(ShortHash, KnownFile)>,
    plan: FilePlan,
    bytes: u64,
}

/// The next steps for a group.
#[derive(Default)]
pub(super) struct GroupPlan {
    /// The files that an earlier run has done, each with its output, if that was not printed.
    pub(super) skipped: Vec<JobOutcome>,
    pub(super) failed: Vec<(OsString, JobOutcome)>,
    /// The files that the command gets, and their length.
    pub(super) names: Vec<OsString>,
    pub(super) bytes: u64,
}

impl GroupPlan {
    pub(super) fn failure(name: OsString, why: String) -> Self {
        Self { failed: vec![(name, JobOutcome::failed(why))], ..Self::default() }
    }

    /// Adds a file that is done, with its output if that was not printed.
    async fn skip(
        &mut self,
        client: &mut ApiClient,
        report: &mut MapReport,
        name: OsString,
        known: Option<(ShortHash, KnownFile)>,
    ) {
        match known.and_then(|(file, known)| Some((file, known.unprinted?))) {
            None => self.skipped.push(JobOutcome::default()),
            Some((file, task)) => match with_output(client, report, file, task).await {
                Ok(outcome) => self.skipped.push(outcome),
                Err(why) => self.failed.push((name, JobOutcome::failed(why))),
            },
        }
    }
}

fn key_of(work: &MapContext, name: &OsStr) -> ShortHash {
    ShortHash::of_path(&real_file(&work.command.here, name.as_ref()).unwrap_or_default())
}

/// Whether a file that a walk has found is a result of this command.
pub(super) fn is_result(work: &MapContext, name: &OsStr) -> bool {
    work.journal.borrow().is_result(key_of(work, name))
}

/// Decides about a command that an earlier process has sent. The present state of its files does not count.
pub(super) async fn plan_sent(
    work: &MapContext,
    client: &mut ApiClient,
    report: &mut MapReport,
    sent: &SentCommand,
) -> GroupPlan {
    let mut group = GroupPlan::default();
    for name in &sent.names {
        let key =
            if work.command.template.group_size() > 0 { key_of(work, name) } else { ShortHash::of_number(sent.number) };
        let known = work.journal.borrow().collected(key, work.sent_as(sent.number)).cloned();
        let is_written =
            |known: &KnownFile| !matches!(known.verdict, JournalVerdict::Failed | JournalVerdict::Unfinished);
        match known.filter(is_written) {
            Some(known) => group.skip(client, report, name.clone(), Some((key, known))).await,
            None if sent.is_cancelled => {
                group.failed.push((name.clone(), JobOutcome { is_cancelled: true, ..JobOutcome::default() }))
            }
            None => return GroupPlan { names: sent.names.clone(), ..GroupPlan::default() },
        }
    }
    group
}

/// Decides about the group with this number. Earlier runs count if this one `resumes` them.
pub(super) async fn plan(
    work: &MapContext,
    client: &mut ApiClient,
    report: &mut MapReport,
    (number, names): (u64, Vec<OsString>),
    resumes: bool,
) -> GroupPlan {
    let mut files: Vec<_> = names.into_iter().map(|name| plan_file(work, report, (number, name), resumes)).collect();
    if work.command.counts_places() {
        keep_together(&mut files);
    }
    let mut group = GroupPlan::default();
    for PlannedFile { name, known, plan, bytes } in files {
        match plan {
            FilePlan::Run => {
                group.names.push(name);
                group.bytes += bytes;
            }
            FilePlan::Fail(why) => group.failed.push((name, JobOutcome::failed(why))),
            FilePlan::Skip => group.skip(client, report, name, known).await,
        }
    }
    group
}

/// Makes the command run for all files of a group or for none: with fewer, `{2}` would be another file, and
/// `tar cf {#}.tar {}` would replace its result with a part of it.
fn keep_together(files: &mut [PlannedFile]) {
    let group = ShortHash::of_group(files.iter().filter_map(|file| Some(file.known.as_ref()?.0)));
    let is_done = |file: &PlannedFile| {
        matches!(file.plan, FilePlan::Skip) && file.known.as_ref().is_none_or(|(_, known)| known.group == group)
    };
    if files.iter().all(is_done) {
        return;
    }
    for file in files.iter_mut().filter(|file| matches!(file.plan, FilePlan::Skip)) {
        file.plan = match &file.known {
            Some((_, known)) if known.is_changed => refusal(", and its group has to run again"),
            _ => FilePlan::Run,
        };
    }
    let Some(failed) = files.iter().find(|file| matches!(file.plan, FilePlan::Fail(_))) else { return };
    let why = format!("the command cannot run without {}", failed.name.display());
    for file in files.iter_mut().filter(|file| matches!(file.plan, FilePlan::Run)) {
        file.plan = FilePlan::Fail(why.clone());
    }
}

fn refusal(more: &str) -> FilePlan {
    FilePlan::Fail(format!("an earlier run has changed it in place{more}; {AGAIN}"))
}

fn plan_file(work: &MapContext, report: &mut MapReport, (number, name): (u64, OsString), resumes: bool) -> PlannedFile {
    let (journal, typed) = (work.journal.borrow(), Path::new(&name));
    let about = (work.command.template.group_size() > 0).then(|| regular_file(typed));
    let known = resumes.then(|| {
        let Some(about) = &about else {
            let key = ShortHash::of_number(number);
            return Some((key, journal.known(key, None)?.clone()));
        };
        let path = real_file(&work.command.here, typed).unwrap_or_default();
        let (key, stamp) = (ShortHash::of_path(&path), about.as_ref().ok().map(ShortHash::stamp));
        Some((key, journal.known(key, stamp).or_else(|| journal.still_changed(&path))?.clone()))
    });
    let (known, mut bytes) = (known.flatten(), 0);
    let mut plan = known.as_ref().map_or(FilePlan::Run, |(_, known)| plan_known(report, &name, known));
    match about {
        Some(Ok(about)) if resumes && matches!(plan, FilePlan::Run) && journal.was_done_by_older(&name, &about) => {
            plan = FilePlan::Skip;
        }
        Some(Ok(about)) => bytes = about.len(),
        _ if !matches!(plan, FilePlan::Run) => {}
        Some(Err(_)) if typed.is_dir() => {
            let walked = LocalTree::walk(typed, &SendOptions::default().walk(&work.place.data_dir));
            bytes = walked.map_or(0, |tree| tree.file_bytes());
        }
        Some(Err(why)) => plan = FilePlan::Fail(why),
        None => {}
    }
    PlannedFile { name, known, plan, bytes }
}

/// The plan for a file that is as an earlier run has left it.
fn plan_known(report: &mut MapReport, name: &OsStr, known: &KnownFile) -> FilePlan {
    let mut tell = |text: String| report.notice((NoticeKind::Resumed, text));
    match &known.verdict {
        JournalVerdict::Done { altered } => {
            altered
                .iter()
                .for_each(|path| tell(format!("{path} stays, although it was changed after the command wrote it")));
            FilePlan::Skip
        }
        JournalVerdict::Superseded => {
            let name = name.display();
            tell(format!("{name} is skipped, because a run before the last one has changed it in place; {AGAIN}"));
            FilePlan::Skip
        }
        JournalVerdict::Outdated { why, .. } if known.is_changed => refusal(&format!(", and {why}")),
        _ if known.is_changed => refusal(" and failed"),
        JournalVerdict::Outdated { why, added_to } => {
            let twice = added_to.as_ref().map(|path| format!(", and adds to {path} a second time")).unwrap_or_default();
            tell(format!("{why}, so the command runs again{twice}"));
            FilePlan::Run
        }
        _ => FilePlan::Run,
    }
}

/// The outcome for a file whose results are here, while its output is still with its task.
async fn with_output(
    client: &mut ApiClient,
    report: &mut MapReport,
    file: ShortHash,
    task: String,
) -> Result<JobOutcome, String> {
    let when_printed = Some(JournalEntry { file, state: FileState::Printed, ..JournalEntry::default() });
    // The files of a group share their task.
    if report.recovered.contains(&task) {
        return Ok(JobOutcome { when_printed, ..JobOutcome::default() });
    }
    let Some(output) = client.call(RESULT.of(&task)).await.ok().as_ref().and_then(command_output) else {
        return Err(format!("its results are here, but its output is gone; {AGAIN}"));
    };
    let output = output.complete(client).await;
    if let Some(missing) = output.missing(&task) {
        return Err(missing.in_one_line());
    }
    report.recovered.insert(task.clone());
    Ok(JobOutcome { task, output: Some(output), when_printed, ..JobOutcome::default() })
}
