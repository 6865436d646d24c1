//! Estimates how long a job would have taken on this device alone.

use crate::client::ApiClient;
use rc_node_model::api::{PeerView, TimelineLane, TimelineState, TimelineView};
use rc_node_model::routes::{NOT_LIVE, TASK};
use std::time::Duration;

/// Each task costs a request, so the CPU time of this many runs on a device stands for all.
const SAMPLED_MAX: usize = 16;
/// From this many runs on each of two devices, their means say more than the speeds that the devices advertise.
const COMPARED_MIN: f64 = 4.0;

/// The runs on one device; times are seconds.
#[derive(Clone, Copy, Debug, Default)]
struct DeviceTally {
    runs: f64,
    busy: f64,
    cpu: f64,
    longest: f64,
}

/// A device with its part in the job.
#[derive(Clone, Copy, Debug)]
struct JobDevice {
    tally: DeviceTally,
    is_here: bool,
    speed: f64,
    cores: f64,
    /// The tasks of this job that it runs at once.
    slots: f64,
}

impl DeviceTally {
    /// Adds up the completed runs of a lane.
    async fn of(client: &mut ApiClient, lane: &TimelineLane) -> Self {
        let runs = Vec::from_iter(lane.attempts.iter().filter(|attempt| attempt.state == TimelineState::Completed));
        let mut tally = Self::default();
        let mut sample = Self::default();
        for (index, run) in runs.iter().enumerate() {
            let seconds = run.run_ms().max(1) as f64 / 1e3;
            tally.runs += run.weight as f64;
            tally.busy += run.weight as f64 * seconds;
            tally.longest = tally.longest.max(seconds);

            if index.is_multiple_of(runs.len().div_ceil(SAMPLED_MAX))
                && let Ok(task) = client.call(TASK.of(&run.task_id).query(&NOT_LIVE)).await
            {
                sample.busy += seconds;
                sample.cpu += task.resource_usage.and_then(|usage| usage.cpu_seconds).unwrap_or(0.0);
            }
        }

        if sample.busy > 0.0 {
            tally.cpu = tally.busy * sample.cpu / sample.busy;
        }
        tally
    }
}

/// The time that the tasks of a job would have taken here; `None` if no other device has completed any.
pub(super) async fn time_alone(
    client: &mut ApiClient,
    timeline: &TimelineView,
    peers: &[PeerView],
) -> Option<Duration> {
    let mut all = Vec::new();
    for peer in peers {
        let Some(lane) = timeline.lanes.iter().find(|lane| lane.device == peer.shown_name()) else { continue };
        let slots = f64::from(lane.slots.max(1));
        all.push(JobDevice {
            tally: DeviceTally::of(client, lane).await,
            is_here: peer.me,
            speed: peer.speed.unwrap_or(100).max(1).into(),
            cores: peer.cpu_cores.unwrap_or(slots),
            slots,
        });
    }
    if !all.iter().any(|device| !device.is_here && device.tally.runs > 0.0) {
        return None;
    }

    let here = all.iter().find(|device| device.is_here)?;
    Duration::try_from_secs_f64(seconds_alone(*here, &all)).ok()
}

/// The seconds that all runs would have taken here.
fn seconds_alone(here: JobDevice, all: &[JobDevice]) -> f64 {
    let mut busy = 0.0;
    let mut cpu = 0.0;
    let mut longest = 0.0_f64;
    for JobDevice { tally, speed, .. } in all {
        let mean = |tally: &DeviceTally| tally.busy / tally.runs;
        let is_even = |tally: &DeviceTally| tally.runs >= COMPARED_MIN && tally.longest < 3.0 * mean(tally);
        let factor =
            if is_even(tally) && is_even(&here.tally) { mean(&here.tally) / mean(tally) } else { speed / here.speed };
        busy += factor * tally.busy;
        cpu += factor.min(speed / here.speed) * tally.cpu;
        longest = longest.max(factor * tally.longest);
    }
    (busy / here.slots).max(cpu / here.cores).max(longest)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn device(speed: f64, runs: f64, seconds: f64) -> JobDevice {
        let tally = DeviceTally { runs, busy: runs * seconds, cpu: 0.0, longest: seconds };
        JobDevice { tally, is_here: speed > 99.0, speed, cores: 2.0, slots: 2.0 }
    }

    #[test]
    fn the_runs_show_the_time_alone() {
        let hungry = JobDevice { slots: 1.0, ..device(100.0, 10.0, 1.0) };
        for (all, expected) in [
            ([device(100.0, 20.0, 1.0), device(50.0, 10.0, 2.0)], "15"),
            ([device(100.0, 20.0, 1.0), device(50.0, 20.0, 1.0)], "20"),
            ([device(100.0, 20.0, 1.0), device(50.0, 2.0, 2.0)], "11"),
            ([device(100.0, 4.0, 1.0), device(50.0, 1.0, 20.0)], "10"),
            ([hungry, device(50.0, 0.0, 0.0)], "10"),
            ([device(100.0, 500.0, 0.004), device(50.0, 500.0, 0.004)], "2"),
        ] {
            assert_eq!(format!("{:.0}", seconds_alone(all[0], &all)), expected);
        }
    }
}
