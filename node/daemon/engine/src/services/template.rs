//! Checks the request for a service, and makes the task of its replicas.

use super::ServiceOperations;
use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use crate::software::added::{SoftwareAddition, as_typed, tell_of_removal};
use crate::submit::convert::convert;
use crate::views::refuse_in_stored_work;
use rc_node_model::api::{InvalidRequest, ServiceRequest, TaskRequest, TaskRequests, input, parse_tasks, shorten};
use rc_node_model::capabilities::{IMAGE_SERVICES_CAPABILITY, STOP_TIMEOUT_CAPABILITY};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::command::software_request::SoftwareRequest;
use rc_node_model::conventions::{NO_TIMEOUT, NOTIFY_IF_LONG, NOTIFY_LABEL, NOTIFY_OFF, SECONDS_MAX};
use rc_node_model::problem::ApiProblem;
use rc_node_model::serve::{
    OPTIONS_VARIABLE, OWN_NETWORK, ReplicaTemplate, SERVICE_LABEL, STOP_SECONDS_MAX, ServeOptions,
};
use rc_node_model::task::warm::WARM_VARIABLE;
use rc_scheduler::service::{MOVING_CAPABILITY, SERVE_PERMISSION};
use rc_scheduler::volume::volume_permission;
use rc_scheduler::{Backoff, ErrorClass, PAYLOAD_BYTES_MAX, RetryPolicy, TimeSpan};
use serde_json::value::{RawValue, to_raw_value};
use std::collections::BTreeMap;

const PATH_BYTES_MAX: usize = 1024;
const NO_END: &str = "a service does not end";

type JsonFields = BTreeMap<String, Box<RawValue>>;

/// The options of a request.
pub(super) fn options(request: &ServiceRequest) -> Result<ServeOptions, InvalidRequest> {
    let ServiceRequest {
        port,
        ready,
        idle,
        start_timeout,
        stop_timeout,
        publish,
        publish_port,
        move_after,
        scale_ahead,
        ..
    } = request.clone();
    let publish = publish || publish_port.is_some();
    let image_defaults = has_image(&request.task);
    for (field, seconds) in [("idle", idle), ("start_timeout", start_timeout), ("move_after", move_after)] {
        if seconds.is_some_and(|seconds| !(1.0..=SECONDS_MAX).contains(&seconds)) {
            return Err(InvalidRequest::new(field, "must be 1s to 365d"));
        }
    }
    if stop_timeout.is_some_and(|seconds| !(1.0..=STOP_SECONDS_MAX).contains(&seconds)) {
        return Err(InvalidRequest::new("stop_timeout", "must be 1s to 10m"));
    }
    let is_host_name =
        request.name.len() < 64 && request.name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    if publish && !is_host_name {
        return Err(InvalidRequest::new(
            "name",
            "becomes a host name, so it may have up to 63 of a to z, 0 to 9 and -",
        ));
    }

    let is_path = |path: &String| {
        path.starts_with('/') && path.len() <= PATH_BYTES_MAX && path.bytes().all(|byte| byte.is_ascii_graphic())
    };
    let with_port = [
        ("ready", ready.is_some()),
        ("idle", idle.is_some()),
        ("start_timeout", start_timeout.is_some()),
        ("publish", publish),
        ("scale_ahead", scale_ahead),
    ];
    match (port, with_port.into_iter().find(|(_, is_set)| *is_set)) {
        (Some(0), _) => Err(InvalidRequest::new("port", "must be 1 to 65535")),
        _ if publish_port == Some(0) => Err(InvalidRequest::new("publish_port", "must be 1 to 65535")),
        (None, Some((field, _))) => Err(InvalidRequest::new(field, "needs a `port` (--port)")),
        _ if !ready.iter().all(is_path) => {
            Err(InvalidRequest::new("ready", "must be the path of a URL, such as /health"))
        }
        _ => Ok(ServeOptions {
            port,
            ready,
            idle,
            start_timeout,
            stop_timeout,
            publish,
            publish_port,
            image_defaults,
            move_after,
            scale_ahead,
        }),
    }
}

fn has_image(task: &RawValue) -> bool {
    let Ok(TaskRequests::One(task)) = parse_tasks(task.get().as_bytes()) else { return false };
    SoftwareRequest::of_payload(task.payload.get().as_bytes()).is_ok_and(|software| software.has_image())
}

