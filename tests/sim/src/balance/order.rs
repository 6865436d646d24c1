//! Measures the order of tasks: how long urgent, background and late tasks wait.

use crate::grid::{GridCluster, GridJob, GridMachine, MS, SECOND, TrueMicros};
use rc_scheduler::Priority;

fn equal(devices: usize, slots: u32) -> Vec<GridMachine> {
    (0..devices).map(|device| GridMachine::equal(device, slots)).collect()
}

/// Submits many background tasks at one of three devices, then an urgent one at each; returns how long each urgent one
/// waits for its start.
///
/// # Errors
/// An urgent task did not start.
pub fn urgent_behind(background: usize, length: TrueMicros) -> Result<Vec<TrueMicros>, String> {
    let mut grid = GridCluster::of(equal(3, 5));
    grid.meet()?;
    grid.submit_all(0, &vec![GridJob::new("sleep", length).priority(Priority::Background); background]);
    grid.run_to(grid.now + 2 * SECOND);
    (0..3)
        .map(|device| {
            grid.run_to(grid.now + SECOND + 7 * MS);
            let begun = grid.now;
            let before = grid.ran.len();
            grid.submit_all(device, &[GridJob::new("sleep", length).priority(Priority::Urgent)]);
            while grid.now < begun + 20 * length + 10 * SECOND {
                grid.run_to(grid.now + 5 * MS);
                let urgent = grid.ran[before..].iter().find(|ran| ran.priority == Priority::Urgent);
                if let Some(ran) = urgent {
                    return Ok(ran.started - begun);
                }
            }
            Err(format!("an urgent task at {device} does not start"))
        })
        .collect()
}

/// How a background task fares under a stream of urgent tasks that exceeds the capacity.
#[derive(Clone, Copy, Debug)]
pub struct StarvationResult {
    /// How long it waited for its start.
    pub waited: TrueMicros,
    /// Urgent tasks started in the meantime.
    pub overtook: usize,
}

/// Submits an endless stream of urgent tasks at one device, twice the capacity of both devices, and a background task
/// at device `at`.
///
/// # Errors
/// The background task did not start within `by`.
pub fn background_under(length: TrueMicros, at: usize, by: TrueMicros) -> Result<StarvationResult, String> {
    let mut grid = GridCluster::of(equal(2, 2));
    grid.meet()?;
    let urgent = vec![GridJob::new("sleep", length).priority(Priority::Urgent); 8];
    for _ in 0..10 {
        grid.submit_all(0, &urgent);
        grid.run_to(grid.now + length);
    }
    let (begun, before) = (grid.now, grid.ran.len());
    grid.submit_all(at, &[GridJob::new("sleep", length).priority(Priority::Background)]);
    while grid.now < begun + by {
        grid.submit_all(0, &urgent);
        grid.run_to(grid.now + length);
        if let Some(ran) = grid.ran[before..].iter().find(|ran| ran.priority == Priority::Background) {
            return Ok(StarvationResult { waited: ran.started - begun, overtook: grid.ran.len() - before - 1 });
        }
    }
    Err(format!("a background task has not started after {} s", by / SECOND))
}

/// Two submitters: one has `many` tasks, the other submits `few` a little later, at the same device or another one.
/// Returns how many tasks of the first started between the first and last start of the second.
///
/// # Errors
/// The tasks did not end.
pub fn shared(many: usize, few: usize, same_device: bool) -> Result<usize, String> {
    let mut grid = GridCluster::of(equal(3, 5));
    grid.meet()?;
    let of = |name: &str, length| {
        let mut job = GridJob::new("sleep", length);
        job.spec.submitter = Some(name.to_owned());
        job
    };
    grid.submit_all(0, &vec![of("many", 200 * MS); many]);
    grid.run_to(grid.now + 2 * SECOND);
    let begun = grid.now;
    // Recognised by their length.
    grid.submit_all(usize::from(!same_device), &vec![of("few", 199 * MS); few]);
    while grid.now < begun + 3_600 * SECOND {
        grid.run_to(grid.now + 100 * MS);
        let of_few: Vec<_> =
            grid.ran.iter().enumerate().filter(|(_, ran)| ran.ended - ran.started == 199 * MS).collect();
        if of_few.len() == few {
            return Ok(of_few[few - 1].0 - of_few[0].0 + 1 - few);
        }
    }
    Err("the tasks of one submitter do not end".to_owned())
}
