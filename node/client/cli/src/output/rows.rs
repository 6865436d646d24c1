//! Table columns of tasks, devices, results and the node itself.

use super::extra::DisplayedExtra;
use super::short_reason::short_reason;
use super::{ColourRole, DetailCard, OutputStyle, StyledCell, TableFit, TableRow, address, checkpoint, error_line};
use rc_node_base::units::show_duration;
use rc_node_model::api::{
    AcceptedView, AttemptView, CancelledView, ClusterView, DeviceState, HistoryView, PeerView, QueueView, ResultView,
    SECONDS_MAX, TaskDetail, TaskView, UsageView,
};
use rc_node_model::command::local_view::as_typed;
use rc_node_model::reasons::{
    CodedReason, PastSuspension, ReasonKind, Repetition, listed_words, optional_words, words_or,
};
use rc_node_model::states::StateWord;
use rc_scheduler::Priority;
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) type TableHead = (&'static [&'static str], &'static [&'static str]);

/// The most useful detail about a task besides its status.
fn note(cause: Option<&CodedReason>, text: Option<&String>, error: Option<String>) -> String {
    error.or_else(|| optional_words(cause, text).map(str::to_owned)).unwrap_or_default()
}

/// The API's `gb` are units of 2^30 bytes.
fn gib(value: Option<f64>) -> String {
    value.map_or_else(String::new, |value| format!("{value:.1} GiB"))
}

/// The task's progress in percent and in its own words.
fn done(percent: Option<u8>, text: Option<&String>) -> Option<String> {
    match (percent, text) {
        (Some(percent), Some(text)) => Some(format!("{percent} % {text}")),
        (Some(percent), None) => Some(format!("{percent} %")),
        (None, text) => text.cloned(),
    }
}

/// The CPU time and the peak memory in words.
pub(crate) fn uses(usage: &UsageView) -> String {
    let cpu = usage.cpu_seconds.map(|seconds| format!("{seconds:.2} s CPU time"));
    let memory = usage.max_memory_mb.map(|mb| format!("{mb:.1} MB peak memory"));
    cpu.into_iter().chain(memory).collect::<Vec<_>>().join(", ")
}

/// The tasks that a task waits for; a long list is shortened.
fn after(tasks: &[String]) -> String {
    const SHOWN: usize = 3;
    let more = tasks.len().saturating_sub(SHOWN);
    let shown = tasks.iter().take(SHOWN).map(String::as_str).collect::<Vec<_>>().join(", ");
    if more > 0 { format!("{shown} and {more} more") } else { shown }
}

fn percent(value: Option<f64>) -> String {
    value.map_or_else(String::new, |value| format!("{value:.0} %"))
}

impl TableRow for TaskView {
    const HEAD: TableHead = (
        &["ID", "TYPE", "STATUS", "DEVICE", "AGE", "NAME", "NOTE"],
        &["PRIORITY", "SUBMITTER", "ATTEMPT", "DONE", "DISKS", "SUBMITTED", "TRACE"],
    );
    const FIT: TableFit = TableFit { spare: &["TYPE", "AGE", "DEVICE"], clipped: &["TYPE", "NAME", "NOTE"] };
    fn id(&self) -> String {
        self.task_id.clone()
    }
    fn cells(&self, style: &OutputStyle) -> Vec<StyledCell> {
        let error = self.error.as_ref().map(error_line);
        let files = self.cause.as_ref().and_then(CodedReason::files).map(str::to_owned);
        let cause = self.cause.as_ref().filter(|cause| !matches!(cause.kind(), ReasonKind::ForFiles { .. }));
        let why = note(cause, self.detail.as_ref().or(self.reason.as_ref()), error);
        let saved = self.checkpoint.as_ref().map(|view| checkpoint::note(view, style));
        let note =
            Vec::from_iter([files, Some(why), saved].into_iter().flatten().filter(|it| !it.is_empty())).join("; ");
        vec![
            StyledCell::new(&self.task_id),
            StyledCell::some(self.task_type.as_ref()),
            StyledCell::status(&self.status),
            StyledCell::some(self.device.as_ref()),
            style.age(self.submitted_at.as_ref()),
            // People recognise a command by its words.
            StyledCell::some(self.name.as_ref().or(self.command.as_ref())),
            StyledCell::new(note),
            StyledCell::some(self.priority.as_ref()),
            StyledCell::some(self.submitter.as_ref()),
            StyledCell::some(self.attempt),
            StyledCell::some(done(self.progress, self.progress_text.as_ref())),
            // Known only once the task has ended.
            StyledCell::some(Some(self.disks).filter(|disks| *disks > 0)),
            StyledCell::some(self.submitted_at.as_ref()),
            StyledCell::new(&self.trace_id),
        ]
    }
    fn short_note(&self) -> Option<String> {
        // An error takes the place of the cause, and its end says most.
        if self.error.is_some() { None } else { short_reason(self.cause.as_ref()?) }
    }
}

