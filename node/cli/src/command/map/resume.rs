//! Decides for each file of `map` whether the command has to run.

use super::job::{JobOutcome, regular_file};
use super::journal::{FileState, JournalEntry, JournalVerdict, KnownFile, ShortHash};
use super::layout::real_file;
use super::report::MapReport;
use super::work::MapContext;
use crate::client::ApiClient;
use crate::command::result::command_output;
use crate::notices::NoticeKind;
use crate::stored::SendOptions;
use rc_node_model::routes::RESULT;
use rc_node_tree::LocalTree;
use std::ffi::OsStr;
use std::path::Path;

/// The advice for a file that the command would change a second time.
const AGAIN: &str = "to run the command on it once more, leave out --resume";

/// The next step for a file.
pub(super) enum FilePlan {
    Run {
        bytes: u64,
    },
    /// An earlier run has done it.
    Skip(JobOutcome),
    Fail(JobOutcome),
}

/// Decides about a file. Earlier runs count if this one `resumes` them.
pub(super) async fn plan(
    work: &MapContext,
    client: &mut ApiClient,
    report: &mut MapReport,
    typed: &OsStr,
    resumes: bool,
) -> FilePlan {
    let (about, name) = (regular_file(Path::new(typed)), Path::new(typed).display());
    let path = real_file(&work.command.here, Path::new(typed)).unwrap_or_default();
    let known = resumes.then(|| {
        let (journal, stamp) = (work.journal.borrow(), about.as_ref().ok().map(ShortHash::stamp));
        journal.known(ShortHash::of_path(&path), stamp).or_else(|| journal.still_changed(&path)).cloned()
    });
    let mut tell = |text: String| report.notice((NoticeKind::Resumed, text));
    let refuse = |more: &str| {
        FilePlan::Fail(JobOutcome::failed(format!("an earlier run has changed it in place{more}; {AGAIN}")))
    };
    match known.flatten() {
        Some(KnownFile { verdict: JournalVerdict::Done { altered }, unprinted, .. }) => {
            altered
                .into_iter()
                .for_each(|path| tell(format!("{path} stays, although it was changed after the command wrote it")));
            return match unprinted {
                Some(task) => with_output(client, &path, task).await,
                None => FilePlan::Skip(JobOutcome::default()),
            };
        }
        Some(KnownFile { verdict: JournalVerdict::Superseded, .. }) => {
            tell(format!("{name} is skipped, because a run before the last one has changed it in place; {AGAIN}"));
            return FilePlan::Skip(JobOutcome::default());
        }
        Some(KnownFile { verdict: JournalVerdict::Outdated { why, .. }, is_changed: true, .. }) => {
            return refuse(&format!(", and {why}"));
        }
        Some(KnownFile { is_changed: true, .. }) => return refuse(" and failed"),
        Some(KnownFile { verdict: JournalVerdict::Outdated { why, added_to }, .. }) => {
            let twice = added_to.map(|path| format!(", and adds to {path} a second time")).unwrap_or_default();
            tell(format!("{why}, so the command runs again{twice}"));
        }
        _ => {}
    }
    match about {
        Ok(about) if resumes && work.journal.borrow().was_done_by_older(typed, &about) => {
            FilePlan::Skip(JobOutcome::default())
        }
        Ok(about) => FilePlan::Run { bytes: about.len() },
        Err(_) if Path::new(typed).is_dir() => {
            let walked = LocalTree::walk(Path::new(typed), &SendOptions::default().walk(&work.place.data_dir));
            FilePlan::Run { bytes: walked.map_or(0, |tree| tree.file_bytes()) }
        }
        Err(why) => FilePlan::Fail(JobOutcome::failed(why)),
    }
}

/// The plan for a file whose results are here, while its output is still with its task.
async fn with_output(client: &mut ApiClient, path: &Path, task: String) -> FilePlan {
    let output = match client.call(RESULT.of(&task)).await.ok().as_ref().and_then(command_output) {
        Some(output) => output.complete(client).await,
        None => {
            return FilePlan::Fail(JobOutcome::failed(format!(
                "its results are here, but its output is gone; {AGAIN}"
            )));
        }
    };
    match output.missing(&task) {
        Some(missing) => FilePlan::Fail(JobOutcome::failed(missing.in_one_line())),
        None => {
            let when_printed = Some(JournalEntry::new(path, None, FileState::Printed));
            FilePlan::Skip(JobOutcome { task, output: Some(output), when_printed, ..JobOutcome::default() })
        }
    }
}
