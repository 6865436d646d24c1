//! Compares simulations with results that can be worked out by hand.

use super::setup::forecast;
use rc_node_model::forecast::*;
use rc_node_model::reports::{PeerReport, TaskReport};
use rc_scheduler::suspension::SUSPENSION_CAPABILITY;
use rc_scheduler::{AttemptOutcome, Capacity, DeviceRecord, Priority, Status, TaskSpec, TimeSpan};
use rc_scheduler::{DeviceId, TaskId};

const NOW: u64 = 1_750_000_000_000;

fn device(number: u8, slots: u32) -> PeerReport {
    let id = DeviceId([number; 16]);
    let capacity = Capacity {
        name: format!("d{number}"),
        cpu_usage_ppm: Some(0),
        max_concurrent_tasks: slots,
        task_types: ["sleep".to_owned(), "rare".to_owned()].into(),
        ..Capacity::default()
    };
    let record = DeviceRecord { device: id, capacity, ..DeviceRecord::default() };
    PeerReport {
        id,
        me: number == 1,
        record: Some(record),
        state: "idle",
        incarnation: None,
        heard_ms_ago: None,
        address: None,
        version: None,
        twins: false,
        drops_large_packets: false,
    }
}

fn task(number: u8, task_type: &str) -> TaskReport {
    TaskReport {
        id: TaskId([number; 16]),
        spec: Some(TaskSpec {
            task_type: task_type.to_owned(),
            timeout: TimeSpan::from_secs(50),
            ..TaskSpec::idempotent()
        }),
        payload: rc_scheduler::Bytes::default(),
        status: Status::Pending,
        reason: None,
        detail: None,
        cause: None,
        acceptor: Some(DeviceId([1; 16])),
        submitted_wall_ms: NOW - 1_000 + u64::from(number),
        device: None,
        attempts: Vec::new(),
        decided: None,
        outcome: None,
        error: None,
        disks: 0,
        progress: None,
        progress_text: None,
    }
}

fn done(number: u8, seconds: u64, on: u8) -> TaskReport {
    let outcome = AttemptOutcome {
        error: None,
        body: rc_scheduler::Bytes::default(),
        started_wall_ms: NOW - 500_000,
        finished_wall_ms: NOW - 500_000 + seconds * 1_000,
        run: TimeSpan::from_secs(seconds),
    };
    let status = Status::Completed;
    let submitted_wall_ms = NOW - 600_000 + u64::from(number);
    TaskReport {
        status,
        submitted_wall_ms,
        device: Some(DeviceId([on; 16])),
        outcome: Some(outcome),
        ..task(number, "sleep")
    }
}

/// Allows up to 1.5 s more, because granting leases takes time.
fn about(ms: u64, seconds: u64) -> bool {
    (seconds * 1_000..=seconds * 1_000 + 1_500).contains(&ms)
}

#[test]
fn six_tasks_of_ten_seconds_take_twenty_on_three_devices_and_thirty_on_two() {
    let peers = [device(1, 1), device(2, 1), device(3, 1)];
    let mut reports: Vec<_> = (1..=6).map(|number| task(number, "sleep")).collect();
    reports.extend((100..105).map(|number| done(number, 10, 2)));
    let all = forecast(&peers, &reports, &ForecastChanges::default(), NOW).unwrap();
    assert!(about(all.makespan_ms, 20), "{all:#?}");
    assert_eq!(all.tasks.len(), 6);
    assert!(
        all.tasks.iter().all(|task| matches!(task.basis, EstimateBasis::There(5) | EstimateBasis::Elsewhere(5))),
        "{all:#?}"
    );
    let asked = ForecastChanges { without: vec![DeviceId([3; 16])], ..ForecastChanges::default() };
    let fewer = forecast(&peers, &reports, &asked, NOW).unwrap();
    assert!(about(fewer.makespan_ms, 30), "{fewer:#?}");
    let extra = AddedDevice { capacity: device(9, 3).record.unwrap().capacity, like: Some(DeviceId([2; 16])) };
    let asked = ForecastChanges { add: vec![extra], ..ForecastChanges::default() };
    let more = forecast(&peers, &reports, &asked, NOW).unwrap();
    assert!(about(more.makespan_ms, 10), "{more:#?}");
    assert_eq!(forecast(&peers, &reports, &ForecastChanges::default(), NOW), Ok(all), "the same every time");
}

