//! The state that all parts of this crate share, and the functions by which other code raises and ends troubles.

use crate::address::OutgoingPost;
use crate::delivery::SenderSlot;
use crate::exchange::PeerProgress;
use crate::format::{MessageFormat, Notification};
use crate::inbox::TaskInbox;
use crate::jobs::TaskJob;
use crate::ledger::{LedgerEntries, NotifyLedger, TargetEntry};
use crate::trouble::{Trouble, TroubleReport};
use rc_node_base::clock;
use rc_node_base::locks::locked;
use rc_node_base::outgoing::PostResponse;
use rc_node_streams::network::PeerNetwork;
use rc_scheduler::DeviceId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::Notify;

/// The beginning of the name of an `--alert-webhook`. No user can choose such a name.
pub(crate) const WEBHOOK_PREFIX: &str = "--alert-webhook ";
/// The clock of a device may be this far behind, and its troubles still reach a new target.
const CLOCK_SLACK_MS: u64 = 3_600_000;
/// After this many ticks, some minutes, the delivery checks whether the disk or another device has missed a change.
const TICKS_PER_CHECK: u32 = 64;

/// The parts of a node that notifications need.
pub trait NotifyHost: Clone + Send + Sync + 'static {
    /// Whether this program can send requests.
    fn can_post(&self) -> bool;
    /// Sends a request. An error must not contain more of the address than its host.
    fn post(&self, post: OutgoingPost) -> impl Future<Output = Result<PostResponse, String>> + Send;
    /// Stores the state durably, so that only this device can read it.
    fn save(&self, state: Vec<u8>) -> impl Future<Output = Result<(), String>> + Send;
    /// Deletes a stored [`TaskEnd`](crate::TaskEnd).
    fn delete_end(&self, name: String) -> impl Future<Output = ()> + Send;
    /// Whether a device may know the addresses. A guest may not.
    fn trusts(&self, device: DeviceId) -> bool;
    /// Whether this device has looked for the others since it started or woke up.
    fn is_synced(&self) -> impl Future<Output = bool> + Send;
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct StoredState {
    entries: LedgerEntries,
    forgotten_ms: u64,
    /// The name of this device's webhook, and since when it has it.
    webhook: Option<(String, u64)>,
}

/// Everything that changes.
#[derive(Default)]
pub(crate) struct NotifierState {
    pub(crate) me: DeviceId,
    /// A random number for this run of the node, within which revisions count.
    pub(crate) life: u64,
    pub(crate) ledger: NotifyLedger,
    /// The owner's `--alert-webhook`. Its address stays here; devices with the same one use the same name.
    pub(crate) webhook: Option<(String, TargetEntry)>,
    /// The messages about single tasks for that webhook, each with the name of its stored end.
    pub(crate) alerts: VecDeque<(String, Notification)>,
    pub(crate) inbox: TaskInbox,
    pub(crate) peers: BTreeMap<DeviceId, PeerProgress>,
    pub(crate) slots: BTreeMap<String, SenderSlot>,
    /// This program cannot send, so no other device may wait for it.
    pub(crate) is_mute: bool,
    /// This device has news for the others.
    pub(crate) must_announce: bool,
    /// The number of notifications that were dropped.
    pub(crate) dropped: u64,
    ticks: u32,
}

impl NotifierState {
    /// The targets of the cluster, and the webhook of this device.
    pub(crate) fn targets(&self) -> impl Iterator<Item = (&String, &TargetEntry)> {
        self.ledger.live_targets().chain(self.webhook.iter().map(|(name, target)| (name, target)))
    }

    pub(crate) fn has_targets(&self) -> bool {
        self.targets().next().is_some()
    }

    /// Keeps the past from a new target. It learns of the troubles of devices and schedules that still last.
    pub(crate) fn skip_past(&mut self, target: &str) {
        let past = self.ledger.troubles.iter().filter(|(_, trouble)| is_past(trouble));
        for key in past.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.ledger.change_trouble(&key, |trouble| trouble.mark_told(target, trouble.phase));
        }
    }

    /// Forgets old and surplus troubles. Returns how many of them a target was still waiting for.
    pub(crate) fn prune(&mut self) -> u64 {
        let targets: Vec<_> = self.targets().map(|(name, target)| (name.clone(), target.added_ms)).collect();
        let is_untold = |trouble: &Trouble| targets.iter().any(|(name, added)| untold(trouble, name, *added).is_some());
        self.ledger.prune(clock::now().wall_ms, is_untold)
    }
}

fn is_past(trouble: &Trouble) -> bool {
    trouble.is_of_job() || !trouble.is_open()
}

/// The phase of a trouble that a target is waiting for.
pub(crate) fn untold(trouble: &Trouble, target: &str, added_ms: u64) -> Option<u32> {
    let phase = trouble.untold(target)?;
    if is_past(trouble) && trouble.seen_ms.saturating_add(CLOCK_SLACK_MS) < added_ms {
        None
    } else if trouble.is_of_job() && target.starts_with(WEBHOOK_PREFIX) {
        // A webhook gets an alert for each task instead of the beginning.
        (!trouble.is_open()).then_some(trouble.phase)
    } else {
        Some(phase)
    }
}

pub(crate) struct SharedNotifier {
    state: Mutex<NotifierState>,
    pub(crate) network: Arc<dyn PeerNetwork>,
    /// The revision that is on disk; locked during a write.
    saved: tokio::sync::Mutex<u64>,
    pub(crate) delivery_due: Notify,
    pub(crate) inbox_due: Notify,
    look_due: Notify,
}

/// Raises and ends troubles, and delivers them; cheap to clone.
#[derive(Clone)]
pub struct Notifier(pub(crate) Arc<SharedNotifier>);

