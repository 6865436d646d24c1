//! `undo --list`: the runs whose originals are kept.

use super::report::{age, command_line, print};
use crate::error::CliError;
use crate::output::{FormatPrinter, OutputFormat, OutputStyle, StyledCell, TableFit, TableRow, clip_start};
use rc_node_base::units::show_size;
use rc_node_sandbox::work_roots::as_writer_of;
use rc_node_undo::StoredRun;
use serde::Serialize;
use std::path::Path;

/// A terminal shows only the end of a longer path.
const FOLDER_COLUMNS_MAX: usize = 20;

#[derive(Serialize)]
struct ListedRun {
    job: String,
    folder: String,
    command: String,
    age: String,
    originals: String,
}

impl ListedRun {
    fn new(mut run: StoredRun, here: &Path) -> Self {
        if run.may_have_run_in(here) && run.folder() != here {
            run.look_near(here);
        }
        run.follow_originals(here);

        let remark = if run.is_undone {
            ", left by its undo"
        } else if run.unreachable_dirs().is_empty() {
            ""
        } else {
            ", and more in a directory that is away"
        };
        Self {
            job: run.header.job.clone(),
            folder: run.folder().display().to_string(),
            command: command_line(&run),
            age: age(&run),
            originals: show_size(run.original_bytes()) + remark,
        }
    }

    fn line(&self) -> String {
        let Self { job, folder, command, age, originals } = self;
        format!("{job}  {folder}  {command} ({age} ago)  {originals}\n")
    }
}

impl TableRow for ListedRun {
    const HEAD: (&'static [&'static str], &'static [&'static str]) =
        (&["ID", "DIRECTORY", "COMMAND", "AGE", "KEPT"], &[]);
    const FIT: TableFit = TableFit { spare: &["AGE"], clipped: &["COMMAND"] };

    fn id(&self) -> String {
        self.job.clone()
    }

    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        let folder = clip_start(&self.folder, FOLDER_COLUMNS_MAX);
        [&self.job, &folder, &self.command, &self.age, &self.originals].map(StyledCell::new).into()
    }
}

pub(super) fn list(runs: Vec<StoredRun>, here: &Path) -> Result<(), CliError> {
    let rows: Vec<_> =
        runs.into_iter().flat_map(|run| as_writer_of(&run.data_dir(), || ListedRun::new(run, here))).collect();

    let mut output = FormatPrinter::stdout(OutputFormat::Table);
    if output.is_for_terminal() {
        return output.list(&rows);
    }
    print(&rows.iter().map(ListedRun::line).collect::<String>())
}
