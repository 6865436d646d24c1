//! Accepts the tasks of a batch or flow: in one piece, or as a [large batch](crate::jobs::large) if they are too many.

use super::each_device::spread;
use super::submission::{BatchTaskCounter, PlaceError, answer, is_barrier, place_in, refusal};
use super::unfit::RequirementGroups;
use crate::handle::NodeApi;
use crate::jobs::large::LargeBatchWriter;
use crate::operations::ClusterOperations;
use crate::operations::earlier_releases::{OldMembers, as_first_release, exist, without_barriers, without_timeout};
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
    let is_direct = fits && numbering.barriers == 0;
    let mut accepted = match in_earlier_form(cluster, &requests, is_direct, head.flow, options, of).await? {
        Some(tasks) => submit_whole(cluster, tasks, head, options).await?,
        None if fits => {
            submit_whole(cluster, placed(convert(cluster, requests, of).await?, options), head, options).await?
        }
        None => {
            let mut writer = LargeBatchWriter::new(cluster, head, options, of)?;
            let mut rest = requests.into_iter().peekable();
            while rest.peek().is_some() {
                writer.add(rest.by_ref().take(TASKS_PER_REQUEST_MAX).collect()).await?;
            }
            // Programs expect every id of a batch that has no more tasks than an ordinary one.
            writer.submit(numbering.tasks as usize <= TASKS_PER_REQUEST_MAX).await?
        }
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

/// The tasks of a batch with a key, if they must be submitted as an [earlier release](crate::operations::earlier_releases)
/// would. `is_direct`: this version submits them as b447ad51 does.
async fn in_earlier_form<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    requests: &[TaskRequest],
    is_direct: bool,
    is_flow: bool,
    options: &SubmitOptions<'_>,
    of: PlaceError<'_>,
) -> Result<Option<Vec<NewTask>>, ApiProblem> {
    let bytes = size_of_val(requests);
    let Some(direct) = options.key.and_then(|_| compute(bytes, || without_barriers(requests))) else { return Ok(None) };
    let places: Vec<_> = (0..requests.len()).filter(|at| requests[*at].marks.barrier.is_none()).collect();
    let unset = without_timeout(&direct);
    let second = convert(cluster, direct, &|error, index| of(error, places[index])).await?;
    let old = OldMembers::of(cluster).await;
    let first = (!options.is_scheduled).then(|| compute(usize::MAX, || as_first_release(&second, &unset, is_flow)));

    // A new task keeps the digits of its numbers.
    let is_exact = |first: &[NewTask]| first.iter().zip(&second).all(|(a, b)| a.payload.len() == b.payload.len());
    let may_be_direct = is_direct || old.need_direct(&second);
    let prefers_first = may_be_direct && old.first_release && first.as_deref().is_some_and(is_exact);
    let mut forms = vec![placed(second, options)];
    forms.extend(first.map(|first| placed(first, options)));

    let usual = may_be_direct.then(|| forms.remove(usize::from(prefers_first)));
    let found = exist(cluster, forms.iter().map(|form| form[0].clone()).collect()).await;
    Ok(forms.into_iter().zip(found).find_map(|(form, found)| found.then_some(form)).or(usual))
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
    let accepted = match cluster.node().driver_handle() {
        Some(node) => node.submit_as(tasks, options.disks, options.waits.then_some(batch)).await,
        None => cluster.node().submit(tasks, options.disks).await,
    };
    let mut accepted = accepted.map_err(refusal)?;
    accepted.tasks = accepted.tasks.into_iter().zip(is_users).filter_map(|(id, is)| is.then_some(id)).collect();
    Ok(answer(cluster, batch, head, accepted, &kinds, trace).await)
}
