//! Turns the owner's permissions into task handlers, when the node starts and after each change. Also changes the task
//! types of the owner's workers. Does not store permissions: the command line writes the configuration.

pub(crate) mod command;
mod disk_notes;
pub(crate) mod handler_factory;
mod hardware;
mod known_worker_types;
mod own_files;
pub(crate) mod types;
mod worker_handlers;

use crate::handle::NodeHandle;
use handler_factory::{GrantedHandlers, HandlerFactory};
use rc_node_base::boxed;
use rc_node_config::NodeConfig;
use rc_node_driver::capacity::watch::GrantChange;
use rc_node_handler::TaskPermission;
use rc_node_model::api::InvalidRequest;
use rc_node_model::problem::ApiProblem;
use rc_node_model::reports::DriverError;
use rc_node_model::routes::{DevicePermissions, HandlerOffer};
use rc_node_runner::handlers::worker_protocol::SubtaskApi;
use rc_node_sandbox::SandboxReport;
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock, Weak};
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

/// Withdraws the task types of a worker when it is dropped.
#[derive(Debug)]
pub struct HandlerOfferGuard {
    node: NodeHandle,
    task_types: BTreeSet<String>,
}

impl Drop for HandlerOfferGuard {
    fn drop(&mut self) {
        boxed::spawn(self.node.clone().withdraw_handlers(std::mem::take(&mut self.task_types)));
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

    /// Offers the task types of a worker until the guard is dropped. Its handlers submit subtasks through `subtask_api`,
    /// which is weak because it has a handle, and would keep the node running.
    #[doc(hidden)]
    pub fn offer_handlers(
        &self,
        offer: HandlerOffer,
        subtask_api: Weak<dyn SubtaskApi>,
    ) -> impl Future<Output = Result<HandlerOfferGuard, ApiProblem>> {
        let change = tokio::spawn(self.detached().add_handlers(offer, subtask_api));
        async { change.await.map_err(|_| DriverError::Stopping)? }
    }

    async fn regrant(self, permissions: DevicePermissions) -> Result<(), ApiProblem> {
        if !permissions.allowed_paths.iter().all(|path| path.is_absolute()) {
            return Err(InvalidRequest::new("allowed_paths", "must be absolute").into());
        }
        let (current, factory) = &mut *self.subsystems.permissions.state.lock().await;
        let mut next = current.clone();
        next.set_permissions(permissions);

        let mut withdrawn = &current.allow - &next.allow;
        if current.allowed_paths.iter().any(|path| !next.allowed_paths.contains(path)) {
            withdrawn.extend([TaskPermission::ReadFiles, TaskPermission::WriteFiles].map(|it| it.as_str().to_owned()));
        }

        let built =
            factory.build(next.clone()).await.map_err(|error| InvalidRequest::new("allow", error.to_string()))?;
        self.apply_handlers(built, &next, withdrawn).await?;

        let DevicePermissions { allow, allowed_paths, .. } = next.permissions();
        tracing::info!(?allow, ?allowed_paths, "the owner has changed the permissions");
        *current = next;
        Ok(())
    }

    async fn add_handlers(
        self,
        offer: HandlerOffer,
        subtask_api: Weak<dyn SubtaskApi>,
    ) -> Result<HandlerOfferGuard, ApiProblem> {
        let (config, factory) = &mut *self.subsystems.permissions.state.lock().await;
        let task_types = factory.workers.add(offer, &subtask_api, config)?;

        let built = match build_with_workers(factory, config, &task_types).await {
            Ok(built) => built,
            Err(error) => {
                factory.workers.remove(&task_types);
                return Err(error.into());
            }
        };
        factory.workers.note_offer(&task_types);
        self.apply_handlers(built, config, BTreeSet::new()).await?;

        tracing::info!(?task_types, "a worker offers task types");
        Ok(HandlerOfferGuard { node: self.clone(), task_types })
    }

    /// Gives back the running attempts of these types, and ends their idle processes.
    async fn withdraw_handlers(self, task_types: BTreeSet<String>) {
        let (config, factory) = &mut *self.subsystems.permissions.state.lock().await;
        let versions = factory.workers.remove(&task_types);
        tracing::info!(?task_types, "a worker has stopped");

        match factory.build(config.clone()).await {
            // An error means that the node is stopping.
            Ok(built) => drop(self.apply_handlers(built, config, task_types).await),
            Err(error) => tracing::error!(%error, "cannot withdraw the task types of a worker"),
        }

        for version in versions {
            factory.pool.end_idle_of(&version);
        }
    }

    /// Makes the node use handlers that were built from `config`. Attempts that need a `withdrawn` task type or
    /// permission are given back.
    async fn apply_handlers(
        &self,
        built: GrantedHandlers,
        config: &NodeConfig,
        withdrawn: BTreeSet<String>,
    ) -> Result<(), DriverError> {
        let GrantedHandlers { config: working, registry, offer, download_permit, environments } = built;
        self.subsystems.downloads.set_permit(download_permit);
        self.software().regrant(&working, self.blobs(), environments).await.map_err(|_| DriverError::Stopping)?;

        let (applied, is_applied) = oneshot::channel();
        let change = GrantChange { offer, registry, allowed: config.allow.clone(), withdrawn, applied };
        self.subsystems.permissions.changes.send(Box::new(change)).await.map_err(|_| DriverError::Stopping)?;
        is_applied.await.map_err(|_| DriverError::Stopping)?;

        self.software().signals().task_arrived();
        Ok(())
    }
}

/// Builds all handlers, and checks that the programs of the new `task_types` can run.
async fn build_with_workers(
    factory: &mut HandlerFactory,
    config: &NodeConfig,
    task_types: &BTreeSet<String>,
) -> Result<GrantedHandlers, InvalidRequest> {
    let built = factory.build(config.clone()).await;
    let built = built.map_err(|error| InvalidRequest::new("handlers", error.to_string()))?;

    let Some(sandbox) = factory.working_sandbox() else {
        let message = "cannot run, because this device cannot start programs; see `rc-node logs --node`";
        return Err(InvalidRequest::new("handlers", message));
    };
    factory.workers.check_readable(task_types, sandbox)?;
    Ok(built)
}
