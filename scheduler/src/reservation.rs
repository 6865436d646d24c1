//! The cores, memory and GPUs that tasks reserve on a device (rule 26b). Holder, filter and coordinator all count with this.

use crate::device::Capacity;
use crate::service::{ReplicaId, is_replica, listed_replicas, sleeping_replicas};
use crate::task::TaskSpec;
use alloc::format;
use alloc::string::{String, ToString};
use core::iter::Sum;
use core::ops::Add;

/// The beginning of `extra` in a task that reserves cores; their number in thousandths follows.
pub const CORES_FIELD: &str = "{\"cores_milli\":";
/// The key of [`ReservationNote`] in a device's notes.
pub(crate) const RESERVED_NOTE: &str = "reserved";

/// The amounts that one or more tasks reserve, or that a device has for them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Reservation {
    /// Cores, in thousandths.
    pub cores_milli: u64,
    /// Bytes of the free memory.
    pub memory_bytes: u64,
    /// Whole GPUs.
    pub gpus: u64,
    /// Bytes of the total memory, for a job that has run out of it (rule 24g).
    pub(crate) learned_bytes: u64,
}

impl Reservation {
    /// The amounts that a task asks for.
    #[must_use]
    pub fn of(spec: &TaskSpec) -> Self {
        Self {
            cores_milli: spec.extra.strip_prefix(CORES_FIELD.as_bytes()).map_or(0, leading_number),
            memory_bytes: spec.requirements.min_memory_bytes.unwrap_or(0),
            gpus: spec.requirements.requires_gpu.into(),
            learned_bytes: 0,
        }
    }

    /// The amounts that a device has. An unknown amount limits nothing.
    pub(crate) fn limit_of(has: &Capacity) -> Self {
        Self {
            cores_milli: has.cpu_cores_milli.map_or(u64::MAX, u64::from),
            memory_bytes: memory_budget(has).unwrap_or(u64::MAX),
            gpus: if has.gpus.is_empty() { u64::MAX } else { has.gpus.len() as u64 },
            learned_bytes: has.memory_total_bytes.unwrap_or(u64::MAX),
        }
    }

    const fn amounts(self) -> [u64; 4] {
        [self.cores_milli, self.memory_bytes, self.gpus, self.learned_bytes]
    }

    fn combine(self, other: Self, with: impl Fn(u64, u64) -> u64) -> Self {
        let [cores_milli, memory_bytes, gpus, learned_bytes] =
            core::array::from_fn(|kind| with(self.amounts()[kind], other.amounts()[kind]));
        Self { cores_milli, memory_bytes, gpus, learned_bytes }
    }

    pub(crate) fn is_empty(self) -> bool {
        self == Self::default()
    }

    /// Whether there is room for this beside `taken`. The first task that asks for something always gets it.
    pub(crate) fn fits_beside(self, taken: Self, limit: Self) -> bool {
        let together =
            self.combine(taken, |own, taken| if own.min(taken) == 0 { 0 } else { own.saturating_add(taken) });
        together.combine(limit, u64::saturating_sub).is_empty()
    }

    /// Only the amounts that are at least those of `other`.
    pub(crate) fn not_below(self, other: Self) -> Self {
        self.combine(other, |own, other| if own >= other { own } else { 0 })
    }

    /// How many such tasks a device runs at once.
    #[must_use]
    pub fn slots_on(self, has: &Capacity) -> u32 {
        if self.is_empty() {
            return has.max_concurrent_tasks;
        }
        let times = Self::limit_of(has).combine(self, |limit, own| limit.checked_div(own).unwrap_or(u64::MAX).max(1));
        times.amounts().into_iter().fold(has.max_concurrent_tasks.into(), u64::min) as u32
    }
}

impl Add for Reservation {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        self.combine(other, u64::saturating_add)
    }
}

impl Sum for Reservation {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), Self::add)
    }
}

