//! The remarks at the end of a job: which commands ran again, and which device seems to differ from the others.

use crate::client::ApiClient;
use rc_node_model::reasons::Repetition;
use rc_node_model::routes::EXPLAIN;
use rc_scheduler::DROPPED_FROM_JOB;
use std::collections::BTreeMap;

/// The facts about the commands that have ended.
#[derive(Debug, Default)]
pub(crate) struct JobRemarks {
    pub(crate) repeated: Vec<Repetition>,
    /// For each device, its successful commands, and those among them that printed errors.
    successes: BTreeMap<String, (u32, u32)>,
}

impl JobRemarks {
    /// `success` is the device of a command that has succeeded, and whether it has printed errors.
    pub(crate) fn add(&mut self, repeated: &[Repetition], success: Option<(&String, bool)>) {
        repeated.iter().for_each(|it| it.clone().add_to(&mut self.repeated));
        if let Some((device, has_errors)) = success {
            let (all, with_errors) = self.successes.entry(device.clone()).or_default();
            (*all, *with_errors) = (*all + 1, *with_errors + u32::from(has_errors));
        }
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        let odd = match Vec::from_iter(self.successes.iter().filter(|(_, (_, with_errors))| *with_errors > 0))[..] {
            // One command among several has more likely met a bad file.
            [(device, (all, with_errors))] if self.successes.len() > 1 && *with_errors >= 2.min(*all) => Some(format!(
                "only {device} printed errors, in {with_errors} of its {all} commands; check those results, and use --with \
                 if its programs differ"
            )),
            _ => None,
        };
        self.repeated.iter().map(Repetition::words).chain(odd).collect()
    }
}

/// The devices that got no more commands of this task's job, and a line that says so.
pub(crate) async fn dropped_devices(client: &mut ApiClient, task: &str) -> Option<(Vec<String>, String)> {
    let rows = client.call(EXPLAIN.of(task)).await.ok()?.rows;
    let names =
        Vec::from_iter(rows.into_iter().filter(rc_node_model::compat::is_dropped_from_job).map(|row| row.device));
    let line = format!("rc-node: {} got no more work: {DROPPED_FROM_JOB}", names.join(", "));
    (!names.is_empty()).then_some((names, line))
}
