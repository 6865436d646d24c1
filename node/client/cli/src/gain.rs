//! Adds up the runs of a job, and estimates from them what the other devices have saved.

use crate::client::ApiClient;
use rc_node_base::units::show_duration;
use rc_node_model::api::{PeerView, UsageView};
use rc_node_model::routes::{EXPLAIN, JOB_TIMELINE, PEERS};
pub(crate) use rc_node_outcome::task_end::TaskRun;
use std::collections::BTreeMap;
use std::time::Duration;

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

/// The runs of a job.
#[derive(Debug, Default)]
pub(crate) struct JobTally {
    devices: BTreeMap<String, DeviceTally>,
    peak_mb: Option<f64>,
}

/// The devices whose failed commands succeeded elsewhere, and a line about all that got no more of this task's job.
pub(crate) async fn dropped_devices(client: &mut ApiClient, task: &str) -> Option<(Vec<String>, String)> {
    let rows = client.call(EXPLAIN.of(task)).await.ok()?.rows;
    let mut by_reason = BTreeMap::<String, Vec<String>>::new();
    for row in rows.into_iter().filter(rc_node_model::compat::is_dropped_from_job) {
        by_reason.entry(row.avoided_because?).or_default().push(row.device);
    }

    if by_reason.is_empty() {
        return None;
    }

    let parts = by_reason.iter().map(|(reason, names)| format!("{} got no more work: {reason}", names.join(", ")));
    let line = format!("rc-node: {}", Vec::from_iter(parts).join("; "));
    Some((by_reason.remove(rc_scheduler::DROPPED_FROM_JOB).unwrap_or_default(), line))
}

impl JobTally {
    /// Adds a run that stands for `weight` tasks.
    pub(crate) fn add(&mut self, run: TaskRun, weight: f64) {
        let (cpu, memory) = run.usage.map_or((None, None), |usage| (usage.cpu_seconds, usage.max_memory_mb));
        let tally = self.devices.entry(run.device).or_default();
        tally.runs += weight;
        tally.busy += weight * run.seconds;
        tally.cpu += weight * cpu.unwrap_or(0.0);
        tally.longest = tally.longest.max(run.seconds);
        self.peak_mb = self.peak_mb.into_iter().chain(memory).reduce(f64::max);
    }

    /// The CPU time of all runs, and the most memory of one.
    pub(crate) fn usage(&self) -> Option<UsageView> {
        let cpu_seconds = Some(self.devices.values().map(|tally| tally.cpu).sum());
        self.peak_mb.map(|peak| UsageView { cpu_seconds, max_memory_mb: Some(peak) })
    }

    /// The words that follow the job's time; `None` if nothing has run or the node does not answer.
    pub(crate) async fn gain(&self, client: &mut ApiClient, job: &str, took: Duration) -> Option<String> {
        self.devices.first_key_value()?;
        let (peers, timeline) = (client.call(PEERS.call()).await.ok()?, client.call(JOB_TIMELINE.of(job)).await.ok()?);
        let lane = |peer: &PeerView| timeline.lanes.iter().find(|lane| lane.device == peer.name);
        let device = |peer: &PeerView| {
            let slots = f64::from(lane(peer).map_or(1, |lane| lane.slots.max(1)));
            JobDevice {
                tally: self.devices.get(&peer.id).copied().unwrap_or_default(),
                is_here: peer.me,
                speed: peer.speed.unwrap_or(100).max(1).into(),
                cores: peer.cpu_cores.unwrap_or(slots),
                slots,
            }
        };

        let all =
            peers.iter().filter(|peer| self.devices.contains_key(&peer.id) || lane(peer).is_some_and(|it| it.can_help));
        let alone = Self::alone(
            device(peers.iter().find(|peer| peer.me)?),
            &Vec::from_iter(all.map(device)),
            took.as_secs_f64(),
        );
        let alone = show_duration(Duration::try_from_secs_f64(alone).unwrap_or(took));
        Some(format!("; about {alone} on this device alone; limited by {}", timeline.limit?.text))
    }

    /// The seconds that all runs would have taken here.
    fn alone(here: JobDevice, all: &[JobDevice], took: f64) -> f64 {
        if all.iter().all(|device| device.is_here) {
            return took;
        }
        let (mut busy, mut cpu, mut longest) = (0.0, 0.0, 0.0_f64);
        for JobDevice { tally, speed, .. } in all {
            let mean = |tally: &DeviceTally| tally.busy / tally.runs;
            let is_even = |tally: &DeviceTally| tally.runs >= COMPARED_MIN && tally.longest < 3.0 * mean(tally);
            let factor = if is_even(tally) && is_even(&here.tally) {
                mean(&here.tally) / mean(tally)
            } else {
                speed / here.speed
            };
            busy += factor * tally.busy;
            cpu += factor.min(speed / here.speed) * tally.cpu;
            longest = longest.max(factor * tally.longest);
        }
        (busy / here.slots).max(cpu / here.cores).max(longest)
    }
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
        for (all, took, expected) in [
            ([device(100.0, 20.0, 1.0), device(50.0, 10.0, 2.0)], 10.0, "15"),
            ([device(100.0, 20.0, 1.0), device(50.0, 20.0, 1.0)], 10.0, "20"),
            ([device(100.0, 20.0, 1.0), device(50.0, 2.0, 2.0)], 10.0, "11"),
            ([device(100.0, 4.0, 1.0), device(50.0, 1.0, 20.0)], 21.0, "10"),
            ([hungry, device(50.0, 0.0, 0.0)], 11.0, "10"),
            ([device(100.0, 500.0, 0.004), device(50.0, 500.0, 0.004)], 3.0, "2"),
        ] {
            assert_eq!(format!("{:.0}", JobTally::alone(all[0], &all, took)), expected);
        }
    }
}
