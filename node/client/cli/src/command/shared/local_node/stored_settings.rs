//! The settings in the configuration file and in the service that starts the node.

use super::boot_unit::{InstalledUnit, drop_options, serving};
use crate::error::{CliError, ExitKind};
pub(crate) use crate::last_run::invalid;
use crate::session::NodePaths;
use rc_node_config::edit::{ConfigFile, ConfigText, SettingKey};
use rc_node_config::paths;
use std::path::{Path, PathBuf};

/// The places from which the next node gets its settings.
pub(crate) struct StoredSettings {
    pub(crate) path: PathBuf,
    pub(crate) autostart: Option<InstalledUnit>,
}

impl StoredSettings {
    pub(crate) fn find(paths: &NodePaths) -> Result<Self, CliError> {
        let autostart = serving(paths);
        let named = paths.config().or_else(|| autostart.as_ref()?.launch.option("--config").map(Path::new));
        let path = named.map(PathBuf::from).or_else(|| paths::config_file(&|name| std::env::var_os(name)));
        let path = path.ok_or_else(|| CliError::usage("there is no home directory", "name a file with --config"))?;
        Ok(Self { path, autostart })
    }

    /// The entries of a list. The options of the service override the file.
    pub(crate) fn list(&self, name: &str) -> Result<Vec<String>, CliError> {
        let value = self.value(name)?.unwrap_or_default();
        Ok(value.split(',').filter(|entry| !entry.is_empty()).map(str::to_owned).collect())
    }

    pub(crate) fn value(&self, name: &str) -> Result<Option<String>, CliError> {
        let file = ConfigFile::open(&self.path, false).map_err(invalid)?;
        let key = SettingKey::find(name).map_err(invalid)?;
        file.settings(&file.text).map_err(invalid)?;

        let options = self.autostart.iter().flat_map(|autostart| &autostart.launch.args);
        let options: Vec<_> = options.filter_map(|word| key.value_in(word)).collect();
        Ok(if options.is_empty() { file.text.get(&key) } else { Some(options.join(",")) })
    }

    /// Replaces a list. An empty one is removed.
    pub(crate) fn set_list(&mut self, paths: &NodePaths, name: &str, entries: &[String]) -> Result<(), CliError> {
        let key = SettingKey::find(name).map_err(invalid)?;
        let value = key.to_toml(entries).map_err(invalid)?;
        change(paths, &self.path, &key, (!entries.is_empty()).then_some(&value))?;
        crate::last_run::LastRun::drop_overrides(paths, &key)?;

        if let Some(autostart) = &self.autostart {
            drop_options(autostart, |word| key.value_in(word).is_some())?;
            self.autostart = serving(paths);
        }
        Ok(())
    }
}

pub(crate) fn change(paths: &NodePaths, path: &Path, key: &SettingKey, value: Option<&str>) -> Result<(), CliError> {
    let file = ConfigFile::open(path, true).map_err(invalid)?;
    let check = |text: &ConfigText| {
        paths.check(&file.settings(text).map_err(invalid)?.resolve(paths.data_dir.clone(), None).map_err(invalid)?)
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
