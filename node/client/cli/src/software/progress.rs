//! Shows how software is resolved, downloaded, copied and installed: as a line that changes on a terminal, elsewhere as a
//! line for each step. Asks the node only about work that is not over after half a second.

use super::is_untold;
use crate::client::ApiClient;
use crate::error::{CliError, ExitKind};
use crate::interrupt::InterruptListener;
use crate::progress::{ProgressReporter, TransferBar};
use rc_node_model::api::{SoftwareActivityView, TaskDetail};
use rc_node_model::command::software_request::{CONSTRAINT, GPU_BUILD, PIP_FILES, SoftwareRequest};
use rc_node_model::reasons::{CodedReason, ReasonKind};
use rc_node_model::routes::{NOT_LIVE, SOFTWARE, TASK};
use rc_node_packages::further_packages::{LIBRARIES_SUFFIX, PREFER, PROGRAM};
use std::time::Duration;

/// The time between two looks.
const PERIOD: Duration = Duration::from_millis(500);
/// After a signal, the time for the answer to a request that the node may have accepted already.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(3);
/// Most tasks of a list that are looked at.
const TASKS_MAX: usize = 20;
/// Most entries of a request in a line.
const ENTRIES_SHOWN: usize = 3;

/// The lines about software, until it is dropped.
pub(crate) struct SoftwareProgress {
    progress: ProgressReporter,
    /// `None` outside of a terminal.
    bar: Option<TransferBar>,
}

impl Default for SoftwareProgress {
    fn default() -> Self {
        Self::new(ProgressReporter::stderr())
    }
}

impl SoftwareProgress {
    /// Uses the line of this reporter, until a command's output takes it.
    pub(crate) fn new(progress: ProgressReporter) -> Self {
        let progress = progress.with_bars(true);
        Self { bar: TransferBar::new(&progress), progress }
    }

    /// Shows the work on the software that a task waits for. Returns whether it waits for any.
    pub(crate) async fn of_task(&mut self, client: &mut ApiClient, task: &TaskDetail) -> bool {
        let Some(ReasonKind::PreparingSoftware { .. }) = task.cause.as_ref().map(CodedReason::kind) else {
            self.hide();
            return false;
        };
        let payload = task.payload.as_ref().map_or("", |payload| payload.get());
        let with = SoftwareRequest::of_payload(payload.as_bytes()).unwrap_or_default().entries();
        self.show(client, |activity| is_about(activity, &with)).await;
        true
    }

    /// The same for the first of these tasks that waits for software. Takes the earlier ones out of the list.
    pub(crate) async fn of_tasks(&mut self, client: &mut ApiClient, ids: &mut Vec<String>) -> bool {
        ids.truncate(TASKS_MAX);
        while let Some(id) = ids.first() {
            // The verb reports a node that does not answer.
            if let Ok(task) = client.call(TASK.of(id).query(&NOT_LIVE)).await {
                if self.of_task(client, &task).await {
                    return true;
                }
                if let Some(why) = unavailable(&task).filter(|why| is_untold(why)) {
                    self.progress.notice(&format!("rc-node: no device can get the software now: {why}"));
                }
            }
            ids.remove(0);
        }
        false
    }

    fn hide(&mut self) {
        self.bar.iter_mut().for_each(TransferBar::hide);
    }

    /// Shows some of the work in progress. Returns whether there is any.
    async fn show(&mut self, client: &mut ApiClient, is_wanted: impl Fn(&SoftwareActivityView) -> bool) -> bool {
        let mut all = client.call(SOFTWARE.call()).await.unwrap_or_default().activities;
        // A device that has failed gets no work. If all have, the task's own state says why.
        all.retain(|activity| !activity.failed && is_wanted(activity));

        if let Some(bar) = &mut self.bar {
            // Other devices wait for the one that moves the most bytes.
            match all.iter().rev().max_by_key(|activity| (activity.bytes_total, activity.bytes_done)) {
                Some(first) => bar.show_step(&label(first), first.bytes_done, first.bytes_total),
                None => bar.hide(),
            }
        } else {
            for activity in &all {
                if is_untold(&format!("{}: {}", activity.with.join(" "), step(activity))) {
                    self.progress.notice(&format!("rc-node: {}", line(activity, &activity.text)));
                }
            }
        }
        !all.is_empty()
    }
}

fn is_about(activity: &SoftwareActivityView, with: &[String]) -> bool {
    activity.with.strip_prefix(with).is_some_and(|rest| rest.iter().all(|it| it == GPU_BUILD))
}

/// Why no device can get the software of a task, if that is why it waits.
pub(crate) fn unavailable(task: &TaskDetail) -> Option<&str> {
    let ReasonKind::SoftwareUnavailable { message, .. } = task.cause.as_ref()?.kind() else { return None };
    Some(message)
}

