//! Decides which device sends to a target, what it sends, and when it tries again.
//!
//! A device that has something to send first exchanges its ledger and its claims with all others, and sends only if its
//! claim is the best. A failure moves it to the end of the line. So while the devices reach each other a message is sent
//! once, and by any device that can.

use crate::address::{OutgoingPost, TargetAddress};
use crate::format::{MessageFormat, Notification};
use crate::ledger::TargetEntry;
use crate::notifier::{Notifier, NotifierState, NotifyHost, WEBHOOK_PREFIX, unsent_phase};
use crate::trouble::{Trouble, clipped};
use rc_node_base::clock;
use rc_node_base::outgoing::PostResponse;
use rc_scheduler::DeviceId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

/// Time limit for one attempt to send.
const SEND_TIME_MAX: Duration = Duration::from_secs(20);
/// The first pause after a failure, and while another device is ahead in line. Each further one is twice as long.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(300);
/// A target gets this many messages within [`STORM_WINDOW_MS`] …
const STORM_MESSAGES: usize = 12;
const STORM_WINDOW_MS: u64 = 900_000;
/// … and then one summary after each such pause.
const STORM_PAUSE_MS: u64 = 120_000;
const STORM_LOOK_EVERY: Duration = Duration::from_secs(15);
/// Statuses that may be caused by one message, which must not hold up the others.
const REFUSED_MESSAGE: [u16; 3] = [400, 413, 422];
const TOO_MANY_REQUESTS: u16 = 429;
const ERROR_BYTES_MAX: usize = 200;

/// The place of a device in the line of those that can send to a target.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SenderClaim {
    is_sending: bool,
    has_message: bool,
    /// 0 unless its last attempt failed; then higher than that of all others at that time.
    turn: u64,
}

/// This device's attempts to send to one target.
#[derive(Default)]
pub(crate) struct SenderSlot {
    /// The version of the target that they were for.
    changed_ms: u64,
    is_sending: bool,
    turn: u64,
    failures: u32,
    /// The number of messages to pass over, because the target refused them.
    refused: usize,
    retry_at: Option<Instant>,
    /// When to ask the devices that are ahead in line, and how often that was done.
    ask_at: Option<Instant>,
    asked: u32,
}

/// A request, and what is done when the target has taken it.
pub(crate) struct OutgoingParcel {
    post: OutgoingPost,
    receipt: ParcelReceipt,
}

#[derive(Default)]
struct ParcelReceipt {
    target: String,
    /// Keys of troubles, with the phases that are told.
    phases: Vec<(String, u32)>,
    /// The name of an alert for the webhook.
    alert: Option<String>,
}

fn pause(count: u32) -> Duration {
    PAUSE_MIN.saturating_mul(2_u32.saturating_pow(count)).min(PAUSE_MAX)
}

/// Format and address of a target; `None` if a later version has added it in a format that this one lacks.
pub(crate) fn endpoint(target: &TargetEntry) -> Option<(MessageFormat, TargetAddress)> {
    Some((MessageFormat::from_word(&target.format)?, TargetAddress::parse(target.url.as_deref()?).ok()?))
}

/// Sends a request once. The body of an answer is never read: it may repeat the secret address.
pub(crate) async fn send(host: &impl NotifyHost, post: OutgoingPost) -> Result<(), (String, PostResponse)> {
    let unanswered = |error: String| Err((clipped(&error, ERROR_BYTES_MAX), PostResponse::default()));
    match timeout(SEND_TIME_MAX, host.post(post)).await {
        Ok(Ok(answer)) if answer.is_success() => Ok(()),
        Ok(Ok(answer)) => {
            let meaning = match answer.status {
                300..=399 => "; redirects are not followed",
                400 | 415 | 422 => "; check the address and --format",
                401 | 403 | 404 | 410 => "; check the address and its token",
                _ => "",
            };
            Err((format!("the server answered with status {}{meaning}", answer.status), answer))
        }
        Ok(Err(error)) => unanswered(error),
        Err(_) => unanswered(format!("no answer within {} s", SEND_TIME_MAX.as_secs())),
    }
}

impl NotifierState {
    /// The troubles that a target is waiting for, oldest first, each with the phase to tell.
    pub(crate) fn waiting(&self, name: &str, target: &TargetEntry) -> Vec<(&String, &Trouble, u32)> {
        let troubles = self.ledger.troubles.iter();
        let mut waiting: Vec<_> = troubles
            .filter_map(|(key, trouble)| Some((key, trouble, unsent_phase(trouble, name, target.added_ms)?)))
            .collect();
        waiting.sort_by_key(|(_, trouble, phase)| if phase % 2 == 1 { trouble.began_ms } else { trouble.seen_ms });
        waiting
    }

