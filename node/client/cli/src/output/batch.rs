//! Table columns of batches, flows and their tasks.

use super::{ColourRole, DetailCard, OutputStyle, StyledCell, TableFit, TableRow, error_line};
use rc_node_base::units::show_duration;
use rc_node_model::api::{BatchDone, BatchTaskView, BatchView, FlowTaskView};
use rc_node_model::reasons::optional_words;
use rc_node_model::states::BatchCount;
use rc_scheduler::{Reason, Status};
use serde::Serialize;
use std::time::Duration;

type BatchTableHead = (&'static [&'static str], &'static [&'static str]);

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

fn failed(batch: &BatchView) -> StyledCell {
    let paint = if batch.failed > 0 { ColourRole::Bad } else { ColourRole::Plain };
    StyledCell { text: batch.failed.to_string(), paint }
}

impl TableRow for BatchView {
    const HEAD: BatchTableHead =
        (&["ID", "NAME", "KIND", "TASKS", "COMPLETED", "FAILED", "TIME LEFT", "AGE"], &["STATUS", "DESCRIPTION"]);
    const FIT: TableFit = TableFit { spare: &["KIND", "AGE", "TIME LEFT"], clipped: &["NAME"] };
    fn id(&self) -> String {
        self.batch_id.clone()
    }
    fn cells(&self, style: &OutputStyle) -> Vec<StyledCell> {
        vec![
            StyledCell::new(&self.batch_id),
            StyledCell::some(
                self.name.as_ref().or(self.description.as_ref().filter(|_| self.job_kind().counts_files())),
            ),
            StyledCell::new(&self.kind),
            StyledCell::new(self.total.to_string()),
            StyledCell::new(percent(self)),
            failed(self),
            StyledCell::some(eta(self)),
            style.age(self.submitted_at.as_ref()),
            StyledCell::new(by_status(self)),
            StyledCell::some(self.description.as_ref()),
        ]
    }
}

impl DetailCard for BatchView {
    fn id(&self) -> String {
        self.batch_id.clone()
    }
    fn lines(&self, _: bool, style: &OutputStyle) -> Vec<(&'static str, StyledCell)> {
        let mut lines = vec![
            (self.job_kind().word(), StyledCell::new(&self.batch_id)),
            ("name", StyledCell::some(self.name.as_ref())),
            ("description", StyledCell::some(self.description.as_ref())),
            ("completed", StyledCell::new(format!("{} of {} ({})", self.completed, self.total, percent(self)))),
            ("failed", failed(self)),
            ("cancelled", StyledCell::some(Some(self.cancelled).filter(|count| *count > 0))),
            ("status", StyledCell::new(by_status(self))),
            ("time left", StyledCell::some(eta(self))),
            ("submitted", StyledCell::some(self.submitted_at.as_ref())),
            ("age", style.age(self.submitted_at.as_ref())),
        ];

        if !self.silent.is_empty() {
            lines.push(("offline", StyledCell { text: self.silent.join(", "), paint: ColourRole::Bad }));
        }
        lines
    }
}

impl TableRow for BatchTaskView {
    const HEAD: BatchTableHead = (&["NUMBER", "ID", "STATUS", "DEVICE", "NAME", "NOTE"], &[]);
    // Commands made from a list often differ only at the end, so names stay whole.
    const FIT: TableFit = TableFit { spare: &["NUMBER", "DEVICE"], clipped: &[] };
    fn id(&self) -> String {
        self.task_id.clone()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        let note = self.error.as_ref().map(error_line);
        vec![
            StyledCell::new((self.index + 1).to_string()),
            StyledCell::new(&self.task_id),
            StyledCell::status(&self.status),
            StyledCell::some(self.device.as_ref()),
            StyledCell::some(self.name.as_ref().or(self.input.as_ref())),
            StyledCell::some(note),
        ]
    }
}

