//! Explains a placement: for every device, what rules it out, what would help, and its score.

use super::candidate::PlacementCandidate;
use super::contention::{ContentionTerms, ResourceDemand, ResourceSupply, contention};
use super::fetch::{FetchEstimate, FetchEstimates};
use super::filter::unmet;
use super::names::namesakes;
use super::pick::{ScoreAdjustments, sort};
use super::remedy::PlacementRemedy;
use super::score::{ScoreTerms, score};
use super::speed::DeviceSpeeds;
use super::unmet::UnmetRequirement;
use crate::id::{DeviceId, TaskId};
use crate::task::{Reason, TaskSpec};
use crate::time::TimeSpan;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

/// One device in an explanation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ExplanationRow {
    /// The device.
    pub device: DeviceId,
    /// The name in its record. If another device has the same name, the first characters of the id are appended.
    pub name: String,
    /// Everything that rules it out; empty if it fits.
    pub unmet: Vec<UnmetRequirement>,
    /// The remedy for each entry of `unmet`.
    pub remedies: Vec<PlacementRemedy>,
    /// Its score, or what it would score if it fitted.
    pub terms: ScoreTerms,
    /// The task's data that it would have to fetch; `None` if it lacks nothing, or the task has no large data.
    pub fetch: Option<FetchEstimate>,
    /// The speed that it advertises, in thousandths of that of an ordinary core.
    pub speed_permille: Option<u32>,
    /// Its bonus for being faster than other devices, parts per million.
    pub speed_bonus: u32,
    /// The weighted sum of the terms and `speed_bonus`, less the cost of `fetch`, parts per million; not below 0.
    pub total: u32,
    /// The share of its free resources that the task asks for: among waiting tasks of equal dynamic priority, the one
    /// with the highest total goes first. Leaves out the waiting time, which is equal for tasks submitted together.
    pub contention: ContentionTerms,
    /// It failed this task or work like it, crashed with it, or does not grant its paths, and is avoided while another
    /// device fits.
    pub avoided: bool,
    /// The reason for `avoided`, in words. The caller fills it in, because [`explain`] does not know it.
    pub objection: Option<&'static str>,
    /// Running tasks according to its record.
    pub active_tasks: u32,
    /// Waiting tasks according to its record.
    pub queued_tasks: u32,
    /// Tasks that it runs at the same time.
    pub max_concurrent_tasks: u32,
    /// Whether [`super::pick`] chooses it, if avoided devices are left out while another one fits.
    pub chosen: bool,
}

/// Returns one row per candidate. The devices that fit come first, from best to worst and with avoided devices last.
/// The other devices follow, sorted by id.
///
/// `failed` has the devices to avoid, for whatever reason: they get the task only if no other device fits (rule 23a).
#[must_use]
pub fn explain<'a>(
    task: TaskId,
    spec: &TaskSpec,
    candidates: impl IntoIterator<Item = PlacementCandidate<'a>>,
    failed: &BTreeSet<DeviceId>,
) -> Vec<ExplanationRow> {
    explain_fetching(task, spec, candidates, failed, &FetchEstimates::default())
}

/// Like [`explain`], for a task whose data some devices would have to fetch.
pub(crate) fn explain_fetching<'a>(
    task: TaskId,
    spec: &TaskSpec,
    candidates: impl IntoIterator<Item = PlacementCandidate<'a>>,
    failed: &BTreeSet<DeviceId>,
    fetches: &FetchEstimates,
) -> Vec<ExplanationRow> {
    let candidates: Vec<_> = candidates.into_iter().collect();
    let mut unique_names =
        namesakes(candidates.iter().map(|candidate| (candidate.record.device, &*candidate.record.capacity.name)));
    let speeds = DeviceSpeeds::of(candidates.iter().map(|candidate| candidate.record));
    let adjustments = ScoreAdjustments { spec, speeds: &speeds, fetches };

    let mut rows = Vec::with_capacity(candidates.len());
    for candidate in &candidates {
        let record = candidate.record;
        let name = unique_names.remove(&record.device).unwrap_or_else(|| record.capacity.name.clone());
        rows.push(explain_candidate(candidate, name, failed, adjustments));
    }

    rows.sort_by_key(|row| (!row.unmet.is_empty(), row.avoided, row.device));
    let fitting_count = rows.partition_point(|row| row.unmet.is_empty());
    let (fitting, ruled_out) = rows.split_at_mut(fitting_count);
    let preferred_count = fitting.partition_point(|row| !row.avoided);
    let (preferred, avoided) = fitting.split_at_mut(preferred_count);
    for group in [preferred, avoided] {
        sort(task, group, adjustments, |row| (row.device, row.terms));
    }
    // Scores do not matter for devices that do not fit.
    ruled_out.sort_by_key(|row| row.device);

    if let Some(best) = fitting.first_mut() {
        best.chosen = true;
    }
    rows
}

/// The device that comes closest to fitting; `None` if a device fits, or none is known.
#[must_use]
pub fn nearest_row(rows: &[ExplanationRow]) -> Option<&ExplanationRow> {
    rows.iter()
        .min_by_key(|row| (UnmetRequirement::distance(&row.unmet), row.device))
        .filter(|row| !row.unmet.is_empty())
}

/// The device that comes closest to fitting, as text with everything that rules it out, and the reason to show for a
/// task that waits for it. `None` if a device fits, or none is known.
#[must_use]
pub fn nearest(rows: &[ExplanationRow]) -> Option<(Reason, String)> {
    let nearest = nearest_row(rows)?;

    // A lasting obstacle takes precedence, because the task would still wait after the temporary ones end.
    let lasting = nearest.unmet.iter().find(|unmet| !unmet.is_temporary());
    let reason = lasting.or(nearest.unmet.first())?.reason();

    let name = if nearest.name.is_empty() { nearest.device.to_string() } else { nearest.name.clone() };
    let unmet: Vec<_> = nearest.unmet.iter().map(ToString::to_string).collect();
    Some((reason, format!("nearest is {name}: {}", unmet.join("; "))))
}

fn explain_candidate(
    candidate: &PlacementCandidate<'_>,
    name: String,
    failed: &BTreeSet<DeviceId>,
    adjustments: ScoreAdjustments<'_>,
) -> ExplanationRow {
    let ScoreAdjustments { spec, speeds, fetches } = adjustments;
    let record = candidate.record;
    let terms = score(spec, candidate);
    let unmet = unmet(spec, candidate);

    ExplanationRow {
        device: record.device,
        remedies: unmet.iter().map(|unmet| unmet.remedy_as(record, &name).for_task(spec)).collect(),
        name,
        unmet,
        terms,
        fetch: fetches.of(record.device),
        speed_permille: record.capacity.speed_permille,
        speed_bonus: speeds.bonus(spec, record.device),
        total: adjustments.shown_total(record.device, terms),
        contention: contention(
            ResourceDemand::of(&spec.requirements),
            ResourceSupply::of(&record.capacity),
            TimeSpan::ZERO,
        ),
        avoided: failed.contains(&record.device),
        objection: None,
        active_tasks: candidate.active_tasks(),
        queued_tasks: record.queued_tasks,
        max_concurrent_tasks: record.capacity.max_concurrent_tasks,
        chosen: false,
    }
}