    /// The next message for a target, unless it has had too many just now.
    pub(crate) fn next_parcel(&self, name: &str, target: &TargetEntry, now_ms: u64) -> Option<OutgoingParcel> {
        let waiting = self.waiting(name, target);
        let refused = self.slots.get(name).map_or(0, |slot| slot.refused);
        let sent = self.ledger.logs.get(name).map_or(&[][..], |log| &log.sent_ms);
        let sent_within = |span_ms| sent.iter().filter(|sent_ms| now_ms.abs_diff(**sent_ms) < span_ms).count();
        let room = STORM_MESSAGES.saturating_sub(sent_within(STORM_WINDOW_MS));
        let troubles = if room > 0 || sent_within(STORM_PAUSE_MS) == 0 { waiting.len() } else { 0 };
        let alerts = if name.starts_with(WEBHOOK_PREFIX) { self.alerts.len() } else { 0 };
        let at = refused.checked_rem(alerts + troubles)?;
        let mut receipt = ParcelReceipt { target: name.to_owned(), ..ParcelReceipt::default() };

        let notification = if at < alerts {
            receipt.alert = Some(self.alerts[at].0.clone());
            self.alerts[at].1.clone()
        } else if waiting.len() > room.max(1) {
            receipt.phases = waiting.iter().map(|(key, trouble, _)| ((*key).clone(), trouble.phase)).collect();
            Notification::summary(&Vec::from_iter(waiting.iter().map(|(key, trouble, _)| (*key, *trouble))), now_ms)
        } else {
            let (key, trouble, phase) = waiting[at - alerts];
            receipt.phases.push((key.clone(), phase));
            Notification::of(key, trouble, phase)
        };

        let (format, address) = endpoint(target)?;
        Some(OutgoingParcel { post: notification.post(format, &address, now_ms), receipt })
    }

    fn claim(&self, name: &str, has_message: bool) -> SenderClaim {
        let (is_sending, turn) = self.slots.get(name).map(|slot| (slot.is_sending, slot.turn)).unwrap_or_default();
        SenderClaim { is_sending, has_message, turn }
    }

    /// This device's claims, by target; none if it cannot send.
    pub(crate) fn claims(&self) -> BTreeMap<String, SenderClaim> {
        let now_ms = clock::now().wall_ms;
        let claim = |name, target| self.claim(name, self.next_parcel(name, target, now_ms).is_some());
        self.targets().filter(|_| !self.cannot_send).map(|(name, target)| (name.clone(), claim(name, target))).collect()
    }

    /// The claims of the connected devices that are ahead of this one. The device that added a target is known to reach it.
    fn ahead(&self, name: &str, target: &TargetEntry, linked: &[DeviceId]) -> Vec<SenderClaim> {
        let place = |device, claim: SenderClaim| (!claim.is_sending, claim.turn, device != target.added_by, device);
        let own = place(self.me, self.claim(name, true));
        let claims = linked.iter().filter_map(|device| Some((*device, *self.peers.get(device)?.claims.get(name)?)));
        claims.filter(|(device, claim)| place(*device, *claim) < own).map(|(_, claim)| claim).collect()
    }

    fn finish(&mut self, receipt: &ParcelReceipt, outcome: Result<(), (String, PostResponse)>) {
        let name = &receipt.target;
        let last_turn = self.peers.values().filter_map(|peer| peer.claims.get(name)).map(|claim| claim.turn).max();
        let slot = self.slots.entry(name.clone()).or_default();
        slot.is_sending = false;

        let Err((error, answer)) = outcome else {
            *slot = SenderSlot { changed_ms: slot.changed_ms, ..SenderSlot::default() };
            self.alerts.retain(|(alert, _)| Some(alert) != receipt.alert.as_ref());
            for (key, phase) in &receipt.phases {
                if self.ledger.troubles.get(key).is_some() {
                    self.ledger.change_trouble(key, |trouble| trouble.mark_told(name, *phase));
                }
            }

            return self.ledger.change_log(name, |log| {
                log.error = None;
                log.sent_ms.extend(receipt.alert.is_none().then(|| clock::now().wall_ms));
                log.sent_ms.drain(..log.sent_ms.len().saturating_sub(STORM_MESSAGES));
            });
        };

        if slot.failures == 0 {
            tracing::warn!(notify_target = name, error, "cannot send a notification; trying again");
        }

        slot.retry_at = Some(Instant::now() + pause(slot.failures).max(answer.retry_after.unwrap_or_default()));
        slot.failures += 1;
        slot.refused += usize::from(REFUSED_MESSAGE.contains(&answer.status));
        // A server that asks for a pause does not want to hear from the next device either.
        let wants_pause = matches!(answer.status, TOO_MANY_REQUESTS);
        if !wants_pause {
            slot.turn = slot.turn.max(last_turn.unwrap_or(0)).saturating_add(1);
        }

        self.must_announce = true;
        self.ledger.change_log(name, |log| log.error = Some(error));
    }

