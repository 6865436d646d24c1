//! Submits the tasks that are ready at the same time with one request, and gets their results with another. No task waits
//! for others to become ready.

use crate::client::{ApiClient, ClientError};
use crate::error::{CliError, ExitKind};
use rc_node_base::boxed;
use rc_node_base::locks::locked;
use rc_node_model::api::{AcceptedView, ResultView};
use rc_node_model::routes::{SUBMIT, SubmitQuery, WAIT, WaitRequest};
use rc_node_outcome::task_end::is_end;
use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::{mpsc, oneshot};

/// A request takes no further task once it has this many bytes.
const REQUEST_BYTES: usize = 1 << 20;

/// A task that the node has accepted.
pub(crate) struct SubmittedTask {
    pub(crate) id: String,
    /// Its result. If none comes, the node has to be asked for it.
    pub(crate) end: oneshot::Receiver<ResultView>,
}

/// A task that the node has not confirmed.
#[derive(Clone)]
pub(crate) struct SubmitFailure {
    pub(crate) error: CliError,
    /// The connection broke, so the task may run all the same.
    pub(crate) may_be_accepted: bool,
}

impl From<ClientError> for SubmitFailure {
    fn from(error: ClientError) -> Self {
        Self { may_be_accepted: matches!(error, ClientError::Broken(_)), error: error.into() }
    }
}

struct ReadyTask {
    body: Vec<u8>,
    answer: oneshot::Sender<Result<SubmittedTask, SubmitFailure>>,
}

#[derive(Default)]
struct SubmitterState {
    /// Locked while a request is under way.
    request: tokio::sync::Mutex<()>,
    /// The accepted tasks whose ids [`TaskSubmitter::submit`] has not returned.
    unclaimed: Mutex<BTreeSet<String>>,
}

impl SubmitterState {
    fn unclaimed(&self) -> MutexGuard<'_, BTreeSet<String>> {
        locked(&self.unclaimed)
    }
}

/// Submits all tasks of a run to the node. Its queue holds no more tasks than there are commands in flight.
pub struct TaskSubmitter {
    ready: mpsc::UnboundedSender<ReadyTask>,
    state: Arc<SubmitterState>,
}

impl TaskSubmitter {
    pub(crate) fn start(mut client: ApiClient) -> Self {
        let (ready, mut queue) = mpsc::unbounded_channel::<ReadyTask>();
        let state = Arc::<SubmitterState>::default();
        let shared = Arc::clone(&state);
        boxed::spawn(async move {
            while let Some(first) = queue.recv().await {
                let _request = shared.request.lock().await;
                let mut bytes = first.body.len();
                let mut group = vec![first];
                while bytes < REQUEST_BYTES
                    && let Ok(next) = queue.try_recv()
                {
                    bytes += next.body.len();
                    group.push(next);
                }
                submit_group(&mut client, group, &shared).await;
            }
        });
        Self { ready, state }
    }

    /// Submits the task with this request.
    pub(crate) async fn submit(&self, body: Vec<u8>) -> Result<SubmittedTask, SubmitFailure> {
        let (answer, answered) = oneshot::channel();
        // Sending and receiving fail only if the background task has panicked.
        drop(self.ready.send(ReadyTask { body, answer }));
        let task = answered.await.map_err(|_| SubmitFailure {
            error: CliError::new(ExitKind::Failed, "cannot submit the task", "", ""),
            may_be_accepted: true,
        })??;

        self.state.unclaimed().remove(&task.id);
        Ok(task)
    }

    /// The tasks that were accepted for calls of [`Self::submit`] that were dropped. Waits for a request under way.
    pub async fn abandoned(&self) -> BTreeSet<String> {
        let _request = self.state.request.lock().await;
        std::mem::take(&mut *self.state.unclaimed())
    }
}

async fn request(client: &mut ApiClient, group: &[ReadyTask]) -> Result<Vec<AcceptedView>, ClientError> {
    // The node answers as soon as one disk has the tasks. If this device fails, so does this program, so waiting for more
    // copies would help nobody.
    let call = SUBMIT.call().query(&SubmitQuery { disks: Some(1), wait: None });
    if let [single] = group {
        return Ok(vec![client.call(call.body(single.body.clone())).await?]);
    }

    let bodies: Vec<_> = group.iter().map(|task| &task.body[..]).collect();
    let body = [&b"["[..], &bodies.join(&b','), b"]"].concat();
    client.request(call.method, &call.uri, Some(body)).await?.json()
}

async fn submit_group(client: &mut ApiClient, group: Vec<ReadyTask>, state: &SubmitterState) {
    let mut parts = vec![group];
    while let Some(mut group) = parts.pop() {
        group.retain(|task| !task.answer.is_closed());
        if group.is_empty() {
            continue;
        }

        match request(client, &group).await {
            Ok(accepted) => {
                let mut ends = HashMap::new();
                for (task, AcceptedView { task_id: id, .. }) in group.into_iter().zip(accepted) {
                    let (sender, end) = oneshot::channel();
                    ends.insert(id.clone(), sender);
                    state.unclaimed().insert(id.clone());
                    drop(task.answer.send(Ok(SubmittedTask { id, end })));
                }
                // A single task needs no shared request. Its sender is dropped, and so its command asks the node itself.
                if ends.len() > 1 {
                    boxed::spawn(pass_on_results(client.another(), ends));
                }
            }
            // The node accepts all tasks or none, and may have a low limit on the length of a request. So each half is
            // tried on its own.
            Err(ClientError::Problem(_)) if group.len() > 1 => {
                let later = group.split_off(group.len() / 2);
                parts.extend([later, group]);
            }
            Err(error) => {
                let failure = SubmitFailure::from(error);
                for task in group {
                    drop(task.answer.send(Err(failure.clone())));
                }
            }
        }
    }
}

/// Passes on each result as soon as it comes. After any problem, the senders are dropped. Each command then asks the node
/// itself, and so learns the reason.
async fn pass_on_results(mut client: ApiClient, mut ends: HashMap<String, oneshot::Sender<ResultView>>) {
    let body = serde_json::to_vec(&WaitRequest { ids: ends.keys().cloned().collect() }).unwrap_or_default();
    drop(client.post_lines(&WAIT.call().uri, body, |line: &[u8]| pass_on_result(line, &mut ends)).await);
}

/// Passes on the result in one line of the response. Returns `false` if the line is not a result.
fn pass_on_result(line: &[u8], ends: &mut HashMap<String, oneshot::Sender<ResultView>>) -> bool {
    let Ok(view) = serde_json::from_slice::<ResultView>(line) else { return false };
    if let Some(end) = ends.remove(&view.task_id)
        && is_end(view.status())
        && view.result.is_some()
    {
        drop(end.send(view));
    }
    true
}
