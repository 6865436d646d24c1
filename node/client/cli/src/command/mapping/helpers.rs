//! Says at the end of a `map` which devices could not help, and why.

use crate::client::ApiClient;
use crate::gain::{TaskRun, dropped_devices};
use rc_node_model::api::{ExplainRowView, HistoryView};
use rc_node_model::reasons::ReasonKind;
use rc_node_model::routes::{EXPLAIN, HISTORY, PEERS};
use std::collections::{BTreeMap, BTreeSet};

/// A device that cannot run the command has failed at one of the first tasks.
const READ_MAX: usize = 24;
/// A shorter transfer is no reason to leave a device out.
const FETCH_SECONDS_MIN: f64 = 0.5;

/// The devices that have run a command to its end.
#[derive(Default)]
pub(super) struct HelpingDevices {
    ids: BTreeSet<String>,
    first_tasks: BTreeSet<String>,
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

impl HelpingDevices {
    pub(super) fn add(&mut self, run: &TaskRun, has_succeeded: bool) {
        self.ids.insert(run.device.clone());
        // A command that fails everywhere says nothing about a device.
        self.first_tasks.extend(has_succeeded.then(|| run.task.clone()));
        if self.first_tasks.len() > READ_MAX {
            self.first_tasks.pop_last();
        }
    }

    /// A line for each reason. The user has asked for the devices of `only`, if any, and not for the `excluded` ones.
    pub(super) async fn explain_idle(
        &self,
        client: &mut ApiClient,
        only: &[String],
        excluded: &[String],
    ) -> Vec<String> {
        // One command needs no second device.
        let Some(task) = self.first_tasks.iter().nth(1) else { return Vec::new() };
        let mut idle = client.call(PEERS.call()).await.unwrap_or_default();
        let (dropped, notice) = if idle.len() > 1 { dropped_devices(client, task).await } else { None }.unzip();
        let dropped = dropped.unwrap_or_default();
        idle.retain(|peer| !self.ids.contains(&peer.id) && !peer.only_submits() && !dropped.contains(&peer.name));
        idle.retain(|peer| (only.is_empty() || only.contains(&peer.name)) && !excluded.contains(&peer.name));
        if idle.is_empty() {
            return Vec::from_iter(notice);
        }

        let rows = client.call(EXPLAIN.of(task)).await.map(|view| view.rows).unwrap_or_default();
        // Users may keep their own computer free, and need no reminder of that after each job.
        let is_kept_free =
            |row: &ExplainRowView| row.causes.iter().any(|it| matches!(it.kind(), ReasonKind::TypeNotAllowed { .. }));
        idle.retain(|peer| !peer.me || !rows.iter().any(|row| row.device_id == peer.id && is_kept_free(row)));
        let mut reasons: BTreeMap<_, _> =
            rows.iter().filter_map(|row| Some((row.device_id.clone(), obstacle(row)?))).collect();
        for task in &self.first_tasks {
            let facts = client.call(HISTORY.of(task)).await.unwrap_or_default();
            let error = |fact: HistoryView| Some((fact.device_id?, fact.text.split_once(": ")?.1.to_owned()));
            reasons.extend(
                facts.into_iter().filter(|fact| fact.fact == "closed" && fact.cause.is_none()).filter_map(error),
            );
        }

        let mut names: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (why, name) in idle.into_iter().filter_map(|peer| Some((reasons.remove(&peer.id)?, peer.name))) {
            names.entry(why).or_default().push(name);
        }
        names
            .iter()
            .map(|(why, names)| format!("rc-node: {} could not help: {why}", names.join(", ")))
            .chain(notice)
            .collect()
    }
}
