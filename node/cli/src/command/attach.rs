//! `attach`: shows a command that runs already as `exec` does, and exits with its code.

use super::exec::{WatchedCommand, ours, see_through};
use crate::args::AttachArgs;
use crate::error::{CliError, ExitKind};
use crate::interrupt::InterruptListener;
use crate::session::{NodePaths, NodeSession};
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::routes::{NOT_LIVE, TASK};

pub(super) async fn attach(place: &NodePaths, args: AttachArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(place).await.map_err(ours)?;
    let task = session.client.call(TASK.of(&args.id).query(&NOT_LIVE)).await.map_err(|error| ours(error.into()))?;
    if task.task_type.as_deref().is_some_and(|task_type| task_type != "command") {
        let hint = format!("rc-node logs -f {}", task.task_id);
        return Err(CliError::new(ExitKind::Usage, "the task is not a command", "it has no exit code", hint));
    }
    if task.payload.as_ref().is_some_and(|json| !CommandPayload::decode(json.get().as_bytes()).terminal.is_unset()) {
        let why = "only the `exec -t` that started it is connected, and its output is not stored";
        return Err(CliError::new(ExitKind::Usage, "the command has a terminal", why, ""));
    }
    let watched = WatchedCommand { id: &task.task_id, own: None, asks: true };
    see_through(place, &mut session, &watched, InterruptListener::arm()?).await.map_err(ours)
}
