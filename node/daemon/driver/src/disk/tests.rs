use super::*;
use rc_node_store::storage::{CommitError, LogStore, StorageOptions};
use rc_scheduler::{Bytes, ClusterMember, CommittedFact, DeviceId, Incarnation, SubmittedFact};
use std::cell::{Cell, RefCell};
use std::sync::mpsc;
use std::time::Duration;

/// The longest wait for the writer.
const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Default)]
struct FakeWriter {
    got: RefCell<Vec<(u64, WriteBatch)>>,
    loads: RefCell<Vec<TaskKey>>,
    busy: Cell<bool>,
    jobs: Cell<usize>,
}

impl BatchSink for FakeWriter {
    fn submit(&self, batches: NumberedBatches) -> Result<(), SubmitError<NumberedBatches>> {
        if self.busy.get() {
            return Err(SubmitError::Busy(batches));
        }
        self.jobs.set(self.jobs.get() + 1);
        self.got.borrow_mut().extend(batches);
        Ok(())
    }

    fn load(&self, task: TaskKey) -> Result<(), SubmitError<TaskKey>> {
        if self.busy.get() {
            return Err(SubmitError::Busy(task));
        }
        self.loads.borrow_mut().push(task);
        Ok(())
    }
}

fn member(n: u8) -> Vec<DiskEntry> {
    vec![DiskEntry::Member(ClusterMember {
        device: DeviceId([n; 16]),
        version: 0,
        hosts_replicas: true,
        retired: false,
        revoked: false,
    })]
}

fn refuse(disk: &mut DiskWriter<FakeWriter>, now: MonoTime) -> DiskChange {
    let (upto, batch) = disk.writer.got.borrow_mut().remove(0);
    disk.handle(now, WriterEvent::Refused { upto, batch, error: CommitError::Full })
}

#[test]
fn a_write_is_confirmed_only_with_all_before_it() {
    let mut disk = DiskWriter::new(FakeWriter::default());
    let start = MonoTime(10);
    for upto in 1..=3 {
        disk.persist(upto, member(upto as u8));
    }
    disk.flush(MonoTime(0), false);
    assert_eq!(disk.writer.jobs.get(), 1, "writes of one turn are submitted together");
    assert_eq!(refuse(&mut disk, start), DiskChange { healthy: Some(false), persisted: None });
    // The two later writes succeed, which must not confirm the first.
    assert_eq!(disk.handle(start, WriterEvent::Durable { upto: 3 }), DiskChange::default());
    disk.persist(4, member(4));
    disk.flush(MonoTime(0), false);
    assert_eq!(disk.writer.got.borrow().len(), 2, "later writes wait behind the refused one");

    assert_eq!(disk.wake(), Some(start + RETRY));
    disk.retry(start);
    assert_eq!(disk.writer.got.borrow().len(), 2, "not yet");
    disk.retry(start + RETRY);
    assert_eq!(disk.writer.got.borrow()[2].0, 4, "under a new number");
    assert_eq!(disk.wake(), None);
    let change = disk.handle(start, WriterEvent::Durable { upto: 4 });
    assert_eq!(change, DiskChange { healthy: Some(true), persisted: Some(3) });
    disk.flush(MonoTime(0), false);
    assert_eq!(disk.writer.got.borrow()[3].0, 5, "the waiting write follows");
    assert_eq!(disk.handle(start, WriterEvent::Durable { upto: 5 }), DiskChange { healthy: None, persisted: Some(4) });
    assert!(disk.is_idle());
}

#[test]
fn a_probe_that_is_refused_waits_again() {
    let mut disk = DiskWriter::new(FakeWriter::default());
    disk.persist(1, member(1));
    disk.flush(MonoTime(0), false);
    refuse(&mut disk, MonoTime(0));
    disk.retry(MonoTime(0) + RETRY);
    let later = MonoTime(0) + RETRY;
    assert_eq!(refuse(&mut disk, later), DiskChange::default(), "reported only once");
    assert_eq!(disk.wake(), Some(later + RETRY));
}

