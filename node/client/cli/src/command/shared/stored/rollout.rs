//! Waits until a change of a service has taken effect, or has failed.

use crate::client::ApiClient;
use crate::error::{CliError, ExitKind};
use rc_node_model::api::{LogView, ReplicaView, ServiceStatus, ServiceView};
use rc_node_model::routes::{LOGS, LogsQuery, SERVICE};
use rc_node_model::serve::ReplicaPhase;
use rc_scheduler::service::READY_WORDS;
use std::time::{Duration, Instant};

/// The pause between two looks is a tenth of the time so far, within these limits. A failure shows for a second.
const PAUSE_MIN: Duration = Duration::from_millis(25);
const PAUSE_MAX: Duration = Duration::from_millis(400);
/// A replica may lack a device for this long while device records are on their way.
const NO_DEVICE_TIME: Duration = Duration::from_secs(2);
/// A device probes for a second whether a name is free, and may have to try again.
const PUBLISH_TIME_MAX: Duration = Duration::from_secs(8);
const LAST_LINES: usize = 10;
const LAST_BYTES: usize = 4096;

/// The devices of the replicas, for people.
pub(crate) fn devices(view: &ServiceView) -> String {
    let is_staying = |it: &ReplicaView| ReplicaPhase::from_word(&it.state) != Some(ReplicaPhase::Stopping);
    let mut names: Vec<_> = view.tasks.iter().filter(|it| it.revision == view.revision && is_staying(it)).collect();
    names = if names.iter().any(|it| it.device.is_some()) { names } else { view.tasks.iter().collect() };
    Vec::from_iter(names.iter().filter_map(|replica| replica.device.as_deref())).join(", ")
}

/// One line about a service that [`wait`] has returned.
pub(crate) fn summary(view: &ServiceView) -> String {
    let ServiceView { name, ready_replicas, replicas, .. } = view;
    match (view.status, &view.detail) {
        (ServiceStatus::Stopped, _) => format!("{name} is stopped; `rc-node serve scale {name} 1` starts it"),
        (ServiceStatus::Partial, Some(why)) => {
            format!("{name} is ready on {}, with {ready_replicas} of {replicas} replicas: {why}", devices(view))
        }
        (ServiceStatus::Failing, Some(why)) => format!("{name} is ready on {}, but {why}", devices(view)),
        _ => format!("{name} is ready on {}", devices(view)),
    }
}

/// Returns a published service when a device answers for its name, or none can.
pub(crate) async fn until_published(client: &mut ApiClient, mut view: ServiceView) -> Result<ServiceView, CliError> {
    let begun = Instant::now();
    while view.host.is_some() && view.published_by.is_none() && begun.elapsed() < PUBLISH_TIME_MAX {
        // A warning of one device may come before the answer of another one.
        if !view.warnings.is_empty() && begun.elapsed() >= NO_DEVICE_TIME {
            break;
        }
        tokio::time::sleep(PAUSE_MAX / 2).await;
        view = client.call_through_restart(SERVICE.of(&view.name)).await?;
    }
    Ok(view)
}

/// The last line of `serve add`.
pub(crate) fn how_to_connect(view: &ServiceView) -> String {
    let name = rc_scheduler::shell_word(&view.name);
    match (view.port, view.host.as_ref().filter(|_| view.published_by.is_some() || view.warnings.is_empty())) {
        (Some(port), Some(host)) => {
            let port = view.publish_port.unwrap_or(port);
            let address = view.published_address.as_ref().map(|it| format!(", or from an older phone to {it}:{port}"));
            format!("connect to {host}:{port}{}", address.unwrap_or_default())
        }
        (Some(port), None) => format!("to connect to 127.0.0.1:{port}, run: rc-node forward {name}"),
        (None, _) => format!("without --port it takes no connections; for its output, run: rc-node serve logs {name}"),
    }
}

