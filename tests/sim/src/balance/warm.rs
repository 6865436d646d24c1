//! Measures what the affinity term of the score gains: on a device that has not recently run a type, the first attempt
//! of that type takes longer. The same work with and without the term.

use crate::grid::{GridCluster, GridJob, GridMachine, MS, SECOND, TrueMicros};
use crate::rng::SimRng;

/// The result.
#[derive(Clone, Copy, Debug)]
pub struct AffinityResult {
    /// Attempts whose type was not warm.
    pub cold: usize,
    /// Mean time from the submit to the end.
    pub response: TrueMicros,
    /// Tasks of the device that ran most.
    pub most: usize,
}

/// Submits tasks of 300 ms one by one at a device without slots, from which they go to six equal ones; a type that is
/// not warm there takes a second longer.
///
/// # Errors
/// The tasks did not end.
pub fn types_come_and_go(
    types: usize,
    tasks: usize,
    apart: TrueMicros,
    affinity: bool,
) -> Result<AffinityResult, String> {
    let names: Vec<_> = (0..types).map(|n| format!("type-{n}")).collect();
    let mut machines: Vec<_> =
        (0..7).map(|device| GridMachine::equal(device, if device == 0 { 0 } else { 2 })).collect();
    machines.iter_mut().for_each(|machine| machine.capacity.task_types.extend(names.iter().cloned()));
    let mut grid = GridCluster::of(machines);
    (grid.cold, grid.hides_affinity) = (SECOND, !affinity);
    grid.meet()?;
    let mut rng = SimRng::new(11);
    for _ in 0..tasks {
        grid.submit_all(0, &[GridJob::new(&names[rng.index(types)], 300 * MS)]);
        grid.run_to(grid.now + rng.between(apart / 2, apart * 3 / 2));
    }
    grid.until_ended(tasks, grid.now + 3_600 * SECOND)?;
    let cold = grid.ran.iter().filter(|ran| ran.ended - ran.started > SECOND).count();
    let response = grid.told.values().map(|(begun, told)| told - begun).sum::<u64>() / tasks as u64;
    let on = |device| grid.ran.iter().filter(|ran| ran.device == device).count();
    Ok(AffinityResult { cold, response, most: (1..7).map(on).max().unwrap_or(0) })
}

/// Prints the table.
///
/// # Errors
/// The tasks did not end.
pub fn print() -> Result<(), String> {
    const TASKS: usize = 600;
    println!(
        "\n{TASKS} tasks of 300 ms on six equal devices with two slots; the first of a type on a device takes 1 s more\n"
    );
    println!(
        "| types | one task each | not ready, with affinity | without | submit to end, ms | without | most on a device | without |"
    );
    println!("|---|---|---|---|---|---|---|---|");
    for types in [4, 8, 24] {
        for apart in [400 * MS, 150 * MS, 100 * MS] {
            let [with, without] =
                [types_come_and_go(types, TASKS, apart, true)?, types_come_and_go(types, TASKS, apart, false)?];
            println!(
                "| {types} | {} ms | {} | {} | {} | {} | {} | {} |",
                apart / MS,
                with.cold,
                without.cold,
                with.response / MS,
                without.response / MS,
                with.most,
                without.most
            );
        }
    }
    Ok(())
}
