//! Saves the records of other devices, so that after a restart their names and abilities are known even while they are
//! offline.

use crate::capacity::slots_for_replicas;
use rc_scheduler::Capacity;

/// Prefix of the names of the cells (named values on disk) with a device's record.
pub const DEVICE_CELL: &str = "device/";

/// The parts of a device's record that rarely change. The record is saved only when these parts change, because every
/// write wears flash storage.
pub(crate) fn lasting(capacity: &Capacity) -> Capacity {
    Capacity {
        name: capacity.name.clone(),
        role: capacity.role,
        tags: capacity.tags.clone(),
        platform: capacity.platform.clone(),
        arch: capacity.arch.clone(),
        cpu_cores_milli: capacity.cpu_cores_milli,
        memory_total_bytes: capacity.memory_total_bytes,
        max_concurrent_tasks: capacity.max_concurrent_tasks.saturating_sub(slots_for_replicas(capacity)),
        task_types: capacity.task_types.clone(),
        permissions: capacity.permissions.clone(),
        paths: capacity.paths.clone(),
        ..Capacity::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_load_of_a_device_is_not_saved_and_its_name_is() {
        let idle = Capacity { name: "attic".to_owned(), ..Capacity::default() };
        let busy = Capacity { cpu_usage_ppm: Some(500_000), memory_available_bytes: Some(1), ..idle.clone() };
        assert_eq!(lasting(&idle), lasting(&busy));
        assert_ne!(lasting(&idle), lasting(&Capacity { name: "cellar".to_owned(), ..idle }));
    }
}
