//! Tests with two or three devices connected by in-memory pipes: followers get all output, copies survive their source,
//! and only the lease holder's copies are accepted.

use super::wire::{LiveFrame, LiveRequest};
use super::*;
use async_trait::async_trait;
use rc_node_handler::OutputStream;
use rc_rig::eventually::{PATIENCE, eventually};
use tokio::time::timeout;

const TASK: TaskId = TaskId([5; 16]);
const EPOCH: Epoch = Epoch(7);
const A: DeviceId = DeviceId([1; 16]);
const B: DeviceId = DeviceId([2; 16]);

/// The connected devices. Opening a stream to another one fails.
#[derive(Default)]
struct Lan(Mutex<HashMap<DeviceId, LiveFeeds>>);

struct Wire(DeviceId, Arc<Lan>);

#[async_trait]
impl PeerNetwork for Wire {
    fn linked(&self) -> Vec<DeviceId> {
        locked(&self.1.0).keys().copied().collect()
    }
    async fn open(&self, device: DeviceId) -> io::Result<Box<dyn PeerStream>> {
        let live = locked(&self.1.0).get(&device).cloned().ok_or(io::ErrorKind::NotConnected)?;
        let (near, mut far) = tokio::io::duplex(1000);
        let me = self.0;
        tokio::spawn(async move {
            use tokio::io::AsyncReadExt;
            assert_eq!(far.read_u8().await.unwrap(), StreamKind::LiveOutput.byte());
            live.serve_stream(me, Box::new(far));
        });
        Ok(Box::new(near))
    }
}

/// One device holds all leases and gets all copies.
struct SingleHolder(DeviceId);

#[async_trait]
impl LeaseLookup for SingleHolder {
    async fn holder(&self, _: TaskId, _: Epoch) -> Option<DeviceId> {
        Some(self.0)
    }
    async fn copies(&self, _: TaskId) -> Vec<DeviceId> {
        vec![self.0]
    }
    async fn may_follow(&self, _: DeviceId, _: TaskId) -> bool {
        true
    }
}

fn device(me: DeviceId, lan: &Arc<Lan>) -> LiveFeeds {
    let live = LiveFeeds::new(me, Arc::new(Wire(me, lan.clone())));
    locked(&lan.0).insert(me, live.clone());
    live
}

async fn follow(live: &LiveFeeds, device: DeviceId, from: u64, stay: bool) -> Box<dyn PeerStream> {
    live.open(device, LiveRequest::Follow { key: (TASK, EPOCH), from, stay }).await.unwrap()
}

/// Reads a stream to its end. Returns the output and the last frame.
async fn read_all(mut stream: Box<dyn PeerStream>) -> (String, LiveFrame) {
    let mut text = String::new();
    loop {
        match timeout(PATIENCE, LiveFrame::read(&mut stream)).await.unwrap().unwrap() {
            LiveFrame::Output(piece) => text.push_str(std::str::from_utf8(&piece.bytes).unwrap()),
            LiveFrame::State(_) => {}
            last => return (text, last),
        }
    }
}

#[tokio::test]
async fn followers_get_all_output_whenever_they_start() {
    let lan = Arc::default();
    let (a, b) = (device(A, &lan), device(B, &lan));
    // Requested before the attempt begins.
    let early = follow(&b, A, 0, true).await;
    let writer = a.begin(TASK, EPOCH, None);
    let here = follow(&a, A, 0, true).await;
    let early = tokio::spawn(read_all(early));
    let here = tokio::spawn(read_all(here));
    let mut all = String::new();
    for n in 0..5000 {
        let line = format!("line {n}\n");
        writer.output(if n / 10 % 3 == 0 { OutputStream::Stderr } else { OutputStream::Stdout }, line.as_bytes());
        all.push_str(&line);
        if n % 500 == 0 {
            tokio::task::yield_now().await;
        }
    }
    let now = read_all(follow(&b, A, 0, false).await).await;
    assert_eq!(now, (all.clone(), LiveFrame::Open(all.len() as u64)));
    let late = read_all(follow(&b, A, 1000, false).await).await;
    assert_eq!(late.0, all[1000..]);
    a.end(TASK, EPOCH);
    let end = LiveFrame::End(all.len() as u64);
    assert_eq!(early.await.unwrap(), (all.clone(), end.clone()));
    assert_eq!(here.await.unwrap(), (all.clone(), end.clone()));
    assert_eq!(read_all(follow(&b, A, 0, true).await).await, (all, end));
}

