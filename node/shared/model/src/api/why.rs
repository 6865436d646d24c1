//! Explains a task's placement: its state, and how each device compares.

use super::cluster::{TermsView, unit};
use super::{DeviceNames, ErrorView};
use crate::explanation::TaskExplanation;
use crate::reasons::{CodedReason, ViewObstacle};
use rc_node_base::calendar::timestamp::rfc3339;
use rc_node_base::units::{show_estimate, show_size};
use rc_scheduler::{
    Blocked, ContentionTerms, DeviceId, ExplanationRow, FetchEstimate, PlacementRemedy, UnmetRequirement, shell_word,
};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::time::Duration;

/// The explanation for a task; identical on every device with the same view.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExplainView {
    /// The task's state.
    pub task: ExplainedView,
    /// The current placement, as it was decided.
    pub placement: Option<DecidedView>,
    /// A hash of everything the explanation is based on: the task's facts, the devices' records, and which devices are
    /// online.
    pub view_hash: String,
    /// The device that would be chosen now; `null` if no suitable device has room.
    pub chosen: Option<String>,
    /// The second choice.
    pub runner_up: Option<String>,
    /// Every device in its current state, best first.
    pub rows: Vec<ExplainRowView>,
}

/// A task's state, from its facts.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExplainedView {
    /// The task's id; `null` if it was not submitted.
    pub task_id: Option<String>,
    /// The task's type.
    pub task_type: String,
    /// The submitter; at equal priority, submitters take turns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub submitter: Option<String>,
    /// The status, as in a list.
    pub status: String,
    /// Why it does not run, as a fixed word.
    pub reason: Option<String>,
    /// The same as text.
    pub detail: Option<String>,
    /// The reason with its code, in plain words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<CodedReason>,
    /// Earliest start of the next attempt.
    pub not_before: Option<String>,
    /// Why it failed.
    pub error: Option<ErrorView>,
}

/// A past placement. The terms of its score are not recorded.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[expect(missing_docs, reason = "the fields are named for what they are")]
pub struct DecidedView {
    pub device: String,
    pub device_id: String,
    /// The device that coordinated the task and chose this one.
    pub guardian: String,
    pub guardian_id: String,
    pub epoch: u64,
    pub attempt: u32,
    /// From 0 to 1.65.
    pub score: f64,
    pub outcome: String,
    /// How the attempt ended, if it has neither a result nor an error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<CodedReason>,
}

/// How one device compares.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExplainRowView {
    /// The device's name.
    pub device: String,
    /// The device's id.
    pub device_id: String,
    /// Requirements that it does not meet, as text.
    pub unmet: Vec<String>,
    /// The same with codes, in plain words.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub causes: Vec<CodedReason>,
    /// Changes that would make the task run there; `null` if it is suitable and has room.
    pub would_run: Option<WouldRunView>,
    /// The terms of the score, from 0 to 1.
    pub terms: TermsView,
    /// The task's data that it would have to fetch first; missing if it has all, or if the task has little.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fetch: Option<FetchView>,
    /// The speed of its fastest core, where 100 is ordinary, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub speed: Option<u32>,
    /// Its bonus for being faster than other devices, up to 0.6; missing if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub speed_bonus: Option<f64>,
    /// Weighted sum of the terms and `speed_bonus`, less the `cost` of `fetch`; from 0 to 1.65.
    pub score: f64,
    /// The tie-breaker among equally urgent tasks that wait for the same device.
    pub contention: ContentionView,
    /// Whether it is avoided while others are suitable: this task or such tasks failed there, or its owner does not
    /// grant the task's files.
    pub avoided: bool,
    /// Which of these it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub avoided_because: Option<String>,
    /// Number of tasks that it runs, by its own report.
    pub active_tasks: u32,
    /// Number of tasks that wait there.
    pub queued_tasks: u32,
    /// Maximum number of tasks that it runs at once.
    pub max_concurrent_tasks: u32,
    /// Whether it would be chosen now.
    pub chosen: bool,
}

/// The data of a task that a device lacks.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct FetchView {
    /// Its length.
    pub bytes: u64,
    /// The time that fetching it would take, at the rates that the devices have measured.
    pub seconds: f64,
    /// The amount that is subtracted from the score: less than 0.75, and 0.5 more without a warm process.
    pub cost: f64,
    /// The same in words.
    pub text: String,
}

impl FetchView {
    fn new(fetch: FetchEstimate) -> Self {
        let time = Duration::from_millis(fetch.time.as_ms());
        let data = (fetch.bytes > 0 || !fetch.is_cold)
            .then(|| format!("would fetch {}, about {}", show_size(fetch.bytes), show_estimate(time)));
        let parts = data.into_iter().chain(fetch.is_cold.then(|| "has no warm process for it".to_owned()));
        let text = Vec::from_iter(parts).join("; ");
        Self { bytes: fetch.bytes, seconds: time.as_secs_f64(), cost: unit(fetch.cost()), text }
    }
}

