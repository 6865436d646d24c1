//! Changes the owner's permissions while the node runs. Does not store them: the command line writes the configuration.

use super::handler_factory::{GrantedHandlers, HandlerFactory};
use crate::driver::{GrantChange, NodeHandle};
use rc_node_config::NodeConfig;
use rc_node_handler::TaskPermission;
use rc_node_model::api::InvalidRequest;
use rc_node_model::problem::ApiProblem;
use rc_node_model::reports::DriverError;
use rc_node_model::routes::DevicePermissions;
use rc_node_sandbox::SandboxReport;
use std::sync::{Arc, OnceLock};
use tokio::sync::{Mutex, mpsc, oneshot};

/// The permissions in effect, and the means to apply others.
pub(crate) struct LivePermissions {
    state: Mutex<(NodeConfig, HandlerFactory)>,
    changes: mpsc::Sender<Box<GrantChange>>,
    sandbox: Arc<OnceLock<SandboxReport>>,
    no_sandbox: SandboxReport,
}

impl std::fmt::Debug for LivePermissions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("LivePermissions")
    }
}

impl LivePermissions {
    pub(crate) fn new(
        mut config: NodeConfig,
        factory: HandlerFactory,
    ) -> (Arc<Self>, mpsc::Receiver<Box<GrantChange>>) {
        // Hooks may hold a handle, which would keep the node running.
        config.hooks = None;
        let (changes, changed) = mpsc::channel(1);
        let sandbox = Arc::clone(&factory.sandbox);
        (
            Arc::new(Self {
                state: Mutex::new((config, factory)),
                changes,
                sandbox,
                no_sandbox: SandboxReport::default(),
            }),
            changed,
        )
    }

    pub(crate) fn sandbox(&self) -> &SandboxReport {
        self.sandbox.get().unwrap_or(&self.no_sandbox)
    }
}

impl NodeHandle {
    /// The permissions in effect.
    #[doc(hidden)]
    pub async fn permissions(&self) -> DevicePermissions {
        self.subsystems.permissions.state.lock().await.0.permissions()
    }

    /// Replaces the permissions. A task of its own does that, so a caller that goes away leaves no half of a change.
    #[doc(hidden)]
    pub fn set_permissions(&self, permissions: DevicePermissions) -> impl Future<Output = Result<(), ApiProblem>> {
        let change = tokio::spawn(self.clone().regrant(permissions));
        async { change.await.map_err(|_| DriverError::Stopping)? }
    }

    async fn regrant(self, permissions: DevicePermissions) -> Result<(), ApiProblem> {
        if !permissions.allowed_paths.iter().all(|path| path.is_absolute()) {
            return Err(InvalidRequest::new("allowed_paths", "must be absolute").into());
        }
        let live = &self.subsystems.permissions;
        let (current, factory) = &mut *live.state.lock().await;
        let mut next = current.clone();
        next.set_permissions(permissions);

        let mut withdrawn = &current.allow - &next.allow;
        if current.allowed_paths.iter().any(|path| !next.allowed_paths.contains(path)) {
            withdrawn.extend([TaskPermission::ReadFiles, TaskPermission::WriteFiles].map(|it| it.as_str().to_owned()));
        }

        let built =
            factory.build(next.clone()).await.map_err(|error| InvalidRequest::new("allow", error.to_string()))?;
        let GrantedHandlers { config, registry, offer, download_permit, environments } = built;
        self.subsystems.downloads.set_permit(download_permit);
        self.software().regrant(&config, self.blobs(), environments).await.map_err(|_| DriverError::Stopping)?;

        let (applied, is_applied) = oneshot::channel();
        let change = GrantChange { offer, registry, allowed: next.allow.clone(), withdrawn, applied };
        live.changes.send(Box::new(change)).await.map_err(|_| DriverError::Stopping)?;
        is_applied.await.map_err(|_| DriverError::Stopping)?;
        self.software().signals().task_arrived();

        let DevicePermissions { allow, allowed_paths, .. } = next.permissions();
        tracing::info!(?allow, ?allowed_paths, "the owner has changed the permissions");
        *current = next;
        Ok(())
    }
}
