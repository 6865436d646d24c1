//! The ends of tasks that may begin or end a trouble, until the node has looked at them. Each device that stores a task
//! sees its end, so a failure is reported also if the device that decided it dies.

use crate::format::Notification;
use crate::jobs::TaskJob;
use crate::notifier::Notifier;
use crate::trouble::TroubleReport;
use rc_node_base::clock;
use rc_scheduler::schedule::ClockHorizon;
use rc_scheduler::{TaskId, TaskSpec};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Most ends that wait; further ones are dropped and counted.
const ENDS_MAX: usize = 1_024;
/// Most alerts that wait for the webhook, likewise.
const ALERTS_MAX: usize = 256;
/// The head start of the device that decided a failure, so that only one fetches the output. Also the pause between two
/// looks at a batch that may yet succeed.
const DELAY: Duration = Duration::from_secs(3);

/// The end of a task. The node stores it together with that end, so that a crash cannot lose it. The alerts that earlier
/// releases have stored have the field `task`, too.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TaskEnd {
    /// The name under which it is stored.
    #[serde(skip)]
    pub name: String,
    /// The task's id.
    pub task: String,
    /// The key of the job's trouble; `None` for an alert to the webhook.
    #[serde(default)]
    pub key: Option<String>,
    /// This device has decided it just now, so it is news whatever the clocks say.
    #[serde(skip)]
    is_news: bool,
}

impl TaskEnd {
    /// The time of an end whose record has none: now if it is news, or else a time that it cannot precede.
    pub fn time_or(&self, earliest_ms: u64) -> u64 {
        if self.is_news { clock::now().wall_ms } else { earliest_ms }
    }
}

/// The waiting ends by name, each with the time at which it is due.
#[derive(Default)]
pub(crate) struct TaskInbox {
    waiting: BTreeMap<String, (Instant, TaskEnd)>,
    /// The key of the end that the node is looking at.
    taken: Option<String>,
}

fn name_of(parts: &[&str]) -> String {
    blake3::hash(parts.join(" ").as_bytes()).to_hex()[..32].to_owned()
}

impl Notifier {
    /// Queues an end. Returns it if it must be stored.
    fn queue(&self, end: TaskEnd, delay: Duration) -> Option<TaskEnd> {
        let mut state = self.state();
        let due = Instant::now() + delay;
        self.0.inbox_due.notify_one();
        if let Some(earlier) = state.inbox.waiting.get_mut(&end.name) {
            if end.is_news && !earlier.1.is_news {
                *earlier = (due, end);
            }
            return None;
        }

        let limit = if end.key.is_some() { ENDS_MAX } else { ALERTS_MAX.saturating_sub(state.alerts.len()) };
        if state.inbox.waiting.values().filter(|(_, other)| other.key.is_some() == end.key.is_some()).count() >= limit {
            state.dropped += 1;
            return None;
        }

        state.inbox.waiting.insert(end.name.clone(), (due, end.clone()));
        Some(end)
    }

    /// Queues an end that the last run of the node has stored. Returns false if it is of no use any more.
    pub fn restore_end(&self, name: &str, stored: &[u8]) -> bool {
        let end = serde_json::from_slice(stored).map(|end| TaskEnd { name: name.to_owned(), ..end });
        let end = end.ok().filter(|end| end.key.is_some() || self.state().webhook.is_some());
        end.and_then(|end| self.queue(end, Duration::ZERO)).is_some()
    }

    /// A task has failed for good. Returns the end to store, unless it is no news.
    pub fn task_failed(&self, task: TaskId, spec: &TaskSpec, is_decided_here: bool) -> Option<TaskEnd> {
        let job = Some(TaskJob::of(task, spec)).filter(|job| job.is_reported(u64::MAX))?;
        if self.state().ledger.troubles.get(&job.key).is_some_and(|known| known.is_open() && known.run == job.run) {
            return None;
        }
        let name = name_of(&["failed", &job.key, &job.run]);
        let end = TaskEnd { name, task: task.to_string(), key: Some(job.key), is_news: is_decided_here };
        self.queue(end, if is_decided_here { Duration::ZERO } else { DELAY })
    }

    /// This device has decided that a task has failed. Returns the end to store if its owner has set a webhook.
    pub fn task_alerted(&self, task: TaskId, round: u32) -> Option<TaskEnd> {
        self.state().webhook.as_ref()?;
        let task = task.to_string();
        self.queue(
            TaskEnd { name: name_of(&[&task, &round.to_string()]), task, key: None, is_news: true },
            Duration::ZERO,
        )
    }

