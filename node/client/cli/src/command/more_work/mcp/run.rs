//! The tools that run something: submit a task, wait for a while, and report what came of it.

use super::cluster::ToolContext;
use super::part::{BYTES_MAX, bounded};
use super::read_tools::{self, TaskToolArgs};
use super::{ToolReply, changes};
use crate::client::ApiClient;
use crate::deliver::task_result::command_output;
use crate::describe::command_files::CommandFiles;
use crate::error::{CliError, ExitKind};
use crate::follow::task::is_end;
use crate::stored::SendOptions;
use crate::submit::awaited_command;
use rc_node_base::locks::locked;
use rc_node_client::ClientPolicy;
use rc_node_client::deliver::remarks;
use rc_node_client::describe::guess::InputNaming;
use rc_node_client::describe::input::{InputSource, NamedInput};
use rc_node_client::describe::{CommandSpec, DataSpec, StdinSpec, patterns};
use rc_node_client::follow::{FollowedTask, WaitLimits, follow_task};
use rc_node_client::prepare::{InputStager, JobOutline, prepare};
use rc_node_client::{LocalNode, UserDialog};
use rc_node_model::api::{AcceptedView, CancelledView, ResultView};
use rc_node_model::command::data_entry::{DataEntry, url_secret};
use rc_node_model::command::payload::{CommandFile, CommandPayload};
use rc_node_model::command::result::{ResultArchive, ResultFiles};
use rc_node_model::conventions::{NOTIFY_IF_LONG, NOTIFY_LABEL};
use rc_node_model::reasons::optional_words;
use rc_node_model::routes::{CANCEL, SUBMIT};
use rc_node_model::task::request::TaskRequest;
use rc_node_model::task::request::sandbox::SandboxRequest;
use rc_scheduler::Status;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// How long a call waits for the end, in seconds. Assistants often give up on a call after a minute.
const WAIT_DEFAULT: f64 = 45.0;
const WAIT_MAX: f64 = 3_600.0;

