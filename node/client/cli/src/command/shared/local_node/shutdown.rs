//! Asks a node to stop, and waits for it.

use crate::client::ApiClient;
use crate::error::{CliError, ExitKind};
use rc_node_device::identity::{self, JoinError};
use rc_node_model::routes::SHUTDOWN;
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// A node that stops waits up to 80 s for checkpoints.
const STOP_TIME_MAX: Duration = Duration::from_secs(120);
pub(crate) const LOOK_EVERY: Duration = Duration::from_millis(50);
const SEE_LOG: &str = "rc-node logs --node";

pub(crate) async fn wait_while(what: &str, mut holds: impl AsyncFnMut() -> bool) -> Result<(), CliError> {
    let began = Instant::now();
    while holds().await {
        if began.elapsed() > STOP_TIME_MAX {
            return Err(CliError::new(ExitKind::Failed, what, "", SEE_LOG));
        }
        sleep(LOOK_EVERY).await;
    }
    Ok(())
}

/// Whether a node has yet to close its files.
pub(crate) fn is_in_use(data_dir: &Path) -> bool {
    data_dir.exists() && matches!(identity::may_join(data_dir), Err(JoinError::InUse { .. }))
}

/// Stops the node behind a socket, if there is one.
pub(crate) async fn shut_down(socket: &Path) -> Result<(), CliError> {
    let answers = async || ApiClient::new(socket).connect().await.is_ok();
    if answers().await {
        ApiClient::new(socket).call(SHUTDOWN.call()).await?;
    }
    wait_while("the node does not stop", answers).await
}