/// Whether the author of a request waits for the service at a terminal.
pub(super) fn is_watched(task: &RawValue) -> bool {
    serde_json::from_str(task.get()).is_ok_and(|task: serde_json::Value| task["labels"][NOTIFY_LABEL] == NOTIFY_IF_LONG)
}

/// Refuses the fields of a task that mean nothing for a replica.
fn check(task: &TaskRequest, payload: &JsonFields, env: &JsonFields) -> Result<(), InvalidRequest> {
    let has = |field: &str| payload.get(field).is_some_and(|value| !["null", "[]"].contains(&value.get()));
    let has_retry = serde_json::to_string(&task.retry).is_ok_and(|json| json != "{}");
    let has_limit = task.sandbox.as_ref().is_some_and(|sandbox| sandbox.max_execution_time.is_some());
    let refused = [
        (task.idempotency_key.is_some(), "idempotency_key", "each replica has its own"),
        (!task.after.is_empty(), "after", "a service waits for no task"),
        (task.each_device.is_some(), "each_device", "set the number of replicas"),
        (task.speculative, "speculative", "set the number of replicas"),
        (task.keep_files.is_some(), "keep_files", "a service keeps its files"),
        (has_retry || task.requirements.max_retries.is_some(), "retry", "a service is always started again"),
        (task.requirements.timeout_seconds.is_some(), "requirements.timeout_seconds", NO_END),
        (has_limit, "sandbox.max_execution_time", NO_END),
        (has("timeout"), "payload.timeout", NO_END),
        (has("out"), "payload.out", NO_END),
        (has("checkpoint"), "payload.checkpoint", "a service keeps its state in a `volume` (--volume NAME:DIR)"),
        (has("cache"), "payload.cache", "a service would keep it from all other commands"),
        (has("beside"), "payload.beside", "a service has its own directories"),
        (has("service"), "payload.service", "a service has its own directories"),
        (has("terminal"), "payload.terminal", "a service has no terminal"),
        (env.contains_key(WARM_VARIABLE), "payload.env", "a service is not a warm process"),
    ];

    match refused.into_iter().find(|(is_set, ..)| *is_set) {
        Some((_, field, why)) => Err(InvalidRequest::new(field, format!("cannot be set: {why}"))),
        None => Ok(()),
    }
}

fn request(name: &str, json: &RawValue, options: &ServeOptions) -> Result<TaskRequest, InvalidRequest> {
    let TaskRequests::One(mut task) = parse_tasks(json.get().as_bytes())? else {
        return Err(InvalidRequest::new("task_type", "is missing: the task is a list"));
    };
    if task.task_type != CommandPayload::TASK_TYPE {
        return Err(InvalidRequest::new("task_type", "must be `command`"));
    }

    let no_object = |field: &'static str| move |_| InvalidRequest::new(field, "must be an object");
    let mut payload: JsonFields = serde_json::from_str(task.payload.get()).map_err(no_object("payload"))?;
    let env = serde_json::from_str::<Option<JsonFields>>(payload.get("env").map_or("null", |env| env.get()));
    let mut env = env.map_err(no_object("payload.env"))?.unwrap_or_default();
    check(&task, &payload, &env)?;
    // A script may have these characters for another reason.
    if options.port.is_none() && payload.get("argv").is_some_and(|argv| argv.get().contains(r#""{port}""#)) {
        return Err(InvalidRequest::new("payload.argv", "has `{port}`, but the service has no `port` (--port)"));
    }

    let mut with_options = || {
        env.insert(OPTIONS_VARIABLE.to_owned(), to_raw_value(&serde_json::to_string(options)?)?);
        payload.insert("env".to_owned(), to_raw_value(&env)?);
        to_raw_value(&payload)
    };

    task.payload = with_options().map_err(no_object("payload"))?;
    task.name.get_or_insert_with(|| name.to_owned());
    task.labels.insert(SERVICE_LABEL.to_owned(), name.to_owned());
    // The service is reported, not its tasks.
    task.labels.insert(NOTIFY_LABEL.to_owned(), NOTIFY_OFF.to_owned());
    Ok(*task)
}

/// The request without the software that a client has added, if that would leave too few devices for the replicas.
async fn with_usable_software<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    request: TaskRequest,
    replicas: u32,
) -> Result<TaskRequest, ApiProblem> {
    let addition = SoftwareAddition::of(&request.task_type, request.payload.get().as_bytes());
    let Some((addition, node)) = addition.zip(cluster.node().driver_handle()) else { return Ok(request) };

    let typed = as_typed(&request);
    let names = cluster.names_now().await;
    // The conversion of the chosen request reports a mistake.
    let Ok(mut task) = typed.clone().into_task(&|name| names.find(name)) else { return Ok(request) };
    task.spec.required_permissions.insert(SERVE_PERMISSION.to_owned());

    if addition.is_in_the_way(node, (&task.spec, &task.payload), replicas.max(1) as usize).await? {
        tell_of_removal();
        return Ok(typed);
    }
    Ok(request)
}

