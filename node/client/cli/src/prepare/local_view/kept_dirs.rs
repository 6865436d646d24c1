//! The setting `local_dirs`: the private paths that every job may read. The node has no use for it, so it needs no restart.

use std::error::Error;
use std::path::PathBuf;

use rc_node_config::edit::ConfigFile;
use rc_node_config::local_dirs;

/// The place that decides the setting.
#[derive(Clone, Debug)]
pub(crate) enum KeptDirs {
    /// The configuration file that `config set` changes.
    InFile(PathBuf),
    /// The entries of `--local-dir` or its variable, with which the node was started.
    AtStart(Vec<String>),
}

impl KeptDirs {
    pub(super) fn read(&self) -> Result<Vec<PathBuf>, Box<dyn Error>> {
        let entries = match self {
            Self::InFile(path) => entries_of(&ConfigFile::open(path, false)?)?,
            Self::AtStart(entries) => entries.clone(),
        };
        Ok(local_dirs(&entries)?)
    }

    /// Adds a path to the setting.
    #[cfg(target_os = "linux")]
    pub(super) fn add(&self, path: &std::path::Path) -> Result<(), Box<dyn Error>> {
        use rc_node_config::edit::SettingKey;

        let Self::InFile(config_file) = self else {
            return Err("the node was started with --local-dir; change it with `rc-node config set local_dirs`".into());
        };
        let file = ConfigFile::open(config_file, true)?;
        let mut entries = entries_of(&file)?;
        entries.push(path.to_string_lossy().into_owned());
        local_dirs(&entries)?;

        // TOML reads a list of JSON strings. `SettingKey::to_toml` would split a path at its commas.
        let text = file.text.with(&SettingKey::find("local_dirs")?, Some(&serde_json::to_string(&entries)?));
        Ok(file.save(&text.ok_or("that part of the file needs an editor")?)?)
    }
}

fn entries_of(file: &ConfigFile) -> Result<Vec<String>, Box<dyn Error>> {
    Ok(file.settings(&file.text)?.local_dirs.unwrap_or_default())
}

#[test]
#[cfg(target_os = "linux")]
fn a_path_is_added_whole_and_the_rest_of_the_file_stays() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("config.toml");
    let kept = KeptDirs::InFile(file.clone());
    assert!(kept.read().unwrap().is_empty());

    std::fs::write(&file, "# mine\n[policy]\ncharge_only = \"off\"\n").unwrap();
    let paths = ["/srv/db", "/srv/a, \"b\""].map(PathBuf::from);
    paths.iter().for_each(|path| kept.add(path).unwrap());
    assert!(kept.add("/".as_ref()).is_err(), "the node would not start with it");
    assert_eq!(kept.read().unwrap(), paths);
    assert!(std::fs::read_to_string(&file).unwrap().contains("# mine\n"));
}
