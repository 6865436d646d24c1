//! Replaces registered task types in requests with runs of their WebAssembly modules. The names are in the catalog, so
//! they mean the same on every device and for every kind of request.

use super::ClusterOperations;
use crate::handle::NodeApi;
use rc_node_model::api::{BUILT_IN_TYPES, InvalidRequest, TaskRequest, check_type};
use rc_node_model::catalog::{CatalogEntries, ModuleKind, is_system_task};
use rc_node_model::problem::ApiProblem;
use std::sync::Arc;
use tokio::sync::Mutex;
use tokio::time::Instant;

type RegisteredModules = Arc<CatalogEntries<ModuleKind>>;

/// The last lookup of the registered modules, if there was one.
pub(crate) type ModuleLookup = Mutex<Option<FinishedLookup>>;

pub(crate) struct FinishedLookup {
    started_at: Instant,
    modules: RegisteredModules,
}

/// Looks up the registered names. Concurrent requests share one lookup, so the members are asked once at a time; a
/// request never gets the result of a lookup that started before it.
async fn modules<N: NodeApi>(cluster: &ClusterOperations<N>) -> Result<RegisteredModules, ApiProblem> {
    let requested_at = Instant::now();
    let mut last = cluster.0.modules.lock().await;
    // Another request may have made a whole lookup while this one waited for the lock.
    if let Some(lookup) = last.as_ref()
        && lookup.started_at > requested_at
    {
        return Ok(Arc::clone(&lookup.modules));
    }

    let started_at = Instant::now();
    let modules = Arc::new(cluster.catalog().list::<ModuleKind>().await?);
    *last = Some(FinishedLookup { started_at, modules: Arc::clone(&modules) });
    Ok(modules)
}

/// Whether the type of a request is neither built in nor a system task.
fn has_custom_type(request: &TaskRequest) -> bool {
    let name = request.task_type();
    !BUILT_IN_TYPES.contains(&name) && !is_system_task(name)
}

/// Replaces requests for registered types. A type that some device offers under the same name takes precedence.
pub(crate) async fn resolve<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    requests: &mut [TaskRequest],
    at: &(dyn Fn(InvalidRequest, usize) -> InvalidRequest + Sync),
) -> Result<(), ApiProblem> {
    if !requests.iter().any(has_custom_type) {
        return Ok(());
    }

    let devices = cluster.names().await;
    let needs_lookup = |request: &TaskRequest| has_custom_type(request) && !devices.offers(request.task_type());
    if !requests.iter().any(needs_lookup) {
        return Ok(());
    }

    let modules = modules(cluster).await?;
    for (index, request) in requests.iter_mut().enumerate().filter(|(_, request)| needs_lookup(request)) {
        if let Some(registered) = modules.get(request.task_type()) {
            request.run_module(&registered.metadata).map_err(|error| at(error, index))?;
        } else {
            let offered = devices.types().chain(modules.keys().map(String::as_str));
            check_type(request.task_type(), offered).map_err(|error| at(error, index))?;
        }
    }
    Ok(())
}
