//! The state that all parts of this crate share, and the functions with which other code raises and ends problems.
//!
//! Several devices notice the same problem, and any of them may crash or lose its connection before it has sent a message.
//! The user should still get one alert when the problem begins, and one when it ends. So [`Notifier::raise`] sends nothing.
//! It changes an entry of a ledger that the devices merge, and [delivery](crate::delivery) sends the messages that the
//! ledger lists as unsent. The code calls such an entry a [`Trouble`], as the API does, and an address that gets alerts a
//! *target*.
//!
//! An entry counts its beginnings and ends in its `phase`, which is odd while the problem lasts. For each target, it stores
//! the last phase that was sent. For example, with the target `phone`:
//!
//! | event | phase | sent to `phone` | message |
//! |---|---|---|---|
//! | `attic` sees that `cellar` is offline, and raises the problem | 1 | 0 | |
//! | `laptop` raises it, too; the merged entry is the same | 1 | 0 | |
//! | `attic` delivers, and the devices merge that | 1 | 1 | `cellar` is offline |
//! | `cellar` returns, and `laptop` ends the problem | 2 | 1 | |
//! | `laptop` delivers | 2 | 2 | `cellar` is back |
//!
//! A target that is added after the last row gets neither message; see [`NotifierState::skip_finished`].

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

/// The mutable state of a [`Notifier`].
#[derive(Default)]
pub(crate) struct NotifierState {
    pub(crate) me: DeviceId,
    /// A random id of this run of the node. The revisions of the ledger count within one run.
    pub(crate) run_id: u64,
    pub(crate) ledger: NotifyLedger,
    /// The owner's `--alert-webhook`. Its address stays here; devices with the same one use the same name.
    pub(crate) webhook: Option<(String, TargetEntry)>,
    /// The messages about single tasks for that webhook, each with the name of its stored end.
    pub(crate) alerts: VecDeque<(String, Notification)>,
    pub(crate) inbox: TaskInbox,
    pub(crate) peers: BTreeMap<DeviceId, PeerProgress>,
    pub(crate) slots: BTreeMap<String, SenderSlot>,
    /// This build has no HTTP client, so no other device may wait for it to send.
    pub(crate) cannot_send: bool,
    /// The ledger must be sent to the other devices.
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

    /// A new target gets no alerts about finished problems, such as failed jobs. It does get alerts about devices that are
    /// still offline and schedules that are still late.
    pub(crate) fn skip_finished(&mut self, target: &str) {
        let finished = self.ledger.troubles.iter().filter(|(_, trouble)| is_finished(trouble));
        for key in finished.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.ledger.change_trouble(&key, |trouble| trouble.mark_told(target, trouble.phase));
        }
    }

    /// Removes old and surplus entries. Returns how many of them had an unsent message.
    pub(crate) fn prune(&mut self) -> u64 {
        let targets: Vec<_> = self.targets().map(|(name, target)| (name.clone(), target.added_ms)).collect();
        let is_unsent =
            |trouble: &Trouble| targets.iter().any(|(name, added)| unsent_phase(trouble, name, *added).is_some());
        self.ledger.prune(clock::now().wall_ms, is_unsent)
    }
}

/// Whether a problem is history for a new target. A failed job is, even while its entry is open.
fn is_finished(trouble: &Trouble) -> bool {
    trouble.is_of_job() || !trouble.is_open()
}

/// The phase of a problem that must be sent next to a target that was added at `added_ms`.
pub(crate) fn unsent_phase(trouble: &Trouble, target: &str, added_ms: u64) -> Option<u32> {
    let phase = trouble.unsent_phase(target)?;
    if is_finished(trouble) && trouble.seen_ms.saturating_add(CLOCK_SLACK_MS) < added_ms {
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
        let mut state = NotifierState { me, run_id: RandomState::new().hash_one(0), ..NotifierState::default() };
        state.ledger.merge(stored.entries);
        state.ledger.forgotten_ms = stored.forgotten_ms;

        let saved = tokio::sync::Mutex::new(state.ledger.revision);
        if let Some(url) = webhook {
            let name = format!("{WEBHOOK_PREFIX}{}", &blake3::hash(url.as_bytes()).to_hex()[..8]);
            let since_ms = stored.webhook.filter(|(earlier, _)| *earlier == name).map(|(_, since_ms)| since_ms);
            if since_ms.is_none() {
                state.skip_finished(&name);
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

    /// Begins the trouble with this key. Does nothing if it lasts already, or if there is no target.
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

    /// Ends the trouble with this key, if it lasts. `title` is the title of the message about the end.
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

    /// Whether any target would get an alert.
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
    /// The write has failed. The ledger stays in memory, and the next call tries again.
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
