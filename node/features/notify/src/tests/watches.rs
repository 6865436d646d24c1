//! Which absences of devices, which stores and which ends of tasks are troubles.

use super::cluster::{SimulatedDevice, id};
use crate::DevicePresence::{self, Left, Offline, Online, Unclear};
use crate::trouble::TASK_FAILED;
use crate::{OfflineWatch, StoreWatch, TaskJob, TroubleReport, WatchedDevice};
use rc_node_base::clock;
use rc_node_model::api::{StoreView, TaskRequest};
use rc_scheduler::{TaskId, TaskSpec};
use serde_json::{Value, json};
use std::time::Duration;

const NONE: [&str; 0] = [];

fn device(number: u8, presence: DevicePresence) -> WatchedDevice {
    let name = ["attic", "nas", "pi", "laptop"][usize::from(number)].to_owned();
    WatchedDevice { id: id(number), is_portable: name == "laptop", name, presence }
}

/// Lets `attic` see the other three in these states at these minutes, and returns the messages.
async fn messages(looks: &[(u64, [DevicePresence; 3])], has_internet: bool) -> Vec<String> {
    let (cluster, mut watch, mut titles) = (SimulatedDevice::cluster(1).await, OfflineWatch::default(), Vec::new());
    cluster.world().without_internet.extend((!has_internet).then_some(0));
    for (minute, states) in looks {
        let others: Vec<_> = (1..).zip(states).map(|(number, presence)| device(number, *presence)).collect();
        watch.look(&cluster.notifier(), Duration::from_secs(minute * 60), &device(0, Online), &others);
        titles.extend(cluster.titles().await);
    }
    cluster.world().without_internet.clear();
    [titles, cluster.titles().await].concat()
}

#[tokio::test(start_paused = true)]
async fn only_a_device_that_stays_away_is_reported() {
    let (nas, laptop, all) = ([Offline, Online, Online], [Online, Online, Offline], [Online; 3]);
    assert_eq!(messages(&[(0, nas), (29, nas), (30, all), (31, nas), (60, nas)], true).await, NONE);
    assert_eq!(
        messages(&[(0, nas), (30, nas), (90, nas), (91, all)], true).await,
        ["nas is offline", "nas is online again"]
    );
    assert_eq!(messages(&[(0, laptop), (23 * 60, laptop)], true).await, NONE, "a battery makes it a day");
    assert_eq!(messages(&[(0, laptop), (24 * 60, laptop)], true).await, ["laptop is offline"]);
    let others = [Left, Unclear, Online];
    assert_eq!(messages(&[(0, others), (9_000, others)], true).await, NONE);
    assert_eq!(
        messages(&[(0, nas), (30, nas), (31, others)], true).await,
        ["nas is offline", "nas has left the cluster"]
    );
}

#[tokio::test(start_paused = true)]
async fn a_device_that_is_cut_off_does_not_blame_all_others() {
    let (none, all) = ([Offline; 3], [Online; 3]);
    let looks = [(0, none), (30, none), (2_000, none), (2_001, all)];
    assert_eq!(messages(&looks, true).await, ["attic reaches no other device", "attic is online again"]);
    assert_eq!(messages(&looks, false).await, NONE, "afterwards, the others know better");
    let one = [Offline, Left, Left];
    assert_eq!(messages(&[(0, one), (30, one)], true).await, ["nas is offline"]);
    assert_eq!(messages(&[(0, one), (30, one), (31, [Online, Left, Left])], false).await, NONE);
}

#[tokio::test(start_paused = true)]
async fn a_store_at_its_limit_is_reported_once() {
    let cluster = SimulatedDevice::cluster(1).await;
    let look = |used, prunable, disk_free_bytes, is_disk_working| {
        let store = StoreView { used, prunable, max_bytes: 100, disk_free_bytes, ..StoreView::default() };
        StoreWatch::look(&cluster.notifier(), &device(0, Online), &store, is_disk_working);
    };
    look(100, 50, None, true);
    assert_eq!(cluster.titles().await, NONE, "it drops cached data by itself");
    [91, 89, 95, 85].into_iter().for_each(|used| look(used, 0, None, true));
    assert_eq!(cluster.titles().await, ["the blob store of attic is full"]);
    for (free, is_disk_working) in [(Some(1), true), (None, false)] {
        look(80, 0, None, true);
        assert_eq!(cluster.titles().await, ["attic has room again"]);
        look(0, 0, free, is_disk_working);
        assert_eq!(cluster.titles().await, ["the disk of attic is full"]);
    }
}

fn spec(mut fields: Value) -> TaskSpec {
    (fields["task_type"], fields["payload"]) = ("echo".into(), json!({}));
    let request: TaskRequest = serde_json::from_str(&fields.to_string()).unwrap();
    request.into_task(&|name| Err(name.to_owned())).unwrap().spec
}

#[tokio::test(start_paused = true)]
async fn the_ends_of_runs_count_in_the_order_of_their_times_however_late_they_arrive() {
    let (cluster, now_ms) = (SimulatedDevice::cluster(1).await, clock::now().wall_ms);
    let (notifier, spec) = (cluster.notifier(), spec(json!({"idempotency_key": "schedule/7/1"})));
    let job = |run: u8| TaskJob::of(TaskId([run; 16]), &spec);
    let fail = async |run: u8, at_ms: u64, is_decided_here| {
        notifier.task_failed(TaskId([run; 16]), &spec, is_decided_here).unwrap();
        let report = TroubleReport::new(TASK_FAILED, &format!("run {run}"), "").job("backup");
        notifier.job_failed(&notifier.next_end().await, &job(run), at_ms, report);
    };
    fail(2, now_ms - 800, false).await;
    fail(4, now_ms - 600, false).await;
    assert!(!notifier.is_recovery(&job(3), now_ms - 700), "a later run has failed");
    assert!(notifier.is_recovery(&job(4), 0) && notifier.is_recovery(&job(5), now_ms - 500));
    notifier.end_job(&job(5).key, "has succeeded");
    fail(1, now_ms - 900, false).await;
    assert_eq!(cluster.titles().await, ["run 2", "backup has succeeded"]);
    fail(6, 1, true).await;
    assert_eq!(cluster.titles().await, ["run 6"], "a clock that is behind loses nothing");
}

#[test]
fn a_label_silences_a_task_for_ever_or_while_somebody_watches() {
    let is_reported = |labels: Value| {
        let job = TaskJob::of(TaskId::default(), &spec(json!({"labels": labels})));
        [599_999, 600_000].map(|age_ms| job.is_reported(age_ms))
    };
    assert_eq!(is_reported(json!({})), [true, true]);
    assert_eq!(is_reported(json!({"notify": "if-long"})), [false, true]);
    assert_eq!(is_reported(json!({"notify": "off"})), [false, false]);
}