impl std::fmt::Debug for Notifier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Notifier")
    }
}

impl Notifier {
    /// Continues with the state that [`NotifyHost::save`] got last. `webhook` is the address of `--alert-webhook`.
    pub fn new(me: DeviceId, network: Arc<dyn PeerNetwork>, stored: Option<&[u8]>, webhook: Option<String>) -> Self {
        let stored: StoredState = stored.and_then(|bytes| serde_json::from_slice(bytes).ok()).unwrap_or_default();
        let mut state = NotifierState { me, life: RandomState::new().hash_one(0), ..NotifierState::default() };
        state.ledger.merge(stored.entries);
        state.ledger.forgotten_ms = stored.forgotten_ms;

        let saved = tokio::sync::Mutex::new(state.ledger.revision);
        if let Some(url) = webhook {
            let name = format!("{WEBHOOK_PREFIX}{}", &blake3::hash(url.as_bytes()).to_hex()[..8]);
            let since_ms = stored.webhook.filter(|(earlier, _)| *earlier == name).map(|(_, since_ms)| since_ms);
            if since_ms.is_none() {
                state.skip_past(&name);
            }
            let format = MessageFormat::Json.word().to_owned();
            let added_ms = since_ms.unwrap_or(clock::now().wall_ms);
            state.webhook = Some((name, TargetEntry { url: Some(url), format, added_ms, ..TargetEntry::default() }));
        }

        let (delivery_due, inbox_due, look_due) = Default::default();
        Self(Arc::new(SharedNotifier { state: Mutex::new(state), network, saved, delivery_due, inbox_due, look_due }))
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, NotifierState> {
        locked(&self.0.state)
    }

    /// Changes the state, and has the result stored and spread if the ledger is different afterwards.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut NotifierState) -> T) -> T {
        let mut state = self.state();
        let before = state.ledger.revision;
        let result = change(&mut state);
        if state.ledger.revision != before {
            state.prune();
            state.must_announce = true;
            self.0.delivery_due.notify_one();
        }
        result
    }

    /// Begins the trouble with this key. Does nothing if it lasts already, or if nobody would be told.
    pub fn raise(&self, key: &str, report: TroubleReport) {
        self.change(|state| {
            if state.has_targets() && !state.ledger.troubles.get(key).is_some_and(Trouble::is_open) {
                state.ledger.change_trouble(key, |trouble| {
                    trouble.begin(clock::now().wall_ms.max(trouble.seen_ms.saturating_add(1)), report);
                });
                // Only here: other devices send lasting troubles again, which would be counted each time.
                state.dropped += state.prune();
            }
        });
    }

    /// Ends the trouble with this key, if it lasts. `title` says what is well again.
    pub fn end(&self, key: &str, title: &str) {
        self.change(|state| state.ledger.change_trouble(key, |trouble| trouble.end(clock::now().wall_ms, title)));
    }

    /// Ends the trouble of a job, and calls the job by the name that it had at the beginning.
    pub fn end_job(&self, key: &str, how: &str) {
        let job = self.state().ledger.troubles.get(key).and_then(|trouble| trouble.report.job.clone());
        self.end(key, &format!("{} {how}", job.unwrap_or_default()));
    }

    /// Ends the trouble of the tasks with this label `map`. Returns whether there was one.
    pub fn map_completed(&self, label: &str) -> bool {
        let key = TaskJob::key_of_map(label);
        let was_open = self.phase(&key) % 2 == 1;
        self.end_job(&key, "has succeeded");
        was_open
    }

    /// This device.
    pub fn device(&self) -> DeviceId {
        self.state().me
    }

    /// Whether anybody would be told of a trouble.
    pub fn has_targets(&self) -> bool {
        self.state().has_targets()
    }

    /// The number of times that a trouble began and ended: odd while it lasts.
    pub fn phase(&self, key: &str) -> u32 {
        self.state().ledger.troubles.get(key).map_or(0, |trouble| trouble.phase)
    }

    /// The number of notifications that were dropped because too many were waiting.
    pub fn dropped(&self) -> u64 {
        self.state().dropped
    }

    /// A device has connected or was lost.
    pub fn peers_changed(&self) {
        let mut state = self.state();
        if state.ledger.revision > 0 {
            state.must_announce = true;
            self.0.delivery_due.notify_one();
        }
    }

    /// The node is awake anyway. Ends [`Self::next_look`] if there is a target.
    pub fn tick(&self) {
        let mut state = self.state();
        if state.has_targets() {
            self.0.look_due.notify_one();
            state.ticks = (state.ticks + 1) % TICKS_PER_CHECK;
            if state.ticks == 0 {
                self.0.delivery_due.notify_one();
            }
        }
    }

    /// Waits until it is time to look for troubles.
    pub async fn next_look(&self) {
        self.0.look_due.notified().await;
    }

    /// Stores the ledger if it has changed.
    ///
    /// # Errors
    /// The disk has not taken it. It stays in memory, and the next call tries again.
    pub async fn save(&self, host: &impl NotifyHost) -> Result<(), String> {
        let mut saved = self.0.saved.lock().await;
        let (revision, stored) = {
            let state = self.state();
            if state.ledger.revision == *saved {
                return Ok(());
            }
            let webhook = state.webhook.as_ref().map(|(name, target)| (name.clone(), target.added_ms));
            let entries = state.ledger.since(0);
            let forgotten_ms = state.ledger.forgotten_ms;
            (state.ledger.revision, StoredState { entries, forgotten_ms, webhook })
        };
        let written = host.save(serde_json::to_vec(&stored).map_err(|error| error.to_string())?).await;
        written.inspect_err(|error| tracing::debug!(error, "cannot store the state of notifications"))?;
        *saved = revision;
        Ok(())
    }
}
