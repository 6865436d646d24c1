//! Renames this device, with or without a running node.

use crate::error::{CliError, ExitKind};
use crate::session::{NodePaths, NodeSession};
use rc_node_base::text::strip_os_error_code;
use rc_node_config::{SettingsLayer, paths};
use rc_node_device::name::{read_name, save_name};
use rc_node_model::routes::{CLUSTER, DeviceNameView, RENAME, RenameRequest};

/// Gives the device a new name, if any, and returns its name.
pub(crate) async fn rename(paths: &NodePaths, new: Option<String>) -> Result<DeviceNameView, CliError> {
    let new = new.as_deref().map(read_name).transpose().map_err(|error| {
        CliError::new(ExitKind::Usage, "this cannot be a device's name", error.to_string(), "choose another name")
    })?;
    let node = NodeSession::if_running(paths).await?.map(|session| session.client);
    let unchanged = |name| DeviceNameView { name, name_at_next_start: None, decided_by: None };
    Ok(match (node, new) {
        (Some(mut node), Some(name)) => {
            node.call(RENAME.call().body(serde_json::json!(RenameRequest { name }).to_string().into_bytes())).await?
        }
        (Some(mut node), None) => unchanged(node.call(CLUSTER.call()).await?.name),
        (None, Some(name)) => save(paths, name)?,
        (None, None) => unchanged(paths.settings(SettingsLayer::default())?.node.name),
    })
}

/// Renames the device for the next start.
fn save(paths: &NodePaths, name: String) -> Result<DeviceNameView, CliError> {
    let settings = paths.settings(SettingsLayer::default())?.node;
    let saved = paths::make_private_dir(&paths.data_dir).and_then(|()| save_name(&paths.data_dir, &name));
    saved.map_err(|error| {
        let hint = "free some space, or check who may write to the data directory";
        CliError::new(ExitKind::Failed, "cannot save the name", strip_os_error_code(&error), hint)
    })?;
    let fixed = settings.name_from.filter(|_| settings.name != name).map(|by| (settings.name, by));
    let (name_at_next_start, decided_by) = fixed.unzip();
    Ok(DeviceNameView { name, name_at_next_start, decided_by })
}
