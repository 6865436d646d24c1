//! Reads the private variables of a command, which are in a blob because guests can read every payload.

use rc_node_handler::TaskContext;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task::privacy::read_env_blob;
use rc_node_model::task_types::command::CheckedCommand;

/// More than the system passes to a program.
const BYTES_MAX: u64 = 4 << 20;

/// The variables of `env_blob`, without those that `env` sets.
pub(crate) async fn variables(ctx: &TaskContext, payload: &CheckedCommand) -> Result<Vec<(String, String)>, TaskError> {
    let Some(hash) = payload.env_blob else { return Ok(Vec::new()) };
    let unread = |error| TaskError::new(ErrorClass::ResourceExhausted, format!("cannot read `env_blob`: {error}"));

    let path = ctx.blob(hash).await?;
    if tokio::fs::metadata(&path).await.map_err(unread)?.len() > BYTES_MAX {
        return Err(TaskError::invalid(format!("the blob of `env_blob` has more than {BYTES_MAX} bytes")));
    }

    let mut variables = read_env_blob(&tokio::fs::read(&path).await.map_err(unread)?)?;
    variables.retain(|(name, _)| payload.env.iter().all(|(set, _)| set != name));
    Ok(variables)
}
