//! Stores, lists, scales, restarts and removes services, and opens ports that lead to them.

mod keeper;
mod ports;
mod template;
mod view;

pub(super) use keeper::{keep_services, publish_replicas};
pub(crate) use ports::keep_port;

use super::ClusterService;
use crate::driver::NodeHandle;
use crate::node::api::NodeApi;
use rc_node_base::{clock, names};
use rc_node_model::api::{InvalidRequest, REPLICAS_MAX, ServiceRequest, ServiceStatus, ServiceView};
use rc_node_model::catalog::{CatalogEntry, CatalogKind, NewEntry};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::serve::{ReplicaTemplate, ServiceKind, ServiceSpec, checked_name};
use rc_scheduler::PAYLOAD_BYTES_MAX;
use std::collections::BTreeMap;

/// Most services of a cluster: a device lists its replicas in its record.
const SERVICES_MAX: usize = 64;

type ServiceEntry = CatalogEntry<ServiceKind>;

/// The definitions of one service.
pub(super) struct ServiceVersions {
    pub(super) newest: ServiceEntry,
    /// The oldest first.
    older: Vec<ServiceEntry>,
}

impl<N: NodeApi> ClusterService<N> {
    fn serving_node(&self) -> Result<&NodeHandle, ApiProblem> {
        self.node().driver_handle().ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "this node has no services"))
    }

    pub(super) async fn all_services(&self) -> Result<BTreeMap<String, ServiceVersions>, ApiProblem> {
        let (mut entries, mut all) = (self.catalog().versions::<ServiceKind>().await?, BTreeMap::new());
        entries.sort_by_key(|entry| (entry.metadata.version, entry.stored_as));
        for newest in entries {
            let before = all.remove(&newest.name);
            let older = before.into_iter().flat_map(|it: ServiceVersions| it.older.into_iter().chain([it.newest]));
            all.insert(newest.name.clone(), ServiceVersions { newest, older: older.collect() });
        }
        Ok(all)
    }

    async fn service_named(&self, name: &str) -> Result<ServiceVersions, ApiProblem> {
        let mut all = self.all_services().await?;
        all.remove(&names::composed(name)).ok_or_else(|| {
            let hint = ServiceKind::unknown_name_hint(name, all.keys().map(String::as_str));
            ApiProblem::service_not_found(format!("no service is named {name:?}")).hint(hint)
        })
    }

    /// Stores a service, or replaces the one of its name. Replicas that would be the same keep running.
    #[doc(hidden)]
    pub async fn add_service(&self, request: ServiceRequest) -> Result<ServiceView, ApiProblem> {
        let invalid = |why| InvalidRequest::new("name", format!("{:?} is not a valid name: it {why}", request.name));
        let name = checked_name(&request.name).map_err(invalid)?;
        let (options, replicas) = (template::options(&request)?, request.replicas.map(checked_count).transpose()?);
        let (template, what) = template::of(self, &name, &request.task, &options).await?;
        let mut all = self.all_services().await?;
        let before = all.remove(&name);
        if all.len() >= SERVICES_MAX {
            return Err(InvalidRequest::new("service", format!("is one too many; the limit is {SERVICES_MAX}")).into());
        }
        let replicas = replicas.or(before.as_ref().map(|before| before.newest.metadata.replicas)).unwrap_or(1);
        if let Some(newest) = before.as_ref().map(|before| &before.newest)
            && self.catalog().payload(newest).await.is_ok_and(|stored| stored == template)
        {
            let is_same = newest.metadata.replicas == replicas;
            return if is_same { self.show_service(&name).await } else { self.scale_service(&name, replicas).await };
        }
        let version = next_version(before.as_ref()).await;
        let watched = template::is_watched(&request.task).then_some(version);
        self.store_service(
            &name,
            ServiceSpec { version, revision: version, replicas, what, options, watched },
            &template,
            before,
        )
        .await
    }

    /// Changes the number of replicas.
    #[doc(hidden)]
    pub async fn scale_service(&self, name: &str, replicas: u32) -> Result<ServiceView, ApiProblem> {
        let replicas = checked_count(replicas)?;
        self.change_service(name, |spec| spec.replicas = replicas).await
    }

    /// Begins a new revision with the same command.
    #[doc(hidden)]
    pub async fn restart_service(&self, name: &str) -> Result<ServiceView, ApiProblem> {
        self.change_service(name, |spec| spec.revision = spec.version).await
    }

    async fn change_service(
        &self,
        name: &str,
        change: impl FnOnce(&mut ServiceSpec),
    ) -> Result<ServiceView, ApiProblem> {
        let before = self.service_named(name).await?;
        let (name, template) = (before.newest.name.clone(), self.catalog().payload(&before.newest).await?);
        let mut spec = ServiceSpec { version: next_version(Some(&before)).await, ..before.newest.metadata.clone() };
        change(&mut spec);
        self.store_service(&name, spec, &template, Some(before)).await
    }

    /// Of the other revisions, only the oldest and those that serve stay: one of them counts again if this one fails.
    async fn store_service(
        &self,
        name: &str,
        spec: ServiceSpec,
        template: &ReplicaTemplate,
        before: Option<ServiceVersions>,
    ) -> Result<ServiceView, ApiProblem> {
        let bytes = serde_json::to_vec(template).map_or(0, |json| json.len());
        if bytes > PAYLOAD_BYTES_MAX {
            let why = format!("is {bytes} bytes long; the limit is {PAYLOAD_BYTES_MAX}");
            return Err(InvalidRequest::too_large("task", why).into());
        }
        let blobs: Vec<_> = template.spec().iter().flat_map(|it| &it.blobs).map(|blob| blob.hash.to_string()).collect();
        let entry = NewEntry::<ServiceKind> { name, metadata: &spec, payload: template, blobs: &blobs };
        let stored = self.catalog().add(&entry).await?;
        let older: Vec<_> = before.into_iter().flat_map(|it| it.older.into_iter().chain([it.newest])).collect();
        let mut fallbacks = view::ready_revisions(name, &self.serving_node()?.seen_replicas().await?);
        fallbacks.extend(older.first().map(|it| it.metadata.revision));
        fallbacks.remove(&spec.revision);
        let outdated = older.iter().filter(|it| !fallbacks.contains(&it.metadata.revision)).map(|it| it.stored_as);
        self.catalog().remove_versions(outdated.collect()).await?;
        let mut view = view::of(self, name, spec, &self.serving_node()?.seen_replicas().await?).await;
        view.ack_devices = stored.ack_devices;
        Ok(view)
    }

    /// The cluster's services by name.
    #[doc(hidden)]
    pub async fn list_services(&self) -> Result<Vec<ServiceView>, ApiProblem> {
        let (all, mut views) = (self.all_services().await?, Vec::new());
        let replicas = self.serving_node()?.seen_replicas().await?;
        for (name, versions) in all {
            views.push(view::of(self, &name, versions.newest.metadata, &replicas).await);
        }
        Ok(views)
    }

    /// A service with its replicas.
    #[doc(hidden)]
    pub async fn show_service(&self, name: &str) -> Result<ServiceView, ApiProblem> {
        let ServiceEntry { name, metadata, .. } = self.service_named(name).await?.newest;
        Ok(view::of(self, &name, metadata, &self.serving_node()?.seen_replicas().await?).await)
    }

    /// Removes a service, and cancels its replicas.
    #[doc(hidden)]
    pub async fn remove_service(&self, name: &str) -> Result<ServiceView, ApiProblem> {
        let (ServiceVersions { newest, older }, node) = (self.service_named(name).await?, self.serving_node()?);
        self.catalog().remove_versions(older.iter().chain([&newest]).map(|it| it.stored_as).collect()).await?;
        for (task, _) in node.seen_replicas().await?.into_iter().filter(|(_, it)| it.service == newest.name) {
            node.cancel(task).await?;
        }
        node.notifier().end(&keeper::trouble_key(&newest.name), &format!("{} was removed", newest.name));
        let mut view = view::of(self, &newest.name, newest.metadata, &node.seen_replicas().await?).await;
        (view.status, view.detail) = (ServiceStatus::Stopped, None);
        Ok(view)
    }

    /// The approvals of the services with secrets.
    pub(super) async fn service_approvals(&self) -> Result<Vec<rc_node_model::secrets::TaskApproval>, ApiProblem> {
        let mut approvals = Vec::new();
        for entry in self.catalog().versions::<ServiceKind>().await? {
            let spec = self.catalog().payload(&entry).await.ok().and_then(|template| template.spec());
            approvals.extend(spec.as_ref().and_then(rc_node_model::secrets::TaskApproval::of));
        }
        Ok(approvals)
    }
}

fn checked_count(replicas: u32) -> Result<u32, InvalidRequest> {
    let why = || format!("{replicas} is out of range; it must be 0 to {REPLICAS_MAX}");
    (replicas <= REPLICAS_MAX).then_some(replicas).ok_or_else(|| InvalidRequest::new("replicas", why()))
}

/// A change counts even if this device's clock is behind that of the one before.
async fn next_version(before: Option<&ServiceVersions>) -> u64 {
    let least = before.map_or(0, |before| before.newest.metadata.version.saturating_add(1));
    clock::confirmed().await;
    least.max(clock::now().wall_ms)
}
