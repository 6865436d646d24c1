//! Picks the device with the highest total score. Equal totals are ordered by a hash of task and device, so that equal
//! devices share the work and all peers agree.

use super::candidate::PlacementCandidate;
use super::fetch::FetchEstimates;
use super::filter::fits;
use super::score::{ScoreTerms, score};
use super::speed::DeviceSpeeds;
use super::tie_break::{rank_of, ranks};
use crate::id::{DeviceId, TaskId};
use crate::task::TaskSpec;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::mem;

/// A placement.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PickedDevice {
    /// Where the task goes.
    pub device: DeviceId,
    /// Its score.
    pub terms: ScoreTerms,
    /// The second best, if more than one device fits.
    pub runner_up: Option<(DeviceId, ScoreTerms)>,
}

/// The parts of a task's totals that follow from comparing devices.
#[derive(Clone, Copy)]
pub(crate) struct ScoreAdjustments<'a> {
    pub(crate) spec: &'a TaskSpec,
    pub(crate) speeds: &'a DeviceSpeeds,
    pub(crate) fetches: &'a FetchEstimates,
}

impl ScoreAdjustments<'_> {
    /// The bonus of a device for its speed, less the cost of fetching the task's data.
    pub(crate) fn of(&self, device: DeviceId) -> i64 {
        let Self { spec, speeds, fetches } = self;
        i64::from(speeds.bonus(spec, device)) - i64::from(fetches.cost(device))
    }

    /// The total by which devices are ordered. May be negative.
    pub(crate) fn net_total(&self, device: DeviceId, terms: ScoreTerms) -> i64 {
        i64::from(terms.total()) + self.of(device)
    }

    /// The total as it is recorded and shown.
    pub(crate) fn shown_total(&self, device: DeviceId, terms: ScoreTerms) -> u32 {
        u32::try_from(self.net_total(device, terms)).unwrap_or(0)
    }
}

/// The best device that fits; `None` if none does. The order of the candidates does not matter.
#[must_use]
pub fn pick<'a>(
    task: TaskId,
    spec: &TaskSpec,
    candidates: impl IntoIterator<Item = PlacementCandidate<'a>>,
) -> Option<PickedDevice> {
    let candidates = Vec::from_iter(candidates);
    let speeds = DeviceSpeeds::of(candidates.iter().map(|candidate| candidate.record));
    pick_adjusted(task, candidates, ScoreAdjustments { spec, speeds: &speeds, fetches: &FetchEstimates::default() })
}

/// The same if the caller knows more devices than the candidates, and the data that they would have to fetch.
pub(crate) fn pick_adjusted<'a>(
    task: TaskId,
    candidates: impl IntoIterator<Item = PlacementCandidate<'a>>,
    adjustments: ScoreAdjustments<'_>,
) -> Option<PickedDevice> {
    let spec = adjustments.spec;
    // Groups the devices with the highest and second highest total: a device is hashed only if its total leaves it a
    // chance.
    let (mut first, mut second) = (TiedDevices::default(), TiedDevices::default());
    for candidate in candidates {
        let terms = score(spec, &candidate);
        let total = adjustments.net_total(candidate.record.device, terms);
        let is_low = |group: &TiedDevices<'_>| !group.devices.is_empty() && total < group.total;
        let is_beaten = is_low(&second) || (is_low(&first) && first.devices.len() > 1);
        // Most devices lose by their totals, which are cheaper to compare than the texts of the filter. In a large
        // group with the same total, only the first two are filtered.
        let is_one_of_many = total == first.total && first.devices.len() > 1;
        if is_beaten || !(is_one_of_many || fits(spec, &candidate)) {
            continue;
        }
        if first.devices.is_empty() || total > first.total {
            second = mem::replace(&mut first, TiedDevices { total, devices: Vec::new() });
        }
        let group = if total == first.total { &mut first } else { &mut second };
        if total != group.total {
            *group = TiedDevices { total, devices: Vec::new() };
        }
        group.devices.push((candidate, terms));
    }
    let [best, next] = first.best_two(task, spec);
    let next = next.or_else(|| second.best_two(task, spec)[0]);
    let named = |(candidate, terms): ScoredCandidate<'a>| (candidate.record.device, terms);
    best.map(named).map(|(device, terms)| PickedDevice { device, terms, runner_up: next.map(named) })
}

type ScoredCandidate<'a> = (PlacementCandidate<'a>, ScoreTerms);

/// Devices with the same total; only the first two are known to fit.
#[derive(Default)]
struct TiedDevices<'a> {
    total: i64,
    devices: Vec<ScoredCandidate<'a>>,
}

impl<'a> TiedDevices<'a> {
    /// The first two that fit, in the order for this task.
    fn best_two(&mut self, task: TaskId, spec: &TaskSpec) -> [Option<ScoredCandidate<'a>>; 2] {
        let best = self.first_two(task);
        let fit = |found: &ScoredCandidate<'a>| fits(spec, &found.0);
        if best.iter().flatten().all(fit) {
            return best;
        }
        self.devices.retain(fit);
        self.first_two(task)
    }

    fn first_two(&self, task: TaskId) -> [Option<ScoredCandidate<'a>>; 2] {
        if let [only] = self.devices[..] {
            return [Some(only), None];
        }
        let ranks = ranks(task, self.devices.iter().map(|(candidate, _)| candidate.record.device));
        let key = |at: usize| {
            let (candidate, terms) = &self.devices[at];
            (ranks[at], Reverse(*terms), candidate.record.device)
        };
        let mut best: [Option<usize>; 2] = [None; 2];
        for (at, rank) in ranks.iter().enumerate() {
            // The rank alone decides nearly always.
            let goes_before = |other: Option<usize>| {
                other.is_none_or(|other| *rank < ranks[other] || (*rank == ranks[other] && key(at) < key(other)))
            };
            if goes_before(best[0]) {
                best = [Some(at), best[0]];
            } else if goes_before(best[1]) {
                best[1] = Some(at);
            }
        }
        best.map(|found| found.map(|at| self.devices[at]))
    }
}

/// All devices that fit, the best first.
#[must_use]
pub fn rank<'a>(
    task: TaskId,
    spec: &TaskSpec,
    candidates: impl IntoIterator<Item = PlacementCandidate<'a>>,
) -> Vec<(DeviceId, ScoreTerms)> {
    let candidates = Vec::from_iter(candidates);
    let speeds = DeviceSpeeds::of(candidates.iter().map(|candidate| candidate.record));
    let mut ranked: Vec<_> = candidates
        .into_iter()
        .filter(|candidate| fits(spec, candidate))
        .map(|candidate| (candidate.record.device, score(spec, &candidate)))
        .collect();
    let adjustments = ScoreAdjustments { spec, speeds: &speeds, fetches: &FetchEstimates::default() };
    sort(task, &mut ranked, adjustments, |entry| *entry);
    ranked
}

/// Sorts by total, the best first, then by [`rank_of`], which is computed only for equal totals.
pub(super) fn sort<T>(
    task: TaskId,
    items: &mut [T],
    adjustments: ScoreAdjustments<'_>,
    key: impl Fn(&T) -> (DeviceId, ScoreTerms),
) {
    let total = |item: &T| {
        let (device, terms) = key(item);
        adjustments.net_total(device, terms)
    };
    items.sort_by_cached_key(|item| Reverse(total(item)));
    for equals in items.chunk_by_mut(|a, b| total(a) == total(b)) {
        if equals.len() > 1 {
            equals.sort_by_cached_key(|item| {
                let (device, terms) = key(item);
                (rank_of(task, device), Reverse(terms))
            });
        }
    }
}
