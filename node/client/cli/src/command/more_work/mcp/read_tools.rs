//! The tools that change nothing in the cluster.

use super::ToolReply;
use super::cluster::ToolContext;
use super::part::{ByteWindow, WindowReceiver, bounded};
use crate::client::{ApiClient, TransferError, download};
use crate::error::{CliError, ExitKind};
use crate::follow::explanation;
use crate::output::{FormatPrinter, OutputFormat, OutputStyle};
use rc_node_model::api::LogView;
use rc_node_model::routes::{EXPLAIN, LOGS, PEERS, TASKS, TaskListQuery};
use serde::Deserialize;
use serde_json::{Map, Value};
use std::io;
use tempfile::TempPath;

/// The fields shown for each device, as far as they are known.
const OF_DEVICES: [&str; 22] = [
    "name",
    "state",
    "role",
    "platform",
    "arch",
    "version",
    "cpu_cores",
    "speed",
    "cpu_usage",
    "memory_available_gb",
    "memory_total_gb",
    "storage_available_gb",
    "gpu",
    "sensors",
    "tags",
    "internet",
    "battery_level",
    "charging",
    "active_tasks",
    "max_concurrent_tasks",
    "task_types",
    "blocked",
];
/// The fields shown for each task.
const OF_TASKS: [&str; 9] =
    ["task_id", "task_type", "name", "command", "status", "detail", "device", "submitted_at", "error"];
