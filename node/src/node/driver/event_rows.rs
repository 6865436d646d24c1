//! Turns the scheduler's events into event rows for listeners, with task type, trace, device and a text for users.

use super::report;
use super::run::Driver;
use crate::base::clock;
use crate::observe::events::{EventKind, EventRow};
use crate::observe::trace::Trace;
use rc_scheduler::{Close, Epoch, Event, Fact, Status, TaskId};

/// Possible causes of a duplicate identity.
pub(super) const TWINS: &str = "two devices use its data directory, or an older copy of it was restored";

impl Driver {
    /// Sends the event to the listeners, if there are any.
    pub(super) fn publish_event(&self, event: &Event) {
        self.log.offer(self.fed_at.mono, || self.row(event, self.fed_at.wall_ms));
    }

    /// `None` if another event reports the same.
    fn row(&self, event: &Event, at: u64) -> Option<EventRow> {
        let view = self.core.view();
        let new = |kind| EventRow::new(kind, at);
        Some(match event {
            Event::Submitted { task } => {
                let by = view.record(*task).and_then(|record| record.resolve().submitted.map(|submitted| submitted.by));
                EventRow { device: by, ..self.task_row(EventKind::Submit, *task, at) }
            }
            Event::Leased { task, epoch, .. } => self.attempt_row(EventKind::Schedule, *task, *epoch, at),
            Event::Speculated { task, epoch, .. } => EventRow {
                text: "started a copy because the attempt is taking long".to_owned(),
                ..self.attempt_row(EventKind::Speculated, *task, *epoch, at)
            },
            Event::Started { task, epoch } => self.attempt_row(EventKind::Start, *task, *epoch, at),
            Event::Progress { task, epoch, percent, text } => EventRow {
                progress: *percent,
                text: text.clone(),
                ..self.attempt_row(EventKind::Progress, *task, *epoch, at)
            },
            Event::Closed { task, epoch } => self.closed_row(*task, *epoch, at)?,
            Event::Settled { task } => self.ended_row(*task, at),
            Event::PeerHeard { device, incarnation } => {
                EventRow { device: Some(*device), text: format!("incarnation {incarnation}"), ..new(EventKind::PeerUp) }
            }
            Event::PeerLost { device, proven } => {
                let text = if *proven { "its process has ended" } else { "it does not respond" };
                EventRow { device: Some(*device), text: text.to_owned(), ..new(EventKind::PeerLost) }
            }
            Event::HeardThrough { .. } => return None,
            Event::Woke { incarnation } => {
                EventRow { device: Some(view.me()), text: format!("incarnation {incarnation}"), ..new(EventKind::Woke) }
            }
            Event::Alert { task, class, message, .. } => {
                EventRow { error: Some((*class, message.clone())), ..self.task_row(EventKind::Alert, *task, at) }
            }
            Event::Alarm { task, what } => {
                EventRow { text: (*what).to_owned(), ..self.task_row(EventKind::Alert, *task, at) }
            }
            Event::AddDevice { waiting, wait } => {
                let wait = wait.as_ms() / 1_000;
                let text =
                    format!("{waiting} tasks are waiting, one of them for {wait} s, and every suitable device is busy");
                EventRow { device: Some(view.me()), text, ..new(EventKind::AddDevice) }
            }
            Event::Twins { device } => {
                EventRow { device: Some(*device), text: TWINS.to_owned(), ..new(EventKind::Twins) }
            }
            Event::Overloaded { is } => {
                let text = if *is { "its processor is overloaded: accepting no work" } else { "accepting work again" };
                EventRow { device: Some(view.me()), text: text.to_owned(), ..new(EventKind::Overloaded) }
            }
        })
    }

    fn task_row(&self, kind: EventKind, task: TaskId, at: u64) -> EventRow {
        let spec = self.core.view().spec(task);
        EventRow {
            task: Some(task),
            task_type: spec.map(|spec| spec.task_type.clone()),
            trace: Some(Trace::of(task, spec).id),
            ..EventRow::new(kind, at)
        }
    }

    pub(super) fn attempt_row(&self, kind: EventKind, task: TaskId, epoch: Epoch, at: u64) -> EventRow {
        let leases = self.core.view().record(task).into_iter().flat_map(|record| record.facts());
        let lease = leases.into_iter().find_map(|fact| match fact {
            Fact::Leased(lease) if lease.epoch == epoch => Some(lease),
            _ => None,
        });
        EventRow {
            device: lease.map(|lease| lease.to),
            attempt: lease.map(|lease| lease.attempt),
            epoch: Some(epoch),
            ..self.task_row(kind, task, at)
        }
    }

    /// The end of a lease. A successful one is reported with the end of the task instead.
    fn closed_row(&self, task: TaskId, epoch: Epoch, at: u64) -> Option<EventRow> {
        let record = self.core.view().record(task)?;
        let close = record.facts().find_map(|fact| match fact {
            Fact::Closed(closed) if closed.epoch == epoch => Some(&closed.close),
            _ => None,
        })?;
        let row = self.attempt_row(EventKind::Attempt, task, epoch, at);
        match close {
            Close::Finished(outcome) if outcome.waits_for_data() => {
                Some(EventRow { text: report::NO_DATA.to_owned(), ..row })
            }
            Close::Finished(outcome) => {
                let error = Some(outcome.error.clone()?);
                Some(EventRow { error, run_ms: Some(outcome.run.as_ms()), ..row })
            }
            Close::Released(why) => Some(EventRow { text: report::released(*why).to_owned(), ..row }),
        }
    }

    fn ended_row(&self, task: TaskId, at: u64) -> EventRow {
        let Some(report) = report::kept(self.core.view(), task, clock::now()) else {
            return self.task_row(EventKind::Complete, task, at);
        };
        let good = report.status == Status::Completed;
        EventRow {
            status: Some(report.status),
            device: report.device,
            attempt: report.attempt().map(|attempt| attempt.attempt),
            epoch: report.decided,
            run_ms: report.outcome.as_ref().map(|outcome| outcome.run.as_ms()),
            error: report.error,
            ..self.task_row(if good { EventKind::Complete } else { EventKind::Error }, task, at)
        }
    }
}
