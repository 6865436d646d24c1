//! Says why devices have got none of a job's tasks, or no more of them.

use crate::client::ApiClient;
use rc_node_model::api::{ExplainRowView, PeerView, TimelineState, TimelineView};
use rc_node_model::reasons::ReasonKind;
use rc_node_model::routes::EXPLAIN;
use rc_scheduler::{DROPPED_FROM_JOB, FAILING_IN_JOB};
use std::collections::BTreeMap;

/// A shorter transfer is no reason to leave a device out.
const FETCH_SECONDS_MIN: f64 = 0.5;

/// The devices that got no more tasks of a job, by the reason.
#[derive(Default)]
pub(crate) struct DroppedDevices(BTreeMap<String, Vec<String>>);

/// Whether a device gets no more commands of a job.
fn is_dropped_from_job(row: &ExplainRowView) -> bool {
    matches!(row.avoided_because.as_deref(), Some(DROPPED_FROM_JOB | FAILING_IN_JOB))
}

impl DroppedDevices {
    /// Asks about the job of this task.
    pub(crate) async fn of(client: &mut ApiClient, task: &str) -> Self {
        let rows = client.call(EXPLAIN.of(task)).await.map(|view| view.rows).unwrap_or_default();
        let mut dropped = Self::default();
        for row in rows.into_iter().filter(is_dropped_from_job) {
            dropped.0.entry(row.avoided_because.unwrap_or_default()).or_default().push(row.device);
        }
        dropped
    }

    /// Whether commands have failed on a device, and then succeeded on another one.
    pub(crate) fn is_proven_faulty(&self, device: &String) -> bool {
        self.0.get(rc_scheduler::DROPPED_FROM_JOB).is_some_and(|names| names.contains(device))
    }

    /// Leaves out a device that another notice explains.
    pub(crate) fn forget(&mut self, device: &str) {
        self.0.values_mut().for_each(|names| names.retain(|name| name != device));
        self.0.retain(|_, names| !names.is_empty());
    }

    pub(crate) fn notice(&self) -> Option<String> {
        let parts = self.0.iter().map(|(reason, names)| format!("{} got no more work: {reason}", names.join(", ")));
        (!self.0.is_empty()).then(|| format!("rc-node: {}", Vec::from_iter(parts).join("; ")))
    }
}

fn obstacle(row: &ExplainRowView) -> Option<String> {
    // The job's own tasks may have caused that.
    let causes = row.causes.iter().filter(|cause| !matches!(cause.kind(), ReasonKind::QueueFull { .. }));
    // A device installs software only when nothing else is in the way.
    let (software, others): (Vec<_>, _) =
        causes.partition(|cause| matches!(cause.kind(), ReasonKind::SoftwareNotInstalled));
    let causes = [others, software].into_iter().find(|causes| !causes.is_empty());
    let unmet = causes.map(|causes| Vec::from_iter(causes.iter().map(|cause| cause.text())).join("; "));

    let fetch = row.fetch.as_ref().filter(|fetch| fetch.seconds >= FETCH_SECONDS_MIN);
    unmet.or_else(|| row.avoided_because.clone()).or_else(|| Some(format!("it {}", fetch?.text)))
}

/// Whether the user has kept the job away from this device, and needs no reminder of that.
fn is_unwanted(peer: &PeerView, row: &ExplainRowView) -> bool {
    peer.only_submits()
        || row.causes.iter().any(|cause| match cause.kind() {
            ReasonKind::Excluded | ReasonKind::NotIncluded => true,
            ReasonKind::TypeNotAllowed { .. } => peer.me,
            _ => false,
        })
}

/// A line for each reason that now keeps a job's tasks from devices that have completed none of them.
pub(super) async fn explain(client: &mut ApiClient, timeline: &TimelineView, peers: &[PeerView]) -> Vec<String> {
    let mut idle = Vec::from_iter(peers);
    let mut task = None;
    for lane in &timeline.lanes {
        if let Some(attempt) = lane.attempts.iter().rfind(|attempt| attempt.state == TimelineState::Completed) {
            idle.retain(|peer| peer.shown_name() != lane.device);
            task = Some(&attempt.task_id);
        }
    }
    let Some(task) = task else { return Vec::new() };

    let mut names = BTreeMap::<_, Vec<_>>::new();
    for row in client.call(EXPLAIN.of(task)).await.map(|view| view.rows).unwrap_or_default() {
        if idle.iter().any(|peer| peer.id == row.device_id && !is_unwanted(peer, &row))
            && let Some(why) = obstacle(&row)
        {
            names.entry(why).or_default().push(row.device);
        }
    }
    names.iter().map(|(why, names)| format!("{} could not help: {why}", names.join(", "))).collect()
}