/// The share of a device's free resources that a task requests, from 0 to 1. Among equally urgent tasks that arrived
/// together, the one with the highest `total` goes first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ContentionView {
    /// `min_cpu_cores` as a share of the idle cores.
    pub cpu: f64,
    /// `bandwidth_mbps` as a share of the bandwidth.
    pub io: f64,
    /// `0.4 cpu + 0.5 io`; up to 0.1 more while the task waits, reached after one second.
    pub total: f64,
}

impl ContentionView {
    fn new(terms: ContentionTerms) -> Self {
        Self { cpu: unit(terms.cpu), io: unit(terms.io), total: unit(terms.total()) }
    }
}

/// Changes that would make a task run on a device; all of them are needed together.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WouldRunView {
    /// Changed requirements, as flags of `submit`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub flags: Vec<String>,
    /// When the device's own restrictions end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    /// A command that does the same before that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sooner: Option<String>,
    /// Settings or commands for the device's owner.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub owner: Vec<String>,
    /// Events without a known time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub when: Vec<String>,
    /// `when`, `owner` and `flags` with codes, in plain words.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remedies: Vec<CodedReason>,
    /// Nothing would help.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub never: bool,
}

impl WouldRunView {
    fn new(remedies: &[PlacementRemedy]) -> Option<Self> {
        let mut view = Self::default();
        let mut at = None;
        for remedy in remedies {
            match remedy {
                PlacementRemedy::Ask(flag) => view.flags.push(flag.clone()),
                PlacementRemedy::At(wall_ms) => at = at.max(Some(*wall_ms)),
                PlacementRemedy::When(what) => view.when.push((*what).to_owned()),
                PlacementRemedy::Owner(what) => view.owner.push(what.clone()),
                PlacementRemedy::Never => view.never = true,
            }
        }
        view.at = at.map(rfc3339);
        (!remedies.is_empty()).then_some(view)
    }
}

impl ExplainRowView {
    /// Whether it runs as many tasks as it can.
    #[must_use]
    pub const fn is_full(&self) -> bool {
        self.active_tasks >= self.max_concurrent_tasks
    }

    /// Whether the task could start there at once.
    fn is_open(&self) -> bool {
        self.unmet.is_empty() && !self.is_full()
    }

    fn new(row: &ExplanationRow, name: String) -> Self {
        let t = row.terms;
        let mut would_run = WouldRunView::new(&row.remedies);
        let timed = row.remedies.iter().zip(&row.unmet).filter(|(remedy, _)| matches!(remedy, PlacementRemedy::At(_)));
        if let [(_, UnmetRequirement::Blocked { by: Blocked::Paused, .. })] = timed.collect::<Vec<_>>()[..] {
            would_run.get_or_insert_default().sooner = Some(format!("rc-node peers resume {}", shell_word(&name)));
        }

        let mut view = Self {
            device: name,
            device_id: row.device.to_string(),
            unmet: row.unmet.iter().map(unmet_words).collect(),
            causes: row.unmet.iter().map(CodedReason::from).collect(),
            would_run,
            terms: TermsView::new([t.cpu, t.memory, t.load, t.network, t.affinity]),
            fetch: row.fetch.map(FetchView::new),
            speed: row.speed_permille.map(|permille| permille / 10),
            speed_bonus: (row.speed_bonus > 0).then(|| unit(row.speed_bonus)),
            score: unit(row.total),
            contention: ContentionView::new(row.contention),
            avoided: row.avoided,
            avoided_because: row.objection.map(str::to_owned),
            active_tasks: row.active_tasks,
            queued_tasks: row.queued_tasks,
            max_concurrent_tasks: row.max_concurrent_tasks,
            chosen: false,
        };

        if view.is_full() {
            view.would_run.get_or_insert_default().when.push("a task there has ended".to_owned());
        }

        if let Some(would_run) = &mut view.would_run {
            would_run.remedies = CodedReason::remedies(row);
        }
        view
    }
}

fn unmet_words(unmet: &UnmetRequirement) -> String {
    match ViewObstacle::attached(unmet) {
        Some(_) => CodedReason::from(unmet).text().to_owned(),
        None => unmet.to_string(),
    }
}

