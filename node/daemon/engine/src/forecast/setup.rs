//! Prepares a simulation: selects the devices and tasks of the real cluster that it starts with, and interprets its
//! result.

use super::cluster::{ForecastCluster, ForecastMachine, TaskArrival};
use super::times::{RecordedRunTimes, name_of};
use rc_node_model::forecast::{
    ClusterForecast, DEVICES_MAX, EstimateBasis, ForecastChanges, ForecastError, TASKS_MAX, TaskForecast,
};
use rc_node_model::reports::{PeerReport, TaskReport};
use rc_node_model::states::DeviceState;
use rc_node_model::task::metadata::TaskMetadata;
use rc_scheduler::{DeviceId, NewTask, Reason, TaskId, TimeSpan};
use std::collections::{BTreeMap, BTreeSet};

/// Runs a simulation. Takes up to some seconds.
///
/// # Errors
/// See [`ForecastError`].
pub(super) fn forecast(
    peers: &[PeerReport],
    reports: &[TaskReport],
    asked: &ForecastChanges,
    now_wall_ms: u64,
) -> Result<ClusterForecast, ForecastError> {
    let machines = machines(peers, asked)?;
    let times = RecordedRunTimes::of(reports);
    let ids: Vec<_> = machines.iter().map(|machine| machine.id).collect();
    let like = |device: DeviceId| {
        machines.iter().find(|machine| machine.id == device).and_then(|machine| machine.like).unwrap_or(device)
    };

    let mut wanted: Vec<_> = match asked.replay {
        None => reports.iter().filter(|report| !report.status.is_terminal()).collect(),
        Some(span) => {
            let from = now_wall_ms.saturating_sub(span.as_ms());
            let ended = |report: &&TaskReport| report.outcome.is_some() && report.submitted_wall_ms >= from;
            reports.iter().filter(ended).collect()
        }
    };

    wanted.retain(|report| report.spec.is_some());
    wanted.sort_by_key(|report| (report.submitted_wall_ms, report.id));
    wanted.drain(..wanted.len().saturating_sub(TASKS_MAX));
    let places: BTreeMap<TaskId, usize> = (0..).zip(&wanted).map(|(at, report)| (report.id, at)).collect();
    let ended: BTreeSet<TaskId> =
        reports.iter().filter(|report| report.status.is_terminal()).map(|report| report.id).collect();

    // Tasks with a dependency that is unknown here.
    let mut unknown_dependencies = BTreeMap::new();
    let begin = wanted.first().map_or(now_wall_ms, |report| report.submitted_wall_ms);
    let mut arrivals = Vec::with_capacity(wanted.len());
    for (index, report) in wanted.iter().enumerate() {
        let Some(spec) = report.spec.clone() else { continue };
        let waits = asked.replay.is_some() || report.reason == Some(Reason::WaitingDependency);
        let deps = || spec.after.iter().filter(|_| waits);
        let after: BTreeSet<usize> = deps().filter_map(|dep| places.get(dep).copied()).collect();
        let unknown = |dep: &&TaskId| !places.contains_key(dep) && !ended.contains(dep);
        if let Some(dep) = deps().find(unknown)
            && asked.replay.is_none()
        {
            unknown_dependencies.insert(index, *dep);
        }

        let mut spec = rc_scheduler::TaskSpec {
            after: Vec::new(),
            uses: Vec::new(),
            idempotency_key: None,
            payload_blob: None,
            ..spec
        };

        // Any device that allows software would install it.
        spec.required_permissions.retain(|name| !name.starts_with(rc_scheduler::Capacity::SOFTWARE_PREFIX));
        // Recorded running times are looked up by this name.
        if let Some(name) = name_of(report) {
            let mut metadata = TaskMetadata::default();
            metadata.name.set(name);
            spec.extra = metadata.encode();
        }

        let mut ran = TimeSpan(0);
        let runs_at = report.attempts.last().filter(|_| asked.replay.is_none()).and_then(|attempt| {
            let device = Some(attempt.device).filter(|device| ids.contains(device))?;
            attempt.finished_wall_ms.is_none().then_some((device, attempt.started_wall_ms?))
        });
        if let Some((device, started)) = runs_at {
            spec.requirements.only_devices = [device].into();
            ran = TimeSpan::from_ms(now_wall_ms.saturating_sub(started));
        }

        let at = asked.replay.map_or(0, |_| report.submitted_wall_ms - begin);
        let acceptor = report.acceptor.filter(|by| ids.contains(by)).or_else(|| ids.first().copied());
        let Some(acceptor) = acceptor else { continue };
        let own = asked.replay.and(report.outcome.as_ref()).zip(report.device).map(|(outcome, at)| (at, outcome.run));
        let payload = format!("\"{}\"", report.id).into_bytes().into();
        arrivals.push(TaskArrival {
            task: NewTask { spec, payload, after_new: Vec::new() },
            at: TimeSpan::from_ms(at),
            acceptor,
            is_running: runs_at.is_some(),
            ran,
            own,
            // A task that waits for itself never starts.
            after: if unknown_dependencies.contains_key(&index) { vec![index] } else { after.into_iter().collect() },
        });
    }

    let run = |arrival: &TaskArrival, device: DeviceId| -> (TimeSpan, EstimateBasis) {
        if let Some((_, run)) = arrival.own.filter(|(at, _)| *at == device) {
            return (run, EstimateBasis::Own);
        }
        match (times.run(&arrival.task.spec, like(device)), arrival.own) {
            ((_, EstimateBasis::Timeout), Some((_, run))) => (run, EstimateBasis::Elsewhere(1)),
            ((run, basis), _) => (TimeSpan(run.0.saturating_sub(arrival.ran.0)), basis),
        }
    };

    let mut cluster = ForecastCluster::start(&machines, if asked.replay.is_some() { begin } else { now_wall_ms })?;
    let mut predictions = cluster.play(&arrivals, &run)?;
    for (index, arrival) in arrivals.iter().enumerate() {
        let open = arrival.after.iter().find(|dep| predictions[**dep].runs.is_none());
        if let Some(dep) = open
            && predictions[index].runs.is_none()
        {
            predictions[index].misfit = Some(match unknown_dependencies.get(&index) {
                Some(dep) => format!("waits for {dep}, which is unknown here"),
                None => format!("waits for {}, which would not run", wanted[*dep].id),
            });
        }
    }

    let tasks = wanted.iter().zip(&arrivals).zip(predictions).map(|((report, arrival), prediction)| {
        let device = prediction.runs.map_or(arrival.acceptor, |(device, ..)| device);
        let basis = run(arrival, device).1;
        let task: TaskId = report.id;
        TaskForecast {
            task,
            task_type: arrival.task.spec.task_type.clone(),
            submitted_ms: arrival.at.as_ms(),
            runs: prediction.runs,
            misfit: prediction.misfit,
            cause: prediction.cause,
            basis,
        }
    });

    let tasks: Vec<TaskForecast> = tasks.collect();
    Ok(ClusterForecast { makespan_ms: tasks.iter().filter_map(|task| Some(task.runs?.2)).max().unwrap_or(0), tasks })
}

