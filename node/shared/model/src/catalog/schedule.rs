//! The stored form of schedules and of their logs. Devices of other versions read and write it, too.

use crate::schedule::DueTimes;
use crate::states::{SkippedRun, StateWord};
use crate::stored_forms::DefinitionForm;
use crate::task::request::number::InvalidRequest;
use rc_scheduler::schedule::{Missed, Overlap};
use serde::{Deserialize, Serialize};

/// A schedule without its work.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ScheduleSpec {
    /// Stays the same when the schedule changes, and is part of the idempotency key of each run.
    pub id: String,
    /// The due times.
    pub when: String,
    /// The time zone, followed by the [mark](crate::capabilities::NodeRelease::schedule_mark) of the release that the work needs.
    pub zone: String,
    /// The word for the treatment of missed due times.
    pub missed: String,
    /// The word for the treatment of a run that is still going when the next one is due.
    pub overlap: String,
    /// Intervals begin here, in milliseconds since 1970.
    pub begun_ms: u64,
    /// Due times up to this one do not count, in milliseconds since 1970.
    pub after_ms: u64,
    /// Nothing is submitted until the schedule is resumed.
    #[serde(default)]
    pub paused: bool,
    /// The work, for people.
    pub what: String,
    /// A run is late if it has not ended so many milliseconds after its due time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub late_ms: Option<u64>,
    /// The first due time after `after_ms`, for devices that do not know the time zone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_ms: Option<u64>,
    /// The name of the device that added it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub added_by: Option<String>,
    /// The rules by which it was defined.
    #[serde(rename = "before_0_3", default, skip_serializing_if = "DefinitionForm::is_current")]
    pub form: DefinitionForm,
}

impl ScheduleSpec {
    /// The name of the time zone.
    pub fn zone_name(&self) -> &str {
        crate::capabilities::without_schedule_mark(&self.zone)
    }

    /// Pauses the schedule or ends its pause, at a time in milliseconds since 1970.
    pub fn set_paused(&mut self, paused: bool, at_ms: u64) {
        if self.paused != paused {
            // A due time during the pause is not missed, but not meant.
            self.after_ms = self.after_ms.max(at_ms);
            self.first_ms = self.due_times().ok().and_then(|times| times.next(self.after_ms));
            self.paused = paused;
        }
    }

    /// Lets the due times after `after_ms` count, for a schedule that a clock that was ahead has stored (rule 32f).
    pub fn count_from(&mut self, after_ms: u64) {
        if self.begun_ms > after_ms
            && let Ok(times) = self.due_times()
        {
            self.begun_ms = times.beginning_before(after_ms);
        }
        self.after_ms = after_ms;
    }

    /// The due times.
    pub fn due_times(&self) -> Result<DueTimes, InvalidRequest> {
        DueTimes::read(&self.when, self.zone_name(), self.begun_ms)
    }

    /// A later version may know further words; then the default applies.
    pub fn missed(&self) -> Missed {
        Missed::from_word(&self.missed).unwrap_or(Missed::Once)
    }

    /// As [`Self::missed`].
    pub fn overlap(&self) -> Overlap {
        Overlap::from_word(&self.overlap).unwrap_or(Overlap::Skip)
    }
}

/// A due time that is done, or a run that a user started.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleRun {
    /// Milliseconds since 1970; `None` if a user started it.
    pub due_ms: Option<u64>,
    /// When it was submitted or skipped.
    pub at_ms: u64,
    /// The id of its task, if it is a single one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<String>,
    /// The id of its batch otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch: Option<String>,
    /// If there was no run: its status, and the reason in words.
    #[serde(rename = "none", default, skip_serializing_if = "Option::is_none")]
    pub skipped: Option<(StateWord<SkippedRun>, String)>,
    /// If it was seen to have ended: its status, and the cause in words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<(String, String)>,
}

impl ScheduleRun {
    /// Whether it was submitted, and its end is not noted.
    pub const fn may_be_open(&self) -> bool {
        self.skipped.is_none() && self.end.is_none()
    }
}

/// The latest due time that is done, as the device that did it saw it. Times are in milliseconds since 1970.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DoneMark {
    /// The due time.
    pub done_ms: u64,
    /// The offset of the schedule's time zone from UTC at that time, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset_s: Option<i32>,
    /// The due time after it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_ms: Option<u64>,
}

/// The log of a schedule, as one device has stored it.
#[derive(Debug, Serialize, Deserialize)]
pub struct StoredScheduleLog {
    /// The id of the schedule.
    pub schedule: String,
    /// The latest due time that is done.
    #[serde(flatten)]
    pub mark: DoneMark,
    /// The latest runs, oldest first.
    pub runs: Vec<ScheduleRun>,
}
