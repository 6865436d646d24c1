//! Table columns of batches, flows and their tasks.

use super::{Card, Cell, Paint, Row, Style, error_line};
use crate::api::model::{BatchDone, BatchTaskView, BatchView, FlowTaskView};
use crate::base::units::show_duration;
use crate::model::reasons::optional_words;
use crate::observe::states::BatchCount;
use rc_scheduler::Reason;
use serde::Serialize;
use std::time::Duration;

type Head = (&'static [&'static str], &'static [&'static str]);

/// The number of tasks in each state.
fn by_status(batch: &BatchView) -> String {
    let word = |status: &str| {
        if BatchCount::from_word(status) == Some(BatchCount::Forgotten) { "no longer recorded" } else { status }
            .to_owned()
    };
    let counts = batch.by_status.iter().map(|(status, count)| format!("{count} {}", word(status)));
    counts.collect::<Vec<_>>().join(", ")
}

fn eta(batch: &BatchView) -> Option<String> {
    batch.eta_seconds.map(|seconds| show_duration(Duration::from_secs_f64(seconds.clamp(0.0, 1e9))))
}

fn percent(batch: &BatchView) -> String {
    format!("{:.0} %", (batch.progress * 100.0).floor())
}

fn failed(batch: &BatchView) -> Cell {
    let paint = if batch.failed > 0 { Paint::Bad } else { Paint::Plain };
    Cell { text: batch.failed.to_string(), paint }
}

impl Row for BatchView {
    const HEAD: Head =
        (&["ID", "NAME", "KIND", "TASKS", "COMPLETED", "FAILED", "TIME LEFT", "AGE"], &["STATUS", "DESCRIPTION"]);
    fn id(&self) -> String {
        self.batch_id.clone()
    }
    fn cells(&self, style: &Style) -> Vec<Cell> {
        vec![
            Cell::new(&self.batch_id),
            Cell::some(self.name.as_ref()),
            Cell::new(&self.kind),
            Cell::new(self.total.to_string()),
            Cell::new(percent(self)),
            failed(self),
            Cell::some(eta(self)),
            style.age(self.submitted_at.as_ref()),
            Cell::new(by_status(self)),
            Cell::some(self.description.as_ref()),
        ]
    }
}

impl Card for BatchView {
    fn id(&self) -> String {
        self.batch_id.clone()
    }
    fn lines(&self, _: bool, style: &Style) -> Vec<(&'static str, Cell)> {
        let mut lines = vec![
            (if self.kind == "flow" { "flow" } else { "batch" }, Cell::new(&self.batch_id)),
            ("name", Cell::some(self.name.as_ref())),
            ("description", Cell::some(self.description.as_ref())),
            ("completed", Cell::new(format!("{} of {} ({})", self.completed, self.total, percent(self)))),
            ("failed", failed(self)),
            ("cancelled", Cell::some(Some(self.cancelled).filter(|count| *count > 0))),
            ("status", Cell::new(by_status(self))),
            ("time left", Cell::some(eta(self))),
            ("submitted", Cell::some(self.submitted_at.as_ref())),
            ("age", style.age(self.submitted_at.as_ref())),
        ];
        if !self.silent.is_empty() {
            lines.push(("offline", Cell { text: self.silent.join(", "), paint: Paint::Bad }));
        }
        lines
    }
}

impl Row for BatchTaskView {
    const HEAD: Head = (&["NUMBER", "ID", "STATUS", "DEVICE", "NAME", "NOTE"], &[]);
    // Commands made from a list often differ only at the end.
    const TOLD_BY_TEXT: bool = true;
    fn id(&self) -> String {
        self.task_id.clone()
    }
    fn cells(&self, _: &Style) -> Vec<Cell> {
        let note = self.error.as_ref().map(error_line);
        vec![
            Cell::new((self.index + 1).to_string()),
            Cell::new(&self.task_id),
            Cell::state(&self.status),
            Cell::some(self.device.as_ref()),
            Cell::some(self.name.as_ref().or(self.input.as_ref())),
            Cell::some(note),
        ]
    }
}

