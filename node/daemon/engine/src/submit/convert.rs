//! Converts requests into tasks for the scheduler, with everything that they name looked up in the cluster.

use super::connections::check_connections;
use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use crate::operations::concurrently::each;
use crate::operations::known_devices::KnownDevices;
use crate::operations::registered;
use crate::secrets::operations::require_secrets;
use crate::software::operations::{ChosenLocks, require_software};
use crate::views::check_views;
use crate::volumes::VolumeOperations;
use rc_node_base::blocking::compute;
use rc_node_model::api::{InvalidRequest, TaskRequest};
use rc_node_model::conventions::is_followed;
use rc_node_model::problem::ApiProblem;
use rc_node_model::reports::DriverError;
use rc_node_model::task::metadata::TaskMetadata;
use rc_scheduler::NewTask;
use std::collections::BTreeMap;

/// Converts requests for the scheduler, resolving names of devices, modules and software. `at` adds the task's index to
/// an error.
pub(crate) async fn convert<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    requests: Vec<TaskRequest>,
    at: &(dyn Fn(InvalidRequest, usize) -> InvalidRequest + Sync),
) -> Result<Vec<NewTask>, ApiProblem> {
    convert_part(cluster, (requests, 0), &mut ChosenLocks::default(), at).await
}

/// Like [`convert`], for a part of a batch. `first` is the index of the part's first task in the batch, and `locks` has
/// the software locks that were chosen for earlier parts.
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
    // Only the run of a schedule has approvals for its secrets.
    let approvals = requests.iter().find_map(|request| request.approvals.clone());
    let names_devices = requests.iter().any(|request| request.devices_named().next().is_some());
    let names = if names_devices { cluster.names_now().await } else { KnownDevices::default() };

    // From the size, `compute` decides whether the work is long enough to count as blocking.
    let bytes = requests.iter().map(|request| size_of::<TaskRequest>() + request.payload.get().len()).sum();
    let mut tasks = compute(bytes, || into_tasks(requests, &names, at))?;

    super::hardware::require_access(cluster, &mut tasks).await;
    super::hardware::require_shell(cluster, &mut tasks).await;
    check_dependencies_exist(cluster, &tasks, at).await?;
    VolumeOperations::new(cluster).check_volumes(&tasks, at).await?;
    check_connections(cluster, &tasks, at).await?;
    require_software(cluster, &mut tasks, locks, at).await?;
    check_views(cluster, &mut tasks, at).await?;
    add_programs_version(cluster, &mut tasks);
    // Secrets come last, because an approval covers all that the steps above have added.
    require_secrets(cluster, (&mut tasks[..], first), approvals.as_deref(), at).await?;
    Ok(tasks)
}

fn into_tasks(
    requests: Vec<TaskRequest>,
    names: &KnownDevices,
    at: &(dyn Fn(InvalidRequest, usize) -> InvalidRequest + Sync),
) -> Result<Vec<NewTask>, InvalidRequest> {
    requests
        .into_iter()
        .enumerate()
        .map(|(index, request)| request.into_task(&|text| names.find(text)).map_err(|error| at(error, index)))
        .collect()
}

/// Notes the version of this device's list of programs in a single command whose output the client follows. The device that
/// runs the command needs that list. If it already has this version, it saves the two round trips of asking for it.
fn add_programs_version<N: NodeApi>(cluster: &ClusterOperations<N>, tasks: &mut [NewTask]) {
    // The id of a task with a key must not depend on the programs. Such a task is never marked as followed, so the condition
    // leaves it out.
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
    // Maps each dependency to the index of the first task that names it.
    let mut dependencies = BTreeMap::new();
    for (index, task) in tasks.iter().enumerate() {
        for dependency in &task.spec.after {
            dependencies.entry(*dependency).or_insert(index);
        }
    }

    let lookups = each(dependencies.into_iter(), |(dependency, index)| {
        let cluster = cluster.clone();
        async move {
            // Other errors prove nothing: a device that does not answer may have the task.
            let is_missing = matches!(cluster.node().task(dependency).await, Err(DriverError::NotFound));
            (dependency, index, is_missing)
        }
    });

    for (dependency, index, is_missing) in lookups.await {
        if is_missing {
            return Err(at(InvalidRequest::new("after", format!("there is no task {dependency}")), index));
        }
    }
    Ok(())
}
