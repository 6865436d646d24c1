//! Tests with stores that talk over in-memory pipes, some of which damage, cut or stop the data.

mod chains;
mod compression;
mod copies;
mod shaped;
mod slow_peers;

use super::*;
use async_trait::async_trait;
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_rig::eventually::eventually;
use rc_scheduler::{BlobRef, DeviceId, TaskId};
use std::collections::HashMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::sleep;

const MIB: usize = 1 << 20;
const GRACE: Duration = Duration::from_secs(3600);

/// A fault in the data that a device sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    None,
    /// Flips a bit of the byte at this offset of every stream.
    Flip(usize),
    /// Ends every stream at this offset.
    Cut(usize),
}

/// The reachable devices, each with its fault.
#[derive(Clone, Default)]
struct Lan(Arc<Mutex<HashMap<DeviceId, (BlobRepository, Fault)>>>);

struct FakeNetworkPort {
    me: DeviceId,
    lan: Lan,
}

#[async_trait]
impl PeerNetwork for FakeNetworkPort {
    fn linked(&self) -> Vec<DeviceId> {
        let lan = self.lan.0.lock().unwrap();
        let mut linked: Vec<_> = lan.keys().copied().filter(|id| *id != self.me).collect();
        linked.sort();
        linked
    }

    async fn open(&self, device: DeviceId) -> io::Result<Box<dyn PeerStream>> {
        let peer = self.lan.0.lock().unwrap().get(&device).cloned();
        let (blobs, fault) = peer.ok_or(io::ErrorKind::NotConnected)?;
        let (client, near) = tokio::io::duplex(64 << 10);
        let (far, server) = tokio::io::duplex(64 << 10);
        blobs.serve_stream(self.me, Box::new(server));
        tokio::spawn(relay(near, far, fault));
        Ok(Box::new(client))
    }
}

