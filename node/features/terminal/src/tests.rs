//! Two hubs, and a network between them whose streams break.

use crate::link::WINDOW_BYTES;
use crate::{RESUME_TIME, TaskLocator, TaskPlace, TerminalHub, key_hash};
use async_trait::async_trait;
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_scheduler::DeviceId;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, copy, duplex, split};
use tokio::task::JoinHandle;
use tokio::time::timeout;

const HOLDER: DeviceId = DeviceId([2; 16]);

#[derive(Default)]
struct TestCluster {
    holder: TerminalHub,
    /// The length of streams follows from it; 0 for streams that never break.
    seed: AtomicU64,
    streams: AtomicU64,
    is_down: AtomicBool,
    is_cancelled: AtomicBool,
}

#[async_trait]
impl PeerNetwork for TestCluster {
    fn linked(&self) -> Vec<DeviceId> {
        vec![HOLDER]
    }

    async fn open(&self, _: DeviceId) -> io::Result<Box<dyn PeerStream>> {
        if self.is_down.load(Relaxed) {
            return Err(io::ErrorKind::NotConnected.into());
        }
        self.streams.fetch_add(1, Relaxed);
        let seed = self.seed.load(Relaxed).wrapping_mul(6_364_136_223_846_793_005);
        self.seed.store(seed, Relaxed);
        let lengths = [seed >> 47, (seed >> 20) % 99_991].map(|bytes| if seed == 0 { u64::MAX } else { bytes });
        let ((near, ours), (theirs, mut far)) = (duplex(1000), duplex(1000));
        tokio::spawn(async move {
            let ((from_near, mut to_near), (from_far, mut to_far)) = (split(ours), split(theirs));
            let (mut from_near, mut from_far) = (from_near.take(lengths[0]), from_far.take(lengths[1]));
            tokio::select! { _ = copy(&mut from_near, &mut to_far) => {}, _ = copy(&mut from_far, &mut to_near) => {} }
        });
        let hub = self.holder.clone();
        tokio::spawn(async move {
            if far.read_u8().await.is_ok() {
                hub.serve(Box::new(far)).await;
            }
        });
        Ok(Box::new(near))
    }
}

#[async_trait]
impl TaskLocator for TestCluster {
    async fn place(&self) -> TaskPlace {
        TaskPlace::On(HOLDER)
    }

    async fn cancel(&self) {
        self.is_cancelled.store(true, Relaxed);
    }
}

fn client(cluster: &Arc<TestCluster>, task: &str, key: &str) -> (DuplexStream, JoinHandle<()>) {
    let ((near, far), cluster, name) = (duplex(1000), Arc::clone(cluster), (task.to_owned(), key.to_owned()));
    let relay = async move {
        TerminalHub::default().relay((DeviceId([1; 16]), &*cluster), name, &*cluster, Box::new(far)).await;
    };
    (near, tokio::spawn(relay))
}

#[tokio::test(start_paused = true)]
async fn every_byte_arrives_once_although_streams_break() {
    let bytes: Vec<u8> = (0..6 * WINDOW_BYTES).map(|at| (at % 251) as u8).collect();
    for seed in [1, 3, 5, 7, 9] {
        let cluster = Arc::new(TestCluster { seed: seed.into(), ..TestCluster::default() });
        let (command, _) = cluster.holder.offer("t", &key_hash("k"));
        let length = bytes.len() as u64;
        tokio::spawn(async move {
            let (reader, mut writer) = split(command);
            copy(&mut reader.take(length), &mut writer).await
        });
        let (user, relay) = client(&cluster, "t", "k");
        let ((mut reader, mut writer), mut echo) = (split(user), Vec::new());
        tokio::try_join!(writer.write_all(&bytes), reader.read_to_end(&mut echo)).unwrap();
        relay.await.unwrap();
        assert!(echo == bytes, "seed {seed}: {} of {} bytes", echo.len(), bytes.len());
        assert!(cluster.streams.load(Relaxed) > 3 && !cluster.is_cancelled.load(Relaxed), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_key_of_that_task_opens_a_terminal() {
    for (task, key, opens) in [("t", "k", true), ("t", "other", false), ("t", &key_hash("k"), false), ("u", "k", false)]
    {
        let cluster = Arc::<TestCluster>::default();
        let (mut command, _) = cluster.holder.offer("t", &key_hash("k"));
        let (mut user, _) = client(&cluster, task, key);
        user.write_u8(7).await.unwrap();
        assert_eq!(command.read_u8().await.ok(), opens.then_some(7), "{task} {key}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_later_attempt_on_the_same_device_gets_no_client() {
    let cluster = Arc::<TestCluster>::default();
    let (mut first, link) = cluster.holder.offer("t", &key_hash("k"));
    let (mut user, relay) = client(&cluster, "t", "k");
    user.write_u8(7).await.unwrap();
    first.read_u8().await.unwrap();
    link.abort();
    let (mut second, _) = cluster.holder.offer("t", &key_hash("k"));
    assert!(second.read_u8().await.is_err());
    relay.await.unwrap();
    assert!(cluster.is_cancelled.load(Relaxed));
}

#[tokio::test(start_paused = true)]
async fn a_client_that_leaves_cancels_its_task_although_its_input_is_not_read() {
    for is_down in [false, true] {
        let cluster = Arc::new(TestCluster { is_down: is_down.into(), ..TestCluster::default() });
        let (_command, link) = cluster.holder.offer("t", &key_hash("k"));
        let (mut user, relay) = client(&cluster, "t", "k");
        user.write_all(&vec![0; 4 * WINDOW_BYTES]).await.unwrap();
        drop(user);
        timeout(RESUME_TIME / 2, relay).await.unwrap().unwrap();
        assert!(cluster.is_cancelled.load(Relaxed));
        // The command's side gives up by itself, too.
        timeout(RESUME_TIME * 2, link).await.unwrap().unwrap();
    }
}

#[cfg(unix)]
#[test]
fn the_escape_is_typed_at_the_beginning_of_a_line() {
    let escapes = |reads: &[&str]| {
        let mut detector = crate::client::EscapeDetector::default();
        reads.iter().for_each(|keys| detector.note(keys.as_bytes()));
        detector.is_typed()
    };
    for reads in [&["~", "."][..], &["ls\r", "~", "."], &["ls\r~."], &["\r~.\r"]] {
        assert!(escapes(reads), "{reads:?}");
    }
    for reads in
        [&["cp a ~", "."][..], &["\r~", "~", "."], &["\r~/", "."], &["\r~.", "\rpasted"], &[&"\r~.".repeat(30)]]
    {
        assert!(!escapes(reads), "{reads:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_client_waits_for_the_next_attempt_instead_of_joining_the_last() {
    let (cluster, hash) = (Arc::new(TestCluster::default()), key_hash("key"));
    let (mut last, _link) = cluster.holder.offer("task", &hash);
    cluster.holder.mark_used("task", &hash);
    last.write_u8(1).await.expect("room");
    let (mut near, _relay) = client(&cluster, "task", "key");
    assert!(timeout(RESUME_TIME / 3, near.read_u8()).await.is_err());
    let (mut next, _link) = cluster.holder.offer("task", &hash);
    next.write_u8(2).await.expect("room");
    assert_eq!(near.read_u8().await.expect("a byte"), 2);
}
