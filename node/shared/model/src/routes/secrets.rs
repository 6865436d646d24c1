//! The routes for secrets.

#[cfg(test)]
use crate::api::SecretRequest;
use crate::api::SecretView;
use crate::endpoint::routes;

routes! {
    /// The cluster's secrets with their devices, never with values.
    SECRETS: Quick = GET "/v1/secrets" () -> Vec<SecretView>;
    /// Seals a value to devices, in place of an earlier value.
    SET_SECRET: Bulk = POST "/v1/secrets/{name}" (; SecretRequest) -> SecretView;
    /// Seals the present value to further devices.
    SHARE_SECRET: Bulk = POST "/v1/secrets/{name}/share" (; SecretRequest) -> SecretView;
    /// Removes a secret from all devices.
    REMOVE_SECRET: Bulk = DELETE "/v1/secrets/{name}" () -> SecretView;
}
