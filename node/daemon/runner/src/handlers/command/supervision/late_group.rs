//! Moves a command that lasts into a control group of its own, so that the kernel counts its killed processes apart.
//! Joining a group at the start would slow down short commands.

use std::sync::Arc;

use rc_node_sandbox::{GroupLimits, Sandbox, TaskCgroup, TaskProcesses};
use tokio::task::JoinHandle;

use super::watch::FIRST;
use crate::handlers::command::diagnosis::memory::SystemKills;

/// The means for a move.
#[derive(Clone, Debug)]
pub(crate) struct LateGroupPlan {
    sandbox: Arc<Sandbox>,
    kills_before: SystemKills,
}

impl LateGroupPlan {
    /// `None` if the sandbox cannot make such a group.
    pub(crate) fn new(sandbox: &Arc<Sandbox>, kills_before: SystemKills) -> Option<Self> {
        sandbox.can_count_kills().then(|| Self { sandbox: Arc::clone(sandbox), kills_before })
    }
}

/// The move of one command.
#[derive(Default)]
pub(super) struct LateGroup(Option<JoinHandle<Option<MovedCommand>>>);

struct MovedCommand {
    group: TaskCgroup,
    /// All processes are in the group, and the system had killed none before.
    counts_all: bool,
}

impl LateGroup {
    /// Waits a moment and begins the move, if there is a `plan`. Never returns.
    pub(super) async fn begin<T>(&mut self, plan: Option<LateGroupPlan>, processes: &TaskProcesses) -> T {
        if let Some(LateGroupPlan { sandbox, kills_before }) = plan {
            tokio::time::sleep(FIRST).await;

            let processes = processes.clone();
            self.0 = Some(tokio::task::spawn_blocking(move || {
                let group = sandbox.counting_group(GroupLimits::default()).ok()??;
                let counts_all = processes.move_into(&group) && kills_before.has_grown(true) == Some(false);
                Some(MovedCommand { group, counts_all })
            }));
        }
        std::future::pending().await
    }

    /// Removes the group, and returns whether the system has killed a process of the command, if that is known.
    ///
    /// Call it before the command's process is dropped, because its sandbox may then go to another command.
    pub(super) async fn end(self) -> Option<bool> {
        let MovedCommand { group, counts_all } = self.0?.await.ok()??;
        let has_lost_process = group.memory_kills().has_any();
        group.remove().await;
        has_lost_process.filter(|has_lost| *has_lost || counts_all)
    }
}
