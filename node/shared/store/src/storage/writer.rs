//! Group commit: a thread that owns the store and makes all waiting batches durable with one sync.
//!
//! Knows nothing about the content. There is no timer: a single batch is written at once, and batches that arrive
//! during its sync share the next one. While nothing arrives, the thread sleeps in `recv`.

use std::{
    io,
    sync::mpsc::{Receiver, SyncSender, TryRecvError, TrySendError, sync_channel},
    thread::{Builder, JoinHandle},
};

use super::chain::TaskRecord;
use super::store::LogStore;
use super::{
    batch::{TaskKey, WriteBatch},
    error::{CommitError, ReadError},
};

/// Events of the writer, sent from its own thread.
#[derive(Debug)]
pub enum WriterEvent {
    /// Every batch up to this number is on disk, except the refused ones.
    Durable {
        /// The highest number on disk.
        upto: u64,
    },
    /// This batch is not on disk, and no later `Durable` covers it. It can be submitted again under a new number.
    Refused {
        /// Its number.
        upto: u64,
        /// The batch.
        batch: WriteBatch,
        /// The reason.
        error: CommitError,
    },
    /// The answer to [`StorageWriter::load`].
    Loaded {
        /// The task.
        task: TaskKey,
        /// Its record; `None` if nothing is stored for the task.
        record: Result<Option<TaskRecord>, ReadError>,
    },
    /// Maintenance found a failed disk: later batches will be refused.
    Failed(CommitError),
}

/// The writer did not accept the job.
#[derive(Debug, thiserror::Error)]
pub enum SubmitError<T> {
    /// The disk is behind. Try again after the next event.
    #[error("the disk is too slow: its queue is full, try again")]
    Busy(T),
    /// The writer has stopped.
    #[error("the writer has stopped")]
    Stopped(T),
}

/// Receives the records that a read asked for, in the order asked.
type ReadCallback = Box<dyn FnOnce(Vec<Result<Option<TaskRecord>, ReadError>>) + Send>;

/// Batches, each with its number.
pub type NumberedBatches = Vec<(u64, WriteBatch)>;

enum WriterJob {
    Commit(NumberedBatches),
    Load(TaskKey),
    Read(Vec<TaskKey>, ReadCallback),
}

/// A handle to the thread. Dropping it writes everything submitted and waits for that, like [`StorageWriter::close`].
#[derive(Debug)]
pub struct StorageWriter {
    jobs: Option<SyncSender<WriterJob>>,
    thread: Option<JoinHandle<LogStore>>,
}

impl StorageWriter {
    /// Starts the thread. `queue` limits the waiting jobs; `tell` must not block for long, because the disk waits for
    /// it.
    pub fn start(
        storage: LogStore,
        queue: usize,
        tell: impl FnMut(WriterEvent) + Send + 'static,
    ) -> io::Result<StorageWriter> {
        let (jobs, received) = sync_channel(queue);
        let worker = WriterThread { storage, received, tell };
        let thread = Builder::new().name("storage".to_owned()).spawn(move || worker.run())?;
        Ok(StorageWriter { jobs: Some(jobs), thread: Some(thread) })
    }

    /// Queues all batches or none. They share a sync as far as they fit into one. Numbers must increase.
    pub fn submit(&self, batches: NumberedBatches) -> Result<(), SubmitError<NumberedBatches>> {
        self.send(WriterJob::Commit(batches)).map_err(|error| match error {
            TrySendError::Full(WriterJob::Commit(batches)) => SubmitError::Busy(batches),
            TrySendError::Disconnected(WriterJob::Commit(batches)) => SubmitError::Stopped(batches),
            TrySendError::Full(_) | TrySendError::Disconnected(_) => SubmitError::Stopped(Vec::new()),
        })
    }

    /// Requests a task's record. The answer is a [`WriterEvent::Loaded`] and includes every batch submitted before.
    pub fn load(&self, task: TaskKey) -> Result<(), SubmitError<TaskKey>> {
        self.send(WriterJob::Load(task)).map_err(|error| match error {
            TrySendError::Full(_) => SubmitError::Busy(task),
            TrySendError::Disconnected(_) => SubmitError::Stopped(task),
        })
    }

