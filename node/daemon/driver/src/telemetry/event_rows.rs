//! Turns the scheduler's events into event rows for listeners, with task type, trace, device and a text for users.

use crate::report;
use rc_node_base::clock;
use rc_node_model::event::{EventKind, EventRow};
use rc_node_model::reasons::AttemptEnd;
use rc_node_model::task::trace::TaskTrace;
use rc_scheduler::{Epoch, Fact, LeaseEnd, SchedulerEvent, SchedulerView, Status, TaskId};

/// Possible causes of a duplicate identity.
pub(crate) const TWINS: &str = "two devices use its data directory, or an older copy of it was restored";

/// The row for an event at the wall time `at`; `None` if another event reports the same.
pub(crate) fn event_row(view: SchedulerView<'_>, event: &SchedulerEvent, at: u64) -> Option<EventRow> {
    let plain_row = |kind| EventRow::new(kind, at);
    Some(match event {
        SchedulerEvent::Submitted { task } => {
            let by = view.record(*task).and_then(|record| record.resolve().submitted.map(|submitted| submitted.by));
            EventRow { device: by, ..task_row(view, EventKind::Submit, *task, at) }
        }
        SchedulerEvent::Leased { task, epoch, .. } => attempt_row(view, EventKind::Schedule, *task, *epoch, at),
        SchedulerEvent::Speculated { task, epoch, .. } => EventRow {
            text: "started a copy because the attempt is taking long".to_owned(),
            ..attempt_row(view, EventKind::Speculated, *task, *epoch, at)
        },
        SchedulerEvent::Started { task, epoch } => attempt_row(view, EventKind::Start, *task, *epoch, at),
        SchedulerEvent::Progress { task, epoch, percent, text } => EventRow {
            progress: *percent,
            text: text.clone(),
            ..attempt_row(view, EventKind::Progress, *task, *epoch, at)
        },
        SchedulerEvent::Closed { task, epoch } => closed_row(view, *task, *epoch, at)?,
        SchedulerEvent::Settled { task } => ended_row(view, *task, at),
        SchedulerEvent::PeerHeard { device, incarnation } => EventRow {
            device: Some(*device),
            text: format!("incarnation {incarnation}"),
            ..plain_row(EventKind::PeerUp)
        },
        SchedulerEvent::PeerLost { device, proven } => {
            let text = if *proven { "its process has ended" } else { "it does not respond" };
            EventRow { device: Some(*device), text: text.to_owned(), ..plain_row(EventKind::PeerLost) }
        }
        SchedulerEvent::HeardThrough { .. } => return None,
        SchedulerEvent::Woke { incarnation } => EventRow {
            device: Some(view.me()),
            text: format!("incarnation {incarnation}"),
            ..plain_row(EventKind::Woke)
        },
        SchedulerEvent::Alert { task, class, message, .. } => {
            EventRow { error: Some((*class, message.clone())), ..task_row(view, EventKind::Alert, *task, at) }
        }
        SchedulerEvent::Alarm { task, what } => {
            EventRow { text: (*what).to_owned(), ..task_row(view, EventKind::Alert, *task, at) }
        }
        SchedulerEvent::AddDevice { waiting, wait } => {
            let wait = wait.as_ms() / 1_000;
            let text =
                format!("{waiting} tasks are waiting, one of them for {wait} s, and every suitable device is busy");
            EventRow { device: Some(view.me()), text, ..plain_row(EventKind::AddDevice) }
        }
        SchedulerEvent::Twins { device } => {
            EventRow { device: Some(*device), text: TWINS.to_owned(), ..plain_row(EventKind::Twins) }
        }
        SchedulerEvent::Overloaded { is } => {
            let text = if *is { "its processor is overloaded: accepting no work" } else { "accepting work again" };
            EventRow { device: Some(view.me()), text: text.to_owned(), ..plain_row(EventKind::Overloaded) }
        }
    })
}

fn task_row(view: SchedulerView<'_>, kind: EventKind, task: TaskId, at: u64) -> EventRow {
    let spec = view.spec(task);
    EventRow {
        task: Some(task),
        task_type: spec.map(|spec| spec.task_type.clone()),
        trace: Some(TaskTrace::of(task, spec).id),
        ..EventRow::new(kind, at)
    }
}

pub(crate) fn attempt_row(view: SchedulerView<'_>, kind: EventKind, task: TaskId, epoch: Epoch, at: u64) -> EventRow {
    let mut facts = view.record(task).into_iter().flat_map(|record| record.facts());
    let lease = facts.find_map(|fact| match fact {
        Fact::Leased(lease) if lease.epoch == epoch => Some(lease),
        _ => None,
    });

    EventRow {
        device: lease.map(|lease| lease.to),
        attempt: lease.map(|lease| lease.attempt),
        epoch: Some(epoch),
        ..task_row(view, kind, task, at)
    }
}

/// The row for the end of a lease. A successful attempt is reported with the end of the task instead.
fn closed_row(view: SchedulerView<'_>, task: TaskId, epoch: Epoch, at: u64) -> Option<EventRow> {
    let record = view.record(task)?;
    let close = record.facts().find_map(|fact| match fact {
        Fact::Closed(closed) if closed.epoch == epoch => Some(&closed.close),
        _ => None,
    })?;
    let row = attempt_row(view, EventKind::Attempt, task, epoch, at);

    match close {
        LeaseEnd::Finished(outcome) if outcome.waits_for_data() => {
            Some(EventRow { text: AttemptEnd::NoData.outcome().to_owned(), ..row })
        }
        LeaseEnd::Finished(outcome) => {
            let error = Some(outcome.error.clone()?);
            Some(EventRow { error, run_ms: Some(outcome.run.as_ms()), ..row })
        }
        LeaseEnd::Released(why) => Some(EventRow { text: AttemptEnd::from(*why).outcome().to_owned(), ..row }),
    }
}

fn ended_row(view: SchedulerView<'_>, task: TaskId, at: u64) -> EventRow {
    let Some(report) = report::kept(view, task, clock::now()) else {
        return task_row(view, EventKind::Complete, task, at);
    };

    let kind = if report.status == Status::Completed { EventKind::Complete } else { EventKind::Error };
    EventRow {
        status: Some(report.status),
        device: report.device,
        attempt: report.attempt().map(|attempt| attempt.attempt),
        epoch: report.decided,
        run_ms: report.outcome.as_ref().map(|outcome| outcome.run.as_ms()),
        error: report.error,
        ..task_row(view, kind, task, at)
    }
}
