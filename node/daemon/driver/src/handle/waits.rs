//! Reports tasks and waits for their ends, on whatever devices their records are.

use crate::handle::DriverHandle;
use crate::handle::request::DriverRequest;
use crate::handle::waiters::TaskWaiter;
use rc_node_base::boxed;
use rc_node_model::reports::{DriverError, TaskReport};
use rc_scheduler::TaskId;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;

/// Pause between two queries about a task whose record is only on other devices.
const ELSEWHERE_PAUSE: Duration = Duration::from_millis(300);
/// Number of such queries at once for one caller.
const ELSEWHERE_MAX: usize = 32;

impl DriverHandle {
    /// Reports a task, on whatever device its record is.
    pub async fn task(&self, task: TaskId) -> Result<TaskReport, DriverError> {
        self.ask(|answer| DriverRequest::Task { task, answer }).await
    }

    /// Waits until the task has ended and reports it. Drop the future to stop waiting.
    pub async fn wait(&self, task: TaskId) -> Result<TaskReport, DriverError> {
        loop {
            let local = self.ask(|answer| DriverRequest::Wait { task, waiter: TaskWaiter::One(answer) }).await;
            if !matches!(local, Err(DriverError::NotFound)) {
                return local;
            }

            // The record is only on other devices, so this device must poll them.
            let report = self.task(task).await?;
            if report.status.is_terminal() {
                return Ok(report);
            }
            tokio::time::sleep(ELSEWHERE_PAUSE).await;
        }
    }

    /// Waits for many tasks at once and reports each one when it has ended. Drop the receiver to stop waiting.
    pub async fn wait_many(
        &self,
        mut tasks: Vec<TaskId>,
    ) -> Result<mpsc::Receiver<(TaskId, Result<TaskReport, DriverError>)>, DriverError> {
        let (sender, receiver) = mpsc::channel(tasks.len().max(1));

        // The driver keeps a waiter for each task whose record is on this device, and returns the other tasks.
        let local_sender = sender.clone();
        let query = self.query(move |driver| {
            let view = driver.core.view();
            // `wait` registers the waiter, or hands it back if the record is not here.
            tasks.retain(|task| driver.requests.wait(*task, TaskWaiter::Many(local_sender.clone()), view).is_some());
            tasks
        });
        let elsewhere = query.await?;

        if !elsewhere.is_empty() {
            let handle = self.clone();
            boxed::spawn(async move { handle.wait_elsewhere(elsewhere, sender).await });
        }
        Ok(receiver)
    }

    /// Waits for tasks whose records are not on this device, a limited number at a time.
    async fn wait_elsewhere(self, tasks: Vec<TaskId>, ended: mpsc::Sender<(TaskId, Result<TaskReport, DriverError>)>) {
        let permits = Arc::new(Semaphore::new(ELSEWHERE_MAX));
        let mut open = tasks;
        while !open.is_empty() && !ended.is_closed() {
            let mut round = JoinSet::new();
            for task in open.drain(..) {
                let handle = self.clone();
                let permits = Arc::clone(&permits);
                round.spawn(async move {
                    let _permit = permits.acquire().await;
                    (task, handle.task(task).await)
                });
            }

            while let Some(Ok((task, report))) = round.join_next().await {
                match report {
                    Ok(report) if !report.status.is_terminal() => open.push(task),
                    // An end or a failed query is the answer for this task. Sending fails only if the caller no longer
                    // waits.
                    report => drop(ended.send((task, report)).await),
                }
            }

            tokio::time::sleep(ELSEWHERE_PAUSE).await;
        }
    }
}
