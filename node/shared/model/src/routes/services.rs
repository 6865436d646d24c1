//! The routes for services.

use crate::api::{ForwardView, ServiceView};
#[cfg(test)]
use crate::api::{ScaleRequest, ServiceRequest};
use crate::endpoint::routes;
use serde::{Deserialize, Serialize};

routes! {
    /// The services, each with its replicas.
    SERVICES: Quick = GET "/v1/services" () -> Vec<ServiceView>;
    /// A service with its replicas.
    SERVICE: Quick = GET "/v1/services/{name}" () -> ServiceView;
    /// Stores a service, or replaces the one of its name. Does not wait for its replicas.
    ADD_SERVICE: Bulk = POST "/v1/services" (; ServiceRequest) -> ServiceView;
    /// Changes the number of replicas of a service.
    SCALE_SERVICE: Bulk = POST "/v1/services/{name}/scale" (; ScaleRequest) -> ServiceView;
    /// Replaces the replicas of a service, one at a time.
    RESTART_SERVICE: Bulk = POST "/v1/services/{name}/restart" () -> ServiceView;
    /// Removes a service, and stops its replicas.
    REMOVE_SERVICE: Quick = DELETE "/v1/services/{name}" () -> ServiceView;
    /// Opens a port on this device that leads to a service. The answer is one line; the port closes with the connection.
    FORWARD: Owner = POST "/v1/services/{name}/forward" (ForwardQuery) -> ForwardView;
}

/// The query of [`FORWARD`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ForwardQuery {
    /// `PORT` or `ADDR:PORT`; by default the service's port on 127.0.0.1.
    pub listen: Option<String>,
}
