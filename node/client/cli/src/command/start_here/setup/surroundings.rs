//! Looks at the device and its network for `setup`, and says what the owner should know.

use super::questions::SetupQuestions;
use super::say;
use crate::error::CliError;
use crate::session::{CommandPermission, NodePaths, NodeSession};
use rc_node_model::routes::{CLUSTER, FORGET, NEARBY, PEERS};
use std::time::Duration;

/// The time in which the nodes nearby answer.
const SEARCH_TIME: Duration = Duration::from_millis(1500);

/// Measures the sandbox, with a temporary node if none runs. With `searches`, names the nodes nearby.
pub(super) async fn look(paths: &NodePaths, searches: bool) -> Result<Option<u8>, CliError> {
    let mut node = NodeSession::daemon_or_embedded(paths, CommandPermission::Needed).await?;
    if searches {
        tokio::time::sleep(SEARCH_TIME).await;
        match node.client.call(NEARBY.call()).await.ok().and_then(|mut nearby| nearby.nodes.pop_first()) {
            Some(address) => {
                say(&format!("a cluster is nearby, at {address}; `rc-node invite` there shows the words to join it"))
            }
            None => say("found no cluster nearby, so this device begins one, unless you type the words of another"),
        }
    }
    let level = node.client.call(CLUSTER.call()).await.map(|device| device.sandbox_level);
    node.close();
    Ok(level?)
}

pub(super) fn warn_of_sandbox(level: Option<u8>) {
    if level == Some(0) {
        say(
            "this device has no sandbox: commands can read and change your files, and use the network without permission",
        );
    }
}

/// Offers to forget an offline member that has this device's name, as after a new installation.
pub(super) async fn offer_replacement(node: &mut NodeSession, questions: SetupQuestions) -> Result<(), CliError> {
    let name = node.client.call(CLUSTER.call()).await?.name;
    let peers = node.client.call(PEERS.call()).await?;
    for old in peers.iter().filter(|peer| !peer.me && !peer.answers() && peer.name == name) {
        if !questions
            .confirm(&format!("An offline device is named {name}, too. Does this one replace it for good?"), false)?
        {
            say(&format!("if this device replaces the earlier {name}, run: rc-node peers forget {}", old.id));
        } else if let Err(error) = node.client.call(FORGET.of(&old.id)).await {
            CliError::from(error).print();
        }
    }
    Ok(())
}
