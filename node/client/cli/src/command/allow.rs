//! `allow`: shows and changes what tasks may do on this device, in the running node and for its next start.

use super::config::{StoredSettings, invalid};
use crate::args::OutputArgs;
use crate::error::{CliError, ExitKind};
use crate::output::{DetailCard, FormatPrinter, OutputStyle, StyledCell};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use clap::Args;
use rc_node_config::SettingsLayer;
use rc_node_model::routes::{DevicePermissions, PERMISSIONS, SET_PERMISSIONS};
use std::collections::BTreeSet;
use std::path::PathBuf;

#[derive(Args, Debug)]
#[command(group = clap::ArgGroup::new("change").multiple(true))]
#[command(after_help = "\
Examples:
  rc-node allow
  rc-node allow command,software
  rc-node allow read_files --path /srv/films
  rc-node allow --remove network_access
A change applies at once, and is saved in the configuration file. Tasks that need a removed permission are stopped, and \
start again on a device that grants it.")]
pub(crate) struct AllowArgs {
    /// The permissions to add: command, software, system_packages, serve, publish, network_access, read_files, write_files,
    /// file_operation, http_request, gpu, camera and other sensors
    #[arg(value_name = "NAMES", value_delimiter = ',', group = "change")]
    names: Vec<String>,
    /// A file or directory for read_files and write_files; may be repeated
    #[arg(long = "path", alias = "allowed-path", value_name = "PATH", group = "change")]
    paths: Vec<String>,
    /// Remove these permissions and paths
    #[arg(long, requires = "change")]
    remove: bool,
    #[command(flatten)]
    output: OutputArgs,
}

/// Permissions to add and to remove.
#[derive(Default)]
pub(super) struct PermissionChange {
    pub(super) added: DevicePermissions,
    pub(super) removed: DevicePermissions,
}

pub(super) async fn allow(paths: &NodePaths, args: AllowArgs) -> Result<u8, CliError> {
    let mut named = DevicePermissions::default();
    named.allow = checked_words(paths, &args.names)?;
    for path in &args.paths {
        if path.contains(',') {
            return Err(CliError::usage(format!("{path} has a comma, which separates paths"), "allow a link to it"));
        }
        let found = if args.remove { Ok(()) } else { std::fs::metadata(path).map(drop) };
        let absolute = found.and_then(|()| std::path::absolute(path));
        named.allowed_paths.push(absolute.map_err(|error| CliError::file("find", path, &error))?);
    }

    let mut change = PermissionChange::default();
    if args.remove {
        change.removed = named;
    } else {
        change.added = named;
    }
    let now = change.apply(paths).await?;
    FormatPrinter::stdout(args.output.output).one(&now)?;

    let opens_files = ["read_files", "write_files", "file_operation"].iter().any(|word| now.allow.contains(*word));
    if !opens_files && !now.allowed_paths.is_empty() {
        ProgressReporter::stderr().notice("tasks cannot use these paths until you run: rc-node allow read_files");
    } else if opens_files && now.allowed_paths.is_empty() {
        ProgressReporter::stderr().notice("no path is open yet; to open one, run: rc-node allow --path DIRECTORY");
    }
    if args.remove {
        ProgressReporter::stderr()
            .notice("tasks that need this are stopped here, and wait for a device that allows it");
    }
    Ok(ExitKind::Ok.code())
}

/// The permissions with these names, or an error for an unknown one.
pub(super) fn checked_words(paths: &NodePaths, names: &[String]) -> Result<BTreeSet<String>, CliError> {
    let names = names.iter().filter(|name| !name.is_empty()).cloned().collect();
    let settings = paths.settings(SettingsLayer { allow: Some(names), ..SettingsLayer::default() })?;
    paths.check(&settings).map_err(|error| CliError { hint: "see `rc-node allow -h`".to_owned(), ..error })?;
    Ok(settings.node.permissions().allow)
}

/// The permissions with which the next node starts.
pub(super) fn saved(paths: &NodePaths, stored: &StoredSettings) -> Result<DevicePermissions, CliError> {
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
    pub(super) async fn apply(&self, paths: &NodePaths) -> Result<DevicePermissions, CliError> {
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
        let Some(running) = node.call_if_known(PERMISSIONS.call()).await? else {
            ProgressReporter::stderr().notice("the running node has an older version: restart it to apply changes");
            return Ok(None);
        };

        // Naming a path again finds a disk that was mounted since.
        if [&self.added, &self.removed] != [&DevicePermissions::default(); 2] {
            let body = serde_json::to_vec(&self.applied_to(running.clone())).unwrap_or_default();
            node.client.call(SET_PERMISSIONS.call().body(body)).await?;
        }
        Ok(Some(running))
    }
}

pub(super) fn in_words(permissions: &DevicePermissions) -> String {
    if permissions.allow.is_empty() { "only harmless computing".to_owned() } else { permissions.id() }
}

impl DetailCard for DevicePermissions {
    fn id(&self) -> String {
        Vec::from_iter(self.allow.clone()).join(",")
    }

    fn lines(&self, _: bool, _: &OutputStyle) -> Vec<(&'static str, StyledCell)> {
        let paths = self.allowed_paths.iter().map(|path| ("path", StyledCell::new(path.display().to_string())));
        [("allowed", StyledCell::new(in_words(self)))].into_iter().chain(paths).collect()
    }
}
