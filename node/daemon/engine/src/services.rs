//! Stores, lists, scales, restarts and removes services, and opens ports that lead to them.

mod connect;
pub(crate) mod driver;
mod keeper;
mod ports;
mod publish;
mod replica_failures;
mod stopping;
mod template;
mod view;

pub(crate) use connect::connect_commands;
pub(crate) use keeper::{keep_services, publish_replicas};
pub(crate) use ports::keep_port;
pub(crate) use stopping::stop_grace;

use crate::handle::NodeApi;
use crate::handle::NodeHandle;
use crate::operations::ClusterOperations;
use crate::operations::catalog::take_entry;
use crate::submit::TaskSubmitter;
use crate::volumes::StandingUser;
use crate::volumes::VolumeOperations;
use crate::volumes::revision::ServiceRevision;
use rc_node_base::clock;
use rc_node_model::api::{InvalidRequest, REPLICAS_MAX, ServiceRequest, ServiceStatus, ServiceView};
use rc_node_model::capabilities::CONNECT_CAPABILITY;
use rc_node_model::catalog::{CatalogEntry, NewEntry};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::serve::{ReplicaTemplate, ServeOptions, ServiceKind, ServiceSpec, checked_name};
use rc_node_model::stored_forms::{DefinitionForm, options_of_earlier_revision};
use rc_scheduler::PAYLOAD_BYTES_MAX;
use rc_scheduler::catalog::{EntryEdit, EntryStamps};
use rc_scheduler::service::ReplicaId;
use rc_scheduler::volume::volume_permission;

/// Most services of a cluster: a device lists its replicas in its record.
const SERVICES_MAX: usize = 64;

/// The least number of replicas, and the greatest if that is another one.
type ReplicaCount = (u32, Option<u32>);
type ServiceEntry = CatalogEntry<ServiceKind>;

/// Stores, scales, lists and removes services.
pub struct ServiceOperations<'a, N> {
    cluster: &'a ClusterOperations<N>,
}

impl<'a, N> ServiceOperations<'a, N> {
    /// Creates the operations for the node of `cluster`.
    pub const fn new(cluster: &'a ClusterOperations<N>) -> Self {
        Self { cluster }
    }
}