/// The task of a service's replicas, and its command for people.
pub(super) async fn of<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    name: &str,
    service: &ServiceRequest,
    options: &ServeOptions,
) -> Result<(ReplicaTemplate, String), ApiProblem> {
    let within = |error: InvalidRequest, _| InvalidRequest { field: format!("task.{}", error.field), ..error };
    let request = request(name, &service.task, options).map_err(|error| within(error, 0))?;
    let request = with_usable_software(cluster, request, service.replicas.unwrap_or(1)).await?;
    let has_network = request.sandbox.as_ref().is_some_and(|sandbox| sandbox.allow_network == Some(true));
    let tasks = convert(cluster, vec![request], &within).await?;
    let mut task = tasks.into_iter().next().ok_or_else(|| InvalidRequest::new("task", "is missing"))?;
    refuse_in_stored_work(&task, "service").map_err(|error| within(error, 0))?;
    if task.payload.len() > PAYLOAD_BYTES_MAX {
        return Err(
            InvalidRequest::too_large("task.payload", format!("has more than {PAYLOAD_BYTES_MAX} bytes")).into()
        );
    }

    task.spec.required_permissions.insert(SERVE_PERMISSION.to_owned());
    task.spec.requirements.enforced.extend((options.port.is_some() && !has_network).then(|| OWN_NETWORK.to_owned()));
    if options.move_after.is_some() && volume_permission(&task.spec).is_some() {
        let why = "cannot be set: a replica stays with its volume, which `rc-node volume move` moves";
        return Err(InvalidRequest::new("move_after", why).into());
    }
    // These capabilities are part of the stored task, by which a repeated request is recognised.
    if options.move_after.is_some() || options.scale_ahead {
        task.spec.required_permissions.insert(MOVING_CAPABILITY.to_owned());
    }
    task.spec.required_permissions.extend(options.stop_timeout.map(|_| STOP_TIMEOUT_CAPABILITY.to_owned()));
    if options.image_defaults && (options.publish || volume_permission(&task.spec).is_some()) {
        task.spec.required_permissions.insert(IMAGE_SERVICES_CAPABILITY.to_owned());
    }

    task.spec.timeout = NO_TIMEOUT;
    task.spec.retry = RetryPolicy {
        max_retries: u32::MAX,
        backoff: Backoff::Exponential,
        base_delay: TimeSpan::from_secs(1),
        max_delay: TimeSpan::from_secs(300),
        retry_on: Some(ErrorClass::ALL.iter().copied().collect()),
        crash_limit: 0,
    };

    ServiceOperations::new(cluster).serving_node()?.finish_replica(&mut task).await?;
    let mut what = input(Some(&task.spec), &task.payload, 1).unwrap_or_default();
    shorten(std::iter::once(&mut what), &[]);
    Ok((ReplicaTemplate::new(&task)?, what))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_that_makes_no_sense_for_a_service_is_named() {
        for (fields, of_task, words) in [
            (r#""idle": 5,"#, "", "needs a `port`"),
            (r#""port": 1, "ready": "/a\r\nb","#, "", "ready"),
            ("", r#""retry": {"max_retries": 1},"#, "always started again"),
            ("", r#""requirements": {"timeout_seconds": 5},"#, "does not end"),
        ] {
            let task = format!(r#"{{{of_task} "task_type": "command", "payload": {{"command": "true"}}}}"#);
            let service = serde_json::from_str(&format!(r#"{{{fields} "name": "web", "task": {task}}}"#)).unwrap();
            let task = RawValue::from_string(task).unwrap();
            let error = options(&service).and_then(|options| request("web", &task, &options)).unwrap_err();
            assert!(error.to_string().contains(words), "{error}");
        }
    }
}
