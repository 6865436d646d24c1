//! Lets a node that runs alone join another cluster: asks about all that this could cost.

use crate::catalog;
use crate::dialog::StderrDialog;
use crate::error::{CliError, ExitKind};
use crate::session::{NodePaths, NodeSession};
use rc_node_client::UserDialog;
use rc_node_device::identity::JoinError;
use rc_node_model::api::PeerView;
use rc_node_model::catalog::{ModuleKind, TemplateKind};
use rc_node_model::health::{outdated_words, upgrade_advice};
use rc_node_model::routes::{CLUSTER, NEARBY, PEERS, SCHEDULES, SECRETS, SERVICES, VOLUMES};
use std::time::{Duration, Instant};
use tokio::time::sleep;

const MEET_TIME_MAX: Duration = Duration::from_secs(30);
/// After an outdated member has answered, a newer one still gets this long.
const OUTDATED_TIME_MAX: Duration = Duration::from_secs(3);
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Returns the node if it may join.
pub(super) async fn ready_to_join(mut node: NodeSession, is_forced: bool) -> Result<NodeSession, CliError> {
    let nearby = node.client.call(NEARBY.call()).await?;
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
        return Ok(node);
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

/// Waits until another member is online and has sent its name. Returns the names of all such members.
pub(crate) async fn meet_members(paths: &NodePaths) -> Result<String, CliError> {
    let mut node = NodeSession::daemon(paths).await?;
    let began = Instant::now();
    while began.elapsed() < MEET_TIME_MAX {
        let peers = node.client.call(PEERS.call()).await?;
        let online = online_names(&peers);
        if !online.is_empty() {
            return Ok(online.join(", "));
        }

        if began.elapsed() > OUTDATED_TIME_MAX
            && let Some(outdated) = peers.iter().find(|peer| peer.needs_upgrade)
        {
            let what = "the membership is saved, but this device cannot work with the cluster yet";
            return Err(CliError::new(ExitKind::Failed, what, outdated_words(outdated), upgrade_advice()));
        }
        sleep(LOOK_EVERY).await;
    }
    let what = "the membership is saved, but no other device of the cluster has answered yet";
    Err(CliError::new(ExitKind::Failed, what, "", "rc-node doctor"))
}

/// A new member is online a moment before its record arrives. Until then, its id stands in for its name.
fn online_names(peers: &[PeerView]) -> Vec<&str> {
    peers.iter().filter(|peer| !peer.me && peer.answers() && peer.name != peer.id).map(PeerView::shown_name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(id: &str, name: &str, state: &str) -> PeerView {
        PeerView { id: id.to_owned(), name: name.to_owned(), state: state.to_owned(), ..PeerView::default() }
    }

    #[test]
    fn a_member_is_not_met_before_its_name_is_known() {
        let me = PeerView { me: true, ..peer("1a", "barn", "idle") };
        let mut peers = [me, peer("2b", "2b", "idle"), peer("3c", "cellar", "dead")];
        assert!(online_names(&peers).is_empty());

        peers[1].name = "attic".to_owned();
        assert_eq!(online_names(&peers), ["attic"]);
    }
}
