//! Remembers each change of `config set` until the node has started with it. The node takes back a change that keeps it
//! from starting, because the command may have ended long before.

use super::failed_start::StartFailure;
use super::unusable_settings::{UnusableSetting, of_http_server};
use crate::error::CliError;
use crate::last_run::{LastRun, invalid};
use crate::launcher::RunningNode;
use crate::launcher::{EngineError, NodeLaunchError};
use crate::session::NodePaths;
use rc_node_base::durable::{self, PRIVATE, Survives};
use rc_node_base::file_details::BytePath;
use rc_node_config::DaemonConfig;
use rc_node_config::edit::{ConfigFile, SettingKey};
use serde::{Deserialize, Serialize};
use std::io;
use std::path::Path;

/// The list of changes, in the data directory. The lock of the configuration file guards it, too.
const FILE: &str = "untried-changes.json";

/// A change of the configuration file. Values are in the form that `config get` prints, and `None` is the default.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SettingChange {
    file: BytePath,
    key: String,
    value: Option<String>,
    /// The value before the change, which may have come from an option.
    earlier: Option<String>,
}

impl SettingChange {
    /// Describes a change that has just been saved in the file at `path`.
    pub(crate) fn new(path: &Path, key: &SettingKey, earlier: Option<String>) -> Result<Self, CliError> {
        let value = ConfigFile::open(path, false).map_err(invalid)?.text.get(key);
        let file = BytePath::of(&std::path::absolute(path).map_err(invalid)?);
        Ok(Self { file, key: key.name(), value, earlier })
    }

    /// Leaves the change for the next start of the node to try.
    pub(crate) fn remember(mut self, data_dir: &Path) -> io::Result<()> {
        let _lock = ConfigFile::open(&self.file.to_path(), true);
        let mut changes = load(data_dir);

        if let Some(index) = changes.iter().position(|other| other.file == self.file && other.key == self.key) {
            let replaced = changes.remove(index);
            if replaced.value == self.earlier {
                self.earlier = replaced.earlier;
            }
        }
        if self.value != self.earlier {
            changes.push(self);
        }
        save(data_dir, &changes)
    }

    fn forget(&self, data_dir: &Path) {
        let _lock = ConfigFile::open(&self.file.to_path(), true);
        let mut changes = load(data_dir);
        changes.retain(|other| other != self);
        if let Err(error) = save(data_dir, &changes) {
            tracing::warn!(%error, "cannot write {FILE}");
        }
    }

    /// Writes the earlier value into the file, unless the setting has been edited since.
    pub(crate) fn take_back(&self) -> Result<(), CliError> {
        let path = self.file.to_path();
        let file = ConfigFile::open(&path, true).map_err(invalid)?;
        let key = SettingKey::find(&self.key).map_err(invalid)?;
        if file.text.get(&key) != self.value {
            return Ok(());
        }

        let earlier = self.earlier.clone().map(|word| key.to_toml(&[word])).transpose().map_err(invalid)?;
        let text = file.text.with(&key, earlier.as_deref()).ok_or_else(|| invalid("the file needs an editor"))?;
        file.save(&text).map_err(|error| CliError::file("write", path.display(), &error))
    }

    /// Whether the file had this change when the node read it.
    fn is_read_by(&self, run: &LastRun) -> bool {
        run.config() == Some(self.file.to_path())
            && SettingKey::find(&self.key).is_ok_and(|key| run.value_in_file(&key) == self.value)
    }

    fn is_overridden_by(&self, run: &LastRun) -> bool {
        SettingKey::find(&self.key).is_ok_and(|key| run.override_of(&key).is_some())
    }
}

fn load(data_dir: &Path) -> Vec<SettingChange> {
    serde_json::from_slice(&std::fs::read(data_dir.join(FILE)).unwrap_or_default()).unwrap_or_default()
}

fn save(data_dir: &Path, changes: &[SettingChange]) -> io::Result<()> {
    let path = data_dir.join(FILE);
    match changes {
        [] if path.exists() => std::fs::remove_file(path),
        [] => Ok(()),
        _ => durable::replace(&path, &serde_json::to_vec(changes)?, PRIVATE, Survives::PowerCut),
    }
}

