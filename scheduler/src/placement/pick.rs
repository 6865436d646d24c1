//! Picks the device with the highest total score. Equal totals are ordered by a hash of task and device, so that equal
//! devices share the work and all peers agree.

use super::candidate::PlacementCandidate;
use super::fetch::FetchEstimates;
use super::filter::fits;
use super::score::{ScoreTerms, score};
use super::speed::DeviceSpeeds;
use super::tie_break::{TieBreakRank, rank_of, ranks};
use crate::id::{DeviceId, TaskId};
use crate::task::TaskSpec;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::mem;

/// The device that was chosen for a task.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PickedDevice {
    /// The device that gets the task.
    pub device: DeviceId,
    /// Its score.
    pub terms: ScoreTerms,
    /// The second best, if more than one device fits.
    pub runner_up: Option<(DeviceId, ScoreTerms)>,
}

/// The adjustments to a task's scores that depend on a comparison between devices: speed bonus and fetch cost.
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

/// Like [`pick`], for a caller that knows the speeds of more devices than the candidates, and the data that each device
/// would have to fetch.
pub(crate) fn pick_adjusted<'a>(
    task: TaskId,
    candidates: impl IntoIterator<Item = PlacementCandidate<'a>>,
    adjustments: ScoreAdjustments<'_>,
) -> Option<PickedDevice> {
    let spec = adjustments.spec;

    // Collects the devices with the highest and the second highest total. Only these need a tie-break hash.
    let mut first = TiedDevices::default();
    let mut second = TiedDevices::default();
    for candidate in candidates {
        let terms = score(spec, &candidate);
        let total = adjustments.net_total(candidate.record.device, terms);

        // The filter compares strings and is slow, so it runs as rarely as possible. A device is skipped if two that
        // fit have higher totals. A device that ties with two or more at the top joins them unfiltered; `best_two`
        // filters it only if it wins the tie-break.
        let is_beaten = second.beats(total) || (first.beats(total) && first.devices.len() > 1);
        let is_one_of_many = total == first.total && first.devices.len() > 1;
        if is_beaten || !(is_one_of_many || fits(spec, &candidate)) {
            continue;
        }

        // A new highest total pushes the first group down to second place. A new second highest total replaces the
        // second group.
        if first.devices.is_empty() || total > first.total {
            second = mem::replace(&mut first, TiedDevices { total, devices: Vec::new() });
        }
        let group = if total == first.total { &mut first } else { &mut second };
        if total != group.total {
            *group = TiedDevices { total, devices: Vec::new() };
        }
        group.devices.push(ScoredCandidate { candidate, terms });
    }

    let [best, runner_up] = first.best_two(task, spec);
    let runner_up = runner_up.or_else(|| second.best_two(task, spec)[0]);
    best.map(|best| PickedDevice {
        device: best.device(),
        terms: best.terms,
        runner_up: runner_up.map(|runner_up| (runner_up.device(), runner_up.terms)),
    })
}

#[derive(Clone, Copy)]
struct ScoredCandidate<'a> {
    candidate: PlacementCandidate<'a>,
    terms: ScoreTerms,
}

impl ScoredCandidate<'_> {
    const fn device(&self) -> DeviceId {
        self.candidate.record.device
    }
}

/// Devices with the same total; only the first two are known to fit.
#[derive(Default)]
struct TiedDevices<'a> {
    total: i64,
    devices: Vec<ScoredCandidate<'a>>,
}

impl<'a> TiedDevices<'a> {
    /// Whether the group has a device with a higher total than this.
    fn beats(&self, total: i64) -> bool {
        !self.devices.is_empty() && total < self.total
    }

    /// The first two devices that fit, in the tie-break order for this task.
    fn best_two(&mut self, task: TaskId, spec: &TaskSpec) -> [Option<ScoredCandidate<'a>>; 2] {
        let best = self.first_two(task);
        if best.iter().flatten().all(|scored| fits(spec, &scored.candidate)) {
            return best;
        }

        self.devices.retain(|scored| fits(spec, &scored.candidate));
        self.first_two(task)
    }

    /// The first two devices in the tie-break order for this task, whether or not they fit.
    fn first_two(&self, task: TaskId) -> [Option<ScoredCandidate<'a>>; 2] {
        if let [only] = self.devices[..] {
            return [Some(only), None];
        }

        let ranks = ranks(task, self.devices.iter().map(ScoredCandidate::device));
        let mut best: [Option<usize>; 2] = [None; 2];
        for index in 0..ranks.len() {
            if best[0].is_none_or(|other| self.goes_before(&ranks, index, other)) {
                best = [Some(index), best[0]];
            } else if best[1].is_none_or(|other| self.goes_before(&ranks, index, other)) {
                best[1] = Some(index);
            }
        }
        best.map(|found| found.map(|index| self.devices[index]))
    }

    /// Whether the device at `index` wins the tie against the device at `other`.
    #[inline]
    fn goes_before(&self, ranks: &[TieBreakRank], index: usize, other: usize) -> bool {
        // The rank alone nearly always decides.
        if ranks[index] != ranks[other] {
            return ranks[index] < ranks[other];
        }
        let key = |scored: &ScoredCandidate<'_>| (Reverse(scored.terms), scored.device());
        key(&self.devices[index]) < key(&self.devices[other])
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
