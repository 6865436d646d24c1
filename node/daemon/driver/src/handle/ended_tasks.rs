//! Lists the ended tasks that this device reports, from memory and disk, a limited number at a time.

use crate::disk::DiskWriter;
use crate::handle::answer::{ReplySender, answer};
use crate::report;
use rc_node_model::catalog::is_system_task;
use rc_node_model::stats::row::{EndedPart, EndedRow};
use rc_scheduler::{EndedAsk, FactRecord, SchedulerView, TimeSpan};

fn stored_row(record: &FactRecord) -> Option<EndedRow> {
    EndedRow::of(record, report::spec_of(record)?.task_type)
}

/// Tasks that only store something are not counted: no user submitted them.
fn is_counted(row: &EndedRow) -> bool {
    !is_system_task(&row.task_type)
}

/// Answers with the next ended tasks, or not at all if the disk is too busy. `ran` is the running time of this device.
pub(crate) fn ended_part(
    view: SchedulerView<'_>,
    disk: &DiskWriter,
    ran: TimeSpan,
    ask: &EndedAsk,
    reply: ReplySender<EndedPart>,
) {
    let (tasks, next) = view.ended(ask);
    let mut rows = Vec::with_capacity(tasks.len());
    let mut on_disk = Vec::new();
    for task in tasks {
        match view.record(task) {
            Some(record) => {
                let task_type = view.spec(task).map(|spec| spec.task_type.clone());
                rows.extend(EndedRow::of(record, task_type.unwrap_or_default()).filter(is_counted));
            }
            None => on_disk.push(task),
        }
    }

    if on_disk.is_empty() {
        return answer(reply, Ok(EndedPart { rows, next, ran }));
    }

    let is_queued = disk.read(&on_disk, move |records| {
        for stored in records {
            rows.extend(stored_row(&FactRecord::from_facts(stored.facts)).filter(is_counted));
        }
        answer(reply, Ok(EndedPart { rows, next, ran }));
    });
    if !is_queued {
        tracing::debug!("the disk is too busy to list ended tasks");
    }
}