impl TableRow for PeerView {
    const HEAD: TableHead = (
        &[
            "NAME",
            "STATE",
            "ROLE",
            "CLUSTER ROLE",
            "PLATFORM",
            "ARCH",
            "CORES",
            "SPEED",
            "CPU",
            "RAM",
            "TASKS",
            "BATTERY",
            "ID",
        ],
        &[
            "FREE STORAGE",
            "TAGS",
            "LATENCY TO OTHERS",
            "LAST SEEN",
            "TASK TYPES",
            "BLOCKED BY",
            "CONNECTION",
            "VERSION",
        ],
    );
    const FIT: TableFit = TableFit {
        spare: &["ID", "ROLE", "CPU", "PLATFORM", "SPEED", "ARCH", "RAM", "CLUSTER ROLE", "CORES", "BATTERY"],
        clipped: &[],
    };
    fn id(&self) -> String {
        self.id.clone()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        let name = self.shown_name();
        let name = if self.me { format!("{name} (this)") } else { name.to_owned() };
        // The last report of a device that is offline says nothing about now.
        let is_offline = self.state() == Some(DeviceState::Offline);
        let tasks = self.active_tasks.filter(|_| !is_offline).map(|active| {
            let max = self.max_concurrent_tasks.unwrap_or(0);
            match self.queued_tasks {
                Some(queued) if queued > 0 => format!("{active}/{max} +{queued}"),
                _ => format!("{active}/{max}"),
            }
        });

        let battery = self.battery_level.filter(|_| !is_offline).map(|level| {
            let charging = if self.charging == Some(true) { " charging" } else { "" };
            format!("{level:.0} %{charging}")
        });
        let state = if self.needs_upgrade {
            StyledCell { text: "needs upgrade".to_owned(), paint: ColourRole::Bad }
        } else {
            StyledCell::device_state(&StateWord::from_word(&self.state))
        };

        vec![
            StyledCell::new(name),
            state,
            StyledCell::some(self.role.as_ref()),
            StyledCell::some(self.membership.as_ref()),
            StyledCell::some(self.platform.as_ref()),
            StyledCell::some(self.arch.as_ref()),
            StyledCell::some(self.cpu_cores),
            StyledCell::some(self.speed),
            StyledCell::new(percent(self.cpu_usage.filter(|_| !is_offline))),
            StyledCell::new(gib(self.memory_total_gb)),
            StyledCell::some(tasks),
            StyledCell::some(battery),
            StyledCell { text: self.id.clone(), paint: ColourRole::Dim },
            StyledCell::new(gib(self.storage_available_gb)),
            StyledCell::new(self.tags.join(",")),
            StyledCell::some(self.latency_ms.filter(|_| !is_offline).map(|ms| format!("{ms:.1} ms"))),
            StyledCell::some(self.heard_ms_ago.map(|ms| show_duration(Duration::from_millis(ms)))),
            StyledCell::new(self.task_types.join(",")),
            StyledCell::new(if is_offline { String::new() } else { self.why_blocked() }),
            StyledCell::some(self.address.as_deref().map(address)),
            StyledCell::some(self.version.as_ref()),
        ]
    }
}

