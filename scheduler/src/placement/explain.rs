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
use crate::device::DeviceRecord;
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
    /// Its name according to its record; if another device has the same, with the first characters of its id.
    pub name: String,
    /// Everything that rules it out; empty if it fits.
    pub unmet: Vec<UnmetRequirement>,
    /// For each of these, what would remove it.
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
    /// Which of these it is, in words; [`explain`] itself does not know.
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

/// One row per candidate: first those that fit, the best first and avoided ones last; then the others by device id.
#[must_use]
pub fn explain<'a>(
    task: TaskId,
    spec: &TaskSpec,
    candidates: impl IntoIterator<Item = PlacementCandidate<'a>>,
    failed: &BTreeSet<DeviceId>,
) -> Vec<ExplanationRow> {
    explain_fetching(task, spec, candidates, failed, &FetchEstimates::default())
}

/// The same for a task whose data some devices would have to fetch.
pub(crate) fn explain_fetching<'a>(
    task: TaskId,
    spec: &TaskSpec,
    candidates: impl IntoIterator<Item = PlacementCandidate<'a>>,
    failed: &BTreeSet<DeviceId>,
    fetches: &FetchEstimates,
) -> Vec<ExplanationRow> {
    let candidates: Vec<_> = candidates.into_iter().collect();
    let mut names =
        namesakes(candidates.iter().map(|candidate| (candidate.record.device, &*candidate.record.capacity.name)));
    let mut name = |record: &DeviceRecord| names.remove(&record.device).unwrap_or_else(|| record.capacity.name.clone());
    let speeds = DeviceSpeeds::of(candidates.iter().map(|candidate| candidate.record));
    let adjustments = ScoreAdjustments { spec, speeds: &speeds, fetches };
    let rows = candidates.iter().map(|candidate| row(candidate, name(candidate.record), failed, adjustments));
    let mut rows: Vec<_> = rows.collect();
    rows.sort_by_key(|row| (!row.unmet.is_empty(), row.avoided, row.device));
    let fit = rows.partition_point(|row| row.unmet.is_empty());
    let unspoilt = rows[..fit].partition_point(|row| !row.avoided);
    let (first, last) = rows[..fit].split_at_mut(unspoilt);
    for group in [first, last] {
        sort(task, group, adjustments, |row| (row.device, row.terms));
    }
    // The order of devices that do not fit does not matter.
    rows[fit..].sort_by_key(|row| row.device);
    if let Some(best) = rows[..fit].first_mut() {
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
    // A lack of the device decides, because the task would still wait after the rest has passed.
    let lasting = nearest.unmet.iter().find(|unmet| !unmet.passes());
    let reason = lasting.or(nearest.unmet.first())?.reason();
    let name = if nearest.name.is_empty() { nearest.device.to_string() } else { nearest.name.clone() };
    let unmet: Vec<_> = nearest.unmet.iter().map(ToString::to_string).collect();
    Some((reason, format!("nearest is {name}: {}", unmet.join("; "))))
}

fn row(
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
