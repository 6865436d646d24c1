//! The environment variables that describe an attempt's device, and the attempt's share of that device.

use rc_node_model::command::secrets::{APPROVAL_VARIABLE, TaskApproval};
use rc_node_model::command::software_notes::software_of;
use rc_node_model::conventions::{GPU_VARIABLE, MEMORY_VARIABLE, PURE_TASK_TYPES, SENSORS_VARIABLE, SOFTWARE_VARIABLE};
use rc_node_model::serve::REPLICA_VARIABLE;
use rc_scheduler::reservation::Reservation;
use rc_scheduler::service::ReplicaId;
use rc_scheduler::{Capacity, SchedulerView, StartAttempt, TaskSpec};

/// The variables of an attempt that starts now. `cpu_percent` is the task's own limit.
pub(crate) fn variables(
    start: &StartAttempt,
    cpu_percent: Option<f64>,
    capacity: &Capacity,
    view: SchedulerView<'_>,
) -> Vec<(String, String)> {
    // These task types start no program, and their results must not depend on the device.
    if PURE_TASK_TYPES.contains(&start.spec.task_type.as_str()) {
        return Vec::new();
    }

    let reserved = Reservation::of(&start.spec);
    let slots = reserved.slots_on(capacity);
    // The first task of a batch starts before the others have arrived, so a batch is assumed to fill all slots.
    let attempts = if start.spec.batch.is_some() { slots } else { view.running().take(slots as usize).count() as u32 };
    let sensors: Vec<_> = start.spec.requirements.requires_sensors.iter().map(String::as_str).collect();
    let gpu = view.gpu_of(start.task).map(|gpu| gpu.to_string()).unwrap_or_default();
    let cores = cores(&start.spec, cpu_percent, capacity, attempts).to_string();

    let variables = [
        (REPLICA_VARIABLE, ReplicaId::of(&start.spec).map(|replica| replica.to_string())),
        ("RC_DEVICE", Some(capacity.name.clone())),
        ("OMP_NUM_THREADS", (reserved.cores_milli > 0).then(|| cores.clone())),
        ("RC_CORES", Some(cores)),
        (MEMORY_VARIABLE, (reserved.memory_bytes > 0).then(|| reserved.memory_bytes.to_string())),
        (GPU_VARIABLE, start.spec.requirements.requires_gpu.then_some(gpu)),
        (SENSORS_VARIABLE, (!sensors.is_empty()).then(|| sensors.join(",").replace('\0', ""))),
        (SOFTWARE_VARIABLE, software_of(&start.spec).map(str::to_owned)),
        // `BlobStaging` has checked the digest of the approval.
        (APPROVAL_VARIABLE, TaskApproval::of(&start.spec).and_then(|approval| serde_json::to_string(&approval).ok())),
    ];
    variables.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
}

/// The number of cores that an attempt should use if `attempts` attempts share the device.
fn cores(spec: &TaskSpec, cpu_percent: Option<f64>, capacity: &Capacity, attempts: u32) -> u32 {
    if let reserved @ 1.. = Reservation::of(spec).cores_milli {
        return reserved.div_ceil(1_000) as u32;
    }

    let total = capacity.cpu_cores_milli.unwrap_or(0) / 1_000;
    let share = if spec.requirements.exclusive { total } else { total / attempts.max(1) };
    let required = spec.requirements.min_cpu_cores_milli.unwrap_or(0).div_ceil(1_000);
    let limit = cpu_percent.map_or(total, |percent| (percent / 100.0).ceil() as u32);

    // The limit and the size of the device win over the requirement, but every attempt gets one core.
    let wanted = share.max(required);
    let allowed = limit.min(total);
    wanted.min(allowed).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempts_share_the_cores_within_what_their_tasks_ask_for() {
        let capacity = Capacity { cpu_cores_milli: Some(16_000), ..Capacity::default() };
        let mut spec = TaskSpec::idempotent();
        assert_eq!([1, 3, 16, 20].map(|attempts| cores(&spec, None, &capacity, attempts)), [16, 5, 1, 1]);
        assert_eq!([50.0, 250.0, 9_000.0].map(|percent| cores(&spec, Some(percent), &capacity, 1)), [1, 3, 16]);
        assert_eq!(cores(&spec, None, &Capacity::default(), 1), 1);
        spec.requirements.min_cpu_cores_milli = Some(4_000);
        assert_eq!([2, 16].map(|attempts| cores(&spec, None, &capacity, attempts)), [8, 4]);
        spec.requirements.exclusive = true;
        assert_eq!(cores(&spec, None, &capacity, 16), 16);
    }
}