impl TableRow for HistoryView {
    const HEAD: TableHead = (&["STEP", "TIME", "DEVICE", "ATTEMPT", "DETAILS"], &["EPOCH", "ID"]);
    const FIT: TableFit = TableFit { spare: &["ATTEMPT", "TIME"], clipped: &[] };
    fn id(&self) -> String {
        self.fact.clone()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        let lost = if self.superseded { " (superseded)" } else { "" };
        let details = match (&self.cause, &self.to) {
            _ if self.fact == "reopened" => "attempts are counted from 1 again".to_owned(),
            (Some(cause), Some(to)) => format!("to {to}: {}", cause.text()),
            (cause, _) => words_or(cause.as_ref(), &self.text).to_owned(),
        };
        vec![
            StyledCell::new(super::words::step(&self.fact)),
            StyledCell::some(self.at.as_ref()),
            StyledCell::some(self.device.as_ref()),
            StyledCell::some(self.attempt),
            StyledCell::new(format!("{details}{lost}")),
            StyledCell::some(self.epoch),
            StyledCell::some(self.device_id.as_ref()),
        ]
    }
}

impl TableRow for AttemptView {
    const HEAD: TableHead =
        (&["ATTEMPT", "DEVICE", "OUTCOME", "STARTED", "FINISHED"], &["EPOCH", "ASSIGNED BY", "LATE"]);
    const FIT: TableFit = TableFit { spare: &["FINISHED", "STARTED"], clipped: &[] };
    fn id(&self) -> String {
        self.epoch.to_string()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        vec![
            StyledCell::new(format!("{}{}", self.attempt, if self.beside.is_some() { " copy" } else { "" })),
            StyledCell::new(&self.device),
            StyledCell {
                text: words_or(self.cause.as_ref(), &self.outcome).to_owned(),
                ..StyledCell::status(&self.outcome)
            },
            StyledCell::some(self.started_at.as_ref()),
            StyledCell::some(self.finished_at.as_ref()),
            StyledCell::new(self.epoch.to_string()),
            StyledCell::new(&self.guardian),
            StyledCell::new(if self.late { "late" } else { "" }),
        ]
    }
}

impl TableRow for CancelledView {
    const HEAD: TableHead = (&["ID", "STATUS"], &[]);
    fn id(&self) -> String {
        self.task_id.clone()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        vec![StyledCell::new(&self.task_id), StyledCell::status(&self.status)]
    }
}

impl TableRow for AcceptedView {
    const HEAD: TableHead = (&["ID", "STATUS", "DISKS", "DEVICE"], &["STORED ON", "TRACE"]);
    fn id(&self) -> String {
        self.task_id.clone()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        vec![
            StyledCell::new(&self.task_id),
            StyledCell::status(&self.status),
            StyledCell::new(self.acks.to_string()),
            StyledCell::some(self.placement.as_ref().map(|place| &place.device)),
            StyledCell::new(self.ack_devices.join(",")),
            StyledCell::new(&self.trace_id),
        ]
    }
}

impl TableRow for ResultView {
    const HEAD: TableHead = (&["ID", "STATUS", "DEVICE", "RESULT"], &["ATTEMPT", "DISKS", "CPU", "MEMORY", "FINISHED"]);
    const FIT: TableFit = TableFit { spare: &["DEVICE"], clipped: &[] };
    fn id(&self) -> String {
        self.task_id.clone()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        let usage = self.resource_usage.as_ref();
        let result = self.result.as_ref().map(|result| result.get().to_owned());
        let error = self.error.as_ref().map(error_line);
        vec![
            StyledCell::new(&self.task_id),
            StyledCell::status(&self.status),
            StyledCell::some(self.device.as_ref()),
            StyledCell::some(error.or(result)),
            StyledCell::some(self.attempt),
            StyledCell::new(self.disks.to_string()),
            StyledCell::some(usage.and_then(|u| u.cpu_seconds).map(|s| format!("{s:.2} s"))),
            StyledCell::some(usage.and_then(|u| u.max_memory_mb).map(|mb| format!("{mb:.1} MB"))),
            StyledCell::some(self.finished_at.as_ref()),
        ]
    }
}

