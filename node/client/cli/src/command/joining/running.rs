//! Lets a node that runs alone join another cluster: asks about all that this could cost.

use crate::command::catalog;
use crate::dialog::StderrDialog;
use crate::error::{CliError, ExitKind};
use crate::session::{NodePaths, NodeSession};
use rc_node_client::UserDialog;
use rc_node_device::identity::JoinError;
use rc_node_model::catalog::{ModuleKind, TemplateKind};
use rc_node_model::routes::{CLUSTER, NEARBY, PEERS, SCHEDULES, SECRETS, SERVICES, VOLUMES};
use std::time::{Duration, Instant};
use tokio::time::sleep;

const MEET_TIME_MAX: Duration = Duration::from_secs(30);
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Returns the node if it may join; `None` if its version cannot while it runs.
pub(super) async fn ready_to_join(mut node: NodeSession, is_forced: bool) -> Result<Option<NodeSession>, CliError> {
    let Some(nearby) = node.call_if_known(NEARBY.call()).await? else { return Ok(None) };
    let status = node.client.call(CLUSTER.call()).await?;
    if !nearby.alone {
        return Err(super::refused(JoinError::AlreadyMember { members: status.members }));
    }

    let mut costs = Vec::new();
    if status.running > 0 {
        costs.push(format!("running tasks are stopped and start again ({})", status.running));
    }
    let named = stored_names(&mut node).await?;
    if !named.is_empty() {
        costs.push(format!(
            "these become part of the other cluster, where only one of two with the same name stays: {}",
            named.join(", ")
        ));
    }

    let why = costs.join("; ");
    if why.is_empty() || is_forced || StderrDialog.confirm(&format!("{why}\nJoin anyway?")) == Some(true) {
        return Ok(Some(node));
    }
    Err(CliError::new(
        ExitKind::Failed,
        "this device has not joined, because its node is in use",
        why,
        "to join anyway, add --force",
    ))
}

async fn stored_names(node: &mut NodeSession) -> Result<Vec<String>, CliError> {
    let mut all = Vec::new();
    all.extend(node.client.call(SCHEDULES.call()).await?.iter().map(|it| format!("schedule {}", it.name)));
    all.extend(node.client.call(SERVICES.call()).await?.iter().map(|it| format!("service {}", it.name)));
    all.extend(node.client.call(VOLUMES.call()).await?.iter().map(|it| format!("volume {}", it.name)));
    all.extend(node.client.call(SECRETS.call()).await?.iter().map(|it| format!("secret {}", it.name)));
    all.extend(catalog::list::<TemplateKind>(node).await?.iter().map(|it| format!("template {}", it.name)));
    all.extend(catalog::list::<ModuleKind>(node).await?.iter().map(|it| format!("task type {}", it.name)));
    Ok(all)
}

/// Waits until another member is online, and returns the names of all that are.
pub(in crate::command) async fn meet_members(place: &NodePaths) -> Result<String, CliError> {
    let mut node = NodeSession::daemon(place).await?;
    let began = Instant::now();
    while began.elapsed() < MEET_TIME_MAX {
        let peers = node.client.call(PEERS.call()).await?;
        let online: Vec<_> =
            peers.iter().filter(|peer| !peer.me && peer.answers()).map(|peer| peer.shown_name()).collect();
        if !online.is_empty() {
            return Ok(online.join(", "));
        }
        sleep(LOOK_EVERY).await;
    }
    let what = "the membership is saved, but no other device of the cluster has answered yet";
    Err(CliError::new(ExitKind::Failed, what, "", "rc-node doctor"))
}
