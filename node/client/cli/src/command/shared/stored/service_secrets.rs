//! Finds the secrets that a command beside a service has to name.

use crate::client::ApiClient;
use crate::error::{CliError, ExitKind};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::routes::{NOT_LIVE, SERVICE, TASK};

pub(crate) async fn secrets_of(client: &mut ApiClient, service: &str) -> Result<Vec<String>, CliError> {
    let view = client.call(SERVICE.of(service)).await?;
    let Some(replica) = view.tasks.first() else {
        let hint = format!("rc-node serve scale {} 1", rc_scheduler::shell_word(&view.name));
        return Err(CliError::new(ExitKind::NoFit, format!("{} has no replica", view.name), "", hint));
    };
    secrets_of_replica(client, &replica.task_id).await
}

pub(crate) async fn secrets_of_replica(client: &mut ApiClient, task: &str) -> Result<Vec<String>, CliError> {
    let replica = client.call(TASK.of(task).query(&NOT_LIVE)).await?;
    let payload = CommandPayload::decode(replica.payload.as_ref().map_or("", |json| json.get()).as_bytes());
    Ok(payload.secrets.read().unwrap_or_default())
}
