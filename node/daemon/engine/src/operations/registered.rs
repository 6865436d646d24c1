//! Replaces registered task types in requests with runs of their WebAssembly modules. The names are in the catalog, so
//! they mean the same on every device and for every kind of request.

use super::ClusterOperations;
use crate::node::api::NodeApi;
use rc_node_model::api::{BUILT_IN_TYPES, InvalidRequest, TaskRequest, check_type};
use rc_node_model::catalog::{CatalogEntries, ModuleKind, is_system_task};
use rc_node_model::problem::ApiProblem;
use std::sync::Arc;
use tokio::sync::Mutex;
use tokio::time::Instant;

type RegisteredModules = Arc<CatalogEntries<ModuleKind>>;

/// The result of the last lookup, and when it started.
pub(super) type ModuleLookup = Mutex<Option<(Instant, RegisteredModules)>>;

/// Looks up the registered names. Concurrent requests share one lookup, so the members are asked once at a time; a
/// request never gets the result of a lookup that started before it.
async fn modules<N: NodeApi>(cluster: &ClusterOperations<N>) -> Result<RegisteredModules, ApiProblem> {
    let asked = Instant::now();
    let mut last = cluster.0.modules.lock().await;
    if let Some((_, modules)) = last.as_ref().filter(|(begun, _)| *begun > asked) {
        return Ok(Arc::clone(modules));
    }
    let begun = Instant::now();
    let modules = Arc::new(cluster.catalog().list::<ModuleKind>().await?);
    *last = Some((begun, Arc::clone(&modules)));
    Ok(modules)
}

/// Replaces requests for registered types. A type that some device offers under the same name takes precedence.
pub(crate) async fn resolve<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    requests: &mut [TaskRequest],
    at: &(dyn Fn(InvalidRequest, usize) -> InvalidRequest + Sync),
) -> Result<(), ApiProblem> {
    let foreign = |request: &TaskRequest| {
        let name = request.task_type();
        !BUILT_IN_TYPES.contains(&name) && !is_system_task(name)
    };
    if !requests.iter().any(foreign) {
        return Ok(());
    }

    let offered = cluster.names().await;
    let unknown = |request: &TaskRequest| foreign(request) && !offered.offers(request.task_type());
    if !requests.iter().any(unknown) {
        return Ok(());
    }

    let modules = modules(cluster).await?;
    for (index, request) in requests.iter_mut().enumerate().filter(|(_, request)| unknown(request)) {
        if let Some(registered) = modules.get(request.task_type()) {
            request.run_module(&registered.metadata).map_err(|error| at(error, index))?;
        } else {
            let offered = offered.types().chain(modules.keys().map(String::as_str));
            check_type(request.task_type(), offered).map_err(|error| at(error, index))?;
        }
    }
    Ok(())
}
