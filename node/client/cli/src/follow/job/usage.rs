//! Adds up what the tasks of a batch have used.

use super::look;
use crate::args::TaskSelection;
use crate::output::{DetailCard, OutputStyle, StyledCell, uses};
use crate::session::NodeSession;
use futures_util::stream::{self, StreamExt};
use rc_node_model::api::{BatchTaskView, BatchView, TaskDetail, UsageView};
use rc_node_model::map_job::device_shares;
use rc_node_model::reasons::JobRemarks;
use rc_node_model::routes::{NOT_LIVE, TASK};
use rc_node_outcome::task_end::TaskRun;
use serde::Serialize;
use std::collections::BTreeMap;

/// Each task costs a request, so these first ones stand for all.
const READ_MAX: u32 = 500;
const CONNECTIONS: usize = 4;

/// The CPU time of the tasks that have ended, and the most memory of one. Tasks that cannot be read are left out.
pub(super) async fn total(session: &mut NodeSession, view: &BatchView) -> Option<UsageView> {
    let listed =
        look(session, &view.batch_id, TaskSelection::All, READ_MAX).await.map(|view| view.tasks).unwrap_or_default();
    let read = |tasks: Vec<BatchTaskView>| {
        let mut client = session.client.another();
        async move {
            let mut runs = Vec::new();
            for task in tasks {
                runs.extend(client.call(TASK.of(&task.task_id).query(&NOT_LIVE)).await.ok().and_then(run_of));
            }
            runs
        }
    };
    let parts = listed.chunks(listed.len().div_ceil(CONNECTIONS).max(1)).map(<[_]>::to_vec);
    let runs = stream::iter(parts).map(read).buffer_unordered(CONNECTIONS).concat().await;

    let weight =
        if view.total > listed.len() { (view.completed + view.failed) as f64 / runs.len() as f64 } else { 1.0 };
    let usages = runs.iter().filter_map(|run| run.usage.as_ref());
    let peak_mb = usages.clone().filter_map(|usage| usage.max_memory_mb).reduce(f64::max)?;
    let cpu_seconds = usages.map(|usage| weight * usage.cpu_seconds.unwrap_or(0.0)).sum();
    Some(UsageView { cpu_seconds: Some(cpu_seconds), max_memory_mb: Some(peak_mb) })
}

/// The run that counts.
fn run_of(task: TaskDetail) -> Option<TaskRun> {
    let attempt = task.attempts.iter().rfind(|attempt| Some(&attempt.device_id) == task.device_id.as_ref())?;
    let times = [attempt.started_at.as_ref(), attempt.finished_at.as_ref()];
    TaskRun::new(&task.task_id, &attempt.device_id, times, task.resource_usage)
}

/// A batch with the usage of its tasks, or a `map` with its devices.
#[derive(Serialize)]
pub(super) struct BatchSummary<'a> {
    #[serde(flatten)]
    pub(super) view: &'a BatchView,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) device: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) devices: Option<BTreeMap<String, u32>>,
    #[serde(skip)]
    pub(super) usage: Option<UsageView>,
    #[serde(skip)]
    pub(super) remarks: JobRemarks,
}

impl DetailCard for BatchSummary<'_> {
    fn id(&self) -> String {
        self.view.batch_id.clone()
    }

    fn lines(&self, is_wide: bool, style: &OutputStyle) -> Vec<(&'static str, StyledCell)> {
        let sample = if self.view.total > READ_MAX as usize {
            format!(" (judged by the first {READ_MAX} tasks)")
        } else {
            String::new()
        };
        let mut lines = self.view.lines(is_wide, style);
        lines.push(("files on", StyledCell::some(self.device.as_ref())));
        lines.push(("done by", StyledCell::some(self.devices.as_ref().map(device_shares))));
        lines.extend(self.usage.iter().map(|usage| ("resources", StyledCell::new(uses(usage) + &sample))));
        lines.extend(self.remarks.lines().into_iter().map(|text| ("note", StyledCell::new(text))));
        lines
    }
}
