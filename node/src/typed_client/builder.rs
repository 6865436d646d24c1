//! Collects the options of tasks as the JSON fields of a request. Checks none of them: the node does.

use super::parent::wait_as_parent;
use super::{CallError, Client, ResultStream, SubmittedTask};
use futures_util::{Stream, StreamExt, stream};
use rc_node_client::client::ApiClient;
use rc_node_model::api::{AcceptedView, GB_BYTES};
use rc_node_model::routes::SUBMIT;
use rc_node_model::task::error::ErrorClass;
use rc_scheduler::{BlobHash, Priority};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use std::time::Duration;

const KEY_FIELD: &str = "idempotency_key";

/// The type and the options of tasks. One builder can submit any number of them.
#[derive(Clone, Debug)]
#[must_use]
#[non_exhaustive]
pub struct TaskBuilder {
    pub(super) client: Client,
    fields: Map<String, Value>,
}

#[derive(Serialize)]
struct TypedRequest<'a, I: ?Sized> {
    #[serde(flatten)]
    fields: &'a Map<String, Value>,
    payload: &'a I,
}

impl TaskBuilder {
    pub(super) fn new(client: Client, task_type: &str) -> Self {
        let knows_parent = client.parent.is_some();
        let builder = Self { client, fields: Map::new() }.field("task_type", task_type);
        if knows_parent { builder.with_subtask_priority() } else { builder }
    }

    /// Inside a handler, sets the default priority of subtasks. A request with a key must stay the same request.
    fn with_subtask_priority(self) -> Self {
        let is_fixed = self.fields.contains_key("priority") || self.fields.contains_key(KEY_FIELD);
        match self.client.parent_attempt() {
            Some(parent) if !is_fixed => self.priority(parent.subtask_priority()),
            _ => self,
        }
    }

    /// Sets the priority. The default is [`Priority::Normal`], and for a subtask one step above its parent's.
    pub fn priority(self, priority: Priority) -> Self {
        self.field("priority", priority.word())
    }

    /// Sets a name, which `rc-node ps` shows.
    pub fn name(self, name: &str) -> Self {
        self.field("name", name)
    }

    /// Sets the number of further attempts after a retryable error. The default is 3.
    pub fn retries(self, retries: u32) -> Self {
        self.nested_field("retry", "max_retries", retries)
    }

    /// Sets the error classes that are retried. The default is [the retryable ones](ErrorClass::is_retryable), which do
    /// not include the error of [`TaskError::task`](crate::TaskError::task).
    pub fn retry_on(self, classes: &[ErrorClass]) -> Self {
        let words: Vec<_> = classes.iter().map(|class| class.as_str()).collect();
        self.nested_field("retry", "retry_on", words)
    }

    /// Limits the run time of each attempt. By default there is no limit.
    pub fn timeout(self, timeout: Duration) -> Self {
        self.require("timeout_seconds", timeout.as_secs_f64())
    }

    /// Declares that the task is safe to run twice at once.
    pub fn idempotent(self) -> Self {
        self.field("idempotent", true)
    }

    /// Makes a repeated submit return the existing task. [`map`](Self::map) appends `/` and the index of each input.
    pub fn idempotency_key(self, key: &str) -> Self {
        self.field(KEY_FIELD, key)
    }

    /// Requires a device with at least this many CPU cores.
    pub fn min_cpu_cores(self, cores: u32) -> Self {
        self.require("min_cpu_cores", cores)
    }

    /// Reserves this much of a device's free memory.
    pub fn memory_bytes(self, bytes: u64) -> Self {
        self.require("min_memory_gb", bytes as f64 / GB_BYTES)
    }

    /// Requires a device that has all of these tags.
    pub fn tags(self, tags: &[&str]) -> Self {
        self.require("required_tags", tags)
    }

    /// Runs the task only on these devices, each given by its name or id.
    pub fn only_devices(self, devices: &[&str]) -> Self {
        self.require("only_devices", devices)
    }

    /// Names the blobs that the task reads. They are kept as long as the task, and fetched before it starts.
    pub fn blobs(self, blobs: &[BlobHash]) -> Self {
        self.field("blobs", Vec::from_iter(blobs.iter().map(BlobHash::to_string)))
    }

    /// Sets any requirement by its name in JSON, as in `require("required_platform", "linux")`. `rc-node help
    /// requirements` lists them.
    pub fn require(self, name: &str, value: impl Into<Value>) -> Self {
        self.nested_field("requirements", name, value)
    }

    /// Sets any field of the request by its name in JSON, as in `field("submitter", "alice")`. `rc-node help task-json`
    /// lists them.
    pub fn field(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.fields.insert(name.to_owned(), value.into());
        self
    }

