//! Cancels a task at a later time, unless it has ended. A client whose terminal has closed asks for that, so that a command
//! can finish, and a command that never ends does not keep its slot.
//!
//! Each such task has a file with that time, so a restart of the node does not forget it.

use crate::handle::{NodeApi, NodeHandle};
use crate::jobs::JobOperations;
use rc_node_base::clock;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_scheduler::TaskId;
use std::path::PathBuf;
use std::time::Duration;
use std::{fs, io};

const DIR: &str = "cancel-later";
/// The pause after no device has answered for the task.
const RETRY_PAUSE: Duration = Duration::from_secs(60);

fn grace_dir(node: &NodeHandle) -> PathBuf {
    node.log_dir().with_file_name(DIR)
}

impl<N: NodeApi> JobOperations<'_, N> {
    /// Cancels a task after this time, in place of any earlier time. `None` lets it run to its end.
    pub fn cancel_later(&self, task: TaskId, after: Option<Duration>) -> Result<(), ApiProblem> {
        let node = self.cluster.node().driver_handle();
        let node = node.ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "this node keeps no timers"))?;
        let dir = grace_dir(node);
        let path = dir.join(task.to_string());

        let stored = match after {
            Some(after) => {
                let end_ms = clock::now().wall_ms.saturating_add(after.as_millis() as u64);
                fs::create_dir_all(dir).and_then(|()| fs::write(path, end_ms.to_string()))
            }
            None => fs::remove_file(path).or_else(|error| match error.kind() {
                io::ErrorKind::NotFound => Ok(()),
                _ => Err(error),
            }),
        };
        stored.map_err(|error| ApiProblem::new(ErrorCode::Storage, format!("cannot store the time: {error}")))?;

        rc_node_base::boxed::spawn(cancel_when_due(node.detached(), task));
        Ok(())
    }
}

/// Goes on with the times that an earlier run of the node has stored.
pub(crate) async fn watch_grace_times(node: NodeHandle) {
    let files = fs::read_dir(grace_dir(&node)).into_iter().flatten().flatten();
    let tasks: Vec<TaskId> = files.filter_map(|file| file.file_name().to_str()?.parse().ok()).collect();
    futures_util::future::join_all(tasks.into_iter().map(|task| cancel_when_due(node.detached(), task))).await;
}

async fn cancel_when_due(node: NodeHandle, task: TaskId) {
    let path = grace_dir(&node).join(task.to_string());
    // The time may be changed or withdrawn meanwhile.
    while let Some(end_ms) = fs::read_to_string(&path).ok().and_then(|text| text.parse::<u64>().ok()) {
        let left = Duration::from_millis(end_ms.saturating_sub(clock::now().wall_ms));
        if left.is_zero() {
            // A task that has ended keeps its result.
            drop(NodeApi::cancel(&node, task).await);
            break;
        }

        // The time ends with the task, because a retry is no longer a part of the run that has lost its terminal.
        match tokio::time::timeout(left, NodeApi::wait(&node, task)).await {
            Ok(Ok(_)) => break,
            Ok(Err(_)) => tokio::time::sleep(left.min(RETRY_PAUSE)).await,
            Err(_) => {}
        }
    }
    drop(fs::remove_file(&path));
}
