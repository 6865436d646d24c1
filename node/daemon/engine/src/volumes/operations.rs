//! Lists, moves, restores and removes volumes, and checks the tasks that name one.

use super::VolumeOperations;
use super::{VolumeAuthor, named_volumes, trouble_key};
use crate::handle::NodeApi;
use crate::handle::NodeHandle;
use crate::operations::ClusterOperations;
use crate::operations::listed_devices::ListedDevices;
use crate::schedules::scheduled_requests;
use crate::services::ServiceOperations;
use rc_node_base::names::composed;
use rc_node_model::api::{InvalidRequest, VolumeMoveRequest, VolumeRestoreRequest, VolumeView};
use rc_node_model::catalog::ScheduleKind;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::serve::{ServiceKind, checked_name};
use rc_node_model::task_types::volume::{VolumeUse, reads_volume};
use rc_node_volumes::VOLUMES_MAX;
use rc_scheduler::volume::{VOLUME_PREFIX, volume_permission};
use rc_scheduler::{NewTask, TaskSpec};
use std::collections::BTreeSet;

/// A service or a schedule that names a volume.
#[derive(PartialEq)]
pub(crate) enum StandingUser {
    Service(String),
    Schedule(String),
}

impl std::fmt::Display for StandingUser {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Service(name) => write!(f, "service {name}"),
            Self::Schedule(name) => write!(f, "schedule {name}"),
        }
    }
}