#[tokio::test]
async fn an_attempt_without_output_ends_and_an_unknown_one_is_absent() {
    let lan = Arc::default();
    let (a, b) = (device(A, &lan), device(B, &lan));
    a.ask(Arc::new(SingleHolder(B)));
    let writer = a.begin(TASK, EPOCH, None);
    writer.usage(ResourceUsage { cpu_micros: Some(7), memory_bytes_max: None });
    writer.progress(40, "half");
    let mut state = follow(&b, A, u64::MAX, false).await;
    let said = LiveFrame::read(&mut state).await.unwrap();
    let expected =
        AttemptProgress { percent: Some(40), text: "half".to_owned(), cpu_micros: Some(7), memory_bytes_max: None };
    assert_eq!(said, LiveFrame::State(expected));
    let mut stream = follow(&b, A, 0, true).await;
    // From its first frame on the follower is known to the other side.
    assert!(matches!(LiveFrame::read(&mut stream).await.unwrap(), LiveFrame::State(_)));
    let stream = tokio::spawn(read_all(stream));
    a.end(TASK, EPOCH);
    assert_eq!(stream.await.unwrap(), (String::new(), LiveFrame::End(0)));
    assert_eq!(read_all(follow(&b, A, 0, true).await).await.1, LiveFrame::Absent);
    assert_eq!(read_all(follow(&b, B, 0, false).await).await.1, LiveFrame::Absent);
    assert!(locked(&a.0.due).is_empty(), "no copies are due without output");
}

/// Waits until a device has this many bytes of the attempt.
async fn until_copied(live: &LiveFeeds, bytes: u64) {
    let is_there = async || live.read((TASK, EPOCH), 0, 0).is_some_and(|reading| reading.end >= bytes);
    eventually("the copy is there", is_there).await;
}

#[tokio::test]
async fn a_copy_survives_its_source_and_is_accepted_only_from_the_lease_holder() {
    let lan = Arc::default();
    let (a, b) = (device(A, &lan), device(B, &lan));
    b.ask(Arc::new(SingleHolder(A)));
    a.ask(Arc::new(SingleHolder(B)));
    let writer = a.begin(TASK, EPOCH, None);
    writer.output(OutputStream::Stdout, b"one ");
    until_copied(&b, 4).await;
    // Nothing arrives while the device is away; once it is back, everything does.
    locked(&lan.0).remove(&B);
    writer.output(OutputStream::Stderr, b"two ");
    locked(&lan.0).insert(B, b.clone());
    writer.output(OutputStream::Stdout, b"three");
    until_copied(&b, 13).await;
    locked(&lan.0).remove(&A);
    drop((a, writer));
    assert_eq!(read_all(follow(&b, B, 0, false).await).await, ("one two three".to_owned(), LiveFrame::Open(13)));

    let c = device(DeviceId([3; 16]), &lan);
    let mut intruder = c.open(B, LiveRequest::Copy).await.unwrap();
    let mut out = Vec::new();
    LiveFrame::About((TASK, EPOCH)).encode(&mut out);
    let piece = journal::OutputChunk { at: 13, stream: OutputStream::Stdout, offset: 9, bytes: b"lies".to_vec() };
    LiveFrame::Output(piece).encode(&mut out);
    LiveFrame::End(17).encode(&mut out);
    // An invalid frame, so that the other end closes the stream after reading the frames before.
    out.push(99);
    intruder.write_all(&out).await.unwrap();
    assert!(timeout(PATIENCE, LiveFrame::read(&mut intruder)).await.unwrap().is_err());
    assert_eq!(read_all(follow(&b, B, 0, false).await).await.1, LiveFrame::Open(13));
}

#[tokio::test(start_paused = true)]
async fn the_last_output_does_not_wait_for_more() {
    let a = device(A, &Arc::default());
    let writer = a.begin(TASK, EPOCH, None);
    let mut stream = follow(&a, A, 0, true).await;
    LiveFrame::read(&mut stream).await.unwrap();
    writer.output(OutputStream::Stdout, b"hi");
    tokio::time::sleep(Duration::from_millis(1)).await;
    a.end(TASK, EPOCH);
    let ended = tokio::time::Instant::now();
    assert_eq!(read_all(stream).await.0, "hi");
    assert!(ended.elapsed().is_zero());
}
