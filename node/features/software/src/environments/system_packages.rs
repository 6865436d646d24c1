//! Lists what the device's package manager and its Python have installed, with versions.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::SystemTime;

use rc_node_packages::package_manager::PackageManager;

/// Prints Python's directories, and then its projects: the one that `import` finds comes last.
const LIST_PROJECTS: &str = "import importlib.metadata as m, sys
print(*sys.path, sep='\\n')
for found in reversed(list(m.distributions())): print('pip:%s' % found.metadata.get('Name'), found.metadata.get('Version'))";

/// The installed packages at one moment.
#[derive(Debug, Default)]
pub(super) struct SystemPackages {
    /// By [`comparable`] names, such as `ffmpeg` and `pip:numpy`.
    pub(super) versions: BTreeMap<String, String>,
    /// The files and directories that an installation changes, with their dates.
    sources: Vec<(PathBuf, Option<SystemTime>)>,
}

/// A name without the differences between package managers: Termux calls `llama.cpp` `llama-cpp`.
pub(super) fn comparable(name: &str) -> String {
    name.to_ascii_lowercase().replace(['_', '.'], "-")
}

fn modified(path: &Path) -> Option<SystemTime> {
    path.metadata().ok()?.modified().ok()
}

/// The installed packages in the database of dpkg or apk, with the versions of their makers.
pub(super) fn read_database(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split("\n\n").filter_map(|entry| {
        let field = |name: &str| entry.lines().find_map(|line| line.strip_prefix(name));
        let name = field("Package: ").or_else(|| field("P:"))?;
        let version = crate::lock::release_of(field("Version: ").or_else(|| field("V:"))?);
        field("Status: ").is_none_or(|status| status.ends_with(" installed")).then_some((name, version))
    })
}

impl SystemPackages {
    /// `path` is the `PATH` of commands. Blocks.
    pub(super) fn read(path: Option<&OsStr>) -> Self {
        let dated = |source: PathBuf| (source.clone(), modified(&source));
        let mut sources = Vec::from_iter(PackageManager::detect().map(PackageManager::database).map(dated));
        let database = sources.first().and_then(|(file, _)| std::fs::read(file).ok()).unwrap_or_default();

        let mut python = Command::new("python3");
        // Commands do not see the packages in the owner's home directory.
        python.args(["-I", "-c", LIST_PROJECTS]).envs(path.map(|path| ("PATH", path))).stdin(Stdio::null());
        let listed = python.output().map(|output| output.stdout).unwrap_or_default();

        let [database, listed] = [&database, &listed].map(|bytes| String::from_utf8_lossy(bytes));
        let (projects, dirs): (Vec<_>, _) = listed.lines().partition(|line| line.starts_with("pip:"));
        sources.extend(dirs.into_iter().map(PathBuf::from).map(dated));
        let all = read_database(&database).chain(projects.into_iter().filter_map(|line| line.split_once(' ')));
        Self { versions: all.map(|(name, version)| (comparable(name), version.to_owned())).collect(), sources }
    }

    /// Whether nothing was installed or removed since.
    pub(super) fn is_current(&self) -> bool {
        self.sources.iter().all(|(source, date)| modified(source) == *date)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removed_packages_and_the_numbers_of_distributions_are_left_out() {
        let text = "Package: gone\nStatus: deinstall ok config-files\nVersion: 1\n\nC:Q1\nP:sox\nV:14.4.2-r13\n\n";
        assert_eq!(Vec::from_iter(read_database(text)), [("sox", "14.4.2")]);
    }

    #[test]
    #[ignore = "needs dpkg-query"]
    fn the_packages_are_those_that_dpkg_lists() {
        rc_rig::needs!(Program("dpkg-query"));
        let format = "${db:Status-Status} ${Package} ${Version}\n";
        let listed = Command::new("dpkg-query").args(["-Wf", format]).output().unwrap();
        let listed = String::from_utf8(listed.stdout).unwrap();
        let expected =
            BTreeMap::from_iter(listed.lines().filter_map(|it| it.strip_prefix("installed ")?.split_once(' ')));

        let database = std::fs::read_to_string(PackageManager::Apt.database()).unwrap();
        let found = BTreeMap::from_iter(read_database(&database));
        assert!(found.keys().eq(expected.keys()) && found.contains_key("dpkg"));
        assert!(found.iter().all(|(name, version)| expected[name].contains(version) && !version.is_empty()));
    }
}
