//! The notes in which a device's record lists its long commands.

use crate::device::Capacity;
use crate::id::{Epoch, TaskId};
use crate::task::{Priority, words};
use crate::time::TimeSpan;
use alloc::format;
use alloc::string::String;
use core::ops::Bound;

/// The beginning of a note's key; the task's id follows.
pub(crate) const ATTEMPT_NOTE_PREFIX: &str = "run/";
/// The first word of the note of an attempt that is not suspended.
const RUNNING: &str = "running";

words! {
    /// Why an attempt is suspended. Of several causes, the first one is shown.
    #[non_exhaustive]
    SuspensionCause {
        /// Heat, battery, charger or hours.
        Policy = 0 "policy",
        /// A task of higher priority has its slot.
        Priority = 1 "priority",
        /// A job that had nothing running has its slot.
        Share = 2 "share",
        /// Another device may be about to start the task.
        Isolation = 3 "isolation",
    }
}

impl SuspensionCause {
    /// Whether another task has the attempt's slot.
    pub(crate) const fn is_loan(self) -> bool {
        matches!(self, Self::Priority | Self::Share)
    }
}

/// The state of a long command on its holder.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct AttemptNote {
    /// Why it is suspended; `None` while it runs.
    pub cause: Option<SuspensionCause>,
    /// Its lease.
    pub epoch: Epoch,
    /// The start of this suspension by the holder's clock, milliseconds since 1970. While it runs, the start of the command.
    pub since_wall_ms: u64,
    /// The length of its earlier suspensions.
    pub suspended_for: TimeSpan,
    /// Its run time. Zero unless it is suspended or races, so that the record does not change all the time.
    pub ran: TimeSpan,
    pub(crate) priority: Priority,
    pub(crate) job: Option<u64>,
    pub(crate) cores_milli: u64,
    /// It would lend its slot now.
    pub(crate) lends: bool,
    /// It has been suspended for so long that a free device should start a copy.
    pub(crate) wants_copy: bool,
}

impl AttemptNote {
    /// The run time of the command at this time; `None` if the note does not tell, or its holder's clock is ahead.
    pub(crate) fn run_time(&self, wall_ms: u64) -> Option<TimeSpan> {
        if self.cause.is_some() {
            return Some(self.ran);
        }
        if self.since_wall_ms == 0 {
            return None;
        }
        let age_ms = wall_ms.checked_sub(self.since_wall_ms)?;
        age_ms.checked_sub(self.suspended_for.as_ms()).map(TimeSpan::from_ms)
    }

    /// The note that a device has about a lease.
    #[must_use]
    pub fn of(has: &Capacity, task: TaskId, epoch: Epoch) -> Option<Self> {
        // Most records have none, and writing an id takes longer than this search.
        raw_notes(has).next()?;
        Self::decode(has.notes.get(&Self::key(task))?).filter(|note| note.epoch == epoch)
    }

    pub(crate) fn key(task: TaskId) -> String {
        format!("{ATTEMPT_NOTE_PREFIX}{task}")
    }

    pub(crate) fn encode(&self) -> String {
        let numbers = [
            self.epoch.0,
            self.since_wall_ms,
            self.suspended_for.as_ms(),
            self.ran.as_ms(),
            u8::from(self.priority).into(),
            self.job.unwrap_or(0),
            self.cores_milli,
            self.lends.into(),
            self.wants_copy.into(),
        ];
        let state = self.cause.map_or(RUNNING, SuspensionCause::word);
        numbers.iter().fold(state.into(), |text, number| format!("{text} {number:x}"))
    }

    /// Reads a note. Later versions may append numbers.
    fn decode(text: &str) -> Option<Self> {
        let mut words = text.split(' ');
        let cause = match words.next()? {
            RUNNING => None,
            word => Some(SuspensionCause::from_word(word)?),
        };

        let mut number = || u64::from_str_radix(words.next()?, 16).ok();
        Some(Self {
            cause,
            epoch: Epoch(number()?),
            since_wall_ms: number()?,
            suspended_for: TimeSpan::from_ms(number()?),
            ran: TimeSpan::from_ms(number()?),
            priority: u8::try_from(number()?).ok()?.try_into().ok()?,
            job: Some(number()?).filter(|job| *job != 0),
            cores_milli: number()?,
            lends: number()? != 0,
            wants_copy: number()? != 0,
        })
    }
}

fn raw_notes(has: &Capacity) -> impl Iterator<Item = (&str, &String)> {
    let notes = has.notes.range::<str, _>((Bound::Included(ATTEMPT_NOTE_PREFIX), Bound::Unbounded));
    notes.map_while(|(key, text)| Some((key.strip_prefix(ATTEMPT_NOTE_PREFIX)?, text)))
}

/// The long commands that a device lists.
pub(crate) fn listed_attempts(has: &Capacity) -> impl Iterator<Item = (TaskId, AttemptNote)> {
    raw_notes(has).filter_map(|(task, text)| Some((task.parse().ok()?, AttemptNote::decode(text)?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_keeps_its_encoding_and_may_grow() {
        let note = AttemptNote {
            cause: Some(SuspensionCause::Policy),
            epoch: Epoch(255),
            since_wall_ms: 16,
            suspended_for: TimeSpan::from_ms(10),
            ran: TimeSpan::from_ms(11),
            priority: Priority::High,
            job: Some(7),
            cores_milli: 4_096,
            lends: false,
            wants_copy: true,
        };
        assert_eq!(note.encode(), "policy ff 10 a b 3 7 1000 0 1");
        assert_eq!(AttemptNote::decode("policy ff 10 a b 3 7 1000 0 1 later"), Some(note));

        for damaged in ["", "policy ff", "asleep ff 10 a b 3 7 1000 0 1", "policy ff 10 a b 9 7 1000 0 1"] {
            assert_eq!(AttemptNote::decode(damaged), None, "{damaged}");
        }
    }
}
