//! `batch results`: a row for each task of a batch, with its parameters, its status and its output.

use super::spool::ResultSpool;
use crate::args::{ResultsFormat, TaskSelection};
use crate::client::ApiClient;
use crate::deliver::task_result::command_output;
use crate::error::{CliError, ExitKind};
use crate::interrupt::fetched;
use crate::output::{ColourRole, FormatPrinter, OutputFormat, StyledCell, error_line};
use crate::progress::ProgressReporter;
use crate::session::NodeSession;
use crate::width::clip;
use futures_util::stream::{self, StreamExt};
use rc_node_model::api::{BatchTaskView, BatchView, FORGOTTEN, WAITING};
use rc_node_model::job::JobLabels;
use rc_node_model::map_job::MapProgress;
use rc_node_model::routes::{
    BATCH, BATCH_TASKS_SHOWN_MAX, BATCHES, BatchListQuery, BatchQuery, MAP_JOB, NOT_LIVE, RESULT, TASK,
};
use rc_node_model::states::BatchCount;
use rc_node_table::{ResultFormat, ResultTable, TaskResult};
use rc_scheduler::Status;
use serde_json::Value;
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::io::{self, BufWriter};

/// The outputs of the tasks of all connections are in memory at once.
const CONNECTIONS: usize = 8;
const TASKS_PER_CONNECTION: usize = 4;
/// In a table for people: the most lines of an output, and the most columns of a cell.
const LINES_SHOWN: usize = 10;
const CELL_COLUMNS_MAX: usize = 200;

/// The batch whose results or files are wanted. `last` passes over a `map` that has delivered all of its own.
pub(crate) async fn batch_meant(session: &mut NodeSession, id: String) -> Result<String, CliError> {
    if !id.eq_ignore_ascii_case("last") {
        return Ok(id);
    }
    let last = crate::follow::job::look(session, &id, TaskSelection::None, 1).await?;
    let keeps_results = |it: MapProgress| it.detached.is_some() || it.commands.iter().any(|it| it.task_id.is_some());
    if !last.job_kind().writes_own_results()
        || !last.is_over()
        || keeps_results(session.client.call(MAP_JOB.of(&last.batch_id)).await?.progress)
    {
        return Ok(id);
    }

    let all = session
        .client
        .call(BATCHES.call().query(&BatchListQuery { limit: Some(crate::follow::job::BATCHES_MAX) }))
        .await?;
    let Some(batch) = all.into_iter().find(|batch| !batch.job_kind().writes_own_results()) else { return Ok(id) };
    ProgressReporter::stderr().notice(&format!("the last map keeps no results; this is the batch {}", batch.batch_id));
    Ok(batch.batch_id)
}

/// Prints the rows of the first `limit` tasks. Fails after that if a result could not be read in full.
pub(crate) async fn print(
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
    let mut rows = ResultSpool::new(&session.data_dir);
    let (view, incomplete) = read_rows(session, id, limit as usize, &mut rows).await?;
    let table = ResultTable::new(&rows);
    write(&table, format, &view.batch_id)?;
    rows.error.take().map_or(Ok(()), |error| Err(CliError::file("read", "the collected results", &error)))?;

    let mut progress = ProgressReporter::stderr();
    if table.has_too_many_fields {
        progress.notice("the outputs have more than 1,000 different fields, so they stay in the column `output`");
    }
    if view.total > limit as usize {
        progress.notice(&format!("these are the first {limit} tasks; all: rc-node batch results {}", view.batch_id));
    }

    let missing = |exit, what: String, why: &str| Err(CliError::new(exit, what, why, ""));
    if view.forgotten > 0 {
        missing(
            ExitKind::Failed,
            format!("tasks whose records were deleted after the retention: {}", view.forgotten),
            "",
        )
    } else if incomplete > 0 {
        missing(
            ExitKind::Failed,
            format!("tasks whose results could not be read in full: {incomplete}"),
            "their rows name the cause",
        )
    } else if view.is_over() {
        Ok(())
    } else if view.silent.is_empty() {
        // The present state was asked for, and each task has its row.
        progress.notice("some tasks have not ended; --wait waits for them");
        Ok(())
    } else {
        missing(
            ExitKind::WaitTimedOut,
            format!("some tasks have not ended, or may be on devices that did not answer: {}", view.silent.join(", ")),
            "",
        )
    }
}

