//! Records this device's metrics every 15 seconds: the last hour in full, and a day in means of five minutes. Takes
//! less than 200 KB, however long the node runs.

use rc_node_base::calendar::timestamp::rfc3339;
use rc_node_base::locks::locked;
use rc_node_model::api::{DeviceSeriesView, MeasureView, SeriesView};
use rc_node_model::reports::{NodeStatus, PeerReport};
use rc_node_telemetry::metrics::MetricsReport;
use rc_scheduler::{DeviceId, Status};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

/// Time from one value to the next.
pub(super) const STEP: Duration = Duration::from_secs(15);
/// One hour of steps.
const KEPT: usize = 240;
/// Steps in one mean.
const MEAN_OF: usize = 20;
/// One day of means.
const MEANS_KEPT: usize = 288;
/// Devices whose load is kept; a wall of more charts helps nobody.
const DEVICES_MAX: usize = 128;
/// A load that is not known.
const UNKNOWN: u8 = u8::MAX;

/// The state at the end of a step.
pub(super) struct SeriesSample<'a> {
    pub(super) now: &'a MetricsReport,
    pub(super) before: &'a MetricsReport,
    pub(super) minutes: f64,
    pub(super) own: Option<&'a PeerReport>,
    /// The readings of other devices are current.
    pub(super) has_readings: bool,
}

