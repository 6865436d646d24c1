//! The targets of notifications in requests and answers.

use serde::{Deserialize, Serialize};

/// A request to add a target. It has no `Debug`, because the address is secret.
#[derive(Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NotifyTargetRequest {
    /// The address to which messages are posted. No answer repeats it.
    pub url: String,
    /// Its name; a target of the same name is replaced. By default it follows from the address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// `json`, `text`, `ntfy`, `slack`, `mattermost`, `discord`, `telegram` or `gotify`; by default it follows from the
    /// address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<String>,
    /// The time after which an offline device is reported; the shortest of all targets counts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(min = 1)))]
    pub offline_after_seconds: Option<f64>,
}

/// A target, without the secret part of its address.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NotifyTargetView {
    /// Its name.
    pub name: String,
    /// The format of its messages.
    pub format: String,
    /// Scheme, host and port of its address.
    pub address: String,
    /// The device on which it was added.
    pub added_by: String,
    /// The time after which an offline device is reported, if it was given.
    pub offline_after_seconds: Option<u64>,
    /// The number of notifications that it has not taken yet.
    pub waiting: usize,
    /// When it last took one.
    pub last_sent_at: Option<String>,
    /// Why the last attempt to send to it failed, if it did.
    pub error: Option<String>,
    /// After a change: the number of devices that have stored it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored_on: Option<usize>,
}
