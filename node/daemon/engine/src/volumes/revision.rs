//! Keeps the definition of a service or a schedule with the snapshots of its volume, and returns to it.
//!
//! A revision is a list of all blobs that the definition needs, followed by the definition as JSON.

use super::VolumeOperations;
use crate::handle::NodeHandle;
use crate::schedules::ScheduleOperations;
use crate::services::ServiceOperations;
use rc_node_model::api::{ScheduledWork, VolumeStatus};
use rc_node_model::capabilities::{HERE_CAPABILITY, PARTS_CAPABILITY};
use rc_node_model::catalog::ScheduleKind;
use rc_node_model::command::software_notes::software_of;
use rc_node_model::problem::ApiProblem;
use rc_node_model::reports::DriverError;
use rc_node_model::serve::{ReplicaTemplate, ServeOptions, ServiceKind};
use rc_node_model::stored_forms::DefinitionForm;
use rc_node_store::blobs::{LIST_MEMBERS_MAX, encode_list, read_list};
use rc_scheduler::BlobRef;
use rc_scheduler::service::ReplicaId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

use super::StandingUser;

/// The parts of a service that an update changes.
#[derive(Serialize, Deserialize)]
pub(crate) struct ServiceRevision {
    pub(crate) what: String,
    pub(crate) options: ServeOptions,
    #[serde(rename = "before_0_3")]
    pub(crate) form: DefinitionForm,
    pub(crate) template: ReplicaTemplate,
}

/// The same for a schedule.
#[derive(Serialize, Deserialize)]
pub(crate) struct ScheduleRevision {
    pub(crate) what: String,
    pub(crate) work: ScheduledWork,
    pub(crate) blobs: Vec<BlobRef>,
}

/// A revision with the name of its service or schedule.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum StoredRevision {
    Service(String, ServiceRevision),
    Schedule(String, ScheduleRevision),
}

impl StoredRevision {
    fn user(&self) -> StandingUser {
        match self {
            Self::Service(name, _) => StandingUser::Service(name.clone()),
            Self::Schedule(name, _) => StandingUser::Schedule(name.clone()),
        }
    }

    /// Whether a restore returns to it unasked. The data of a plain `volume` is restored for the current command.
    fn belongs_to_files(&self) -> bool {
        let Self::Service(_, revision) = self else { return true };
        let required = revision.template.spec().map(|spec| spec.required_permissions).unwrap_or_default();
        required.contains(HERE_CAPABILITY) || required.contains(PARTS_CAPABILITY)
    }
}

