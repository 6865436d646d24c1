//! `undo`: takes back what a run has done to the files of this device. Needs no node.

mod list;
mod originals;
mod report;
mod selection;
mod take_back;

use crate::error::{CliError, ExitKind};
use crate::session::NodePaths;
use clap::Args;
use rc_node_undo::ReplacedResults;
use report::UndoCall;
use selection::{RunKind, all_runs, select};
use std::path::{Path, PathBuf};

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node undo --dry-run
  rc-node undo
  rc-node undo --list
  rc-node undo thumbnails --to originals
A second `undo` takes the first one back, or finishes it if it has failed.
To go further back, name the jobs, the latest first.
Files that were edited since the run stay, and the exit code is then 1.
Originals are kept for 7 days, unless a job of yours needs their room.")]
pub(crate) struct UndoArgs {
    /// The job: its id or the start of it, or its name [default: the last run that has changed files from this directory]
    job: Option<String>,
    /// Show what would be restored and removed, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// List the runs that can be undone with the size of their originals, the latest first
    #[arg(long, conflicts_with_all = ["job", "dry_run", "to", "forget", "redo", "no_backup"])]
    list: bool,
    /// Copy the originals into this directory, and leave the results alone
    #[arg(long, value_name = "DIR")]
    to: Option<PathBuf>,
    /// Delete the originals for good, with their backups in .rc-node-backup, and leave the results alone
    #[arg(long, conflicts_with_all = ["to", "redo"])]
    forget: bool,
    /// Take an undo back, also one that has failed
    #[arg(long)]
    redo: bool,
    /// Delete the results instead of keeping them for a redo
    #[arg(long, conflicts_with_all = ["to", "forget"])]
    no_backup: bool,
}

impl UndoArgs {
    const fn run_kind(&self) -> RunKind {
        if self.redo {
            RunKind::Undos
        } else if self.forget {
            RunKind::All
        } else if self.to.is_some() {
            RunKind::WithOriginals
        } else {
            RunKind::Undoable
        }
    }
}

pub(crate) async fn undo(paths: &NodePaths, args: UndoArgs) -> Result<u8, CliError> {
    let here =
        Path::new(".").canonicalize().map_err(|error| CliError::file("read", "the current directory", &error))?;
    if args.list {
        list::list(all_runs(paths), &here)?;
        return Ok(ExitKind::Ok.code());
    }

    let runs = select(paths, args.job.as_deref(), args.run_kind(), &here).await?;
    let call = UndoCall { paths, here, is_dry_run: args.dry_run };
    if let Some(dir) = &args.to {
        originals::copy_out(&call, &runs, dir)?;
    } else if args.forget {
        originals::forget(&call, &runs)?;
    } else {
        let results = if args.no_backup { ReplacedResults::Dropped } else { ReplacedResults::Kept };
        take_back::take_back(&call, &runs, results)?;
    }
    Ok(ExitKind::Ok.code())
}