    /// Reads several records and passes them to `told` on the writer's own thread, so `told` must be quick. Returns
    /// false, without calling it, if the queue is full.
    pub fn read(
        &self,
        tasks: Vec<TaskKey>,
        told: impl FnOnce(Vec<Result<Option<TaskRecord>, ReadError>>) + Send + 'static,
    ) -> bool {
        self.send(WriterJob::Read(tasks, Box::new(told))).is_ok()
    }

    fn send(&self, job: WriterJob) -> Result<(), TrySendError<WriterJob>> {
        match &self.jobs {
            Some(jobs) => jobs.try_send(job),
            None => Err(TrySendError::Disconnected(job)),
        }
    }

    /// Writes everything submitted, stops the thread and returns the store; `None` if the thread panicked.
    pub fn close(mut self) -> Option<LogStore> {
        self.finish()
    }

    fn finish(&mut self) -> Option<LogStore> {
        self.jobs = None;
        self.thread.take().and_then(|thread| thread.join().ok())
    }
}

impl Drop for StorageWriter {
    fn drop(&mut self) {
        self.finish();
    }
}

struct WriterThread<F> {
    storage: LogStore,
    received: Receiver<WriterJob>,
    tell: F,
}

/// Batches that share a sync.
#[derive(Default)]
struct CommitGroup {
    batches: NumberedBatches,
    bytes: usize,
}

impl<F: FnMut(WriterEvent)> WriterThread<F> {
    fn run(mut self) -> LogStore {
        while let Some(job) = self.next() {
            self.handle(job);
        }
        self.storage
    }

    /// Waits for a job, and does maintenance while there is none.
    fn next(&mut self) -> Option<WriterJob> {
        loop {
            match self.received.try_recv() {
                Ok(job) => return Some(job),
                Err(TryRecvError::Disconnected) => return None,
                Err(TryRecvError::Empty) => {}
            }
            match self.storage.maintain() {
                Ok(true) => {}
                Ok(false) => return self.received.recv().ok(),
                Err(error) => (self.tell)(WriterEvent::Failed(error)),
            }
        }
    }

    fn handle(&mut self, job: WriterJob) {
        let mut group = CommitGroup::default();
        let mut next = Some(job);
        while let Some(job) = next.take() {
            match job {
                WriterJob::Commit(batches) => {
                    for (upto, batch) in batches {
                        if group.bytes + batch.bytes() > super::batch::BATCH_BYTES_MAX {
                            self.commit(std::mem::take(&mut group));
                        }
                        group.bytes += batch.bytes();
                        group.batches.push((upto, batch));
                    }
                }
                WriterJob::Load(task) => {
                    self.commit(std::mem::take(&mut group));
                    let record = self.storage.get_task(&task);
                    (self.tell)(WriterEvent::Loaded { task, record });
                }
                WriterJob::Read(tasks, told) => {
                    self.commit(std::mem::take(&mut group));
                    told(tasks.iter().map(|task| self.storage.get_task(task)).collect());
                }
            }
            next = self.received.try_recv().ok();
        }
        self.commit(group);
    }

    fn commit(&mut self, group: CommitGroup) {
        let Some(upto) = group.batches.last().map(|(upto, _)| *upto) else {
            return;
        };
        match self.storage.commit_all(group.batches.iter().map(|(_, batch)| batch)) {
            Ok(()) => (self.tell)(WriterEvent::Durable { upto }),
            // The batches do not fit together, or some do not fit at all, so each is written separately. Slow, but
            // rare.
            Err(_) => {
                for (upto, batch) in group.batches {
                    let event = match self.storage.commit(&batch) {
                        Ok(()) => WriterEvent::Durable { upto },
                        Err(error) => WriterEvent::Refused { upto, batch, error },
                    };
                    (self.tell)(event);
                }
            }
        }
    }
}
