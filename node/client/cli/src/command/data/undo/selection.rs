//! Finds the runs that the user means, wherever their folders are now.

use crate::error::{CliError, ExitKind};
use crate::session::{NodePaths, NodeSession};
use rc_node_client::resolve::{JobIntent, JobTarget};
use rc_node_sandbox::work_roots::{as_writer_of, writer_dirs};
use rc_node_undo::{RunHeader, StoredRun, UndoStore};
use std::collections::HashSet;
use std::path::Path;

/// The runs of a job that an action applies to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RunKind {
    /// The runs whose changes are in effect.
    Undoable,
    /// The same, and undone runs that have originals left.
    WithOriginals,
    /// The undos, which have the results.
    Undos,
    All,
}

impl RunKind {
    /// Whether a run can be meant without being named. An undo can be undone like any other run.
    const fn fits_latest(self, run: &StoredRun) -> bool {
        match self {
            Self::Undoable => !run.is_undone,
            Self::Undos => run.header.is_undo && !run.is_undone,
            Self::WithOriginals | Self::All => true,
        }
    }

    const fn fits_named(self, run: &StoredRun) -> bool {
        self.fits_latest(run) && (!run.header.is_undo || matches!(self, Self::Undos | Self::All))
    }
}

/// The runs of this user and of this node's agents, the latest first.
pub(super) fn all_runs(paths: &NodePaths) -> Vec<StoredRun> {
    let dirs = writer_dirs(&paths.data_dir);
    let mut runs: Vec<_> =
        dirs.iter().flat_map(|dir| as_writer_of(dir, || UndoStore::new(dir).runs())).flatten().collect();
    runs.sort_by(StoredRun::latest_first);
    runs
}

fn has_name(header: &RunHeader, name: &str) -> bool {
    let flags = header.words.split(|word| word == "--").next().unwrap_or_default();
    flags.contains(&format!("--name={name}")) || flags.windows(2).any(|pair| pair == ["--name", name])
}

/// The meaning of a text for the node, if one runs.
async fn known_to_node(paths: &NodePaths, typed: &str) -> Option<JobTarget> {
    let mut session = NodeSession::daemon(paths).await.ok()?;
    crate::follow::job::resolve(&mut session, typed, JobIntent::Inspect).await.ok()
}

/// The id of the job that the user means, among those that have changed files here. The runs outlast the cluster's record
/// of their job, and are needed without a node.
async fn job_id(paths: &NodePaths, runs: &[StoredRun], typed: &str) -> Result<String, CliError> {
    let has_runs = |id: &String| runs.iter().any(|run| run.header.job == *id || run.header.mends.as_ref() == Some(id));
    let (job, task) = match known_to_node(paths, typed).await {
        Some(target) => (target.job.or(target.namesake).map(|job| job.batch_id), Some(target.id)),
        None => (None, None),
    };
    // The node also finds a task by its idempotency key, which must not hide a name.
    let named = runs.iter().find(|run| has_name(&run.header, typed)).map(|run| run.header.job.clone());
    if let Some(id) = [job, named, task].into_iter().flatten().find(has_runs) {
        return Ok(id);
    }

    let ids = runs.iter().map(|run| &run.header.job);
    let begun: HashSet<_> = ids.filter(|id| id.to_lowercase().starts_with(&typed.to_lowercase())).collect();
    if begun.len() > 1 || typed.is_empty() {
        let what = format!("{typed:?} does not name one job");
        return Err(CliError::new(ExitKind::Ambiguous, what, "", "rc-node undo --list"));
    }
    Ok(begun.into_iter().next().map_or_else(|| typed.to_owned(), Clone::clone))
}

/// The ids of a job and of its runs of `retry --fresh`. Only the id of such a run means that run alone.
fn with_retries(runs: &[StoredRun], job: String, typed: &str) -> HashSet<String> {
    let headers = runs.iter().map(|run| &run.header);
    let mended = headers.clone().filter(|header| header.job == job).find_map(|header| header.mends.clone());
    let first = if job.starts_with(&typed.to_lowercase()) { job } else { mended.unwrap_or(job) };

    let retries = headers.filter(|header| header.mends.as_ref() == Some(&first));
    retries.map(|header| header.job.clone()).chain([first.clone()]).collect()
}

/// A copy of a run that `search` has looked for, with the rights of the run's writer.
fn located(run: &StoredRun, search: fn(&mut StoredRun, &Path), here: &Path) -> StoredRun {
    let mut run = run.clone();
    // The action reports such a failure.
    drop(as_writer_of(&run.data_dir(), || search(&mut run, here)));
    run
}

