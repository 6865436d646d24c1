//! Submits the task of an *agent*: an `rc-node` that runs as a task on another device, and works on the files that the
//! owner of that device has granted access to.

use super::awaited_command;
use crate::describe::request;
use crate::error::{CliError, ExitKind};
use crate::follow::task::{NoFitReason, end_of, fits_nowhere};
use crate::session::NodeSession;
use rc_node_base::file_details::FileDetails;
use rc_node_client::describe::DevicePath;
use rc_node_model::api::AcceptedView;
use rc_node_model::command::payload::{CommandFile, CommandPayload};
use rc_node_model::conventions::{NOTIFY_LABEL, NOTIFY_OFF};
use rc_node_model::map_job::{AgentRequest, MapJobRequest};
use rc_node_model::routes::{CANCEL, SUBMIT};
use rc_node_model::task::request::TaskRequest;
use rc_node_model::task::request::sandbox::SandboxRequest;
use rc_node_tree::TreeSelection;
use rc_scheduler::Status;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The highest number of retries that a task can have. An agent is started again whenever its device was away.
const RESTARTS_MAX: u32 = 100;

/// The work of an agent.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum AgentWork {
    Map(Box<AgentMap>),
    /// Stores each path as an input for this flag, and prints the list of their [`StoredPath`]s.
    Store(Vec<InputFlag>),
}

/// A `map` of granted files. Its paths are not here, but in the `paths` of the [`AgentRequest`], in this order: `dirs`
/// directories, `files` files, the value of `--to` if `has_to`, and the inputs that are not `stored`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct AgentMap {
    /// The flags, without those paths and without `inputs`.
    pub(crate) args: Value,
    pub(crate) dirs: usize,
    pub(crate) files: usize,
    pub(crate) has_to: bool,
    pub(crate) inputs: Vec<AgentInput>,
    pub(crate) umask: u32,
    pub(crate) job: MapJobRequest,
}

/// An input of all commands.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct AgentInput {
    pub(crate) flag: InputFlag,
    /// Its name for the command.
    pub(crate) name: String,
    /// Its stored copy. Without a copy, the input is the next of the request's `paths`.
    pub(crate) stored: Option<CommandFile>,
}

/// The flags that name inputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum InputFlag {
    In,
    Data,
    Stdin,
}

impl InputFlag {
    pub(crate) fn selection(self) -> TreeSelection {
        if self == Self::In { TreeSelection::default() } else { TreeSelection::Data }
    }

    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::In => "--in",
            Self::Data => "--data",
            Self::Stdin => "--stdin",
        }
    }
}

/// A granted file or directory as a blob, with its mode and date.
pub(crate) type StoredPath = (CommandFile, FileDetails);

/// The task of an agent on `device`. `argv` is not run: it only shows people what the task does.
pub(crate) fn agent_task(device: &str, argv: Vec<String>, paths: Vec<String>, work: &AgentWork) -> TaskRequest {
    let mut payload = CommandPayload::of_argv(argv);
    payload.map.set(AgentRequest { paths, work: serde_json::json!(work) });

    let mut task = awaited_command(&payload);
    task.requirements.only_devices = vec![device.to_owned()];
    task.sandbox = Some(SandboxRequest { allow_filesystem: Some(true), ..SandboxRequest::default() });
    task.retry.max_retries = Some(RESTARTS_MAX);
    // 0 means that any number of attempts may be lost with the device.
    task.retry.crash_limit = Some(0);
    task
}

/// Submits the task of an agent. If its device cannot run the task now, this cancels the task and fails, unless
/// `may_wait`.
pub(crate) async fn submit(
    session: &mut NodeSession,
    task: TaskRequest,
    device: &str,
    may_wait: bool,
) -> Result<AcceptedView, CliError> {
    request::check(task.clone())?;
    let accepted = session.client.call(SUBMIT.call().body(request::encode(task))).await?;
    if may_wait || !fits_nowhere(accepted.status(), accepted.reason.as_deref()) {
        return Ok(accepted);
    }

    let why = NoFitReason::new(accepted.cause.as_ref(), accepted.detail.as_ref()).words;
    let hint = format!("on {device}, run: rc-node allow command,read_files,write_files --path DIRECTORY");
    drop(session.client.call(CANCEL.of(&accepted.task_id)).await);
    Err(CliError::new(ExitKind::ExecOurs, format!("cannot use the files of {device}"), why, hint))
}

/// Has a device store one of its files or directories.
pub(crate) async fn store(
    session: &mut NodeSession,
    path: &DevicePath,
    flag: InputFlag,
) -> Result<StoredPath, CliError> {
    let argv = ["rc-node", "exec", flag.word(), &path.to_string()].map(str::to_owned).into();
    let mut task = agent_task(&path.device, argv, vec![path.path.clone()], &AgentWork::Store(vec![flag]));
    task.labels.insert(NOTIFY_LABEL.to_owned(), NOTIFY_OFF.to_owned());
    let may_wait = false;
    let accepted = submit(session, task, &path.device, may_wait).await?;

    let view = end_of(&mut session.client, &accepted.task_id).await?;
    let output =
        crate::deliver::task_result::command_output(&view).filter(|_| view.status() == Some(Status::Completed));
    // The agent prints a list with one element on its standard output.
    let stored =
        output.and_then(|output| serde_json::from_slice::<Vec<StoredPath>>(&output.into_streams().0).ok()?.pop());
    stored.ok_or_else(|| {
        let why = view.error.map_or(view.status, |error| error.message);
        CliError::new(ExitKind::ExecOurs, format!("cannot read {path}"), why, "")
    })
}
