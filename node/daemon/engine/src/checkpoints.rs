//! Tells the checkpoint repository what it must know about the cluster, and words its findings for the API.

use crate::handle::NodeHandle;
use crate::membership::MembershipRegistrar;
use async_trait::async_trait;
use rc_node_base::boxed;
use rc_node_base::calendar::timestamp::known;
use rc_node_checkpoint::{CheckpointRepository, CheckpointSurvey, ClusterKnowledge, TroubleListener};
use rc_node_device::name::DeviceName;
use rc_node_device::policy::{LimitKey, PolicyHandle};
use rc_node_driver::handle::answer::answer;
use rc_node_driver::handle::weak_handle::WeakHandle;
use rc_node_driver::hooks::TaskObserver;
use rc_node_driver::submit::blob_replicas::replica_hosts;
use rc_node_model::api::{CheckpointView, DeviceNames, extra_name};
use rc_node_model::capabilities::{CHECKPOINT_CAPABILITY, VOLUME_CAPABILITY};
use rc_node_model::member_role::MembershipRole;
use rc_node_model::reports::{DriverError, TaskReport};
use rc_node_model::task_types::checkpoint::has_checkpoints;
use rc_node_notify::{Notifier, TaskJob, TroubleReport};
use rc_scheduler::{Capacity, DeviceId, Fact, SchedulerView, Status, TaskId};
use std::time::Duration;

/// Time for the other devices to tell their checkpoints to somebody who looks at a task.
const SHOW_TIME_MAX: Duration = Duration::from_secs(2);

/// Lets the repository delete the checkpoints of tasks that are over.
pub(crate) struct CheckpointCleaner(pub(crate) CheckpointRepository);

impl TaskObserver for CheckpointCleaner {
    fn fact_stored(&mut self, task: TaskId, fact: &Fact, view: SchedulerView<'_>) {
        // The checkpoints may be obsolete once the end of the task is committed, or its files are removed. A removal is
        // stored as `Fact::Unknown` (rule 31k). `task_ended` checks whether the task is over.
        if matches!(fact, Fact::Committed(_) | Fact::Unknown { .. }) && view.spec(task).is_some_and(has_checkpoints) {
            self.0.task_ended(task);
        }
    }
}

/// The node, as its checkpoint repository sees it.
#[derive(Clone)]
pub(crate) struct CheckpointCluster {
    pub(crate) driver: WeakHandle,
    pub(crate) registrar: MembershipRegistrar,
    pub(crate) policy: PolicyHandle,
}

impl CheckpointCluster {
    /// Turns the troubles of checkpoints on the device `name` into notifications.
    pub(crate) fn listener(self, notifier: Notifier, name: DeviceName) -> TroubleListener {
        Box::new(move |task, cause| {
            let key = format!("checkpoint/{task}");
            let Some(cause) = cause else { return notifier.end_job(&key, "has no trouble with checkpoints any more") };
            let this = self.clone();
            let notifier = notifier.clone();
            let device = name.changes().borrow().clone();
            boxed::spawn(async move {
                let found = this.driver.task(task).await.ok();
                let spec = found.as_ref().and_then(|found| found.spec.as_ref());
                if spec.is_some_and(|spec| !TaskJob::of(task, spec).is_reported(u64::MAX)) {
                    return;
                }
                let job = found.and_then(|found| extra_name(&found)).unwrap_or_else(|| format!("task {task}"));
                let title = format!("the checkpoints of {job} fail on {device}");
                let report = TroubleReport::new("checkpoint_failed", &title, &cause).job(&job).device(&device);
                notifier.raise(&key, report.hint(&format!("rc-node show {task}")).field("task_id", task.to_string()));
            });
        })
    }
}

#[async_trait]
impl ClusterKnowledge for CheckpointCluster {
    fn is_trusted(&self, device: DeviceId) -> bool {
        let roles = self.registrar.roles();
        roles.is_empty()
            || matches!(roles.get(&device), Some((Some(MembershipRole::Member | MembershipRole::Worker), _)))
    }

    async fn keepers(&self, task: TaskId) -> Option<Vec<DeviceId>> {
        let keepers = self.driver.call(move |driver, to| {
            let view = driver.core.view();
            let mut hosts = replica_hosts(view, None);
            let replicas = view.replica_set(task);
            hosts.sort_by_key(|host| !replicas.contains(host));
            answer(to, Ok(hosts));
        });
        keepers.await.ok()
    }

    async fn all_read_pieces(&self) -> Option<bool> {
        let all = self.driver.call(|driver, to| {
            let view = driver.core.view();
            let is_older = |has: &Capacity| {
                has.permissions.contains(CHECKPOINT_CAPABILITY) && !has.permissions.contains(VOLUME_CAPABILITY)
            };
            let mut members = view.peers().filter(|peer| !view.members().has_left(peer.device));
            answer(to, Ok(!members.any(|peer| peer.record.is_some_and(|record| is_older(&record.capacity)))));
        });
        all.await.ok()
    }

    async fn has_run(&self, device: DeviceId, task: TaskId) -> bool {
        self.driver.task(task).await.is_ok_and(|report| report.attempts.iter().any(|attempt| attempt.device == device))
    }

    async fn stop_grace(&self) -> Option<Duration> {
        let limits = self.policy.show().await.ok()?.limits;
        limits.iter().find(|limit| limit.key == LimitKey::StopGrace)?.value.parse().ok().map(Duration::from_secs)
    }

    async fn is_over(&self, task: TaskId) -> bool {
        match self.driver.task(task).await {
            Ok(report) => matches!(report.status, Status::Completed | Status::Cancelled) || report.are_files_removed(),
            Err(error) => matches!(error, DriverError::NotFound),
        }
    }
}

impl NodeHandle {
    /// The checkpoints of each task that asks for them and may run again.
    #[doc(hidden)]
    pub async fn checkpoints(
        &self,
        reports: &[TaskReport],
        names: &(dyn DeviceNames + Sync),
    ) -> Vec<Option<CheckpointView>> {
        let is_meant = |report: &TaskReport| {
            report.spec.as_ref().is_some_and(has_checkpoints)
                && !matches!(report.status, Status::Completed | Status::Cancelled)
        };
        let tasks: Vec<_> = reports.iter().filter(|report| is_meant(report)).map(|report| report.id).collect();
        if tasks.is_empty() {
            return Vec::new();
        }
        let (mut surveys, _) = self.subsystems.checkpoints.survey(&tasks, SHOW_TIME_MAX).await;
        let of = |report: &TaskReport| {
            is_meant(report).then(|| view(&surveys.remove(&report.id).unwrap_or_default(), names))
        };
        reports.iter().map(of).collect()
    }
}

fn view(survey: &CheckpointSurvey, names: &dyn DeviceNames) -> CheckpointView {
    let mut view = CheckpointView::default();
    if let Some(note) = survey.newest() {
        view.number = Some(note.number);
        view.made_at = known(note.made_ms);
        view.bytes = Some(note.bytes);
        view.blob = Some(note.root.hash.to_string());
        view.devices = survey.holders(note).iter().map(|device| names.name(*device)).collect();
        view.devices.sort();
    }
    if let Some(attempt) = survey.attempt().cloned() {
        view.resumed_from = attempt.resumed_from;
        view.fallback = attempt.fallback;
        view.problem = attempt.problem;
    }
    view
}
