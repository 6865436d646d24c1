//! Carries the connections of commands to the services that they name in `connect`.

use super::ServiceEntry;
use super::ServiceOperations;
use crate::handle::NodeHandle;
use crate::operations::ClusterOperations;
use crate::submit::connections::{FIELD, services_of};
use async_trait::async_trait;
use rc_node_model::api::InvalidRequest;
use rc_node_model::serve::OWN_NETWORK;
use rc_node_model::task_types::connect::ConnectedService;
use rc_node_serve::{ServiceConnector, ServiceListener};
use rc_scheduler::NewTask;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

#[async_trait]
impl ServiceConnector for NodeHandle {
    async fn port(&self, service: &str) -> Option<u16> {
        ServiceOperations::new(&ClusterOperations::new(self.clone()))
            .service_named(service)
            .await
            .ok()?
            .metadata
            .options
            .port
    }

    async fn forward(&self, listener: ServiceListener, service: &str, ended: CancellationToken) {
        self.forwarder()
            .clone()
            .forward_until(listener, service.into(), Arc::new(self.clone()), ended.cancelled())
            .await;
    }
}

/// Lets the commands on this device reach services, from now until the result is dropped.
pub(crate) fn connect_commands(node: NodeHandle) -> impl Future<Output = ()> {
    let hub = node.forwarder().hub().clone();
    let connector: Arc<dyn ServiceConnector> = Arc::new(node);
    hub.set_connector(&connector);
    async move {
        let _kept = connector;
        std::future::pending().await
    }
}

/// Refuses a service that could not listen, because its own port leads to another service in its network.
pub(super) fn check_ports(
    task: &NewTask,
    own_name: &str,
    own_port: Option<u16>,
    others: &BTreeMap<String, ServiceEntry>,
) -> Result<(), InvalidRequest> {
    let Some(own_port) = own_port else {
        return Ok(());
    };
    if !task.spec.requirements.enforced.contains(OWN_NETWORK) {
        return Ok(());
    }
    let port_of = |service: &ConnectedService| match others.get(&service.name) {
        Some(other) => service.port.or(other.metadata.options.port),
        None => service.port.or((service.name == own_name).then_some(own_port)),
    };

    services_of(task).into_iter().find(|service| port_of(service) == Some(own_port)).map_or(Ok(()), |ConnectedService { name, .. }| {
        let other = own_port % u16::MAX + 1;
        let why = format!("{name} has the port of this service, {own_port}; reach it at another one, as with --connect {name}:{other}");
        Err(InvalidRequest::new(format!("task.{FIELD}"), why))
    })
}
