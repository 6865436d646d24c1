//! Stores the content of private commands as blobs before they become tasks, because guests can read every payload.
//! Only a certified cluster can have guests.

use super::TaskSubmitter;
use super::convert::convert;
use crate::handle::NodeApi;
use crate::operations::keys::is_last_stored;
use rc_node_base::blocking::compute;
use rc_node_model::api::{InvalidRequest, TaskRequest, TaskRequests, parse_tasks};
use rc_node_model::problem::ApiProblem;
use rc_node_model::task::privacy::{PrivateInputs, remove_private_names};
use rc_node_store::blobs::BlobRepository;
use rc_scheduler::{BlobHash, NewTask};
use serde_json::value::{RawValue, to_raw_value};
use std::collections::BTreeMap;

/// Gives converted tasks the form in which they are submitted, for example their positions in a batch.
type FinalForm<'a> = &'a (dyn Fn(Vec<NewTask>) -> Vec<NewTask> + Sync);

impl<N: NodeApi> TaskSubmitter<'_, N> {
    /// Moves the private content of requests into blobs.
    ///
    /// That changes the id of a task with a key. If the cluster already has the task with its content in the payload,
    /// from before the cluster was certified, the content stays there, so that the key finds
    /// that task.
    pub(crate) async fn hide_inputs(
        &self,
        requests: &mut Vec<TaskRequest>,
        form: FinalForm<'_>,
    ) -> Result<(), ApiProblem> {
        let Some(blobs) = self.private_store() else {
            // There are no guests, so the private variables become ordinary ones.
            requests.iter_mut().for_each(remove_private_names);
            return Ok(());
        };

        let bytes = requests.iter().map(|request| request.payload.get().len()).sum();
        let private_inputs: Vec<_> = compute(bytes, || requests.iter().map(PrivateInputs::of).collect());
        let Some(first) = private_inputs.iter().position(Option::is_some) else { return Ok(()) };

        if requests[first].idempotency_key.is_some()
            && let Some(node) = self.cluster.node().driver_handle()
        {
            let mut plain = requests.clone();
            plain.iter_mut().for_each(remove_private_names);
            // An error is ignored here, and so needs no index. It is reported when the requests are submitted.
            if let Ok(tasks) = Box::pin(convert(self.cluster, plain.clone(), &|error, _| error)).await {
                let mut tasks = form(tasks);
                // The first private task decides for all. The tasks before it stay, because its id may depend on theirs.
                tasks.truncate(first + 1);
                if is_last_stored(node, tasks).await.unwrap_or(false) {
                    *requests = plain;
                    return Ok(());
                }
            }
        }

        for (request, inputs) in requests.iter_mut().zip(private_inputs) {
            if let Some(inputs) = inputs {
                store(blobs, &inputs).await?;
                inputs.apply(request);
            }
        }
        Ok(())
    }

    /// Like [`Self::hide_inputs`], for the task of a service or a schedule, which is stored as JSON. An invalid task
    /// stays as it is.
    pub(crate) async fn hide_stored_inputs(&self, task: &mut Box<RawValue>) -> Result<(), ApiProblem> {
        let Some(blobs) = self.private_store() else { return Ok(()) };
        let Ok(TaskRequests::One(request)) = parse_tasks(task.get().as_bytes()) else { return Ok(()) };
        let Some(inputs) = PrivateInputs::of(&request) else { return Ok(()) };

        store(blobs, &inputs).await?;
        *task = with_payload(task, &inputs.payload).map_err(|error| InvalidRequest::new("task", error.to_string()))?;
        Ok(())
    }

    /// The blob store, if the cluster is certified.
    fn private_store(&self) -> Option<&BlobRepository> {
        if self.cluster.node().registrar()?.roles().is_empty() { None } else { self.cluster.node().blobs() }
    }
}

fn with_payload(task: &RawValue, payload: &RawValue) -> serde_json::Result<Box<RawValue>> {
    let mut fields: BTreeMap<String, &RawValue> = serde_json::from_str(task.get())?;
    fields.insert("payload".to_owned(), payload);
    to_raw_value(&fields)
}

async fn store(blobs: &BlobRepository, inputs: &PrivateInputs) -> Result<(), ApiProblem> {
    for content in &inputs.contents {
        // The commands of a job have the same variables, so the blob is often here already. `expect_task` then protects it
        // from eviction, like a new upload, until a task names it.
        let existing = blobs.expect_task(&BlobHash(*blake3::hash(content).as_bytes()));
        if existing.is_none() {
            blobs.put(&content[..], Some(content.len() as u64), u64::MAX).await?;
        }
    }
    Ok(())
}
