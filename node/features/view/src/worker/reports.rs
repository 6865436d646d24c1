//! Passes on the facts that a job's commands have used. The origin needs them to start the next job faster. A second worker
//! keeps them, with their content, so that a detached job survives the loss of its origin and of this device.

use std::sync::Arc;
use std::time::Duration;

use rc_node_base::locks::locked;
use rc_node_model::command::local_view::ShellState;
use rc_scheduler::DeviceId;

use super::CommandState;
use super::links::DeviceLinks;
use crate::facts::ViewFact;
use crate::hub::ViewHub;
use crate::wire::{ViewGreeting, ViewReply, ViewRequest};

/// The pause between two copies to the second worker.
const REPLICATION_PERIOD: Duration = Duration::from_secs(1);
/// Limit on the facts of one copy, whose content must arrive within the time for a reply.
const COPIED_FACTS_MAX: usize = 64;

impl CommandState {
    /// Reports while the command runs, and once more at its end.
    pub(super) async fn report(self: Arc<Self>, is_detached: bool) {
        while is_detached && self.ending.run_until_cancelled(tokio::time::sleep(REPLICATION_PERIOD)).await.is_some() {
            self.replicate().await;
        }
        self.ending.cancelled().await;

        self.report_use().await;
        if is_detached {
            self.replicate().await;
        }
    }

    async fn report_use(&self) {
        let questions = {
            let mut used = locked(&self.copy.used);
            let count = used.order.len();
            let reported = std::mem::replace(&mut used.reported, count);
            used.order[reported..].to_vec()
        };
        if !questions.is_empty() {
            let request = ViewRequest::Used { program: self.attempt.program, questions };
            drop(self.links.request(self.links.origin(), &request).await);
        }
    }

    /// The device that has a copy already, or else the first one that could run the task.
    fn replica(&self) -> Option<(DeviceId, usize)> {
        let members = self.links.other_members();
        let earlier = locked(&self.copy.used).replica.filter(|(device, _)| members.contains(device));
        earlier.or_else(|| Some((*self.attempt.other_workers.iter().find(|device| members.contains(device))?, 0)))
    }

    async fn replicate(&self) {
        let Some(shell) = self.copy.shell() else { return };
        while let Some((device, copied)) = self.replica() {
            let questions =
                Vec::from_iter(locked(&self.copy.used).order.iter().skip(copied).take(COPIED_FACTS_MAX).cloned());
            if questions.is_empty() {
                return;
            }

            let request = ViewRequest::Keep { shell: shell.clone(), facts: self.copy.record.facts_for(&questions) };
            if !matches!(self.links.request(device, &request).await, Ok(ViewReply::Done)) {
                return;
            }
            locked(&self.copy.used).replica = Some((device, copied + questions.len()));
        }
    }
}

/// Keeps a copy for the worker `sender`, and fetches the content from there. Returns whether it has.
pub(crate) async fn keep_copy(
    hub: &ViewHub,
    (sender, greeting): (DeviceId, ViewGreeting),
    shell: ShellState,
    facts: Vec<ViewFact>,
) -> bool {
    let copy = hub.copy(&greeting.view);
    let hashes = facts.iter().filter_map(|(_, answer)| answer.content());
    let missing = Vec::from_iter(hashes.filter(|hash| !hub.0.content.has(*hash)));
    if copy.merge(facts).is_err() {
        return false;
    }
    copy.set_shell(shell);
    copy.keep();

    let links = DeviceLinks::new(hub.clone(), greeting);
    missing.is_empty() || matches!(links.request(sender, &ViewRequest::Fetch(missing)).await, Ok(ViewReply::Done))
}
