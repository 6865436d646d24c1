//! The routes for volumes.

use crate::api::VolumeView;
#[cfg(test)]
use crate::api::{VolumeMoveRequest, VolumeRestoreRequest};
use crate::endpoint::routes;
use serde::{Deserialize, Serialize};

routes! {
    /// The volumes, each with its snapshots.
    VOLUMES: Quick = GET "/v1/volumes" () -> Vec<VolumeView>;
    /// A volume with its snapshots.
    VOLUME: Quick = GET "/v1/volumes/{name}" () -> VolumeView;
    /// Makes a snapshot of a volume now, unless nothing has changed.
    SNAPSHOT_VOLUME: Bulk = POST "/v1/volumes/{name}/snapshot" () -> VolumeView;
    /// Moves a volume to a device, and waits until it is there. The move goes on if the connection ends.
    MOVE_VOLUME: Bulk = POST "/v1/volumes/{name}/move" (; VolumeMoveRequest) -> VolumeView;
    /// Replaces the files of a volume, and keeps the earlier ones as a snapshot. Its service stops meanwhile.
    RESTORE_VOLUME: Bulk = POST "/v1/volumes/{name}/restore" (; VolumeRestoreRequest) -> VolumeView;
    /// Removes a volume that no service or schedule names, or one of its snapshots. The answer has it as it was.
    REMOVE_VOLUME: Quick = DELETE "/v1/volumes/{name}" (VolumeRemovalQuery) -> VolumeView;
}

/// The query of [`REMOVE_VOLUME`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct VolumeRemovalQuery {
    /// Remove only the snapshot with this number, which was set aside.
    pub snapshot: Option<u64>,
}
