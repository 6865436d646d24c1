//! Tests of how many copies of a blob a cluster makes, with stores on a network of pipes and a paused clock.

use super::{MIB, data, device, put};
use crate::blobs::refs::{ClaimKind, TaskStage};
use crate::blobs::{BlobRepository, StoreLimits, TaskBlobs, copy_time, encode_list};
use async_trait::async_trait;
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_scheduler::{BlobRef, DeviceId, TaskId};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

const LARGE: usize = MIB + 1;
const ROOMY: u64 = 64 << 20;
const WITHIN: Duration = Duration::from_secs(60);

#[derive(Default)]
struct NetworkState {
    stores: BTreeMap<DeviceId, BlobRepository>,
    offline: BTreeSet<DeviceId>,
    /// These close each stream without an answer.
    closing: BTreeSet<DeviceId>,
    /// These take streams and answer nothing.
    frozen: BTreeSet<DeviceId>,
    /// So many of the next streams break.
    breaking: usize,
    /// The blobs of each task.
    records: BTreeMap<TaskId, Vec<BlobRef>>,
    streams: usize,
}

#[derive(Clone, Default)]
struct PipeNetwork(Arc<Mutex<NetworkState>>);

impl PipeNetwork {
    fn state(&self) -> MutexGuard<'_, NetworkState> {
        self.0.lock().unwrap()
    }

    fn give_record(&self, task: TaskId, to: DeviceId) {
        let state = self.state();
        state.stores[&to].refer(task, TaskBlobs::naming(&state.records[&task]));
    }
}

struct PipePort(DeviceId, PipeNetwork);

#[async_trait]
impl PeerNetwork for PipePort {
    fn linked(&self) -> Vec<DeviceId> {
        let state = self.1.state();
        let is_linked =
            |peer: &DeviceId| *peer != self.0 && ![self.0, *peer].iter().any(|id| state.offline.contains(id));
        state.stores.keys().copied().filter(is_linked).collect()
    }

    async fn open(&self, peer: DeviceId) -> io::Result<Box<dyn PeerStream>> {
        if !self.linked().contains(&peer) {
            return Err(io::ErrorKind::NotConnected.into());
        }
        let mut state = self.1.state();
        state.streams += 1;
        let (me, blobs) = (self.0, state.stores[&peer].clone());
        let (client, server) = tokio::io::duplex(64 << 10);
        if state.closing.contains(&peer) {
            return Ok(Box::new(client));
        }
        if state.breaking > 0 {
            state.breaking -= 1;
            return Ok(Box::new(client));
        }

        let is_frozen = state.frozen.contains(&peer);
        tokio::spawn(async move {
            if is_frozen {
                std::future::pending::<()>().await;
            }
            blobs.serve_stream(me, Box::new(server));
        });
        Ok(Box::new(client))
    }
}

struct TestCluster {
    network: PipeNetwork,
    stores: Vec<BlobRepository>,
    _dir: TempDir,
}

impl TestCluster {
    /// A store for each of these limits.
    fn new(limits: &[u64]) -> Self {
        let (network, dir) = (PipeNetwork::default(), tempfile::tempdir().unwrap());
        let open = |(n, bytes_max): (u8, &u64)| {
            let limits = StoreLimits { bytes_max: *bytes_max, ..StoreLimits::default() };
            let port = Arc::new(PipePort(device(n), network.clone()));
            let blobs = BlobRepository::open(&dir.path().join(n.to_string()), limits, port).unwrap();
            let records = network.clone();
            blobs.set_driver(device(n), move |tasks, to| tasks.into_iter().for_each(|it| records.give_record(it, to)));
            network.state().stores.insert(device(n), blobs.clone());
            blobs
        };
        let stores = (0..).zip(limits).map(open).collect();
        Self { network, stores, _dir: dir }
    }

    /// Stores the same bytes on several devices.
    async fn put(&self, on: &[usize], bytes: usize, seed: usize) -> BlobRef {
        let mut blob = None;
        for n in on {
            blob = Some(put(&self.stores[*n], &data(bytes, seed)).await);
        }
        blob.unwrap()
    }

    /// A list on the first device, with a member of 100 kB for each seed.
    async fn put_list(&self, seeds: impl IntoIterator<Item = usize>) -> BlobRef {
        let mut members = Vec::new();
        for seed in seeds {
            members.push(self.put(&[0], 100_000, seed).await);
        }
        put(&self.stores[0], &encode_list(&members)).await
    }