#[test]
fn dropped_tasks_leave_a_full_disk_at_once() {
    let mut disk = DiskWriter::new(FakeWriter::default());
    disk.persist(1, lease(1));
    disk.flush(MonoTime(0), false);
    refuse(&mut disk, MonoTime(0));
    let drops = || vec![DiskEntry::Drop(TaskId([1; 16])), DiskEntry::Drop(TaskId([2; 16]))];
    disk.persist(2, drops());
    let mut removals = WriteBatch::new();
    (1..=2).for_each(|n| removals.remove_task([n; 16]).expect("there is room"));
    assert_eq!(*disk.writer.got.borrow(), [(2, removals)]);
    assert_eq!(refuse(&mut disk, MonoTime(5)), DiskChange::default());
    assert_eq!(disk.wake(), Some(MonoTime(0) + RETRY), "the next attempt stays where it was");
    disk.persist(3, [drops(), vec![DiskEntry::PurgedNumbers(DeviceId([1; 16]), vec![(1, 2)])]].concat());
    assert!(disk.writer.got.borrow().is_empty(), "the numbers of purged tasks come first");

    disk.retry(MonoTime(0) + RETRY);
    let mut probe = WriteBatch::new();
    probe.put_cell(ROOM_CELL, &[]).expect("there is room");
    assert_eq!(*disk.writer.got.borrow(), [(3, probe)], "nothing of a dropped task is written any more");
    assert_eq!(disk.handle(MonoTime(0), WriterEvent::Durable { upto: 3 }).healthy, Some(true));
    disk.flush(MonoTime(0), false);
    assert_eq!(disk.handle(MonoTime(0), WriterEvent::Durable { upto: 5 }).persisted, Some(3));
    assert!(disk.is_idle());
}

#[test]
fn nothing_of_a_refused_submit_is_there_after_a_restart() {
    let dir = tempfile::tempdir().expect("a directory");
    let options = StorageOptions { segment_bytes: 1 << 20, bytes_max: 2 << 20 };
    let (storage, _) = LogStore::open(dir.path(), options).expect("a new store");
    let (tell, events) = mpsc::channel();
    let mut disk =
        DiskWriter::new(StorageWriter::start(storage, 64, move |event| drop(tell.send(event))).expect("a thread"));
    let submitted = Fact::Submitted(SubmittedFact {
        by: DeviceId([1; 16]),
        by_inc: Incarnation { boots: 1, wakes: 0 },
        number: 1,
        nonce: 0,
        wall_ms: 0,
        spec: Bytes::default(),
        payload: vec![7; 20_000].into(),
    });
    let tasks = || (1..=430_u128).map(|n| TaskId(n.to_be_bytes()));
    // Two batches, of which only the second one fits.
    disk.persist(1, tasks().map(|task| DiskEntry::Fact(task, submitted.clone())).collect());
    disk.flush(MonoTime(0), false);
    let next = |disk: &mut DiskWriter| disk.handle(MonoTime(0), events.recv_timeout(PATIENCE).expect("an answer"));
    assert_eq!(next(&mut disk).healthy, Some(false));
    assert_eq!(next(&mut disk), DiskChange::default());
    disk.persist(2, tasks().map(DiskEntry::Drop).collect());
    assert_eq!(next(&mut disk), DiskChange::default());
    disk.into_writer().close().expect("it has not panicked");

    let (mut storage, _) = LogStore::open(dir.path(), options).expect("the same store");
    let mut left = 0;
    storage.for_each_task(|_| left += 1).expect("readable");
    assert_eq!(left, 0);
}

#[test]
fn a_busy_writer_gets_the_rest_after_its_next_event() {
    let mut disk = DiskWriter::new(FakeWriter::default());
    disk.persist(1, member(1));
    disk.flush(MonoTime(0), false);
    disk.writer.busy.set(true);
    disk.persist(2, member(2));
    disk.persist(3, member(3));
    disk.flush(MonoTime(0), false);
    disk.writer.busy.set(false);
    assert_eq!(disk.handle(MonoTime(0), WriterEvent::Durable { upto: 1 }).persisted, Some(1));
    disk.flush(MonoTime(0), false);
    assert_eq!(disk.writer.got.borrow()[1..].iter().map(|(number, _)| *number).collect::<Vec<_>>(), [2, 3]);
    assert_eq!(disk.handle(MonoTime(0), WriterEvent::Durable { upto: 3 }).persisted, Some(3));
    assert!(disk.is_idle());
}