impl<N: NodeApi> VolumeOperations<'_, N> {
    async fn volume_node(&self) -> Result<&NodeHandle, ApiProblem> {
        let node = self
            .cluster
            .node()
            .driver_handle()
            .ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "this node has no volumes"))?;
        if self.cluster.is_of_guest(None).await? {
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
        // Each check asks all devices, and the tasks of a batch are alike.
        if let Some(index) = tasks.iter().position(|task| reads_volume(&task.spec)) {
            self.check_snapshot(&tasks[index]).await.map_err(|error| at(error, index))?;
        }

        let mut names = None;
        for (index, task) in tasks.iter().enumerate() {
            let Some(name) = volume_permission(&task.spec).and_then(|name| name.strip_prefix(VOLUME_PREFIX)) else {
                continue;
            };
            let Some(node) = self.cluster.node().driver_handle() else { continue };
            let refused = |field, why: &str| Err(at(InvalidRequest::new(field, why), index).into());
            if names.is_none() && self.cluster.is_of_guest(None).await? {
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

    async fn check_snapshot(&self, task: &NewTask) -> Result<(), InvalidRequest> {
        let entry = CommandPayload::decode(&task.payload).snapshot.read();
        let Some(wanted) = entry.and_then(|entry| VolumeUse::parse(&entry).ok()) else { return Ok(()) };
        let known = self.show_volume(&wanted.name).await;
        known.map(drop).map_err(|problem| InvalidRequest::new("payload.snapshot", problem.detail))
    }

    /// Creates the volumes of a service or a schedule, and stores their settings.
    pub(crate) async fn declare_standing(&self, user: StandingUser, tasks: &[NewTask]) -> Result<(), ApiProblem> {
        let Some(node) = self.cluster.node().driver_handle() else { return Ok(()) };
        for (name, task) in named_volumes(tasks) {
            let users = self.standing_users(&name).await?;
            for other in &users {
                if let (StandingUser::Schedule(_), StandingUser::Service(service)) = (&user, other)
                    && ServiceOperations::new(self.cluster).show_service(service).await?.replicas > 0
                {
                    let why = format!("the {other} has the volume {name}, so no run of this schedule would get it");
                    return Err(ApiProblem::volume_refused(why)
                        .hint(format!("to read its files while the service runs, write --snapshot {name}:DIR")));
                }
            }

            let author = if users.iter().eq([&user]) { VolumeAuthor::OnlyUser } else { VolumeAuthor::Standing };
            node.declare_volume(&name, task, author).await?;
        }
        Ok(())
    }

    /// The cluster's volumes by name.
    pub async fn list_volumes(&self) -> Result<Vec<VolumeView>, ApiProblem> {
        let node = self.volume_node().await?;
        Ok(node.volumes().list(&node.volume_host(), &self.cluster.names().await, true).await)
    }

    /// The same without a question to devices that have none; nothing for a guest.
    pub(crate) async fn known_volumes(&self) -> Vec<VolumeView> {
        let Ok(node) = self.volume_node().await else { return Vec::new() };
        node.volumes().list(&node.volume_host(), &self.cluster.names().await, cfg!(windows)).await
    }

    /// A volume with its snapshots.
    pub async fn show_volume(&self, name: &str) -> Result<VolumeView, ApiProblem> {
        let node = self.volume_node().await?;
        node.volumes().show(&node.volume_host(), &self.cluster.names().await, &composed(name)).await
    }

    /// Makes a snapshot of a volume, unless nothing has changed.
    pub async fn snapshot_volume(&self, name: &str) -> Result<VolumeView, ApiProblem> {
        let node = self.volume_node().await?;
        node.volumes().snapshot_now(&node.volume_host(), &self.cluster.names().await, &composed(name)).await?;
        self.show_volume(name).await
    }

    /// Moves a volume, and waits until it has arrived.
    pub async fn move_volume(&self, name: &str, request: VolumeMoveRequest) -> Result<VolumeView, ApiProblem> {
        let node = self.volume_node().await?;
        let to = ListedDevices::of(self.cluster).await?.find(&request.device)?.id;
        let view = self.show_volume(name).await?;
        if view.used_by.is_none() && self.standing_users(&view.name).await?.is_empty() {
            node.volumes().forget_needs(&node.volume_host(), &view.name).await;
        }

        node.volumes()
            .move_to(&node.volume_host(), &self.cluster.names().await, &composed(name), to, request.force)
            .await?;
        self.show_volume(name).await
    }

    /// Replaces the files of a volume with those of a snapshot or of a stored directory.
    pub async fn restore_volume(&self, name: &str, request: VolumeRestoreRequest) -> Result<VolumeView, ApiProblem> {
        let node = self.volume_node().await?;
        let name = checked_name(name).map_err(|why| InvalidRequest::new("name", why))?;
        let source = match (request.snapshot, request.blob) {
            (Some(number), None) => node.volumes().root_of(&node.volume_host(), &name, number).await?,
            (None, Some(blob)) => {
                let stored = blob.parse().ok().and_then(|hash| node.blobs().here(&hash));
                let root = stored.ok_or_else(|| InvalidRequest::new("blob", "is not stored on this device"))?;
                self.create_volume(node, &name).await?;
                (root, None)
            }
            _ => return Err(InvalidRequest::new("snapshot", "give `snapshot` or `blob`, and not both").into()),
        };

        let restored = VolumeOperations::new(&ClusterOperations::new(node.detached()))
            .restore_with(name.clone(), source, request.revision)
            .await?;
        let mut view = self.show_volume(&name).await?;
        view.revision_restored = restored;
        Ok(view)
    }

    /// Creates a volume that any command may use, unless it exists.
    async fn create_volume(&self, node: &NodeHandle, name: &str) -> Result<(), ApiProblem> {
        let known = self.list_volumes().await?;
        if known.iter().any(|volume| volume.name == name) {
            return Ok(());
        } else if known.len() >= VOLUMES_MAX {
            return Err(
                InvalidRequest::new("name", format!("is one too many; the limit is {VOLUMES_MAX} volumes")).into()
            );
        }

        let spec = TaskSpec { task_type: CommandPayload::TASK_TYPE.to_owned(), ..TaskSpec::idempotent() };
        Ok(node.declare_volume(name, &NewTask::new(spec, b"{}"[..].into()), VolumeAuthor::Task).await?)
    }

    /// Removes a volume, or a snapshot of it that was set aside. Returns the volume as it was.
    pub async fn remove_volume(&self, name: &str, snapshot: Option<u64>) -> Result<VolumeView, ApiProblem> {
        let node = self.volume_node().await?;
        let view = self.show_volume(name).await?;
        if snapshot.is_none()
            && let Some(user) =
                self.standing_users(&view.name).await?.first().map(ToString::to_string).or(view.used_by.clone())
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

    pub(super) async fn standing_users(&self, volume: &str) -> Result<Vec<StandingUser>, ApiProblem> {
        let mut users = Vec::new();
        for (name, entry) in self.cluster.catalog().list::<ServiceKind>().await? {
            let spec = self.cluster.catalog().payload(&entry).await?.spec();
            if spec
                .as_ref()
                .and_then(volume_permission)
                .is_some_and(|it| it.strip_prefix(VOLUME_PREFIX) == Some(volume))
            {
                users.push(StandingUser::Service(name));
            }
        }

        for (name, entry) in self.cluster.catalog().list::<ScheduleKind>().await? {
            let tasks = scheduled_requests(&name, &self.cluster.catalog().payload(&entry).await?).unwrap_or_default();
            let mut used =
                tasks.iter().filter_map(|task| VolumeUse::of(&CommandPayload::decode(task.payload.get().as_bytes())));
            if used.any(|it| it.name == volume) {
                users.push(StandingUser::Schedule(name));
            }
        }
        Ok(users)
    }
}