#[test]
fn a_command_that_lends_its_slot_ends_later() {
    let mut peer = device(1, 2);
    let has = &mut peer.record.as_mut().unwrap().capacity;
    has.task_types.insert("command".to_owned());
    has.permissions.insert(SUSPENSION_CAPABILITY.to_owned());
    has.memory_available_bytes = Some(1 << 33);

    let running = |number| TaskReport { status: Status::Running, device: Some(peer.id), ..task(number, "command") };
    let mut urgent = task(3, "sleep");
    urgent.spec.as_mut().unwrap().priority = Priority::Urgent;
    let reports = [running(1), running(2), urgent, done(100, 10, 1)];

    let all = forecast(&[peer], &reports, &ForecastChanges::default(), NOW).unwrap();
    let mut ends = Vec::from_iter(all.tasks.iter().map(|task| task.runs.unwrap().2));
    ends.sort_unstable();
    // A command lends after two seconds.
    assert!(about(ends[0], 12) && (ends[2] - ends[1]).abs_diff(10_000) < 500, "{all:#?}");
}

#[test]
fn timeouts_bound_unknown_tasks_and_misfits_are_explained() {
    let peers = [device(1, 2)];
    let mut choosy = task(2, "sleep");
    choosy.spec.as_mut().unwrap().requirements.required_tags = ["moon".to_owned()].into();
    let reports = [task(1, "rare"), choosy, done(100, 10, 1)];
    let told = forecast(&peers, &reports, &ForecastChanges::default(), NOW).unwrap();
    assert_eq!(told.tasks[0].basis, EstimateBasis::Timeout);
    assert!(about(told.makespan_ms, 50), "{told:#?}");
    assert!(told.tasks[1].misfit.as_ref().is_some_and(|why| why.contains("moon")), "{told:#?}");
}

#[test]
fn a_paused_device_works_after_its_pause() {
    let mut pausing = device(1, 1);
    let capacity = &mut pausing.record.as_mut().unwrap().capacity;
    capacity.blocked = [rc_scheduler::Blocked::Paused].into();
    capacity.blocked_until_wall_ms = [(rc_scheduler::Blocked::Paused, NOW + 3_600_000)].into();
    let reports = [task(1, "sleep"), done(100, 10, 1)];
    let told = forecast(&[pausing], &reports, &ForecastChanges::default(), NOW).unwrap();
    assert!(about(told.makespan_ms, 3_610), "{told:#?}");
}

#[test]
fn a_replay_takes_as_long_as_it_took_and_half_of_it_with_twice_the_devices() {
    let peers = [device(1, 1)];
    let reports: Vec<_> = (100..104).map(|number| done(number, 30, 1)).collect();
    let replay = Some(TimeSpan::from_secs(3_600));
    let again = forecast(&peers, &reports, &ForecastChanges { replay, ..ForecastChanges::default() }, NOW).unwrap();
    assert!(about(again.makespan_ms, 120), "{again:#?}");
    assert!(again.tasks.iter().all(|task| task.basis == EstimateBasis::Own));
    let extra = AddedDevice { capacity: device(9, 1).record.unwrap().capacity, like: Some(DeviceId([1; 16])) };
    let twice =
        forecast(&peers, &reports, &ForecastChanges { replay, add: vec![extra], ..ForecastChanges::default() }, NOW)
            .unwrap();
    assert!(about(twice.makespan_ms, 60), "{twice:#?}");
}

#[test]
fn tasks_start_after_their_dependencies() {
    let peers = [device(1, 4), device(2, 4)];
    let after = |number: u8, deps: &[u8]| {
        let mut report = task(number, "sleep");
        report.spec.as_mut().unwrap().after = deps.iter().map(|dep| TaskId([*dep; 16])).collect();
        report.reason = Some(rc_scheduler::Reason::WaitingDependency);
        report
    };
    let mut never = task(6, "sleep");
    never.spec.as_mut().unwrap().requirements.required_tags = ["moon".to_owned()].into();
    // Task 100 has ended, task 1 is open, and task 9 is unknown.
    let reports = [
        task(1, "sleep"),
        after(2, &[1, 100]),
        after(3, &[1]),
        after(4, &[2, 3]),
        after(5, &[9]),
        never,
        after(7, &[6]),
        after(8, &[7]),
        done(100, 10, 1),
    ];
    let told = forecast(&peers, &reports, &ForecastChanges::default(), NOW).unwrap();
    assert!(about(told.makespan_ms, 30), "{told:#?}");
    let of = |number: u8| told.tasks.iter().find(|task| task.task == TaskId([number; 16])).unwrap();
    for (number, seconds) in [(1, 0), (2, 10), (3, 10), (4, 20)] {
        assert!(about(of(number).runs.unwrap().1, seconds), "{number}: {told:#?}");
    }
    let why = |number: u8| of(number).misfit.clone().unwrap_or_default();
    assert!(why(5).starts_with("waits for ") && why(5).ends_with(", which is unknown here"), "{told:#?}");
    assert!(why(6).contains("moon"), "{told:#?}");
    for number in [7, 8] {
        assert_eq!(why(number), format!("waits for {}, which would not run", TaskId([number - 1; 16])));
    }
}
