//! Describes the software of this shell for `--with local`: its variables, and its directories outside the system's. The
//! node decides about each file when a command opens it.

mod variables;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rc_node_base::durable::{self, Survives};
use rc_node_base::file_details::is_system_path;
use rc_node_base::file_system::directory_builder;
use rc_node_model::command::local_view::{FUNCTION_PREFIX, VIEWS_DIR, ViewId, ViewOffer, ViewRef};

/// An entry that makes its directory an environment of Python or conda.
const ENVIRONMENT_MARKS: [&str; 2] = ["pyvenv.cfg", "conda-meta"];
/// npm installs a project's software here.
const NODE_MODULES: &str = "node_modules";

/// The names of this shell's variables that travel with these entries of `--with`.
pub fn travelling_variables(with: &[String]) -> Vec<String> {
    let Some(_) = ViewRef::among(with) else { return Vec::new() };
    variables::divide(std::env::vars_os()).0.into_iter().map(|(name, _)| name).collect()
}

/// Whether functions of this shell travel with these entries of `--with`. Only bash knows them.
pub fn has_travelling_functions(with: &[String]) -> bool {
    ViewRef::among(with).is_some()
        && std::env::vars_os().any(|(name, _)| name.as_encoded_bytes().starts_with(FUNCTION_PREFIX.as_bytes()))
}

/// The offer of this process's shell.
#[derive(Debug)]
#[non_exhaustive]
pub struct ShellOffer {
    /// The part that the node gets.
    pub offer: ViewOffer,
    /// The names of the variables that stay on this device.
    pub kept_variables: Vec<String>,
}

impl ShellOffer {
    /// Looks at the variables, the `PATH` and the current directory. The user has named the paths in `named`.
    pub fn of_this_process(named: impl IntoIterator<Item = PathBuf>) -> Self {
        let home = std::env::home_dir().unwrap_or_else(|| "/".into());
        let here = std::env::current_dir().ok();
        let search_path = Vec::from_iter(std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()));

        let mut paths = software_paths(&search_path, here.as_deref(), &home);
        let mut offer = ViewOffer::default();
        paths.extend(named.into_iter().flat_map(|path| path.canonicalize()).filter(|path| path.to_str().is_some()));
        offer.paths = outermost(&paths);

        let kept_variables;
        (offer.shell.variables, kept_variables) = variables::divide(std::env::vars_os());
        offer.shell.home = home;
        let age = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        offer.created_ns = i64::try_from(age.as_nanos()).unwrap_or(i64::MAX);
        Self { offer, kept_variables }
    }

    /// Whether a command would find this program without a question.
    pub fn has_program(&self, program: &Path) -> bool {
        let is_offered = |path: &Path| self.offer.paths.iter().any(|offered| path.starts_with(offered));
        let dir = program.parent().and_then(|dir| dir.canonicalize().ok());
        dir.is_some_and(|dir| is_system_path(&dir) || dir.starts_with("/opt") || is_offered(&dir))
    }

    /// The lines of `--dry-run`. They have no values of variables.
    pub fn describe(&self) -> String {
        let mut text = "--with local\n  offered: the programs, libraries and settings of the system\n".to_owned();
        text.extend(self.offer.paths.iter().map(|path| format!("  offered: {}\n", path.display())));

        let sent = Vec::from_iter(self.offer.shell.variables.iter().map(|(name, _)| name.as_str()));
        text += &format!("  variables that go along: {}\n", sent.join(" "));
        if !self.kept_variables.is_empty() {
            text += &format!("  variables that stay here: {}\n", self.kept_variables.join(" "));
        }
        text
    }

    /// Leaves the offer in the node's data directory, where it must outlast a power cut like the job's tasks.
    ///
    /// # Errors
    /// The disk is full, or the directory belongs to another user.
    pub fn store(&self, data_dir: &Path, id: ViewId) -> io::Result<()> {
        directory_builder(0o700).recursive(true).create(data_dir.join(VIEWS_DIR))?;
        durable::replace(&id.offer_file(data_dir), &serde_json::to_vec(&self.offer)?, 0o600, Survives::PowerCut)
    }
}

/// The sorted paths without those that lie in another one.
fn outermost<'a>(sorted: impl IntoIterator<Item = &'a PathBuf>) -> Vec<PathBuf> {
    let mut paths = Vec::from_iter(sorted.into_iter().cloned());
    paths.dedup_by(|later, earlier| later.starts_with(earlier));
    paths
}