/// The reservations in a device's record. A device without any has no note.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct ReservationNote {
    /// The memory that was free before them.
    pub budget_bytes: u64,
    /// The number of attempts that reserve something.
    pub tasks: u64,
    /// The sum of all.
    pub all: Reservation,
    /// The part of the replicas, which do not end by themselves.
    pub replicas: Reservation,
    /// The amounts of sleeping replicas, which the other sums leave out (rule 33h).
    pub(crate) lent: Reservation,
}

impl ReservationNote {
    /// Reads the note of a device. Later versions may append numbers.
    #[must_use]
    pub fn of(has: &Capacity) -> Option<Self> {
        let mut words = has.notes.get(RESERVED_NOTE)?.split(' ');
        let mut next = || words.next()?.parse::<u64>().ok();
        let budget_bytes = next()?;
        let tasks = next()?;
        let mut amounts =
            || Some(Reservation { cores_milli: next()?, memory_bytes: next()?, gpus: next()?, learned_bytes: next()? });
        Some(Self { budget_bytes, tasks, all: amounts()?, replicas: amounts()?, lent: amounts().unwrap_or_default() })
    }

    pub(crate) fn encode(self) -> String {
        let lent = if self.lent.is_empty() { None } else { Some(self.lent.amounts()) };
        let amounts = self.all.amounts().into_iter().chain(self.replicas.amounts()).chain(lent.into_iter().flatten());
        amounts.fold(format!("{} {}", self.budget_bytes, self.tasks), |text, amount| format!("{text} {amount}"))
    }
}

/// The memory that a device would have free without the tasks that reserve some.
pub(crate) fn memory_budget(has: &Capacity) -> Option<u64> {
    has.memory_available_bytes.map(|free| ReservationNote::of(has).map_or(free, |note| note.budget_bytes))
}

/// Whether a task could start beside the reservations in a device's record.
pub(crate) fn has_room_for(spec: &TaskSpec, has: &Capacity) -> bool {
    ReservationNote::of(has).is_none_or(|note| Reservation::of(spec).fits_beside(note.all, Reservation::limit_of(has)))
}

/// Whether a task cannot start on a device before a replica there has ended.
pub(crate) fn is_crowded_out(spec: &TaskSpec, has: &Capacity) -> bool {
    let wanted = Reservation::of(spec);
    let is_exclusive = spec.requirements.exclusive;
    if wanted.is_empty() && !is_exclusive {
        return false;
    }
    let may_borrow = !is_replica(spec);
    let taken = |note: ReservationNote| if may_borrow { note.replicas } else { note.replicas + note.lent };
    let is_short = |note| !wanted.fits_beside(taken(note), Reservation::limit_of(has));
    listed_replicas(has).count() > if may_borrow { sleeping_replicas(has).count() } else { 0 }
        && listed_replicas(has).all(|(replica, _)| Some(replica) != ReplicaId::of(spec))
        && (is_exclusive || ReservationNote::of(has).is_some_and(is_short))
}

/// Whether the replicas of a device leave room for a task, once these ones have ended with their reservations.
#[must_use]
pub fn has_room_without(spec: &TaskSpec, has: &Capacity, ended: &[(ReplicaId<'_>, Reservation)]) -> bool {
    let mut afterwards = has.clone();
    for (replica, _) in ended {
        afterwards.notes.remove(&replica.to_string());
    }
    if let Some(mut note) = ReservationNote::of(has) {
        for (replica, held) in ended {
            let is_asleep = sleeping_replicas(has).any(|other| other == *replica);
            let sum = if is_asleep { &mut note.lent } else { &mut note.replicas };
            *sum = sum.combine(*held, u64::saturating_sub);
        }
        afterwards.notes.insert(RESERVED_NOTE.into(), note.encode());
    }
    !is_crowded_out(spec, &afterwards)
}

/// The decimal number with which a text begins; 0 without one.
pub(crate) fn leading_number(text: &[u8]) -> u64 {
    let digits = text.iter().take_while(|byte| byte.is_ascii_digit());
    digits.fold(0, |number, digit| number.saturating_mul(10).saturating_add(u64::from(digit - b'0')))
}
