//! Tests that tasks go to their large data, and that they spread nevertheless (rule 22d).

use rc_scheduler::{BlobRef, LARGE_DATA_BYTES};
use rc_sim::balance::in_a_batch;
use rc_sim::grid::{GridCluster, GridJob, GridMachine, SECOND};
use rc_sim::workload::large_blob;
use rc_sim::{TraceDetail, play, scenes};
use std::collections::BTreeSet;

/// A task of this many seconds that reads a blob.
fn reading(blob: BlobRef, seconds: u64) -> GridJob {
    let mut job = GridJob::new("sleep", seconds * SECOND);
    job.spec.blobs = vec![blob];
    job
}

/// Runs tasks that device 0 accepts.
fn run(machines: Vec<GridMachine>, jobs: &[GridJob]) -> GridCluster {
    let mut grid = GridCluster::of(machines);
    grid.meet().expect("the devices meet");
    grid.submit_all(0, jobs);
    grid.until_ended(jobs.len(), grid.now + 3_600 * SECOND).expect("the tasks end");
    grid
}

/// Equal devices with one slot; the first one runs nothing.
fn workers(count: usize) -> Vec<GridMachine> {
    (0..=count).map(|device| GridMachine::equal(device, u32::from(device > 0))).collect()
}

#[test]
fn the_scene_keeps_every_promise() {
    for seed in 0..20 {
        let failure = play(&scenes::draw("large-data", seed).unwrap(), TraceDetail::Hash, None).failure;
        assert_eq!(failure.map(|failure| failure.text), None, "seed {seed}");
    }
}

#[test]
fn a_busier_device_gets_a_task_for_the_large_data_in_its_record_and_not_for_small_data() {
    let device = |blob: BlobRef| {
        let mut machines = workers(2);
        machines[2].capacity.cpu_usage_ppm = Some(101_000);
        machines[2].capacity.blobs = [blob.hash.short()].into();
        run(machines, &[reading(blob, 1)]).ran[0].device
    };
    assert_eq!(device(BlobRef { bytes: LARGE_DATA_BYTES, ..large_blob(1) }), 2);
    assert_eq!(device(BlobRef { bytes: LARGE_DATA_BYTES - 1, ..large_blob(1) }), 1);
}

#[test]
fn of_two_devices_that_lack_the_data_the_one_with_the_faster_link_gets_the_task() {
    let mut machines = workers(2);
    for (machine, rate) in machines.iter_mut().zip([100_000_000, 2_000_000, 100_000_000]) {
        machine.capacity.receive_rate = Some(rate);
    }
    machines[2].capacity.cpu_usage_ppm = Some(400_000);
    assert_eq!(run(machines, &[reading(large_blob(1), 1)]).ran[0].device, 2);
}

#[test]
fn tasks_spread_when_the_device_with_their_data_is_full() {
    let jobs = vec![reading(large_blob(1), 10); 30];
    for jobs in [in_a_batch(jobs.clone()), jobs] {
        let grid = run((0..3).map(|device| GridMachine::equal(device, 2)).collect(), &jobs);
        let shares = [0, 1, 2].map(|device| grid.ran.iter().filter(|ran| ran.device == device).count());
        assert_eq!(shares, [10; 3]);
    }
}

#[test]
fn each_device_stays_with_its_files_of_a_batch() {
    // The length of an attempt tells which of the four files it read.
    let jobs = in_a_batch((0..100).map(|n| reading(large_blob(n % 4), 20 + u64::from(n % 4))).collect());
    let grid = run(workers(4), &jobs);
    let copies: BTreeSet<_> = grid.ran.iter().map(|ran| (ran.device, (ran.ended - ran.started) / SECOND)).collect();
    assert!((4..=10).contains(&copies.len()), "without the rule there are 16 copies: {copies:?}");
}
