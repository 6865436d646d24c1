//! Checks the services that commands name in `connect`.

use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use rc_node_base::suggest::nearest;
use rc_node_model::api::InvalidRequest;
use rc_node_model::capabilities::CONNECT_CAPABILITY;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::problem::ApiProblem;
use rc_node_model::serve::{OPTIONS_VARIABLE, ServiceKind};
use rc_node_model::task_types::connect::ConnectedService;
use rc_scheduler::NewTask;

pub(crate) const FIELD: &str = "payload.connect";

/// The services that a task connects to.
pub(crate) fn services_of(task: &NewTask) -> Vec<ConnectedService> {
    let entries = task
        .spec
        .required_permissions
        .contains(CONNECT_CAPABILITY)
        .then(|| CommandPayload::decode(&task.payload).connect.read());
    entries.flatten().unwrap_or_default().iter().filter_map(|entry| ConnectedService::parse(entry).ok()).collect()
}

/// Refuses a task that names a service which does not exist. A replica waits instead, so that two services can name
/// each other. `at` adds the task's place to an error.
pub(super) async fn check_connections<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    tasks: &[NewTask],
    at: &(dyn Fn(InvalidRequest, usize) -> InvalidRequest + Sync),
) -> Result<(), ApiProblem> {
    let named =
        tasks.iter().enumerate().flat_map(|(index, task)| services_of(task).into_iter().map(move |it| (index, it)));
    let named: Vec<_> = named.collect();
    if named.is_empty() {
        return Ok(());
    }

    let known = cluster.catalog().list::<ServiceKind>().await?;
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
