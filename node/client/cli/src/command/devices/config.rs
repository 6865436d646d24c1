//! `config`: reads and changes the configuration file.

use crate::client::ClientError;
use crate::command::shared::local_node::boot_unit::drop_options;
use crate::command::shared::local_node::node_control::{self, RestartTime};
use crate::command::shared::local_node::stored_settings::{StoredSettings, change, invalid};
use crate::command::shared::local_node::untried_changes::SettingChange;
use crate::command::shared::local_node::unusable_settings;
use crate::error::{CliError, ExitKind};
use crate::last_run::LastRun;
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use clap::{Args, Subcommand};
use rc_node_config::DaemonConfig;
use rc_node_config::edit::{ConfigFile, SettingKey};
use rc_node_model::routes::{CLUSTER, CONFIGURE_POLICY, PERMISSIONS, POLICY, SET_PERMISSIONS};
use std::path::Path;

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node config set allow command,software
  rc-node config set policy.battery.min 30
  rc-node config get allow
  rc-node config unset tags
Permissions and limits of the policy apply at once. For other settings, the node goes on working, and restarts when it has no \
tasks. A value that it cannot start with is taken back. `rc-node help configuration` lists the keys.")]
pub(crate) struct ConfigArgs {
    #[command(subcommand)]
    verb: ConfigVerb,
}

#[derive(Subcommand, Debug)]
enum ConfigVerb {
    /// Write a setting into the configuration file, and apply it; a list is replaced as a whole
    Set {
        /// The key, or KEY=VALUE
        key: String,
        /// The value; the entries of a list are separated by commas or spaces
        value: Vec<String>,
    },
    /// Print a setting, or the whole file; exits with 3 if the setting has its default
    Get {
        /// The key
        key: Option<String>,
    },
    /// Remove a setting from the file, so that it has its default
    Unset {
        /// The key
        key: String,
    },
}

pub(crate) async fn config(paths: &NodePaths, args: ConfigArgs) -> Result<u8, CliError> {
    let stored = StoredSettings::find(paths)?;
    let StoredSettings { path, autostart } = &stored;
    let (name, words) = match args.verb {
        ConfigVerb::Get { key } => return get(&stored, key.as_deref()),
        ConfigVerb::Unset { key } => (key, None),
        ConfigVerb::Set { key, value } => match key.split_once('=') {
            Some((key, first)) => (key.to_owned(), Some([vec![first.to_owned()], value].concat())),
            None if value.is_empty() => return Err(invalid(format!("{key} needs a value"))),
            None => (key, Some(value)),
        },
    };
    let key = SettingKey::find(&name).map_err(invalid)?;
    let value = words.map(|words| key.to_toml(&words)).transpose().map_err(invalid)?;
    let last = LastRun::load(&paths.data_dir).unwrap_or_default();
    let is_unchanged = last.has_value(&key, value.as_deref());
    // A file that is being repaired has no value to go back to.
    let earlier = last.override_of(&key).or_else(|| stored.value(&name).ok().flatten());
    change(paths, path, &key, value.as_deref())?;
    let saved = SettingChange::new(path, &key, earlier)?;

    let mut progress = ProgressReporter::stderr();
    progress.notice(&format!("saved {}", path.display()));
    if let Some(autostart) = &autostart {
        drop_options(autostart, |word| key.value_in(word).is_some())?;
    }
    LastRun::drop_overrides(paths, &key)?;
    if key.name() == "local_dirs" {
        progress.notice("it applies to the next job with --with local");
        return Ok(ExitKind::Ok.code());
    }

    let last = LastRun::load(&paths.data_dir);
    let mut node = NodeSession::daemon(paths).await.ok();
    let reads_other_file = last.as_ref().is_some_and(|last| last.config() != std::path::absolute(path).ok());
    if let Some(node) = &mut node {
        let is_applied = apply_permissions(paths, path, &key, &saved, node).await?
            || (!reads_other_file && apply_limit(paths, path, &key, node).await);
        let limits = node.client.call(POLICY.call()).await.map(|policy| policy.limits).unwrap_or_default();
        let is_meant = |name: &str| key.limit().is_some_and(|limit| limit.word() == name);
        for limit in limits.iter().filter(|limit| limit.source == "policy set" && is_meant(&limit.name)) {
            let name = &limit.name;
            let value = &limit.value;
            progress.notice(&format!("{name}={value} overrides it until you run: rc-node policy set {name}=default"));
        }
        if is_applied {
            progress.notice("the running node has applied it");
            return Ok(ExitKind::Ok.code());
        }
    }

    let obstacle = obstacle(paths, path, &key, node.as_mut()).await;
    // A later start must never grant a permission again that the owner has removed.
    if !is_permission(&key) && (obstacle.is_some() || paths.data_dir.exists()) {
        remember(paths, saved);
    }

    let is_read_once = key.value_in("--log-format").is_some();
    progress.notice(match (&mut node, last) {
        (None, _) => "it applies when the node starts",
        _ if reads_other_file => "the running node reads another file; name that with --config",
        _ if is_unchanged => "the value is unchanged, so the node keeps running",
        _ if is_read_once => "to apply it, run: rc-node stop; rc-node start",
        (Some(node), Some(last)) if last.has_this_program() => {
            if node_control::is_ready_to_restart(node, RestartTime::WhenIdle).await? {
                return node_control::restart(paths, RestartTime::Now).await;
            }
            node_control::restart_later(paths)?;
            "the node goes on working, and applies it when its running tasks have ended\n\
             to interrupt them: rc-node restart --now"
        }
        _ => "to apply it, run: rc-node restart",
    });
    if let Some(why) = obstacle {
        progress.notice(&format!("{why}; unless that changes, the node takes this value back when it starts"));
    }
    Ok(ExitKind::Ok.code())
}

