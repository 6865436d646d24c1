//! `config`: reads and changes the configuration file.

use super::boot_unit::drop_options;
use super::last_run::LastRun;
use super::node_control;
use super::stored_settings::{StoredSettings, change, invalid};
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use clap::{Args, Subcommand};
use rc_node_config::edit::{ConfigFile, SettingKey};
use rc_node_model::routes::{PERMISSIONS, POLICY, SET_PERMISSIONS};
use std::path::Path;

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node config set allow command,software
  rc-node config set policy.battery.min 30
  rc-node config get allow
  rc-node config unset tags
`rc-node help configuration` lists the keys.")]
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

pub(super) async fn config(place: &NodePaths, args: ConfigArgs) -> Result<u8, CliError> {
    let stored = StoredSettings::find(place)?;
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
    let is_unchanged = LastRun::load(&place.data_dir).is_some_and(|last| last.has_value(&key, value.as_deref()));
    change(place, path, &key, value.as_deref())?;

    let mut progress = ProgressReporter::stderr();
    progress.notice(&format!("saved {}", path.display()));
    if let Some(autostart) = &autostart {
        drop_options(autostart, |word| key.value_in(word).is_some())?;
    }
    LastRun::drop_overrides(place, &key)?;
    let last = LastRun::load(&place.data_dir);
    let mut node = NodeSession::daemon(place).await.ok();
    if let Some(node) = &mut node {
        if apply_permissions(place, path, &key, node).await? {
            progress.notice("the running node has applied it");
            return Ok(ExitKind::Ok.code());
        }
        let limits = node.client.call(POLICY.call()).await.map(|policy| policy.limits).unwrap_or_default();
        let is_meant = |name: &str| key.value_in(&format!("--policy={name}")).is_some();
        for limit in limits.iter().filter(|limit| limit.source == "policy set" && is_meant(&limit.name)) {
            let (name, value) = (&limit.name, &limit.value);
            progress.notice(&format!("{name}={value} overrides it until you run: rc-node policy set {name}=default"));
        }
    }
    let is_read_once = key.value_in("--log-format").is_some();
    progress.notice(match (&mut node, last) {
        (None, _) => "it applies when the node starts",
        (_, Some(last)) if last.config() != std::path::absolute(path).ok() => {
            "the running node reads another file; name that with --config"
        }
        _ if is_unchanged => "the value is unchanged, so the node keeps running",
        _ if is_read_once => "to apply it, run: rc-node stop; rc-node start",
        (Some(node), Some(last)) if last.has_this_program() => {
            if !node_control::is_busy(node).await? {
                return node_control::restart(place, true).await;
            }
            node_control::restart_later(place)?;
            "the node applies it when its running tasks have ended; to interrupt them: rc-node restart --now"
        }
        _ => "to apply it, run: rc-node restart",
    });
    Ok(ExitKind::Ok.code())
}

/// Gives the running node the saved value of a key that is about permissions. An older node cannot take it.
async fn apply_permissions(
    place: &NodePaths,
    path: &Path,
    key: &SettingKey,
    node: &mut NodeSession,
) -> Result<bool, CliError> {
    let [is_words, is_paths] = ["--allow", "--allowed-path"].map(|flag| key.value_in(flag).is_some());
    let file = ConfigFile::open(path, false).map_err(invalid)?;
    let saved = file.settings(&file.text).ok().and_then(|layer| layer.resolve(place.data_dir.clone(), None).ok());
    let Some(saved) = saved.filter(|_| is_words || is_paths) else { return Ok(false) };
    let Ok(mut running) = node.client.call(PERMISSIONS.call()).await else { return Ok(false) };

    if is_words {
        running.allow = saved.node.permissions().allow;
    } else {
        running.allowed_paths = saved.node.allowed_paths;
    }
    node.client.call(SET_PERMISSIONS.call().body(serde_json::to_vec(&running).unwrap_or_default())).await?;
    Ok(true)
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