    /// Gives the record of an open task to devices.
    fn record(&self, task: u8, blobs: &[BlobRef], on: &[u8]) {
        self.network.state().records.insert(TaskId([task; 16]), blobs.to_vec());
        on.iter().for_each(|n| self.network.give_record(TaskId([task; 16]), device(*n)));
    }

    fn set_online(&self, n: u8, is_online: bool) {
        let mut state = self.network.state();
        state.offline.retain(|other| *other != device(n));
        state.offline.extend((!is_online).then_some(device(n)));
        self.stores.iter().for_each(|it| if is_online { it.peer_up(device(n)) } else { it.peer_down(device(n)) });
    }

    fn having(&self, blob: BlobRef) -> Vec<usize> {
        (0..self.stores.len()).filter(|n| self.stores[*n].is_whole(&blob.hash)).collect()
    }

    fn moved(&self) -> u64 {
        self.stores.iter().map(|store| store.stats().bytes_in).sum()
    }
}

async fn seconds(seconds: u64) {
    sleep(Duration::from_secs(seconds)).await;
}

#[tokio::test(start_paused = true)]
async fn two_keepers_are_enough_and_are_asked_every_ten_minutes_for_all_blobs_at_once() {
    let cluster = TestCluster::new(&[ROOMY; 5]);
    let large = cluster.put(&[0, 1], LARGE, 0).await;
    let halves = [cluster.put(&[0, 1], LARGE / 2 + 1, 1).await, cluster.put(&[0, 1], LARGE / 2, 2).await];
    (0..20).for_each(|task| cluster.record(task, &[large], &[0, 1, 2]));
    cluster.record(20, &halves, &[0, 1, 2]);
    seconds(100).await;
    assert_eq!(cluster.network.state().streams, 4, "one survey of each other device");
    assert_eq!(cluster.stores[2].stats().missing, 0);
    seconds(1800).await;
    assert_eq!((cluster.moved(), cluster.network.state().streams), (0, 4 + 3 * 2));

    // A keeper that drops the task without a word is noticed.
    cluster.stores[1].forget(TaskId([20; 16]));
    cluster.stores[1].prune().await;
    seconds(620).await;
    assert_eq!((cluster.having(halves[0]), cluster.having(halves[1])), (vec![0, 2], vec![0, 2]));
}

#[tokio::test(start_paused = true)]
async fn short_blobs_follow_every_record_and_a_list_counts_with_its_members() {
    let cluster = TestCluster::new(&[ROOMY; 3]);
    let (short, small_list, large_list) =
        (cluster.put(&[0, 1], MIB, 0).await, cluster.put_list(1..4).await, cluster.put_list(4..24).await);
    cluster.stores[0].replicate_to(&[large_list], &[device(1)], WITHIN).await;
    for (task, blob) in (0..).zip([short, small_list, large_list]) {
        cluster.record(task, &[blob], &[0, 1, 2]);
    }
    seconds(60).await;
    let having = [short, small_list, large_list].map(|blob| cluster.having(blob));
    assert_eq!(having, [vec![0, 1, 2], vec![0, 1, 2], vec![0, 1]]);
    cluster.set_online(0, false);
    seconds(30).await;
    assert_eq!(cluster.having(large_list), [0, 1, 2]);
}

#[tokio::test(start_paused = true)]
async fn one_transfer_replaces_a_lost_keeper_for_all_tasks_and_a_short_absence_moves_nothing() {
    let cluster = TestCluster::new(&[ROOMY; 6]);
    let blob = cluster.put(&[0, 1], LARGE, 0).await;
    for (task, replicas) in (0..).zip([[0, 1, 2, 3], [0, 1, 3, 4], [0, 1, 4, 5]]) {
        cluster.record(task, &[blob], &replicas);
    }
    seconds(10).await;
    cluster.set_online(0, false);
    seconds(20).await;
    cluster.set_online(0, true);
    seconds(100).await;
    assert_eq!(cluster.moved(), 0);

    cluster.set_online(0, false);
    seconds(30).await;
    let having = cluster.having(blob);
    assert_eq!(having.len(), 3, "{having:?}");
    seconds(1800).await;
    assert_eq!(cluster.moved(), blob.bytes);
    assert_eq!(cluster.stores[having[2]].list(1)[0].tasks, 3, "it keeps the blob for every task");
}