struct SeriesMetric {
    name: &'static str,
    group: &'static str,
    unit: &'static str,
    read: fn(&SeriesSample<'_>) -> Option<f64>,
}

const fn measure(
    name: &'static str,
    group: &'static str,
    unit: &'static str,
    read: fn(&SeriesSample<'_>) -> Option<f64>,
) -> SeriesMetric {
    SeriesMetric { name, group, unit, read }
}

const MEASURES: [SeriesMetric; 16] = [
    measure("queue", "application", "tasks", |step| {
        Some(step.now.status.waiting.values().map(|waiting| waiting.tasks as f64).sum())
    }),
    measure("running", "application", "tasks", |step| Some(step.now.status.running as f64)),
    measure("ended", "application", "tasks/min", |step| Some(step.ended(|_| true) / step.minutes)),
    measure("delay", "application", "s", |step| step.now.counts.delay.mean_since(&step.before.counts.delay)),
    measure("response", "application", "s", |step| step.now.counts.response.mean_since(&step.before.counts.response)),
    measure("errors", "application", "%", |step| {
        let all = step.ended(|status| status != Status::Cancelled);
        let is_bad = |status| matches!(status, Status::Failed | Status::Timeout);
        (all > 0.0).then(|| 100.0 * step.ended(is_bad) / all)
    }),
    measure("latency", "network", "ms", |step| step.own?.record.as_ref()?.latency_us.map(|us| f64::from(us) / 1_000.0)),
    measure("sent", "network", "KB/min", |step| step.traffic(|it| (it.frame_bytes_out, it.blob_bytes_out))),
    measure("received", "network", "KB/min", |step| step.traffic(|it| (it.frame_bytes_in, it.blob_bytes_in))),
    measure("devices", "network", "online", |step| Some(step.now.status.peers_up as f64)),
    measure("syncs", "storage", "/min", |step| {
        Some(step.now.status.disk_syncs.saturating_sub(step.before.status.disk_syncs) as f64 / step.minutes)
    }),
    measure("free", "storage", "GB", |step| {
        step.own?.record.as_ref()?.capacity.storage_available_bytes.map(|bytes| bytes as f64 / 1e9)
    }),
    measure("cpu", "device", "%", |step| known(load(step.own?).0)),
    measure("memory", "device", "%", |step| known(load(step.own?).1)),
    measure("temperature", "device", "°C", |step| {
        step.own?.record.as_ref()?.capacity.temperature_milli_c.map(|milli| f64::from(milli) / 1_000.0)
    }),
    measure("battery", "device", "%", |step| {
        step.own?.record.as_ref()?.capacity.battery_ppm.map(|ppm| f64::from(ppm) / 10_000.0)
    }),
];

impl SeriesSample<'_> {
    /// Kilobytes a minute, from the counters for frames and for blobs.
    fn traffic(&self, counters: fn(&NodeStatus) -> (u64, u64)) -> Option<f64> {
        Some(bytes_between(counters(&self.before.status), counters(&self.now.status))? as f64 / 1_000.0 / self.minutes)
    }

    fn ended(&self, counts: fn(Status) -> bool) -> f64 {
        let sum = |report: &MetricsReport| {
            report
                .counts
                .ended
                .iter()
                .filter(|(word, _)| Status::from_word(word).is_some_and(counts))
                .map(|(_, count)| count)
                .sum::<u64>()
        };
        sum(self.now).saturating_sub(sum(self.before)) as f64
    }
}

/// The bytes of frames and blobs between two readings. The counter for the frames of a connection ends with it; the sum
/// is then unknown, unless blobs have moved, which outweigh frames.
fn bytes_between(before: (u64, u64), now: (u64, u64)) -> Option<u64> {
    let blobs = now.1.saturating_sub(before.1);
    now.0.checked_sub(before.0).or((blobs > 0).then_some(0)).map(|frames| frames + blobs)
}

/// CPU and memory use in percent.
fn load(peer: &PeerReport) -> (u8, u8) {
    let Some(record) = &peer.record else { return (UNKNOWN, UNKNOWN) };
    let capacity = &record.capacity;
    let cpu = capacity.cpu_usage_ppm.map_or(UNKNOWN, |ppm| (ppm / 10_000).min(100) as u8);
    let memory = capacity.memory_total_bytes.zip(capacity.memory_available_bytes).filter(|(total, _)| *total > 0);
    let memory = memory.map_or(UNKNOWN, |(total, free)| (100 - free.min(total) * 100 / total) as u8);
    (cpu, memory)
}

fn known(percent: u8) -> Option<f64> {
    (percent != UNKNOWN).then(|| f64::from(percent))
}

/// `NaN` is unknown.
type MetricValues = [f32; MEASURES.len()];

#[derive(Default)]
struct SeriesBuffers {
    steps: VecDeque<MetricValues>,
    means: VecDeque<MetricValues>,
    /// Steps since the last mean.
    since_mean: usize,
    devices: BTreeMap<DeviceId, VecDeque<(u8, u8)>>,
    last_ms: Option<u64>,
}

/// The recorded metrics.
#[derive(Default)]
pub(super) struct MetricSeries(Mutex<SeriesBuffers>);

impl MetricSeries {
    fn rings(&self) -> MutexGuard<'_, SeriesBuffers> {
        locked(&self.0)
    }

    /// Adds the values of a step, in which these devices were known.
    pub(super) fn add(&self, step: &SeriesSample<'_>, peers: &[PeerReport], wall_ms: u64) {
        let mut rings = self.rings();
        let values = MEASURES.each_ref().map(|measure| (measure.read)(step).map_or(f32::NAN, |value| value as f32));
        push(&mut rings.steps, values, KEPT);
        rings.since_mean += 1;
        if rings.since_mean == MEAN_OF {
            rings.since_mean = 0;
            let mean = mean(rings.steps.iter().rev().take(MEAN_OF));
            push(&mut rings.means, mean, MEANS_KEPT);
        }

        rings.devices.retain(|device, _| peers.iter().any(|peer| peer.id == *device));
        let steps = rings.steps.len();
        for peer in peers.iter().take(DEVICES_MAX) {
            let ring = rings.devices.entry(peer.id).or_insert_with(|| vec![(UNKNOWN, UNKNOWN); steps - 1].into());
            push(ring, if peer.me || step.has_readings { load(peer) } else { (UNKNOWN, UNKNOWN) }, KEPT);
        }

        rings.last_ms = Some(wall_ms);
    }

