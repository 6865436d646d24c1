//! Keeps the node's own files from tasks, whatever directories the owner grants. Does not know what these files are.
//!
//! At sandbox level 2, a mount covers each hidden path, and the others are mounted read-only. A program could still
//! rename a directory above them and put its own files in their place, so these directories become mount points, too.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, Mutex};

use crate::mount_changes::MountChanges;
use rc_node_base::disks::mount_table::{MountTable, rebased};
use rc_node_base::locks::locked;

/// Most symbolic links in a path, as on Linux.
const LINKS_MAX: usize = 40;

/// The protection of a path, the weakest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum PathGuard {
    /// A directory or link that leads to a protected path. Tasks cannot rename or remove it.
    Pinned,
    /// Tasks cannot change it.
    ReadOnly,
    /// Tasks see only the paths inside it that the owner has named.
    Hidden,
    /// Tasks see nothing of it.
    Secret,
}

/// The way in which a task uses a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum PathUse {
    /// It reads the path.
    Read,
    /// It also changes the file, or the content of the directory.
    Write,
    /// It also renames or removes the path.
    Replace,
}

impl PathGuard {
    fn forbids(self, usage: PathUse) -> bool {
        self >= if usage == PathUse::Read { Self::Hidden } else { Self::ReadOnly }
    }
}

/// The protected paths of a node. All methods but [`Self::new`] expect paths without links.
#[derive(Debug, Default)]
pub struct OwnPaths {
    guards: BTreeMap<PathBuf, PathGuard>,
    /// The paths that the owner has named for tasks.
    named: Vec<PathBuf>,
    /// The arguments of [`Self::new`].
    origin: (Vec<(PathBuf, PathGuard)>, Vec<PathBuf>),
    mounts: MountChanges,
    /// The paths as they were found after the latest change of the mounts.
    latest: Mutex<Option<Arc<Self>>>,
}

/// The place that a path leads to, and the directories and links on the way. Nothing of it has to exist.
pub fn trace(path: &Path) -> (PathBuf, Vec<PathBuf>) {
    let mut rest = std::path::absolute(path).unwrap_or_default();
    let mut real = PathBuf::new();
    let mut way = Vec::new();
    let mut links = 0;
    loop {
        let mut parts = rest.components();
        match parts.next() {
            None => return (real, way),
            Some(Component::CurDir) => {}
            Some(Component::ParentDir) => drop(real.pop()),
            Some(part) => real.push(part),
        }
        rest = parts.as_path().to_owned();
        way.push(real.clone());

        if let Ok(target) = real.read_link()
            && links < LINKS_MAX
        {
            links += 1;
            real.pop();
            rest = target.join(rest);
        } else if let Ok(spelled) = real.canonicalize() {
            // A Mac takes any case.
            real = spelled;
        }
    }
}

impl OwnPaths {
    /// Protects paths under all their names. `named` has the paths that the owner grants, as they were written. Blocks.
    pub fn new(protected: impl IntoIterator<Item = (PathBuf, PathGuard)>, named: &[PathBuf]) -> Self {
        let protected = Vec::from_iter(protected);
        let mounts = MountChanges::watch();
        let table = MountTable::read();

        let shown = named.iter().map(PathBuf::as_path).chain(system_dirs());
        // Programs see these under the written name, too.
        let shown: Vec<_> = shown.map(|name| (trace(name).0, name)).collect();

        let mut guards = BTreeMap::new();
        for (path, guard) in &protected {
            let (real, way) = trace(path);
            for (path, guard) in way.into_iter().map(|step| (step, PathGuard::Pinned)).chain([(real, *guard)]) {
                let linked = shown.iter().filter_map(|(real, name)| rebased(&path, real, name));
                let linked = linked.filter(|_| guard >= PathGuard::Hidden);
                for name in linked.chain(table.places_of(&path)).chain([path.clone()]) {
                    let known = guards.entry(name).or_insert(guard);
                    *known = guard.max(*known);
                }
            }
        }

        Self {
            guards,
            named: shown.into_iter().take(named.len()).map(|(real, _)| real).collect(),
            origin: (protected, named.to_vec()),
            mounts,
            latest: Mutex::default(),
        }
    }

    /// The same paths under the names that they have now. A disk that is mounted a second time gives them new ones.
    #[must_use]
    pub fn current(self: &Arc<Self>) -> Arc<Self> {
        let mut latest = locked(&self.latest);
        if self.mounts.take() {
            let (protected, named) = &self.origin;
            *latest = Some(Arc::new(Self::new(protected.clone(), named)));
        }
        Arc::clone(latest.as_ref().unwrap_or(self))
    }

    /// The paths that tasks must not read or change.
    #[cfg(unix)]
    pub(crate) fn protected(&self) -> Vec<PathBuf> {
        self.guards.iter().filter(|(_, guard)| **guard > PathGuard::Pinned).map(|(path, _)| path.clone()).collect()
    }

