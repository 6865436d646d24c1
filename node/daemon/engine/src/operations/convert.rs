//! Converts requests into tasks for the scheduler, with everything that they name looked up in the cluster.

use super::ClusterOperations;
use super::concurrently::each;
use super::known_devices::KnownDevices;
use super::registered;
use crate::node::api::NodeApi;
use crate::secrets::operations::require_secrets;
use crate::software::operations::{ChosenLocks, require_software};
use rc_node_base::blocking::compute;
use rc_node_model::api::{InvalidRequest, TaskRequest};
use rc_node_model::conventions::is_followed;
use rc_node_model::problem::ApiProblem;
use rc_node_model::reports::DriverError;
use rc_node_model::task_metadata::TaskMetadata;
use rc_scheduler::NewTask;
use std::collections::BTreeMap;

/// Converts requests for the scheduler, resolving names of devices, modules and software. `at` adds the task's place to
/// an error.
pub(crate) async fn convert<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    requests: Vec<TaskRequest>,
    at: &(dyn Fn(InvalidRequest, usize) -> InvalidRequest + Sync),
) -> Result<Vec<NewTask>, ApiProblem> {
    convert_part(cluster, (requests, 0), &mut ChosenLocks::default(), at).await
}

/// The same for a part of a batch, which begins at its task `first` and gets the `locks` that earlier parts got.
pub(crate) async fn convert_part<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    (mut requests, first): (Vec<TaskRequest>, usize),
    locks: &mut ChosenLocks,
    at: &(dyn Fn(InvalidRequest, usize) -> InvalidRequest + Sync),
) -> Result<Vec<NewTask>, ApiProblem> {
    if let Some(index) = requests.iter().position(|request| request.each_device.is_some()) {
        let why = "works in batches and flows only: POST /v1/batches";
        return Err(at(InvalidRequest::new("each_device", why), index).into());
    }

    registered::resolve(cluster, &mut requests, at).await?;
    let approvals = requests.iter().find_map(|request| request.approvals.clone());
    let meaning = requests.first().and_then(|request| request.meaning);
    let named = requests.iter().any(|request| request.devices_named().next().is_some());
    let names = if named { cluster.names_now().await } else { KnownDevices::default() };

    let convert = |(index, request): (usize, TaskRequest)| {
        request.into_task(&|text| names.find(text)).map_err(|error| at(error, index))
    };
    let bytes = requests.iter().map(|request| size_of::<TaskRequest>() + request.payload.get().len()).sum();
    let mut tasks = compute(bytes, || requests.into_iter().enumerate().map(convert).collect::<Result<Vec<_>, _>>())?;

    super::earlier_releases::require_same_meaning(cluster, &mut tasks, meaning).await;
    super::hardware::require_access(cluster, &mut tasks).await;
    super::hardware::require_shell(cluster, &mut tasks).await;
    check_dependencies_exist(cluster, &tasks, at).await?;
    cluster.check_volumes(&tasks, at).await?;
    cluster.check_connections(&tasks, at).await?;
    require_software(cluster, &mut tasks, locks, at).await?;
    name_own_programs(cluster, &mut tasks);
    // Last, because an approval covers all that the steps above have added.
    require_secrets(cluster, (&mut tasks[..], first), approvals.as_deref(), at).await?;
    Ok(tasks)
}

/// Saves a single command two round trips, in which its device would ask whether the programs here have changed.
fn name_own_programs<N: NodeApi>(cluster: &ClusterOperations<N>, tasks: &mut [NewTask]) {
    // A task with a key, whose id must not depend on the programs, is never marked as followed.
    if let ([NewTask { spec, .. }], Some(node)) = (tasks, cluster.node().driver_handle())
        && is_followed(spec)
    {
        spec.extra = TaskMetadata::of(spec).with_programs_version(node.commands().programs.own_version());
    }
}

async fn check_dependencies_exist<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    tasks: &[NewTask],
    at: &(dyn Fn(InvalidRequest, usize) -> InvalidRequest + Sync),
) -> Result<(), InvalidRequest> {
    // Each dependency with the first task that names it.
    let mut after = BTreeMap::new();
    for (index, task) in tasks.iter().enumerate() {
        for earlier in &task.spec.after {
            after.entry(*earlier).or_insert(index);
        }
    }

    let known = each(after.into_iter(), |(earlier, index)| {
        let cluster = cluster.clone();
        // A device that does not answer may have the task.
        async move { (earlier, index, !matches!(cluster.node().task(earlier).await, Err(DriverError::NotFound))) }
    });
    match known.await.into_iter().find(|(.., is_known)| !is_known) {
        Some((earlier, index, _)) => {
            Err(at(InvalidRequest::new("after", format!("there is no task {earlier}")), index))
        }
        None => Ok(()),
    }
}
