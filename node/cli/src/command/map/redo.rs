//! Decides when this device runs a command again, because that is sooner than waiting for its results to arrive. Their
//! size is known only after the command has ended.

use crate::client::ApiClient;
use crate::files::OutputFiles;
use crate::gain::TaskRun;
use rc_node_model::api::{ArrivalQuery, PeerView};
use rc_node_model::routes::ARRIVAL;
use rc_node_model::states::DeviceState;
use std::cell::{Cell, RefCell};
use std::time::Duration;
use tokio::time::Instant;

/// The time after which a transfer shows its rate, and the pause between two looks.
const LOOK_FIRST: Duration = Duration::from_millis(500);
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// The transfer goes on unless it takes this many times as long as the command.
const MARGIN: f64 = 1.5;
const GROUP_BYTES: u64 = 256 << 10;

/// The state of one `map`.
#[derive(Debug, Default)]
pub(super) struct LocalRedo {
    /// The devices; empty if the command must not be repeated.
    pub(super) peers: RefCell<Vec<PeerView>>,
    /// The commands under way, and those among them that wait for their results.
    pub(super) under_way: Cell<usize>,
    fetching: Cell<usize>,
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
        let Some(run) = run.filter(|run| !is_here(run) && files.stored_blobs().next().is_some()) else {
            return Some(fetch.await);
        };

        self.fetching.update(|count| count + 1);
        let fetched = tokio::select! {
            fetched = Box::pin(fetch) => Some(fetched),
            () = Box::pin(self.is_sooner_here(client, run, files)) => None,
        };
        self.fetching.update(|count| count - 1);
        self.has_given_up.update(|has| has || fetched.is_none());
        fetched
    }

    /// The seconds that a run would take here, if a slot is idle.
    fn seconds_here(&self, run: &TaskRun) -> Option<f64> {
        let (slots, speed) = self.here(|here| here.max_concurrent_tasks.zip(here.speed))?;
        let there = self.peer(|peer| peer.id == run.device, |peer| peer.speed)?;
        let is_idle = self.under_way.get().saturating_sub(self.fetching.get()) < slots as usize;
        (is_idle && self.has_worked_here.get()).then(|| run.seconds * f64::from(there) / f64::from(speed))
    }

    async fn is_sooner_here(&self, mut client: ApiClient, run: &TaskRun, files: &OutputFiles) {
        let (began, query) = (Instant::now(), ArrivalQuery::of_blobs(files.stored_blobs(), None));
        tokio::time::sleep(LOOK_FIRST).await;
        while !self.peers.borrow().is_empty() {
            if self.seconds_here(run).is_some()
                && let Ok(arrival) = client.call(ARRIVAL.call().query(&query)).await
                && !arrival.is_complete
            {
                // Data arrives in groups, and the next one may be nearly here.
                let share = (arrival.bytes_done + GROUP_BYTES) as f64 / result_bytes(files).max(2 * GROUP_BYTES) as f64;
                let left = began.elapsed().as_secs_f64() * (1.0 / share - 1.0);
                if self.seconds_here(run).is_some_and(|here| left > MARGIN * here) {
                    return;
                }
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        std::future::pending().await
    }
}

/// The length of the files that a command has left.
pub(super) fn result_bytes(files: &OutputFiles) -> u64 {
    let lengths = files.single().iter().filter_map(|file| file.bytes).chain(files.archive.iter().map(|it| it.bytes));
    lengths.fold(0, u64::saturating_add)
}