/// `4.1` in words: the node's starts, and how often it woke up since the last one.
fn incarnation(text: &str) -> String {
    text.split_once('.').map_or_else(
        || text.to_owned(),
        |(starts, woke)| format!("{text} (starts: {starts}; wake-ups since the last start: {woke})"),
    )
}

/// A sandbox level in words.
fn sandbox(level: u8) -> String {
    let reach = match level {
        0 => ": commands can reach whatever the node's user can",
        1 => " (basic isolation)",
        _ => " (full isolation)",
    };
    format!("level {level} of 2{reach}")
}

impl DetailCard for ClusterView {
    fn id(&self) -> String {
        self.id.clone()
    }
    fn lines(&self, wide: bool, _: &OutputStyle) -> Vec<(&'static str, StyledCell)> {
        let disk = match (self.storage_healthy, self.disk_full) {
            (true, false) => "OK",
            (true, true) => "FULL: no room for the files of tasks",
            (false, _) => "FAILING: cannot store new records",
        };

        let current = if self.synced { "yes" } else { "not yet: fetching changes from the other devices" };
        let mut lines = vec![
            ("name", StyledCell::new(self.distinct_name.as_ref().unwrap_or(&self.name))),
            ("id", StyledCell::new(&self.id)),
            ("version", StyledCell::new(&self.version)),
            ("uptime", StyledCell::new(show_duration(Duration::from_secs(self.uptime_s)))),
            ("incarnation", StyledCell::new(if wide { incarnation(&self.incarnation) } else { String::new() })),
            ("listening", StyledCell::new(self.listening.iter().map(|own| address(own)).collect::<Vec<_>>().join(" "))),
            ("devices", StyledCell::new(format!("{} of {} online", self.peers_up, self.members))),
            (
                "tasks",
                StyledCell::new(format!(
                    "{} stored here, {} of them not ended; {} running here",
                    self.tasks_kept, self.tasks_open, self.running
                )),
            ),
            ("waiting", StyledCell::new(waiting(&self.queue))),
            ("in sync", StyledCell::new(current)),
            ("disk", StyledCell::new(disk)),
            ("sandbox", StyledCell::some(self.sandbox_level.map(sandbox))),
        ];

        lines.extend(self.sandbox_lacks.iter().map(|why| ("sandbox lacks", StyledCell::new(why))));
        lines.push(("to improve it", StyledCell::some(self.sandbox_advice.as_ref())));
        let blocked = listed_words(&self.blocked_causes, &self.blocked);
        lines.extend(blocked.into_iter().map(|why| ("accepts no work", StyledCell::new(why))));
        lines.extend(self.storage_found.iter().map(|found| ("found at start", StyledCell::new(found))));
        lines
    }
}

