//! The checkpoints of one attempt: restores its state directory, copies it periodically, and copies it a last time when the
//! command is stopped.
//!
//! The program does not know when a copy is made. If the node copied `state.json` between two `write` calls, the next attempt
//! would resume from half a file. So the node freezes the command, and copies only if no file is half-written.
//!
//! Suppose that the interval is 60 s:
//!
//! | time | the command | the node |
//! |---|---|---|
//! | 60 s | is writing `state.json` | freezes it, finds the open file, thaws it, and retries after a short pause |
//! | 60.1 s | has closed the file | freezes it, reads the directory, thaws it, and stores checkpoint 1 |
//! | 120 s | has changed nothing | makes no new checkpoint |
//! | 150 s | is stopped for the device's owner | sends SIGTERM while no file is half-written, waits, and stores checkpoint 2 |
//!
//! If the file stays half-written for a whole further interval, the user gets a notice. A last copy that might be inconsistent
//! is not made, so the next attempt then resumes from checkpoint 1.

use crate::claims::SnapshotClaims;
use crate::notes::{AttemptNote, CheckpointNote, TaskNotes};
use crate::open_files::{BusyFile, OpenFileWatcher};
use crate::repository::CheckpointRepository;
use crate::resume::ResumePoint;
use crate::sender::{CheckpointSender, FailingStep};
use crate::spool::SpooledSnapshot;
use crate::state_dir::{SnapshotError, StateDirectory};
use rc_node_base::locks::locked;
use rc_node_base::{boxed, clock};
use rc_node_sandbox::{FreezeGuard, SandboxedProcess, TaskProcesses};
use rc_scheduler::TaskId;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::task::AbortOnDropHandle;

/// Slow copies and searches for a quiet moment hold the command still for at most one part in this many of its time,
/// but a search is repeated within the interval.
const FROZEN_SHARE: u32 = 20;
/// Shorter copies mostly wait for syncs, and do not lengthen an interval that a user has chosen.
const SLOW_COPY_TIME: Duration = Duration::from_secs(2);
/// Pause between two looks at the open files, and between two tries once the user was told that they fail.
const LOOK_PAUSE: Duration = Duration::from_secs(1);
/// Shortest and longest pause between two searches for a moment without a half-written file.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(10);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(10);
/// The user is told when a checkpoint is overdue by its interval, but not sooner than this.
const OVERDUE_MIN: Duration = Duration::from_secs(10);
/// The user is told when the directory is still empty after so many intervals, and after this time.
const EMPTY_MAX: (u32, Duration) = (3, Duration::from_secs(30));
/// Time to wait for a moment without a half-written file before SIGTERM, and before SIGKILL.
const SIGTERM_PATIENCE: Duration = Duration::from_secs(6);
const SIGKILL_PATIENCE: Duration = Duration::from_secs(2);

const MAY_HAVE_LOST_PROCESS: &str = "the system may have killed a part of the command for lack of memory";

/// Makes the checkpoints of one attempt.
pub struct AttemptCheckpoints {
    sender: Arc<CheckpointSender>,
    sending: AbortOnDropHandle<()>,
    dir: StateDirectory,
    cache_dir: PathBuf,
    watcher: Arc<Mutex<OpenFileWatcher>>,
    start: ResumePoint,
    began: Instant,
    /// The number of the last checkpoint.
    number: u64,
    every: Duration,
    due: Instant,
    next_try: Instant,
    /// The time that the last copy took.
    copy_time: Duration,
    /// Other devices are told to wait for the last checkpoint.
    is_saving: bool,
}

