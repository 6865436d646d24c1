//! Decides which git repositories of a kept folder come home whole, and which are left alone.
//!
//! A schedule runs `git pull` in its copy of `clone`. That changes `clone/main.c` and moves a branch in `clone/.git`. If
//! only `main.c` came home, the user's git would see an uncommitted edit, and refuse the next `git pull`. So once the
//! program has moved a branch, the files and `.git` come together or not at all.
//!
//! A repository comes whole if the user's `.git` has no changes of its own, and the program has changed only its history,
//! its index and its settings. The settings stay behind, as hooks must, because the user's git would run the commands in them.

use super::disk::{self, version_at};
use super::{EntryVersion, FetchedFiles, FolderPath, FolderRecord};
use crate::error::TreeError;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The entries of `.git` that hold history or the index, besides `HEAD`, `ORIG_HEAD` and their like.
const HISTORY: [&str; 12] = [
    "AUTO_MERGE",
    "COMMIT_EDITMSG",
    "gc.log",
    "index",
    "info/refs",
    "lfs",
    "logs",
    "objects",
    "packed-refs",
    "refs",
    "reftable",
    "shallow",
];

/// The file in `.git` that `git config` writes.
const SETTINGS: &str = "config";

/// The two sides of a kept folder, and the versions that they have had in common.
pub(super) struct FolderSides<'a> {
    /// The user's directory.
    pub(super) home: &'a Path,
    pub(super) record: &'a FolderRecord,
    pub(super) fetched: &'a FetchedFiles,
    /// The program's version of each path that it has changed.
    pub(super) changes: &'a BTreeMap<FolderPath, EntryVersion>,
}

/// The repositories in which the program has moved a branch.
#[derive(Debug, Default)]
pub(super) struct RepositoryPlan {
    /// The `.git` of each repository that comes whole.
    pub(super) taken: BTreeSet<PathBuf>,
    /// The `.git` of each repository that the user has, and whose settings therefore stay.
    existing: BTreeSet<PathBuf>,
    /// The top directories of the repositories of which nothing comes.
    pub(super) left_alone: BTreeSet<PathBuf>,
}

/// Whether the checked-out files may depend on this path below `.git`. A fetch changes no such path.
fn is_local_reference(below: &Path) -> bool {
    let has = |names: &[&str]| below.iter().any(|name| names.iter().any(|known| name == *known));
    let is_remote = below.ancestors().any(|above| above.ends_with("refs/remotes") || above.ends_with("refs/tags"));
    has(&["HEAD", "refs", "reftable", "packed-refs"]) && !is_remote
}

fn is_history(below: &Path, version: &EntryVersion) -> bool {
    let is_head = below.iter().count() == 1 && below.as_os_str().as_encoded_bytes().ends_with(b"HEAD");
    let is_plain = !matches!(version, EntryVersion::Link(_) | EntryVersion::Special);
    is_plain && (is_head || HISTORY.iter().any(|entry| below.starts_with(entry)))
}

impl RepositoryPlan {
    /// Whether a path belongs to a repository that is left alone.
    pub(super) fn leaves_alone(&self, path: &Path) -> bool {
        path.ancestors().any(|above| self.left_alone.contains(above))
    }

    /// The path of a change below its `.git`, if that comes whole.
    pub(super) fn below_taken<'a>(&self, path: &'a FolderPath) -> Option<&'a Path> {
        let git = path.repository().filter(|git| self.taken.contains(*git))?;
        let below = path.0.strip_prefix(git).ok()?;
        (below != Path::new(SETTINGS) || !self.existing.contains(git)).then_some(below)
    }
}

impl FolderSides<'_> {
    /// Judges each repository. Blocks.
    pub(super) fn plan_repositories(&self) -> Result<RepositoryPlan, TreeError> {
        let mut differences = BTreeMap::<_, Vec<_>>::new();
        for (path, version) in self.changes {
            if let Some(git) = path.repository()
                && let Ok(below) = path.0.strip_prefix(git)
                && version_at(self.home, &path.0)? != *version
            {
                differences.entry(git).or_default().push((below, version));
            }
        }
        // `git gc` rewrites the references too, but no checked-out file can follow a branch without a new index.
        differences.retain(|_, paths| {
            let has_new_index = paths.iter().any(|(below, _)| *below == Path::new("index"));
            has_new_index && paths.iter().any(|(below, _)| is_local_reference(below))
        });

        let mut plan = RepositoryPlan::default();
        for (git, paths) in &differences {
            let top = git.parent().unwrap_or(git);
            let is_whole = match (version_at(self.home, top)?, version_at(self.home, git)?) {
                (EntryVersion::Missing, _) => self.may_create(git, top),
                // The user's directory is no repository, so its files alone harm nothing.
                (_, EntryVersion::Missing) => continue,
                _ => {
                    plan.existing.insert(git.to_path_buf());
                    let is_harmless =
                        |below: &Path, version| below == Path::new(SETTINGS) || is_history(below, version);
                    paths.iter().all(|(below, version)| is_harmless(below, version)) && !self.has_user_changed(git)?
                }
            };

            if is_whole {
                plan.taken.insert(git.to_path_buf());
            } else {
                plan.left_alone.insert(top.to_owned());
            }
        }
        Ok(plan)
    }

    /// Whether a repository that the user lacks comes with its settings, as it would into a new directory. Inside another
    /// repository it does not: the user's git may take it for a submodule, and then runs the commands in those settings.
    fn may_create(&self, git: &Path, top: &Path) -> bool {
        let is_nested = top.ancestors().skip(1).any(|above| {
            let outer = above.join(".git");
            self.home.join(&outer).exists() || self.changes.contains_key(&FolderPath(outer))
        });
        // If the user has sent the repository and then deleted it, the changes are only a part of it.
        !is_nested && *self.record.sent(&FolderPath(git.to_owned())) == EntryVersion::Missing
    }

    /// Whether the user's `.git` has anything that the program's lacks. The index does not count, because `git status`
    /// rewrites it; staging new content adds an object, too.
    fn has_user_changed(&self, git: &Path) -> Result<bool, TreeError> {
        let known = self.record.sent.keys().chain(self.fetched.0.keys());
        let mut paths = BTreeSet::from_iter(known.filter(|path| path.0.starts_with(git)).cloned());
        let mut unvisited = vec![git.to_owned()];
        while let Some(path) = unvisited.pop() {
            let full = self.home.join(&path);
            if disk::is_directory(&full) {
                for entry in full.read_dir().map_err(TreeError::read(&path))? {
                    unvisited.push(path.join(entry.map_err(TreeError::read(&path))?.file_name()));
                }
            }
            paths.insert(FolderPath(path));
        }
        paths.remove(&FolderPath(git.join("index")));

        for path in &paths {
            let local = version_at(self.home, &path.0)?;
            // An interrupted `volume get` has brought a part of the program's changes.
            if local != *self.record.shared(path, self.fetched) && self.changes.get(path) != Some(&local) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