impl DetailCard for TaskDetail {
    fn id(&self) -> String {
        self.task_id.clone()
    }
    fn lines(&self, wide: bool, style: &OutputStyle) -> Vec<(&'static str, StyledCell)> {
        let error = self.error.as_ref().map(|error| format!("{}: {}", error.class, error.message));
        // Else the error would hide them.
        let repeated =
            Repetition::listed(self.cause.as_ref().filter(|_| error.is_some())).iter().map(Repetition::words);
        let note = note(self.cause.as_ref(), self.detail.as_ref().or(self.reason.as_ref()), error);
        let suspensions = PastSuspension::listed(self.cause.as_ref()).iter().map(PastSuspension::words);
        let suspensions = Vec::from_iter(suspensions.filter(|words| !note.contains(words)));
        let note = Vec::from_iter([note].into_iter().chain(repeated).chain(suspensions)).join("; ");
        let extra = DisplayedExtra::of(self.extra.as_deref());

        let mut lines = vec![
            ("task", StyledCell::new(&self.task_id)),
            ("name", StyledCell::some(extra.name)),
            ("labels", StyledCell::new(extra.labels)),
            ("type", StyledCell::some(self.task_type.as_ref())),
            ("status", StyledCell::status(&self.status)),
            ("note", StyledCell::new(note)),
            ("device", StyledCell::some(self.device.as_ref())),
            ("done", StyledCell::some(done(self.progress, self.progress_text.as_ref()))),
            ("resources", StyledCell::some(self.resource_usage.as_ref().map(uses))),
            ("submitted", StyledCell::some(self.submitted_at.as_ref())),
            ("age", style.age(self.submitted_at.as_ref())),
            ("accepted by", StyledCell::some(self.acceptor.as_ref())),
            ("priority", StyledCell::some(self.priority.as_ref())),
            ("submitter", StyledCell::some(self.submitter.as_ref())),
            // Known only once the task has ended.
            ("stored", StyledCell::some((self.disks > 0).then(|| ReasonKind::Stored { disks: self.disks }.words()))),
            ("after", StyledCell::new(after(&self.after))),
            (
                "batch",
                StyledCell::some(
                    self.batch
                        .as_ref()
                        .map(|place| format!("{}, number {} of {}", place.batch_id, place.index + 1, place.of)),
                ),
            ),
            ("requirements", StyledCell::new(super::flags::flags(&self.requirements))),
            ("payload", StyledCell::some(self.payload.as_ref().map(|raw| clip(&as_typed(raw.get()), wide)))),
        ];

        let saved = self.checkpoint.iter().flat_map(|view| checkpoint::lines(view, style));
        let at = lines.iter().position(|(name, _)| *name == "resources").unwrap_or(0);
        lines.splice(at..at, saved.map(|(name, text)| (name, StyledCell::new(text))));
        if wide {
            lines.extend([
                ("retry", StyledCell::new(super::flags::flags(&self.retry))),
                ("permissions", StyledCell::new(self.required_permissions.join(","))),
                ("idempotency key", StyledCell::some(self.idempotency_key.as_ref())),
                ("extra", StyledCell::new(extra.rest)),
                ("trace", StyledCell::new(&self.trace_id)),
            ]);
        }
        lines
    }
}

impl DetailCard for CancelledView {
    fn id(&self) -> String {
        self.task_id.clone()
    }
    fn lines(&self, _: bool, _: &OutputStyle) -> Vec<(&'static str, StyledCell)> {
        vec![("task", StyledCell::new(&self.task_id)), ("status", StyledCell::status(&self.status))]
    }
}

/// The waiting tasks by priority, the most urgent first.
fn waiting(queue: &BTreeMap<String, QueueView>) -> String {
    let of = |priority: &Priority| {
        let QueueView { tasks, longest_wait_seconds, .. } =
            queue.get(priority.word()).copied().filter(|of| of.tasks > 0)?;
        let longest = show_duration(Duration::from_secs_f64(longest_wait_seconds.clamp(0.0, SECONDS_MAX)));
        Some(format!("{tasks} with priority {priority} (for up to {longest})"))
    };
    Priority::ALL.iter().rev().filter_map(of).collect::<Vec<_>>().join(", ")
}

fn clip(text: &str, wide: bool) -> String {
    const MAX: usize = 160;
    if wide || text.chars().count() <= MAX {
        return text.to_owned();
    }
    text.chars().take(MAX).chain(['…']).collect()
}

/// A result with all details, for `-o wide`.
pub(crate) struct ResultCard<'a>(&'a ResultView);

/// Wraps a result for printing as labelled lines.
pub(crate) const fn result_card(view: &ResultView) -> ResultCard<'_> {
    ResultCard(view)
}

impl serde::Serialize for ResultCard<'_> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(serializer)
    }
}

impl DetailCard for ResultCard<'_> {
    fn id(&self) -> String {
        self.0.task_id.clone()
    }
    fn lines(&self, _: bool, style: &OutputStyle) -> Vec<(&'static str, StyledCell)> {
        let (head, more) = <ResultView as TableRow>::HEAD;
        const LABELS: [&str; 9] =
            ["task", "status", "device", "result", "attempt", "disks", "cpu", "memory", "finished"];
        debug_assert_eq!(head.len() + more.len(), LABELS.len());
        LABELS.into_iter().zip(self.0.cells(style)).collect()
    }
}
