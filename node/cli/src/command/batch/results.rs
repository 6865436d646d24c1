//! `batch results`: a row for each task of a batch, with its parameters, its status and its output.

use super::look;
use crate::args::{ResultsFormat, TaskSelection};
use crate::client::ApiClient;
use crate::command::result::command_output;
use crate::error::{CliError, ExitKind};
use crate::interrupt::fetched;
use crate::output::{ColourRole, FormatPrinter, OutputFormat, StyledCell, error_line};
use crate::progress::ProgressReporter;
use crate::session::NodeSession;
use crate::width::clip;
use futures_util::stream::{self, StreamExt};
use rc_node_model::api::{BatchTaskView, BatchView, FORGOTTEN, WAITING};
use rc_node_model::routes::{NOT_LIVE, RESULT, TASK};
use rc_node_model::states::BatchCount;
use rc_node_sweep::{ResultFormat, ResultTable, TaskResult};
use rc_scheduler::Status;
use serde_json::value::RawValue;
use std::io::{self, BufWriter};

/// Number of connections, and of the tasks that are read over each.
const AT_ONCE: usize = 16;
/// In a table for people: the most lines of an output, and the most columns of a cell.
const LINES_SHOWN: usize = 10;
const CELL_COLUMNS_MAX: usize = 200;

/// Prints the rows of the first `limit` tasks. Fails after that if a result could not be read in full.
pub(super) async fn print(
    session: &mut NodeSession,
    id: &str,
    format: ResultsFormat,
    limit: u32,
) -> Result<(), CliError> {
    fetched(read_and_print(session, id, format, limit)).await.map_err(|error| match error.exit {
        ExitKind::Interrupted => CliError { what: "interrupted while reading the results".to_owned(), ..error },
        _ => error,
    })
}

async fn read_and_print(
    session: &mut NodeSession,
    id: &str,
    format: ResultsFormat,
    limit: u32,
) -> Result<(), CliError> {
    let view = look(session, id, TaskSelection::All, limit).await?;
    let mut client = session.client.another();
    // Otherwise the node would store the small files of every result as blobs.
    client.set_takes_inline(true);
    let read = stream::iter(view.tasks.chunks(AT_ONCE)).map(|tasks| read_all(client.another(), tasks));
    let mut read = read.buffered(AT_ONCE).flat_map(stream::iter);
    let (mut rows, mut incomplete, mut progress) = (Vec::new(), 0, ProgressReporter::terminal_only());
    while let Some((index, row, is_whole)) = read.next().await {
        rows.resize_with(index, || unlisted(&view, false));
        rows.push(row);
        incomplete += usize::from(!is_whole);
        if rows.len().is_multiple_of(1_000) {
            progress.tell(&format!("read {} of {} results", rows.len(), view.total), "");
        }
    }
    drop(progress);
    rows.resize_with(view.total.min(limit as usize), || unlisted(&view, true));
    let (table, mut progress) = (ResultTable::new(rows), ProgressReporter::stderr());
    write(&table, format, &view.batch_id)?;
    if table.has_too_many_fields {
        progress.notice("the outputs have more than 1,000 different fields, so they stay in the column `output`");
    }
    if view.total > limit as usize {
        progress.notice(&format!("these are the first {limit} tasks; all: rc-node batch results {}", view.batch_id));
    }
    if !view.silent.is_empty() && view.tasks.len() < view.total && !view.more {
        progress.notice(&format!("some tasks may be on devices that did not answer: {}", view.silent.join(", ")));
    } else if !view.is_over() {
        progress.notice("some tasks have not ended; --wait waits for them");
    }
    if view.forgotten > 0 {
        progress.notice(&format!("tasks whose records were deleted after the retention: {}", view.forgotten));
    }
    if incomplete > 0 {
        let what = format!("tasks whose results could not be read in full: {incomplete}");
        return Err(CliError::new(ExitKind::Failed, what, "their rows name the cause", ""));
    }
    Ok(())
}

/// The row of a task that no device has. Those at the end may belong to parts that were not submitted.
fn unlisted(view: &BatchView, is_at_end: bool) -> TaskResult {
    let mut row = TaskResult::default();
    row.status.push_str(match view.silent.is_empty() {
        false => BatchCount::Unknown.word(),
        true if is_at_end && !view.is_over() => WAITING,
        true if view.forgotten > 0 => FORGOTTEN,
        true => Status::Cancelled.word(),
    });
    row
}

/// The index and the row of each task, and whether the row is complete.
async fn read_all(mut client: ApiClient, tasks: &[BatchTaskView]) -> Vec<(usize, TaskResult, bool)> {
    let mut rows = Vec::new();
    for task in tasks {
        let mut row = TaskResult::default();
        let problem = read(&mut client, task, &mut row).await.err();
        if row.status.is_empty() {
            row.status.clone_from(&task.status);
        }
        if let Some(problem) = &problem {
            row.error = format!("{}\n{}", row.error, problem.in_one_line()).trim_start().to_owned();
        }
        row.task_id.clone_from(&task.task_id);
        rows.push((task.index as usize, row, problem.is_none()));
    }
    rows
}