#[test]
fn reads_wait_for_room_and_work_while_the_disk_is_full() {
    let mut disk = DiskWriter::new(FakeWriter::default());
    disk.writer.busy.set(true);
    disk.load(TaskId([1; 16]));
    disk.flush(MonoTime(0), false);
    assert!(disk.writer.loads.borrow().is_empty());
    disk.writer.busy.set(false);
    disk.persist(1, member(1));
    disk.flush(MonoTime(0), false);
    assert_eq!(*disk.writer.loads.borrow(), [[1; 16]]);
    refuse(&mut disk, MonoTime(0));
    disk.load(TaskId([2; 16]));
    disk.flush(MonoTime(0), false);
    assert_eq!(*disk.writer.loads.borrow(), [[1; 16], [2; 16]]);
}

fn lease(n: u8) -> Vec<DiskEntry> {
    let task = TaskId([n; 16]);
    let me = DeviceId([1; 16]);
    let committed = CommittedFact { round: 0, term: 1, by: me, disks: 2 };
    vec![DiskEntry::Fact(task, Fact::Committed(committed))]
}

#[test]
fn writes_that_nobody_waits_for_are_delayed_and_joined() {
    let mut disk = DiskWriter::new(FakeWriter::default());
    let start = MonoTime(1_000_000);
    let jobs = |disk: &DiskWriter<FakeWriter>| disk.writer.jobs.get();
    disk.persist(1, lease(1));
    disk.flush(start, true);
    assert_eq!((jobs(&disk), disk.wake()), (1, None), "the first goes at once");
    disk.persist(2, lease(2));
    disk.flush(start + TimeSpan(1), true);
    disk.persist(3, lease(3));
    disk.flush(start + TimeSpan(2), true);
    assert_eq!((jobs(&disk), disk.wake()), (1, Some(start + BATCH_TIME)));
    disk.flush(start + BATCH_TIME, true);
    assert_eq!((jobs(&disk), disk.wake(), disk.writer.got.borrow().len()), (2, None, 3));

    disk.persist(4, lease(4));
    disk.persist(5, member(5));
    disk.flush(start + BATCH_TIME + TimeSpan(1), true);
    assert_eq!(jobs(&disk), 3, "a request may be waiting for one of them");
    disk.persist(6, lease(6));
    disk.flush(start + BATCH_TIME + TimeSpan(2), true);
    disk.flush(start + BATCH_TIME + TimeSpan(3), false);
    assert_eq!((jobs(&disk), disk.wake()), (4, None), "no more writes are expected");
}

#[test]
fn a_commit_shares_its_sync_with_the_next_write() {
    let mut disk = DiskWriter::new(FakeWriter::default());
    let start = MonoTime(1_000_000);
    let commit = |n| {
        let committed = CommittedFact { round: 0, term: 1, by: DeviceId([1; 16]), disks: 2 };
        vec![DiskEntry::Ended(TaskId([n; 16]), Fact::Committed(committed), 0)]
    };
    disk.persist(1, lease(1));
    disk.flush(start, false);
    disk.persist(2, commit(1));
    disk.flush(start + TimeSpan(1), false);
    assert_eq!((disk.writer.jobs.get(), disk.wake()), (1, Some(start + BATCH_TIME)));
    disk.persist(3, lease(2));
    disk.flush(start + TimeSpan(2), false);
    assert_eq!((disk.writer.jobs.get(), disk.writer.got.borrow().len()), (2, 3));

    disk.persist(4, commit(2));
    disk.flush(start + TimeSpan(2) + BATCH_TIME, false);
    assert_eq!((disk.writer.jobs.get(), disk.wake()), (3, None), "or has its own after a moment");
}