    /// Whether a path is one of the node's own, so that no task may use it in this way.
    pub fn forbids(&self, path: &Path, usage: PathUse) -> bool {
        let is_named_inside = |dir: &Path| {
            self.named.iter().any(|named| named != dir && named.starts_with(dir) && path.starts_with(named))
        };
        path.ancestors().any(|above| match self.guards.get(above) {
            Some(PathGuard::Pinned) => above == path && usage == PathUse::Replace,
            Some(PathGuard::Hidden) => !is_named_inside(above),
            guard => guard.is_some_and(|guard| guard.forbids(usage)),
        })
    }

    /// The paths that need protection from a program that uses all of `dir`.
    pub fn inside<'a>(&'a self, dir: &'a Path, usage: PathUse) -> impl Iterator<Item = (&'a Path, PathGuard)> {
        let below = self.guards.range(dir.to_owned()..).take_while(move |(path, _)| path.starts_with(dir));
        below.map(|(path, guard)| (path.as_path(), *guard)).filter(move |(path, guard)| {
            let covering = (*guard).clamp(PathGuard::ReadOnly, PathGuard::Hidden);
            let mut above = path.ancestors().skip(1).take_while(|above| above.starts_with(dir));
            let is_needed = guard.forbids(usage) || (usage != PathUse::Read && *path != dir);
            is_needed && !above.any(|above| self.guards.get(above) >= Some(&covering))
        })
    }

    /// The protection from a program that sees the system and these paths. Creates missing directories, because the
    /// program could create them otherwise.
    #[cfg(unix)]
    pub(crate) fn guards(&self, read: &[PathBuf], write: &[PathBuf]) -> Vec<(PathBuf, PathGuard)> {
        let read =
            read.iter().map(PathBuf::as_path).chain(system_dirs()).flat_map(|dir| self.inside(dir, PathUse::Read));
        let all: BTreeMap<_, _> = read.chain(write.iter().flat_map(|dir| self.inside(dir, PathUse::Write))).collect();
        let create = |dir| rc_node_base::file_system::directory_builder(0o711).recursive(true).create(dir);
        let present = all.into_iter().filter(|(path, _)| path.exists() || create(*path).is_ok());
        present.map(|(path, guard)| (path.to_owned(), guard)).collect()
    }
}

fn system_dirs<'a>() -> impl Iterator<Item = &'a Path> {
    crate::SYSTEM_DIRS.into_iter().map(Path::new)
}

/// The largest parts of `dir` that have none of the `left_out` paths. Landlock can only add paths, not take any away.
pub fn parts_without(dir: &Path, left_out: &[&Path]) -> Vec<PathBuf> {
    match left_out.iter().filter(|path| path.starts_with(dir)).max() {
        None => vec![dir.to_owned()],
        Some(last) if *last == dir => Vec::new(),
        Some(_) => {
            let entries = dir.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
            entries.filter(|path| !path.is_symlink()).flat_map(|path| parts_without(&path, left_out)).collect()
        }
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use PathGuard::{Hidden, Pinned, ReadOnly, Secret};

    #[test]
    fn paths_are_protected_behind_links_and_only_named_ones_open() {
        let top = tempfile::tempdir().unwrap();
        let at = |path: &str| top.path().canonicalize().unwrap().join(path);
        std::fs::create_dir_all(at("disk/data")).unwrap();
        std::os::unix::fs::symlink("disk/../disk", at("link")).unwrap();
        let protected = [("link/data", Hidden), ("link/data/keys", Secret), ("bin/node", ReadOnly)];
        let named = ["", "link/data", "link/data/files", "link/data/keys/a"].map(at);
        let own = OwnPaths::new(protected.map(|(path, guard)| (at(path), guard)), &named);

        for (path, expected) in [
            ("disk/data", [true, true, true]),
            ("disk/data/other", [true, true, true]),
            ("disk/data/keys/a", [true, true, true]),
            ("disk/data/files/a", [false, false, false]),
            ("disk/data-2", [false, false, false]),
            ("bin/node", [false, true, true]),
            ("bin", [false, false, true]),
            ("link", [false, false, true]),
        ] {
            let uses = [PathUse::Read, PathUse::Write, PathUse::Replace];
            assert_eq!(uses.map(|usage| own.forbids(&at(path), usage)), expected, "{path}");
        }

        let guards = own.guards(&[at("disk")], &[]);
        assert_eq!(guards, [(at("disk/data"), Hidden)]);
        assert!(own.guards(&[], &[at("")]).starts_with(&[(at("bin"), Pinned), (at("bin/node"), ReadOnly)]));
        assert_eq!(parts_without(&at(""), &[&at("disk/data")]), [at("bin")]);
    }
}