impl Row for FlowTaskView {
    const HEAD: Head = (&["NAME", "STATUS", "TYPE", "DEVICE", "AFTER", "NOTE"], &["ID", "STARTED", "FINISHED"]);
    fn id(&self) -> String {
        self.task_id.clone().unwrap_or_default()
    }
    fn cells(&self, _: &Style) -> Vec<Cell> {
        const AFTER_SHOWN: usize = 4;
        let error = self.error.as_ref().map(error_line);
        // The column AFTER already shows what the task waits for.
        let detail = optional_words(self.cause.as_ref(), self.detail.as_ref())
            .filter(|_| self.reason() != Some(Reason::WaitingDependency))
            .map(str::to_owned);
        let mut after: Vec<_> = self.after.iter().take(AFTER_SHOWN).cloned().collect();
        if self.after.len() > AFTER_SHOWN {
            after.push(format!("{} more", self.after.len() - AFTER_SHOWN));
        }
        vec![
            Cell::some(self.name.as_ref()),
            Cell::state(&self.status),
            Cell::some(self.task_type.as_ref()),
            Cell::some(self.device.as_ref()),
            Cell::new(after.join(", ")),
            Cell::some(error.or(detail)),
            Cell::some(self.task_id.as_ref()),
            Cell::some(self.started_at.as_ref()),
            Cell::some(self.finished_at.as_ref()),
        ]
    }
}

/// The outcome of a request for all tasks of a batch, with a word for what was done to them.
#[derive(Serialize)]
#[serde(transparent)]
pub(in crate::cli) struct Done<'a> {
    pub(in crate::cli) done: &'a BatchDone,
    #[serde(skip)]
    pub(in crate::cli) word: &'static str,
}

impl Card for Done<'_> {
    fn id(&self) -> String {
        self.done.batch_id.clone()
    }
    fn lines(&self, _: bool, _: &Style) -> Vec<(&'static str, Cell)> {
        let BatchDone { batch_id, name, tasks, refused, why } = self.done;
        let plural = if *tasks == 1 { "" } else { "s" };
        let mut lines = vec![
            ("batch", Cell::new(batch_id)),
            ("name", Cell::some(name.as_ref())),
            (self.word, Cell::new(format!("{tasks} task{plural}"))),
        ];
        if *refused > 0 {
            lines.push(("refused", Cell { text: refused.to_string(), paint: Paint::Bad }));
            lines.push(("why", Cell::some(why.as_ref())));
        }
        lines
    }
}

/// A bar that shows which part of a total is done, and which part of that failed.
pub(in crate::cli) fn blocks(good: usize, bad: usize, total: usize) -> String {
    const WIDTH: usize = 24;
    let part = |count: usize| (count * WIDTH).checked_div(total).unwrap_or(0).min(WIDTH);
    let (ended, good) = (part(good + bad), part(good));
    format!("[{}{}{}]", "#".repeat(good), "!".repeat(ended - good), ".".repeat(WIDTH - ended))
}

/// Progress bar, number of completed tasks, and estimated time left.
pub(in crate::cli) fn bar(batch: &BatchView) -> String {
    let bar = blocks(batch.completed, batch.failed + batch.cancelled, batch.total);
    let some = |count: usize, word: &str| if count > 0 { format!(", {count} {word}") } else { String::new() };
    let bad = some(batch.failed, "failed") + &some(batch.cancelled, "cancelled");
    let eta = eta(batch).map_or_else(String::new, |eta| format!(", {eta} left"));
    format!("{bar} {} of {} ({}){bad}{eta}", batch.completed, batch.total, percent(batch))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::model::BatchHead;
    use rc_scheduler::{BatchFound, BatchId, Status};

    #[test]
    fn a_bar_has_its_width_whatever_is_done() {
        for (completed, failed, open) in [(0, 0, 3), (1, 0, 2), (1, 2, 0), (9_999, 1, 0), (0, 0, 1)] {
            let of = |count, status| std::iter::repeat_n(Some(status), count);
            let statuses = of(completed, Status::Completed).chain(of(failed, Status::Failed));
            let statuses = statuses.chain(of(open, Status::Pending)).collect();
            let found = BatchFound { batch: BatchId([1; 16]), statuses, rounds: vec![], tasks: vec![] };
            let text = bar(&BatchView::new(&found, vec![], &BatchHead::default(), 1_000, 61_000));
            assert_eq!(text.find(']'), Some(25), "{text}");
            assert_eq!(text.contains("failed"), failed > 0, "{text}");
            assert_eq!(text.contains("left"), open > 0 && completed + failed > 0, "{text}");
        }
    }
}
