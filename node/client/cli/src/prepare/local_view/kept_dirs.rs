//! The setting `local_dirs`: the private paths that every job may read. The node has no use for it, so it needs no restart.

use std::error::Error;
use std::path::{Path, PathBuf};

use rc_node_config::edit::ConfigFile;

/// The paths in this configuration file.
pub(super) fn read(config_file: &Path) -> Result<Vec<PathBuf>, Box<dyn Error>> {
    let file = ConfigFile::open(config_file, false)?;
    Ok(file.local_dirs(&file.text)?.paths)
}

/// Adds a path to the setting.
#[cfg(target_os = "linux")]
pub(super) fn add(config_file: &Path, path: &Path) -> Result<(), Box<dyn Error>> {
    use rc_node_config::edit::SettingKey;

    let file = ConfigFile::open(config_file, true)?;
    let mut dirs = file.local_dirs(&file.text)?.typed;
    dirs.push(path.to_string_lossy().into_owned());

    // TOML reads a list of JSON strings. `SettingKey::to_toml` would split a path at its commas.
    let text = file.text.with(&SettingKey::find("local_dirs")?, Some(&serde_json::to_string(&dirs)?));
    let text = text.ok_or("that part of the file needs an editor")?;
    file.local_dirs(&text)?;
    Ok(file.save(&text)?)
}

#[test]
#[cfg(target_os = "linux")]
fn a_path_is_added_whole_and_the_rest_of_the_file_stays() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("config.toml");
    assert!(read(&file).unwrap().is_empty());

    std::fs::write(&file, "# mine\n[policy]\ncharge_only = \"off\"\n").unwrap();
    let paths = ["/srv/db", "/srv/a, \"b\""].map(PathBuf::from);
    paths.iter().for_each(|path| add(&file, path).unwrap());
    assert!(add(&file, "/".as_ref()).is_err(), "the node would not start with it");
    assert_eq!(read(&file).unwrap(), paths);
    assert!(std::fs::read_to_string(&file).unwrap().contains("# mine\n"));
}