impl<N: NodeApi> ServiceOperations<'_, N> {
    fn serving_node(&self) -> Result<&NodeHandle, ApiProblem> {
        self.cluster
            .node()
            .driver_handle()
            .ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "this node has no services"))
    }

    pub(crate) async fn service_named(&self, name: &str) -> Result<ServiceEntry, ApiProblem> {
        take_entry(self.cluster.catalog().list().await?, name, ApiProblem::service_not_found)
    }

    async fn edit_service(&self, name: &str, edit: EntryEdit) -> Result<(ServiceEntry, EntryStamps), ApiProblem> {
        clock::confirmed().await;
        let (all, stamps) = self.cluster.catalog().begin_edit(name, edit, clock::now().wall_ms).await?;
        Ok((take_entry(all, name, ApiProblem::service_not_found)?, stamps))
    }

    /// Stores a service, or replaces the one of its name. Replicas that would be the same keep running.
    pub async fn add_service(&self, mut request: ServiceRequest) -> Result<ServiceView, ApiProblem> {
        let invalid = |why| InvalidRequest::new("name", format!("{:?} is not a valid name: it {why}", request.name));
        let name = checked_name(&request.name).map_err(invalid)?;
        TaskSubmitter::new(self.cluster).hide_stored_inputs(&mut request.task).await?;
        let options = template::options(&request)?;
        let least = request.replicas.or(request.replicas_max.map(|_| 1));
        let replicas = least.map(|least| checked_count((least, request.replicas_max))).transpose()?;
        let options = self.options_to_store(&name, &request, options).await?;
        let (template, what) = template::of(self.cluster, &name, &request, &options).await?;
        let edit = if replicas.is_some() { EntryEdit::DefineAndSet } else { EntryEdit::Define };
        clock::confirmed().await;
        let (mut all, stamps) =
            self.cluster.catalog().begin_edit::<ServiceKind>(&name, edit, clock::now().wall_ms).await?;
        let before = all.remove(&name);
        if all.len() >= SERVICES_MAX {
            return Err(InvalidRequest::new("service", format!("is one too many; the limit is {SERVICES_MAX}")).into());
        }
        let replicas = replicas.or(before.as_ref().map(count_of)).unwrap_or((1, None));
        check_replicas((&template, &options), replicas)?;
        let task = template.task(ReplicaId { service: &name, revision: 0, number: 0 });
        task.iter().try_for_each(|task| connect::check_ports(task, &name, options.port, &all))?;
        let connects = task.iter().any(|task| task.spec.required_permissions.contains(CONNECT_CAPABILITY));
        if options.publish && connects && self.cluster.is_of_guest(None).await? {
            return Err(InvalidRequest::new("publish", "cannot be set with `connect`: this device is a guest").into());
        }
        VolumeOperations::new(self.cluster)
            .declare_standing(StandingUser::Service(name.clone()), task.as_slice())
            .await?;

        if let Some(before) = &before
            && self.cluster.catalog().payload(before).await.is_ok_and(|stored| stored == template)
        {
            let is_same = count_of(before) == replicas;
            return if is_same { self.show_service(&name).await } else { self.scale_service(&name, replicas).await };
        }

        let version = next_version(before.as_ref()).max(stamps.defined);
        let revision = stamps.revision;
        let watched = template::is_watched(&request.task).then_some(revision);
        let (replicas, replicas_max) = replicas;
        let form = DefinitionForm::default();
        let spec = ServiceSpec { version, revision, replicas, replicas_max, what, options, watched, form };
        self.store_service(&name, (spec, stamps), &template, before).await
    }

    /// Keeps the options of the stored revision if the request only repeats that revision, so that nothing restarts.
    async fn options_to_store(
        &self,
        name: &str,
        request: &ServiceRequest,
        options: ServeOptions,
    ) -> Result<ServeOptions, ApiProblem> {
        if let Ok(stored) = self.service_named(name).await
            && let Some(earlier) = options_of_earlier_revision(&options, &stored.metadata.options)
        {
            let (repeated, _) = template::of(self.cluster, name, request, &earlier).await?;
            if self.cluster.catalog().payload(&stored).await.is_ok_and(|template| template == repeated) {
                return Ok(earlier);
            }
        }
        Ok(options)
    }

    /// Changes the number of replicas.
    pub async fn scale_service(&self, name: &str, replicas: ReplicaCount) -> Result<ServiceView, ApiProblem> {
        let replicas = checked_count(replicas)?;
        self.change_service(name, EntryEdit::Set, Some(replicas)).await
    }

    /// Begins a new revision with the same command.
    pub async fn restart_service(&self, name: &str) -> Result<ServiceView, ApiProblem> {
        self.change_service(name, EntryEdit::Restart, None).await
    }

    /// Stops a service while its `files` are restored, and starts an earlier revision on them. The present one must not
    /// see those files, not even for a moment.
    pub(crate) async fn revert_service(
        &self,
        name: &str,
        ServiceRevision { what, options, form, template }: ServiceRevision,
        files: impl Future<Output = Result<(), ApiProblem>>,
    ) -> Result<(), ApiProblem> {
        let replicas = self.service_named(name).await?.metadata.replicas;
        self.scale_service(name, (0, None)).await?;
        if let Err(problem) = async {
            self.cancel_replicas(name).await?;
            files.await
        }
        .await
        {
            return self.scale_service(name, (replicas, None)).await.and(Err(problem));
        }

        let task = template.task(ReplicaId { service: name, revision: 0, number: 0 });
        VolumeOperations::new(self.cluster)
            .declare_standing(StandingUser::Service(name.to_owned()), task.as_slice())
            .await?;
        let (before, stamps) = self.edit_service(name, EntryEdit::DefineAndSet).await?;
        let version = next_version(Some(&before)).max(stamps.defined);
        let revision = stamps.revision;
        let spec = ServiceSpec { version, revision, replicas, replicas_max: None, what, options, watched: None, form };
        let replaced = before.versions().map(|it| it.stored_as).collect();
        self.store_service(name, (spec, stamps), &template, None).await?;
        self.cluster.catalog().remove_versions(replaced).await
    }

    async fn cancel_replicas(&self, name: &str) -> Result<(), ApiProblem> {
        let node = self.serving_node()?;
        for (task, _) in node.seen_replicas().await?.into_iter().filter(|(_, it)| it.service == name) {
            node.cancel(task).await?;
        }
        Ok(())
    }

    /// Stores a service again with the command that it has.
    async fn change_service(
        &self,
        name: &str,
        edit: EntryEdit,
        replicas: Option<ReplicaCount>,
    ) -> Result<ServiceView, ApiProblem> {
        let (before, stamps) = self.edit_service(name, edit).await?;
        let name = before.name.clone();
        let template = self.cluster.catalog().payload(&before).await?;
        let version = next_version(Some(&before));
        let replicas = replicas.unwrap_or(count_of(&before));
        if edit == EntryEdit::Set {
            check_replicas((&template, &before.metadata.options), replicas)?;
        }
        let (replicas, replicas_max) = replicas;
        let spec =
            ServiceSpec { version, revision: stamps.revision, replicas, replicas_max, ..before.metadata.clone() };
        self.store_service(&name, (spec, stamps), &template, Some(before)).await
    }

    /// Only the oldest revision and those that serve stay beside it: one of them counts again if this one fails.
    async fn store_service(
        &self,
        name: &str,
        (spec, stamps): (ServiceSpec, EntryStamps),
        template: &ReplicaTemplate,
        before: Option<ServiceEntry>,
    ) -> Result<ServiceView, ApiProblem> {
        let bytes = serde_json::to_vec(template).map_or(0, |json| json.len());
        if bytes > PAYLOAD_BYTES_MAX {
            let why = format!("is {bytes} bytes long; the limit is {PAYLOAD_BYTES_MAX}");
            return Err(InvalidRequest::too_large("task", why).into());
        }

        let blobs: Vec<_> = template.spec().iter().flat_map(|it| &it.blobs).map(|blob| blob.hash.to_string()).collect();
        let entry = NewEntry::<ServiceKind> { name, metadata: &spec, payload: template, blobs: &blobs };
        // Once the new revision is stored, a keeper may at once stop a replica to make room for it.
        let mut fallbacks = view::ready_revisions(name, &self.serving_node()?.seen_replicas().await?);
        let stored = self.cluster.catalog().add(&entry, Some(stamps)).await?;

        let older: Vec<_> = before.iter().flat_map(ServiceEntry::versions).collect();
        fallbacks.extend(older.first().map(|it| it.metadata.revision));
        fallbacks.remove(&spec.revision);

        let outdated = older.iter().filter(|it| !fallbacks.contains(&it.metadata.revision)).map(|it| it.stored_as);
        self.cluster.catalog().remove_versions(outdated.collect()).await?;
        let mut view = view::of(self.cluster, name, spec, &self.serving_node()?.seen_replicas().await?).await;
        view.ack_devices = stored.ack_devices;
        Ok(view)
    }

    /// The cluster's services by name.
    pub async fn list_services(&self) -> Result<Vec<ServiceView>, ApiProblem> {
        let all = self.cluster.catalog().list::<ServiceKind>().await?;
        let mut views = Vec::new();
        let replicas = self.serving_node()?.seen_replicas().await?;
        for (name, service) in all {
            views.push(view::of(self.cluster, &name, service.metadata, &replicas).await);
        }
        Ok(views)
    }

    /// A service with its replicas.
    pub async fn show_service(&self, name: &str) -> Result<ServiceView, ApiProblem> {
        let ServiceEntry { name, metadata, .. } = self.service_named(name).await?;
        Ok(view::of(self.cluster, &name, metadata, &self.serving_node()?.seen_replicas().await?).await)
    }

    /// Removes a service, and cancels its replicas.
    pub async fn remove_service(&self, name: &str) -> Result<ServiceView, ApiProblem> {
        let (newest, stamps) = self.edit_service(name, EntryEdit::Remove).await?;
        let node = self.serving_node()?;
        self.cluster.catalog().remove(&newest, stamps).await?;
        self.cancel_replicas(&newest.name).await?;
        node.notifier().end(&keeper::trouble_key(&newest.name), &format!("{} was removed", newest.name));
        let mut view = view::of(self.cluster, &newest.name, newest.metadata, &node.seen_replicas().await?).await;
        view.status = ServiceStatus::Stopped;
        view.detail = None;
        Ok(view)
    }
}

