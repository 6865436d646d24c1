//! Watches over the large blobs that local records need and this disk lacks, and decides when this device fetches one:
//! if fewer than two other devices keep it for the task, and no other device does so first (rule 31b).
//!
//! Devices agree without a leader. One that finds too few copies says that it is ready, and asks again a moment later.
//! All devices that are ready then have seen each other, and the first in rendezvous order fetches.

use super::repository::BlobRepository;
use super::survey::{CopyQuestion, CopyStanding};
use futures_util::future::join_all;
use rc_node_base::locks::locked;
use rc_scheduler::{BlobHash, BlobRef, DeviceId, TaskId};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::Duration;
use tokio::time::Instant;

/// Devices that keep a large blob for each task that needs it.
pub(super) const KEEPERS: usize = 2;
/// Time before the first survey: the record reaches the other devices, and tasks that come together share a survey.
const GATHER_TIME: Duration = Duration::from_secs(1);
/// Pause between two surveys while a copy is lacking or under way; it doubles.
const PAUSE_FIRST: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(16);
/// Pause between two surveys of devices that keep a blob.
const SURVEY_PERIOD: Duration = Duration::from_secs(600);
/// How long the copy of an absent device counts, so that a restart or a dropout moves no data.
const ABSENCE_MAX: Duration = Duration::from_secs(25);
/// Time for a peer to answer.
pub(super) const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);

/// The missing large blobs of all tasks.
pub(super) struct CopyWatch {
    watched: BTreeMap<CopyQuestion, WatchedBlob>,
    /// The devices that were not connected or did not answer, each with the time until which its copies count.
    absent: HashMap<DeviceId, Instant>,
    /// The next periodic survey; all blobs share it.
    period_end: Instant,
    /// The pause before the first survey of a blob. After a start it is longer, for the other devices to connect.
    first_pause: Duration,
}

/// One blob of one task.
struct WatchedBlob {
    blob: BlobRef,
    due: Instant,
    pause: Duration,
    /// The devices that keep it for the task.
    keepers: Vec<DeviceId>,
    /// The devices that have it and were sent the record, and so have had their chance to keep it.
    invited: Vec<DeviceId>,
    /// The last survey found too few copies.
    is_short: bool,
}

/// The consequence of a survey for one blob.
enum WatchStep {
    /// Enough devices keep it.
    Rest,
    /// A keeper is gone, so all devices are asked.
    AskAll,
    /// Another copy is under way, or the devices that could make it have yet to agree.
    Wait,
    Fetch,
}

impl WatchedBlob {
    const fn is_kept(&self) -> bool {
        self.keepers.len() >= KEEPERS
    }

    /// Judges the answers of the devices that were asked. `absent` are the keepers that still count without an answer,
    /// `is_ahead` says whether a device fetches before this one. Adds to `invited`.
    fn judge(
        &mut self,
        answers: &[(DeviceId, CopyStanding)],
        absent: Vec<DeviceId>,
        is_ahead: impl Fn(DeviceId) -> bool,
    ) -> WatchStep {
        let with = |wanted| answers.iter().filter(move |(_, standing)| *standing == wanted).map(|(peer, _)| *peer);
        let was_kept = self.is_kept();
        let was_short = std::mem::take(&mut self.is_short);
        self.keepers = with(CopyStanding::Keeps).chain(absent).collect();
        if self.is_kept() {
            self.invited.clear();
            self.pause = PAUSE_FIRST;
            return WatchStep::Rest;
        }
        if was_kept {
            return WatchStep::AskAll;
        }
        if with(CopyStanding::Owes).next().is_some() {
            return WatchStep::Wait;
        }

        let lacking = KEEPERS - self.keepers.len();
        let having: Vec<_> =
            with(CopyStanding::Has).filter(|peer| !self.invited.contains(peer)).take(lacking).collect();
        self.invited.extend(&having);

        let lacking = lacking.saturating_sub(having.len() + with(CopyStanding::Coming).count());
        self.is_short = lacking > 0;
        if self.is_short && !was_short {
            self.pause = PAUSE_FIRST;
        }

        let ahead = with(CopyStanding::Ready).filter(|peer| is_ahead(*peer)).count();
        if was_short && ahead < lacking { WatchStep::Fetch } else { WatchStep::Wait }
    }

    fn wait(&mut self, now: Instant) {
        self.due = now + self.pause;
        self.pause = (self.pause * 2).min(PAUSE_MAX);
    }
}

/// A device's place in the order in which devices fetch a blob. It does not depend on the task, so that one new copy
/// serves all tasks that share the blob.
fn rank(hash: BlobHash, device: DeviceId) -> [u8; 32] {
    *blake3::keyed_hash(&hash.0, &device.0).as_bytes()
}

impl CopyWatch {
    pub(super) fn new() -> Self {
        Self {
            watched: BTreeMap::new(),
            absent: HashMap::new(),
            period_end: Instant::now() + SURVEY_PERIOD,
            first_pause: ABSENCE_MAX,
        }
    }

