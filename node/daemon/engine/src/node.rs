//! Starts and stops a whole node in this process: identity, log, network, executor and scheduler.
//!
//! [`Node::start`] is all a program needs to take part in a cluster; the daemon is one such program. Knows neither HTTP
//! nor the command line.

mod boot;
mod hooks;
mod local_device;
mod migration;
mod multicast;
mod preparer;
mod runners;
mod start;
mod streams;
mod wiring;

use crate::handle::NodeHandle;
pub use crate::operations::ClusterOperations;
pub use crate::start_error::NodeError;
pub use crate::start_error::allowed::check_allowed;
use futures_util::future::BoxFuture;
use rc_node_base::boxed;
use rc_node_config::NodeConfig;
use rc_p2p::Multiaddr;
use rc_scheduler::DeviceId;
use start::AssembledNode;
use std::time::Duration;
use tokio::sync::watch;

/// Longest wait for the first listen address at the start.
const LISTEN_TIME_MAX: Duration = Duration::from_secs(1);

/// A running node. Dropping it and all its handles also stops it, but without waiting until it has stopped.
#[derive(Debug)]
pub struct Node {
    handle: NodeHandle,
    id: DeviceId,
    name: String,
    listening: watch::Receiver<Vec<Multiaddr>>,
}

impl Node {
    /// Starts a node, within a tokio runtime with all its features.
    ///
    /// # Errors
    /// See [`NodeError`]; nothing is left running then.
    // Each crate that awaits an `async fn` compiles its body, which here is the whole node. The box prevents that.
    #[inline(never)]
    pub fn start(config: NodeConfig) -> BoxFuture<'static, Result<Self, NodeError>> {
        Box::pin(Self::assemble_and_spawn(config))
    }

    async fn assemble_and_spawn(mut config: NodeConfig) -> Result<Self, NodeError> {
        let AssembledNode { id, driver, handle, mut listening } = start::assemble(&mut config).await?;
        let hooks = config.hooks.take().map(|hooks| hooks::spawn(hooks, &handle));
        let runners = runners::spawn_runners(&handle, std::mem::take(&mut config.forward));
        boxed::spawn(async move {
            driver.run().await;
            drop((runners, hooks));
        });
        // Only waits to know the addresses; the node also works if its listeners open later.
        let _ = tokio::time::timeout(LISTEN_TIME_MAX, listening.wait_for(|list| !list.is_empty())).await;
        tracing::info!(%id, name = config.name, "started");
        Ok(Self { handle, id, name: config.name, listening })
    }

    /// A handle to the node.
    #[must_use]
    pub fn handle(&self) -> NodeHandle {
        self.handle.clone()
    }

    /// The operations of the API, such as those on schedules. Like a handle, the result keeps the node running.
    #[doc(hidden)]
    #[must_use]
    pub fn operations(&self) -> ClusterOperations<NodeHandle> {
        ClusterOperations::new(self.handle())
    }

    /// The id of this device.
    #[must_use]
    pub const fn id(&self) -> DeviceId {
        self.id
    }

    /// The name with which this device was started; [`NodeHandle::status`] tells the present one.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The addresses on which the node listens now.
    #[must_use]
    pub fn listening(&self) -> Vec<Multiaddr> {
        self.listening.borrow().clone()
    }

    /// Stops the node: accepts no new requests, gives running attempts back, writes everything to disk and disconnects.
    /// Takes up to some seconds.
    pub async fn stop(self) {
        self.handle.shutdown().await;
    }
}