impl VolumeOperations<'_, NodeHandle> {
    /// Stores the revision of the replica with the key `label`, or else of the schedule that keeps its folder in a volume.
    pub(super) async fn store_revision(&self, volume: &str, label: &str) -> Option<BlobRef> {
        let (revision, named) = if let Some(id) = ReplicaId::parse(label) {
            let mut versions = self.cluster.catalog().versions::<ServiceKind>().await.ok()?.into_iter();
            let entry = versions.find(|it| it.name == id.service && it.metadata.revision == id.revision)?;
            let template = self.cluster.catalog().payload(&entry).await.ok()?;
            let spec = entry.metadata;
            let revision = ServiceRevision { what: spec.what, options: spec.options, form: spec.form, template };
            (StoredRevision::Service(entry.name, revision), entry.blobs)
        } else {
            let entry = self.cluster.catalog().list::<ScheduleKind>().await.ok()?.remove(volume)?;
            let work = self.cluster.catalog().payload(&entry).await.ok()?;
            let revision = ScheduleRevision { what: entry.metadata.what, work, blobs: entry.blobs.clone() };
            (StoredRevision::Schedule(entry.name, revision), entry.blobs)
        };

        let blobs = NodeHandle::blobs(self.cluster.node());
        let mut members = BTreeSet::new();
        for blob in named {
            members.insert(blobs.here(&blob.hash)?);
            members.extend(blobs.members(blob.hash).await.ok()?);
        }
        let list = (members.len() <= LIST_MEMBERS_MAX).then(|| encode_list(&Vec::from_iter(members)))?;
        blobs.put(&[list, serde_json::to_vec(&revision).ok()?].concat()[..], None, u64::MAX).await.ok()
    }

    async fn load_revision(&self, blob: BlobRef) -> Option<StoredRevision> {
        let blobs = NodeHandle::blobs(self.cluster.node());
        let bytes =
            blobs.load(blobs.ensure_for_task(blob.hash, None).await.ok()?, blobs.payload_bytes_max()).await.ok()?;
        let mut rest = &bytes[..];
        read_list(&mut rest).ok()??;
        serde_json::from_slice(rest).ok()
    }

    /// The ids of the locks that services have, or get back with a snapshot; `None` if a revision cannot be read now.
    pub(crate) async fn locks_of_revisions(&self) -> Option<BTreeSet<String>> {
        let mut templates = Vec::new();
        for entry in self.cluster.catalog().versions::<ServiceKind>().await.ok()? {
            templates.push(self.cluster.catalog().payload(&entry).await.ok()?);
        }
        for blob in self.cluster.node().volumes().revisions() {
            if let StoredRevision::Service(_, revision) = self.load_revision(blob).await? {
                templates.push(revision.template);
            }
        }

        let specs = templates.iter().filter_map(ReplicaTemplate::spec);
        Some(specs.filter_map(|spec| software_of(&spec).map(str::to_owned)).collect())
    }

    /// Replaces the files of a volume. Its service or schedule returns to `revision` if that is `wanted`, or by default if
    /// it belongs to the files. Returns whether it has, if it had another one.
    pub(super) async fn restore_with(
        &self,
        volume: String,
        (root, revision): (BlobRef, Option<BlobRef>),
        wanted: Option<bool>,
    ) -> Result<Option<bool>, ApiProblem> {
        let cluster = self.cluster.clone();
        // A client that leaves must not leave the service stopped.
        let restored = tokio::spawn(async move {
            let node = cluster.node();
            let names = cluster.names().await;
            let host = node.volume_host();
            let files = node.volumes().restore(&host, &names, &volume, root);
            let _pin = NodeHandle::blobs(node).pin(revision.map(|blob| blob.hash));
            match VolumeOperations::new(&cluster).revision_to_restore(&volume, revision, wanted).await? {
                Some((_, false)) => files.await.map(|()| Some(false)),
                Some((StoredRevision::Service(name, it), _)) => {
                    ServiceOperations::new(&cluster).revert_service(&name, it, files).await.map(|()| Some(true))
                }
                Some((StoredRevision::Schedule(name, it), _)) => {
                    ScheduleOperations::new(&cluster).revert_schedule(&name, it, files).await.map(|()| Some(true))
                }
                None => files.await.map(|()| None),
            }
        });
        restored.await.map_err(|_| DriverError::Stopping)?
    }

    /// The revision of a snapshot if its service or schedule has another one now, with whether to return to it.
    async fn revision_to_restore(
        &self,
        volume: &str,
        blob: Option<BlobRef>,
        wanted: Option<bool>,
    ) -> Result<Option<(StoredRevision, bool)>, ApiProblem> {
        let refused = |why: &str| {
            ApiProblem::volume_refused(format!("the volume {volume} is unchanged: {why}"))
                .hint("--files-only restores the files for the current command")
        };
        let gone = || refused("no online device has the revision of that snapshot");
        let Some(blob) = blob.filter(|_| wanted != Some(false)) else {
            return if wanted == Some(true) { Err(refused("that snapshot knows no revision")) } else { Ok(None) };
        };
        // The restore reports that.
        if self.show_volume(volume).await?.status == VolumeStatus::Offline {
            return Ok(None);
        }

        let revision = self.load_revision(blob).await.ok_or_else(gone)?;
        if !self.standing_users(volume).await?.contains(&revision.user()) || self.is_current(&revision).await? {
            return Ok(None);
        }
        let returns = wanted.unwrap_or_else(|| revision.belongs_to_files());
        if returns {
            NodeHandle::blobs(self.cluster.node()).ensure_with_members(blob.hash, None).await.map_err(|_| gone())?;
        }
        Ok(Some((revision, returns)))
    }

    async fn is_current(&self, revision: &StoredRevision) -> Result<bool, ApiProblem> {
        Ok(match revision {
            StoredRevision::Service(name, revision) => {
                self.cluster.catalog().payload(&ServiceOperations::new(self.cluster).service_named(name).await?).await?
                    == revision.template
            }
            StoredRevision::Schedule(name, revision) => {
                ScheduleOperations::new(self.cluster).show_schedule(name).await?.task.as_ref().map(|it| it.get())
                    == revision.work.task.as_ref().map(|it| it.get())
            }
        })
    }
}
