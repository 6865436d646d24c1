//! Estimates how many tasks of a job each device runs at once, and what keeps that below its slots.

use rc_node_model::api::{DeviceNames, TimelineView, UsageView};
use rc_node_model::conventions::LANE_LABEL;
use rc_node_model::reports::{PeerReport, TaskReport};
use rc_node_model::task::metadata::TaskMetadata;
use rc_scheduler::reservation::Reservation;
use rc_scheduler::service::could_run;
use rc_scheduler::{Capacity, TaskSpec};

/// The needs of the tasks of a job.
pub(super) struct JobDemands<'a> {
    /// Any one of its tasks.
    spec: &'a TaskSpec,
    peak_mb: f64,
    /// `--jobs`.
    jobs: u32,
}

impl<'a> JobDemands<'a> {
    /// A `map` reports its `jobs`; the tasks of a batch have the numbers of their lanes.
    pub(super) fn of(tasks: &'a [(TaskReport, usize)], jobs: Option<u16>) -> Option<Self> {
        let specs = || tasks.iter().filter_map(|(task, _)| task.spec.as_ref());
        let lanes = specs().map_while(|spec| TaskMetadata::of(spec).labels.read()?.get(LANE_LABEL)?.parse().ok());
        let peaks = tasks.iter().filter_map(|(task, _)| UsageView::of_outcome(task.outcome.as_ref()?)?.max_memory_mb);
        let jobs = jobs.or_else(|| lanes.max()).map_or(u32::MAX, u32::from);
        Some(Self { spec: specs().next()?, peak_mb: peaks.fold(0.0, f64::max), jobs })
    }

    /// The tasks that fit a device, and whether more would with more memory.
    fn fitting(&self, has: &Capacity) -> (u32, bool) {
        if self.spec.requirements.exclusive {
            return (1, false);
        }
        let mut reserved = Reservation::of(self.spec);
        let by_peak = has.memory_total_bytes.map_or(u32::MAX, |bytes| (bytes as f64 / 1e6 / self.peak_mb) as u32);
        let slots = reserved.slots_on(has).min(by_peak).max(1);
        reserved.memory_bytes = 0;
        (slots, slots < reserved.slots_on(has))
    }

    /// Sets the slots of each lane, and corrects a limit that blames the tasks themselves.
    pub(super) fn apply(&self, timeline: &mut TimelineView, peers: &[PeerReport], names: &dyn DeviceNames) {
        let mut all_slots = 0_u32;
        let mut all_speed = 0;
        let mut cramped_speed = 0;
        for record in peers.iter().filter_map(|peer| peer.record.as_ref()) {
            let name = names.name(record.device);
            let Some(lane) = timeline.lanes.iter_mut().find(|lane| lane.device == name) else { continue };
            let (slots, lacks_memory) = self.fitting(&record.capacity);
            lane.slots = slots.min(self.jobs);
            lane.can_help = !lane.attempts.is_empty() || !lane.offline && could_run(self.spec, record);
            if lane.can_help {
                let speed = u64::from(record.capacity.speed_permille.unwrap_or(1000));
                all_slots = all_slots.saturating_add(slots);
                all_speed += speed;
                cramped_speed += if lacks_memory { speed } else { 0 };
            }
        }

        let Some(limit) = timeline.limit.as_mut().filter(|limit| limit.code == "tasks") else { return };
        if self.jobs < all_slots {
            limit.code = "jobs".to_owned();
            limit.text = "--jobs".to_owned();
        } else if cramped_speed > 0 && 2 * cramped_speed >= all_speed {
            limit.code = "memory".to_owned();
            limit.text = "memory".to_owned();
        }
    }
}
