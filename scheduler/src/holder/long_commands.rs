//! Reviews the long commands on this device, and lists them in its record (rule 27d). Other devices learn from the list
//! which attempts are suspended, and which would lend their slots.

use super::{LeaseHolder, LeasePhase};
use crate::coordinator::traits_of;
use crate::core::Scheduler;
use crate::device::{Capacity, LIST_MAX};
use crate::id::{DeviceId, TaskId};
use crate::message::{PeerMessage, ProgressUpdate};
use crate::reservation::Reservation;
use crate::service::is_replica;
use crate::suspension::{ATTEMPT_NOTE_PREFIX, AttemptNote, listed_attempts, suspends_commands};
use crate::time::{MonoTime, TimeSpan};
use crate::timers::TimerKind;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;

/// A command is long once it has run for this time.
pub(super) const LONG_AFTER: TimeSpan = TimeSpan::from_secs(2);
/// Interval of the reviews while an attempt is suspended, or races its copy (see `give_way.rs`).
pub(super) const REVIEW_EVERY: TimeSpan = TimeSpan::from_secs(3);
/// Most commands in a record; each adds about 90 bytes.
const LISTED_MAX: usize = 48;

/// The listed commands, and the time of the next review.
#[derive(Clone, Debug, Default)]
pub(super) struct LongCommands {
    pub(super) listed: BTreeMap<TaskId, AttemptNote>,
    review_at: Option<MonoTime>,
    /// The earliest time at which a further attempt may give way after a wait or for memory. Until then, readings and
    /// records may not show the effect of the last one that did.
    pub(super) next_give_way_at: MonoTime,
}

impl LongCommands {
    pub(super) fn review_by(&mut self, time: MonoTime) {
        self.review_at = Some(self.review_at.map_or(time, |planned| planned.min(time)));
    }

    /// Plans a review at the end of this input.
    pub(super) fn review_now(&mut self) {
        self.review_by(MonoTime(0));
    }

    /// Notes that a command has ended, or was told to stop.
    pub(super) fn note_end(&mut self, task: TaskId) {
        if self.listed.contains_key(&task) {
            self.review_now();
        }
    }

    fn suspended(&self) -> Vec<TaskId> {
        self.listed.iter().filter(|(_, note)| note.cause.is_some()).map(|(task, _)| *task).collect()
    }
}

impl LeaseHolder {
    /// Whether the command of an attempt has started, and has neither ended nor been told to stop.
    pub(super) fn is_at_work(&self, task: TaskId) -> bool {
        self.runs.get(task).is_some_and(|run| run.phase == LeasePhase::Running && run.command_started.is_some())
            && !self.delivering.contains(&task)
    }

    /// Writes the list into a capacity.
    pub(crate) fn note_long_commands(&self, capacity: &mut Capacity) {
        capacity.notes.retain(|key, _| !key.starts_with(ATTEMPT_NOTE_PREFIX));
        let room = LIST_MAX.saturating_sub(capacity.notes.len());
        let listed = self.long_commands.listed.iter().take(room);
        capacity.notes.extend(listed.map(|(task, note)| (AttemptNote::key(*task), note.encode())));
    }

    /// Plans a review if a device's new record may concern an attempt here.
    pub(crate) fn record_changed(&mut self, capacity: &Capacity) {
        if !self.suspended.is_empty() || listed_attempts(capacity).any(|(task, _)| self.runs.get(task).is_some()) {
            self.long_commands.review_now();
        }
    }
}

impl Scheduler {
    /// Lets attempts give way and updates the list, if a review is due.
    pub(crate) fn review_long_commands(&mut self) {
        let Some(due) = self.holder.long_commands.review_at else { return };
        if self.env.now() >= due {
            self.holder.long_commands.review_at = None;
            if suspends_commands(&self.devices.own().capacity) {
                self.give_way();
                self.take_turn();
                self.list_long_commands();
            }
        }

        // Either the review was not due yet, or it has planned the next one.
        if let Some(next) = self.holder.long_commands.review_at {
            self.agenda.set(TimerKind::Review, next.max(self.env.now()));
        }
    }