/// Reads the rows a page at a time. Returns the batch as it was at first, and the number of incomplete rows.
async fn read_rows(
    session: &NodeSession,
    id: &str,
    limit: usize,
    rows: &mut ResultSpool,
) -> Result<(BatchView, usize), CliError> {
    let unwritten = |error| CliError::file("write to", session.data_dir.display(), &error);
    let page_from = |id: &str, from: usize| {
        let tasks = Some(TaskSelection::All.word().to_owned());
        BATCH.of(id).query(&BatchQuery {
            tasks,
            limit: Some(BATCH_TASKS_SHOWN_MAX.min(limit - from)),
            from: from.try_into().ok().filter(|from| *from > 0),
        })
    };
    let mut client = session.client.another();
    // Otherwise the node would store the small files of every result as blobs.
    client.set_takes_inline(true);

    let mut view = client.call(page_from(id, 0)).await?;
    let mut incomplete = 0;
    let mut uncounted = view.by_status.clone();
    let mut progress = ProgressReporter::terminal_only();
    while !view.tasks.is_empty() {
        let tasks = std::mem::take(&mut view.tasks);
        for task in &tasks {
            let word =
                if matches!(task.status(), Some(Status::Pending | Status::Queued)) { WAITING } else { &task.status };
            uncounted.entry(word.to_owned()).and_modify(|files| *files = files.saturating_sub(1));
        }

        let read = stream::iter(tasks.chunks(TASKS_PER_CONNECTION)).map(|tasks| read_all(client.another(), tasks));
        let mut read = read.buffered(CONNECTIONS).flat_map(stream::iter);
        while let Some((index, row, is_whole)) = read.next().await {
            fill_from_counts(rows, index, &view, &mut uncounted).map_err(unwritten)?;
            rows.fill(index, &unlisted(&view, false)).and_then(|()| rows.push(&row)).map_err(unwritten)?;
            incomplete += usize::from(!is_whole);
            if rows.count.is_multiple_of(1_000) {
                progress.tell(&format!("read {} of {} results", rows.count, view.total), "");
            }
        }
        if view.more && rows.count < limit {
            BatchView { tasks: view.tasks, more: view.more, .. } =
                client.another().call(page_from(&view.batch_id, rows.count)).await?;
        }
    }
    fill_from_counts(rows, view.total.min(limit), &view, &mut uncounted).map_err(unwritten)?;
    rows.fill(view.total.min(limit), &unlisted(&view, true)).map_err(unwritten)?;
    Ok((view, incomplete))
}

/// Adds rows up to `count` for the files that a `map` counts and does not list, so that the rows agree with its counts.
fn fill_from_counts(
    rows: &mut ResultSpool,
    count: usize,
    view: &BatchView,
    uncounted: &mut BTreeMap<String, usize>,
) -> io::Result<()> {
    let mut states = Vec::from_iter(uncounted.iter_mut().filter(|_| view.job_kind().counts_files()));
    states.sort_by_key(|(word, _)| Status::from_word(word) != Some(Status::Completed));
    for (word, files) in states {
        let mut row = TaskResult::default();
        let added = count.saturating_sub(rows.count).min(*files);
        row.status.clone_from(word);
        rows.fill(rows.count + added, &row)?;
        *files -= added;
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
    if id.is_empty() {
        // A file of a `map` can fail without a task.
        row.error = Vec::from_iter(task.name.clone().into_iter().chain(task.error.as_ref().map(error_line))).join(": ");
        return Ok(());
    }

    let detail = client.call(TASK.of(id).query(&NOT_LIVE)).await?;
    let mut extra = detail.extra.as_deref().map_or("", RawValue::get).to_owned();
    let mut payload = detail.payload.as_deref().map_or("", RawValue::get);
    // The names of its files say more than the script that `map` has written.
    if JobLabels::decode(extra.as_bytes()).map_id().is_some()
        && let Ok(mut fields) = serde_json::from_str::<Value>(&extra)
    {
        fields["name"] = task.name.clone().into();
        extra = fields.to_string();
        payload = "";
    }
    *row = TaskResult::of_task(&extra, payload);
    let view = client.call(RESULT.of(id)).await?;
    row.status = view.status.clone();
    row.device = view.device.clone().unwrap_or_default();
    row.error = view.error.as_ref().map(error_line).unwrap_or_default();
    if crate::deliver::task_result::handler_traceback(&view).is_some() {
        return Ok(());
    }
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
    let cause = output.take_last_lines(1);
    let missing = output.missing(id);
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

fn write(table: &ResultTable<'_>, format: ResultsFormat, id: &str) -> Result<(), CliError> {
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
fn show(table: &ResultTable<'_>, is_wide: bool, id: &str) -> Result<(), CliError> {
    let others = table.headings.len() - ["output", "error", "task_id"].len();
    let mut head: Vec<_> = table.headings[..others].iter().map(|name| clip(name, CELL_COLUMNS_MAX)).collect();
    head.extend(is_wide.then_some("task_id").into_iter().chain(["output"]).map(str::to_owned));
    let mut rows = Vec::new();
    let mut is_cut = false;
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