    /// The last hour.
    pub(super) fn hour(&self) -> SeriesView {
        let rings = self.rings();
        let device = |(device, ring): (&DeviceId, &VecDeque<(u8, u8)>)| {
            let values =
                |of: fn(&(u8, u8)) -> u8| ring.iter().map(move |load| Some(of(load)).filter(|load| *load != UNKNOWN));
            DeviceSeriesView {
                device_id: device.to_string(),
                cpu_usage: values(|load| load.0).collect(),
                memory_usage: values(|load| load.1).collect(),
            }
        };
        let devices = rings.devices.iter().map(device).collect();
        SeriesView { devices, ..view(&rings.steps, STEP, rings.last_ms) }
    }

    /// The last day.
    pub(super) fn day(&self) -> SeriesView {
        let rings = self.rings();
        let age_ms = (rings.since_mean as u64) * STEP.as_millis() as u64;
        view(&rings.means, STEP * MEAN_OF as u32, rings.last_ms.map(|ms| ms.saturating_sub(age_ms)))
    }
}

fn push<T>(ring: &mut VecDeque<T>, value: T, most: usize) {
    if ring.len() == most {
        ring.pop_front();
    }
    ring.push_back(value);
}

/// The mean of each metric over the steps in which it was known.
fn mean<'a>(steps: impl Iterator<Item = &'a MetricValues> + Clone) -> MetricValues {
    std::array::from_fn(|at| {
        let known = steps.clone().map(|values| values[at]).filter(|value| !value.is_nan());
        let (sum, count) = known.fold((0.0, 0.0), |(sum, count), value| (sum + value, count + 1.0));
        // Without any, this is 0/0: unknown.
        sum / count
    })
}

fn view(ring: &VecDeque<MetricValues>, step: Duration, last_ms: Option<u64>) -> SeriesView {
    let round = |value: f32| (!value.is_nan()).then(|| (f64::from(value) * 1_000.0).round() / 1_000.0);
    let series = MEASURES.iter().enumerate().map(|(at, measure)| MeasureView {
        name: measure.name.to_owned(),
        group: measure.group.to_owned(),
        unit: measure.unit.to_owned(),
        values: ring.iter().map(|values| round(values[at])).collect(),
    });
    let to = last_ms.filter(|_| !ring.is_empty()).map(rfc3339);
    SeriesView { step_seconds: step.as_secs(), to, series: series.collect(), devices: Vec::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(steps: usize) -> SeriesBuffers {
        let mut rings = SeriesBuffers::default();
        for step in 0..steps {
            let value = if step % 2 == 0 { f32::NAN } else { step as f32 };
            push(&mut rings.steps, [value; MEASURES.len()], KEPT);
        }
        rings
    }

    #[test]
    fn traffic_counts_frames_and_blobs() {
        let since = |now| bytes_between((100, 1_000), now);
        assert_eq!([since((150, 3_000)), since((0, 3_000)), since((0, 1_000))], [Some(2_050), Some(2_000), None]);
    }

    #[test]
    fn an_hour_is_kept_and_no_more() {
        let rings = filled(KEPT + 11);
        let view = view(&rings.steps, STEP, Some(1_700_000_000_000));
        let values = &view.series[0].values;
        assert_eq!((values.len(), values[0], values[KEPT - 2]), (KEPT, Some(11.0), Some(249.0)));
        assert_eq!(values[KEPT - 1], None, "unknown is no number");
        assert_eq!(view.to.as_deref(), Some("2023-11-14T22:13:20.000Z"));
    }

    #[test]
    fn a_mean_counts_known_values_only() {
        let rings = filled(4);
        assert_eq!(mean(rings.steps.iter())[0], 2.0);
        assert!(mean(rings.steps.iter().take(1))[0].is_nan());
    }

    #[test]
    fn figures_have_names_of_their_own() {
        let names: std::collections::BTreeSet<_> = MEASURES.iter().map(|measure| measure.name).collect();
        assert_eq!(names.len(), MEASURES.len());
    }
}
