//! The routes for the software that tasks name.

#[cfg(test)]
use crate::api::SoftwareResolveRequest;
use crate::api::{SoftwareList, SoftwareUpdated, SoftwareView};
use crate::endpoint::routes;
use serde::{Deserialize, Serialize};

routes! {
    /// The software that tasks have named, with versions, sizes and devices, and the work in progress.
    SOFTWARE: Quick = GET "/v1/software" () -> SoftwareList;
    /// Chooses the versions for a request, unless that was done before. Installs nothing.
    RESOLVE_SOFTWARE: Bulk = POST "/v1/software" (ResolveQuery; SoftwareResolveRequest) -> SoftwareView;
    /// Chooses the newest versions for new tasks; accepted tasks keep theirs.
    UPDATE_SOFTWARE: Bulk = POST "/v1/software/{id}/update" () -> SoftwareUpdated;
    /// Forgets the versions, and deletes the packages on all devices that are online.
    REMOVE_SOFTWARE: Bulk = DELETE "/v1/software/{id}" () -> SoftwareView;
}

/// The tasks for which versions are chosen.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ResolveQuery {
    /// They require a GPU.
    pub gpu: Option<bool>,
}