impl CheckpointRepository {
    /// Begins the checkpoints of an attempt that was [prepared](Self::prepare), one `every` so often.
    #[must_use]
    pub fn begin(&self, task: TaskId, epoch: u64, dir: StateDirectory, every: Duration) -> AttemptCheckpoints {
        let prepared = locked(&self.0.prepared).remove(&task).filter(|(prepared_for, _)| *prepared_for == epoch);
        let first = || ResumePoint { note: AttemptNote { epoch, ..AttemptNote::default() }, ..ResumePoint::default() };
        let start = prepared.map_or_else(first, |(_, start)| start);
        let from = start.from.as_ref().map(|(note, _)| *note);
        let sender = Arc::new(CheckpointSender::new(self.clone(), task, start.note.clone(), from));
        let background = Arc::clone(&sender);
        let now = Instant::now();

        AttemptCheckpoints {
            sending: AbortOnDropHandle::new(boxed::spawn(async move { background.run().await })),
            sender,
            cache_dir: self.0.shelf.scratch_dir(task, epoch),
            watcher: Arc::new(Mutex::new(OpenFileWatcher::new(dir.clone()))),
            dir,
            number: start.number,
            start,
            began: now,
            every,
            due: now + every,
            next_try: now + every,
            copy_time: Duration::ZERO,
            is_saving: false,
        }
    }
}

impl Drop for AttemptCheckpoints {
    fn drop(&mut self) {
        let mut saving = locked(&self.sender.repository.0.saving);
        saving.retain(|task| !self.is_saving || *task != self.sender.task);
        drop(saving);
        // It has one small file.
        drop(std::fs::remove_dir_all(&self.cache_dir));
    }
}

impl AttemptCheckpoints {
    /// The checkpoint that the directory was restored from, or was last copied to.
    #[must_use]
    pub fn latest(&self) -> Option<CheckpointNote> {
        self.sender.latest()
    }

    /// Makes the directory with this mode. A checkpoint replaces all that is there.
    ///
    /// # Errors
    /// A file or a link is in the way, or the files cannot be written.
    pub async fn restore(&mut self, mode: u32) -> io::Result<()> {
        let dir = self.dir.clone();
        let from = self.latest();
        let blobs = &self.sender.repository.0.blobs;
        spawn_blocking(move || dir.create(from.is_some(), mode)).await.map_err(io::Error::other)??;
        if let Some(note) = from {
            self.dir.restore(blobs, note.root.hash).await?;
            // Its note protects it from now on, for as long as it is worth keeping.
            self.start.from = None;
            self.sender.wake.notify_one();
        }
        let cluster = self.sender.repository.0.cluster.get();
        self.dir.cut_files(async { cluster?.all_read_pieces().await }.await == Some(true));
        self.began = Instant::now();
        (self.due, self.next_try) = (self.began + self.every, self.began + self.every);
        Ok(())
    }

    /// Makes checkpoints while the command runs. Returns the cause when they begin to fail; call it again then.
    ///
    /// `has_lost_process` tells whether the state may lack the work of a killed process; `None` if that is not yet known.
    pub async fn watch(&mut self, processes: &TaskProcesses, has_lost_process: impl Fn() -> Option<bool>) -> String {
        loop {
            sleep_until(self.next_try.min(Instant::now() + LOOK_PAUSE)).await;
            let began = Instant::now();
            if began < self.next_try {
                let watcher = Arc::clone(&self.watcher);
                let processes = processes.clone();
                drop(spawn_blocking(move || locked(&watcher).look(&processes, false)).await);
                continue;
            }

            let saved = match self.freeze(processes).await {
                (frozen @ Some(_), busy) if busy.is_empty() => match has_lost_process() {
                    Some(false) => self.copy(frozen).await,
                    Some(true) => Err(SnapshotError::Failed(MAY_HAVE_LOST_PROCESS.to_owned())),
                    None => Err(SnapshotError::Busy(MAY_HAVE_LOST_PROCESS.to_owned())),
                },
                (_, busy) => Err(SnapshotError::Busy(explain(&busy))),
            };
            let took = began.elapsed();
            if matches!(saved, Err(SnapshotError::Busy(_))) {
                let is_overdue = began >= self.due + self.every.max(OVERDUE_MIN);
                let least = if is_overdue { LOOK_PAUSE } else { RETRY_PAUSE_MIN };
                let most = self.every.clamp(least, RETRY_PAUSE_MAX) + took;
                self.next_try = began + (took * FROZEN_SHARE).clamp(least, most);
                if !is_overdue {
                    continue;
                }
            } else {
                // One slow copy says little: the first one has all files.
                let usual = took.min(std::mem::replace(&mut self.copy_time, took));
                let least = if usual >= SLOW_COPY_TIME { usual * FROZEN_SHARE } else { Duration::ZERO };
                self.due = (began + self.every.max(least)).max(Instant::now() + self.every / 2);
                self.next_try = self.due;
            }

            let saved = saved.and_then(|is_new| self.check_filled().map(|()| is_new));
            if let Some(cause) = self.report(saved).await {
                return cause;
            }
        }
    }

