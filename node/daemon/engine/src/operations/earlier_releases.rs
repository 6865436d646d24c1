//! Makes a request with an idempotency key the same task in every version.
//!
//! The id of such a task is a hash of the task as it is stored, and earlier releases store some requests in another *form*:
//!
//! - The first release (0.1.0+fd43b88) gives a default timeout to a task that has none.
//! - Both releases before 0.2.0 store a flow without barriers. A barrier is a task that does nothing. It stands between
//!   many tasks and the many that wait for them, and replaces their *direct* dependencies.
//! - Releases before 0.7.0 store a command without its *twins*, the inputs that are hard links of one file.
//!
//! An earlier form is used if the cluster already has the task in that form, or has a member that would use it.
//!
//! A later version must store a request with a key as this one does, or add this one's form here.

use super::ClusterOperations;
use super::concurrently::each;
use crate::handle::NodeApi;
use crate::handle::NodeHandle;
use rc_node_driver::submit::stage;
use rc_node_model::api::{TASKS_PER_REQUEST_MAX, TaskLinks, TaskRequest};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::command::secrets::required_secrets;
use rc_node_model::compat;
use rc_node_model::task::request::head::BarrierMarks;
use rc_node_model::task_types::built_in;
use rc_scheduler::{AFTER_MAX, NewTask, TaskId, TimeSpan};
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The timeout that the first release gives a task without one.
const FIRST_TIMEOUT: TimeSpan = TimeSpan::from_secs(300);
/// A flow with more direct dependencies than this is not looked up in its form without barriers. No earlier release can have
/// stored it, because those stall on much smaller flows.
const SEARCHED_DEPENDENCIES_MAX: usize = 2_000_000;
/// Most dependencies of a new flow without barriers: earlier releases take cubic time for them.
const NEW_DEPENDENCIES_MAX: usize = 65_536;
/// Longest payload whose fields are sorted, in bytes. Sorting takes fifty times as much memory as the payload.
const SORTED_BYTES_MAX: usize = 1 << 20;
/// Time limit of the search for existing tasks, so that a device that has just vanished does not hold up a submit.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(2);

/// The earlier releases that members of the cluster run.
#[derive(Clone, Copy, Default)]
pub(crate) struct OldMembers {
    /// Some member runs the first release.
    pub(crate) first_release: bool,
    /// Some member runs a release before 0.2.0.
    without_barriers: bool,
    /// Some member runs a release before 0.7.0.
    without_twins: bool,
}

impl OldMembers {
    pub(crate) async fn of<N: NodeApi>(cluster: &ClusterOperations<N>) -> Self {
        let peers = cluster.node().peers().await.unwrap_or_default();
        let versions = || peers.iter().filter_map(|peer| peer.version.as_deref());
        Self {
            first_release: versions().any(compat::adds_timeout),
            without_barriers: !versions().all(compat::has_barriers),
            without_twins: !versions().all(compat::names_keyed_twins),
        }
    }

    /// Whether a new flow must be submitted in its form without barriers. `tasks` is that form.
    pub(crate) fn need_direct(self, tasks: &[NewTask]) -> bool {
        self.without_barriers && tasks.iter().map(|task| task.after_new.len()).sum::<usize>() <= NEW_DEPENDENCIES_MAX
    }
}

/// Returns a flag for each request: whether it states no timeout.
pub(crate) fn without_timeout(requests: &[TaskRequest]) -> Vec<bool> {
    requests.iter().map(|request| !request.requirements.has_timeout()).collect()
}

/// The tasks as the first release stores them: those that are flagged in `without_timeout` get its default timeout. In a
/// flow, that release also parses each payload and writes it again, which sorts the fields and reformats the numbers.
pub(crate) fn as_first_release(tasks: &[NewTask], without_timeout: &[bool], is_flow: bool) -> Vec<NewTask> {
    let mut converted = Vec::with_capacity(tasks.len());
    for (task, without_timeout) in tasks.iter().zip(without_timeout) {
        let mut task = task.clone();
        if *without_timeout {
            task.spec.timeout = FIRST_TIMEOUT;
        }

        // The approval of a secret covers the bytes of the payload, so these must not change.
        let may_sort = is_flow && required_secrets(&task.spec).next().is_none();
        if may_sort
            && task.payload.len() <= SORTED_BYTES_MAX
            && let Ok(payload) = serde_json::from_slice::<Value>(&task.payload)
        {
            task.payload = payload.to_string().into_bytes().into();
        }
        converted.push(task);
    }
    converted
}

