//! One trouble: its description, whether it lasts, and which targets know that.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The kind of the troubles of tasks, batches and runs.
pub(crate) const TASK_FAILED: &str = "task_failed";
/// The event that tells the end of any trouble.
pub(crate) const RESOLVED: &str = "resolved";

const NAME_BYTES_MAX: usize = 100;
const TITLE_BYTES_MAX: usize = 200;
const CAUSE_BYTES_MAX: usize = 400;
/// Most kinds of failure that are told while one trouble lasts, and most that differ only in the program's last line.
const KINDS_MAX: usize = 12;
const LAST_LINES_MAX: usize = 3;
/// A word with a digit that is longer than an exit code is a time, a size or an id.
const EXIT_CODE_CHARS: usize = 3;

/// The description of a trouble. Its strings may come from users and from their programs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TroubleReport {
    pub(crate) kind: String,
    pub(crate) title: String,
    pub(crate) cause: String,
    pub(crate) job: Option<String>,
    pub(crate) device: Option<String>,
    pub(crate) hint: Option<String>,
    pub(crate) output: String,
    /// Further fields of the JSON message.
    pub(crate) fields: Map<String, Value>,
    /// The device that raised it saw no other one, and may have been the one that was away. Such a trouble is not told
    /// after its end.
    pub(crate) is_doubtful: bool,
    /// The [kinds of failure](Self::failure_kind) that were told earlier while this trouble lasted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) earlier: Vec<[String; 2]>,
}

impl TroubleReport {
    /// A report whose `kind` is the `event` of the JSON message. Long strings are cut.
    pub fn new(kind: &str, title: &str, cause: &str) -> Self {
        let title = clipped(title, TITLE_BYTES_MAX);
        let cause = clipped(cause, CAUSE_BYTES_MAX);
        Self { kind: kind.to_owned(), title, cause, ..Self::default() }
    }

    /// Names the job.
    #[must_use]
    pub fn job(self, name: &str) -> Self {
        Self { job: Some(short_name(name)), ..self }
    }

    /// Names the device.
    #[must_use]
    pub fn device(self, name: &str) -> Self {
        Self { device: Some(short_name(name)), ..self }
    }

    /// Names the command that shows more.
    #[must_use]
    pub fn hint(self, command: &str) -> Self {
        Self { hint: Some(clipped(command, TITLE_BYTES_MAX)), ..self }
    }

    /// Adds the last lines of a program.
    #[must_use]
    pub fn output(self, tail: &crate::OutputTail) -> Self {
        Self { output: tail.lines(), ..self }
    }

    /// The error and the program's last line, without the numbers that differ from run to run.
    fn failure_kind(&self) -> [String; 2] {
        let steady = |text: &str, number_chars: usize| {
            let is_steady = |word: &&str| word.len() <= number_chars || !word.contains(|c: char| c.is_ascii_digit());
            short_name(&Vec::from_iter(text.split_whitespace().filter(is_steady)).join(" "))
        };
        let error = self.fields.get("error").and_then(|error| error["message"].as_str()).unwrap_or(&self.kind);
        [steady(error, EXIT_CODE_CHARS), steady(self.output.lines().last().unwrap_or_default(), 0)]
    }

    /// Adds a field to the JSON message.
    #[must_use]
    pub fn field(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.fields.insert(name.to_owned(), value.into());
        self
    }
}

/// A name that leaves room for the rest of a title.
pub(crate) fn short_name(name: &str) -> String {
    clipped(name, NAME_BYTES_MAX)
}

/// The beginning of a string, with at most this many bytes.
pub(crate) fn clipped(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    format!("{}…", &text[..text.floor_char_boundary(bytes_max - '…'.len_utf8())])
}

