//! Finds the schedules, services and secrets that a removal would break: it compares the devices that could run their
//! tasks before and after. Offline devices count, because they may come back.

use super::MembershipOperations;
use crate::handle::NodeApi;
use crate::operations::known_devices::KnownDevices;
use crate::operations::listed_devices::ListedDevices;
use crate::operations::registered;
use crate::schedules::scheduled_requests;
use rc_node_model::api::{BreakageView, DeviceNames, ScheduledWork};
use rc_node_model::catalog::{CatalogKind, ScheduleKind};
use rc_node_model::command::secrets::{SECRET_PREFIX, approve, required_secrets};
use rc_node_model::command::software_request::SoftwareRequest;
use rc_node_model::member_role::MembershipRole;
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::BreakageQuery;
use rc_node_model::serve::{ServiceKind, replica_permission};
use rc_scheduler::service::{ReplicaId, could_run};
use rc_scheduler::{Capacity, DeviceRecord, NewTask, TaskSpec};

/// The needs of a schedule or a service.
struct StandingJob {
    kind: &'static str,
    name: String,
    tasks: Vec<NewTask>,
    /// The types in its requests, which may be registered names.
    task_types: Vec<String>,
}

/// The devices that may run tasks, before and after a removal.
struct RemovalEffect<'a> {
    query: &'a BreakageQuery,
    before: Vec<DeviceRecord>,
    after: Vec<DeviceRecord>,
    names: KnownDevices,
}

fn broken(kind: &str, name: &str, what: &str) -> BreakageView {
    let mut view = BreakageView::default();
    view.kind = kind.to_owned();
    view.name = name.to_owned();
    view.text = format!("the {kind} {name} {what}");
    view
}

fn secrets_on(record: &DeviceRecord) -> impl Iterator<Item = &str> {
    record.capacity.permissions.iter().filter_map(|name| name.strip_prefix(SECRET_PREFIX))
}

impl RemovalEffect<'_> {
    fn is_lost(&self, secret: &str) -> bool {
        !self.after.iter().flat_map(secrets_on).any(|name| name == secret)
    }

    /// The secrets whose last copy is on the device that goes.
    fn lost_secrets(&self) -> impl Iterator<Item = BreakageView> {
        self.before.iter().filter(|_| self.query.device.is_some()).flat_map(move |record| {
            let what = format!("would be lost: only {} has it", self.names.name(record.device));
            secrets_on(record).filter(|name| self.is_lost(name)).map(move |name| broken("secret", name, &what))
        })
    }

    /// Why no device could run a task any more.
    fn lack(&self, spec: &TaskSpec) -> Option<String> {
        // A device that leaves hands its volumes over.
        let spec = &rc_scheduler::volume::without_volume(spec);
        let able = |records: &[DeviceRecord]| {
            Vec::from_iter(records.iter().filter(|it| could_run(spec, it)).map(|it| self.names.name(it.device)))
        };
        let before = able(&self.before);
        let breaks = !before.is_empty() && able(&self.after).is_empty();

        let is_missed = |name: &&str| match self.query.secret.as_deref() == Some(*name) {
            true => breaks || self.query.kept_on.is_none(),
            false => breaks && self.is_lost(name),
        };
        match required_secrets(spec).find(is_missed) {
            Some(secret) => Some(format!("would stop working: it needs the secret {secret}")),
            None => breaks.then(|| format!("would stop working: only {} can run it", before.join(" or "))),
        }
    }

    fn on(&self, job: &StandingJob) -> Option<BreakageView> {
        let has_software = |software: &&String| {
            let mut requests = job.tasks.iter().filter_map(|task| SoftwareRequest::of_payload(&task.payload).ok());
            requests.any(|request| !request.is_empty() && request.entries().join(" ") == **software)
        };
        let runs_in = |service: &&String| {
            job.tasks.iter().any(|task| task.spec.required_permissions.contains(&replica_permission(service)))
        };

        let what = if let Some(service) = self.query.service.as_ref().filter(runs_in) {
            format!("would stop working: it runs in the service {service}")
        } else if let Some(name) = self.query.task_type.as_ref().filter(|name| job.task_types.contains(name)) {
            format!("would stop working: it has tasks of the type {name}")
        } else if let Some(software) = self.query.software.as_ref().filter(has_software) {
            format!("needs {software}, and could not start before that is downloaded again")
        } else {
            job.tasks.iter().find_map(|task| self.lack(&task.spec))?
        };
        Some(broken(job.kind, &job.name, &what))
    }
}