fn entries_of(dir: &Path) -> impl Iterator<Item = std::fs::DirEntry> {
    dir.read_dir().into_iter().flatten().flatten()
}

/// The directories of `PATH`, the programs that their links lead to, the environment around each, and the environments in
/// the current directory. All are free of links.
fn software_paths(search_path: &[PathBuf], here: Option<&Path>, home: &Path) -> BTreeSet<PathBuf> {
    let mut paths = BTreeSet::new();
    let mut program_dirs =
        Vec::from_iter(search_path.iter().filter(|dir| dir.is_absolute()).flat_map(|dir| dir.canonicalize()));
    for dir in here.into_iter().flat_map(entries_of).map(|entry| entry.path()).filter(|dir| !dir.is_symlink()) {
        if is_environment(&dir) {
            program_dirs.push(dir.join("bin"));
        } else if dir.ends_with(NODE_MODULES) {
            paths.insert(dir);
        }
    }

    // The system offers its public files anyway, and no others.
    for dir in program_dirs.into_iter().filter(|dir| !is_system_path(dir)) {
        let links = entries_of(&dir).filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_symlink()));
        for program in links.flat_map(|link| link.path().canonicalize()).filter(|target| target.is_file()) {
            paths.extend(program.parent().and_then(environment_around));
            paths.insert(program);
        }
        paths.extend(environment_around(&dir));
        paths.insert(dir);
    }
    let bases = Vec::from_iter(paths.iter().filter_map(|dir| base_of_virtual_environment(dir)));
    paths.extend(bases);

    // A `PATH` may have the home directory, and Python may be installed right into `~/.local`.
    let shared = home.canonicalize().unwrap_or_else(|_| home.to_owned()).join(".local");
    paths.retain(|path| !shared.starts_with(path) && !is_system_path(path) && path.to_str().is_some());
    paths
}

fn is_environment(dir: &Path) -> bool {
    ENVIRONMENT_MARKS.iter().any(|mark| dir.join(mark).exists())
}

/// The environment or the installation of Python to which a directory of programs belongs.
fn environment_around(program_dir: &Path) -> Option<PathBuf> {
    let top = program_dir.parent()?;
    // Python finds its own library by this file, too.
    let has_python = || entries_of(&top.join("lib")).any(|entry| entry.path().join("os.py").is_file());
    (is_environment(top) || top.ends_with(NODE_MODULES) || has_python()).then(|| top.to_owned())
}

/// The installation of Python that a virtual environment was made from.
fn base_of_virtual_environment(dir: &Path) -> Option<PathBuf> {
    let settings = std::fs::read_to_string(dir.join(ENVIRONMENT_MARKS[0])).ok()?;
    let (_, program_dir) =
        settings.lines().filter_map(|line| line.split_once('=')).find(|(key, _)| key.trim() == "home")?;
    environment_around(&Path::new(program_dir.trim()).canonicalize().ok()?)
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn programs_bring_their_environments_and_nothing_else() {
        let dir = tempfile::tempdir().unwrap();
        let home = dir.path().canonicalize().unwrap();
        let files = ".cargo/bin/cargo .cargo/credentials.toml .local/bin/a .local/lib/python3.11/os.py diary/may.txt \
            pipx/black/bin/black pipx/black/pyvenv.cfg python/bin/python3 python/lib/python3.12/os.py src/tool/run \
            work/.venv/pyvenv.cfg work/node_modules/a work/data/a";
        for file in files.split(' ').map(|file| home.join(file)) {
            fs::create_dir_all(file.parent().unwrap()).and_then(|()| fs::write(file, "")).unwrap();
        }
        fs::write(home.join("work/.venv/pyvenv.cfg"), format!("home = {}/python/bin\n", home.display())).unwrap();
        for (name, target) in [("black", "pipx/black/bin/black"), ("run", "src/tool/run"), ("diary", "diary")] {
            std::os::unix::fs::symlink(home.join(target), home.join(".local/bin").join(name)).unwrap();
        }

        let search_path = [".cargo/bin", ".local/bin", "", "/usr/bin"].map(|dir| home.join(dir));
        let paths = outermost(&software_paths(&search_path, Some(&home.join("work")), &home));
        let expected = ".cargo/bin .local/bin pipx/black python src/tool/run work/.venv work/node_modules";
        assert_eq!(paths, Vec::from_iter(expected.split(' ').map(|path| home.join(path))));
    }
}