    /// A task whose directory was mistyped would look protected.
    fn check_filled(&self) -> Result<(), SnapshotError> {
        if self.latest().is_some() || self.began.elapsed() < (self.every * EMPTY_MAX.0).max(EMPTY_MAX.1) {
            return Ok(());
        }
        let name = self.dir.shown();
        Err(SnapshotError::Failed(format!("{name} is still empty; the program must write its state there")))
    }

    /// Freezes the command if that is possible, and finds its half-written files.
    async fn freeze(&self, processes: &TaskProcesses) -> (Option<FreezeGuard>, Vec<BusyFile>) {
        let watcher = Arc::clone(&self.watcher);
        let processes = processes.clone();
        let look = move || {
            let frozen = processes.freeze();
            let busy = locked(&watcher).look(&processes, frozen.is_some());
            (frozen, busy)
        };
        spawn_blocking(look).await.unwrap_or_default()
    }

    /// The same at a moment without such files, if one comes in time.
    async fn freeze_at_rest(
        &self,
        processes: &TaskProcesses,
        patience: Duration,
    ) -> (Option<FreezeGuard>, Vec<BusyFile>) {
        let until = Instant::now() + patience;
        loop {
            let (frozen, busy) = self.freeze(processes).await;
            if frozen.is_some() && busy.is_empty() || Instant::now() >= until {
                return (frozen, busy);
            }
            drop(frozen);
            sleep(RETRY_PAUSE_MIN / 2).await;
        }
    }

    /// Reads the directory, lets the command go on, and stores what is new. Returns whether there is a new checkpoint.
    async fn copy(&mut self, frozen: Option<FreezeGuard>) -> Result<bool, SnapshotError> {
        let repository = self.sender.repository.clone();
        let task = self.sender.task;
        let run_ms = u64::try_from(self.began.elapsed().as_millis()).unwrap_or(0);
        let made_ms = clock::now().wall_ms;

        let mut read = self.read().await;
        if self.has_made_room(read.as_ref().err()).await {
            read = self.read().await;
        }
        if !spawn_blocking(move || frozen.is_none_or(|frozen| frozen.is_task_alive())).await.unwrap_or(false) {
            return Err(SnapshotError::Busy("the command has ended".to_owned()));
        }

        let snapshot = read?;
        if snapshot.is_empty || self.latest().is_some_and(|latest| latest.root == snapshot.root) {
            // The last one may lack copies, because devices were offline.
            self.sender.wake.notify_one();
            return Ok(false);
        }
        let mut stored = snapshot.store().await;
        if self.has_made_room(stored.as_ref().err()).await {
            stored = snapshot.store().await;
        }
        stored?;

        let root = snapshot.root;
        let bytes = snapshot.bytes;
        self.number = self.number.saturating_add(1);
        let number = self.number;
        let epoch = self.start.note.epoch;
        let run_ms = self.start.run_ms.saturating_add(run_ms + 1);
        let note = CheckpointNote { number, epoch, run_ms, made_ms, root, bytes, failures: 0 };
        let sender = Arc::clone(&self.sender);
        let _pin = repository.0.blobs.pin([root.hash]);
        // A stop must not come between storing the note and remembering it.
        let noted = tokio::spawn(async move {
            let written = repository.merge(task, TaskNotes::of(Some(note), None)).await;
            sender.set_latest(note);
            drop(snapshot);
            written
        });
        let written = noted.await.map_err(io::Error::other).flatten();
        written.map(|()| true).map_err(|error| SnapshotError::Failed(format!("cannot write its note: {error}")))
    }

    async fn read(&self) -> Result<SpooledSnapshot, SnapshotError> {
        let mapped = locked(&self.watcher).mapped.clone();
        self.dir.read(&self.sender.repository.0.blobs, SnapshotClaims(self.sender.task), &self.cache_dir, &mapped).await
    }

