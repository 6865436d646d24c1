//! A modified member copies the approval of a task into a task that differs from it.

use crate::support::{config, result, stop, until, wait};
use rc_node::node::Node;
use rc_node_engine::jobs::JobOperations;
use rc_node_engine::operations::ClusterOperations;
use rc_node_engine::secrets::SecretOperations;
use rc_node_engine::submit::{SubmitOptions, TaskSubmitter};
use rc_node_model::api::parse_tasks;
use rc_scheduler::{Bytes, ErrorClass, NewTask, Status};
use serde_json::json;
use std::path::Path;

fn replace(bytes: &mut Bytes, from: &str, to: &str) {
    let text = String::from_utf8(bytes.to_vec()).unwrap();
    assert!(text.contains(from), "{from} in {text}");
    *bytes = text.replacen(from, to, 1).into_bytes().into();
}

/// A node with secrets, and the second task of a flow that has run there.
async fn with_approved_flow(dir: &Path) -> (Node, NewTask) {
    let mut config = config(dir, "attic", &[]);
    config.allow.extend(["command", "network_access"].map(str::to_owned));
    config.worker_program = Some(env!("CARGO_BIN_EXE_rc-node").into());
    let node = Node::start(config).await.unwrap();
    let (handle, cluster) = (node.handle(), ClusterOperations::new(node.handle()));
    for name in ["KEY", "OTHER"] {
        let request = serde_json::from_value(json!({"value": "hunter2", "force": true})).unwrap();
        SecretOperations::new(&cluster).set_secret(name, request).await.unwrap();
    }
    let payload = json!({"argv": ["sh", "-c", "echo ${#KEY} $(cat)", "{{tasks.a.result.message}}"], "secrets": ["KEY"], "stdin": "in"});
    let flow = json!({"tasks": {
        "a": {"task_type": "echo", "payload": {"message": "mine"}},
        "b": {"task_type": "command", "payload": payload, "sandbox": {"max_file_size": 1000}},
    }});
    let accepted = JobOperations::new(&cluster)
        .submit_flow(flow.to_string().into_bytes(), &SubmitOptions::default())
        .await
        .unwrap();
    let report = wait(&handle, accepted.task_ids[1].parse().unwrap()).await;
    assert_eq!(result(&report)["stdout"], "7 in\n", "{report:#?}");
    let mut approved = NewTask::new(report.spec.unwrap(), report.payload);
    approved.spec.batch = None;
    (node, approved)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_approval_fits_no_changed_task() {
    let dir = tempfile::tempdir().unwrap();
    let (node, approved) = with_approved_flow(dir.path()).await;
    let (handle, cluster) = (node.handle(), ClusterOperations::new(node.handle()));
    let run = async |task: NewTask| wait(&handle, handle.submit(vec![task], None).await.unwrap().tasks[0]).await;
    assert_eq!(run(approved.clone()).await.status, Status::Completed, "the same task may be repeated");

    let echo = parse_tasks(br#"{"task_type": "echo", "payload": {"message": "theirs"}}"#).unwrap();
    let theirs = TaskSubmitter::new(&cluster).submit_for_id(echo, &SubmitOptions::default()).await.unwrap();
    let field = |json: &'static str| move |task: &mut NewTask| replace(&mut task.payload, "{", &format!("{{{json},"));
    let changes: [&dyn Fn(&mut NewTask); 13] = [
        &|task| replace(&mut task.payload, "${#KEY}", "$KEY"),
        &|task| replace(&mut task.payload, "\"in\"", "\"other\""),
        &|task| replace(&mut task.payload, "[\"KEY\"]", "[\"OTHER\"]"),
        &|task| replace(&mut task.payload, "[\"KEY\"]", "[\"KEY:file\"]"),
        &field(r#""env":{"BASH_ENV":"x"}"#),
        &field(r#""out":["**"]"#),
        &field(r#""cwd":"/""#),
        &|task| _ = task.spec.required_permissions.insert("network_access".to_owned()),
        &|task| replace(&mut task.spec.extra, "\"max_file_size\"", "\"allow_network\":true,\"max_file_size\""),
        &|task| task.spec.after = vec![theirs],
        &|task| replace(&mut task.spec.extra, "\"approval\"", "\"none\""),
        &|task| replace(&mut task.spec.extra, "\"KEY\":\"", "\"KEY\":\"00"),
        &|task| replace(&mut task.spec.extra, "\"digest\":\"", "\"digest\":\"00"),
    ];
    for (n, change) in changes.into_iter().enumerate() {
        let mut task = approved.clone();
        change(&mut task);
        let report = run(task).await;
        assert_eq!(report.error.as_ref().map(|error| error.0), Some(ErrorClass::PermissionDenied), "{n}: {report:#?}");
        assert!(result(&report).is_null(), "{n}: it started");
    }
    drop(cluster);
    stop(vec![node]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_result_from_a_device_without_the_secret_is_not_used() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (attic, mut approved) = with_approved_flow(dirs[0].path()).await;
    let handle = attic.handle();
    rc_node_device::identity::join(dirs[1].path(), &handle.invite().await.unwrap().parse().unwrap()).unwrap();
    let guest = Node::start(config(dirs[1].path(), "guest", &[])).await.unwrap();
    until(&handle, "the guest is known", |peers| peers.len() == 2 && peers[1].record.is_some()).await;
    let first = handle.task(approved.spec.after[0]).await.unwrap();
    let run = async |task: NewTask| wait(&handle, handle.submit(vec![task], None).await.unwrap().tasks[0]).await;
    for (device, error) in [(attic.id(), None), (guest.id(), Some(ErrorClass::PermissionDenied))] {
        let mut again = NewTask::new(first.spec.clone().unwrap(), first.payload.clone());
        (again.spec.batch, again.spec.required_permissions) = Default::default();
        again.spec.requirements.only_devices = [device].into();
        approved.spec.after = vec![run(again).await.id];
        assert_eq!(run(approved.clone()).await.error.map(|error| error.0), error);
    }
    stop(vec![attic, guest]).await;
}
