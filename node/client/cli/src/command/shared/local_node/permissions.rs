//! Checks and saves what tasks may do on this device.

use super::stored_settings::{StoredSettings, invalid};
use crate::error::CliError;
use crate::output::DetailCard;
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use rc_node_config::SettingsLayer;
use rc_node_model::routes::{DevicePermissions, PERMISSIONS, SET_PERMISSIONS};
use std::collections::BTreeSet;
use std::path::PathBuf;

/// Permissions to add and to remove.
#[derive(Default)]
pub(crate) struct PermissionChange {
    pub(crate) added: DevicePermissions,
    pub(crate) removed: DevicePermissions,
}

/// The permissions with these names, or an error for an unknown one.
pub(crate) fn checked_words(paths: &NodePaths, names: &[String]) -> Result<BTreeSet<String>, CliError> {
    let names = names.iter().filter(|name| !name.is_empty()).cloned().collect();
    let settings = paths.settings(SettingsLayer { allow: Some(names), ..SettingsLayer::default() })?;
    paths.check(&settings).map_err(|error| CliError { hint: "see `rc-node allow -h`".to_owned(), ..error })?;
    Ok(settings.node.permissions().allow)
}

/// The permissions with which the next node starts.
pub(crate) fn saved(paths: &NodePaths, stored: &StoredSettings) -> Result<DevicePermissions, CliError> {
    let layer = SettingsLayer {
        allow: Some(stored.list("allow")?),
        allowed_paths: Some(stored.list("allowed_paths")?),
        ..SettingsLayer::default()
    };
    Ok(layer.resolve(paths.data_dir.clone(), None).map_err(invalid)?.node.permissions())
}

impl PermissionChange {
    fn applied_to(&self, mut permissions: DevicePermissions) -> DevicePermissions {
        permissions.allow = &(&permissions.allow - &self.removed.allow) | &self.added.allow;
        let is_named = |path: &PathBuf| [&self.added, &self.removed].iter().any(|it| it.allowed_paths.contains(path));
        permissions.allowed_paths.retain(|path| !is_named(path));
        permissions.allowed_paths.extend(self.added.allowed_paths.iter().cloned());
        permissions
    }

    /// Changes the running node first, so that a full disk cannot keep a permission in effect. Returns the permissions.
    pub(crate) async fn apply(&self, paths: &NodePaths) -> Result<DevicePermissions, CliError> {
        let mut stored = StoredSettings::find(paths)?;
        let before = saved(paths, &stored)?;
        let after = self.applied_to(before.clone());
        let running = self.apply_to_node(paths).await?;

        if after.allow != before.allow {
            stored.set_list(paths, "allow", &Vec::from_iter(after.allow.clone()))?;
        }
        if after.allowed_paths != before.allowed_paths {
            let texts: Vec<_> = after.allowed_paths.iter().map(|path| path.display().to_string()).collect();
            stored.set_list(paths, "allowed_paths", &texts)?;
        }

        if running.as_ref().is_some_and(|running| *running != before) {
            ProgressReporter::stderr().notice(
                "the running node has other permissions than the configuration file; at each start, --allow and \
                 --allowed-path override the file",
            );
        }
        Ok(running.map_or(after, |running| self.applied_to(running)))
    }

    /// Returns the permissions that the node had before, if one runs.
    async fn apply_to_node(&self, paths: &NodePaths) -> Result<Option<DevicePermissions>, CliError> {
        let Some(mut node) = NodeSession::if_running(paths).await? else { return Ok(None) };
        let running = node.client.call(PERMISSIONS.call()).await?;

        // Naming a path again finds a disk that was mounted since.
        if [&self.added, &self.removed] != [&DevicePermissions::default(); 2] {
            let body = serde_json::to_vec(&self.applied_to(running.clone())).unwrap_or_default();
            node.client.call(SET_PERMISSIONS.call().body(body)).await?;
        }
        Ok(Some(running))
    }
}

pub(crate) fn in_words(permissions: &DevicePermissions) -> String {
    if permissions.allow.is_empty() { "only harmless computing".to_owned() } else { permissions.id() }
}