const TASKS_DEFAULT: u32 = 20;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct DevicesArgs {
    #[serde(default)]
    name: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TasksArgs {
    #[serde(default)]
    status: Option<String>,
    #[serde(default)]
    device: Option<String>,
    #[serde(default)]
    limit: Option<u32>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct OutputToolArgs {
    task_id: String,
    #[serde(default)]
    stream: StreamChoice,
    #[serde(default)]
    offset: i64,
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "snake_case")]
enum StreamChoice {
    #[default]
    Stdout,
    Stderr,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FileArgs {
    blob: String,
    #[serde(default)]
    offset: i64,
    #[serde(default)]
    save_as: Option<String>,
}

/// Some fields of each object, a line each, without those that say nothing.
fn lines(rows: &[Map<String, Value>], fields: &[&str]) -> String {
    let says = |value: &&Value| !value.is_null() && value.as_array().is_none_or(|list| !list.is_empty());
    let line = |row: &Map<String, Value>| {
        let parts = fields.iter().filter_map(|field| Some(format!("\"{field}\":{}", row.get(*field).filter(says)?)));
        format!("{{{}}}\n", parts.collect::<Vec<_>>().join(","))
    };
    rows.iter().map(line).collect()
}

pub(super) async fn devices(cluster: &ToolContext, args: DevicesArgs) -> Result<ToolReply, CliError> {
    let mut devices: Vec<Map<String, Value>> = cluster.client().await?.get(&PEERS.call().uri).await?;
    if let Some(name) = &args.name {
        let is_named = |device: &Map<String, Value>| {
            ["name", "distinct_name", "id"].iter().any(|key| device.get(*key).is_some_and(|own| own == name))
        };
        devices.retain(is_named);
        if devices.is_empty() {
            return Err(CliError::new(
                ExitKind::NotFound,
                format!("no device is called {name}"),
                "",
                "list_devices lists all",
            ));
        }
    }

    // Two devices may have the same name; tasks need the distinct one.
    for device in &mut devices {
        if let Some(distinct) = device.remove("distinct_name") {
            device.insert("name".to_owned(), distinct);
        }
    }

    Ok(ToolReply::new(bounded(lines(&devices, &OF_DEVICES), "for one device, give its `name`")))
}

pub(super) async fn tasks(cluster: &ToolContext, args: TasksArgs) -> Result<ToolReply, CliError> {
    let status = args.status;
    let device = args.device;
    let limit = args.limit.or(Some(TASKS_DEFAULT));
    let call = TASKS.call().query(&TaskListQuery { limit, status, device, ..TaskListQuery::default() });
    let tasks: Vec<Map<String, Value>> = cluster.client().await?.get(&call.uri).await?;
    if tasks.is_empty() {
        return Ok(ToolReply::new("there are no such tasks"));
    }
    Ok(ToolReply::new(bounded(lines(&tasks, &OF_TASKS), "give a smaller `limit`, a `status` or a `device`")))
}

pub(super) async fn explain(cluster: &ToolContext, args: TaskToolArgs) -> Result<ToolReply, CliError> {
    explanation(&mut cluster.client().await?, &args.task_id).await.map(ToolReply::new)
}

/// Why a task is where it is, in the words of `rc-node explain`.
pub(super) async fn explanation(client: &mut ApiClient, id: &str) -> Result<String, CliError> {
    let view = client.call(EXPLAIN.of(id)).await?;
    let mut text = Vec::new();
    explanation::print(&mut FormatPrinter::new(OutputFormat::Table, OutputStyle::of_stdout(), &mut text), &view)?;
    Ok(bounded(String::from_utf8_lossy(&text).into_owned(), "list_devices shows each device"))
}

pub(super) async fn output(cluster: &ToolContext, args: OutputToolArgs) -> Result<ToolReply, CliError> {
    let name = match args.stream {
        StreamChoice::Stdout => "stdout",
        StreamChoice::Stderr => "stderr",
    };
    let mut window = ByteWindow::new(args.offset);
    let mut status = None;
    let mut is_cut = false;
    let mut invalid = None;
    let logs = LOGS.of(&args.task_id);

    let line = |line: &[u8]| {
        match serde_json::from_slice::<LogView>(line) {
            // Each attempt begins its output from the start.
            Ok(LogView::Attempt { .. }) => window = ByteWindow::new(args.offset),
            Ok(LogView::Ended { status: end, truncated }) => {
                status = Some(end);
                is_cut |= truncated;
            }
            Ok(LogView::Missing { .. }) => is_cut = true,
            Ok(LogView::Broken { detail }) => invalid = Some(detail),
            Ok(view) => {
                if let LogView::Output { stream, offset, .. } = &view
                    && stream == name
                {
                    window.put(*offset, &view.bytes());
                }
            }
            Err(error) => invalid = Some(error.to_string()),
        }
        invalid.is_none()
    };

    cluster.client().await?.get_lines(&logs.uri, line).await?;
    if let Some(why) = invalid {
        return Err(CliError::new(ExitKind::Failed, "cannot read the task's output", why, "try again"));
    }

    let state =
        status.map_or_else(|| "the task has not ended".to_owned(), |status| format!("the task has ended: {status}"));
    let Some((text, next, total)) = window.text() else {
        return Err(CliError::new(
            ExitKind::Failed,
            format!("{name} is not text"),
            "",
            "write it to a file, and name it in `out`",
        ));
    };

    let mut reply = format!("{text}\n[{name} up to byte {next} of {total}; {state}]\n");
    if next < total {
        reply.push_str(&format!("[for more: offset={next}]\n"));
    }

    if is_cut {
        reply.push_str("[it printed more than a result keeps: write it to a file and name it in `out`]\n");
    }

    Ok(ToolReply::new(reply))
}

pub(super) async fn file(cluster: &ToolContext, args: FileArgs) -> Result<ToolReply, CliError> {
    // A node in this process may have to start first.
    cluster.client().await?;
    let socket = &cluster.paths.socket;
    if let Some(path) = &args.save_as {
        let (file, whole) = cluster.folders.create(path)?;
        let unwritten = |error: &io::Error| CliError::file("write", whole.display(), error);
        // Half a file would look like a whole one, so it is removed also when the server ends meanwhile.
        let partial = TempPath::try_from_path(&whole).map_err(|error| unwritten(&error))?;
        let written = download(socket, &args.blob, &mut tokio::fs::File::from_std(file)).await;
        written.map_err(|error| CliError::transfer(error, unwritten))?;
        partial.keep().map_err(|error| unwritten(&error.error))?;
        return Ok(ToolReply::new(format!("saved {}", whole.display())));
    }

    let mut reader = WindowReceiver::new(args.offset);
    match download(socket, &args.blob, &mut reader).await {
        // The reader ends the transfer when it has its part.
        Err(TransferError::Local(_)) | Ok(()) => {}
        Err(TransferError::Node(error)) => return Err(error.into()),
    }

    let Some((text, next, _)) = reader.window.text() else {
        let hint = "save it with `save_as`, or let a command read it";
        return Err(CliError::new(ExitKind::Failed, "the file is not text", "", hint));
    };

    let more = if reader.more { format!("\n[for more: offset={next}]\n") } else { String::new() };
    Ok(ToolReply::new(format!("{text}{more}")))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TaskToolArgs {
    pub(crate) task_id: String,
}