    /// Decides for each target. `is_current` says that the claims of the others were fetched just now.
    fn plan(&mut self, linked: &[DeviceId], is_current: bool, is_sender: impl Fn(&str) -> bool) -> DeliveryPlan {
        let (mut plan, now, now_ms) = (DeliveryPlan::default(), Instant::now(), clock::now().wall_ms);
        let targets: Vec<_> = self.targets().map(|(name, target)| (name.clone(), target.clone())).collect();
        for (name, target) in targets.into_iter().filter(|(name, _)| is_sender(name)) {
            let parcel = self.next_parcel(&name, &target, now_ms);
            let ahead = self.ahead(&name, &target, linked);
            if parcel.is_none() && endpoint(&target).is_some() && !self.waiting(&name, &target).is_empty() {
                plan.wake_at(now + STORM_LOOK_EVERY);
            }

            let slot = self.slots.entry(name).or_default();
            if slot.is_sending {
                continue;
            }

            if parcel.is_none() || slot.changed_ms != target.changed_ms {
                *slot = SenderSlot { changed_ms: target.changed_ms, turn: slot.turn, ..SenderSlot::default() };
            }

            let Some(parcel) = parcel else { continue };
            let is_first = !ahead.iter().any(|claim| claim.has_message || claim.is_sending);
            if let Some(retry_at) = slot.retry_at.filter(|retry_at| *retry_at > now) {
                plan.wake_at(retry_at);
            } else if parcel.receipt.alert.is_some() || is_current && is_first {
                slot.is_sending = true;
                plan.parcels.push(parcel);
            } else {
                if is_current || slot.ask_at.is_none() {
                    slot.asked += 1;
                    slot.ask_at = Some(now + pause(slot.asked));
                }
                match slot.ask_at.filter(|ask_at| *ask_at > now && !ahead.is_empty()) {
                    Some(ask_at) => plan.wake_at(ask_at),
                    None => plan.needs_claims = true,
                }
            }
        }
        plan
    }
}

#[derive(Default)]
struct DeliveryPlan {
    parcels: Vec<OutgoingParcel>,
    needs_claims: bool,
    wake: Option<Instant>,
}

impl DeliveryPlan {
    fn wake_at(&mut self, at: Instant) {
        self.wake = Some(self.wake.map_or(at, |wake| wake.min(at)));
    }
}

impl Notifier {
    /// Stores and spreads the changes of the ledger, and sends the messages. Never returns.
    pub async fn deliver<H: NotifyHost>(self, host: H) {
        let me = self.device();
        let mut sending = JoinSet::new();
        let mut is_current = false;
        let mut exchanged = Instant::now();
        self.state().cannot_send = !host.can_post();

        // A device that was revoked keeps its owner's webhook.
        let is_sender = |name: &str| host.can_post() && (name.starts_with(WEBHOOK_PREFIX) || host.trusts(me));
        loop {
            let linked = self.trusted_peers(&host);
            let mut plan = self.state().plan(&linked, std::mem::take(&mut is_current), is_sender);
            while sending.try_join_next().is_some() {}
            for parcel in std::mem::take(&mut plan.parcels) {
                sending.spawn(self.clone().send_parcel(host.clone(), parcel));
            }

            drop(self.save(&host).await);
            let is_synced = plan.needs_claims && host.is_synced().await;
            if is_synced || self.has_news(&linked, exchanged.elapsed() >= PAUSE_MAX) {
                self.state().must_announce = false;
                self.exchange(&host).await;
                is_current = is_synced;
                exchanged = Instant::now();
                continue;
            }

            if plan.needs_claims {
                plan.wake_at(Instant::now() + PAUSE_MIN);
            }

            let due = self.0.delivery_due.notified();
            match plan.wake {
                Some(wake) => drop(timeout_at(wake, due).await),
                None => due.await,
            }
        }
    }

    /// Whether to call the others. After a pause, this includes that one of them has missed something.
    fn has_news(&self, linked: &[DeviceId], is_after_pause: bool) -> bool {
        let state = self.state();
        let is_behind = |device| state.peers.get(device).map_or(0, |peer| peer.confirmed) < state.ledger.revision;
        state.must_announce || is_after_pause && linked.iter().any(is_behind)
    }

    async fn send_parcel(self, host: impl NotifyHost, OutgoingParcel { post, receipt }: OutgoingParcel) {
        let outcome = send(&host, post).await;
        let sent_alert = if outcome.is_ok() { receipt.alert.clone() } else { None };
        self.change(|state| state.finish(&receipt, outcome));
        self.0.delivery_due.notify_one();
        if let Some(name) = sent_alert {
            host.delete_end(name).await;
        }
    }

    /// A test message has shown whether a target works. If it does, waiting messages need not wait any longer.
    pub(crate) fn note_test(&self, name: &str, error: Option<String>) {
        self.change(|state| {
            if let Some(slot) = state.slots.get_mut(name)
                && error.is_none()
            {
                slot.turn = 0;
                slot.failures = 0;
                slot.retry_at = None;
            }
            state.ledger.change_log(name, |log| log.error = error);
        });
        self.0.delivery_due.notify_one();
    }
}
