//! The requests that a [`Handle`](super::Handle) sends to the driver, each with the channel for its answer.

use super::explanation::DependencyEnds;
use super::handle::{Accepted, BatchList, DriverError, HistoryRow, NodeStatus, PeerReport, TaskReport};
use super::schedules::Schedules;
use super::waiters::{Ended, Waiter};
use crate::model::explanation::Explanation;
use crate::observe::metrics::MetricsReport;
use crate::observe::reports::Leaving;
use crate::observe::stats::EndedPart;
use rc_scheduler::{BatchFound, BatchId, DeviceId, EndedAsk, Epoch, NewTask, Status, TaskId};
use tokio::sync::{mpsc, oneshot};

/// The channel for an answer. Dropping it tells the caller that the node is stopping.
pub(super) type Answer<T> = oneshot::Sender<Result<T, DriverError>>;

/// A request; the method of the same name explains it.
#[derive(Debug)]
pub(super) enum Request {
    Submit {
        tasks: Vec<NewTask>,
        disks: Option<usize>,
        answer: Answer<Accepted>,
    },
    Cancel {
        task: TaskId,
        answer: Answer<Status>,
    },
    Reopen {
        task: TaskId,
        answer: Answer<Status>,
    },
    Task {
        task: TaskId,
        answer: Answer<TaskReport>,
    },
    /// Answered with `NotFound` at once if the task's record is not on this device.
    Wait {
        task: TaskId,
        waiter: Waiter,
    },
    /// Answered with the tasks whose records are not on this device.
    WaitMany {
        tasks: Vec<TaskId>,
        ended: mpsc::Sender<Ended>,
        answer: Answer<Vec<TaskId>>,
    },
    History {
        task: TaskId,
        answer: Answer<Vec<HistoryRow>>,
    },
    Find {
        prefix: String,
        answer: Answer<Vec<TaskId>>,
    },
    List {
        limit: u32,
        which: Vec<Status>,
        answer: Answer<(Vec<TaskReport>, Vec<DeviceId>)>,
    },
    OpenOf {
        task_type: String,
        answer: Answer<(Vec<TaskReport>, Vec<DeviceId>)>,
    },
    Batch {
        batch: BatchId,
        which: Vec<Status>,
        answer: Answer<(BatchFound, Vec<DeviceId>)>,
    },
    Batches {
        limit: u32,
        answer: Answer<BatchList>,
    },
    /// Whether the readings of other devices were current; `look` asks for them.
    Readings {
        look: bool,
        answer: Answer<bool>,
    },
    Peers {
        answer: Answer<Vec<PeerReport>>,
    },
    Schedules {
        task_type: &'static str,
        answer: Answer<Schedules>,
    },
    Explain {
        task: TaskId,
        answer: Answer<Explanation>,
    },
    Plan {
        tasks: Vec<NewTask>,
        ended: DependencyEnds,
        answer: Answer<Vec<Explanation>>,
    },
    Holder {
        task: TaskId,
        epoch: Epoch,
        answer: Answer<Option<DeviceId>>,
    },
    Copies {
        task: TaskId,
        answer: Answer<Vec<DeviceId>>,
    },
    ReplicaSet {
        task: TaskId,
        answer: Answer<Vec<DeviceId>>,
    },
    Ended {
        ask: EndedAsk,
        answer: Answer<EndedPart>,
    },
    Status {
        answer: Answer<NodeStatus>,
    },
    Metrics {
        answer: Answer<Box<MetricsReport>>,
    },
    /// The alert of this name needs no more sending.
    AlertOver {
        name: String,
        answer: Answer<()>,
    },
    Invite {
        answer: Answer<String>,
    },
    Forget {
        device: DeviceId,
        answer: Answer<()>,
    },
    Leave {
        force: bool,
        answer: Answer<Leaving>,
    },
    Shutdown {
        answer: Answer<()>,
    },
}

/// A request that the scheduler is working on; its answer will be a [`rc_scheduler::Reply`].
#[derive(Debug)]
pub(super) enum Pending {
    Submit(Answer<Accepted>),
    Cancel(Answer<Status>),
    Task(Answer<TaskReport>),
    History(Answer<Vec<HistoryRow>>),
    Explain(Answer<Explanation>),
    Find(Answer<Vec<TaskId>>),
    List(Answer<(Vec<TaskReport>, Vec<DeviceId>)>),
    Batch(Answer<(BatchFound, Vec<DeviceId>)>),
    Batches(Answer<BatchList>),
}

/// Sends an answer. The caller may have stopped waiting, which is no error.
pub(super) fn answer<T>(to: Answer<T>, with: Result<T, DriverError>) {
    drop(to.send(with));
}
