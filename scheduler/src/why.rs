//! Explains placements in the same words on all devices with the same knowledge: from the task's facts, the device
//! records, and which devices are online. Leaves out what only the coordinator knows (unrecorded leases, credits) and
//! what runs at the moment.

use crate::coordinator::{data_of, is_stored_at, why_avoided};
use crate::device::DeviceRecord;
use crate::id::{DeviceId, TaskId};
use crate::placement::{ExplanationRow, FetchEstimates, PlacementCandidate, explain_fetching, view_hash};
use crate::record::FactRecord;
use crate::task::TaskSpec;
use crate::view::SchedulerView;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// An explanation with a fingerprint of the data behind it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PlacementExplanation {
    /// Equal fingerprints mean equal rows.
    pub view_hash: u64,
    /// All known devices, the best first.
    pub rows: Vec<ExplanationRow>,
}

/// Why a task waits although devices fit it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum DeviceWait {
    /// None of them has a free slot.
    AllBusy,
    /// Some have a free slot, but a busy one may finish the task sooner.
    BusyMayBeSooner,
    /// All have a free slot, and none has accepted the task yet.
    NotAcceptedYet,
}

impl DeviceWait {
    /// The case in which `fit` devices fit the task, of which `free` have a free slot.
    #[must_use]
    pub const fn of(fit: usize, free: usize) -> Self {
        match free {
            0 => Self::AllBusy,
            _ if free < fit => Self::BusyMayBeSooner,
            _ => Self::NotAcceptedYet,
        }
    }
}

/// Why a task waits when `fit` devices fit it, of which `free` have a free slot.
#[must_use]
pub const fn why_it_waits(fit: usize, free: usize) -> &'static str {
    match DeviceWait::of(fit, free) {
        DeviceWait::AllBusy => "every device that fits is busy",
        DeviceWait::BusyMayBeSooner => "no free device has taken it yet: a busy one may end it sooner",
        DeviceWait::NotAcceptedYet => "no device that fits has taken it yet",
    }
}

/// Why some devices are chosen only if no other one fits.
type AvoidedDevices = BTreeMap<DeviceId, &'static str>;

impl SchedulerView<'_> {
    /// Scores, unmet requirements and remedies of every device for a task, the best first.
    #[must_use]
    pub fn explain(&self, task: TaskId, spec: &TaskSpec, record: &FactRecord) -> PlacementExplanation {
        let (candidates, avoided) = self.candidates(task, spec, record);
        let fetches = self.fetches(task, spec, record, &candidates);
        let mut hasher = blake3::Hasher::new();
        hasher.update(&view_hash(candidates.iter().map(|candidate| candidate.record)).to_le_bytes());
        for candidate in &candidates {
            hasher.update(&candidate.record.device.0).update(&[u8::from(candidate.reachable)]);
        }
        // Which devices crashed with the task does not follow from its facts alone.
        avoided.iter().for_each(|(device, why)| _ = hasher.update(&device.0).update(why.as_bytes()));
        hasher.update(&task.0).update(&record.hash().to_le_bytes());
        let mut head = [0; 8];
        head.copy_from_slice(&hasher.finalize().as_bytes()[..8]);
        let mut rows = explain_fetching(task, spec, candidates, &avoided.keys().copied().collect(), &fetches);
        rows.iter_mut().for_each(|row| row.objection = avoided.get(&row.device).copied());
        PlacementExplanation { view_hash: u64::from_le_bytes(head), rows }
    }

    /// Only the rows: the fingerprint takes longer than all the rest, and a list of tasks does not need it.
    #[must_use]
    pub fn rows(&self, task: TaskId, spec: &TaskSpec, record: &FactRecord) -> Vec<ExplanationRow> {
        let (candidates, avoided) = self.candidates(task, spec, record);
        let fetches = self.fetches(task, spec, record, &candidates);
        explain_fetching(task, spec, candidates, &avoided.into_keys().collect(), &fetches)
    }

    /// The data that each online device would fetch. A task without facts would be accepted here.
    fn fetches(
        &self,
        task: TaskId,
        spec: &TaskSpec,
        record: &FactRecord,
        candidates: &[PlacementCandidate<'_>],
    ) -> FetchEstimates {
        let core = self.core();
        let Some(data) = data_of(&core.env, core.store.get(task), spec, record) else {
            return FetchEstimates::default();
        };
        let acceptor = record.resolve().submitted.map_or(self.me(), |submitted| submitted.by);
        let online = candidates.iter().filter(|candidate| candidate.reachable);
        let records: Vec<_> = online.map(|candidate| candidate.record).collect();
        FetchEstimates::of_task(&data, &records, |record, blob| is_stored_at(&data, Some(acceptor), record, blob))
    }

    /// All known devices as candidates, and those that the task is kept away from while others fit, each with the reason.
    fn candidates(
        &self,
        task: TaskId,
        spec: &TaskSpec,
        record: &FactRecord,
    ) -> (Vec<PlacementCandidate<'_>>, AvoidedDevices) {
        let core = self.core();
        let objections = match core.store.get(task) {
            Some(entry) => core.coordinator.objections(&core.env, &core.peers, &core.devices, entry),
            None => core.coordinator.objections_to(&core.env, &core.peers, None, spec, record),
        };

        let candidates: Vec<_> = self
            .told_by_all()
            .map(|(record, reachable)| PlacementCandidate {
                reachable,
                refused: objections.past().is_refused_by(record),
                may_run: core.peers.members().may_run(record.device),
                ..PlacementCandidate::new(record)
            })
            .collect();

        let against = |record: &DeviceRecord| Some(objections.against(record)).filter(|against| *against > 0);
        let records = candidates.iter().map(|candidate| candidate.record);
        let avoided = records.filter_map(|record| Some((record.device, why_avoided(against(record)?)))).collect();
        (candidates, avoided)
    }

    /// Explains where a task would go that has not been submitted. Equal devices are ordered by task id, so an id is
    /// derived from the specification.
    ///
    /// # Panics
    /// Never: a vector takes every specification's bytes.
    #[must_use]
    pub fn plan(&self, spec: &TaskSpec) -> PlacementExplanation {
        let mut encoded = Vec::new();
        ciborium::into_writer(spec, &mut encoded).expect("a vector takes every specification's bytes");
        let mut id = [0; 16];
        id.copy_from_slice(&blake3::hash(&encoded).as_bytes()[..16]);
        self.explain(TaskId(id), spec, &FactRecord::default())
    }

    /// The latest record of every device in order of id, and whether the device is online. Changes that this device has
    /// not gossiped yet reach the others within a second.
    fn told_by_all(&self) -> impl Iterator<Item = (&DeviceRecord, bool)> {
        let core = self.core();
        let mine = core::iter::once((self.own(), true));
        // A device that has left gets work as long as it is online.
        let others = core
            .devices
            .others()
            .map(|(device, record)| (record, core.peers.is_up(device)))
            .filter(|(record, reachable)| *reachable || !core.peers.members().has_left(record.device));
        let mut all: Vec<_> = mine.chain(others).collect();
        all.sort_by_key(|(record, _)| record.device);
        all.into_iter()
    }
}
