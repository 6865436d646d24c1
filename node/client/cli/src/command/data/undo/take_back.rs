//! Takes runs back, and reports what was restored, what stays, and what may be out of date.

use super::report::{UndoCall, WAITING_NOTICE, described, first_few, print, unreachable_originals};
use crate::error::{CliError, ExitKind};
use crate::system::file_name;
use rc_node_base::file_details::{BACKUP_DIR, to_nanoseconds};
use rc_node_client::LocalNode;
use rc_node_client::deliver::remove_stale_drafts;
use rc_node_sandbox::work_roots::as_writer_of;
use rc_node_tree::{EntryKind, LocalTree, WalkOptions};
use rc_node_undo::{ReplacedResults, StoredRun, UndoPlan, UndoStep};
use std::cmp::Reverse;
use std::collections::{BTreeSet, HashSet};
use std::io;
use std::path::{Path, PathBuf};

/// The outcome for all runs so far.
#[derive(Default)]
struct UndoSummary {
    changes: String,
    spared: Vec<String>,
    planned: HashSet<PathBuf>,
    /// The files that were written after a run, and may have been built from its results.
    newer: BTreeSet<PathBuf>,
}

impl UndoSummary {
    fn add(&mut self, call: &UndoCall<'_>, plan: &UndoPlan) {
        for (path, step) in plan.steps() {
            // A dry run sees the result of the later run at such a path.
            if !self.planned.insert(path.to_owned()) && call.is_dry_run {
                continue;
            }

            let shown = call.shown(path);
            match step {
                UndoStep::Spare(why) => {
                    let fate = if path.symlink_metadata().is_ok() { "stays" } else { "is missing" };
                    self.spared.push(format!("{shown} {fate}: {why}"));
                }
                UndoStep::Remove => self.changes += &format!("{} {shown}\n", call.verb("remove", "removed")),
                _ => self.changes += &format!("{} {shown}\n", call.verb("restore", "restored")),
            }
        }
    }

    /// Restored files have their old dates, so `make` would not notice them.
    fn warn_of_newer_files(&self, call: &UndoCall<'_>) {
        let others = self.newer.iter().filter(|path| !self.planned.contains(*path));
        let names = first_few(others.map(|path| call.shown(path)).collect());
        if !names.is_empty() && !self.changes.is_empty() {
            let advice = "rebuild any that were made from its results";
            call.notice(&format!("these files are newer than the run; {advice}: {}", names.join(", ")));
        }
    }
}

pub(super) fn take_back(call: &UndoCall<'_>, runs: &[StoredRun], results: ReplacedResults) -> Result<(), CliError> {
    if let Some(lost) = runs.iter().find(|run| run.is_lost()) {
        return Err(folder_not_found(lost));
    }

    let mut summary = UndoSummary::default();
    let mut hint = String::new();
    for run in &as_one_call(runs) {
        call.notice(&format!("{} {}", call.verb("undo", "undoing"), described(run)));
        if let Some(dir) = run.moved_to() {
            call.notice(&format!("{} is now {}", run.recorded_path(dir).display(), dir.display()));
        }

        let node = &**call.paths;
        let is_dry_run = call.is_dry_run;
        let plan = as_writer_of(&run.data_dir(), || {
            let tree = walk(node, &run.folder());
            summary.newer.extend(tree.iter().flat_map(|tree| newer_files(tree, run)));
            if is_dry_run { UndoPlan::new(run) } else { carry_out(node, run, tree.as_ref(), results) }
        });
        let plan = plan.flatten().map_err(|error| CliError::file("undo", "the run", &error))?;

        summary.add(call, &plan);
        for (path, kept) in plan.unrestored() {
            call.notice(&format!("an earlier version of {} stays in {}", call.shown(path), kept.display()));
        }
        if plan.steps().any(|(_, step)| matches!(step, UndoStep::Spare(_))) {
            summary.spared.extend(unreachable_originals(run));
            let name = if run.header.is_undo { &run.id } else { &run.header.job };
            hint =
                format!("fix the cause and repeat the undo, or copy the originals out: rc-node undo {name} --to DIR");
        }
    }

    print(&summary.changes)?;
    summary.warn_of_newer_files(call);
    if summary.spared.is_empty() {
        return Ok(());
    }
    Err(CliError::new(ExitKind::Failed, "the run cannot be undone whole", summary.spared.join("\n"), hint))
}

