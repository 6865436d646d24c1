//! The attempts on a device never ask for more cores than it has, nor for more memory than it has free without them.

use crate::invariants::CheckResult;
use crate::world::SimWorld;

/// Checks one device. Every script that names cores reserves them.
pub fn check(world: &SimWorld, device: usize) -> CheckResult {
    let it = &world.devices[device];
    let attempts = it.executor.runs.values().chain(it.executor.suspended.values());
    let attempts = attempts.filter(|run| !world.is_asleep(device, run));
    let specs = attempts.map(|run| &world.scripts[run.script].spec);
    let needs = specs.map(|spec| &spec.requirements);
    let cores: u32 = needs.clone().filter_map(|needs| needs.min_cpu_cores_milli).sum();
    let memory: u64 = needs.filter_map(|needs| needs.min_memory_bytes).sum();
    if it.capacity.cpu_cores_milli.is_some_and(|has| cores > has)
        || it.capacity.memory_available_bytes.is_some_and(|has| memory > has)
    {
        return Err(format!("the attempts on d{device} have reserved {cores} thousandths of cores and {memory} bytes"));
    }
    Ok(())
}