async fn relay(near: DuplexStream, far: DuplexStream, fault: Fault) {
    let (mut near_in, mut near_out) = tokio::io::split(near);
    let (mut far_in, mut far_out) = tokio::io::split(far);
    let there = async {
        let _ = tokio::io::copy(&mut near_in, &mut far_out).await;
        let _ = far_out.shutdown().await;
    };
    let back = async {
        let mut at = 0;
        let mut buffer = vec![0; 10_000];
        while let Ok(read @ 1..) = far_in.read(&mut buffer).await {
            let part = &mut buffer[..read];
            match fault {
                Fault::Flip(place) if (at..at + read).contains(&place) => part[place - at] ^= 1,
                Fault::Cut(place) if at + read > place => return,
                _ => {}
            }
            at += read;
            if near_out.write_all(part).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        () = back => {}
        () = async { there.await; std::future::pending().await } => {}
    }
}

fn device(n: u8) -> DeviceId {
    DeviceId([n; 16])
}

/// Bytes that do not compress, so that a transfer has their length.
fn data(bytes: usize, seed: usize) -> Vec<u8> {
    let mut data = vec![0; bytes];
    blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof().fill(&mut data);
    data
}

fn open(lan: &Lan, n: u8, dir: &Path, bytes_max: u64) -> BlobRepository {
    let port = FakeNetworkPort { me: device(n), lan: lan.clone() };
    let blobs =
        BlobRepository::open(dir, StoreLimits { bytes_max, grace: GRACE, ..StoreLimits::default() }, Arc::new(port))
            .unwrap();
    lan.0.lock().unwrap().insert(device(n), (blobs.clone(), Fault::None));
    blobs
}

impl Lan {
    fn fault(&self, n: u8, fault: Fault) {
        self.0.lock().unwrap().get_mut(&device(n)).unwrap().1 = fault;
    }

    fn leave(&self, n: u8) {
        self.0.lock().unwrap().remove(&device(n));
    }
}

/// Stores on one network.
fn stores<const N: usize>() -> (Lan, [BlobRepository; N], TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let lan = Lan::default();
    let stores = std::array::from_fn(|n| open(&lan, n as u8, &dir.path().join(n.to_string()), 64 << 20));
    (lan, stores, dir)
}

async fn put(blobs: &BlobRepository, data: &[u8]) -> BlobRef {
    blobs.put(data, Some(data.len() as u64), u64::MAX).await.unwrap()
}

async fn load(blobs: &BlobRepository, blob: BlobRef) -> Vec<u8> {
    blobs.load(blob, u64::MAX).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blob_is_fetched_from_whoever_has_it() {
    let (_, [a, b, c], _dir) = stores();
    for bytes in [0, 1, GROUP_BYTES, GROUP_BYTES + 1, 3 * MIB + 7] {
        let data = data(bytes, 0);
        let blob = put(&c, &data).await;
        assert_eq!(load(&a, blob).await, data, "{bytes}");
        // Opened by its hash alone.
        let mut reader = b.open_blob(blob.hash, None).await.unwrap().part(1..bytes as u64 + 9);
        let mut part = Vec::new();
        while let Some(more) = reader.next().await.unwrap() {
            part.extend_from_slice(&more);
        }
        assert_eq!(part, data[1.min(bytes)..], "{bytes}");
    }
    let absent = BlobRef { hash: rc_scheduler::BlobHash([7; 32]), bytes: 100 };
    assert!(matches!(a.ensure(absent.hash, Some(100)).await, Err(BlobError::Missing { asked: 2, .. })));
    assert!(matches!(a.ensure(absent.hash, None).await, Err(BlobError::Missing { .. })));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_awaited_result_is_fetched_from_its_holder_first() {
    let (lan, [reader, bystander, holder], _dir) = stores();
    let mut members = Vec::new();
    for seed in 0..2 {
        put(&bystander, &data(100, seed)).await;
        members.push(put(&holder, &data(100, seed)).await);
    }
    let encoded = list::encode_list(&members);
    put(&bystander, &encoded).await;
    let result = put(&holder, &encoded).await;
    let awaited = TaskBlobs::claiming(TaskStage::Ended, refs::ClaimKind::AwaitedResult, &[result]);
    reader.refer(TaskId([1; 16]), TaskBlobs { holder: Some(device(2)), ..awaited });

    assert_eq!(load(&reader, result).await, encoded);
    assert_eq!(load(&reader, members[0]).await, data(100, 0));
    assert!(bystander.inner().served.lock().unwrap().is_empty());

    lan.leave(2);
    assert_eq!(load(&reader, members[1]).await, data(100, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_byte_is_detected_and_the_rest_fetched_from_another_peer() {
    let (lan, [a, faulty, honest], _dir) = stores();
    // Offsets in the length, in the list, and in the first, a middle and the last group; the head has 9 bytes and 13
    // entries.
    let bytes = 3 * MIB + 7;
    let groups = 9 + 13 * 32;
    let places = [3, 9 + 5, groups + 4 + 77, groups + 5 * (4 + GROUP_BYTES) + 4, groups + 13 * 4 + bytes - 1];
    for (seed, place) in places.into_iter().enumerate() {
        let data = data(bytes, seed);
        let blob = put(&faulty, &data).await;
        assert_eq!(put(&honest, &data).await, blob);
        lan.fault(1, Fault::Flip(place));
        let before = a.stats();
        assert_eq!(load(&a, blob).await, data);
        let after = a.stats();
        assert_eq!(after.refused - before.refused, 1, "{place}");
        assert_eq!(after.bytes_in - before.bytes_in, bytes as u64, "{place}: correct groups are not fetched twice");
        assert!(a.avoids(blob.hash, device(1)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blob_that_only_a_faulty_peer_has_is_missing_and_not_wrong() {
    let (lan, [a, faulty], _dir) = stores();
    let blob = put(&faulty, &data(MIB, 0)).await;
    lan.fault(1, Fault::Flip(500_000));
    let error = a.ensure(blob.hash, Some(blob.bytes)).await.unwrap_err();
    assert!(error.to_string().contains("sent wrong data"), "{error}");
    assert_eq!(a.here(&blob.hash), None);
    // The faulty peer is not asked for this blob again soon, but it is for others.
    lan.fault(1, Fault::None);
    assert!(a.ensure(blob.hash, Some(blob.bytes)).await.is_err());
    let other = put(&faulty, &data(MIB, 1)).await;
    assert_eq!(load(&a, other).await, data(MIB, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_continues_after_the_peer_vanished_and_after_a_restart() {
    let (lan, [b], dir) = stores();
    let data = data(8 * MIB, 0);
    let blob = put(&b, &data).await;
    let home = dir.path().join("home");
    let a = open(&lan, 9, &home, 64 << 20);
    lan.fault(0, Fault::Cut(3 * MIB));
    assert!(a.fetch(blob.hash, None, None, Duration::ZERO).await.is_err());
    let first = a.stats().bytes_in;
    assert!(first >= 2 * MIB as u64 && first < 4 * MIB as u64, "{first}");
    lan.leave(9);
    drop(a);
    let a = open(&lan, 9, &home, 64 << 20);
    lan.fault(0, Fault::None);
    assert_eq!(load(&a, blob).await, data);
    assert_eq!(a.stats().bytes_in, data.len() as u64 - first, "only the missing groups");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_and_a_copy_go_on_beyond_their_time_as_long_as_they_make_progress() {
    let (lan, [a, b], _dir) = stores();
    // Each stream brings one group, and a pause follows it.
    lan.fault(0, Fault::Cut(GROUP_BYTES + GROUP_BYTES / 2));
    let (fetched, copied) = (put(&a, &data(6 * GROUP_BYTES, 0)).await, put(&a, &data(7 * GROUP_BYTES, 1)).await);
    let time = 4 * search::ASK_PAUSE;
    assert_eq!(b.fetch(fetched.hash, None, None, time).await.unwrap(), fetched);
    assert_eq!(a.replicate(&[copied], 1, &[], time).await, [device(1)].into());
    assert_eq!(b.stats().bytes_in, fetched.bytes + copied.bytes, "no group came twice");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_waits_for_a_lost_link_but_not_for_a_stopped_node() {
    let (lan, [a, _lacking, c], _dir) = stores();
    let (first, second) = (put(&c, b"first").await, put(&c, b"second").await);
    lan.leave(2);
    a.peer_down(device(2));
    let back = async {
        sleep(search::ASK_PAUSE).await;
        lan.0.lock().unwrap().insert(device(2), (c.clone(), Fault::None));
    };
    assert_eq!(tokio::join!(load(&a, first), back).0, b"first");
    lan.leave(2);
    a.peer_stopped(device(2));
    let failed = a.fetch(second.hash, None, None, Duration::MAX).await.unwrap_err();
    assert_eq!(failed.lacking, [device(1)].into());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_peer_that_lacked_a_blob_is_asked_again_when_the_source_fails() {
    let (lan, [a, b, source], _dir) = stores();
    let blob = put(&source, &data(MIB, 0)).await;
    lan.fault(2, Fault::Cut(GROUP_BYTES / 2));
    let serving = &source.inner().serving;
    let busy = serving.acquire_many(serving.available_permits() as u32).await.unwrap();
    let meanwhile = async {
        sleep(Duration::from_millis(50)).await;
        put(&b, &data(MIB, 0)).await;
        drop(busy);
    };
    assert_eq!(tokio::join!(a.fetch(blob.hash, None, None, Duration::ZERO), meanwhile).0.unwrap(), blob);
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_requests_fetch_a_blob_once() {
    let (_, [a, b], _dir) = stores();
    let data = data(4 * MIB, 0);
    let blob = put(&b, &data).await;
    let all = futures_util::future::join_all((0..10).map(|_| load(&a, blob))).await;
    assert!(all.iter().all(|one| *one == data));
    assert_eq!((a.stats().fetched, a.stats().bytes_in), (1, data.len() as u64));
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_go_to_preferred_devices_and_only_real_ones_count() {
    let (lan, [a, b, c, d], dir) = stores();
    let blobs = [put(&a, &data(2 * MIB, 0)).await, put(&a, &data(MIB, 1)).await];
    let within = Duration::from_secs(120);
    let holders = a.replicate(&blobs, 1, &[device(3)], within).await;
    assert_eq!(holders, [device(3)].into());
    assert!(blobs.iter().all(|blob| d.here(&blob.hash).is_some() && b.here(&blob.hash).is_none()));
    // One store is too small: the next peer is asked, and only real copies are counted.
    let small = open(&lan, 4, &dir.path().join("small"), MIB as u64);
    let holders = a.replicate(&blobs, 9, &[device(4)], within).await;
    assert_eq!(holders, [1, 2, 3].map(device).into());
    assert!(c.here(&blobs[1].hash).is_some());
    assert_eq!((small.stats().usage.blobs, small.stats().usage.used), (0, 0));
    for n in 1..5 {
        lan.leave(n);
    }
    assert_eq!(a.replicate(&blobs, 1, &[device(1)], within).await, [].into());
}

#[tokio::test(flavor = "multi_thread")]
async fn blobs_follow_the_records_that_name_them() {
    let (lan, [a, b], _dir) = stores();
    let blob = put(&a, &data(MIB, 0)).await;
    let task = TaskId([1; 16]);
    b.refer(task, TaskBlobs::naming(&[blob]));
    eventually("it is fetched in the background", async || b.here(&blob.hash).is_some()).await;
    assert_eq!(b.stats().missing, 0);
    // No peer has this blob, so it is tried again when one connects.
    let late = put(&a, &data(MIB, 1)).await;
    lan.leave(0);
    b.refer(TaskId([2; 16]), TaskBlobs::naming(&[late]));
    eventually("a fetch was tried", async || b.inner().background.retry_at(&late.hash).is_some()).await;
    assert_eq!(b.stats().missing, 1);
    lan.0.lock().unwrap().insert(device(0), (a.clone(), Fault::None));
    b.peer_up(device(0));
    eventually("it is fetched once its holder connects", async || b.here(&late.hash).is_some()).await;
    // The blob stays listed without the record, but no task names it.
    b.forget(task);
    assert_eq!(b.list(10).iter().map(|row| row.tasks).sum::<usize>(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_blob_is_not_served_and_is_fetched_again() {
    let (_, [a, b, c], dir) = stores();
    let data = data(2 * MIB, 0);
    let blob = put(&a, &data).await;
    put(&b, &data).await;
    a.refer(TaskId([1; 16]), TaskBlobs::naming(&[blob]));
    let name = blob.hash.to_string();
    let file = dir.path().join("0/objects").join(&name[..2]).join(&name);
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[MIB] ^= 1;
    std::fs::write(&file, bytes).unwrap();
    // `c` first asks the device with the damaged file.
    assert_eq!(load(&c, blob).await, data);
    assert_eq!(c.stats().refused, 0, "the device detected the damage itself");
    assert_eq!(load(&a, blob).await, data);
    assert_eq!(std::fs::read(&file).unwrap(), data);
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_beyond_a_device_s_limits_wait_for_their_turn() {
    let (_, [a, b], _dir) = stores();
    let (first, second) = (put(&a, &data(MIB, 0)).await, put(&a, &data(MIB, 1)).await);
    let serving = a.inner().serving.acquire_many(a.inner().serving.available_permits() as u32).await.unwrap();
    let holding = b.inner().holding.acquire_many(b.inner().holding.available_permits() as u32).await.unwrap();
    let loaded = tokio::spawn({
        let b = b.clone();
        async move { load(&b, first).await }
    });
    let held = tokio::spawn({
        let a = a.clone();
        async move { a.replicate(&[second], 1, &[], Duration::from_secs(120)).await }
    });
    sleep(Duration::from_millis(50)).await;
    assert!(!loaded.is_finished() && !held.is_finished(), "neither has failed");
    drop((serving, holding));
    assert_eq!(loaded.await.unwrap(), data(MIB, 0));
    assert_eq!(held.await.unwrap(), [device(1)].into());
}

#[tokio::test]
async fn copies_that_are_made_together_get_more_time() {
    let (_, [a], _dir) = stores();
    let blob = BlobRef { hash: put(&a, b"x").await.hash, bytes: 10 * MIB as u64 };
    let first = a.copying(&[blob]);
    assert_eq!(first.time, copy_time(blob.bytes));
    assert_eq!(a.copying(&[blob]).time, copy_time(2 * blob.bytes));
    drop(first);
    assert_eq!(a.copying(&[blob]).time, copy_time(blob.bytes));
}