    /// Brings the list in this device's record up to date.
    pub(super) fn list_long_commands(&mut self) {
        let mut notes = Vec::new();
        for task in self.holder.runs.running() {
            notes.extend(self.note_about(task).map(|note| (task, note)));
            if let Some(next) = self.next_review_of(task) {
                self.holder.long_commands.review_by(next);
            }
        }
        // If not all fit into the list, commands that are suspended or race come first, because only their notes have a
        // run time. Then come those that would lend their slots, the lowest priority first.
        notes.sort_by_key(|(_, note)| (note.ran == TimeSpan::ZERO, !note.lends, note.priority));
        let listed = notes.into_iter().take(LISTED_MAX).collect();
        if listed == self.holder.long_commands.listed {
            return;
        }

        let suspended_before = self.holder.long_commands.suspended();
        self.holder.long_commands.listed = listed;
        // Handling the unchanged capacity again writes the new list into the record (`note_long_commands`).
        self.handle_capacity(self.devices.own().capacity.clone());
        if self.holder.long_commands.suspended() != suspended_before {
            // Coordinators must learn of a suspension at once, because its time does not count toward the task's
            // timeout. Gossip may be late or lost.
            self.send_record_to_all();
        }
    }

    fn note_about(&self, task: TaskId) -> Option<AttemptNote> {
        let run = self.holder.runs.get(task)?;
        let entry = self.store.get(task)?;
        let suspension = self.holder.suspended.get(&task);
        let ran = self.holder.run_time(task, self.env.now());

        let is_long = ran >= LONG_AFTER || suspension.is_some();
        if !is_long || !self.holder.is_at_work(task) || entry.spec().task_type != "command" || is_replica(entry.spec())
        {
            return None;
        }

        Some(AttemptNote {
            cause: self.holder.suspension_cause(task),
            epoch: run.epoch,
            since_wall_ms: suspension.map(|it| it.since_wall_ms).or(run.started_wall_ms).unwrap_or(0),
            suspended_for: run.suspended_for,
            // The run time is listed only when others need it, or the record would change all the time.
            ran: if suspension.is_some() || self.is_in_race(task) { ran } else { TimeSpan::ZERO },
            priority: entry.spec().priority,
            job: traits_of(&self.env, entry).job,
            cores_milli: Reservation::of(entry.spec()).cores_milli,
            lends: self.lends_from(task).is_some_and(|from| self.env.now() >= from),
            wants_copy: self.wants_copy(task),
        })
    }

    /// When time alone may change the note about an attempt, or make the attempt give way.
    fn next_review_of(&self, task: TaskId) -> Option<MonoTime> {
        let now = self.env.now();
        if self.holder.suspended.contains_key(&task) || self.is_in_race(task) {
            return Some(now + REVIEW_EVERY);
        }

        let run = self.holder.runs.get(task)?;
        let becomes_long = run.command_started? + run.suspended_for + LONG_AFTER;
        [Some(becomes_long), self.lends_from(task)].into_iter().flatten().filter(|time| *time > now).min()
    }

    /// Reports the suspensions that do not fit into the list as transfers, whose time does not count toward the timeout
    /// either (rule 31c). Called with each beat.
    pub(crate) fn send_unlisted_suspensions(&mut self, to: DeviceId) {
        if self.holder.suspended.is_empty() || self.holder.long_commands.listed.len() < LISTED_MAX {
            return;
        }

        for (task, run) in self.holder.runs.iter() {
            let may_coordinate = run.by == to || self.store.is_stored_by(task, to);
            if let Some(cause) = self.holder.suspension_cause(task)
                && may_coordinate
                && !self.holder.long_commands.listed.contains_key(&task)
            {
                // A report of a transfer that has a start time would mean that the command has ended, and is delivering
                // its results. So the start time is left out.
                let text = format!("suspended ({cause})");
                let live = ProgressUpdate { task, epoch: run.epoch, started_wall_ms: None, percent: None, text };
                self.agenda.send(to, PeerMessage::Live(live));
            }
        }
    }
}
