//! `name`: renames this device, or prints its name. Works with and without a running node.

use crate::args::NameArgs;
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use rc_node_base::text::strip_os_error_code;
use rc_node_config::{SettingsLayer, paths};
use rc_node_device::name::{read_name, save_name};
use rc_node_model::routes::{CLUSTER, DeviceNameView, RENAME, RenameRequest};

pub(super) async fn name(place: &NodePaths, args: NameArgs) -> Result<u8, CliError> {
    // A name of several words needs no quotes.
    let named = rename(place, (!args.name.is_empty()).then(|| args.name.join(" "))).await?;
    match args.output.output {
        OutputFormat::Table | OutputFormat::Wide | OutputFormat::Id => {
            FormatPrinter::stdout(OutputFormat::Id).text(&format!("{}\n", named.name.escape_debug()))?;
        }
        format => FormatPrinter::stdout(format).json(&named)?,
    }
    if let (Some(next), Some(by)) = (&named.name_at_next_start, &named.decided_by) {
        let what = format!("from the next start on, the name is {next:?} again, because {by} says so");
        ProgressReporter::stderr().notice(&format!("{what}; remove it there to keep the new name"));
    }
    Ok(ExitKind::Ok.code())
}

/// Gives the device a new name, if any, and returns its name.
pub(super) async fn rename(place: &NodePaths, new: Option<String>) -> Result<DeviceNameView, CliError> {
    let new = new.as_deref().map(read_name).transpose().map_err(|error| {
        CliError::new(ExitKind::Usage, "this cannot be a device's name", error.to_string(), "choose another name")
    })?;
    let node = NodeSession::if_running(place).await?.map(|session| session.client);
    let unchanged = |name| DeviceNameView { name, name_at_next_start: None, decided_by: None };
    Ok(match (node, new) {
        (Some(mut node), Some(name)) => {
            node.call(RENAME.call().body(serde_json::json!(RenameRequest { name }).to_string().into_bytes())).await?
        }
        (Some(mut node), None) => unchanged(node.call(CLUSTER.call()).await?.name),
        (None, Some(name)) => save(place, name)?,
        (None, None) => unchanged(place.settings(SettingsLayer::default())?.node.name),
    })
}

/// Renames the device for the next start.
fn save(place: &NodePaths, name: String) -> Result<DeviceNameView, CliError> {
    let settings = place.settings(SettingsLayer::default())?.node;
    let saved = paths::make_private_dir(&place.data_dir).and_then(|()| save_name(&place.data_dir, &name));
    saved.map_err(|error| {
        let hint = "free some space, or check who may write to the data directory";
        CliError::new(ExitKind::Failed, "cannot save the name", strip_os_error_code(&error), hint)
    })?;
    let fixed = settings.name_from.filter(|_| settings.name != name).map(|by| (settings.name, by));
    let (name_at_next_start, decided_by) = fixed.unzip();
    Ok(DeviceNameView { name, name_at_next_start, decided_by })
}
