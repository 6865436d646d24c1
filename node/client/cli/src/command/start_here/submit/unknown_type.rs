//! Reports a task whose type no device has. Such a type is usually the name of a program, or its worker has stopped.

use crate::describe::meant_line::instead_of_type;
use crate::error::CliError;
use crate::follow::task::NoFitReason;
use crate::session::NodeSession;
use rc_node_client::follow::NoFitTimer;
use rc_node_model::api::AcceptedView;
use rc_node_model::routes::{NOT_LIVE, PEERS, TASK};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Returns a notice with a hint if the request has a single task, and no device has its type.
pub(super) async fn notice(session: &mut NodeSession, accepted: &[AcceptedView]) -> Option<String> {
    let [view] = accepted else { return None };
    let why = NoFitReason::new(view.cause.as_ref(), view.detail.as_ref());
    let fate = if session.is_embedded() { "the task stays queued" } else { "`rc-node cancel last` cancels the task" };
    if why.has_worker_stopped {
        return Some(format!("{}\nthe task waits for a worker; {fate}", why.words));
    }
    let task_type = why.unknown_type?;

    // The reason describes only the device that comes closest to being suitable, so check all devices. One without a
    // platform has not described itself yet, and may have any type. One that lists the type in `lacks` knows the type,
    // but does not run it.
    for peer in session.client.call(PEERS.call()).await.ok()? {
        if peer.platform.is_none() || peer.task_types.contains(&task_type) || peer.lacks.contains_key(&task_type) {
            return None;
        }
    }

    let for_worker = "a type of your own needs its worker (rc-node help task-types)";
    Some(format!("no device has the task type {task_type}; {fate}; {for_worker}\n{}", instead_of_type(&task_type)))
}

/// Waits silently for a device that has the task's type, because one may be about to connect. Returns `false` after the
/// usual time that a client waits for a suitable device.
pub(super) async fn finds_device(session: &mut NodeSession, id: &str) -> Result<bool, CliError> {
    let mut timer = NoFitTimer::default();
    loop {
        let task = session.client.call_through_restart(TASK.of(id).query(&NOT_LIVE)).await?;
        if timer.verdict(&task).is_some() {
            return Ok(false);
        }
        if NoFitReason::of(&task).is_none_or(|why| why.unknown_type.is_none() && !why.has_worker_stopped) {
            return Ok(true);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