const fn count_of(service: &ServiceEntry) -> ReplicaCount {
    (service.metadata.replicas, service.metadata.replicas_max)
}

fn check_replicas(
    (template, options): (&ReplicaTemplate, &ServeOptions),
    (least, most): ReplicaCount,
) -> Result<(), InvalidRequest> {
    if most.unwrap_or(least) > 1 && template.spec().as_ref().and_then(volume_permission).is_some() {
        return Err(InvalidRequest::new("replicas", "must be 0 or 1: one command at a time has a volume"));
    } else if most.is_some() && options.port.is_none() {
        return Err(InvalidRequest::new(
            "replicas",
            "can be a range only with a `port` (--port), whose load it follows",
        ));
    }
    Ok(())
}

fn checked_count((least, most): ReplicaCount) -> Result<ReplicaCount, InvalidRequest> {
    let why = match most.unwrap_or(least) {
        most if most > REPLICAS_MAX => format!("{most} is out of range; it must be 0 to {REPLICAS_MAX}"),
        most if most < least => format!("{least}-{most} is not a range; write the smaller number first"),
        most if most == least => return Ok((least, None)),
        _ if least == 0 => "must begin at 1; `idle` (--idle) stops the last program while nobody needs it".to_owned(),
        _ => return Ok((least, most)),
    };
    Err(InvalidRequest::new("replicas", why))
}

/// The version after those of a service.
fn next_version(before: Option<&ServiceEntry>) -> u64 {
    before
        .into_iter()
        .flat_map(ServiceEntry::versions)
        .map(|it| it.metadata.version.saturating_add(1))
        .max()
        .unwrap_or(0)
}
