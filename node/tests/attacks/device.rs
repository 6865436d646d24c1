//! The target of the attacks: a single node on loopback that offers every task type, and the results that it reports.

use rc_node::NodeConfig;
use rc_node::node::Node;
use rc_node_store::blobs::BodyBlobs;
use rc_scheduler::{ErrorClass, NewTask, RetryPolicy, Status, TaskSpec, TimeSpan};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use tempfile::TempDir;

/// The longest wait for the end of a task. Endless tasks are stopped by their time limit long before.
const PATIENCE: Duration = Duration::from_secs(120);

/// The target node.
pub(crate) struct Device {
    pub(crate) node: Node,
    pub(crate) dir: TempDir,
}

/// How a task ended.
#[derive(Debug)]
pub(crate) struct End {
    pub(crate) status: Status,
    pub(crate) class: Option<ErrorClass>,
    pub(crate) message: String,
    pub(crate) result: Value,
}

impl Device {
    pub(crate) async fn new() -> Self {
        Self::with(|_| {}).await
    }

    pub(crate) async fn with(change: impl FnOnce(&mut NodeConfig)) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut config = NodeConfig::new(dir.path(), "target");
        config.listen = vec!["/ip4/127.0.0.1/tcp/0".parse().unwrap()];
        config.mdns = false;
        config.internet_probe.clear();
        config.speed_percent = Some(100);
        rc_node_device::capabilities::use_test_sensors(rc_rig::settings::SENSORS);
        config.allow.extend(["command", "file_operation", "http_request"].map(str::to_owned));
        config.worker_program = Some(env!("CARGO_BIN_EXE_rc-node").into());
        change(&mut config);
        Self { node: Node::start(config).await.unwrap(), dir }
    }

    /// A node with scripts as task types, each given as a shell command.
    pub(crate) async fn with_scripts(scripts: &[(&str, &str)]) -> Self {
        let argv = |line: &str| ["/bin/sh", "-c", line].map(str::to_owned).to_vec();
        let scripts: BTreeMap<_, _> = scripts.iter().map(|(name, line)| ((*name).to_owned(), argv(line))).collect();
        Self::with(|config| config.scripts = scripts).await
    }

    /// Runs a task once, with a time limit of `seconds`.
    pub(crate) async fn run_for(&self, seconds: u64, task_type: &str, payload: &[u8]) -> End {
        let retry = RetryPolicy { max_retries: 0, ..RetryPolicy::default() };
        let timeout = TimeSpan::from_secs(seconds);
        let spec = TaskSpec { task_type: task_type.to_owned(), retry, timeout, ..TaskSpec::idempotent() };
        let handle = self.node.handle();
        let task = NewTask::new(spec, payload.into());
        let id = handle.submit(vec![task], None).await.unwrap().tasks[0];
        let report = tokio::time::timeout(PATIENCE, handle.wait(id)).await.expect("it ends").unwrap();
        let body = report.outcome.as_ref().map(|outcome| outcome.body.to_vec()).unwrap_or_default();
        let body = match BodyBlobs::of(&body).body {
            Some(blob) => handle.blobs().load(blob, 1 << 30).await.unwrap(),
            None => body,
        };
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        let (class, message) = report.error.map_or((None, String::new()), |(class, text)| (Some(class), text));
        End { status: report.status, class, message, result: body["result"].clone() }
    }

    pub(crate) async fn run(&self, task_type: &str, payload: Value) -> End {
        self.run_for(100, task_type, payload.to_string().as_bytes()).await
    }

    /// Checks that the node still runs tasks.
    pub(crate) async fn lives(&self) {
        let end = self.run("echo", json!({"alive": true})).await;
        assert_eq!((end.status, &end.result), (Status::Completed, &json!({"alive": true})), "{end:?}");
        let status = self.node.handle().status().await.unwrap();
        assert!(status.storage_healthy && status.running == 0, "{status:?}");
    }

    pub(crate) async fn end(self) {
        self.lives().await;
        tokio::time::timeout(PATIENCE, self.node.stop()).await.expect("it stops");
    }
}

impl End {
    /// Checks that the task failed with this class and a message that contains `words`.
    pub(crate) fn failed(&self, class: ErrorClass, words: &str) {
        assert!(self.class == Some(class) && self.message.contains(words), "not {class} {words}: {self:?}");
    }
}