    fn nested_field(mut self, parent: &str, name: &str, value: impl Into<Value>) -> Self {
        let mut object = match self.fields.remove(parent) {
            Some(Value::Object(object)) => object,
            _ => Map::new(),
        };
        object.insert(name.to_owned(), value.into());
        self.field(parent, object)
    }

    /// Submits a task, and returns when two disks have it, or one after 2 seconds. It then runs even if this program
    /// ends, and waits for a suitable device for as long as that takes.
    ///
    /// # Errors
    /// The node has refused the task, or does not answer.
    pub async fn submit<I: Serialize + ?Sized>(&self, input: &I) -> Result<SubmittedTask, CallError> {
        let request = self.request(input)?;
        self.submit_request(&mut self.client.connection(), request).await
    }

    /// Runs a task, and returns its result.
    ///
    /// # Errors
    /// See [`CallError`]. If no device has been suitable for 5 seconds, the task is cancelled.
    pub async fn call<I, O>(&self, input: &I) -> Result<O, CallError>
    where
        I: Serialize + ?Sized,
        O: DeserializeOwned,
    {
        let request = self.clone().with_subtask_priority().request(input)?;
        let _free_slot = self.client.free_parents_slot()?;

        let mut connection = self.client.connection();
        let task = self.submit_request(&mut connection, request).await?;
        wait_as_parent(&task, task.wait_unless_unfit(&mut connection)).await
    }

    /// Runs a task for each input, and yields the results in the order of the inputs.
    ///
    /// The inputs are taken as they are needed, so there may be any number of them.
    pub fn map<'a, I, O>(&self, inputs: impl IntoIterator<Item = I, IntoIter: Send + 'a>) -> ResultStream<'a, O>
    where
        I: Serialize + 'a,
        O: DeserializeOwned + Send + 'a,
    {
        self.map_stream(stream::iter(inputs))
    }

    /// Like [`map`](Self::map), for inputs that arrive over time.
    pub fn map_stream<'a, I, O>(&self, inputs: impl Stream<Item = I> + Send + 'a) -> ResultStream<'a, O>
    where
        I: Serialize + 'a,
        O: DeserializeOwned + Send + 'a,
    {
        let builder = self.clone().with_subtask_priority();
        let requests = inputs.enumerate().map(move |(index, input)| builder.numbered_request(index, &input));
        ResultStream::new(self.clone(), requests.boxed())
    }

    fn request<I: Serialize + ?Sized>(&self, input: &I) -> Result<Vec<u8>, CallError> {
        serde_json::to_vec(&TypedRequest { fields: &self.fields, payload: input }).map_err(CallError::Input)
    }

    /// The request for one of many inputs, each of which needs a key of its own.
    fn numbered_request(&self, index: usize, input: &impl Serialize) -> Result<Vec<u8>, CallError> {
        match self.fields.get(KEY_FIELD).and_then(Value::as_str) {
            Some(key) => self.clone().idempotency_key(&format!("{key}/{index}")).request(input),
            None => self.request(input),
        }
    }

    pub(super) async fn submit_request(
        &self,
        connection: &mut ApiClient,
        request: Vec<u8>,
    ) -> Result<SubmittedTask, CallError> {
        let accepted: AcceptedView = self.send(connection, request).await?;
        Ok(self.submitted(&accepted))
    }

    /// Submits all requests or none.
    pub(super) async fn submit_requests(
        &self,
        connection: &mut ApiClient,
        requests: &[Vec<u8>],
    ) -> Result<Vec<SubmittedTask>, CallError> {
        let list = [&b"["[..], &requests.join(&b','), b"]"].concat();
        let accepted: Vec<AcceptedView> = self.send(connection, list).await?;
        Ok(accepted.iter().map(|view| self.submitted(view)).collect())
    }

    fn submitted(&self, accepted: &AcceptedView) -> SubmittedTask {
        let mut task = self.client.attach(&accepted.task_id);
        task.may_be_shared = self.fields.contains_key(KEY_FIELD);
        task
    }

    /// Sends a submit. If the node goes away before it answers, it may have accepted the tasks. The request is therefore
    /// sent again after the node's restart only if it has a key, which prevents duplicates.
    async fn send<A: DeserializeOwned>(&self, connection: &mut ApiClient, body: Vec<u8>) -> Result<A, CallError> {
        let has_key = self.fields.contains_key(KEY_FIELD);
        loop {
            connection.connect_through_restart().await?;
            match connection.request(SUBMIT.method().clone(), SUBMIT.path(), Some(body.clone())).await {
                // The guard waits for the node to come back. If it does, the loop sends the request again.
                Err(error) if has_key && error.is_node_away() && connection.wait_for_restart().await => {}
                answer => return Ok(answer?.json()?),
            }
        }
    }
}
