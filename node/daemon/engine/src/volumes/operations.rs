//! Lists, moves and removes volumes, and checks the tasks that name one.

use super::trouble_key;
use crate::driver::NodeHandle;
use crate::node::api::NodeApi;
use crate::operations::ClusterOperations;
use crate::operations::listed_devices::ListedDevices;
use crate::schedules::scheduled_requests;
use rc_node_base::names::composed;
use rc_node_model::api::{InvalidRequest, VolumeMoveRequest, VolumeView};
use rc_node_model::catalog::ScheduleKind;
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::serve::ServiceKind;
use rc_node_model::task_types::volume::VolumeUse;
use rc_node_volumes::VOLUMES_MAX;
use rc_scheduler::NewTask;
use rc_scheduler::volume::{VOLUME_PREFIX, volume_permission};
use std::collections::BTreeSet;

impl<N: NodeApi> ClusterOperations<N> {
    async fn volume_node(&self) -> Result<&NodeHandle, ApiProblem> {
        let node = self
            .node()
            .driver_handle()
            .ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "this node has no volumes"))?;
        if self.is_of_guest(None).await? {
            return Err(ApiProblem::volume_refused(
                "this device is a guest, and guests have no part in volumes".to_owned(),
            ));
        }
        Ok(node)
    }

    /// Refuses new tasks whose volumes cannot be used. `at` adds the task's place to an error.
    pub(crate) async fn check_volumes(
        &self,
        tasks: &[NewTask],
        at: &(dyn Fn(InvalidRequest, usize) -> InvalidRequest + Sync),
    ) -> Result<(), ApiProblem> {
        let mut names = None;
        for (index, task) in tasks.iter().enumerate() {
            let Some(name) = volume_permission(&task.spec).and_then(|name| name.strip_prefix(VOLUME_PREFIX)) else {
                continue;
            };
            let Some(node) = self.node().driver_handle() else { continue };
            let refused = |field, why: &str| Err(at(InvalidRequest::new(field, why), index).into());
            if names.is_none() && self.is_of_guest(None).await? {
                return refused("payload.volume", "cannot be set: this device is a guest");
            }

            let names = names.get_or_insert_with(|| BTreeSet::from_iter(node.volumes().names()));
            if names.insert(name.to_owned()) && names.len() > VOLUMES_MAX {
                return refused("payload.volume", &format!("is one too many; the limit is {VOLUMES_MAX} volumes"));
            } else if task.spec.speculative {
                return refused("speculative", "cannot be set: one command at a time has a volume");
            }
        }
        Ok(())
    }

    /// The cluster's volumes by name.
    #[doc(hidden)]
    pub async fn list_volumes(&self) -> Result<Vec<VolumeView>, ApiProblem> {
        let node = self.volume_node().await?;
        Ok(node.volumes().list(&node.volume_host(), &self.names().await, true).await)
    }

    /// The same without a question to devices that have none; nothing for a guest.
    pub(crate) async fn known_volumes(&self) -> Vec<VolumeView> {
        let Ok(node) = self.volume_node().await else { return Vec::new() };
        node.volumes().list(&node.volume_host(), &self.names().await, cfg!(windows)).await
    }

    /// A volume with its snapshots.
    #[doc(hidden)]
    pub async fn show_volume(&self, name: &str) -> Result<VolumeView, ApiProblem> {
        let node = self.volume_node().await?;
        node.volumes().show(&node.volume_host(), &self.names().await, &composed(name)).await
    }

    /// Makes a snapshot of a volume, unless nothing has changed.
    #[doc(hidden)]
    pub async fn snapshot_volume(&self, name: &str) -> Result<VolumeView, ApiProblem> {
        let node = self.volume_node().await?;
        node.volumes().snapshot_now(&node.volume_host(), &self.names().await, &composed(name)).await?;
        self.show_volume(name).await
    }

    /// Moves a volume, and waits until it has arrived.
    #[doc(hidden)]
    pub async fn move_volume(&self, name: &str, request: VolumeMoveRequest) -> Result<VolumeView, ApiProblem> {
        let node = self.volume_node().await?;
        let to = ListedDevices::of(self).await?.find(&request.device)?.id;
        let view = self.show_volume(name).await?;
        if view.used_by.is_none() && self.standing_user(&view.name).await?.is_none() {
            node.volumes().forget_needs(&node.volume_host(), &view.name).await;
        }

        node.volumes().move_to(&node.volume_host(), &self.names().await, &composed(name), to, request.force).await?;
        self.show_volume(name).await
    }

    /// Removes a volume, or a snapshot of it that was set aside. Returns the volume as it was.
    #[doc(hidden)]
    pub async fn remove_volume(&self, name: &str, snapshot: Option<u64>) -> Result<VolumeView, ApiProblem> {
        let node = self.volume_node().await?;
        let view = self.show_volume(name).await?;
        if snapshot.is_none()
            && let Some(user) = self.standing_user(&view.name).await?.or(view.used_by.clone())
        {
            return Err(
                ApiProblem::volume_refused(format!("the {user} uses the volume {name}")).hint("remove that first")
            );
        }

        node.volumes().remove(&node.volume_host(), &view.name, snapshot).await?;
        let set_aside = view.snapshots.iter().filter(|it| it.set_aside).map(|it| Some(it.number));
        for ended in set_aside.chain([None]).filter(|number| snapshot.is_none() || *number == snapshot) {
            node.notifier().end(&trouble_key(&view.name, ended), &format!("it was removed from the volume {name}"));
        }
        Ok(view)
    }

    /// A service or a schedule that names a volume, in words.
    async fn standing_user(&self, volume: &str) -> Result<Option<String>, ApiProblem> {
        for (name, entry) in self.catalog().list::<ServiceKind>().await? {
            let spec = self.catalog().payload(&entry).await?.spec();
            if spec
                .as_ref()
                .and_then(volume_permission)
                .is_some_and(|it| it.strip_prefix(VOLUME_PREFIX) == Some(volume))
            {
                return Ok(Some(format!("service {name}")));
            }
        }
        for (name, entry) in self.catalog().list::<ScheduleKind>().await? {
            let tasks = scheduled_requests(&name, &self.catalog().payload(&entry).await?).unwrap_or_default();
            let mut used =
                tasks.iter().filter_map(|task| VolumeUse::of(&CommandPayload::decode(task.payload.get().as_bytes())));
            if used.any(|it| it.name == volume) {
                return Ok(Some(format!("schedule {name}")));
            }
        }
        Ok(None)
    }
}