    /// Drops the checkpoint before the last if the store is full, because new work is worth more.
    async fn has_made_room(&self, error: Option<&SnapshotError>) -> bool {
        let (Some(SnapshotError::Full(_)), Some(latest)) = (error, self.latest()) else { return false };
        let only_latest = move |notes: &mut TaskNotes| notes.checkpoints.retain(|it| it.rank() >= latest.rank());
        drop(self.sender.repository.change(self.sender.task, only_latest).await);
        true
    }

    /// Notes whether a checkpoint was made. Returns the cause if that has begun to fail.
    async fn report(&self, saved: Result<bool, SnapshotError>) -> Option<String> {
        let cause = saved.err().map(|error| format!("no checkpoint is made: {error}"));
        self.sender.set_problem(FailingStep::Saving, cause.clone()).await.then_some(cause).flatten()
    }

    /// Makes a checkpoint while no process of the command exists. Returns whether the state has changed, as far as is
    /// known, and the cause if checkpoints have begun to fail.
    pub async fn save(&mut self) -> (bool, Option<String>) {
        let saved = self.copy(None).await;
        self.due = Instant::now() + self.every;
        self.next_try = self.due;
        (!matches!(saved, Ok(false)), self.report(saved).await)
    }

    /// Ends the command: SIGTERM at a moment without a half-written file, the owner's grace time for all its processes to save, and
    /// SIGKILL at such a moment. A command that `is_suspended` gets no time.
    ///
    /// # Errors
    /// A file may be half-written, so the directory must not be [saved](Self::save).
    pub async fn stop(
        &mut self,
        process: &mut SandboxedProcess,
        processes: &TaskProcesses,
        is_suspended: bool,
    ) -> Result<(), String> {
        self.is_saving = true;
        locked(&self.sender.repository.0.saving).push(self.sender.task);
        let grace = self.sender.repository.stop_grace().await;
        let mut torn = Vec::new();
        let mut has_ended = false;
        if !is_suspended {
            let (frozen, busy) = self.freeze_at_rest(processes, grace.clamp(SIGKILL_PATIENCE, SIGTERM_PATIENCE)).await;
            torn.extend(busy.into_iter().filter(|file| !file.survives_sigterm));
            process.terminate(processes).await;
            drop(frozen);
            has_ended = timeout(grace, process.all_ended(processes)).await.is_ok();
        }

        let mut frozen = None;
        if !has_ended {
            let patience = if is_suspended { Duration::ZERO } else { SIGKILL_PATIENCE };
            let (guard, busy) = self.freeze_at_rest(processes, patience).await;
            frozen = guard;
            torn.extend(busy);
        }

        let killed = processes.clone();
        let is_known = has_ended || frozen.is_some();
        drop(spawn_blocking(move || (killed.kill(), drop(frozen))).await);
        // A fault or a lack of memory may have ended it while it saved.
        let signal = process.wait().await.ok().and_then(|exit| exit.signal()).filter(|_| has_ended);
        let cause = match signal.filter(|signal| *signal != rustix::process::Signal::TERM.as_raw()) {
            Some(signal) => format!("the command was killed by signal {signal} while it saved"),
            None if torn.is_empty() && is_known => return Ok(()),
            None => explain(&torn),
        };

        let cause = format!("no last checkpoint was made: {cause}");
        self.sender.set_problem(FailingStep::Saving, Some(cause.clone())).await;
        Err(cause)
    }

    /// Waits until other devices have the last checkpoint. `has_failed`: the command failed by itself, for which the
    /// state that it started from may be the cause.
    pub async fn finish(self, has_failed: bool) {
        self.sending.abort();
        if let Some(note) = self.latest()
            && has_failed
            && self.number == self.start.number
        {
            let note = CheckpointNote { failures: note.failures.saturating_add(1), ..note };
            drop(self.sender.repository.merge(self.sender.task, TaskNotes::of(Some(note), None)).await);
            self.sender.set_latest(note);
        }
        self.sender.send().await;
    }
}

fn explain(busy: &[BusyFile]) -> String {
    let advice = "so a copy could be half-written; close it after each save, or see `rc-node help checkpoints`";
    busy.first()
        .map_or_else(|| "the command does not stand still".to_owned(), |file| format!("{}, {advice}", file.cause))
}
