//! The tools for services. A service outlives the session, and no tool opens a port.

use super::cluster::ToolContext;
use super::part::bounded;
use super::{ToolReply, arguments, run};
use crate::command::shared::stored::rollout;
use crate::error::CliError;
use rc_node_model::routes::{ADD_SERVICE, REMOVE_SERVICE, SERVICES};
use rmcp::model::JsonObject;
use serde::Deserialize;
use serde_json::json;
use tokio_util::sync::CancellationToken;

/// The arguments of `add_service` that are not about its command.
const OF_SERVICE: [&str; 5] = ["name", "port", "replicas", "ready", "idle"];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ServiceToolArgs {
    name: String,
}

pub(super) async fn list(cluster: &ToolContext) -> Result<ToolReply, CliError> {
    let all = cluster.client().await?.call(SERVICES.call()).await?;
    Ok(ToolReply::new(bounded(json!(all).to_string(), "list_tasks shows the replicas")))
}

pub(super) async fn add(
    cluster: &ToolContext,
    mut given: JsonObject,
    call: &CancellationToken,
) -> Result<ToolReply, CliError> {
    if given.contains_key("here") {
        return Err(CliError::usage("`here` is only for run_command", "the user can run: rc-node serve add --here"));
    }

    let mut request: JsonObject = OF_SERVICE.iter().filter_map(|field| given.remove_entry(*field)).collect();
    let (patience, mut task) = run::command_task(cluster, arguments(given)?).await?;
    task["retry"] = json!({});
    request.insert("task".to_owned(), task);

    let mut client = cluster.client().await?;
    let stored = client.call(ADD_SERVICE.call().body(json!(request).to_string().into())).await?;
    let ready = tokio::time::timeout(patience, rollout::wait(&mut client, &stored, |_| ()));
    Ok(ToolReply::new(match call.run_until_cancelled(ready).await {
        Some(Ok(view)) => rollout::summary(&view?),
        _ => format!("{} is stored and not ready yet; list_services shows its state", stored.name),
    }))
}

pub(super) async fn remove(cluster: &ToolContext, args: ServiceToolArgs) -> Result<ToolReply, CliError> {
    let removed = cluster.client().await?.call(REMOVE_SERVICE.of(&args.name)).await?;
    Ok(ToolReply::new(format!("{} was removed", removed.name)))
}
