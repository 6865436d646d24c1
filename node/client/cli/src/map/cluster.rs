//! Looks at the devices while a `map` runs: how many commands keep them busy, which are lost, and whether any runs the
//! command at all.

use super::report::MapReport;
use crate::client::ApiClient;
use crate::error::{CliError, ExitKind};
use crate::follow::explanation::advice;
use crate::notices::NoticeKind;
use crate::session::NodeSession;
use rc_node_client::follow::{NoFitReason, NoFitTimer};
use rc_node_client::prepare::inline_room;
use rc_node_map::window::{JOBS_MAX, JOBS_MIN};
use rc_node_map::work::MapContext;
use rc_node_model::api::PeerView;
use rc_node_model::routes::{NOT_LIVE, PEERS, TASK};
use rc_node_model::states::DeviceState;
use std::collections::BTreeSet;

/// Files under way for each task that the devices can run at once: while some are worked on, others travel.
const AHEAD: usize = 2;

/// Notices when no device runs the command, because the wait would be silent and without an end.
pub(super) struct MapStallDetector {
    no_fit: NoFitTimer,
    said: bool,
}

/// Tells the jobs what the cluster is like now. Returns its devices, unless the node is about to start again.
pub(super) async fn look_at_cluster(work: &MapContext, client: &mut ApiClient) -> Option<Vec<PeerView>> {
    let room = inline_room(client).await;
    work.inline.borrow_mut().room = room;

    let peers = client.call(PEERS.call()).await.ok()?;
    work.inline.borrow_mut().is_alone = peers.iter().all(|peer| peer.me || !is_online(peer) || peer.only_submits());
    Some(peers)
}

fn is_online(peer: &PeerView) -> bool {
    !matches!(peer.state(), Some(DeviceState::NotResponding | DeviceState::Offline))
}

/// Whether the device with this id has got one of the commands under way.
async fn has_open_command(work: &MapContext, client: &mut ApiClient, device: &str) -> bool {
    let open = Vec::from_iter(work.tasks.borrow().values().cloned());
    for id in open {
        let Ok(task) = client.call(TASK.of(&id).query(&NOT_LIVE)).await else { break };
        if task.attempts.iter().any(|attempt| attempt.device_id == device) {
            return true;
        }
    }
    false
}

/// Names the devices with work of this job that were `online` at the last look, and no longer answer.
pub(super) async fn note_outages(
    work: &MapContext,
    client: &mut ApiClient,
    peers: &[PeerView],
    online: &mut BTreeSet<String>,
    report: &mut MapReport,
) {
    for peer in peers {
        if peer.state() == Some(DeviceState::Draining) {
            // It is about to stop, and will not be cut off.
            online.remove(&peer.name);
        } else if is_online(peer) {
            online.insert(peer.name.clone());
        } else if online.remove(&peer.name)
            && (report.helpers.contains(&peer.id) || has_open_command(work, client, &peer.id).await)
        {
            let effect =
                "commands may run twice, and `rc-node result` may then show the other result; the files here stay";
            report.notice((
                NoticeKind::Differs,
                format!("{} does not answer. If it is only cut off, {effect}", peer.name),
            ));
        }
    }
}

/// The number of files under way that keeps all devices busy.
pub(super) fn slots(peers: &[PeerView]) -> usize {
    let works = |peer: &&PeerView| {
        let accepts = matches!(peer.state(), Some(DeviceState::Idle | DeviceState::Working));
        accepts && !peer.only_submits() && peer.task_types.iter().any(|offered| offered == "command")
    };
    let slots: u32 = peers.iter().filter(works).filter_map(|peer| peer.max_concurrent_tasks).sum();
    (slots as usize * AHEAD).clamp(JOBS_MIN, JOBS_MAX)
}

impl MapStallDetector {
    pub(super) fn new() -> Self {
        Self { no_fit: NoFitTimer::default(), said: false }
    }

    /// Looks at the oldest task under way, if there is any.
    pub(super) async fn look(
        &mut self,
        session: &mut NodeSession,
        task: Option<String>,
        report: &mut MapReport,
    ) -> Result<(), CliError> {
        let Some(task) = task.filter(|_| !self.said) else {
            self.no_fit = NoFitTimer::default();
            return Ok(());
        };

        // The wait for its result reports a task that cannot be read.
        let Ok(task) = session.client.call(TASK.of(&task).query(&NOT_LIVE)).await else { return Ok(()) };
        let Some(NoFitReason { words: why, .. }) = self.no_fit.verdict(&task) else { return Ok(()) };
        if report.ended() == 0 {
            let hint = advice(session, &task.task_id).await;
            return Err(CliError::new(ExitKind::ExecOurs, "no device can run this command", why, hint));
        }
        self.said = true;
        report.progress.notice(&format!("rc-node: waiting for a device: {why}"));
        Ok(())
    }
}
