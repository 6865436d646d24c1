//! The channel on which the driver answers a request.

use rc_node_model::reports::DriverError;
use tokio::sync::oneshot;

/// The channel for an answer. Dropping it tells the caller that the node is stopping.
pub type ReplySender<T> = oneshot::Sender<Result<T, DriverError>>;

/// Sends an answer. The caller may have stopped waiting, which is no error.
pub fn answer<T>(reply: ReplySender<T>, result: Result<T, DriverError>) {
    drop(reply.send(result));
}