impl ExplainView {
    /// Converts an explanation. Device names come from the explanation itself, so that they are the same on every
    /// device.
    #[must_use]
    pub fn new(explanation: &TaskExplanation) -> Self {
        let rows = &explanation.rows;
        let named = rows.iter().filter(|row| !row.name.is_empty());
        let names = RowNames(named.map(|row| (row.device, row.name.clone())).collect());
        let mut devices: Vec<_> = rows.iter().map(|row| ExplainRowView::new(row, names.name(row.device))).collect();
        // A full device is suitable, and the task may wait for it, but it is not chosen.
        let mut open = devices.iter_mut().filter(|row| row.is_open());
        let chosen = open.next().map(|row| {
            row.chosen = true;
            row.device.clone()
        });
        let runner_up = open.next().map(|row| row.device.clone());

        let placed = |placed: &crate::explanation::DecidedPlacement| DecidedView {
            device: names.name(placed.device),
            device_id: placed.device.to_string(),
            guardian: names.name(placed.guardian),
            guardian_id: placed.guardian.to_string(),
            epoch: placed.epoch.0,
            attempt: placed.attempt,
            score: unit(placed.score_ppm),
            outcome: placed.outcome.clone(),
            cause: CodedReason::of_outcome(&placed.outcome),
        };

        let error = explanation.error.as_ref();
        Self {
            task: ExplainedView {
                task_id: explanation.task.map(|task| task.to_string()),
                task_type: explanation.task_type.clone(),
                submitter: explanation.submitter.clone().or_else(|| Some(names.name(explanation.accepted_by?))),
                status: explanation.status.word().to_owned(),
                reason: explanation.reason.map(|reason| reason.word().to_owned()),
                detail: explanation.detail.clone(),
                cause: explanation.cause.clone(),
                not_before: explanation.not_before_wall_ms.map(rfc3339),
                error: error
                    .map(|(class, message)| ErrorView { class: class.word().to_owned(), message: message.clone() }),
            },
            placement: explanation.placed.as_ref().map(placed),
            view_hash: format!("{:016x}", explanation.view_hash),
            chosen,
            runner_up,
            rows: devices,
        }
    }
}

/// The names of devices in an explanation.
struct RowNames(HashMap<DeviceId, String>);

impl DeviceNames for RowNames {
    fn name(&self, device: DeviceId) -> String {
        self.0.get(&device).cloned().unwrap_or_else(|| device.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_device_is_suitable_but_not_chosen() {
        let record = |id: u8, name: &str, active_tasks| {
            let mut record = rc_scheduler::DeviceRecord {
                device: rc_scheduler::DeviceId([id; 16]),
                active_tasks,
                ..rc_scheduler::DeviceRecord::default()
            };
            record.capacity.name = name.to_owned();
            record.capacity.task_types = ["echo".to_owned()].into();
            record.capacity.max_concurrent_tasks = 1;
            record
        };
        let view = |records: &[rc_scheduler::DeviceRecord]| {
            let spec = rc_scheduler::TaskSpec { task_type: "echo".to_owned(), ..rc_scheduler::TaskSpec::idempotent() };
            let candidates = records.iter().map(rc_scheduler::PlacementCandidate::new);
            let rows = rc_scheduler::explain(rc_scheduler::TaskId::default(), &spec, candidates, &[].into());
            ExplainView::new(&TaskExplanation {
                task: None,
                task_type: spec.task_type,
                submitter: None,
                accepted_by: None,
                status: rc_scheduler::Status::Queued,
                reason: None,
                detail: None,
                cause: None,
                not_before_wall_ms: None,
                error: None,
                placed: None,
                view_hash: 0,
                rows,
            })
        };
        let full = view(&[record(1, "full", 1)]);
        assert_eq!((&full.chosen, full.rows[0].chosen, full.rows[0].unmet.len()), (&None, false, 0));
        assert_eq!(full.rows[0].would_run.as_ref().unwrap().when, ["a task there has ended"]);
        let both = view(&[record(1, "full", 1), record(2, "free", 0)]);
        assert_eq!((both.chosen.as_deref(), both.runner_up), (Some("free"), None));
    }

    #[test]
    fn a_pause_with_an_end_can_be_ended_sooner() {
        let mut record = rc_scheduler::DeviceRecord::default();
        record.capacity.name = "pixel".to_owned();
        record.capacity.task_types = ["echo".to_owned()].into();
        record.capacity.max_concurrent_tasks = 1;
        let mut block = |by, until| {
            record.capacity.blocked.insert(by);
            record.capacity.blocked_until_wall_ms.insert(by, until);
            let spec = rc_scheduler::TaskSpec { task_type: "echo".to_owned(), ..rc_scheduler::TaskSpec::idempotent() };
            let candidates = [rc_scheduler::PlacementCandidate::new(&record)];
            let rows = rc_scheduler::explain(rc_scheduler::TaskId::default(), &spec, candidates, &[].into());
            ExplainRowView::new(&rows[0], rows[0].name.clone()).would_run.unwrap()
        };
        let paused = block(Blocked::Paused, 951_782_400_000);
        assert_eq!(paused.at.as_deref(), Some("2000-02-29T00:00:00.000Z"));
        assert_eq!(paused.sooner.as_deref(), Some("rc-node peers resume pixel"));
        let closed = block(Blocked::Policy, 951_782_400_000);
        assert_eq!(closed.sooner, None, "its hours would still keep it from working");
    }

    #[test]
    fn remedies_are_combined() {
        let all = [
            PlacementRemedy::Ask("--min-memory-gb 3".to_owned()),
            PlacementRemedy::At(951_782_400_000),
            PlacementRemedy::At(1),
            PlacementRemedy::Owner("--allow command there".to_owned()),
        ];
        let view = WouldRunView::new(&all).unwrap();
        assert_eq!(view.flags, ["--min-memory-gb 3"]);
        assert_eq!(view.at.as_deref(), Some("2000-02-29T00:00:00.000Z"), "all of them must be over");
        assert_eq!((view.owner.len(), view.never), (1, false));
        assert_eq!(WouldRunView::new(&[]), None);
    }
}