/// The id of an additional device. Real ids are hashes of keys and never look like this.
fn extra_id(number: usize) -> DeviceId {
    let mut id = [0xff; 16];
    id[15] = u8::try_from(number).unwrap_or(u8::MAX);
    DeviceId(id)
}

/// The number of an additional device, if it is one.
pub(super) fn extra_of(device: DeviceId) -> Option<usize> {
    let number = usize::from(device.0[15]);
    (extra_id(number) == device).then_some(number)
}

/// The devices that are online, without those left out and with those added.
fn machines(peers: &[PeerReport], asked: &ForecastChanges) -> Result<Vec<ForecastMachine>, ForecastError> {
    let here = |peer: &&PeerReport| DeviceState::answers(peer.state) && !asked.without.contains(&peer.id);
    let mut machines: Vec<_> = peers
        .iter()
        .filter(here)
        .filter_map(|peer| Some(ForecastMachine { id: peer.id, capacity: peer.record.clone()?.capacity, like: None }))
        .collect();

    for (number, extra) in asked.add.iter().enumerate() {
        machines.push(ForecastMachine { id: extra_id(number), capacity: extra.capacity.clone(), like: extra.like });
    }

    if machines.is_empty() {
        return Err(ForecastError::Asked("no device is left to simulate".to_owned()));
    }
    if machines.len() > DEVICES_MAX {
        return Err(ForecastError::TooManyDevices(machines.len()));
    }
    Ok(machines)
}
