//! The order of precedence: flags override the environment, which overrides the file, which overrides the defaults.

use super::daemon::DaemonConfig;
use super::file::{FileError, read_file};
use super::layer::{EnvError, SettingsLayer, read_env};
use super::paths::{self, EnvLookup};
use super::values::SettingsError;
use std::path::{Path, PathBuf};

/// One of the sources of settings is invalid.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// A variable cannot be read.
    #[error(transparent)]
    Variable(#[from] EnvError),
    /// The file cannot be read.
    #[error(transparent)]
    File(#[from] FileError),
    /// The value that takes precedence is not accepted.
    #[error(transparent)]
    Value(#[from] SettingsError),
}

/// Reads, merges and validates all settings. `named_file` replaces the usual configuration file, and has to exist.
pub fn load_config(
    flags: SettingsLayer,
    env: EnvLookup<'_>,
    named_file: Option<&Path>,
    data_dir: PathBuf,
    host_name: Option<&str>,
) -> Result<DaemonConfig, LoadError> {
    let vars = read_env(env)?;
    let path = named_file.map(Path::to_owned).or_else(|| paths::config_file(env));
    let file = path.as_ref().map(|path| read_file(path, named_file.is_some())).transpose()?.unwrap_or_default();
    let host = host_name.and_then(|name| name.split('.').next()).filter(|name| !name.is_empty());
    // A binary built for Linux also runs in Termux, so the environment tells whether this is a phone.
    let phone = env("ANDROID_ROOT").is_some_and(|root| !root.is_empty());
    let guess = SettingsLayer { role: phone.then(|| "mobile".to_owned()), ..SettingsLayer::default() };

    let name_from = match (&flags.name, &vars.name, &file.name) {
        (Some(_), ..) => Some("the option --name".to_owned()),
        (_, Some(_), _) => Some("the variable RC_NODE_NAME".to_owned()),
        (.., Some(_)) => path.as_ref().map(|path| path.display().to_string()),
        _ => None,
    };

    let mut config = flags.over(vars).over(file).over(guess).resolve(data_dir, host.map(str::to_owned))?;
    config.node.name_from = name_from;
    config.file = path;
    Ok(config)
}
