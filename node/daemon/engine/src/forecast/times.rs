//! Estimates how long tasks run, from the records of successful ones.

use rc_node_model::command::payload::CommandPayload;
use rc_node_model::forecast::EstimateBasis;
use rc_node_model::reports::TaskReport;
use rc_node_model::task::metadata::TaskMetadata;
use rc_scheduler::{DeviceId, Status, TaskSpec, TimeSpan};
use std::collections::BTreeMap;

/// Assumed for a task of an unknown kind that has a longer timeout or none.
const UNKNOWN_RUN: TimeSpan = TimeSpan::from_secs(300);

/// Tasks with the same type and name count as similar.
type SimilarityKey = (String, Option<String>);

/// Recorded running times, microseconds, sorted.
#[derive(Debug, Default)]
pub(super) struct RecordedRunTimes {
    by_device: BTreeMap<(SimilarityKey, DeviceId), Vec<u64>>,
    all_devices: BTreeMap<SimilarityKey, Vec<u64>>,
}

impl RecordedRunTimes {
    /// Collects running times from task records.
    pub(super) fn of<'a>(reports: impl IntoIterator<Item = &'a TaskReport>) -> Self {
        let mut times = Self::default();
        for report in reports {
            let (Some(spec), Some(device), Some(outcome)) = (&report.spec, report.device, &report.outcome) else {
                continue;
            };
            if report.status == Status::Completed {
                for kind in kinds(&spec.task_type, name_of(report)) {
                    times.by_device.entry((kind.clone(), device)).or_default().push(outcome.run.0);
                    times.all_devices.entry(kind).or_default().push(outcome.run.0);
                }
            }
        }
        times.by_device.values_mut().chain(times.all_devices.values_mut()).for_each(|runs| runs.sort_unstable());
        times
    }

    /// The estimated running time of a task on a device, and its source.
    pub(super) fn run(&self, spec: &TaskSpec, device: DeviceId) -> (TimeSpan, EstimateBasis) {
        let median = |runs: &Vec<u64>| TimeSpan(runs[runs.len() / 2]);
        let kinds = kinds(&spec.task_type, TaskMetadata::of(spec).name.read());
        for kind in &kinds {
            if let Some(runs) = self.by_device.get(&(kind.clone(), device)) {
                return (median(runs), EstimateBasis::There(runs.len()));
            }
        }
        for kind in &kinds {
            if let Some(runs) = self.all_devices.get(kind) {
                return (median(runs), EstimateBasis::Elsewhere(runs.len()));
            }
        }
        (spec.timeout.min(UNKNOWN_RUN), EstimateBasis::Timeout)
    }
}

/// The kinds that a task belongs to, the most specific one first.
fn kinds(task_type: &str, name: Option<String>) -> Vec<SimilarityKey> {
    let named = name.map(|name| (task_type.to_owned(), Some(name)));
    named.into_iter().chain([(task_type.to_owned(), None)]).collect()
}

/// The name that similar tasks share: the given one, else the program that a command starts. Two commands have nothing
/// in common but their type.
pub(super) fn name_of(report: &TaskReport) -> Option<String> {
    let spec = report.spec.as_ref()?;
    TaskMetadata::of(spec).name.read().or_else(|| {
        let argv = CommandPayload::decode(&report.payload).argv.read()?;
        argv.into_iter().next().filter(|_| spec.task_type == CommandPayload::TASK_TYPE)
    })
}
