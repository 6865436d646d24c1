//! Keeps the variables that the activation of an environment sets, so that commands need no shell to get them.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// The shell script that prints the variables.
pub(super) const SCRIPT: &str = include_str!("activate.sh");
/// The `LANG` of commands, and so of the activation.
pub(super) const LANGUAGE: &str = "C.UTF-8";
/// Variables that describe the shell of the activation.
const OF_THE_SHELL: [&str; 6] = ["_", "PWD", "OLDPWD", "SHLVL", "PS1", "CONDA_PROMPT_MODIFIER"];

/// The changes that an environment makes to the variables of a command.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct ActivationVariables {
    /// Directories before and after those of the device's `PATH`.
    path_before: Vec<PathBuf>,
    path_after: Vec<PathBuf>,
    /// Each value, cut where it names the home directory: every command has another one.
    set: BTreeMap<String, Vec<String>>,
}

impl ActivationVariables {
    /// Only puts the programs of a prefix first.
    pub(super) fn of_prefix(prefix: &Path) -> Self {
        Self { path_before: vec![prefix.join("bin")], ..Self::default() }
    }

    pub(super) fn of_virtual_environment(prefix: &Path) -> Self {
        let set = [("VIRTUAL_ENV".to_owned(), vec![prefix.display().to_string()])].into();
        Self { set, ..Self::of_prefix(prefix) }
    }

    pub(super) fn set(&mut self, name: &str, path: &Path) {
        self.set.insert(name.to_owned(), vec![path.display().to_string()]);
    }

    /// Reads the output of [`SCRIPT`], which ran with this `PATH` and `HOME`.
    pub(super) fn read(printed: &[u8], prefix: &Path, path: &OsStr, home: &Path) -> Result<Self, String> {
        let mut variables = Self::of_prefix(prefix);
        let home_text = home.to_string_lossy();
        let text = str::from_utf8(printed).map_err(|_| "the activation sets a variable that is not UTF-8")?;
        for (name, value) in text.split('\0').filter_map(|entry| entry.split_once('=')) {
            match name {
                "PATH" => variables.read_path(value, path, home),
                "HOME" | "TMPDIR" if value == home_text => {}
                "LANG" if value == LANGUAGE => {}
                _ if name.is_empty() || name.starts_with("RC_") || OF_THE_SHELL.contains(&name) => {}
                _ => drop(variables.set.insert(name.to_owned(), cut_at(value, &home_text))),
            }
        }
        let is_whole = variables.set.contains_key("CONDA_PREFIX");
        is_whole.then_some(variables).ok_or_else(|| "the activation did not set CONDA_PREFIX".to_owned())
    }

    fn read_path(&mut self, activated: &str, device: &OsStr, home: &Path) {
        let device: Vec<_> = std::env::split_paths(device).collect();
        let mut is_after = false;
        for dir in std::env::split_paths(activated) {
            if device.contains(&dir) {
                is_after = true;
            } else if dir.is_absolute() && !dir.starts_with(home) && !self.path_before.contains(&dir) {
                if is_after { self.path_after.push(dir) } else { self.path_before.push(dir) }
            }
        }
    }

    /// The variables for a command that has this `PATH` and `HOME` without software.
    pub(super) fn for_command(&self, path: &OsStr, home: &Path) -> Vec<(OsString, OsString)> {
        let before = self.path_before.iter();
        let after = self.path_after.iter();
        let dirs: Vec<_> =
            before.map(|dir| dir.as_os_str()).chain([path]).chain(after.map(|dir| dir.as_os_str())).collect();
        let value = |parts: &[String]| parts.iter().map(OsStr::new).collect::<Vec<_>>().join(home.as_os_str());
        let set = self.set.iter().map(|(name, parts)| (name.into(), value(parts)));
        set.chain([("PATH".into(), dirs.join(OsStr::new(":")))]).collect()
    }
}

fn cut_at(value: &str, home: &str) -> Vec<String> {
    value.split(home).map(String::from).collect()
}

/// Reads any bytes as the output of an activation.
pub fn fuzz_activation(bytes: &[u8]) {
    for (name, version) in super::system_packages::read_database(&String::from_utf8_lossy(bytes)) {
        crate::python_version::admits_release(name, version);
    }
    let prefix = Path::new("/env");
    let path = OsStr::new("/bin");
    let home = Path::new("/task");
    if let Ok(variables) = ActivationVariables::read(bytes, prefix, path, home) {
        let all = variables.for_command(path, home);
        assert!(all.last().is_some_and(|(_, path)| path.as_encoded_bytes().starts_with(b"/env/bin:")));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changes_are_kept_and_they_follow_the_command() {
        let printed = "HOME=/w/1\0TMPDIR=/w/1\0LANG=C.UTF-8\0SHLVL=1\0RC_TASK_ID=1\0CONDA_PREFIX=/e\0CACHE=/w/1/.x=\ny\0\
                       PATH=/e/jvm:/e/bin:/w/1/condabin:/bin:/e/last\0";
        let read = |printed: &str| {
            ActivationVariables::read(printed.as_bytes(), "/e".as_ref(), "/bin".as_ref(), "/w/1".as_ref())
        };
        let expected = [("CACHE", "/w/2/.x=\ny"), ("CONDA_PREFIX", "/e"), ("PATH", "/e/bin:/e/jvm:/usr/bin:/e/last")];
        let expected = expected.map(|(name, value)| (OsString::from(name), OsString::from(value)));
        assert_eq!(read(printed).unwrap().for_command("/usr/bin".as_ref(), "/w/2".as_ref()), expected);
        assert!(read("HOME=/w/1\0").is_err());
    }
}