type RequirementsJson = Map<String, Value>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct CommandArgs {
    command: String,
    #[serde(default)]
    here: bool,
    /// Packages, as in the payload.
    #[serde(default)]
    with: Vec<String>,
    #[serde(default)]
    secrets: Vec<String>,
    #[serde(default)]
    checkpoint: Option<String>,
    #[serde(default)]
    stdin: Option<String>,
    #[serde(default)]
    env: BTreeMap<String, String>,
    #[serde(default)]
    cwd: Option<String>,
    /// Text files for the command's directory, by name.
    #[serde(default)]
    files: BTreeMap<String, String>,
    #[serde(default)]
    local_files: Vec<String>,
    /// Read-only input: local paths, or URLs.
    #[serde(default)]
    data: Vec<String>,
    /// Patterns of files to keep.
    #[serde(default)]
    out: Vec<String>,
    #[serde(default)]
    network: bool,
    #[serde(default)]
    requirements: RequirementsJson,
    #[serde(default)]
    timeout_seconds: Option<f64>,
    #[serde(default)]
    wait_seconds: Option<f64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct PythonArgs {
    code: String,
    #[serde(default)]
    requirements: RequirementsJson,
    #[serde(default)]
    timeout_seconds: Option<f64>,
    #[serde(default)]
    wait_seconds: Option<f64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct WaitToolArgs {
    task_id: String,
    #[serde(default)]
    wait_seconds: Option<f64>,
}

pub(super) async fn command(
    cluster: &ToolContext,
    args: CommandArgs,
    call: &CancellationToken,
) -> Result<ToolReply, CliError> {
    let (patience, task) = command_task(cluster, args).await?;
    submit(cluster, &mut cluster.client().await?, &task, patience, call).await
}

/// Stores the files of a command. Returns how long the call waits, and the task.
pub(super) async fn command_task(cluster: &ToolContext, mut args: CommandArgs) -> Result<(Duration, Value), CliError> {
    let patience = patience(args.wait_seconds)?;
    let mut client = cluster.client().await?;
    let mut payload = CommandPayload::of_line(args.command.clone());
    args.secrets.extend(args.data.iter().filter_map(|word| url_secret(word)).map(str::to_owned));
    let mut names = args.secrets.iter().filter_map(|entry| entry.split(':').next());
    if let Some(name) = names.find(|name| !cluster.secrets.iter().any(|allowed| allowed == name)) {
        let hint = format!("the user can allow it: rc-node mcp --secret {name}");
        return Err(CliError::usage(format!("the assistant may not use the secret {name}"), hint));
    }

    // Standard input has the protocol, so nobody can be asked.
    let node = LocalNode { user: &SilentUser, ..LocalNode::clone(&cluster.paths) };
    let mut files = files(cluster, &args)?;
    let outline = JobOutline::of(&files.spec, false);
    let preparing = prepare(&node, &mut client, ClientPolicy::ASSISTANT, outline, &mut files.stager);
    cluster.ended().run_until_cancelled(preparing).await.ok_or_else(given_up)??;
    files.fill(&mut payload, false);

    let mut task = awaited_command(&payload);
    task.labels.insert(NOTIFY_LABEL.to_owned(), NOTIFY_IF_LONG.to_owned());
    task.sandbox = args.network.then(|| SandboxRequest { allow_network: Some(true), ..SandboxRequest::default() });
    Ok((patience, with_requirements(&task, args.requirements, args.timeout_seconds)))
}

pub(super) async fn python(
    cluster: &ToolContext,
    args: PythonArgs,
    call: &CancellationToken,
) -> Result<ToolReply, CliError> {
    let patience = patience(args.wait_seconds)?;
    let mut client = cluster.client().await?;
    let task = TaskRequest::new("python_eval", &json!({ "expression": args.code }));
    let task = with_requirements(&task, args.requirements, args.timeout_seconds);
    submit(cluster, &mut client, &task, patience, call).await
}

pub(super) async fn wait_for(
    cluster: &ToolContext,
    args: WaitToolArgs,
    call: &CancellationToken,
) -> Result<ToolReply, CliError> {
    let patience = patience(args.wait_seconds)?;
    let mut client = cluster.client().await?;
    let followed = match call.run_until_cancelled(follow_task(&mut client, &args.task_id, limits(patience))).await {
        Some(followed) => followed?,
        // The task was there before the call, and stays.
        None => follow_task(&mut client.another(), &args.task_id, limits(Duration::ZERO)).await?,
    };
    let view = followed.view;
    let reply = report(&view);
    Ok(changes::write(cluster, view, reply).await)
}

pub(super) async fn cancel(cluster: &ToolContext, args: TaskToolArgs) -> Result<ToolReply, CliError> {
    let done = stop(&mut cluster.client().await?, &args.task_id).await?;
    Ok(ToolReply::new(format!("task {} is {}", done.task_id, done.status)))
}

async fn stop(client: &mut ApiClient, id: &str) -> Result<CancelledView, CliError> {
    Ok(client.call(CANCEL.of(id)).await?)
}

fn given_up() -> CliError {
    let hint = "keep the server's standard input open until the answer has come";
    CliError::new(ExitKind::Interrupted, "the call was cancelled", "the session has ended", hint)
}

fn patience(seconds: Option<f64>) -> Result<Duration, CliError> {
    let seconds = seconds.unwrap_or(WAIT_DEFAULT);
    let wrong = || CliError::usage(format!("wait_seconds: {seconds} is out of range"), format!("0 to {WAIT_MAX}"));
    if (0.0..=WAIT_MAX).contains(&seconds) { Ok(Duration::from_secs_f64(seconds)) } else { Err(wrong()) }
}

/// The request as JSON. The requirements stay as the assistant wrote them: the node checks them.
fn with_requirements(task: &TaskRequest, mut given: RequirementsJson, timeout_seconds: Option<f64>) -> Value {
    if let Some(seconds) = timeout_seconds {
        given.insert("timeout_seconds".to_owned(), seconds.into());
    }
    let mut task = json!(task);
    task["requirements"] = given.into();
    task
}

/// The user of an assistant, who sees only the server's log.
#[derive(Debug)]
struct SilentUser;

impl UserDialog for SilentUser {
    fn notice(&self, text: &str) {
        crate::dialog::StderrDialog.notice(text);
    }
}

/// Checks the files of a command. Links in a directory stay links, so they bring nothing from outside.
fn files(cluster: &ToolContext, args: &CommandArgs) -> Result<CommandFiles, CliError> {
    let local = |path: &String| cluster.folders.find(path).map(|found| NamedInput::new(path.as_ref(), found));
    let data = |word: &String| {
        if DataEntry::is_url(word) {
            Ok(DataSpec::of_url(word, &args.command)?)
        } else {
            local(word).map(DataSpec::Local)
        }
    };
    let text = |(name, text): (&String, &String)| {
        Ok(NamedInput { source: InputSource::Bytes(text.as_bytes().into()), name: name.clone(), typed: None })
    };

    let spec = CommandSpec {
        folder: args.here.then(|| cluster.folders.find(".")).transpose()?.map(|(dir, _)| dir),
        ins: args.files.iter().map(text).chain(args.local_files.iter().map(local)).collect::<Result<_, _>>()?,
        data: args.data.iter().map(data).collect::<Result<_, _>>()?,
        outs: patterns(&args.out),
        stdin: args.stdin.clone().map(StdinSpec::Text),
        env: args.env.clone(),
        secrets: args.secrets.clone(),
        checkpoint: args.checkpoint.clone(),
        with: crate::software::with_files(&args.with, Some(&cluster.paths), |value| {
            cluster.folders.software_in(value)
        })?,
        cwd: args.cwd.clone(),
        ..CommandSpec::default()
    };
    let command = format!("{} {}", args.command, args.cwd.as_deref().unwrap_or_default());
    let naming = InputNaming { command, outs: spec.outs.clone(), ..InputNaming::default() };
    CommandFiles::new(
        spec,
        InputStager::new(SendOptions { keeps_links: ClientPolicy::ASSISTANT.is_confined, ..SendOptions::default() }),
        naming,
    )
}

/// Submits a task and waits for it. If the call is cancelled meanwhile, so is the task.
async fn submit(
    cluster: &ToolContext,
    client: &mut ApiClient,
    task: &Value,
    patience: Duration,
    call: &CancellationToken,
) -> Result<ToolReply, CliError> {
    if call.is_cancelled() {
        return Err(given_up());
    }

    // Resolving software may take minutes. Other requests are answered at once, and then their task is cancelled.
    let has_software = task["payload"].get("with").is_some();
    let request = SUBMIT.call();
    let began = std::time::SystemTime::now();
    let answer = tokio::select! {
        biased;
        answer = client.request(request.method, &request.uri, Some(task.to_string().into_bytes())) => answer?,
        () = call.cancelled(), if has_software => return Err(given_up()),
    };

    let id = answer.json::<AcceptedView>()?.task_id;
    let mut other = client.another();
    cluster.track(&id, true);
    locked(&cluster.unwritten).extend(task["payload"].get("here").map(|_| (id.clone(), began)));

    let settled = call.run_until_cancelled(follow_task(client, &id, limits(patience))).await;
    match &settled {
        Some(Ok(followed)) if is_end(followed.view.status()) => cluster.forget(&id),
        Some(_) => cluster.track(&id, false),
        None => {}
    }

    match settled {
        Some(Ok(FollowedTask { lacks_device: true, .. })) => {
            let why = read_tools::explanation(&mut other, &id).await?;
            stop(&mut other, &id).await?;
            Ok(ToolReply { text: format!("no device can run this now, so it was cancelled\n{why}"), is_error: true })
        }
        Some(Ok(FollowedTask { view, .. })) => {
            let mut reply = report(&view);
            reply.text.extend(crate::software::notices_in(&answer).iter().map(|notice| format!("\nrc-node: {notice}")));
            Ok(changes::write(cluster, view, reply).await)
        }
        Some(Err(error)) => Err(CliError::from(error).while_waiting(&format!("task {id}"), "call wait_for_task")),
        None => {
            stop(&mut other, &id).await?;
            cluster.forget(&id);
            Err(given_up())
        }
    }
}

/// An assistant waits only for a while, and not for a task that no device can run.
const fn limits(patience: Duration) -> WaitLimits {
    WaitLimits { timeout: Some(patience), needs_device: true }
}

/// Describes a task's result as text.
fn report(view: &ResultView) -> ToolReply {
    let id = &view.task_id;
    let on = view.device.as_ref().map_or_else(String::new, |device| format!(" on {device}"));
    if !is_end(view.status()) {
        let why = optional_words(view.cause.as_ref(), view.detail.as_ref())
            .map_or_else(String::new, |why| format!(": {why}"));
        let next = "it goes on; wait_for_task waits for it, read_output shows what it has printed, explain_task says \
                    where it is and why, cancel_task stops it";
        return ToolReply::new(format!("task {id} is {}{on}{why}\n{next}", view.status));
    }

    let mut text = format!("task {id} {}{on}", view.status);
    if let Some(error) = &view.error {
        text.push_str(&format!(": {}: {}", error.class, error.message));
    }

    text.push('\n');
    let left = command_output(view);
    if let Some(code) = left.as_ref().and_then(|left| left.return_code) {
        text.push_str(&format!("exit code: {code}\n"));
    }

    if left.is_none()
        && let Some(result) = &view.result
    {
        let rest = "return less, or let a command write a file and name it in `out`";
        text.push_str(&format!("result: {}\n", bounded(result.get().to_owned(), rest)));
    }

    for (name, given, is_binary) in
        [("stdout", &view.stdout, view.stdout_base64.is_some()), ("stderr", &view.stderr, view.stderr_base64.is_some())]
    {
        text.push_str(&stream(view, name, given.as_deref().unwrap_or_default(), is_binary));
    }

    text.push_str(&left_files(view));
    text.extend(remarks(view).iter().map(|remark| format!("{remark}\n")));
    ToolReply { text, is_error: view.status() != Some(Status::Completed) }
}

/// One of the two output streams; empty if nothing was printed.
fn stream(view: &ResultView, name: &str, given: &str, is_binary: bool) -> String {
    if is_binary {
        return format!("{name}: not text; write it to a file and name it in `out`\n");
    }
    if given.is_empty() {
        return String::new();
    }

    let shown = given.floor_char_boundary(BYTES_MAX);
    let mut text = format!("{name}:\n{}", &given[..shown]);
    if !text.ends_with('\n') {
        text.push('\n');
    }

    // A result has only the beginning of long output. All of it can be read, if it was stored.
    let is_cut = view.cut.iter().any(|cut| cut == name);
    if shown < given.len() || is_cut {
        let more = if is_cut { "more".to_owned() } else { format!("{} more bytes", given.len() - shown) };
        let next = format!("read_output with task_id={}, stream={name}, offset={shown}", view.task_id);
        text.push_str(&format!("[{more}: {next}]\n"));
    }
    text
}

/// The files that a command left.
fn left_files(view: &ResultView) -> String {
    let left = view.result.as_ref().map(|result| ResultFiles::decode(result.get())).unwrap_or_default();
    let mut text = String::new();
    for CommandFile { path, blob, bytes, .. } in left.single() {
        let bytes = bytes.unwrap_or(0);
        text.push_str(&format!("file {path}: {bytes} bytes, read_file with blob={blob}\n"));
    }

    text.extend(
        left.links().iter().filter(|link| !link.hard).map(|link| format!("link {} to {}\n", link.path, link.target)),
    );
    text.extend(left.stayed().map(|why| format!("not kept: {why}\n")));
    text.extend(
        left.details.iter().flat_map(|details| &details.left).map(|name| format!("not named in `out`: {name}\n")),
    );
    if let Some(ResultArchive { blob, bytes, .. }) = left.archive {
        text.push_str(&format!("all other files: a tar archive of {bytes} bytes, blob={blob}\n"));
    }

    left.limit.into_iter().for_each(|limit| text.push_str(&format!("not all files were kept: {limit}\n")));
    text
}
