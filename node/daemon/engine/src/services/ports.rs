//! Opens the ports of this device that lead to services: for a client, and for the owner's settings.

use super::ServiceOperations;
use crate::handle::NodeApi;
use crate::handle::NodeHandle;
use crate::operations::ClusterOperations;
use futures_util::future::BoxFuture;
use rc_node_base::text::strip_os_error_code;
use rc_node_model::api::InvalidRequest;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::serve::ForwardRule;
use rc_node_serve::{ClientOrigin, ServiceDirectory, ServiceListener};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The pause before a port of the settings is tried again; it doubles.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// The address of an open port, and the work that serves it until it is dropped.
type OpenPort = (SocketAddr, BoxFuture<'static, ()>);

fn open(node: &NodeHandle, service: &str, address: SocketAddr) -> Result<OpenPort, ApiProblem> {
    let claims = node.forwarder().hub().claims();
    let listener = ServiceListener::shared(claims, service, address, ClientOrigin::Member).map_err(|error| {
        let why = format!("cannot listen on {address}: {}", strip_os_error_code(&error));
        ApiProblem { title: "the port was not opened".into(), ..ApiProblem::new(ErrorCode::InvalidRequest, why) }
            .hint("choose another port with --listen")
    })?;
    let address = listener.address().unwrap_or(address);
    Ok((address, Box::pin(node.forwarder().clone().forward(listener, service.into(), Arc::new(node.detached())))))
}

impl<N: NodeApi> ServiceOperations<'_, N> {
    /// Opens a port that leads to a service; by default its own port on the loopback.
    pub async fn forward(&self, name: &str, listen: Option<SocketAddr>) -> Result<OpenPort, ApiProblem> {
        let service = self.service_named(name).await?;
        let node = self.serving_node()?;
        if !node.may_connect(node.notifier().device()).await {
            return Err(ApiProblem::new(ErrorCode::MayNotSubmit, "so it may not connect to services"));
        }
        let no_port = || InvalidRequest::new("name", format!("the service {} has no port", service.name));
        let port = service.metadata.options.port.ok_or_else(no_port)?;
        open(node, &service.name, listen.unwrap_or((Ipv4Addr::LOCALHOST, port).into()))
    }
}

/// Serves a port of the owner's settings. One with an address opens before its service exists.
pub(crate) async fn keep_port(node: NodeHandle, rule: ForwardRule) {
    let cluster = ClusterOperations::new(node.clone());
    let service = &rule.service;
    let mut pause = PAUSE_MIN;
    loop {
        let opened = match rule.listen {
            Some(address) => open(&node, service, address),
            None => ServiceOperations::new(&cluster).forward(service, None).await,
        };
        match opened {
            Ok((address, serving)) => {
                tracing::info!(service, %address, "forwarding connections");
                serving.await;
            }
            Err(problem) if pause == PAUSE_MIN || pause == PAUSE_MIN * 32 => {
                tracing::warn!(service, error = %problem.detail, "cannot forward connections yet");
            }
            Err(_) => {}
        }

        let is_listed = async || node.replicas(service).await.is_some_and(|listed| !listed.is_empty());
        let mut changes = node.forwarder().changes().subscribe();
        let was_listed = is_listed().await;
        if was_listed {
            sleep(pause).await;
        } else {
            drop(timeout(pause, async { while changes.changed().await.is_ok() && !is_listed().await {} }).await);
        }

        pause = PAUSE_MAX.min(2 * pause);
    }
}
