//! Borrows slots for tasks that find no free one (rule 27f). A device *lends* the slot of a long command, and its
//! record says which commands would lend theirs. The coordinator leases the task to such a device without a credit.
//! The device decides about the loan; a lease that gets no slot waits or is returned like any other.

use super::chooser::DeviceChooser;
use super::faults::traits_of;
use super::offer::{DeviceOffer, LeaseRoom};
use super::slow_devices::fits_when_free;
use super::straggler::running_since;
use super::suspended::suspension_of;
use crate::core::Scheduler;
use crate::id::{DeviceId, TaskId};
use crate::placement::{fits, score};
use crate::store::RecordEntry;
use crate::suspension::{LoanRequest, has_lenders, listed_attempts};
use crate::time::{MonoTime, TimeSpan};
use alloc::collections::BTreeMap;
use core::cmp::Reverse;

/// A task waits this long for a free slot first. Also the shortest interval of the search.
const FREE_SLOT_WAIT: TimeSpan = TimeSpan::from_ms(300);
/// After this time, a device's record shows a loan, even if the borrower still fetches its data.
const LOAN_SHOWS_AFTER: TimeSpan = TimeSpan::from_secs(1);

/// The leases that this coordinator has granted without a credit.
#[derive(Clone, Debug, Default)]
pub(super) struct BorrowedSlots {
    /// The latest such lease on each device, while it is open.
    latest: BTreeMap<DeviceId, TaskId>,
    /// The next search waits until this time, unless one of these leases ends.
    rest_until: MonoTime,
}

/// A device that would lend a slot to a task.
struct LoanOffer {
    task: TaskId,
    device: DeviceId,
    score_ppm: u32,
}

impl Scheduler {
    /// Borrows slots for the waiting tasks that may have one.
    pub(super) fn borrow_slots(&mut self) {
        let super::Coordinator { borrowed, leased, .. } = &mut self.coordinator;
        let ended = borrowed.latest.extract_if(.., |device, task| !leased.contains_key(&(*device, *task))).count();
        if ended == 0 && self.env.now() < borrowed.rest_until {
            return;
        }
        borrowed.rest_until = self.env.now() + FREE_SLOT_WAIT;
        if !self.devices.all().any(|record| has_lenders(&record.capacity)) {
            return;
        }

        // Each device gets one such lease at a time.
        let devices = 1 + self.devices.others().len();
        for _ in 0..devices {
            let mut heads = self.coordinator.queue.most_urgent_heads().into_iter();
            let Some(LoanOffer { task, device, score_ppm }) = heads.find_map(|task| self.best_loan(task)) else {
                return;
            };
            self.coordinator.borrowed.latest.insert(device, task);
            self.lease(task, device, score_ppm);
            self.settle_dirty();
        }
    }

    /// The best device that would lend a slot to a task. `None` if the task should wait for a free slot instead.
    fn best_loan(&self, task: TaskId) -> Option<LoanOffer> {
        let entry = self.store.get(task)?;
        if self.env.now().since(entry.seen().waiting()) < FREE_SLOT_WAIT {
            return None;
        }
        let spec = entry.spec();
        let chooser = self.chooser();

        let mut offers = chooser.offers(task);
        let fetches = chooser.fetches(entry, &offers);
        offers.retain(|offer| fits_when_free(spec, offer));
        let least_against = offers.iter().map(|offer| offer.against).min()?;
        offers.retain(|offer| offer.against == least_against);

        let mut with_room = offers.iter().filter(|offer| offer.room.may_be() && fits(spec, &offer.candidate));
        if with_room.any(|offer| chooser.idle_slots(offer.candidate.record.device) > 0) {
            return None;
        }

        // The best loan is from a command of lower priority rather than one of equal priority. Then the score decides.
        let request = self.request_counting_own_leases(entry);
        let adjustments = chooser.adjustments(spec, &fetches);
        let loans = offers.iter().filter_map(|offer| {
            let record = offer.candidate.record;
            let (_, cause) = *request.lenders_on(&record.capacity)?.last()?;
            Some((cause, record.device, score(spec, &offer.candidate)))
        });
        let (_, device, terms) = loans
            .filter(|(_, device, _)| !self.awaits_loan_on(*device, traits_of(&self.env, entry).job))
            .min_by_key(|(cause, device, terms)| (*cause, Reverse(adjustments.net_total(*device, *terms))))?;
        Some(LoanOffer { task, device, score_ppm: adjustments.shown_total(device, terms) })
    }

    /// A task's request for a loan. A task may borrow from a command of equal priority only if its own job has no slot.
    /// Device records do not list short tasks, so this coordinator's leases count as slots too, unless they are suspended.
    fn request_counting_own_leases<'a>(&self, entry: &'a RecordEntry) -> LoanRequest<'a> {
        let mut request = self.loan_request(entry);
        if traits_of(&self.env, entry).job.is_none() {
            return request;
        }

        for (device, task) in self.coordinator.leased.keys().copied() {
            if let Some(other) = self.store.get(task)
                && let Some(lease) = other.record().resolve().lease_to(device)
                && suspension_of(&self.devices, task, lease).is_none()
            {
                request.note_slot(device, traits_of(&self.env, other).job);
            }
        }
        request
    }

    /// Whether a task of `job` must not borrow on a device yet, because the previous borrower there has not started. The
    /// device's record may then still offer the slot that it has just lent. After [`LOAN_SHOWS_AFTER`], only tasks of the
    /// borrower's own job go on waiting.
    fn awaits_loan_on(&self, device: DeviceId, job: Option<u64>) -> bool {
        let Some(&task) = self.coordinator.borrowed.latest.get(&device) else { return false };
        let Some(entry) = self.store.get(task) else { return false };
        let is_same_job = job.is_some() && job == traits_of(&self.env, entry).job;
        if !is_same_job && self.env.now().since(entry.seen().lease()) >= LOAN_SHOWS_AFTER {
            return false;
        }

        let lease = entry.record().resolve().lease_to(device);
        lease.is_some_and(|lease| running_since(&self.env, &self.holder, task, entry, lease).is_none())
    }
}

impl DeviceChooser<'_> {
    /// Marks the devices on which a task would wait behind long commands as having no room, if another device would lend
    /// it a slot. A device may grant credits although all its slots are taken, in order to fetch data ahead (rule 28f).
    pub(super) fn skip_devices_without_loan(&self, entry: &RecordEntry, offers: &mut [DeviceOffer<'_>]) {
        if !offers.iter().any(|offer| self.takes_ahead_of_long_commands(offer)) {
            return;
        }

        let wanted = self.coordinator.reservation(self.env, entry);
        let online = offers.iter().map(|offer| offer.candidate.record);
        let request = LoanRequest::new(entry.spec(), traits_of(self.env, entry).job, wanted, online);
        let lends = |offer: &DeviceOffer<'_>| request.lenders_on(&offer.candidate.record.capacity).is_some();
        if !offers.iter().any(|offer| !offer.avoid && fits_when_free(entry.spec(), offer) && lends(offer)) {
            return;
        }

        for offer in offers {
            if self.takes_ahead_of_long_commands(offer) && !lends(offer) {
                offer.room = LeaseRoom::No;
            }
        }
    }

    /// Whether a device has granted a credit, although long commands occupy all its slots.
    fn takes_ahead_of_long_commands(&self, offer: &DeviceOffer<'_>) -> bool {
        let record = offer.candidate.record;
        offer.room == LeaseRoom::Yes
            && listed_attempts(&record.capacity).count() >= record.capacity.max_concurrent_tasks as usize
            && self.idle_slots(record.device) == 0
    }
}
