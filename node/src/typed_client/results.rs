//! Runs a task for each of many inputs: submits them in groups, a limited number ahead of the results.

use super::parent::wait_as_parent;
use super::{CallError, SubmittedTask, TaskBuilder};
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, Stream, StreamExt};
use rc_node_client::client::ApiClient;
use serde::de::DeserializeOwned;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::sync::Mutex;

/// Limit on the tasks whose results the program has not taken: enough to keep a hundred devices busy.
const TASKS_AHEAD_MAX: usize = 1_024;
/// Limit on the tasks of one request, which share their disk syncs.
const GROUP_TASKS_MAX: usize = 128;
/// A group takes no further task once it has this size.
const GROUP_BYTES: usize = 1 << 20;

type Requests<'a> = BoxStream<'a, Result<Vec<u8>, CallError>>;

/// The results of [`TaskBuilder::map`]: one for each input, in the order of the inputs.
///
/// Tasks are submitted only while the stream is polled, about a thousand ahead of the results. Dropping the stream
/// leaves those tasks running. If no device is suitable for the first task, the stream ends after that error.
#[must_use = "nothing is submitted until the results are read"]
#[non_exhaustive]
pub struct ResultStream<'a, O> {
    results: BoxStream<'a, Result<O, CallError>>,
}

impl<'a, O: DeserializeOwned + Send + 'a> ResultStream<'a, O> {
    pub(super) fn new(builder: TaskBuilder, requests: Requests<'a>) -> Self {
        // The lock is fair, so the tasks are awaited in their order, and one connection is enough.
        let connection = Arc::new(Mutex::new(builder.client.connection()));

        let submitter = GroupSubmitter::new(builder, requests);
        let groups = stream::unfold(submitter, |mut submitter| async move {
            let group = submitter.submit_next_group().await?;
            Some((stream::iter(group), submitter))
        });

        let waits = groups.flatten().map(move |task| result_of(task, Arc::clone(&connection)));
        Self { results: waits.buffered(TASKS_AHEAD_MAX).boxed() }
    }

    /// Waits for the next result; `None` after the last one.
    pub async fn next(&mut self) -> Option<Result<O, CallError>> {
        self.results.next().await
    }
}

impl<O> Stream for ResultStream<'_, O> {
    type Item = Result<O, CallError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.results.poll_next_unpin(context)
    }
}

async fn result_of<O: DeserializeOwned>(
    task: Result<SubmittedTask, CallError>,
    connection: Arc<Mutex<ApiClient>>,
) -> Result<O, CallError> {
    let task = task?;
    wait_as_parent(&task, async { task.wait_on(&mut *connection.lock().await).await }).await
}

struct GroupSubmitter<'a> {
    builder: TaskBuilder,
    connection: ApiClient,
    requests: Requests<'a>,
    /// Some device is known to be suitable for the tasks. Until then they are submitted singly, so that a mistyped
    /// requirement does not leave many tasks queued that no device can run.
    has_device: bool,
}

impl<'a> GroupSubmitter<'a> {
    fn new(builder: TaskBuilder, requests: Requests<'a>) -> Self {
        Self { connection: builder.client.connection(), builder, requests: requests.fuse().boxed(), has_device: false }
    }

    /// Returns a task or an error for each input that it has taken; `None` after the last input.
    async fn submit_next_group(&mut self) -> Option<Vec<Result<SubmittedTask, CallError>>> {
        let first = match self.requests.next().await? {
            Ok(request) => request,
            Err(error) => return Some(vec![Err(error)]),
        };
        if !self.has_device {
            return Some(vec![self.submit_first(first).await]);
        }

        // Adds only the inputs that are ready now (`now_or_never`), so that a slow input does not delay those before it.
        let mut bytes = first.len();
        let mut group = vec![first];
        let mut input_error = None;
        while group.len() < GROUP_TASKS_MAX && bytes < GROUP_BYTES && input_error.is_none() {
            match self.requests.next().now_or_never().flatten() {
                Some(Ok(request)) => {
                    bytes += request.len();
                    group.push(request);
                }
                Some(Err(error)) => input_error = Some(error),
                None => break,
            }
        }

        let mut tasks = self.submit_group(group).await;
        tasks.extend(input_error.map(Err));
        Some(tasks)
    }

    async fn submit_first(&mut self, request: Vec<u8>) -> Result<SubmittedTask, CallError> {
        let task = self.builder.submit_request(&mut self.connection, request).await?;

        if let Err(error) = wait_as_parent(&task, task.ensure_device(&mut self.connection)).await {
            // Drops the remaining inputs, so that the results end after this error.
            self.requests = stream::empty().boxed();
            return Err(error);
        }
        self.has_device = true;
        Ok(task)
    }

    async fn submit_group(&mut self, group: Vec<Vec<u8>>) -> Vec<Result<SubmittedTask, CallError>> {
        match self.builder.submit_requests(&mut self.connection, &group).await {
            Ok(tasks) => tasks.into_iter().map(Ok).collect(),
            // The node refuses a whole group for one wrong input, and the others must still run.
            Err(CallError::Refused { .. }) => {
                let mut tasks = Vec::new();
                for request in group {
                    tasks.push(self.builder.submit_request(&mut self.connection, request).await);
                }
                tasks
            }
            Err(error) => group.iter().map(|_| Err(CallError::Connection(error.to_string()))).collect(),
        }
    }
}
