//! Adds up the runs of a job, and estimates from them what the other devices have saved.

use crate::client::ApiClient;
use rc_node_base::units::show_duration;
use rc_node_model::api::{GB_BYTES, PeerView, UsageView};
use rc_node_model::routes::{EXPLAIN, JOB_TIMELINE, NOT_LIVE, PEERS, TASK};
use rc_node_model::states::DeviceState;
pub(crate) use rc_node_outcome::task_end::TaskRun;
use rc_scheduler::DROPPED_FROM_JOB;
use serde::Deserialize;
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

/// The requirements that limit how many tasks of the job run at once.
#[derive(Default, Deserialize)]
#[serde(default)]
struct JobDemands {
    cores: f64,
    min_memory_gb: f64,
    exclusive: bool,
    only_devices: Vec<String>,
    exclude_devices: Vec<String>,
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
    /// With more memory, these would be more.
    lacks_memory: bool,
}

/// The runs of a job.
#[derive(Debug, Default)]
pub(crate) struct JobTally {
    devices: BTreeMap<String, DeviceTally>,
    peak_mb: Option<f64>,
    /// Any one of its tasks.
    task: String,
    /// `--jobs`.
    pub(crate) jobs: Option<usize>,
}

/// The devices that got no more commands of this task's job, and a line that says so.
pub(crate) async fn dropped_devices(client: &mut ApiClient, task: &str) -> Option<(Vec<String>, String)> {
    let rows = client.call(EXPLAIN.of(task)).await.ok()?.rows;
    let dropped = rows.into_iter().filter(rc_node_model::compat::is_dropped_from_job);
    let names = Vec::from_iter(dropped.map(|row| row.device));
    let line = format!("rc-node: {} got no more work: {DROPPED_FROM_JOB}", names.join(", "));
    (!names.is_empty()).then_some((names, line))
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
        self.task = run.task;
    }

    /// The CPU time of all runs, and the most memory of one.
    pub(crate) fn usage(&self) -> Option<UsageView> {
        let cpu_seconds = Some(self.devices.values().map(|tally| tally.cpu).sum());
        self.peak_mb.map(|peak| UsageView { cpu_seconds, max_memory_mb: Some(peak) })
    }

    /// The words that follow the job's time; empty if nothing has run or the node does not answer.
    pub(crate) async fn gain(&self, client: &mut ApiClient, job: &str, took: Duration) -> String {
        let Some((here, all)) = self.job_devices(client).await else { return String::new() };
        let alone = Duration::try_from_secs_f64(self.alone(here, &all, took.as_secs_f64())).unwrap_or(took);
        let limit = client.call(JOB_TIMELINE.of(job)).await.unwrap_or_default().limit.map(|limit| {
            format!("; limited by {}", self.narrowed_by(&all).filter(|_| limit.code == "tasks").unwrap_or(&limit.text))
        });
        format!("; about {} on this device alone{}", show_duration(alone), limit.unwrap_or_default())
    }

    /// This device, and those that have or could have taken part.
    async fn job_devices(&self, client: &mut ApiClient) -> Option<(JobDevice, Vec<JobDevice>)> {
        self.devices.first_key_value()?;
        let task = client.call(TASK.of(&self.task).query(&NOT_LIVE)).await.ok()?;
        let (peers, demands) =
            (client.call(PEERS.call()).await.ok()?, JobDemands::deserialize(&task.requirements).ok()?);
        let could_run = |peer: &PeerView| {
            matches!(peer.state(), Some(DeviceState::Idle | DeviceState::Working))
                && task.task_type.iter().all(|needed| peer.task_types.contains(needed))
                && (demands.only_devices.is_empty() || demands.only_devices.contains(&peer.name))
                && !demands.exclude_devices.contains(&peer.name)
        };
        let all = peers.iter().filter(|peer| self.devices.contains_key(&peer.id) || could_run(peer));
        Some((
            self.device(peers.iter().find(|peer| peer.me)?, &demands),
            all.map(|peer| self.device(peer, &demands)).collect(),
        ))
    }

    fn device(&self, peer: &PeerView, demands: &JobDemands) -> JobDevice {
        let slots = f64::from(if demands.exclusive { 1 } else { peer.max_concurrent_tasks.unwrap_or(1) });
        let cores = peer.cpu_cores.unwrap_or(slots);
        let slots = slots.min((cores / demands.cores).floor());
        // The latest reading may still count the last task.
        let peak_gb = self.peak_mb.unwrap_or(0.0) * 1e6 / GB_BYTES;
        let free = peer.memory_available_gb.zip(peer.memory_total_gb).map(|(free, total)| total.min(free + peak_gb));
        let fitting = free.map_or(slots, |free| (free / demands.min_memory_gb.max(peak_gb)).floor());
        JobDevice {
            tally: self.devices.get(&peer.id).copied().unwrap_or_default(),
            is_here: peer.me,
            speed: peer.speed.unwrap_or(100).max(1).into(),
            cores,
            slots: slots.min(fitting).max(1.0),
            lacks_memory: fitting < slots,
        }
    }

    fn at_once(&self, slots: f64) -> f64 {
        self.jobs.map_or(slots, |jobs| slots.min(jobs as f64))
    }

    /// The seconds that all runs would have taken here.
    fn alone(&self, here: JobDevice, all: &[JobDevice], took: f64) -> f64 {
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
        (busy / self.at_once(here.slots)).max(cpu / here.cores).max(longest)
    }

    /// The reason why fewer tasks have run at once than the devices have slots. A timeline does not show it.
    fn narrowed_by(&self, all: &[JobDevice]) -> Option<&'static str> {
        let sum = |of: fn(&JobDevice) -> f64| all.iter().map(of).sum::<f64>();
        if self.at_once(sum(|it| it.slots)) < sum(|it| it.slots) {
            return Some("--jobs");
        }
        (sum(|it| if it.lacks_memory { it.speed } else { -it.speed }) >= 0.0).then_some("memory")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn device(speed: f64, runs: f64, seconds: f64) -> JobDevice {
        let tally = DeviceTally { runs, busy: runs * seconds, cpu: 0.0, longest: seconds };
        JobDevice { tally, is_here: speed > 99.0, speed, cores: 2.0, slots: 2.0, lacks_memory: false }
    }

    #[test]
    fn the_runs_show_the_time_alone_and_the_limit() {
        let hungry = JobDevice { slots: 1.0, lacks_memory: true, ..device(100.0, 10.0, 1.0) };
        for (all, took, expected) in [
            ([device(100.0, 20.0, 1.0), device(50.0, 10.0, 2.0)], 10.0, "15"),
            ([device(100.0, 20.0, 1.0), device(50.0, 20.0, 1.0)], 10.0, "20"),
            ([device(100.0, 20.0, 1.0), device(50.0, 2.0, 2.0)], 10.0, "11"),
            ([device(100.0, 4.0, 1.0), device(50.0, 1.0, 20.0)], 21.0, "10"),
            ([hungry, device(50.0, 0.0, 0.0)], 11.0, "10memory"),
            ([device(100.0, 500.0, 0.004), device(50.0, 500.0, 0.004)], 3.0, "2"),
        ] {
            let tally = JobTally::default();
            assert_eq!(
                format!("{:.0}{}", tally.alone(all[0], &all, took), tally.narrowed_by(&all).unwrap_or_default()),
                expected
            );
        }
    }
}