/// The changes that this start tries.
fn tried_by(run: &LastRun, data_dir: &Path) -> Vec<SettingChange> {
    load(data_dir).into_iter().filter(|change| change.is_read_by(run) && !change.is_overridden_by(run)).collect()
}

/// Starts the node, without the untried changes that keep it from starting. Updates `settings` and `run` accordingly.
pub(crate) async fn start_node(
    paths: &NodePaths,
    settings: &mut DaemonConfig,
    run: &mut LastRun,
) -> Result<Box<dyn RunningNode>, StartFailure> {
    let mut changes = tried_by(run, &paths.data_dir);
    if let Some(why) = run.refusal.clone() {
        // These are the earlier settings, after a failed restart. Unless the cause is known, any change may be at fault.
        if run.refused_key.is_none() {
            for change in &changes {
                refuse(paths, run, change, &why);
            }
        }
        changes.clear();
    }

    // The HTTP server starts last, so its failure would interrupt the tasks that have waited for this start.
    if !changes.is_empty() {
        for UnusableSetting { key, why } in of_http_server(paths, settings, &[]) {
            if take(&mut changes, key).is_some_and(|change| refuse(paths, run, &change, &why)) {
                reload(paths, settings, run)?;
            }
        }
    }

    let node = loop {
        let error = match paths.launcher.start(settings, &paths.socket).await {
            Ok(node) => break node,
            Err(error) => error,
        };
        let key = error.setting();
        let is_in_use = matches!(error, NodeLaunchError::Engine(EngineError::InUse(_)));
        let error = error.explain(&paths.data_dir);

        let at_fault = key.and_then(|key| take(&mut changes, key));
        if !at_fault.is_some_and(|change| refuse(paths, run, &change, &error.why)) {
            run.refused_key = key.map(str::to_owned);
            return Err(if is_in_use { StartFailure::DirectoryInUse(error) } else { error.into() });
        }
        reload(paths, settings, run)?;
    };

    for change in changes {
        change.forget(&paths.data_dir);
    }
    run.http_port = node.http_address().map(|address| address.port());
    Ok(node)
}

fn take(changes: &mut Vec<SettingChange>, key: &str) -> Option<SettingChange> {
    let index = changes.iter().position(|change| change.key == key)?;
    Some(changes.remove(index))
}

/// Takes a change back and reports that. Returns `false` if the file cannot be changed.
fn refuse(paths: &NodePaths, run: &mut LastRun, change: &SettingChange, why: &str) -> bool {
    if let Err(error) = change.take_back() {
        tracing::error!("cannot take back the change of {}: {}", change.key, error.in_one_line());
        return false;
    }
    change.forget(&paths.data_dir);

    let notice = format!("the change of {} was taken back: {why}", change.key);
    tracing::error!("{notice}");
    run.taken_back.push(notice);
    run.reread_config();
    // A client reads the notice as soon as the node answers.
    drop(run.save(paths));
    true
}

/// Reads the settings again, but keeps what `allow` and `name` may have changed in the running node.
fn reload(paths: &NodePaths, settings: &mut DaemonConfig, run: &LastRun) -> Result<(), CliError> {
    let mut next = run.settings(paths)?;
    next.can_restart = settings.can_restart;
    next.node.set_permissions(settings.node.permissions());
    next.node.name.clone_from(&settings.node.name);
    *settings = next;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn repeated_changes_go_back_to_the_last_tried_value_and_spare_an_edit() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("config.toml");
        let key = SettingKey::find("http").unwrap();
        for (earlier, value) in [("1", "2"), ("2", "3")] {
            fs::write(&path, format!("http = '{value}' # mine\n")).unwrap();
            SettingChange::new(&path, &key, Some(earlier.to_owned())).unwrap().remember(dir.path()).unwrap();
        }

        let [change] = &load(dir.path())[..] else { panic!("one key has one change") };
        change.take_back().unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "http = \"1\" # mine\n");

        fs::write(&path, "http = '4'").unwrap();
        change.take_back().unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "http = '4'");
    }
}
