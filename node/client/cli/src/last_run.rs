//! The way in which the node of a data directory was last started. `start` and `restart` repeat it.

use crate::error::{CliError, ExitKind};
use crate::session::NodePaths;
use clap::{Args, Command, FromArgMatches};
use rc_node_base::durable::{self, PRIVATE, Survives};
use rc_node_base::file_details::BytePath;
use rc_node_config::edit::{ConfigFile, ConfigText, SettingKey};
use rc_node_config::{DaemonConfig, SettingsLayer, paths};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::SystemTime;

const FILE: &str = "last-run.json";
const VARIABLE_PREFIX: &str = "RC_NODE_";

/// Where the log of a node goes.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum LogPlace {
    /// To its service manager.
    #[default]
    Manager,
    /// Only to the log file, because it runs in the background.
    File,
    /// Elsewhere, with a copy in that file.
    Copied,
}

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LastRun {
    /// The options of `run`, each as one word.
    pub(crate) options: Vec<String>,
    pub(crate) variables: BTreeMap<String, String>,
    /// The configuration file that it reads, which need not exist.
    config: Option<BytePath>,
    /// The text of that file when the node read it.
    config_text: Option<String>,
    /// The current directory, from which the paths in its options start.
    pub(crate) dir: Option<BytePath>,
    pub(crate) log: LogPlace,
    /// The date of the program's file, which changes with an upgrade.
    program: Option<SystemTime>,
    /// Why the node has kept its earlier settings in the last restart.
    pub(crate) refusal: Option<String>,
    /// The key of the setting that has caused that refusal, if it is known.
    pub(crate) refused_key: Option<String>,
    /// A notice for each change that the node has taken back at its last start.
    pub(crate) taken_back: Vec<String>,
    pub(crate) http_port: Option<u16>,
}

fn program_date() -> Option<SystemTime> {
    rc_node_base::system::own_program::path().ok()?.metadata().ok()?.modified().ok()
}

fn text_of(config: &std::path::Path) -> Option<String> {
    Some(ConfigFile::open(config, false).ok()?.text.0)
}

impl LastRun {
    /// The run of this process.
    pub(crate) fn new(paths: &NodePaths, options: Vec<String>, log: LogPlace) -> Self {
        let texts =
            std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        let config = paths.config().map(PathBuf::from).or_else(|| paths::config_file(&std::env::var_os));
        Self {
            options,
            variables: texts.filter(|(name, _)| is_setting(name)).collect(),
            config_text: config.as_deref().and_then(text_of),
            config: config.and_then(|file| Some(BytePath::of(&std::path::absolute(file).ok()?))),
            dir: std::env::current_dir().ok().map(|dir| BytePath::of(&dir)),
            log,
            program: program_date(),
            ..Self::default()
        }
    }

    /// `None` if no run is recorded.
    pub(crate) fn load(data_dir: &std::path::Path) -> Option<Self> {
        serde_json::from_slice(&std::fs::read(data_dir.join(FILE)).ok()?).ok()
    }

    pub(crate) fn save(&self, paths: &NodePaths) -> Result<(), CliError> {
        let file = paths.data_dir.join(FILE);
        let json = serde_json::to_vec(self).unwrap_or_default();
        durable::replace(&file, &json, PRIVATE, Survives::Crash)
            .map_err(|error| CliError::file("write", file.display(), &error))
    }

    pub(crate) fn config(&self) -> Option<PathBuf> {
        self.config.as_ref().map(BytePath::to_path)
    }

    pub(crate) fn has_this_program(&self) -> bool {
        self.program == program_date()
    }

    /// The settings that the same start would have now.
    pub(crate) fn settings(&self, paths: &NodePaths) -> Result<DaemonConfig, CliError> {
        let words =
            SettingsLayer::augment_args(Command::new("run").no_binary_name(true)).try_get_matches_from(&self.options);
        let flags = words.and_then(|words| SettingsLayer::from_arg_matches(&words));
        let variable = |name: &'static str| match name.starts_with(VARIABLE_PREFIX) {
            true => self.variables.get(name).map(Into::into),
            false => std::env::var_os(name),
        };
        paths.settings_with(flags.map_err(invalid)?, &variable)
    }

    /// Notes that the node reads its file again.
    pub(crate) fn reread_config(&mut self) {
        self.config_text = self.config().as_deref().and_then(text_of);
    }

    /// Forgets the troubles of the last start, and notes that the node reads its file again.
    pub(crate) fn begin_restart(&mut self) {
        self.refused_key = None;
        self.taken_back.clear();
        self.reread_config();
    }

    /// The value that the file had for a setting when the node read it.
    pub(crate) fn value_in_file(&self, key: &SettingKey) -> Option<String> {
        ConfigText(self.config_text.clone()?).get(key)
    }

    /// Whether the node has started with this value of a setting, in TOML.
    pub(crate) fn has_value(&self, key: &SettingKey, value: Option<&str>) -> bool {
        let Some(text) = &self.config_text else { return false };
        let own = self.override_of(key).or_else(|| ConfigText(text.clone()).get(key));
        let own = own.map(|word| key.to_toml(&[word])).transpose();
        self.refusal.is_none() && own.is_ok_and(|own| own.as_deref() == value)
    }

    /// The value that its options or its variables give a setting.
    pub(crate) fn override_of(&self, key: &SettingKey) -> Option<String> {
        let options: Vec<_> = self.options.iter().filter_map(|word| key.value_in(word)).collect();
        if !options.is_empty() {
            return Some(options.join(","));
        }
        self.variables.iter().find(|(name, _)| is_variable_of(name, key)).map(|(_, value)| value.clone())
    }

    /// Forgets the options and the variable that would override a setting of the file.
    pub(crate) fn drop_overrides(paths: &NodePaths, key: &SettingKey) -> Result<(), CliError> {
        let Some(before) = Self::load(&paths.data_dir) else { return Ok(()) };
        let mut run = before.clone();
        run.options.retain(|word| key.value_in(word).is_none());
        run.variables.retain(|name, _| !is_variable_of(name, key));
        if run == before {
            return Ok(());
        }

        if let Some(text) = &mut run.config_text
            && let Some(value) = before.override_of(key).and_then(|word| key.to_toml(&[word]).ok())
            && let Some(with_value) = ConfigText(text.clone()).with(key, Some(&value))
        {
            // The node has that value until it restarts.
            *text = with_value.0;
        }
        paths.user.notice("it replaces the value that the node was started with");
        run.save(paths)
    }
}

fn is_variable_of(name: &str, key: &SettingKey) -> bool {
    SettingKey::find(&name.trim_start_matches(VARIABLE_PREFIX).to_lowercase()).as_ref() == Ok(key)
}

/// A variable with a setting of the node, other than those that are passed on or only serve tests.
pub(crate) fn is_setting(name: &str) -> bool {
    name.starts_with(VARIABLE_PREFIX) && !["RC_NODE_DATA_DIR", "RC_NODE_CONFIG", "RC_NODE_SENSORS"].contains(&name)
}

pub(crate) fn invalid(why: impl std::fmt::Display) -> CliError {
    CliError::new(ExitKind::Usage, "invalid setting", why.to_string(), "see `rc-node help configuration`")
}