/// Replaces barriers with the direct dependencies that they stand for. Returns `None` if that gives more tasks or
/// dependencies than any earlier release accepted.
pub(crate) fn without_barriers(requests: &[TaskRequest]) -> Option<Vec<TaskRequest>> {
    // For each request, the indexes in `direct` of the tasks that it stands for. An ordinary request stands for itself,
    // and a barrier for all the tasks that it waits for.
    let mut stands_for: Vec<BTreeSet<u32>> = Vec::new();
    let mut direct = Vec::new();
    let mut dependencies = 0;
    for request in requests {
        // The dependencies are `ids` (existing tasks) and `new` (indexes of earlier requests).
        let TaskLinks { ids, new, uses, .. } = &request.links;
        let expand = |index: &u32| stands_for[*index as usize].iter().copied();
        let mut links = TaskLinks { new: new.iter().flat_map(expand).collect(), ..request.links.clone() };

        let waits_for_barrier = new.iter().any(|index| requests[*index as usize].marks.barrier.is_some());
        if waits_for_barrier {
            // Sorts the dependencies and removes duplicates.
            links.new = Vec::from_iter(BTreeSet::from_iter(links.new));
            // `uses` points to the dependencies whose results the payload uses, by their positions in `ids` followed by
            // `new`. The order of `new` has just changed, so each position is looked up again.
            for (position, old_position) in links.uses.iter_mut().zip(uses) {
                let used_request = new.get((*old_position as usize).checked_sub(ids.len())?)?;
                let used_task = expand(used_request).next()?;
                let position_in_new = links.new.binary_search(&used_task).ok()?;
                *position = u32::try_from(ids.len() + position_in_new).ok()?;
            }
        }

        dependencies += links.new.len();
        if links.new.len() > AFTER_MAX || dependencies > SEARCHED_DEPENDENCIES_MAX {
            return None;
        }

        if request.marks.barrier.is_some() {
            stands_for.push(links.new.into_iter().collect());
        } else {
            stands_for.push([u32::try_from(direct.len()).ok()?].into());
            direct.push(TaskRequest { links, marks: BarrierMarks::default(), ..request.clone() });
        }

        if direct.len() > TASKS_PER_REQUEST_MAX {
            return None;
        }
    }
    Some(direct)
}

/// Whether the cluster has each of these tasks.
pub(crate) async fn exist<N: NodeApi>(cluster: &ClusterOperations<N>, mut tasks: Vec<NewTask>) -> Vec<bool> {
    // Staging turns long payloads into blobs and fills in the lengths of blobs, and the ids depend on both. An error is
    // ignored here, because it is reported when the tasks are submitted.
    if let Some(blobs) = cluster.node().blobs() {
        drop(stage(blobs, &mut tasks).await);
    }

    let mut ids = Vec::new();
    for task in tasks {
        ids.push(keyed_id(task, &ids));
    }

    let deadline = Instant::now() + SEARCH_TIME_MAX;
    each(ids.into_iter(), |id| is_found_before(cluster, id, deadline)).await
}

/// The id that a task with a key gets. `earlier_ids` has the ids of the tasks before it in the same request.
fn keyed_id(mut task: NewTask, earlier_ids: &[Option<TaskId>]) -> Option<TaskId> {
    for index in std::mem::take(&mut task.after_new) {
        let dependency = (*earlier_ids.get(index as usize)?)?;
        task.spec.after.push(dependency);
    }
    task.keyed_id().ok()?
}

async fn is_found_before<N: NodeApi>(cluster: &ClusterOperations<N>, id: Option<TaskId>, deadline: Instant) -> bool {
    let Some(id) = id else { return false };
    // After the deadline, a short grace period still finds the tasks that this device has.
    let deadline = deadline.max(Instant::now() + SEARCH_TIME_MAX / 20);
    matches!(timeout_at(deadline, cluster.node().task(id)).await, Ok(Ok(_)))
}

