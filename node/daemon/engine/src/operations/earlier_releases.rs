//! Makes a request with an idempotency key the same task in every version. A task's id is a hash of the task as it is
//! stored, and earlier releases store some requests in another form: fd43b88 with a default timeout, and both releases
//! without barriers. Such a form is used if the cluster has the task in it, or has a member that would use it.
//!
//! A later version must store a request with a key as this one does, or add this one's form here.

use super::ClusterOperations;
use super::concurrently::each;
use crate::driver::{NodeHandle, stage};
use crate::node::api::NodeApi;
use rc_node_model::api::{TASKS_PER_REQUEST_MAX, TaskLinks, TaskRequest};
use rc_node_model::capabilities::PROJECTS_CAPABILITY;
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::compat::{self, NodeRelease, RunDifference};
use rc_node_model::request::head::BarrierMarks;
use rc_node_model::secrets::required_secrets;
use rc_node_model::task_types::built_in;
use rc_scheduler::{AFTER_MAX, NewTask, Requirements, TaskId, TimeSpan};
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;

/// The timeout that the first release gives a task without one.
const FIRST_TIMEOUT: TimeSpan = TimeSpan::from_secs(300);
/// Most dependencies of a flow that is searched for without barriers; earlier releases stalled long before that.
const SOUGHT_DEPENDENCIES_MAX: usize = 2_000_000;
/// Most dependencies of a new flow without barriers: earlier releases take cubic time for them.
const NEW_DEPENDENCIES_MAX: usize = 65_536;
/// Longest payload whose fields are sorted, bytes: that takes fifty times the memory.
const SORTED_BYTES_MAX: usize = 1 << 20;
/// A device that has just vanished must not hold up a submit for longer.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(2);

/// The earlier releases that members of the cluster run.
#[derive(Clone, Copy, Default)]
pub(crate) struct OldMembers {
    pub(crate) first_release: bool,
    without_barriers: bool,
}

impl OldMembers {
    pub(crate) async fn of<N: NodeApi>(cluster: &ClusterOperations<N>) -> Self {
        let peers = cluster.node().peers().await.unwrap_or_default();
        let versions = || peers.iter().filter_map(|peer| peer.version.as_deref());
        Self {
            first_release: versions().any(compat::adds_timeout),
            without_barriers: !versions().all(compat::has_barriers),
        }
    }

    /// Whether a new flow is submitted as these tasks, which have no barriers.
    pub(crate) fn need_direct(self, tasks: &[NewTask]) -> bool {
        self.without_barriers && tasks.iter().map(|task| task.after_new.len()).sum::<usize>() <= NEW_DEPENDENCIES_MAX
    }
}

/// Keeps commands away from the members that would run them in another way. If that is only possible, they still run
/// those for which no other device may fit. A task with a key changes only if every device that can submit it does the
/// same, which the `meaning` of its schedule may ensure.
pub(super) async fn require_same_meaning<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    tasks: &mut [NewTask],
    meaning: Option<NodeRelease>,
) {
    if tasks.iter().all(|task| task.spec.task_type != CommandPayload::TASK_TYPE) {
        return;
    }
    let devices = cluster.names().await;
    if meaning == Some(NodeRelease::V0_2) || !devices.has_version(compat::is_before_0_3) {
        return;
    }

    let may_change_keyed = meaning.is_some() && !devices.has_version(compat::submits_unguarded_runs);
    for task in tasks {
        let is_keyed = task.spec.idempotency_key.is_some();
        let is_guarded = match compat::difference_before_0_3(&task.spec, &task.payload) {
            None => false,
            Some(RunDifference::Certain) => !is_keyed || may_change_keyed,
            Some(_) => {
                !is_keyed
                    && task.spec.requirements == Requirements::default()
                    && devices.updated_device_allows(&task.spec)
            }
        };
        task.spec.required_permissions.extend(is_guarded.then(|| PROJECTS_CAPABILITY.to_owned()));
    }
}

/// Whether each request leaves its timeout to the default.
pub(crate) fn without_timeout(requests: &[TaskRequest]) -> Vec<bool> {
    requests.iter().map(|request| !request.requirements.has_timeout()).collect()
}

/// The tasks as the first release stores them. It also sorts the fields in the payloads of a flow, and writes their
/// numbers in its own way.
pub(crate) fn as_first_release(tasks: &[NewTask], without_timeout: &[bool], is_flow: bool) -> Vec<NewTask> {
    let first = |(task, without_timeout): (&NewTask, &bool)| {
        let mut task = task.clone();
        if *without_timeout {
            task.spec.timeout = FIRST_TIMEOUT;
        }
        // An approval covers the bytes of a payload.
        let may_sort = is_flow && required_secrets(&task.spec).next().is_none();
        if let Some(Ok(payload)) =
            (may_sort && task.payload.len() <= SORTED_BYTES_MAX).then(|| serde_json::from_slice::<Value>(&task.payload))
        {
            task.payload = payload.to_string().into_bytes().into();
        }
        task
    };
    tasks.iter().zip(without_timeout).map(first).collect()
}

