//! The steps that every batch takes when it is submitted, whatever its size: options, keys, places, and the answer.

use super::unfit::{RequirementGroups, unfit};
use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use crate::operations::accept::devices_up;
use rc_node_driver::handle::pending::AcceptedTasks;
use rc_node_model::api::{BatchAccepted, BatchHead, DeviceNames, InvalidRequest, TaskRequest};
use rc_node_model::problem::ApiProblem;
use rc_node_model::reports::DriverError;
use rc_node_model::task::request::head::BarrierMarks;
use rc_node_model::task::trace::TaskTrace;
use rc_scheduler::{BatchId, BatchPlace, CommandRefusal, NewTask, Status};

/// Adds the place of a request to an error.
pub(crate) type PlaceError<'a> = &'a (dyn Fn(InvalidRequest, usize) -> InvalidRequest + Sync);

/// Counts the user's tasks and the barriers of a batch, and gives them their idempotency keys.
#[derive(Clone, Copy, Default)]
pub(in crate::jobs) struct BatchTaskCounter {
    pub(in crate::jobs) tasks: u32,
    pub(in crate::jobs) barriers: u32,
}

impl BatchTaskCounter {
    pub(in crate::jobs) fn add(&mut self, request: &mut TaskRequest, key: Option<&str>) -> Result<(), InvalidRequest> {
        let (count, kind) = match &mut request.marks.barrier {
            Some(before) => {
                *before = self.tasks;
                (&mut self.barriers, "barrier-")
            }
            None => (&mut self.tasks, ""),
        };
        *count += 1;
        key.map_or(Ok(()), |key| request.set_key(&format!("{key}/{kind}{}", *count - 1)))
    }
}

pub(in crate::jobs) fn is_barrier(task: &NewTask) -> bool {
    BarrierMarks::of(&task.spec).barrier.is_some()
}

/// Gives the tasks their places in a batch, barriers last.
pub(in crate::jobs) fn place_in(batch: BatchId, tasks: &mut [NewTask]) {
    let of = u32::try_from(tasks.len()).unwrap_or(u32::MAX);
    let (barriers, others): (Vec<_>, Vec<_>) = tasks.iter_mut().partition(|task| is_barrier(task));
    for (index, task) in (0..).zip(others.into_iter().chain(barriers)) {
        task.spec.batch = Some(BatchPlace { batch, index, of });
    }
}

/// The problem for a refused batch. Its tasks differ from those of another batch even where they are the same command.
pub(in crate::jobs) fn refusal(error: DriverError) -> ApiProblem {
    let DriverError::Refused(CommandRefusal::KeyConflict { earlier }) = error else { return error.into() };
    let detail =
        format!("the batch of task {earlier} was submitted with this key, and has other tasks than the request");
    ApiProblem { detail: detail.into(), ..error.into() }.hint("use a new key for a new batch")
}

/// The answer about a batch; `accepted` has the ids of the user's tasks, or of the first ones.
pub(in crate::jobs) async fn answer<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    batch: BatchId,
    head: BatchHead,
    accepted: AcceptedTasks,
    kinds: &RequirementGroups,
    trace: Option<TaskTrace>,
) -> BatchAccepted {
    let first = accepted.tasks.first().copied().unwrap_or_default();
    let trace = trace.unwrap_or_else(|| TaskTrace::of(first, None));
    let known = cluster.names().await;
    BatchAccepted {
        batch_id: batch.to_string(),
        name: head.name,
        total: kinds.tasks(),
        status: Status::Pending.word().to_owned(),
        acks: accepted.least,
        ack_devices: accepted.disks.iter().map(|id| known.name(*id)).collect(),
        devices_up: devices_up(cluster, accepted.least).await,
        devices: Vec::new(),
        task_ids: accepted.tasks.iter().map(ToString::to_string).collect(),
        names: Vec::new(),
        trace_id: trace.id.to_string(),
        traceresponse: trace.response(first).to_string(),
        unfit: unfit(cluster, kinds, &accepted.tasks).await,
    }
}