impl TableRow for FlowTaskView {
    const HEAD: BatchTableHead =
        (&["NAME", "STATUS", "TYPE", "DEVICE", "AFTER", "NOTE"], &["ID", "STARTED", "FINISHED"]);
    const FIT: TableFit = TableFit { spare: &["TYPE", "AFTER", "DEVICE"], clipped: &["TYPE", "AFTER"] };
    fn id(&self) -> String {
        self.task_id.clone().unwrap_or_default()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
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
            StyledCell::some(self.name.as_ref()),
            StyledCell::status(&self.status),
            StyledCell::some(self.task_type.as_ref()),
            StyledCell::some(self.device.as_ref()),
            StyledCell::new(after.join(", ")),
            StyledCell::some(error.or(detail)),
            StyledCell::some(self.task_id.as_ref()),
            StyledCell::some(self.started_at.as_ref()),
            StyledCell::some(self.finished_at.as_ref()),
        ]
    }
}

/// The outcome of a request for all tasks of a batch, with a word for what was done to them.
#[derive(Serialize)]
#[serde(transparent)]
pub(crate) struct BatchActionResult<'a> {
    pub(crate) done: &'a BatchDone,
    #[serde(skip)]
    pub(crate) word: &'static str,
}

impl DetailCard for BatchActionResult<'_> {
    fn id(&self) -> String {
        self.done.batch_id.clone()
    }
    fn lines(&self, _: bool, _: &OutputStyle) -> Vec<(&'static str, StyledCell)> {
        let BatchDone { batch_id, name, tasks, refused, why } = self.done;
        let plural = if *tasks == 1 { "" } else { "s" };
        let mut lines = vec![
            ("batch", StyledCell::new(batch_id)),
            ("name", StyledCell::some(name.as_ref())),
            (self.word, StyledCell::new(format!("{tasks} task{plural}"))),
        ];
        if *refused > 0 {
            lines.push(("refused", StyledCell { text: refused.to_string(), paint: ColourRole::Bad }));
            lines.push(("why", StyledCell::some(why.as_ref())));
        }
        lines
    }
}

/// A bar that shows which part of a total is done, and which part of that failed.
pub(crate) fn blocks(good: usize, bad: usize, total: usize) -> String {
    const WIDTH: usize = 24;
    let part = |count: usize| (count * WIDTH).checked_div(total).unwrap_or(0).min(WIDTH);
    let ended = part(good + bad);
    let good = part(good);
    format!("[{}{}{}]", "#".repeat(good), "!".repeat(ended - good), ".".repeat(WIDTH - ended))
}

/// The end of a progress line: the words about suspended commands, or else the time left, or else how many commands run.
pub(crate) fn outlook(job: Option<&BatchView>, suspended: Option<&str>) -> String {
    let left = || Some(format!("{} left", eta(job?)?));
    let running = || Some(format!("{} running", job?.by_status.get(Status::Running.word())?));
    let words = suspended.map(str::to_owned).or_else(left).or_else(running);
    words.map(|words| format!(", {words}")).unwrap_or_default()
}

/// The progress line of a job: a bar, the number of completed tasks, and the [`outlook`].
pub(crate) fn progress_line(batch: &BatchView, suspended: Option<&str>) -> String {
    let bar = blocks(batch.completed, batch.failed + batch.cancelled, batch.total);
    let some = |count: usize, word: &str| if count > 0 { format!(", {count} {word}") } else { String::new() };
    let bad = some(batch.failed, "failed") + &some(batch.cancelled, "cancelled");
    format!("{bar} {} of {} ({}){bad}{}", batch.completed, batch.total, percent(batch), outlook(Some(batch), suspended))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rc_node_model::api::BatchHead;
    use rc_scheduler::{BatchFound, BatchId, Status};

    #[test]
    fn a_bar_has_its_width_whatever_is_done() {
        for (completed, failed, open) in [(0, 0, 3), (1, 0, 2), (1, 2, 0), (9_999, 1, 0), (0, 0, 1)] {
            let of = |count, status| std::iter::repeat_n(Some(status), count);
            let statuses = of(completed, Status::Completed).chain(of(failed, Status::Failed));
            let statuses = statuses.chain(of(open, Status::Pending)).collect();
            let found = BatchFound { batch: BatchId([1; 16]), statuses, rounds: vec![], tasks: vec![] };
            let text = progress_line(&BatchView::new(&found, vec![], &BatchHead::default(), 1_000, 61_000), None);
            assert_eq!(text.find(']'), Some(25), "{text}");
            assert_eq!(text.contains("failed"), failed > 0, "{text}");
            assert_eq!(text.contains("left"), open > 0 && completed + failed > 0, "{text}");
        }
    }
}
