//! The routes for the blob stores of all devices.

#[cfg(test)]
use crate::api::RemoveRequest;
use crate::api::{RemovedView, StoresView};
use crate::endpoint::routes;
use serde::{Deserialize, Serialize};

routes! {
    /// The use of each device's blob store, and its largest blobs with the reasons why they are there.
    STORES: Quick = GET "/v1/stores" (StoresQuery) -> StoresView;
    /// Drops cached data and the inputs of ended tasks on every device that is online.
    PRUNE_STORES: Bulk = POST "/v1/stores/prune" (PruneQuery) -> StoresView;
    /// Drops cached data on this device until its disk has so many bytes free, or no cached data is left.
    FREE_DISK: Bulk = POST "/v1/stores/free" (FreeDiskQuery) -> ();
    /// Removes the files of ended tasks and batches from all devices.
    REMOVE_FILES: Bulk = POST "/v1/stores/remove" (; RemoveRequest) -> RemovedView;
}

/// Most blobs of one device in the answer of [`STORES`].
pub const HOLDINGS_LISTED_MAX: usize = 5_000;

/// The query of [`STORES`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct StoresQuery {
    /// Most blobs of each device; 50 by default.
    #[cfg_attr(test, schemars(range(max = HOLDINGS_LISTED_MAX)))]
    pub limit: Option<usize>,
}

/// The query of [`PRUNE_STORES`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PruneQuery {
    /// Only say what would be freed.
    #[serde(default)]
    #[serde(deserialize_with = "rc_node_base::switch::switch")]
    pub dry_run: bool,
}

/// The query of [`FREE_DISK`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct FreeDiskQuery {
    /// The free space that the caller needs.
    #[serde(default)]
    pub bytes: u64,
}
