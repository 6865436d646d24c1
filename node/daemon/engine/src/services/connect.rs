//! Checks the services that commands name in `connect`, and carries their connections.

use super::ServiceEntry;
use crate::handle::NodeApi;
use crate::handle::NodeHandle;
use crate::operations::ClusterOperations;
use async_trait::async_trait;
use rc_node_base::suggest::nearest;
use rc_node_model::api::InvalidRequest;
use rc_node_model::capabilities::CONNECT_CAPABILITY;
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::problem::ApiProblem;
use rc_node_model::serve::{OPTIONS_VARIABLE, OWN_NETWORK, ServiceKind};
use rc_node_model::task_types::connect::ConnectedService;
use rc_node_serve::{ServiceConnector, ServiceListener};
use rc_scheduler::NewTask;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

const FIELD: &str = "payload.connect";

#[async_trait]
impl ServiceConnector for NodeHandle {
    async fn port(&self, service: &str) -> Option<u16> {
        ClusterOperations::new(self.clone()).service_named(service).await.ok()?.metadata.options.port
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

fn services_of(task: &NewTask) -> Vec<ConnectedService> {
    let entries = task
        .spec
        .required_permissions
        .contains(CONNECT_CAPABILITY)
        .then(|| CommandPayload::decode(&task.payload).connect.read());
    entries.flatten().unwrap_or_default().iter().filter_map(|entry| ConnectedService::parse(entry).ok()).collect()
}

impl<N: NodeApi> ClusterOperations<N> {
    /// Refuses a task that names a service which does not exist. A replica waits instead, so that two services can name
    /// each other. `at` adds the task's place to an error.
    pub(crate) async fn check_connections(
        &self,
        tasks: &[NewTask],
        at: &(dyn Fn(InvalidRequest, usize) -> InvalidRequest + Sync),
    ) -> Result<(), ApiProblem> {
        let named =
            tasks.iter().enumerate().flat_map(|(index, task)| services_of(task).into_iter().map(move |it| (index, it)));
        let named: Vec<_> = named.collect();
        if named.is_empty() {
            return Ok(());
        }

        let known = self.catalog().list::<ServiceKind>().await?;
        for (index, ConnectedService { name, .. }) in named {
            let why = match known.get(&name) {
                Some(service) if service.metadata.options.port.is_some() => continue,
                Some(_) => format!("the service {name} has no port"),
                None if rc_node_base::text::mentions(&tasks[index].payload, OPTIONS_VARIABLE.as_bytes()) => continue,
                None => match nearest(&name, known.keys().map(String::as_str)) {
                    Some(meant) => format!("no service is named {name:?}; did you mean {meant:?}?"),
                    None => format!("no service is named {name:?}; `rc-node serve ls` lists them"),
                },
            };
            return Err(at(InvalidRequest::new(FIELD, why), index).into());
        }
        Ok(())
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
