//! `config`: reads and changes the configuration file.

use super::autostart::{InstalledUnit, drop_options, serving};
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use clap::{Args, Subcommand};
use rc_node_autostart::host::AutostartHost;
use rc_node_config::edit::{ConfigFile, ConfigText, SettingKey};
use rc_node_config::paths;
use rc_node_model::routes::{PERMISSIONS, POLICY, SET_PERMISSIONS};
use std::path::{Path, PathBuf};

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
    /// Write a setting into the configuration file; a list is replaced as a whole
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

/// The places from which the next node gets its settings.
pub(super) struct StoredSettings {
    path: PathBuf,
    autostart: Option<InstalledUnit>,
}

impl StoredSettings {
    pub(super) fn find(place: &NodePaths) -> Result<Self, CliError> {
        let autostart = serving(place);
        let named = place.config().or_else(|| autostart.as_ref()?.launch.option("--config").map(Path::new));
        if named.is_none() && AutostartHost::new().is_some_and(|host| host.sudo_user.is_some()) {
            let what = "with sudo, this would be the configuration file of root";
            return Err(CliError::usage(what, "run it without sudo, or name the node's file with --config"));
        }
        let path = named.map(PathBuf::from).or_else(|| paths::config_file(&|name| std::env::var_os(name)));
        let path = path.ok_or_else(|| CliError::usage("there is no home directory", "name a file with --config"))?;
        Ok(Self { path, autostart })
    }

    /// The entries of a list. The options of the service override the file.
    pub(super) fn list(&self, name: &str) -> Result<Vec<String>, CliError> {
        let value = self.value(name)?.unwrap_or_default();
        Ok(value.split(',').filter(|entry| !entry.is_empty()).map(str::to_owned).collect())
    }

    fn value(&self, name: &str) -> Result<Option<String>, CliError> {
        let file = ConfigFile::open(&self.path, false).map_err(invalid)?;
        let key = SettingKey::find(name).map_err(invalid)?;
        file.settings(&file.text).map_err(invalid)?;

        let options = self.autostart.iter().flat_map(|autostart| &autostart.launch.args);
        let options: Vec<_> = options.filter_map(|word| key.value_in(word)).collect();
        Ok(if options.is_empty() { file.text.get(&key) } else { Some(options.join(",")) })
    }

    /// Replaces a list. An empty one is removed.
    pub(super) fn set_list(&mut self, place: &NodePaths, name: &str, entries: &[String]) -> Result<(), CliError> {
        let key = SettingKey::find(name).map_err(invalid)?;
        let value = key.to_toml(entries).map_err(invalid)?;
        change(place, &self.path, &key, (!entries.is_empty()).then_some(&value))?;

        if let Some(autostart) = &self.autostart {
            drop_options(autostart, |word| key.value_in(word).is_some())?;
            self.autostart = serving(place);
        }
        Ok(())
    }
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
    change(place, path, &key, words.map(|words| key.to_toml(&words)).transpose().map_err(invalid)?.as_deref())?;
    let mut progress = ProgressReporter::stderr();
    progress.notice(&format!("saved {}", path.display()));
    if let Some(autostart) = &autostart {
        drop_options(autostart, |word| key.value_in(word).is_some())?;
    }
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
    progress.notice(match autostart {
        Some(autostart) if autostart.needs_root => "to apply it, run: sudo rc-node service restart",
        Some(_) => "to apply it, run: rc-node service restart",
        None if node.is_some() => {
            "to apply it, stop the node and start it again; its flags and variables override the file"
        }
        None => "it applies when the node starts",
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

fn change(place: &NodePaths, path: &Path, key: &SettingKey, value: Option<&str>) -> Result<(), CliError> {
    let file = ConfigFile::open(path, true).map_err(invalid)?;
    let check = |text: &ConfigText| {
        place.check(&file.settings(text).map_err(invalid)?.resolve(place.data_dir.clone(), None).map_err(invalid)?)
    };
    let Some(text) = file.text.with(key, value) else {
        check(&file.text)?;
        return Err(CliError::usage(
            format!("cannot change this part of {}", path.display()),
            "change it in an editor",
        ));
    };
    // Wrong settings can be removed one by one.
    if value.is_some() || check(&file.text).is_ok() {
        check(&text)?;
    }
    if text == file.text {
        return Ok(());
    }
    file.save(&text).map_err(|error| CliError::file("write", path.display(), &error).with_exit(ExitKind::Failed))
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

pub(super) fn invalid(why: impl std::fmt::Display) -> CliError {
    CliError::new(ExitKind::Usage, "invalid setting", why.to_string(), "see `rc-node help configuration`")
}