/// The requests with the dependencies that their barriers stand for; `None` if no earlier release took that many.
pub(crate) fn without_barriers(requests: &[TaskRequest]) -> Option<Vec<TaskRequest>> {
    // For each request, the places of the tasks that it stands for now.
    let mut stands_for: Vec<BTreeSet<u32>> = Vec::new();
    let mut direct = Vec::new();
    let mut dependencies = 0;
    for request in requests {
        let TaskLinks { ids, new, uses, .. } = &request.links;
        let earlier = |place: &u32| stands_for[*place as usize].iter().copied();
        let mut links = TaskLinks { new: new.iter().flat_map(earlier).collect(), ..request.links.clone() };
        if new.iter().any(|place| requests[*place as usize].marks.barrier.is_some()) {
            links.new = Vec::from_iter(BTreeSet::from_iter(links.new));
            for (used, before) in links.uses.iter_mut().zip(uses) {
                let task = earlier(new.get((*before as usize).checked_sub(ids.len())?)?).next()?;
                *used = u32::try_from(ids.len() + links.new.binary_search(&task).ok()?).ok()?;
            }
        }

        dependencies += links.new.len();
        if links.new.len() > AFTER_MAX || dependencies > SOUGHT_DEPENDENCIES_MAX {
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
    // An error is reported when the tasks are submitted.
    if let Some(blobs) = cluster.node().blobs() {
        drop(stage(blobs, &mut tasks).await);
    }

    let mut ids: Vec<Option<TaskId>> = Vec::new();
    for mut task in tasks {
        let earlier = task.after_new.drain(..).map(|place| *ids.get(place as usize)?).collect::<Option<Vec<_>>>();
        ids.push(earlier.and_then(|earlier| {
            task.spec.after.extend(earlier);
            task.keyed_id().ok()?
        }));
    }

    let until = tokio::time::Instant::now() + SEARCH_TIME_MAX;
    let search = |id: Option<TaskId>| async move {
        let Some(id) = id else { return false };
        // After the time limit, only the tasks that this device has are found.
        let limit = until.max(tokio::time::Instant::now() + SEARCH_TIME_MAX / 20);
        matches!(tokio::time::timeout_at(limit, cluster.node().task(id)).await, Ok(Ok(_)))
    };
    each(ids.into_iter(), search).await
}

/// Chooses the form of each task that is not part of a batch.
pub(super) async fn chosen<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    tasks: Vec<NewTask>,
    mut unset: Vec<bool>,
) -> Vec<NewTask> {
    unset.iter_mut().zip(&tasks).for_each(|(unset, task)| *unset &= task.spec.idempotency_key.is_some());
    if !unset.contains(&true) {
        return tasks;
    }
    let first = as_first_release(&tasks, &unset, false);
    let (usual, other) = if OldMembers::of(cluster).await.first_release { (first, tasks) } else { (tasks, first) };
    let found = exist(cluster, other.clone()).await;
    usual.into_iter().zip(other).zip(found).map(|((usual, other), found)| if found { other } else { usual }).collect()
}

/// Keeps the tasks of a Rust program working that takes `side_effects` from `TaskSpec::default()`, where it is `false` up
/// to 0.5.0: a harmless built-in type may still be speculative, and a key still finds its task.
pub(crate) async fn with_earlier_effects(node: &NodeHandle, mut tasks: Vec<NewTask>) -> Vec<NewTask> {
    for NewTask { spec, .. } in &mut tasks {
        if spec.speculative && built_in(&spec.task_type).is_some_and(|known| !known.side_effects) {
            spec.side_effects = false;
        }
    }
    if !tasks.iter().any(|task| task.spec.side_effects && task.spec.idempotency_key.is_some()) {
        return tasks;
    }

    // A task's id depends on the forms of its dependencies, so each task that is found may reveal further ones.
    let cluster = ClusterOperations::new(node.clone());
    let mut is_stored = vec![false; tasks.len()];
    loop {
        let stored_before = is_stored.clone();
        for (is_stored, is_found) in is_stored.iter_mut().zip(exist(&cluster, tasks.clone()).await) {
            *is_stored |= is_found;
        }

        let mut earlier = tasks.clone();
        for (task, is_stored) in earlier.iter_mut().zip(&is_stored) {
            task.spec.side_effects &= *is_stored;
        }
        for (index, is_found) in exist(&cluster, earlier).await.into_iter().enumerate() {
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