async fn read(client: &mut ApiClient, task: &BatchTaskView, row: &mut TaskResult) -> Result<(), CliError> {
    let id = &task.task_id;
    let detail = client.call(TASK.of(id).query(&NOT_LIVE)).await?;
    *row = TaskResult::of_task(
        detail.extra.as_deref().map_or("", RawValue::get),
        detail.payload.as_deref().map_or("", RawValue::get),
    );
    let view = client.call(RESULT.of(id)).await?;
    (row.status, row.device) = (view.status.clone(), view.device.clone().unwrap_or_default());
    row.error = view.error.as_ref().map(error_line).unwrap_or_default();
    let Some(mut output) = command_output(&view) else {
        let Some(result) = view.result.as_deref().map(RawValue::get) else {
            let error = CliError::new(ExitKind::Failed, "the result was too long to be stored", "", "");
            return if view.truncated { Err(error) } else { Ok(()) };
        };
        row.output = serde_json::from_str(result).unwrap_or_else(|_| result.to_owned());
        return Ok(());
    };
    if view.error.is_none() {
        output.drop_stderr();
    }
    let mut output = output.complete(client).await;
    let (cause, missing) = (output.take_last_lines(1), output.missing(id));
    if !row.error.contains(cause.trim()) {
        row.error = format!("{}: {}", row.error, clip(cause.trim(), CELL_COLUMNS_MAX));
    }
    match String::from_utf8(output.into_streams().0) {
        Ok(text) => row.output = text,
        Err(error) => {
            row.output = String::from_utf8_lossy(error.as_bytes()).into_owned();
            let note = format!("{}\nthe output is not UTF-8 text; its bytes: rc-node result {id}", row.error);
            note.trim_start().clone_into(&mut row.error);
        }
    }
    missing.map_or(Ok(()), Err)
}

fn write(table: &ResultTable, format: ResultsFormat, id: &str) -> Result<(), CliError> {
    let format = match format {
        ResultsFormat::Table | ResultsFormat::Wide => return show(table, format == ResultsFormat::Wide, id),
        ResultsFormat::Csv => ResultFormat::Csv,
        ResultsFormat::Tsv => ResultFormat::Tsv,
        ResultsFormat::Json => ResultFormat::Json,
        ResultsFormat::Jsonl => ResultFormat::Jsonl,
    };
    table
        .write(format, &mut BufWriter::new(io::stdout().lock()))
        .map_err(|error| CliError::output("standard output", &error))
}

/// Prints the table for people. The lines of the output and of the error stand below each other in the last column.
fn show(table: &ResultTable, is_wide: bool, id: &str) -> Result<(), CliError> {
    let others = table.headings.len() - ["output", "error", "task_id"].len();
    let mut head: Vec<_> = table.headings[..others].iter().map(|name| clip(name, CELL_COLUMNS_MAX)).collect();
    head.extend(is_wide.then_some("task_id").into_iter().chain(["output"]).map(str::to_owned));
    let (mut rows, mut is_cut) = (Vec::new(), false);
    for texts in table.texts() {
        let [others @ .., output, error, task] = &texts[..] else { continue };
        let cell = |(text, name): (&String, &String)| match name.as_str() {
            "status" => StyledCell::status(text),
            _ => StyledCell::new(clip(text, CELL_COLUMNS_MAX)),
        };
        let mut cells: Vec<_> = others.iter().chain(is_wide.then_some(task)).zip(&head).map(cell).collect();
        let (most, columns) = if is_wide { (usize::MAX, usize::MAX) } else { (LINES_SHOWN, CELL_COLUMNS_MAX) };
        let mut lines: Vec<_> = output.lines().take(most).map(|line| StyledCell::new(clip(line, columns))).collect();
        lines.extend(output.lines().nth(most).map(|_| StyledCell::new("…")));
        is_cut |= cells.iter().chain(&lines).any(|cell| cell.text.ends_with('…'));
        lines.extend(error.lines().map(|line| StyledCell { text: line.to_owned(), paint: ColourRole::Bad }));
        lines.resize(lines.len().max(1), StyledCell::new(""));
        for line in lines {
            cells.push(line);
            rows.push(std::mem::replace(&mut cells, vec![StyledCell::new(""); head.len() - 1]));
        }
    }
    FormatPrinter::stdout(OutputFormat::Table).grid(&head, &rows)?;
    if is_cut {
        ProgressReporter::stderr().notice(&format!("long values are cut; all: rc-node batch results {id} -o csv"));
    }
    Ok(())
}
