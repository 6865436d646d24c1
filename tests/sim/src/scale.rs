//! Measures how costs grow with the number of devices. Many schedulers run in one thread and virtual time, without
//! faults or checks, so that a thousand of them fit. Counts the messages sent when devices join, idle, work, change and
//! fail, and measures the time to place a task. Every two devices are linked, as in the network of the node.
//!
//! `cargo sim --scale [10,100,1000]` prints a table.

use crate::grid::{GridCluster, MS, SECOND, TrafficCounts, TrueMicros};
use crate::rng::SimRng;
use rc_scheduler::{DeviceRecord, PlacementCandidate, TaskId, TaskSpec, pick};
use std::time::{Duration, Instant};

/// Number of tasks submitted one at a time, at devices spread over the cluster.
const TASKS: usize = 100;
/// Time between two submits.
const TASK_EVERY: TrueMicros = 20 * MS;
/// Number of placements measured for each figure.
const PICKS: usize = 200;
/// Shortest time for which idle devices are watched, seconds.
const IDLE_S_MIN: u64 = 60;
/// Time between two changes of the CPU use of an idle device, seconds.
const READING_EVERY_S: u64 = 10;

/// The costs measured at one cluster size.
#[derive(Debug, Default)]
struct ScaleRow {
    devices: usize,
    meet_ms: u64,
    meet: TrafficCounts,
    idle_s: u64,
    idle: TrafficCounts,
    work: TrafficCounts,
    task_ms: f64,
    burst: TrafficCounts,
    burst_ms: f64,
    submit_us: f64,
    pick_us: f64,
    pick_equal_us: f64,
    change_ms: u64,
    loss_ms: u64,
    loss: TrafficCounts,
}

/// Messages per task and per lost device. They are counted, not timed, and so are the same on every machine.
#[derive(Clone, Copy, Debug)]
pub struct MessageCost {
    /// Facts and acknowledgements per task.
    pub facts: f64,
    /// Requests for credit and their answers per task, for tasks submitted one at a time at changing devices.
    pub credit: f64,
    /// The same for tasks that all devices submit at the same moment.
    pub credit_at_once: f64,
    /// Messages sent by each device when another one goes offline, without heartbeats.
    pub loss: f64,
    /// The same when a new device joins.
    pub join: f64,
}

/// Measures the message costs of a cluster of this size.
///
/// # Errors
/// The cluster did not settle.
pub fn cost(devices: usize) -> Result<MessageCost, String> {
    let row = measure(devices, false)?;
    let (tasks, devices) = (TASKS as f64, devices as f64);
    Ok(MessageCost {
        facts: row.work.facts.messages as f64 / tasks,
        credit: row.work.credit.messages as f64 / tasks,
        credit_at_once: row.burst.credit.messages as f64 / devices,
        loss: (row.loss.talk.messages + row.loss.facts.messages) as f64 / devices,
        join: (row.meet.talk.messages + row.meet.facts.messages) as f64 / devices,
    })
}

/// Prints the table for these sizes, separated by commas.
///
/// # Errors
/// The list is malformed, or a cluster did not settle.
pub fn print(sizes: Option<&str>) -> Result<(), String> {
    let sizes = sizes.unwrap_or("10,100,1000").split(',').map(|size| match size.trim().parse() {
        Ok(size) if (2..=2_000).contains(&size) => Ok(size),
        _ => Err(format!("{size}: 2 to 2000 devices")),
    });
    let sizes: Vec<usize> = sizes.collect::<Result<_, _>>()?;
    let mut rows = Vec::new();
    for devices in sizes {
        eprintln!("{devices} devices …");
        rows.push(measure(devices, true)?);
    }
    table(&rows);
    Ok(())
}

fn measure(devices: usize, with_idle: bool) -> Result<ScaleRow, String> {
    let mut row = ScaleRow { devices, ..ScaleRow::default() };
    let mut grid = GridCluster::new(devices);
    (0..devices - 1).for_each(|device| grid.come(device));
    grid.run_to(grid.now + SECOND);
    grid.take();
    let begun = grid.now;
    grid.come(devices - 1);
    grid.until("all devices know each other", GridCluster::is_whole)?;
    row.meet_ms = (grid.now - begun) / MS;
    row.meet = grid.take();

    // Wait until the first gossip and the first comparison of records are over.
    grid.run_to(grid.now + 3 * SECOND);
    if with_idle {
        // Every device sends better readings at most once in this time (rule 19c).
        let stretch = (devices as u64 - 1) / 8;
        row.idle_s = (stretch * stretch.min(8)).max(IDLE_S_MIN);
        idle(&mut grid, devices, row.idle_s);
        grid.take();
        idle(&mut grid, devices, row.idle_s);
    }
    row.idle = grid.take();

    for task in 0..TASKS {
        grid.submit(task * devices / TASKS % devices);
        grid.run_to(grid.now + TASK_EVERY);
    }
    grid.until("all tasks ended", |grid| grid.ended == TASKS)?;
    // Marks of committed ends and acknowledgements are still on their way.
    grid.run_to(grid.now + SECOND);
    row.work = grid.take();
    row.task_ms = mean_ms(&grid, TASKS);

    (grid.ended, grid.task_micros) = (0, 0);
    (0..devices).for_each(|device| grid.submit(device));
    grid.until("all tasks submitted at the same time ended", |grid| grid.ended == devices)?;
    grid.run_to(grid.now + SECOND);
    row.burst = grid.take();
    row.burst_ms = mean_ms(&grid, devices);
    row.submit_us = median_us(&mut grid.time_submits(PICKS));

    // A device announces its record at most once a second.
    grid.run_to(grid.now + 2 * SECOND);
    grid.pause(0);
    row.change_ms = grid.until("all know that one device is paused", |grid| grid.know_paused(0))? / MS;
    grid.take();
    grid.vanish(devices - 1);
    row.loss_ms = grid.until("all know that one device is offline", |grid| grid.know_gone(devices - 1))? / MS;
    row.loss = grid.take();

    let records = grid.records();
    row.pick_us = time_picks(&records);
    let equal = records.iter().map(|record| DeviceRecord { device: record.device, ..records[0].clone() });
    let equal: Vec<_> = equal.collect();
    row.pick_equal_us = time_picks(&equal);
    Ok(row)
}

