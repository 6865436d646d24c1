//! `attach`: shows a command or a job that runs already, as `exec` or `map` would have, and exits with its code.

use crate::args::AttachArgs;
use crate::deliver::aftermath;
use crate::error::{CliError, ExitKind};
use crate::exec::as_internal_error;
use crate::exec::follow::{WatchedCommand, follow_to_end};
use crate::follow::job;
use crate::follow::logs::{CommandRuns, TaskLogFormat};
use crate::interrupt::InterruptListener;
use crate::session::{NodePaths, NodeSession};
use rc_node_client::deliver::WaitingResults;
use rc_node_client::follow::job_view;
use rc_node_client::resolve::{JobIntent, JobTarget};
use rc_node_map::attach::last_run;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::routes::{HISTORY, NOT_LIVE, TASK};

pub(crate) async fn attach(paths: &NodePaths, args: AttachArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await.map_err(as_internal_error)?;
    let JobTarget { id, job, .. } =
        job::resolve(&mut session, &args.id, JobIntent::Attach).await.map_err(as_internal_error)?;
    let Some(mut job) = job else { return attach_task(paths, session, &id).await };

    let code = if job.job_kind().writes_own_results() {
        let run = last_run(&mut session.client, &id).await.map_err(as_internal_error)?;
        let code =
            crate::map::attach(paths, &mut session, run.batch_id.parse().unwrap_or_default(), run.clone()).await?;
        job.batch_id = run.batch_id;
        code
    } else if let Some(run) =
        WaitingResults::of(paths, &job.batch_id).filter(|it| it.is_per_device && it.is_from_here())
    {
        crate::exec::each::attach(paths, &mut session, &run).await?
    } else {
        let code = job::output::print(&mut session.client, &id, true, TaskLogFormat::Streams).await?;
        aftermath::name_batch_files(&mut session.client, &id, code).await
    };
    if code != 0 && job_view(&mut session.client, &id).await.is_ok_and(|view| view.is_over()) {
        aftermath::dismiss(&mut session.client, &[job.batch_id]).await;
    }
    Ok(code)
}

async fn attach_task(paths: &NodePaths, mut session: NodeSession, id: &str) -> Result<u8, CliError> {
    let task =
        session.client.call(TASK.of(id).query(&NOT_LIVE)).await.map_err(|error| as_internal_error(error.into()))?;
    if task.task_type.as_deref().is_some_and(|task_type| task_type != "command") {
        let hint = format!("rc-node logs -f {}", task.task_id);
        return Err(CliError::new(ExitKind::Usage, "the task is not a command", "it has no exit code", hint));
    }
    if task.payload.as_ref().is_some_and(|json| !CommandPayload::decode(json.get().as_bytes()).terminal.is_unset()) {
        let why = "only the `exec -t` that started it is connected, and its output is not stored";
        return Err(CliError::new(ExitKind::Usage, "the command has a terminal", why, ""));
    }

    crate::follow::hangup::withdraw_limit(&mut session.client, &task.task_id).await;
    let history = session.client.call(HISTORY.of(&task.task_id)).await.unwrap_or_default();
    let watched = WatchedCommand {
        id: &task.task_id,
        own: None,
        asks: true,
        outlasts_terminal: false,
        runs: CommandRuns::of_task(&task, &history),
    };
    let code = follow_to_end(paths, &mut session, &watched, InterruptListener::arm()?, None).await;
    if !matches!(code, Ok(0)) {
        aftermath::dismiss(&mut session.client, &[&task.task_id]).await;
    }
    code.map_err(as_internal_error)
}
