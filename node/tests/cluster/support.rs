//! Clusters of nodes with their own directories, and functions that wait for conditions, each with a deadline.

use rc_node::NodeConfig;
use rc_node::driver::{NodeHandle, NodeStatus, PeerReport, TaskReport};
use rc_node::node::Node;
use rc_node_device::identity;
pub(crate) use rc_rig::eventually::{PATIENCE, eventually};
use rc_scheduler::{NewTask, TaskId, TaskSpec};
use std::path::Path;
use tempfile::TempDir;

pub(crate) fn config(dir: &Path, name: &str, peers: &[&Node]) -> NodeConfig {
    let mut config = NodeConfig::new(dir, name);
    config.listen = vec!["/ip4/127.0.0.1/tcp/0".parse().unwrap()];
    config.peers = peers.iter().flat_map(|node| node.listening()).collect();
    config.mdns = false;
    config.internet_probe.clear();
    config.speed_percent = Some(100);
    rc_node_device::capabilities::use_test_sensors(rc_rig::settings::SENSORS);
    // The battery of the machine that runs the tests must not matter.
    config.policy = None;
    config.allow.remove("python_eval");
    config
}

/// The data directories of one cluster.
pub(crate) struct Cluster {
    pub(crate) dirs: Vec<TempDir>,
}

impl Cluster {
    pub(crate) async fn start(size: usize) -> (Self, Vec<Node>) {
        let dirs: Vec<_> = (0..size).map(|_| tempfile::tempdir().unwrap()).collect();
        let mut nodes: Vec<Node> = Vec::new();
        for (n, dir) in dirs.iter().enumerate() {
            if let Some(first) = nodes.first() {
                let ticket = first.handle().invite().await.unwrap().parse().unwrap();
                identity::join(dir.path(), &ticket).unwrap();
            }
            nodes.push(Node::start(config(dir.path(), &format!("n{n}"), &[])).await.unwrap());
        }
        for node in &nodes {
            until(&node.handle(), "everybody is up and known", |peers| {
                peers.len() == size && peers.iter().all(|peer| peer.state != "suspect" && peer.record.is_some())
            })
            .await;
        }
        (Self { dirs }, nodes)
    }
}

pub(crate) async fn until(handle: &NodeHandle, what: &str, enough: impl Fn(&[PeerReport]) -> bool) {
    let look = async || {
        let peers = handle.peers().await.unwrap();
        if enough(&peers) { Ok(()) } else { Err(peers) }
    };
    eventually(what, look).await;
}

pub(crate) async fn until_status(handle: &NodeHandle, what: &str, enough: impl Fn(&NodeStatus) -> bool) {
    let look = async || {
        let status = handle.status().await.unwrap();
        if enough(&status) { Ok(()) } else { Err(Box::new(status)) }
    };
    eventually(what, look).await;
}

pub(crate) fn task(task_type: &str, payload: &str) -> NewTask {
    let spec = TaskSpec { task_type: task_type.to_owned(), ..TaskSpec::default() };
    NewTask::new(spec, payload.as_bytes().into())
}

pub(crate) async fn wait(handle: &NodeHandle, id: TaskId) -> TaskReport {
    let waited = tokio::time::timeout(PATIENCE, handle.wait(id)).await;
    match waited {
        Ok(report) => report.unwrap(),
        Err(_) => panic!("still waiting: {:#?} {:#?}", handle.task(id).await, handle.history(id).await),
    }
}

pub(crate) fn result(report: &TaskReport) -> serde_json::Value {
    let body: serde_json::Value = serde_json::from_slice(&report.outcome.as_ref().unwrap().body).unwrap();
    body["result"].clone()
}

pub(crate) async fn stop(nodes: Vec<Node>) {
    for node in nodes {
        tokio::time::timeout(PATIENCE, node.stop()).await.expect("a node stops");
    }
}
