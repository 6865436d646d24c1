//! The questions and commands of a [`DriverHandle`]. Each is one function, whose closure runs in the driver: `query`
//! answers from this device's data, `command` from a reply of the scheduler, which may ask other devices.

use crate::handle::DriverHandle;
use crate::handle::answer::answer;
use crate::handle::pending::{PendingCommand, error_of_reply};
use crate::report::{self, DependencyEnds};
use crate::submit::task_data::sizes_here;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use rc_node_base::clock;
use rc_node_model::explanation::TaskExplanation;
use rc_node_model::reports::{DriverError, HistoryRow, PeerReport, TaskReport};
use rc_node_model::task::data::note_input_sizes;
use rc_scheduler::schedule::is_left_to_others;
use rc_scheduler::{
    BatchFound, BatchId, Bytes, CommandReply, DeviceId, FactRecord, NewTask, PAYLOAD_BYTES_MAX, SchedulerInput,
    SchedulerView, Status, TaskId, UserCommand,
};
use std::collections::BTreeSet;
use std::time::Duration;

/// The name for the last task accepted on this device.
const LAST: &str = "last";
/// Number of tasks whose status is queried at once.
const ASKED_AT_ONCE: usize = 32;
/// Time for the devices of a large cluster to send their readings; a phone's radio may take this long to wake.
const READINGS_TIME: Duration = Duration::from_millis(250);

/// Batches, each with the number of its tasks, and the members that did not answer.
pub type BatchList = (Vec<(BatchId, u32)>, Vec<DeviceId>);

impl DriverHandle {
    /// Gives the scheduler a command, and returns what `read` makes of its reply.
    pub async fn command<T: Send + 'static>(
        &self,
        command: UserCommand,
        read: impl FnOnce(SchedulerView<'_>, CommandReply) -> Result<T, DriverError> + Send + 'static,
    ) -> Result<T, DriverError> {
        self.call(move |driver, to| driver.command(command, to, read)).await
    }

    /// Requests cancellation of a task. Returns its status after that (`Cancelling` until its device has stopped it).
    pub async fn cancel(&self, task: TaskId) -> Result<Status, DriverError> {
        self.command(UserCommand::Cancel(task), read_status).await
    }

    /// Ends a task as cancelled, unless it turns out to run or to have succeeded.
    pub async fn withdraw(&self, task: TaskId) -> Result<Status, DriverError> {
        self.call(move |driver, to| {
            let done = move |view: SchedulerView<'_>, reply| answer(to, read_status(view, reply));
            driver.withdraw(task, PendingCommand::Other(Box::new(done)));
        })
        .await
    }

    /// Whether this device reaches no other member, although others may be running tasks.
    pub async fn hears_nobody(&self) -> bool {
        self.query(|driver| driver.core.view().hears_nobody()).await.unwrap_or(false)
    }

    /// Whether this device leaves a due run of a schedule to the other devices. `tasks` are the tasks of that run.
    pub async fn leaves_run_to_others(&self, tasks: Vec<NewTask>) -> bool {
        self.query(move |driver| is_left_to_others(driver.core.view(), tasks.iter().map(|task| &task.spec)))
            .await
            .unwrap_or(false)
    }

    /// Retries a task that ended without a result. Returns its status after that.
    pub async fn reopen(&self, task: TaskId) -> Result<Status, DriverError> {
        self.command(UserCommand::Reopen(task), read_status).await
    }

    /// Every fact of a task, in causal order.
    pub async fn history(&self, task: TaskId) -> Result<Vec<HistoryRow>, DriverError> {
        self.call(move |driver, to| match driver.core.view().record(task) {
            Some(record) => answer(to, Ok(report::history(record))),
            None => driver.read_record(task, to, |_, found| Ok(report::history(&FactRecord::from_facts(found.facts)))),
        })
        .await
    }

    /// Finds at most 16 ids that start with `prefix`. The word `last` finds the last task accepted on this device.
    pub async fn find(&self, prefix: String) -> Result<Vec<TaskId>, DriverError> {
        self.call(move |driver, to| {
            if prefix == LAST {
                answer(to, Ok(driver.tasks.last_accepted().into_iter().collect()));
            } else if let Some(task) = prefix.parse().ok().filter(|task| driver.core.view().keeps(*task)) {
                answer(to, Ok(vec![task]));
            } else {
                driver.command(UserCommand::Find(prefix), to, |_, reply| match reply {
                    CommandReply::Tasks { tasks, .. } => Ok(tasks.into_iter().map(|found| found.task).collect()),
                    other => Err(error_of_reply(other)),
                });
            }
        })
        .await
    }

    /// Lists the cluster's tasks, newest first, without payloads: those with one of the statuses in `which`, or all if
    /// that is empty. Also returns the members that did not answer.
    pub async fn list(&self, limit: u32, which: Vec<Status>) -> Result<(Vec<TaskReport>, Vec<DeviceId>), DriverError> {
        self.command(UserCommand::List { limit, which }, read_list).await
    }

    /// Lists the cluster's open tasks of one type, without payloads; and the members that did not answer.
    pub async fn open_of(&self, task_type: String) -> Result<(Vec<TaskReport>, Vec<DeviceId>), DriverError> {
        self.command(UserCommand::OpenOf(task_type), read_list).await
    }

    /// The state of a batch's tasks, with the ids of those that have one of the statuses in `which` and of the first
    /// one; and the members that did not answer.
    pub async fn batch(&self, batch: BatchId, which: Vec<Status>) -> Result<(BatchFound, Vec<DeviceId>), DriverError> {
        self.command(UserCommand::Batch { batch, which }, |_, reply| match reply {
            CommandReply::Batch { found, silent } => Ok((found, silent)),
            other => Err(error_of_reply(other)),
        })
        .await
    }