/// A command with a key as releases before 0.7.0 store it. `None` if it has no twins.
fn without_twins(task: &NewTask) -> Option<NewTask> {
    if task.spec.idempotency_key.is_none() || task.spec.task_type != CommandPayload::TASK_TYPE {
        return None;
    }

    let mut payload = CommandPayload::decode(&task.payload);
    if payload.details().twins.is_empty() {
        return None;
    }
    payload.remove_twins();
    Some(NewTask { payload: payload.encode().get().as_bytes().to_vec().into(), ..task.clone() })
}

/// Whether a task with twins has to take its form without them.
async fn needs_old_form<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    task: &NewTask,
    old_form: &NewTask,
    without_timeout: bool,
) -> bool {
    let is_stored = async |form: &NewTask| {
        let is_flow = false;
        let mut forms = as_first_release(std::slice::from_ref(form), &[without_timeout], is_flow);
        forms.push(form.clone());
        exist(cluster, forms).await.contains(&true)
    };
    if OldMembers::of(cluster).await.without_twins { !is_stored(task).await } else { is_stored(old_form).await }
}

/// Chooses the form of each task that is not part of a batch. `without_timeout` tells for each task whether its request
/// left the timeout to the default.
pub(crate) async fn choose_forms<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    mut tasks: Vec<NewTask>,
    mut without_timeout: Vec<bool>,
) -> Vec<NewTask> {
    // The form only matters for a task with a key.
    for (without_timeout, task) in without_timeout.iter_mut().zip(&tasks) {
        *without_timeout &= task.spec.idempotency_key.is_some();
    }
    for (task, without_timeout) in tasks.iter_mut().zip(&without_timeout) {
        if let Some(old_form) = without_twins(task)
            && needs_old_form(cluster, task, &old_form, *without_timeout).await
        {
            *task = old_form;
        }
    }
    if !without_timeout.contains(&true) {
        return tasks;
    }

    let is_flow = false;
    let old_forms = as_first_release(&tasks, &without_timeout, is_flow);
    let has_old_member = OldMembers::of(cluster).await.first_release;
    let (preferred, alternatives) = if has_old_member { (old_forms, tasks) } else { (tasks, old_forms) };

    // The other form wins only for a task that the cluster already has in that form.
    let found = exist(cluster, alternatives.clone()).await;
    let forms = preferred.into_iter().zip(alternatives).zip(found);
    forms.map(|((preferred, alternative), is_found)| if is_found { alternative } else { preferred }).collect()
}

/// Supports Rust programs that take `side_effects` from `TaskSpec::default()`, where it is `false` up to 0.5.0 and `true` in
/// later versions. The flag is cleared in two cases:
///
/// - A speculative task has a built-in type without side effects. It may then still get a second, speculative attempt.
/// - The cluster already has a task with the same key and the flag cleared. The key then still finds that task.
pub(crate) async fn with_earlier_effects(node: &NodeHandle, mut tasks: Vec<NewTask>) -> Vec<NewTask> {
    for NewTask { spec, .. } in &mut tasks {
        if spec.speculative && built_in(&spec.task_type).is_some_and(|known| !known.side_effects) {
            spec.side_effects = false;
        }
    }
    if !tasks.iter().any(|task| task.spec.side_effects && task.spec.idempotency_key.is_some()) {
        return tasks;
    }

    // A task's id depends on the ids of its dependencies, and so on their forms. A task can therefore be found only after
    // the forms of its dependencies are known, and the search is repeated until it finds nothing new.
    let cluster = ClusterOperations::new(node.clone());
    let mut is_stored = vec![false; tasks.len()];
    loop {
        let stored_before = is_stored.clone();
        // Looks for the tasks as they are now.
        for (is_stored, is_found) in is_stored.iter_mut().zip(exist(&cluster, tasks.clone()).await) {
            *is_stored |= is_found;
        }

        // Looks for the remaining tasks with the flag cleared. Tasks that were found keep their form.
        let mut old_forms = tasks.clone();
        for (task, is_stored) in old_forms.iter_mut().zip(&is_stored) {
            task.spec.side_effects &= *is_stored;
        }
        for (index, is_found) in exist(&cluster, old_forms).await.into_iter().enumerate() {
            if is_found && !is_stored[index] {
                tasks[index].spec.side_effects = false;
                is_stored[index] = true;
            }
        }

        if is_stored == stored_before || !is_stored.contains(&false) {
            return tasks;
        }
    }
}