fn is_permission(key: &SettingKey) -> bool {
    ["allow", "allowed_paths"].contains(&key.name().as_str())
}

/// Says why a node could not start with the saved value of a key at the moment.
async fn obstacle(paths: &NodePaths, path: &Path, key: &SettingKey, node: Option<&mut NodeSession>) -> Option<String> {
    let running = match node {
        Some(node) => Some(node.client.call(CLUSTER.call()).await.ok()?),
        None => None,
    };
    let unusable = unusable_settings::find(paths, path, running.as_ref()).ok()?;
    unusable.into_iter().find(|setting| setting.key == key.name()).map(|setting| setting.why)
}

/// A failure is only mentioned, because the setting may be the remedy for a full disk.
fn remember(paths: &NodePaths, change: SettingChange) {
    let dir = &paths.data_dir;
    if let Err(error) = rc_node_config::paths::make_private_dir(dir).and_then(|()| change.remember(dir)) {
        let why = CliError::file("write to", dir.display(), &error).in_one_line();
        ProgressReporter::stderr().notice(&format!("the node will be unable to take this value back: {why}"));
    }
}

/// Gives the running node the saved value of a key that is about permissions.
async fn apply_permissions(
    paths: &NodePaths,
    path: &Path,
    key: &SettingKey,
    change: &SettingChange,
    node: &mut NodeSession,
) -> Result<bool, CliError> {
    if !is_permission(key) {
        return Ok(false);
    }
    let Some(saved) = saved_settings(paths, path) else { return Ok(false) };
    let Ok(mut running) = node.client.call(PERMISSIONS.call()).await else { return Ok(false) };

    if key.name() == "allow" {
        running.allow = saved.node.permissions().allow;
    } else {
        running.allowed_paths = saved.node.allowed_paths;
    }

    let answer = node.client.call(SET_PERMISSIONS.call().body(serde_json::to_vec(&running).unwrap_or_default())).await;
    if let Err(ClientError::Problem(_)) = &answer {
        change.take_back()?;
        ProgressReporter::stderr().notice(&format!("the change of {} was taken back", key.name()));
    }
    answer?;
    Ok(true)
}

/// Gives the running node the saved value of a limit of the policy. A restart could not do that for a resting device
/// without ending its suspended commands. Returns `false` if the limit contradicts another one.
async fn apply_limit(paths: &NodePaths, path: &Path, key: &SettingKey, node: &mut NodeSession) -> bool {
    let Some(limit) = key.limit() else { return false };
    let Some(saved) = saved_settings(paths, path) else { return false };

    let value = saved.node.policy.and_then(|mut policy| policy.file.remove(&limit));
    let body = serde_json::json!({ limit.word(): value });
    node.client.call(CONFIGURE_POLICY.call().body(body.to_string().into_bytes())).await.is_ok()
}

/// The settings in the file, if they are valid.
fn saved_settings(paths: &NodePaths, path: &Path) -> Option<DaemonConfig> {
    let file = ConfigFile::open(path, false).ok()?;
    file.settings(&file.text).ok()?.resolve(paths.data_dir.clone(), None).ok()
}

fn get(stored: &StoredSettings, name: Option<&str>) -> Result<u8, CliError> {
    let hint = "`rc-node run --help` shows its default";
    let text = match name {
        Some(name) => {
            stored
                .value(name)?
                .ok_or_else(|| CliError::new(ExitKind::NotFound, format!("{name} is not set"), "", hint))?
                + "\n"
        }
        None => ConfigFile::open(&stored.path, false).map_err(invalid)?.text.0,
    };
    FormatPrinter::stdout(OutputFormat::Id).text(&text)?;
    Ok(ExitKind::Ok.code())
}
