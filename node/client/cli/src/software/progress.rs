//! Shows how software is resolved, downloaded, copied and installed: as a line that changes on a terminal, elsewhere as a
//! line for each device and step. Asks the node only about work that is not over after half a second.

use crate::client::ApiClient;
use crate::error::{CliError, ExitKind};
use crate::interrupt::InterruptListener;
use crate::progress::{ProgressReporter, TransferBar};
use rc_node_base::further_packages::{PREFER, PROGRAM};
use rc_node_model::api::{SoftwareActivityView, TaskDetail};
use rc_node_model::reasons::{CodedReason, ReasonKind};
use rc_node_model::routes::{NOT_LIVE, SOFTWARE, TASK};
use rc_node_model::software_request::{CONSTRAINT, GPU_BUILD, PIP_FILES, SoftwareRequest};
use std::collections::BTreeSet;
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
    /// The devices and steps that have had their line.
    said: BTreeSet<(String, String)>,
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
        Self { bar: TransferBar::new(&progress), progress, said: BTreeSet::new() }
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
                if let Some(why) = unavailable(&task).filter(|why| self.said.insert((String::new(), (*why).to_owned())))
                {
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
        all.retain(is_wanted);
        for activity in all.iter().filter(|activity| self.bar.is_none() || activity.failed) {
            // The numbers change within a step.
            let step = activity.text.split(|c: char| c.is_ascii_digit()).next().unwrap_or_default();
            if self.said.insert((activity.device.clone(), step.trim_end_matches([' ', ',', ':', '(']).to_owned())) {
                self.progress.notice(&format!("rc-node: {}", line(activity)));
            }
        }
        all.retain(|activity| !activity.failed);
        // Other devices wait for the one that moves the most bytes.
        match (&mut self.bar, all.iter().rev().max_by_key(|activity| activity.bytes_total)) {
            (Some(bar), Some(first)) => {
                // The bar has the bytes, with which some texts end.
                let line = line(first);
                let step =
                    line.rsplit_once(", ").filter(|(_, end)| end.ends_with('B')).map_or(&*line, |(step, _)| step);
                bar.show_step(step, first.bytes_done, first.bytes_total);
            }
            _ => self.hide(),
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
    named.map(|entry| entry.rsplitn(3, ':').nth(2).filter(|_| entry.starts_with(PROGRAM)).unwrap_or(entry)).collect()
}

fn line(SoftwareActivityView { device, with, text, .. }: &SoftwareActivityView) -> String {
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
    let (mut progress, mut is_resolving) = (SoftwareProgress::default(), false);
    tokio::pin!(answer, signal);
    loop {
        let look = async {
            tokio::time::sleep(PERIOD).await;
            progress
                .show(&mut client, |activity| {
                    activity.id.is_none() && !activity.failed && named.iter().any(|with| is_about(activity, with))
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
        let (mut progress, mut ids) = (SoftwareProgress::default(), Vec::new());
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