/// Lets time pass without tasks. Other programs use 0, 10, 20 or 30 % of each CPU, drawn anew now and then.
fn idle(grid: &mut GridCluster, devices: usize, seconds: u64) {
    let (mut rng, begun) = (SimRng::new(grid.now), grid.now);
    let changes = devices as u64 * seconds / READING_EVERY_S;
    for change in 0..changes {
        let usage = rng.index(4) as u32 * 100_000;
        grid.change(change as usize % devices, |capacity| capacity.cpu_usage_ppm = Some(usage));
        grid.run_to(begun + seconds * SECOND * (change + 1) / changes);
    }
}

/// Mean time from a submit to the end of its task, in milliseconds.
fn mean_ms(grid: &GridCluster, tasks: usize) -> f64 {
    grid.task_micros as f64 / tasks as f64 / MS as f64
}

/// Median time to place a task on one of these devices, in microseconds.
fn time_picks(records: &[DeviceRecord]) -> f64 {
    let spec = TaskSpec { task_type: "echo".to_owned(), ..TaskSpec::idempotent() };
    let mut rng = SimRng::new(1);
    let mut times = Vec::new();
    for _ in 0..PICKS {
        let task = TaskId(rng.bytes());
        let begun = Instant::now();
        let found = pick(task, &spec, records.iter().map(PlacementCandidate::new));
        times.push(begun.elapsed());
        assert!(found.is_some(), "every device fits an echo");
    }
    median_us(&mut times)
}

/// The median, so that other load on the machine has little influence.
fn median_us(times: &mut [Duration]) -> f64 {
    times.sort_unstable();
    times.get(times.len() / 2).map_or(0.0, |time| time.as_secs_f64() * 1e6)
}

fn table(rows: &[ScaleRow]) {
    let line = |name: &str, value: &dyn Fn(&ScaleRow) -> String| {
        let values: Vec<_> = rows.iter().map(value).collect();
        println!("| {name} | {} |", values.join(" | "));
    };
    line("devices", &|row| row.devices.to_string());
    println!("|---|{}", "---|".repeat(rows.len()));
    let per_task = |count: u64| format!("{:.1}", count as f64 / TASKS as f64);
    line("messages with facts and acknowledgements, per task", &|row| per_task(row.work.facts.messages));
    line("bytes of them", &|row| per_task(row.work.facts.bytes));
    line("requests for credit and answers, per task", &|row| per_task(row.work.credit.messages));
    line("bytes of them", &|row| per_task(row.work.credit.bytes));
    line("submit to end, ms (1 ms per message, 2 ms per disk write, 5 ms per attempt)", &|row| {
        format!("{:.1}", row.task_ms)
    });
    let per_device = |row: &ScaleRow, count: u64| format!("{:.1}", count as f64 / row.devices as f64);
    line("a task at every device at the same time: requests for credit and answers, per task", &|row| {
        per_device(row, row.burst.credit.messages)
    });
    line("submit to end of these tasks, ms", &|row| format!("{:.1}", row.burst_ms));
    line("to accept and place a task, µs of CPU time", &|row| format!("{:.0}", row.submit_us));
    line("choosing one of all devices, all different, µs", &|row| format!("{:.1}", row.pick_us));
    line("choosing one of all devices, all equal, µs", &|row| format!("{:.1}", row.pick_equal_us));
    let per_second =
        |row: &ScaleRow, count: u64| format!("{:.1}", count as f64 / (row.idle_s as f64 * row.devices as f64));
    line("idle: wake-ups per device and second", &|row| per_second(row, row.idle.wakes));
    line("idle: heartbeats sent per device and second", &|row| per_second(row, row.idle.beats.messages));
    line("idle: bytes of heartbeats per device and second", &|row| per_second(row, row.idle.beats.bytes));
    line("idle: other messages per device and second", &|row| {
        per_second(row, row.idle.facts.messages + row.idle.talk.messages + row.idle.gossip.messages)
    });
    line("bytes of them", &|row| per_second(row, row.idle.facts.bytes + row.idle.talk.bytes + row.idle.gossip.bytes));
    line("one more device joins: until it and all others know each other, ms", &|row| row.meet_ms.to_string());
    line("messages per device for that, without heartbeats", &|row| {
        per_device(row, row.meet.talk.messages + row.meet.facts.messages)
    });
    line("until a change of one device is known to all, ms", &|row| row.change_ms.to_string());
    line("until the loss of a device is known to all, ms", &|row| row.loss_ms.to_string());
    line("messages per device for that, without heartbeats", &|row| {
        per_device(row, row.loss.talk.messages + row.loss.facts.messages)
    });
}