/// The state of a trouble, as devices exchange it. Times are milliseconds since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Trouble {
    /// The number of its beginnings and ends: odd while it lasts. Devices that see the same event count alike.
    pub(crate) phase: u32,
    /// The time of the latest observation. An older one changes nothing.
    pub(crate) seen_ms: u64,
    /// The task or batch of that observation, if it is about a job.
    pub(crate) run: String,
    pub(crate) began_ms: u64,
    pub(crate) report: TroubleReport,
    /// The title of the message about its end.
    pub(crate) end_title: String,
    /// The last phase that each target was told.
    pub(crate) told: BTreeMap<String, u32>,
}

impl Trouble {
    pub(crate) const fn is_open(&self) -> bool {
        self.phase % 2 == 1
    }

    pub(crate) fn is_of_job(&self) -> bool {
        self.report.kind == TASK_FAILED
    }

    /// Begins it, unless it lasts already.
    pub(crate) fn begin(&mut self, seen_ms: u64, report: TroubleReport) {
        self.seen_ms = seen_ms;
        if !self.is_open() {
            self.phase = self.phase.saturating_add(1);
            self.began_ms = seen_ms;
            self.report = report;
            self.end_title.clear();
        }
    }

    /// Begins a lasting trouble anew, without a message about its end, if the report has a new kind of failure.
    pub(crate) fn renew(&mut self, seen_ms: u64, report: TroubleReport) {
        let mut earlier = self.report.earlier.clone();
        earlier.push(self.report.failure_kind());
        let [error, line] = report.failure_kind();
        let lines: Vec<_> = earlier.iter().filter(|told| told[0] == error).map(|told| &told[1]).collect();
        // The output may be missing only because its device is away.
        let is_new = lines.is_empty() || (!line.is_empty() && !lines.contains(&&line) && lines.len() < LAST_LINES_MAX);

        if self.is_open() && is_new && earlier.len() < KINDS_MAX {
            self.phase = self.phase.saturating_add(1);
            self.begin(seen_ms.max(self.seen_ms), TroubleReport { earlier, ..report });
        }
    }

    /// Ends it, if it lasts.
    pub(crate) fn end(&mut self, now_ms: u64, title: &str) {
        if self.is_open() {
            (self.phase, self.seen_ms) = (self.phase.saturating_add(1), now_ms.max(self.seen_ms.saturating_add(1)));
            self.end_title = clipped(title, TITLE_BYTES_MAX);
        }
    }

    pub(crate) fn mark_told(&mut self, target: &str, phase: u32) {
        let told = self.told.entry(target.to_owned()).or_default();
        *told = phase.max(*told);
    }

    /// The phase to tell a target next. Of several times that it began meanwhile, the target learns the last.
    pub(crate) fn unsent_phase(&self, target: &str) -> Option<u32> {
        let told = self.told.get(target).copied().unwrap_or(0);
        match self.phase.saturating_sub(told) {
            0 => None,
            1 => Some(self.phase),
            _ if self.is_open() => Some(self.phase),
            _ if self.report.is_doubtful => (told % 2 == 1).then_some(self.phase),
            _ => Some(self.phase - 1),
        }
    }

    /// Takes in the copy of another device. The later observation decides whether it lasts.
    pub(crate) fn merge(&mut self, mut other: Self) {
        let order = |trouble: &Self| (trouble.seen_ms, !trouble.is_open(), trouble.phase);
        if order(&other) > order(self) {
            std::mem::swap(self, &mut other);
        }

        let is_open = self.is_open();
        let episode = other.phase.div_ceil(2);
        let quality = |trouble: &Self| {
            let report = &trouble.report;
            (trouble.phase.div_ceil(2), !report.is_doubtful, !report.output.is_empty(), Reverse(trouble.began_ms))
        };
        let is_other_better = quality(&other) > quality(self);
        self.phase = self.phase.max(other.phase);
        if self.is_open() != is_open {
            // The device that made the later observation had missed earlier ones.
            self.phase = self.phase.saturating_add(1);
        }

        if is_other_better && self.phase.div_ceil(2) == episode {
            self.began_ms = other.began_ms;
            self.report = other.report;
        }

        other.told.iter().for_each(|(target, phase)| self.mark_told(target, *phase));
    }
}
