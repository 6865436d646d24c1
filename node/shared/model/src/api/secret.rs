//! Secrets in the API. A value only ever goes in.

use serde::{Deserialize, Serialize};

/// A secret without its value.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct SecretView {
    /// Its name.
    pub name: String,
    /// The devices that it is sealed to, which run the commands that use it.
    pub devices: Vec<String>,
    /// The named devices that have not said yet that they have it.
    pub pending: Vec<String>,
    /// Further devices that may submit such commands, and cannot open the value.
    pub submitters: Vec<String>,
    /// The ids of the devices of both kinds.
    pub device_ids: Vec<String>,
    /// When it was last set or shared.
    pub changed_at: Option<String>,
    /// The device on which that was done.
    pub changed_by: String,
    /// After a change that took it from a device: the schedules that go on using it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub kept_schedules: Vec<String>,
    /// After a change: the schedules whose runs do not get it, until they are added again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub stopped_schedules: Vec<String>,
}

/// A new value, or further devices for the present one.
#[derive(Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct SecretRequest {
    /// The value as text; not for sharing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The value as base64, in place of `value`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// Names or ids of devices. Without any, a secret keeps its devices; a new one is for this device and the others that
    /// are no phones and have a sandbox.
    pub devices: Vec<String>,
    /// Accepts devices without a sandbox.
    pub force: bool,
}

impl SecretRequest {
    /// The value, which has a valid length.
    pub fn bytes(&self) -> Result<Vec<u8>, String> {
        let max = crate::command::secrets::VALUE_BYTES_MAX;
        let bytes = match (&self.value, &self.value_base64) {
            (Some(text), None) => text.clone().into_bytes(),
            (None, Some(text)) => data_encoding::BASE64.decode(text.as_bytes()).map_err(|_| "is not base64")?,
            _ => return Err("or `value_base64` is required, but not both".to_owned()),
        };
        match bytes.len() {
            0 => Err("is empty".to_owned()),
            length if length > max => Err(format!("is longer than {max} bytes")),
            _ => Ok(bytes),
        }
    }
}