    /// Takes the large blobs that are missing now, and acts on those that are due. Returns when the next one is.
    pub(super) async fn pass(&mut self, blobs: &BlobRepository, missing: Vec<(TaskId, BlobRef)>) -> Option<Instant> {
        let background = &blobs.inner().background;
        let now = Instant::now();
        let departed = locked(&background.news).departed.clone();
        let has_new_peer = std::mem::take(&mut locked(&background.news).has_new_peer);
        let mut linked = BTreeSet::from_iter(blobs.inner().network.linked());
        linked.retain(|peer| !departed.contains(peer));
        self.absent.extend(departed.iter().map(|device| (*device, now)));

        let first = now + std::mem::replace(&mut self.first_pause, GATHER_TIME);
        let mut before = std::mem::take(&mut self.watched);
        let mut due = Vec::new();
        for (task, blob) in missing {
            let (keepers, invited) = Default::default();
            let new = WatchedBlob { blob, due: first, pause: PAUSE_FIRST, keepers, invited, is_short: false };
            let mut watched = before.remove(&(task, blob.hash)).unwrap_or(new);
            if has_new_peer && watched.is_short && watched.keepers.is_empty() {
                // This device may have been cut off, and its links return one by one.
                watched.is_short = false;
                watched.due = now + GATHER_TIME;
            }

            for keeper in watched.keepers.iter().filter(|keeper| !linked.contains(keeper)) {
                self.absent.entry(*keeper).or_insert(now + ABSENCE_MAX);
            }

            if background.standing(&blob.hash) == Some(CopyStanding::Coming) {
                watched.keepers.clear();
                watched.due = watched.due.max(now + PAUSE_FIRST);
            } else if self.next(blobs, &watched) <= now {
                due.push((task, blob.hash));
            }

            self.watched.insert((task, blob.hash), watched);
        }

        if !due.is_empty() {
            // Blobs that would be due in a moment get no survey of their own.
            let is_near = |watched: &WatchedBlob| !watched.is_short && watched.due < now + GATHER_TIME / 2;
            due.extend(self.watched.iter().filter(|(_, watched)| is_near(watched)).map(|(question, _)| *question));
            due.sort_unstable();
            due.dedup();
            let answers = self.ask(blobs, &due, &linked).await;
            self.act(blobs, &due, &answers);
        }

        let hashes = |is_chosen: fn(&WatchedBlob) -> bool| -> HashSet<_> {
            self.watched.values().filter(|watched| is_chosen(watched)).map(|watched| watched.blob.hash).collect()
        };
        let kept = &hashes(WatchedBlob::is_kept) - &hashes(|watched| !watched.is_kept());
        background.set_findings(hashes(|watched| watched.is_short), kept);

        // The end of a fetch in the background wakes the loop, and that of any other is found by its period.
        let is_idle = |hash| background.standing(&hash) != Some(CopyStanding::Coming);
        let idle = self.watched.values().filter(|watched| is_idle(watched.blob.hash));
        idle.map(|watched| self.next(blobs, watched)).min()
    }

    /// The time of a blob's next survey.
    fn next(&self, blobs: &BlobRepository, watched: &WatchedBlob) -> Instant {
        let gone = watched.keepers.iter().filter_map(|keeper| self.absent.get(keeper));
        let due = gone.copied().fold(watched.due, Instant::min);
        blobs.inner().background.retry_at(&watched.blob.hash).map_or(due, |at| at.max(due))
    }

    /// The answers to each question. A blob that is kept is asked of its keepers only.
    async fn ask(
        &mut self,
        blobs: &BlobRepository,
        due: &[CopyQuestion],
        linked: &BTreeSet<DeviceId>,
    ) -> Vec<Vec<(DeviceId, CopyStanding)>> {
        let watched = &self.watched;
        let ask = |peer: DeviceId| async move {
            let concerns = |at: &usize| !watched[&due[*at]].is_kept() || watched[&due[*at]].keepers.contains(&peer);
            let places: Vec<_> = (0..due.len()).filter(concerns).collect();
            let questions: Vec<_> = places.iter().map(|at| due[*at]).collect();
            (peer, places, blobs.survey(peer, &questions, ANSWER_TIME_MAX).await)
        };

        let mut all = vec![Vec::new(); due.len()];
        for (peer, places, answers) in join_all(linked.iter().copied().map(ask)).await {
            match answers {
                Ok(_) if places.is_empty() => {}
                Ok(answers) => {
                    self.absent.remove(&peer);
                    places.into_iter().zip(answers).for_each(|(at, standing)| all[at].push((peer, standing)));
                }
                Err(_) => _ = self.absent.entry(peer).or_insert_with(|| Instant::now() + ABSENCE_MAX),
            }
        }
        all
    }

    fn act(&mut self, blobs: &BlobRepository, due: &[CopyQuestion], answers: &[Vec<(DeviceId, CopyStanding)>]) {
        let background = &blobs.inner().background;
        let now = Instant::now();
        if self.period_end <= now {
            self.period_end = now + SURVEY_PERIOD;
        }

        let me = background.driver.get().map(|(me, _)| *me).unwrap_or_default();
        let mut invitations = BTreeMap::<DeviceId, Vec<TaskId>>::new();
        for (&(task, hash), answers) in due.iter().zip(answers) {
            let Some(watched) = self.watched.get_mut(&(task, hash)) else { continue };
            let counts = |keeper: &DeviceId| self.absent.get(keeper).is_some_and(|until| *until > now);
            let absent = watched.keepers.iter().copied().filter(counts).collect();
            let has_failed = background.retry_at(&hash).is_some();
            let invited = watched.invited.len();
            match watched.judge(answers, absent, |peer| has_failed || rank(hash, peer) < rank(hash, me)) {
                WatchStep::Rest => watched.due = self.period_end,
                WatchStep::AskAll => watched.due = now,
                WatchStep::Wait => watched.wait(now),
                WatchStep::Fetch => {
                    tracing::info!(%task, blob = %hash, "too few devices keep a blob; fetching it");
                    blobs.enqueue(watched.blob, true);
                    watched.wait(now);
                }
            }

            watched.invited.iter().skip(invited).for_each(|peer| invitations.entry(*peer).or_default().push(task));
        }

        if let Some((_, send_records)) = background.driver.get() {
            invitations.into_iter().for_each(|(peer, tasks)| send_records(tasks, peer));
        }
    }
}