    /// A task has completed. Returns the end to store if that may end a trouble.
    pub fn task_completed(&self, task: TaskId, spec: &TaskSpec, is_retried: bool) -> Option<TaskEnd> {
        let state = self.state();
        let job = Some(TaskJob::of(task, spec)).filter(|job| job.map.is_none())?;
        let is_other_run = |run: &String| *run != job.run;
        let open = state.ledger.troubles.get(&job.key).filter(|trouble| trouble.is_open());
        let is_being_raised = job.schedule.is_some() && state.inbox.taken.as_ref() == Some(&job.key);
        if !is_retried && !is_being_raised && !open.is_some_and(|trouble| is_other_run(&trouble.run)) {
            return None;
        }
        drop(state);
        let name = name_of(&["completed", &job.key, &job.run]);
        let delay = if job.batch.is_some() { DELAY } else { Duration::ZERO };
        self.queue(TaskEnd { name, task: task.to_string(), key: Some(job.key), is_news: false }, delay)
    }

    /// Waits for the next end that is due.
    pub async fn next_end(&self) -> TaskEnd {
        loop {
            let due = {
                let inbox = &mut self.state().inbox;
                let first = inbox.waiting.iter().min_by_key(|(_, (due, _))| *due);
                let first = first.map(|(name, (due, _))| (name.clone(), *due));
                let name = first.as_ref().filter(|(_, due)| *due <= Instant::now()).map(|(name, _)| name);
                let end = name.and_then(|name| inbox.waiting.remove(name)).map(|(_, end)| end);
                inbox.taken = end.as_ref().and_then(|end| end.key.clone());
                if let Some(end) = end {
                    return end;
                }
                first.map(|(_, due)| due)
            };

            let arrival = self.0.inbox_due.notified();
            match due {
                Some(due) => drop(timeout_at(due, arrival).await),
                None => arrival.await,
            }
        }
    }

    /// Looks at an end again in a while. Returns true if too many wait, and it is dropped.
    pub fn postpone(&self, end: &TaskEnd) -> bool {
        self.queue(end.clone(), DELAY).is_none() && !self.state().inbox.waiting.contains_key(&end.name)
    }

    /// Queues the alert about a task for the webhook. Its end is deleted when the webhook has taken it.
    pub fn alert(&self, end: &TaskEnd, report: TroubleReport, at_ms: u64) {
        let report = report.field("id", &end.name[..]);
        self.state().alerts.push_back((end.name.clone(), Notification { report, at_ms }));
        self.0.delivery_due.notify_one();
    }

    /// Whether the failure of a task at this time begins a trouble, or is that of a further run while one lasts.
    pub fn is_new_failure(&self, end: &TaskEnd, job: &TaskJob, failed_ms: u64) -> bool {
        self.change(|state| {
            let known = state.ledger.troubles.get(&job.key);
            let is_later = failed_ms > known.map_or(state.ledger.forgotten_ms, |known| known.seen_ms);
            if !known.is_some_and(|known| known.is_open()) {
                let is_same = known.is_some_and(|known| known.run == job.run && known.began_ms == failed_ms);
                return is_later || end.is_news && !is_same;
            }
            is_later && known.is_some_and(|known| known.run != job.run)
        })
    }

    /// Begins the trouble of a job, unless another device has done so since [`Self::is_new_failure`].
    pub fn job_failed(&self, end: &TaskEnd, job: &TaskJob, failed_ms: u64, report: TroubleReport) {
        if self.is_new_failure(end, job, failed_ms) {
            self.change(|state| {
                let forgotten_ms = state.ledger.forgotten_ms;
                state.ledger.change_trouble(&job.key, |trouble| {
                    let seen_ms = failed_ms.max(trouble.seen_ms.max(forgotten_ms).saturating_add(1));
                    trouble.renew(seen_ms, report.clone());
                    trouble.begin(seen_ms, report);
                    trouble.run.clone_from(&job.run);
                });
            });
        }
    }

    /// Whether a success at this time ends the trouble of a job: it is that of the failed run, or of a later one.
    pub fn is_recovery(&self, job: &TaskJob, completed_ms: u64) -> bool {
        let state = self.state();
        let open = state.ledger.troubles.get(&job.key).filter(|trouble| trouble.is_open() && job.map.is_none());
        // No success would be later than a failure by a clock that was ahead.
        let horizon = ClockHorizon::new(clock::now().wall_ms, &[]);
        open.is_some_and(|it| it.run == job.run || completed_ms > it.seen_ms || !horizon.includes(it.seen_ms))
    }
}