/// The entries that tell people what a request is for.
pub(crate) fn shown_entries(with: &[String]) -> Vec<&str> {
    let named = with.iter().filter(|entry| !entry.starts_with(PREFER) && !entry.starts_with(CONSTRAINT));
    let shown = named.map(|entry| entry.rsplitn(3, ':').nth(2).filter(|_| entry.starts_with(PROGRAM)).unwrap_or(entry));
    shown.filter(|entry| !entry.ends_with(LIBRARIES_SUFFIX)).collect()
}

/// The words of a step before its numbers, which change all the time.
fn step(activity: &SoftwareActivityView) -> &str {
    let words = activity.text.split(|c: char| c.is_ascii_digit()).next().unwrap_or_default();
    words.trim_end_matches([' ', ',', ':', '('])
}

/// The text before a bar. It stays the same during a transfer, because the bar measures its rate anew for another text.
fn label(activity: &SoftwareActivityView) -> String {
    line(activity, if activity.bytes_total > 0 { step(activity) } else { &activity.text })
}

fn line(SoftwareActivityView { device, with, .. }: &SoftwareActivityView, text: &str) -> String {
    let with = shown_entries(with);
    let mut names = with
        .iter()
        .take(ENTRIES_SHOWN)
        .map(|entry| if entry.starts_with(PIP_FILES) { "and wheels" } else { entry })
        .collect::<Vec<_>>()
        .join(" ");
    if with.len() > ENTRIES_SHOWN {
        names.push_str(" …");
    }
    format!("{} on {device}: {text}", if names.is_empty() { "software" } else { &names })
}

/// Awaits the answer to a request whose `named` software the node may have to resolve; without `client`, it has none.
/// Catches signals from then on. One ends the wait, and with the connection the request.
pub(crate) async fn resolving<T>(
    client: Option<ApiClient>,
    named: &[Vec<String>],
    answer: impl Future<Output = Result<T, CliError>>,
) -> Result<T, CliError> {
    let answer = Box::pin(answer);
    match client {
        Some(client) => resolving_until(client, named, answer, InterruptListener::arm()?.hit()).await,
        None => answer.await,
    }
}

pub(super) async fn resolving_until<T>(
    mut client: ApiClient,
    named: &[Vec<String>],
    answer: impl Future<Output = Result<T, CliError>>,
    signal: impl Future<Output = ()>,
) -> Result<T, CliError> {
    let mut progress = SoftwareProgress::default();
    let mut is_resolving = false;
    tokio::pin!(answer, signal);
    loop {
        let look = async {
            tokio::time::sleep(PERIOD).await;
            progress
                .show(&mut client, |activity| {
                    activity.id.is_none() && named.iter().any(|with| is_about(activity, with))
                })
                .await
        };
        tokio::select! {
            biased;
            answer = &mut answer => return answer,
            () = &mut signal => break,
            seen = look => is_resolving = seen,
        }
    }

    let late = tokio::time::timeout(if is_resolving { Duration::ZERO } else { ANSWER_TIME_MAX }, answer).await;
    late.unwrap_or_else(|_| Err(CliError::new(ExitKind::Interrupted, "interrupted before the node answered", "", "")))
}

/// Does `work`, and meanwhile shows the software that the first tasks wait for. `tasks` is asked until it names some.
pub(crate) async fn preparing<T>(
    client: Option<ApiClient>,
    tasks: impl Fn() -> Vec<String>,
    work: impl Future<Output = T>,
) -> T {
    let mut work = Box::pin(work);
    let Some(mut client) = client else { return work.await };
    let shown = async {
        let mut progress = SoftwareProgress::default();
        let mut ids = Vec::new();
        while ids.is_empty() {
            tokio::time::sleep(PERIOD).await;
            ids = tasks();
        }
        while progress.of_tasks(&mut client, &mut ids).await {
            tokio::time::sleep(PERIOD).await;
        }
    };

    tokio::select! {
        biased;
        done = &mut work => return done,
        () = shown => {}
    }
    work.await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_label_of_a_transfer_has_none_of_its_numbers() {
        for (text, bytes_total, expected) in [
            ("downloading 3 of 22 packages, 1.0 MiB of 9.0 MiB", 9, "x264 on pi4: downloading"),
            ("fetching 4.7 MiB of 9.0 MiB", 9, "x264 on pi4: fetching"),
            ("installing 3 of 22 packages", 0, "x264 on pi4: installing 3 of 22 packages"),
        ] {
            let json = serde_json::json!({"device": "pi4", "with": ["x264"], "text": text, "bytes_total": bytes_total});
            assert_eq!(label(&serde_json::from_value(json).unwrap()), expected);
        }
    }
}
