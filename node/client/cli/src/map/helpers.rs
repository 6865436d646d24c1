//! Says at the end of a `map` which devices have tried its commands in vain, and why.

use crate::client::ApiClient;
use crate::follow::job::idle_devices::DroppedDevices;
use rc_node_model::api::HistoryView;
use rc_node_model::reasons::Repetition;
use rc_node_model::routes::{HISTORY, PEERS};
use rc_node_outcome::task_end::TaskRun;
use std::collections::{BTreeMap, BTreeSet};

/// A device that cannot run the command has failed at one of the first tasks.
const READ_MAX: usize = 24;

/// The devices that have run a command to its end.
#[derive(Default)]
pub(super) struct HelpingDevices {
    ids: BTreeSet<String>,
    first_tasks: BTreeSet<String>,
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

    /// Whether the device with this id has run a command to its end.
    pub(super) fn contains(&self, device: &str) -> bool {
        self.ids.contains(device)
    }

    /// A line for each reason, unless a notice about `repeated` attempts names the device or the reason.
    pub(super) async fn explain_failing(&self, client: &mut ApiClient, repeated: &[Repetition]) -> Vec<String> {
        // One command needs no second device.
        let Some(task) = self.first_tasks.iter().nth(1) else { return Vec::new() };
        let mut idle = client.call(PEERS.call()).await.unwrap_or_default();
        let mut dropped =
            if idle.len() > 1 { DroppedDevices::of(client, task).await } else { DroppedDevices::default() };
        idle.retain(|peer| {
            !self.ids.contains(&peer.id) && !peer.only_submits() && !dropped.is_proven_faulty(&peer.name)
        });
        idle.retain(|peer| repeated.iter().all(|attempts| attempts.device != peer.shown_name()));
        if idle.is_empty() {
            return Vec::from_iter(dropped.notice());
        }

        let mut reasons = BTreeMap::<String, String>::new();
        for task in &self.first_tasks {
            let facts = client.call(HISTORY.of(task)).await.unwrap_or_default();
            let error = |fact: HistoryView| Some((fact.device_id?, fact.text.split_once(": ")?.1.to_owned()));
            reasons.extend(
                facts.into_iter().filter(|fact| fact.fact == "closed" && fact.cause.is_none()).filter_map(error),
            );
        }
        reasons.retain(|_, why| repeated.iter().all(|attempts| attempts.message != *why));

        let mut names: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (why, name) in idle.into_iter().filter_map(|peer| Some((reasons.remove(&peer.id)?, peer.name))) {
            dropped.forget(&name);
            names.entry(why).or_default().push(name);
        }
        names
            .iter()
            .map(|(why, names)| format!("rc-node: {} could not help: {why}", names.join(", ")))
            .chain(dropped.notice())
            .collect()
    }
}