    /// The cluster's batches, newest first, each with the number of its tasks; and the members that did not answer.
    pub async fn batches(&self, limit: u32) -> Result<BatchList, DriverError> {
        self.command(UserCommand::Batches { limit }, |_, reply| match reply {
            CommandReply::Batches { batches, silent, .. } => Ok((batches, silent)),
            other => Err(error_of_reply(other)),
        })
        .await
    }

    /// Explains the placement of a task.
    ///
    /// # Errors
    /// See [`DriverError`].
    pub async fn explain(&self, task: TaskId) -> Result<TaskExplanation, DriverError> {
        self.call(move |driver, to| {
            let view = driver.core.view();
            match view.record(task).and_then(|record| report::explain(view, task, record, view.live(task))) {
                Some(explanation) => answer(to, Ok(explanation)),
                None => driver.read_record(task, to, |view, found| {
                    let record = FactRecord::from_facts(found.facts);
                    report::explain(view, found.task, &record, found.live).ok_or(DriverError::NotFound)
                }),
            }
        })
        .await
    }

    /// Explains where tasks would go if they were submitted now. Each is planned on its own: it does not occupy slots
    /// for the next.
    ///
    /// # Errors
    /// See [`DriverError`]: [`DriverHandle::submit`] would refuse the tasks as well. Does not check for blobs.
    pub async fn plan(&self, mut tasks: Vec<NewTask>) -> Result<Vec<TaskExplanation>, DriverError> {
        for task in &mut tasks {
            let sizes = sizes_here(self.blobs(), task);
            // An idempotency key covers the whole task, but some parts are only known when it is submitted: the lengths
            // of its blobs, the blob of a long payload, and the ids of tasks submitted with it. So a task with such
            // parts is planned without its key and its payload.
            if task.payload.len() > PAYLOAD_BYTES_MAX || !task.spec.blobs.is_empty() || !task.after_new.is_empty() {
                task.payload = Bytes::default();
                task.spec.idempotency_key = None;
            }
            note_input_sizes(&mut task.spec, &sizes);
        }

        let after: BTreeSet<_> = tasks.iter().flat_map(|task| task.spec.after.iter().copied()).collect();
        let ended = self.dependency_ends(after).await?;

        self.query(move |driver| {
            let view = driver.core.view();
            view.would_accept(&tasks).map_err(DriverError::Refused)?;
            Ok(tasks.iter().map(|task| report::plan(view, task, &ended)).collect())
        })
        .await?
    }

    /// Looks up how these tasks have ended. A task that no device knows gets the status `None`, and one that may still be
    /// open is left out.
    async fn dependency_ends(&self, dependencies: BTreeSet<TaskId>) -> Result<DependencyEnds, DriverError> {
        let lookups = dependencies.into_iter().map(|task| async move {
            match self.task(task).await {
                Ok(report) => Ok(report.status.is_terminal().then_some((task, Some(report.status)))),
                Err(DriverError::NotFound) => Ok(Some((task, None))),
                // The task may exist on a device that does not answer, so the plan waits for it.
                Err(DriverError::Unknown(_)) => Ok(None),
                Err(error) => Err(error),
            }
        });

        let ends: Vec<_> = stream::iter(lookups).buffer_unordered(ASKED_AT_ONCE).try_collect().await?;
        Ok(ends.into_iter().flatten().collect())
    }

    /// The devices that should store the task's record, whether they are online or not.
    pub(crate) async fn replica_set(&self, task: TaskId) -> Result<Vec<DeviceId>, DriverError> {
        self.query(move |driver| driver.core.view().replica_set(task)).await
    }

    /// The members of the cluster, starting with this device.
    pub async fn peers(&self) -> Result<Vec<PeerReport>, DriverError> {
        self.query(|driver| driver.peers()).await
    }

    /// Renews this device's record, after its secrets or replicas have changed.
    pub async fn publish_capacity(&self) -> Result<(), DriverError> {
        self.query(|driver| driver.update_capacity(driver.capacity.current().clone())).await
    }

    /// Whether CPU, memory and other readings of the other devices are current. In a large cluster, they are only
    /// current for a while after [`Self::look`].
    pub async fn has_readings(&self) -> bool {
        self.query(|driver| driver.core.view().has_readings()).await.unwrap_or(false)
    }

    /// Keeps the readings of the other devices current for a while. If they were not, gives the devices time to send
    /// them.
    pub async fn look(&self) {
        let were_current = self.call(|driver, to| {
            answer(to, Ok(driver.core.view().has_readings()));
            driver.feed(SchedulerInput::RefreshReadings);
        });
        if matches!(were_current.await, Ok(false)) {
            tokio::time::sleep(READINGS_TIME).await;
        }
    }
}

fn read_status(_: SchedulerView<'_>, reply: CommandReply) -> Result<Status, DriverError> {
    match reply {
        CommandReply::Status(_, status) => Ok(status),
        CommandReply::Found(found) => Ok(FactRecord::from_facts(found.facts).resolve().status()),
        other => Err(error_of_reply(other)),
    }
}

fn read_list(view: SchedulerView<'_>, reply: CommandReply) -> Result<(Vec<TaskReport>, Vec<DeviceId>), DriverError> {
    let CommandReply::Tasks { tasks, silent, .. } = reply else { return Err(error_of_reply(reply)) };
    let now = clock::now();
    let mut rows: Vec<_> = tasks.into_iter().map(|found| report::found(view, found, now)).collect();
    rows.sort_by_key(report::newest_first);
    Ok((rows, silent))
}
