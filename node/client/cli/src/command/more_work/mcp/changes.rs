//! Writes the changes of a command with `here` into the folder, if the user allows that.

use super::ToolReply;
use super::cluster::ToolContext;
use crate::error::CliError;
use crate::follow::task::is_end;
use rc_node_base::locks::locked;
use rc_node_client::deliver::{FileSaver, OutputFiles};
use rc_node_client::{ClientPolicy, LocalNode};
use rc_node_model::api::ResultView;
use std::time::SystemTime;

/// Writes the changes once the task has ended, and adds the outcome to the reply.
pub(super) async fn write(cluster: &ToolContext, view: ResultView, mut reply: ToolReply) -> ToolReply {
    if !is_end(view.status()) {
        return reply;
    }
    let Some(began) = locked(&cluster.unwritten).remove(&view.task_id) else { return reply };

    let left = OutputFiles::of(view.result.as_deref());
    reply.text.extend(left.details.iter().flat_map(|details| &details.removed).map(|name| format!("removed {name}\n")));
    reply.text.extend(left.withheld_notices().map(|(_, text)| text + "\n"));
    if !cluster.may_change {
        reply.text += "the local directory is unchanged; the user can allow changes: rc-node mcp --here\n";
    } else if let Err(error) = save(cluster, view, began).await {
        reply.text += &error.in_one_line();
        reply.is_error = true;
    } else {
        reply.text += "the local directory has these changes now\n";
    }
    reply
}

async fn save(cluster: &ToolContext, view: ResultView, began: SystemTime) -> Result<(), CliError> {
    let (dir, _) = cluster.folders.find(".")?;
    let client = cluster.client().await?;
    let node = LocalNode::clone(&cluster.paths);

    // A saver stays on one thread.
    let saved = tokio::task::spawn_blocking(move || {
        let saver = FileSaver::new(&node, ClientPolicy::ASSISTANT, true).awaited_since(began).in_folder(&dir);
        tokio::runtime::Handle::current().block_on(saver.save(client, &view, &dir))?;
        saver.end().map(drop)
    });
    Ok(saved.await.map_err(|error| CliError::file("write", "the changes", &error.into()))??)
}
