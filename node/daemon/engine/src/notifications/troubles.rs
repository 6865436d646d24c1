//! Raises and ends the troubles of jobs, devices and this device's store. The notifier delivers them.

use super::NotificationOperations;
use crate::handle::NodeHandle;
use crate::health::HealthOperations;
use crate::jobs::{FetchLine, Job};
use crate::operations::task_output::output_tail;
use rc_node_base::clock;
use rc_node_model::api::{BatchHead, TroubleKind, TroubleView, is_bad_end};
use rc_node_model::catalog::ScheduleKind;
use rc_node_model::problem::ErrorCode;
use rc_node_model::reports::{DriverError, TaskReport};
use rc_node_model::routes::TroublesQuery;
use rc_node_notify::{OfflineWatch, StoreWatch, TaskEnd, TaskJob, TroubleReport, failure_report};
use rc_scheduler::{MonoTime, Status};
use std::time::Duration;
use tokio::time::timeout;

/// Time for finding the output of a task, and for the name of its job. A message goes out without them.
const DETAIL_TIME_MAX: Duration = Duration::from_secs(10);

impl NotificationOperations<'_, NodeHandle> {
    /// Looks at the devices and the store whenever the node is awake, while there is a target.
    pub(crate) async fn watch_devices(&self) {
        let node = self.cluster.node();
        let notifier = self.cluster.node().notifier();
        let mut devices = OfflineWatch::default();
        let mut store = StoreWatch::default();
        let mut incarnation = None;
        loop {
            notifier.next_look().await;
            let Ok((current, me, others)) = node.watched_devices().await else { return };
            if incarnation.replace(current) != Some(current) {
                devices = OfflineWatch::default();
            }
            let now = Duration::from_millis(clock::now().mono.since(MonoTime(0)).as_ms());
            devices.look(notifier, now, &me, &others);
            if store.is_due(now, node.blobs().stats().usage.used) {
                let is_disk_working = node.status().await.map_or(true, |status| status.storage_healthy);
                StoreWatch::look(notifier, &me, &node.stores().summary(), is_disk_working);
            }
        }
    }

    /// Looks at the tasks whose ends may begin or end a trouble.
    pub(crate) async fn watch_jobs(&self) {
        let node = self.cluster.node();
        let notifier = self.cluster.node().notifier();
        loop {
            let end = notifier.next_end().await;
            let found = match end.task.parse() {
                Ok(task) => node.task(task).await,
                Err(_) => Err(DriverError::NotFound),
            };
            let is_done = match found {
                Ok(task) => self.judge(&end, &task).await,
                Err(DriverError::Stopping) => return,
                Err(DriverError::Busy) => notifier.postpone(&end),
                Err(_) => true,
            };

            if is_done && notifier.save(node).await.is_ok() {
                node.delete_task_end(end.name).await;
            }
        }
    }

    /// Acts on the present state of a task. Returns false if its end must stay on disk.
    async fn judge(&self, end: &TaskEnd, task: &TaskReport) -> bool {
        let notifier = self.cluster.node().notifier();
        let Some(job) = task.spec.as_ref().map(|spec| TaskJob::of(task.id, spec)) else { return true };
        // An attempt that was lost has no time.
        let at_ms = task.attempt().and_then(|attempt| attempt.finished_wall_ms.or(attempt.started_wall_ms));
        let at_ms = at_ms.filter(|at_ms| *at_ms > 0).unwrap_or_else(|| end.time_or(task.submitted_wall_ms));
        if is_bad_end(task.status) && end.key.is_none() {
            let name = self.cluster.node().name().to_string();
            let id = notifier.device().to_string();
            let report = self.describe(task, &job).await.field("decided_by", name).field("decided_by_id", id);
            notifier.alert(end, report, at_ms);
            return false;
        } else if is_bad_end(task.status) {
            let is_reported = job.is_reported(at_ms.saturating_sub(task.submitted_wall_ms));
            if is_reported && notifier.is_new_failure(end, &job, at_ms) {
                notifier.job_failed(end, &job, at_ms, self.describe(task, &job).await);
            }
        } else if task.status == Status::Completed && notifier.is_recovery(&job, at_ms) {
            if let Some(batch) = job.batch {
                match Job::load(self.cluster, batch).await.map(|job| job.view) {
                    Ok(view) if view.failed + view.cancelled > 0 => return true,
                    Ok(view) if view.is_over() => {}
                    Err(problem) if ErrorCode::from_word(&problem.code) == Some(ErrorCode::NoBatch) => return true,
                    _ => return notifier.postpone(end),
                }
            }

            let rest = self.fetch_advice(task).await;
            notifier.end_job(&job.key, &format!("has succeeded{}", rest.unwrap_or_default()));
        }
        true
    }

    async fn describe(&self, task: &TaskReport, job: &TaskJob) -> TroubleReport {
        let group = timeout(DETAIL_TIME_MAX, self.job_name(job));
        let output = timeout(DETAIL_TIME_MAX, output_tail(self.cluster, task.id));
        let (group, output, progress) = tokio::join!(group, output, timeout(DETAIL_TIME_MAX, self.job_progress(task)));
        let report =
            failure_report(task, job, group.ok().flatten(), &output.unwrap_or_default(), &self.cluster.names().await);
        match progress {
            Ok(Some((command, progress))) => report.field("command", command).field("progress", progress),
            _ => report,
        }
    }

    /// The end of the message about a success, if the job's results are not written yet.
    async fn fetch_advice(&self, task: &TaskReport) -> Option<String> {
        let FetchLine { line, device } = Job::delivering(self.cluster, task).await?.fetch_line(self.cluster).await?;
        Some(format!("; for its results, run on {}: {line}", device?))
    }

    /// The command line of a task's job, and how far the job is, once it has reported that.
    async fn job_progress(&self, task: &TaskReport) -> Option<(String, Option<String>)> {
        let job = Job::delivering(self.cluster, task).await?;
        Some((job.view.description.clone()?, job.summary_after_failure(self.cluster).await))
    }

    /// The name of a schedule, a batch or a flow.
    async fn job_name(&self, job: &TaskJob) -> Option<String> {
        if let Some(id) = &job.schedule {
            let schedules = self.cluster.catalog().list::<ScheduleKind>().await.unwrap_or_default();
            if let Some(schedule) = schedules.into_values().find(|schedule| schedule.metadata.id == *id) {
                return Some(schedule.name);
            }
        }
        let (found, _) = self.cluster.node().batch(job.id.batch()?, Vec::new()).await.ok()?;
        let head = BatchHead::of(&self.cluster.node().task(found.tasks.first()?.1).await.ok()?.spec?);
        // The commands that a `map` has detached have no other name.
        let is_detached = job.batch.is_some() && job.batch != job.id.batch();
        head.name.or(head.description.filter(|_| is_detached))
    }

    /// Reports the offline device without which this service is down. Returns whether there is one.
    pub(crate) async fn report_missed_device(&self, service: &str) -> bool {
        let query = TroublesQuery { topics: Some("services,volumes,devices".to_owned()), grouped: Some(true) };
        let troubles = Box::pin(HealthOperations::new(self.cluster).list_troubles(&query)).await.unwrap_or_default();
        let is_service = |effect: &TroubleView| effect.kind == TroubleKind::ServiceWaiting && effect.name == service;
        let cause =
            troubles.iter().find(|it| it.kind == TroubleKind::DeviceOffline && it.effects.iter().any(is_service));
        let Some((id, cause)) = cause.and_then(|it| Some((it.device_id.as_ref()?.parse().ok()?, it))) else {
            return false;
        };
        self.cluster.node().notifier().device_missed(id, &cause.name, &cause.cause);
        true
    }
}
