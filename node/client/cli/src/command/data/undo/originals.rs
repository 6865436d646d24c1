//! `undo --to` and `--forget`, which leave the results of a run alone.

use super::report::{UndoCall, WAITING_NOTICE, described, print, unreachable_originals};
use crate::error::{CliError, ExitKind};
use rc_node_base::text::strip_os_error_code;
use rc_node_base::units::show_size;
use rc_node_sandbox::work_roots::as_writer_of;
use rc_node_undo::StoredRun;
use std::io;
use std::path::Path;

/// Copies the originals below `dir`. The oldest version of a file gets its plain name.
pub(super) fn copy_out(call: &UndoCall<'_>, runs: &[StoredRun], dir: &Path) -> Result<(), CliError> {
    if dir.exists() && !dir.is_dir() {
        return Err(CliError::usage(format!("{} is not a directory", dir.display()), "name a directory after --to"));
    }

    let mut missing = Vec::new();
    for run in runs.iter().rev() {
        let originals = as_writer_of(&run.data_dir(), || run.originals()).flatten();
        let originals = originals.map_err(|error| CliError::file("read", "the run", &error))?;
        if originals.is_empty() {
            call.notice(&format!("no file was replaced or removed by {}", described(run)));
        }

        for original in originals {
            if original.source.is_none() {
                missing.push(format!("{}: its original is not kept, or not within reach", original.name.display()));
                continue;
            }

            let target = original.target_in(dir);
            if !call.is_dry_run {
                let copied = as_writer_of(&run.data_dir(), || original.copy_to(&target)).flatten();
                copied.map_err(|error| CliError::file("write", target.display(), &error))?;
            }
            print(&format!("{} {}\n", call.verb("write", "wrote"), target.display()))?;
        }
        missing.extend(unreachable_originals(run));
    }

    if missing.is_empty() {
        return Ok(());
    }
    Err(CliError::new(ExitKind::Failed, "some originals were not copied", missing.join("\n"), ""))
}

/// Deletes the originals of one run. Returns the lines that say so.
fn forget_run(call: &UndoCall<'_>, run: &StoredRun) -> io::Result<String> {
    let bytes = as_writer_of(&run.data_dir(), || run.original_bytes())?;
    let backups = as_writer_of(&run.data_dir(), || run.backups()).flatten()?;
    if !call.is_dry_run {
        let user = call.paths.user;
        as_writer_of(&run.data_dir(), || run.delete(|| user.notice(WAITING_NOTICE))).flatten()?;
    }

    let verb = call.verb("delete", "deleted");
    let mut report = format!("{verb} {} of originals of {}\n", show_size(bytes), described(run));
    report.extend(backups.iter().map(|backup| format!("{verb} {}\n", call.shown(backup))));
    Ok(report)
}

pub(super) fn forget(call: &UndoCall<'_>, runs: &[StoredRun]) -> Result<(), CliError> {
    let mut failures = Vec::new();
    for run in runs {
        if run.is_lost() {
            call.notice(&format!("{} has moved or is gone; any backups in it stay", run.header.folder));
        }
        match forget_run(call, run) {
            Ok(report) => print(&report)?,
            Err(error) => failures.push(strip_os_error_code(&error)),
        }
    }

    if failures.is_empty() {
        return Ok(());
    }
    let hint = "repeat this command in the run's directory, once that can be written";
    Err(CliError::new(ExitKind::Failed, "some originals were not deleted", failures.join("\n"), hint))
}
