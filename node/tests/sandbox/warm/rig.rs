//! A sandbox with a pool of warm processes, each a shell that runs the lines that it reads.

use std::path::PathBuf;
use std::sync::Arc;

use rc_node::handlers::TaskHandler;
use rc_node::{TaskContext, TaskError};
use rc_node_handler::TaskInfo;
use rc_node_model::task::limits::TaskLimits;
use rc_node_runner::handlers::command::{CommandGrants, CommandHandler, WarmPool};
use rc_node_runner::warm_state::WarmState;
use rc_node_sandbox::SandboxTier;
use rc_node_store::blobs::{BlobRepository, StoreLimits};
use rc_scheduler::Capacity;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use crate::cell::{SandboxRig, alive_with, eventually, quick, token};
use crate::data::NoPeers;

pub(super) const LOOP: &str = r#"while read -r line; do eval "$line"; done"#;
/// A task that prints the name of its process.
pub(super) const NAME: &str = "echo $RC_WARM";

pub(super) struct WarmRig {
    handler: CommandHandler,
    pub(super) state: WarmState,
    pub(super) blobs: BlobRepository,
    /// An argument of all its processes.
    pub(super) word: String,
    pub(super) cell: SandboxRig,
    _dir: tempfile::TempDir,
}

#[derive(Clone)]
pub(super) struct WarmTask {
    pub(super) payload: Value,
    pub(super) limits: TaskLimits,
    env: Vec<(String, String)>,
    /// The affinity key and the submitter.
    pub(super) owner: (u32, &'static str),
}

/// Lets an attempt use the warm processes of this affinity key and submitter.
pub(crate) fn warm_settings((key, submitter): (u32, &str)) -> Arc<rc_node_handler::AttemptSettings> {
    let mut settings = rc_node_handler::AttemptSettings::default();
    settings.scope.warm = Some((key, submitter.to_owned()));
    Arc::new(settings)
}

impl WarmTask {
    /// Sets a variable of the attempt.
    pub(super) fn set(&mut self, name: &str, value: &str) {
        self.env.retain(|(old, _)| old != name);
        self.env.push((name.to_owned(), value.to_owned()));
    }

    /// Another task for the same process.
    pub(super) fn with_line(&self, line: &str) -> Self {
        let mut task = self.clone();
        task.payload["stdin"] = line.into();
        task
    }
}

impl WarmRig {
    pub(super) async fn all() -> Vec<Self> {
        let mut all = Vec::new();
        for tier in [SandboxTier::Namespaces, SandboxTier::Filters, SandboxTier::Limits] {
            let cell = SandboxRig::new(tier, CommandGrants::default()).await;
            let dir = tempfile::tempdir().expect("a temporary directory");
            let blobs = BlobRepository::open(dir.path(), StoreLimits::default(), Arc::new(NoPeers)).expect("a store");
            let (state, grants) = (WarmState::default(), CommandGrants { network: true, ..CommandGrants::default() });
            state.follow(&Capacity::default());
            let handler = CommandHandler::new(Arc::clone(&cell.shelter), cell.shelter.work_root().to_owned(), grants);
            let handler = handler.with_warm_pool(WarmPool::new(state.clone()));
            all.push(Self { handler, state, blobs, word: token(), cell, _dir: dir });
        }
        all
    }

    pub(super) fn task(&self, line: &str) -> WarmTask {
        let payload = json!({"argv": ["sh", "-c", LOOP, self.word], "env": {"RCNODE_WARM": "1h"}, "stdin": line});
        let env = [("RC_TASK_ID", token().as_str()), ("RC_TASK_EPOCH", "1")]
            .map(|(name, value)| (name.to_owned(), value.to_owned()));
        WarmTask { payload, limits: quick(), env: env.to_vec(), owner: (1, "alice") }
    }

    pub(super) fn start(&self, task: WarmTask) -> (TaskContext, impl Future<Output = Result<Value, TaskError>>) {
        let info = TaskInfo { task: "t".into(), attempt: 1, epoch: 1, traceparent: None, env: task.env };
        let ctx = TaskContext::new(info, task.limits, CancellationToken::new(), None);
        let ctx = ctx.with_blobs(Some(Arc::new(self.blobs.clone()))).with_settings(warm_settings(task.owner));
        (ctx.clone(), self.handler.execute(ctx, task.payload))
    }

    pub(super) async fn run(&self, task: WarmTask) -> Result<Value, TaskError> {
        self.start(task).1.await
    }

    /// The standard output of a task that must succeed.
    pub(super) async fn output(&self, task: WarmTask) -> String {
        let done = self.run(task).await.unwrap_or_else(|error| panic!("{:?}: {error:?}", self.cell.tier));
        done["stdout"].as_str().expect("output").to_owned()
    }

    pub(super) async fn say(&self, line: &str) -> String {
        self.output(self.task(line)).await
    }

    /// The work directory of the usual process, as the node sees it.
    pub(super) async fn work_dir(&self) -> PathBuf {
        self.cell.shelter.work_root().join(self.say(NAME).await.trim())
    }

    /// Stores a text, and returns its hash.
    pub(super) async fn blob(&self, text: &str) -> String {
        self.blobs.put(text.as_bytes(), None, u64::MAX).await.expect("room").hash.to_string()
    }

    /// Waits until no process is left, nor a work directory, nor a key.
    pub(super) async fn ends(&self, why: &str) {
        let root = self.cell.shelter.work_root();
        let is_work = |entry: std::fs::DirEntry| entry.file_name() != "rc-node-data" && entry.file_name() != "python";
        eventually(&format!("{:?}: it ends, because {why}", self.cell.tier), async || {
            let has_files = std::fs::read_dir(root).expect("a directory").flatten().any(is_work);
            !has_files && self.state.keys().borrow().is_empty() && alive_with(&self.word).is_empty()
        })
        .await;
    }
}