/// The latest run of the folder `here`.
fn latest_in(runs: &[&StoredRun], here: &Path) -> Option<StoredRun> {
    let mut lost = None;
    for run in runs.iter().filter(|run| run.may_have_run_in(here)) {
        let run = located(run, StoredRun::follow, here);
        if run.is_lost() {
            lost.get_or_insert(run);
        } else if run.folder() == here {
            return Some(run);
        }
    }

    // A few files may have been moved here from another folder, so results count only without a run of this one.
    let mut others = runs.iter().map(|run| located(run, StoredRun::look_near, here));
    others.find(|run| run.moved_to().is_some_and(|dir| dir == here || run.folder() == here)).or(lost)
}

/// The latest run of a job that an undo has begun to take back, and has not finished.
fn partly_undone<'a>(runs: &'a [StoredRun], latest: &StoredRun) -> Option<&'a StoredRun> {
    let own = runs.iter().filter(|run| run.header.job == latest.header.job && !run.is_undone);
    let undos = own.clone().filter(|run| run.header.is_undo == latest.header.is_undo);
    let begun: HashSet<_> = undos.filter_map(|run| run.header.takes_back.as_ref()).collect();
    own.clone().find(|run| begun.contains(&run.id))
}

/// The runs among these that are in the folder of `latest` now.
fn in_folder_of<'a>(latest: &StoredRun, runs: impl Iterator<Item = &'a StoredRun>, here: &Path) -> Vec<StoredRun> {
    runs.map(|run| located(run, StoredRun::follow, here)).filter(|run| run.folder() == latest.folder()).collect()
}

/// `latest`, and the other runs that the same call of `undo` has made in its folder.
fn with_same_call(runs: &[&StoredRun], latest: &StoredRun, here: &Path) -> Vec<StoredRun> {
    let call = &latest.header.undo_call;
    let others = runs.iter().filter(|run| !call.is_empty() && run.header.undo_call == *call && run.id != latest.id);
    [vec![latest.clone()], in_folder_of(latest, others.copied(), here)].concat()
}

/// The runs that the call of `undo` which has made `latest` has not taken back whole.
fn left_unfinished(runs: &[StoredRun], latest: &StoredRun, here: &Path) -> Vec<StoredRun> {
    let of_call = runs.iter().filter(|run| !run.is_undone && latest.header.undo_call.contains(&run.id));
    let of_call = in_folder_of(latest, of_call, here);
    if !of_call.is_empty() {
        return of_call;
    }
    Vec::from_iter(partly_undone(runs, latest).map(|run| located(run, StoredRun::follow, here)))
}

/// The runs of a job, or else the last run in `here`, the latest first. Fails if there is none.
pub(super) async fn select(
    paths: &NodePaths,
    typed: Option<&str>,
    kind: RunKind,
    here: &Path,
) -> Result<Vec<StoredRun>, CliError> {
    let what = if kind == RunKind::Undos { "there is nothing to redo" } else { "there is nothing to undo" };
    let nothing = |why: &str| CliError::new(ExitKind::NotFound, what, why, "rc-node undo --list");
    let mut runs = all_runs(paths);

    let Some(typed) = typed.filter(|typed| *typed != "last") else {
        let fitting: Vec<_> = runs.iter().filter(|run| kind.fits_latest(run)).collect();
        let Some(latest) = latest_in(&fitting, here) else {
            let done = if kind == RunKind::Undos { "was undone" } else { "has changed files" };
            return Err(nothing(&format!("no recent run in this directory {done}")));
        };

        let unfinished = left_unfinished(&runs, &latest, here);
        let together = with_same_call(&fitting, &latest, here);
        return Ok(match kind {
            RunKind::WithOriginals if !latest.header.is_undo => vec![latest],
            RunKind::WithOriginals if unfinished.is_empty() => {
                let hint = "name a job; or copy the results out: rc-node undo --redo --to DIR";
                return Err(CliError::new(ExitKind::NotFound, "the last run is undone already", "", hint));
            }
            RunKind::Undos => together,
            RunKind::All => [together, unfinished].concat(),
            RunKind::Undoable if unfinished.is_empty() => together,
            RunKind::Undoable | RunKind::WithOriginals => unfinished,
        });
    };

    // The id of a Python program's run may also be that of its job.
    if runs.iter().any(|run| run.id == typed && run.header.job != typed) {
        runs.retain(|run| run.id == typed && kind.fits_latest(run));
    } else {
        let job = job_id(paths, &runs, typed).await?;
        let jobs = with_retries(&runs, job, typed);
        runs.retain(|run| jobs.contains(&run.header.job) && kind.fits_named(run));
    }
    if runs.is_empty() {
        let state = if kind == RunKind::Undos { "is not undone" } else { "is undone already" };
        return Err(nothing(&format!("no job {typed} has changed files on this device, or it {state} or has expired")));
    }
    Ok(runs.iter().map(|run| located(run, StoredRun::follow, here)).collect())
}
