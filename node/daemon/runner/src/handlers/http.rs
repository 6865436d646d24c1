//! `http_request`: sends one HTTP or HTTPS request and returns the response.
//!
//! Only public Internet addresses can be reached. Every address, of the first request and of each redirect, is checked
//! before connecting: private ones, this device and the cluster's devices are refused unless the owner allows them.
//! Time, redirects, headers and body are limited. The result is `{status_code, headers, content, url}`. A body that is
//! long or not text is stored as a blob instead: `content` is `null`, and `blob` and `bytes` identify it.

mod address;
mod body;
mod dial;
mod download;
mod exchange;
mod post;

pub use address::{AllowedError, AllowedTarget};
pub use post::HttpPoster;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use serde_json::Value;

use dial::HttpDialler;
use rc_node_base::pairs::written_field;
use rc_node_base::units::show_duration;
use rc_node_handler::{TaskContext, TaskHandler, TaskPermission};
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::http::HttpPayload;

/// Time for the whole request if the payload sets no `timeout`.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(30);

/// Tells whether an address belongs to a device of the cluster.
pub type IsMember = Arc<dyn Fn(IpAddr) -> bool + Send + Sync>;

/// The handler of `http_request`.
pub struct HttpRequest {
    dialler: HttpDialler,
}

impl HttpRequest {
    /// A handler that reaches public addresses and those in `allowed`.
    pub fn new(allowed: Vec<AllowedTarget>, is_member: IsMember) -> Self {
        Self { dialler: HttpDialler::new(allowed, is_member) }
    }

    /// Trusts only the given certificate authorities instead of those that browsers trust.
    #[must_use]
    pub fn with_roots(mut self, roots: rustls::RootCertStore) -> Self {
        self.dialler.trust(roots);
        self
    }
}

#[async_trait]
impl TaskHandler for HttpRequest {
    fn task_type(&self) -> &str {
        "http_request"
    }

    fn permissions(&self) -> &[TaskPermission] {
        &[TaskPermission::NetworkAccess]
    }

    fn runs_inline(&self) -> bool {
        true
    }

    fn passes_on(&self) -> rc_node_model::json::payload_fields::PassedOn {
        rc_node_model::json::payload_fields::PassedOn::Field("json")
    }

    async fn execute(&self, ctx: TaskContext, payload: Value) -> Result<Value, TaskError> {
        let mut payload = HttpPayload::read(&payload)?;
        // The task of a flow or a stored schedule is accepted with this limit.
        if ctx.limits().sandbox.allow_network == Some(false) {
            let message = "http_request needs the network, but the task's sandbox sets allow_network to false";
            return Err(TaskError::new(ErrorClass::PermissionDenied, message));
        }

        if let Some(json) = ctx.written_payload().and_then(|payload| written_field(payload, "json")) {
            // With all digits of its numbers.
            payload.body = json.into();
        }

        let limit = payload.timeout.unwrap_or(TIMEOUT_DEFAULT);
        tokio::select! {
            biased;
            () = ctx.cancelled() => Err(TaskError::stopped()),
            done = tokio::time::timeout(limit, exchange::exchange(&ctx, &self.dialler, payload)) => {
                done.unwrap_or_else(|_| {
                    let limit = show_duration(limit);
                    let message = format!("no complete response within {limit} (`timeout` in the payload, in seconds)");
                    Err(TaskError::new(ErrorClass::TimeoutError, message))
                })
            }
        }
    }
}

pub use exchange::fuzz_response;

#[cfg(test)]
mod tests;
