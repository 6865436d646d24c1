//! Checks the tasks of a new batch or flow, and submits them.

pub(super) mod accept;
mod each_device;
pub(super) mod lines;
pub(super) mod submission;
pub(super) mod unfit;

use super::JobOperations;
use crate::handle::NodeApi;
use crate::submit::SubmitOptions;
use accept::accept_batch;
use rc_node_model::api::{BatchAccepted, BatchHead, BatchRequest, InvalidRequest};
use rc_node_model::problem::ApiProblem;

impl<N: NodeApi> JobOperations<'_, N> {
    /// Submits a batch, as a whole or not at all.
    pub async fn submit_batch(
        &self,
        request: BatchRequest,
        options: &SubmitOptions<'_>,
    ) -> Result<BatchAccepted, ApiProblem> {
        let head = BatchHead::new(request.name, request.description, false)?;
        accept_batch(self.cluster, request.tasks, head, options, &InvalidRequest::of_tasks).await
    }
}