/// Returns the service when the revision of `stored` is ready on the devices that it can have.
pub(crate) async fn wait(
    client: &mut ApiClient,
    stored: &ServiceView,
    mut tell: impl FnMut(&str),
) -> Result<ServiceView, CliError> {
    let name = &stored.name;
    let begun = Instant::now();
    let mut last_task = None;
    let mut steady = (ServiceStatus::Starting, begun);
    loop {
        let view = client.call_through_restart(SERVICE.of(name)).await?;
        let own = || view.tasks.iter().filter(|replica| replica.revision == stored.revision);
        let shown = own().filter(|replica| replica.device.is_none()).find(|replica| replica.detail == view.detail);
        last_task = shown.or(own().next()).map(|replica| replica.task_id.clone()).or(last_task);
        steady = if steady.0 == view.status { steady } else { (view.status, Instant::now()) };

        let has_older = view.tasks.iter().any(|replica| replica.revision < view.revision && replica.device.is_some());
        let ready = own().filter(|replica| READY_WORDS.contains(&replica.state.as_str()));
        let ready = Vec::from_iter(ready.filter_map(|replica| replica.device.as_deref())).join(", ");
        let stays = match (ready.is_empty(), has_older) {
            (false, _) => format!("the new revision runs on {ready}, and is tried again elsewhere"),
            (true, true) => "the earlier revision keeps running".to_owned(),
            (true, false) => "it is tried again, or its earlier revision returns if it has one".to_owned(),
        };

        let hint = format!("{stays}; add the service again to change it, or remove it: rc-node serve rm {name}");
        let why = view.detail.clone().unwrap_or_default();
        // With a range, the load decides how many replicas stay.
        let has_surplus = view.ready_replicas > view.replicas_max.unwrap_or(view.replicas);
        let failure = match view.status {
            _ if view.revision > stored.revision => {
                return Err(CliError::new(ExitKind::Failed, format!("{name} was changed again meanwhile"), "", ""));
            }
            _ if view.revision < stored.revision => (
                view.withdrawn.clone().unwrap_or_else(|| "it failed".to_owned()),
                "the earlier revision starts again".to_owned(),
            ),
            ServiceStatus::Failing if own().any(ReplicaView::has_failed) => (why, hint),
            // It has failed earlier, and runs now.
            ServiceStatus::Failing if !ready.is_empty() && !has_older => return Ok(view),
            ServiceStatus::Ready | ServiceStatus::Stopped if !has_surplus => return Ok(view),
            ServiceStatus::Partial if steady.1.elapsed() >= NO_DEVICE_TIME => return Ok(view),
            ServiceStatus::Waiting if steady.1.elapsed() >= NO_DEVICE_TIME => {
                let task = last_task.unwrap_or_default();
                let subject = if has_older { "the earlier revision keeps running; the update" } else { "it" };
                let hint =
                    format!("{subject} is stored, and starts when a device can run it; see `rc-node explain {task}`");
                return Err(CliError::new(ExitKind::NoFit, format!("no device can run {name} now"), why, hint));
            }
            _ => {
                tell(view.detail.as_deref().unwrap_or("waiting until the replicas are ready"));
                tokio::time::sleep((begun.elapsed() / 10).clamp(PAUSE_MIN, PAUSE_MAX)).await;
                continue;
            }
        };

        let output = last_lines(client, &last_task.unwrap_or_default()).await;
        let why = if output.is_empty() { failure.0 } else { format!("{}; its last output:\n{output}", failure.0) };
        return Err(CliError::new(ExitKind::Failed, format!("{name} did not become ready"), why, failure.1));
    }
}

/// The end of the output of a task; empty if it cannot be read.
async fn last_lines(client: &mut ApiClient, task: &str) -> String {
    let mut bytes = Vec::new();
    let call = LOGS.of(task).query(&LogsQuery { follow: false });
    let read = client.get_lines(&call.uri, |line| {
        bytes.extend(serde_json::from_slice::<LogView>(line).iter().flat_map(LogView::bytes));
        bytes.drain(..bytes.len().saturating_sub(LAST_BYTES));
        true
    });
    drop(read.await);
    let text = String::from_utf8_lossy(&bytes);
    let lines: Vec<_> = text.lines().collect();
    lines[lines.len().saturating_sub(LAST_LINES)..].join("\n")
}