/// The runs in the order in which they are taken back. Each gets the list of this call, which its undo inherits.
fn as_one_call(runs: &[StoredRun]) -> Vec<StoredRun> {
    let mut runs = runs.to_vec();
    // The dates do not give the order of an earlier call, because one of its undos may have been finished later.
    for made_together in runs.chunk_by_mut(|one, next| one.header.undo_call == next.header.undo_call) {
        made_together.sort_by_key(|run| {
            Reverse(run.header.undo_call.iter().position(|id| Some(id) == run.header.takes_back.as_ref()))
        });
    }

    let ids = if runs.len() > 1 { runs.iter().map(|run| run.id.clone()).collect() } else { Vec::new() };
    for run in &mut runs {
        run.header.undo_call.clone_from(&ids);
    }
    runs
}

fn folder_not_found(run: &StoredRun) -> CliError {
    let originals = as_writer_of(&run.data_dir(), || run.originals()).flatten().unwrap_or_default();
    let places = originals.iter().filter_map(|original| {
        Some(format!("the original of {} is {}", original.name.display(), original.source.as_ref()?.display()))
    });

    let mut why = vec![format!("{} has moved or is gone, or its disk is not mounted", run.header.folder)];
    why.extend(first_few(places.collect()));
    why.extend(unreachable_originals(run));
    let name = run.undo_argument();
    let hint =
        format!("in the directory at its new place: rc-node undo {name}; to copy the originals out, add --to DIR");
    CliError::new(ExitKind::Failed, format!("cannot find the directory of {}", described(run)), why.join("\n"), hint)
}

/// `None` for a huge folder, and for the home directory.
fn walk(node: &LocalNode, folder: &Path) -> Option<LocalTree> {
    let mut options = WalkOptions::default();
    options.is_exact = true;
    options.home = std::env::home_dir();
    options.data_dir = Some(node.data_dir.clone());
    LocalTree::walk(folder, &options).ok()
}

fn newer_files(tree: &LocalTree, run: &StoredRun) -> Vec<PathBuf> {
    let ended_ns = to_nanoseconds(run.changed_at);
    let folder = run.folder();
    let mut newer = Vec::new();
    for entry in tree.entries() {
        let name = PathBuf::from(file_name(entry.path.clone()));
        let is_bookkeeping = name.iter().any(|part| part == ".git" || part == BACKUP_DIR);
        if matches!(entry.kind, EntryKind::File(_)) && entry.modified_ns > ended_ns && !is_bookkeeping {
            newer.push(folder.join(name));
        }
    }
    newer
}

fn carry_out(
    node: &LocalNode,
    run: &StoredRun,
    tree: Option<&LocalTree>,
    results: ReplacedResults,
) -> io::Result<UndoPlan> {
    // A killed run may have left drafts in any directory.
    for entry in tree.into_iter().flat_map(LocalTree::entries).filter(|entry| entry.path.ends_with(b".part")) {
        remove_stale_drafts(&run.folder().join(file_name(entry.path.clone())).with_file_name(""));
    }

    let plan = UndoPlan::carry_out(run, results, || node.user.notice(WAITING_NOTICE))?;

    if let Some((journal, number)) = &run.header.resumed_from
        && journal.to_path().parent().is_some_and(Path::exists)
    {
        let done = plan.steps().filter(|(_, step)| !matches!(step, UndoStep::Spare(_)));
        // The job may be resumed at either place.
        let paths: BTreeSet<_> = done.flat_map(|(path, _)| [path.to_owned(), run.recorded_path(path)]).collect();
        let paths: Vec<_> = paths.iter().map(PathBuf::as_path).collect();
        rc_node_map::journal::note_undo(&journal.to_path(), *number, &paths, !run.header.is_undo)?;
    }
    Ok(plan)
}