impl<N: NodeApi> MembershipOperations<'_, N> {
    /// The schedules, services and secrets that a removal would break.
    pub async fn breakage(&self, query: &BreakageQuery) -> Result<Vec<BreakageView>, ApiProblem> {
        let effect = self.removal_effect(query).await?;
        let jobs = self.standing_jobs(&effect.names).await?;
        Ok(effect.lost_secrets().chain(jobs.iter().filter_map(|job| effect.on(job))).collect())
    }

    async fn removal_effect<'a>(&self, query: &'a BreakageQuery) -> Result<RemovalEffect<'a>, ApiProblem> {
        let devices = ListedDevices::of(self.cluster).await?;
        let gone = devices.ids(query.device.as_slice())?;
        let keeping =
            devices.ids(&Vec::from_iter(query.kept_on.iter().flat_map(|it| it.split(',')).map(String::from)))?;
        let roles = self.cluster.node().registrar().map(|registrar| registrar.roles()).unwrap_or_default();
        let mut before: Vec<_> = devices.peers.into_iter().filter_map(|peer| peer.record).collect();
        before.retain(|it| !matches!(roles.get(&it.device), Some((Some(MembershipRole::SubmitOnly), _))));

        let mut after: Vec<_> = before.iter().filter(|record| !gone.contains(&record.device)).cloned().collect();
        if let Some(permission) = query.secret.as_ref().map(|name| format!("{SECRET_PREFIX}{name}")) {
            for record in &mut after {
                record.capacity.permissions.remove(&permission);
                record.capacity.permissions.extend(keeping.contains(&record.device).then(|| permission.clone()));
            }
        }
        Ok(RemovalEffect { query, before, after, names: self.cluster.names_now().await })
    }

    async fn standing_jobs(&self, names: &KnownDevices) -> Result<Vec<StandingJob>, ApiProblem> {
        let mut jobs = Vec::new();
        for (name, entry) in self.cluster.catalog().list::<ScheduleKind>().await? {
            // Work that this device cannot convert now is broken already.
            jobs.extend(self.scheduled_job(name, &self.cluster.catalog().payload(&entry).await?, names).await.ok());
        }
        for (name, entry) in self.cluster.catalog().list::<ServiceKind>().await? {
            let template = self.cluster.catalog().payload(&entry).await?;
            let tasks = Vec::from_iter(template.task(ReplicaId { service: &name, revision: 0, number: 0 }));
            jobs.push(StandingJob { kind: ServiceKind::NOUN, name, tasks, task_types: Vec::new() });
        }
        Ok(jobs)
    }

    /// Converts the work of a schedule as a run would, but chooses no software and approves nothing.
    async fn scheduled_job(
        &self,
        name: String,
        work: &ScheduledWork,
        names: &KnownDevices,
    ) -> Result<StandingJob, ApiProblem> {
        let mut requests = scheduled_requests(&name, work)?;
        let task_types = requests.iter().map(|request| request.task_type().to_owned()).collect();
        registered::resolve(self.cluster, &mut requests, &|error, _| error).await?;

        let mut tasks = Vec::new();
        for mut request in requests {
            request.each_device = None;
            request.fix_devices(&work.devices);
            let mut task = request.into_task(&|text| names.find(text))?;
            if SoftwareRequest::of_payload(&task.payload).is_ok_and(|with| !with.is_empty()) {
                task.spec.required_permissions.insert(Capacity::SOFTWARE_PERMISSION.to_owned());
            }
            tasks.push(task);
        }
        approve(&mut tasks, 0, |_, _| Ok(String::new())).map_err(|(error, _)| error)?;
        Ok(StandingJob { kind: ScheduleKind::NOUN, name, tasks, task_types })
    }
}
