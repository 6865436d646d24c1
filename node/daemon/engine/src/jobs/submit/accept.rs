//! Accepts the tasks of a batch or flow: in one piece, or as a [large batch](crate::jobs::large) if they are too many.

use super::each_device::spread;
use super::submission::{BatchTaskCounter, PlaceError, answer, is_barrier, place_in, refusal};
use super::unfit::RequirementGroups;
use crate::handle::NodeApi;
use crate::jobs::large::LargeBatchWriter;
use crate::operations::ClusterOperations;
use crate::submit::SubmitOptions;
use crate::submit::TaskSubmitter;
use crate::submit::convert::convert;
use rc_node_base::blocking::compute;
use rc_node_base::clock;
use rc_node_model::api::{BatchAccepted, BatchHead, TASKS_PER_REQUEST_MAX, TaskRequest, new_batch_id};
use rc_node_model::problem::ApiProblem;
use rc_node_model::task::request::links::{DEPENDENCIES_MAX, dependencies};
use rc_node_model::task::trace::TaskTrace;
use rc_scheduler::NewTask;

/// Submits tasks as one batch; there must be at least one.
pub(crate) async fn accept_batch<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    requests: Vec<TaskRequest>,
    head: BatchHead,
    options: &SubmitOptions<'_>,
    of: PlaceError<'_>,
) -> Result<BatchAccepted, ApiProblem> {
    let mut spread = spread(cluster, requests, of).await?;
    let mut requests = std::mem::take(&mut spread.requests);
    let origins = std::mem::take(&mut spread.origins);
    let of = &|error, index: usize| of(error, origins.get(index).copied().unwrap_or(index));
    let mut numbering = BatchTaskCounter::default();
    for (index, request) in requests.iter_mut().enumerate() {
        numbering.add(request, options.key).map_err(|error| of(error, index))?;
        request.followed = options.follows;
    }

    requests[0].set_head(head.clone());
    requests[0].marks.barriers = Some(numbering.barriers).filter(|barriers| *barriers > 0);
    let named = requests.iter().filter(|request| head.flow && request.marks.barrier.is_none());
    let mut names: Vec<_> = named.map(|request| request.name.clone().unwrap_or_default()).collect();
    clock::confirmed().await;
    // The run of a schedule must be the same on every device.
    if !options.is_scheduled {
        TaskSubmitter::new(cluster).hide_inputs(&mut requests, &|tasks| placed(tasks, options)).await?;
    }

    let fits = requests.len() <= TASKS_PER_REQUEST_MAX && dependencies(&requests) <= DEPENDENCIES_MAX;
    let mut accepted = if fits {
        submit_whole(cluster, placed(convert(cluster, requests, of).await?, options), head, options).await?
    } else {
        let mut writer = LargeBatchWriter::new(cluster, head, options, of)?;
        let mut rest = requests.into_iter().peekable();
        while rest.peek().is_some() {
            writer.add(rest.by_ref().take(TASKS_PER_REQUEST_MAX).collect()).await?;
        }
        // Programs expect every id of a batch that has no more tasks than an ordinary one.
        writer.submit(numbering.tasks as usize <= TASKS_PER_REQUEST_MAX).await?
    };

    names.truncate(accepted.task_ids.len());
    (accepted.names, accepted.devices) = (names, spread.devices(&accepted.task_ids));
    Ok(accepted)
}

/// The tasks as a batch of their own.
fn placed(mut tasks: Vec<NewTask>, options: &SubmitOptions<'_>) -> Vec<NewTask> {
    let key = options.key;
    let bytes = tasks.iter().map(|task| size_of::<NewTask>() + task.payload.len()).sum();
    let batch = compute(bytes, || new_batch_id(key.map(|key| (key, tasks.as_slice())), clock::now().wall_ms));
    place_in(options.batch.filter(|_| key.is_none()).unwrap_or(batch), &mut tasks);
    tasks
}

/// Submits tasks that have their places, all at once.
async fn submit_whole<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    mut tasks: Vec<NewTask>,
    head: BatchHead,
    options: &SubmitOptions<'_>,
) -> Result<BatchAccepted, ApiProblem> {
    cluster.node().trace(&mut tasks, options.trace);
    let trace = tasks.first().and_then(|task| TaskTrace::from_spec(&task.spec));
    let batch = tasks.first().and_then(|task| Some(task.spec.batch?.batch)).unwrap_or_default();
    let is_users: Vec<_> = tasks.iter().map(|task| !is_barrier(task)).collect();
    let mut kinds = RequirementGroups::default();
    tasks.iter().filter(|task| !is_barrier(task)).for_each(|task| kinds.add(task));

    let accepted = if options.is_scheduled {
        cluster.node().submit(tasks, options.disks).await
    } else {
        cluster.submit_once(tasks, options.disks, options.waits.then_some(batch)).await
    };
    let mut accepted = accepted.map_err(refusal)?;
    accepted.tasks = accepted.tasks.into_iter().zip(is_users).filter_map(|(id, is)| is.then_some(id)).collect();
    Ok(answer(cluster, batch, head, accepted, &kinds, trace).await)
}
