//! Decides when this device runs a command again, because that is sooner than waiting for its results to arrive. Their
//! size is known only after the command has ended.

use crate::client::ApiClient;
use crate::files::OutputFiles;
use rc_node_model::api::{ArrivalQuery, PeerView};
use rc_node_model::routes::ARRIVAL;
use rc_node_model::states::DeviceState;
use rc_node_outcome::task_end::TaskRun;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// The time after which a transfer shows its rate, and the pause between two looks.
const LOOK_FIRST: Duration = Duration::from_millis(500);
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// The transfer goes on unless it takes this many times as long as the command.
const MARGIN: f64 = 1.5;
/// Results arrive in parts of this length. Longer ones from one device take turns, so that the first arrive early.
const PART_BYTES: u64 = 256 << 10;

/// The results that one device has to send.
#[derive(Debug, Default)]
struct ResultQueue {
    turn: Mutex<()>,
    /// The id of each task with the bytes that are missing, the oldest first.
    missing: RefCell<Vec<(String, u64)>>,
    /// The latest rate in bytes a second.
    rate: Cell<Option<f64>>,
}

impl ResultQueue {
    /// The seconds until the results of a task are here; `None` unless they are the last, which gain most from a repeat.
    fn seconds_until(&self, task: &str) -> Option<f64> {
        let missing = self.missing.borrow();
        let bytes = missing.iter().map(|(_, bytes)| *bytes).fold(0, u64::saturating_add);
        self.rate.get().filter(|_| missing.last().is_some_and(|(last, _)| last == task)).map(|rate| bytes as f64 / rate)
    }

    /// Notes how far the results of a task are, while they arrive.
    async fn measure(&self, mut client: ApiClient, task: &str, files: &OutputFiles) -> Infallible {
        let (began, query) = (Instant::now(), ArrivalQuery::of_blobs(files.stored_blobs(), None));
        tokio::time::sleep(LOOK_FIRST).await;
        loop {
            if let Ok(arrival) = client.call(ARRIVAL.call().query(&query)).await {
                // The next part may be nearly here.
                let done = (arrival.bytes_done + PART_BYTES) as f64;
                let left = if arrival.is_complete { 0 } else { result_bytes(files).saturating_sub(arrival.bytes_done) };
                self.rate.set((!arrival.is_complete).then(|| done / began.elapsed().as_secs_f64()).or(self.rate.get()));
                self.missing.borrow_mut().iter_mut().filter(|(id, _)| id == task).for_each(|(_, bytes)| *bytes = left);
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}

/// The state of one `map`.
#[derive(Debug, Default)]
pub struct LocalRedo {
    /// This device and those whose commands it may repeat; empty if there are none.
    pub peers: RefCell<Vec<PeerView>>,
    /// The commands under way, and those among them that wait for their results.
    pub under_way: Cell<usize>,
    fetching: Cell<usize>,
    /// The commands that have left their slot, too, and whose results are being written.
    writing: Cell<usize>,
    /// By the id of the device.
    queues: RefCell<BTreeMap<String, Rc<ResultQueue>>>,
    has_worked_here: Cell<bool>,
    has_given_up: Cell<bool>,
}

impl LocalRedo {
    fn peer<T>(&self, is: impl Fn(&PeerView) -> bool, read: impl Fn(&PeerView) -> Option<T>) -> Option<T> {
        self.peers.borrow().iter().find(|peer| is(peer)).and_then(read)
    }

    /// A property of this device, if it takes work.
    fn here<T>(&self, read: impl Fn(&PeerView) -> Option<T>) -> Option<T> {
        self.peer(|peer| peer.me && matches!(peer.state(), Some(DeviceState::Idle | DeviceState::Working)), read)
    }

    /// The id of this device, if a command has to run here: it is repeated, or results still fill a slow link.
    pub(super) fn device(&self, is_repeated: bool) -> Option<String> {
        self.here(|here| (is_repeated || self.has_given_up.get() && self.fetching.get() > 0).then(|| here.id.clone()))
    }

    /// Fetches the files of a successful run; `None` if it should be repeated here.
    pub(super) async fn fetch<T>(
        &self,
        client: ApiClient,
        run: Option<&TaskRun>,
        files: &OutputFiles,
        fetch: impl Future<Output = T>,
    ) -> Option<T> {
        let is_here = |run: &&TaskRun| self.peer(|peer| peer.id == run.device, |peer| Some(peer.me)) == Some(true);
        self.has_worked_here.update(|has| has || run.iter().any(is_here));
        let may_repeat = !self.peers.borrow().is_empty() && files.stored_blobs().next().is_some();
        let Some(run) = run.filter(|run| may_repeat && !is_here(run)) else {
            self.writing.update(|count| count + 1);
            let fetched = fetch.await;
            self.writing.update(|count| count - 1);
            return Some(fetched);
        };

        let queue = Rc::clone(self.queues.borrow_mut().entry(run.device.clone()).or_default());
        let in_turn = async {
            let _turn = if result_bytes(files) > PART_BYTES { Some(queue.turn.lock().await) } else { None };
            tokio::select! {
                fetched = Box::pin(fetch) => fetched,
                never = Box::pin(queue.measure(client, &run.task, files)) => match never {},
            }
        };

        self.fetching.update(|count| count + 1);
        queue.missing.borrow_mut().push((run.task.clone(), result_bytes(files)));
        let fetched = tokio::select! {
            fetched = in_turn => Some(fetched),
            () = self.is_sooner_here(run, &queue) => None,
        };
        queue.missing.borrow_mut().retain(|(task, _)| *task != run.task);
        self.fetching.update(|count| count - 1);
        self.has_given_up.update(|has| has || fetched.is_none());
        fetched
    }

    /// The seconds that a run would take here, if a slot is idle.
    fn seconds_here(&self, run: &TaskRun) -> Option<f64> {
        let (slots, speed) = self.here(|here| here.max_concurrent_tasks.zip(here.speed))?;
        let there = self.peer(|peer| peer.id == run.device, |peer| peer.speed)?;
        let is_idle = self.under_way.get().saturating_sub(self.fetching.get() + self.writing.get()) < slots as usize;
        (is_idle && self.has_worked_here.get()).then(|| run.seconds * f64::from(there) / f64::from(speed))
    }

    async fn is_sooner_here(&self, run: &TaskRun, queue: &ResultQueue) {
        loop {
            // A slot stands idle until the next look.
            tokio::time::sleep(LOOK_EVERY / 5).await;
            if queue
                .seconds_until(&run.task)
                .zip(self.seconds_here(run))
                .is_some_and(|(left, here)| left > MARGIN * here)
            {
                return;
            }
        }
    }
}

/// The length of the files that a command has left.
pub(super) fn result_bytes(files: &OutputFiles) -> u64 {
    let lengths = files.single().iter().filter_map(|file| file.bytes).chain(files.archive.iter().map(|it| it.bytes));
    lengths.fold(0, u64::saturating_add)
}
