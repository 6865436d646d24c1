//! `ps`: lists the cluster's tasks.

use crate::args::PsArgs;
use crate::catalog::register::notice_mistyped;
use crate::client::{ApiClient, ClientError};
use crate::error::{CliError, ExitKind};
use crate::output::FormatPrinter;
use crate::progress::ProgressReporter;
use crate::screen::{self, RefreshPlan, ScreenRows};
use crate::session::{NodePaths, NodeSession};
use rc_node_model::api::TaskView;
use rc_node_model::routes::{EventsQuery, PEERS, TASKS, TaskListQuery};
use std::time::Duration;

/// Refresh interval for tasks that this device has no record of, and therefore gets no events for.
const LOOK_EVERY: Duration = Duration::from_secs(5);

pub(crate) async fn ps(paths: &NodePaths, args: PsArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    let query = TaskListQuery {
        limit: Some(args.limit),
        status: args.status,
        open_of: None,
        task_type: args.task_type,
        device: args.device,
        priority: args.priority,
        trace: args.trace,
    };

    if args.watch {
        let watched = RefreshPlan { events: EventsQuery::default(), every: LOOK_EVERY, changes: &changes };
        screen::watch(&mut session.client, args.output.output, watched, async |client| list(client, &query).await)
            .await?;
        return Ok(ExitKind::Ok.code());
    }

    let (tasks, note) = list(&mut session.client, &query).await?;
    FormatPrinter::stdout(args.output.output).list(&tasks)?;
    if tasks.is_empty() {
        notice_mistyped(&mut session, query.task_type.as_deref()).await?;
    }

    if let Some(note) = note {
        ProgressReporter::stderr().notice(&note);
    }
    Ok(ExitKind::Ok.code())
}

async fn list(client: &mut ApiClient, query: &TaskListQuery) -> Result<ScreenRows<TaskView>, ClientError> {
    let call = TASKS.call().query(query);
    let answer = client.request(call.method, &call.uri, None).await?;
    let header = |name| answer.headers.get(name).and_then(|value| value.to_str().ok());
    let mut silent = header("rc-silent").map(str::to_owned);
    if let Some(silent) = &mut silent {
        // The header has the id of a device whose name is not plain ASCII.
        for peer in client.call(PEERS.call()).await.unwrap_or_default() {
            *silent = silent.replace(&peer.id, peer.shown_name());
        }
    }
    let silent = silent.map(|silent| format!("offline: {silent}; tasks that only they have stored are not listed"));
    let searched = header("rc-searched").map(|tasks| format!("only the newest {tasks} tasks were searched"));
    let more = header("rc-more").map(|_| "there are more tasks; use --limit to show them".to_owned());
    let notes: Vec<_> = silent.into_iter().chain(searched).chain(more).collect();
    Ok((answer.json()?, Some(notes.join("\n")).filter(|notes| !notes.is_empty())))
}

fn changes(task: &TaskView) -> String {
    let TaskView { status, reason, detail, device, attempt, progress, progress_text, error, .. } = task;
    let error = error.as_ref().map(|error| &error.message);
    format!("{status} {reason:?} {detail:?} {device:?} {attempt:?} {progress:?} {progress_text:?} {error:?}")
}
