//! `allow`: shows and changes what tasks may do on this device, in the running node and for its next start.

use crate::args::OutputArgs;
use crate::command::shared::local_node::permissions::{PermissionChange, checked_words, in_words};
use crate::command::shared::local_node::stored_settings::StoredSettings;
use crate::error::{CliError, ExitKind};
use crate::last_run::LastRun;
use crate::output::{DetailCard, FormatPrinter, OutputStyle, StyledCell};
use crate::progress::ProgressReporter;
use crate::session::NodePaths;
use clap::Args;
use rc_node_model::routes::DevicePermissions;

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

pub(crate) async fn allow(paths: &NodePaths, args: AllowArgs) -> Result<u8, CliError> {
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
    if !args.names.is_empty() || !args.paths.is_empty() {
        name_configuration(paths)?;
    }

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
    #[cfg(unix)]
    if change.added.allow.contains("software") {
        crate::command::shared::local_node::installation::name_steps(paths, &now.allow).await;
    }
    Ok(ExitKind::Ok.code())
}

/// Names the changed file for a node with its own data directory, which does not give it its own configuration.
fn name_configuration(paths: &NodePaths) -> Result<(), CliError> {
    let Some(default_dir) = paths.other_default_dir() else { return Ok(()) };
    let file = StoredSettings::find(paths)?.path;
    let is_shared = rc_node_config::paths::config_file(&std::env::var_os).as_ref() == Some(&file);
    let last_read = LastRun::load(&paths.data_dir).and_then(|run| run.config());

    let mut progress = ProgressReporter::stderr();
    progress.notice(&format!("saved in {}", file.display()));
    if is_shared {
        let dir = default_dir.display();
        progress.notice(&format!("the default node ({dir}) reads this configuration, too, at its next start"));
    }
    match last_read {
        Some(own) if std::path::absolute(&file).is_ok_and(|file| file != own) => {
            progress.notice(&format!("this node reads {} instead; name that file with --config", own.display()));
        }
        _ if is_shared => progress.notice("to keep them apart, create a file and always give this node --config FILE"),
        _ => {}
    }
    Ok(())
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