#[tokio::test(start_paused = true)]
async fn a_keeper_that_is_revoked_is_replaced_at_once_by_the_next_device_with_room() {
    for roomy in 2..5 {
        let limits: Vec<_> = (0..5).map(|n| if n < 2 || n == roomy { ROOMY } else { MIB as u64 }).collect();
        let cluster = TestCluster::new(&limits);
        let blob = cluster.put(&[0, 1], LARGE, 0).await;
        cluster.record(0, &[blob], &[0, 1, 2, 3, 4]);
        seconds(10).await;
        cluster.stores.iter().for_each(|store| store.set_departed([device(0)].into()));
        seconds(20).await;
        assert_eq!(cluster.having(blob), [0, 1, roomy]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_copy_counts_only_for_its_own_tasks_so_its_device_is_given_the_record() {
    let cluster = TestCluster::new(&[ROOMY; 4]);
    let blob = cluster.put(&[0, 1], LARGE, 0).await;
    cluster.record(0, &[blob], &[0, 1]);
    cluster.record(1, &[blob], &[2, 3]);
    seconds(60).await;
    for store in &cluster.stores[..2] {
        store.forget(TaskId([0; 16]));
        store.prune().await;
    }
    assert_eq!((cluster.having(blob), cluster.moved()), (vec![0, 1], 0));
}

#[tokio::test(start_paused = true)]
async fn no_device_fetches_while_the_second_copy_is_under_way() {
    let cluster = TestCluster::new(&[ROOMY; 4]);
    let blob = cluster.put(&[0], LARGE, 0).await;
    let coming = cluster.stores[1].inner().background.coming(blob.hash);
    cluster.record(0, &[blob], &[0, 2, 3]);
    seconds(1000).await;
    assert_eq!(cluster.moved(), 0);
    drop(coming);
    seconds(30).await;
    assert_eq!(cluster.moved(), blob.bytes);
}

#[tokio::test(start_paused = true)]
async fn the_second_of_two_devices_fetches() {
    let cluster = TestCluster::new(&[ROOMY; 2]);
    let blob = cluster.put(&[0], LARGE, 0).await;
    cluster.record(0, &[blob], &[0, 1]);
    seconds(5).await;
    assert_eq!(cluster.having(blob), [0, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_copy_is_confirmed_if_the_peer_has_or_takes_all_blobs_that_tasks_need() {
    let cluster = TestCluster::new(&[ROOMY, ROOMY, 2 * MIB as u64]);
    let kept = cluster.put(&[0, 1, 2], LARGE, 0).await;
    let dropped = cluster.put(&[0], LARGE, 1).await;
    let of_ended_task = cluster.put(&[0], LARGE, 2).await;
    cluster.record(0, &[kept, dropped], &[0]);

    let first = &cluster.stores[0];
    assert!(first.confirm_copies(&[kept, of_ended_task], device(1), WITHIN).await);
    assert_eq!((cluster.moved(), cluster.network.state().streams), (0, 1));

    cluster.record(0, &[kept, dropped], &[1, 2]);
    let blobs = [kept, dropped, of_ended_task];
    assert!(first.confirm_copies(&blobs, device(1), WITHIN).await);
    assert!(!first.confirm_copies(&blobs, device(2), WITHIN).await, "it is full");
    assert_eq!((cluster.having(dropped), cluster.having(of_ended_task)), (vec![0, 1], vec![0]));

    // The new copy waits for no further record.
    let ended = TaskBlobs::claiming(TaskStage::Ended, ClaimKind::EndedNamedInput, &[kept, dropped]);
    cluster.stores[1].refer(TaskId([0; 16]), ended);
    cluster.stores[1].prune().await;
    assert_eq!(cluster.having(dropped), [0]);
}

#[tokio::test(start_paused = true)]
async fn a_broken_stream_and_a_frozen_or_absent_peer_confirm_nothing() {
    let cluster = TestCluster::new(&[ROOMY; 4]);
    let blob = cluster.put(&[0], LARGE, 0).await;
    cluster.record(0, &[blob], &[0]);
    let first = &cluster.stores[0];

    cluster.network.state().breaking = 1;
    assert!(first.confirm_copies(&[blob], device(1), WITHIN).await);
    assert_eq!(cluster.having(blob), [0, 1]);

    cluster.network.state().frozen.insert(device(2));
    let began = Instant::now();
    assert!(!first.confirm_copies(&[blob], device(2), WITHIN).await);
    assert_eq!(began.elapsed().as_secs(), 10);

    cluster.set_online(3, false);
    assert!(!first.confirm_copies(&[blob], device(3), WITHIN).await);
}

#[tokio::test(start_paused = true)]
async fn the_copy_of_a_result_waits_for_its_own_outcome_whatever_other_tasks_do() {
    let cluster = TestCluster::new(&[ROOMY; 2]);
    let results = [cluster.put(&[0], LARGE, 0).await, cluster.put_list(1..3).await];
    let never_reported = cluster.put(&[0], LARGE, 3).await;
    let [task, twin, lost] = [0, 1, 2].map(|n| TaskId([n; 16]));
    let [first, second] = [&cluster.stores[0], &cluster.stores[1]];
    assert_eq!(first.replicate_results(task, &results, 1, &[], WITHIN).await, [device(1)].into());
    cluster.network.state().breaking = 1;
    assert_eq!(first.replicate_results(lost, &[never_reported], 1, &[], WITHIN).await, [device(1)].into());

    let all = [results[0], results[1], never_reported];
    let kept_after_removal = async |task, blobs: &[BlobRef]| {
        for stage in [TaskStage::Ended, TaskStage::Removed] {
            second.refer(task, TaskBlobs::claiming(stage, ClaimKind::Result, blobs));
        }
        second.prune().await;
        all.map(|blob| second.is_whole(&blob.hash))
    };
    // The record of the task changes once more before its outcome arrives.
    second.refer(task, TaskBlobs::naming(&[]));
    assert_eq!(kept_after_removal(twin, &all).await, [true, true, true]);
    assert_eq!(kept_after_removal(task, &results).await, [false, false, true]);

    seconds(61).await;
    second.prune().await;
    assert_eq!(cluster.having(never_reported), [0]);
}

#[tokio::test(start_paused = true)]
async fn a_copy_of_a_list_is_whole_and_after_an_edit_only_new_members_move() {
    let cluster = TestCluster::new(&[ROOMY, ROOMY, MIB as u64, ROOMY, ROOMY]);
    cluster.network.state().closing.insert(device(1));
    let (first, others) = (&cluster.stores[0], [1, 2, 3, 4].map(device));
    let list = cluster.put_list(0..20).await;
    assert_eq!(first.copying(&[list]).time, copy_time(list.bytes + 2_000_000));
    assert_eq!(
        first.replicate(&[list], 1, &others, WITHIN).await,
        [device(3)].into(),
        "not the silent or the small one"
    );
    assert_eq!(cluster.having(list), [0, 3]);

    let (edited, before) = (cluster.put_list(1..21).await, cluster.moved());
    let nearest = first.nearest_first(&[edited], others.into()).await;
    assert_eq!((nearest[0], nearest[3]), (device(3), device(1)));
    assert_eq!(first.replicate_among(&[edited], 1, nearest, WITHIN).await, [device(3)].into());
    assert_eq!(cluster.moved() - before, edited.bytes + 100_000);
}

#[tokio::test(start_paused = true)]
async fn a_device_hands_over_only_the_blobs_that_tasks_need_and_too_few_others_keep() {
    let cluster = TestCluster::new(&[ROOMY; 4]);
    let (safe, once, alone) = (
        cluster.put(&[0, 1, 2], LARGE, 0).await,
        cluster.put(&[0, 3], LARGE, 1).await,
        cluster.put(&[0], LARGE, 2).await,
    );
    cluster.put(&[0], LARGE, 3).await;
    cluster.record(0, &[safe], &[0, 1, 2]);
    cluster.record(1, &[once], &[0, 2, 3]);
    cluster.record(2, &[alone], &[0]);
    let handovers = cluster.stores[0].handovers(&[1, 2, 3].map(device), Vec::new()).await;
    let found: Vec<_> = handovers.iter().map(|it| (it.blob, it.is_only_here, it.copies)).collect();
    assert_eq!(found, [(alone, true, 2), (once, false, 2)]);
    assert_eq!(handovers[1].candidates, [3, 2, 1].map(device));
}
