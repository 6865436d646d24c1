//! Lists a directory on this device, without reading its files.

use crate::error::TreeError;
use crate::format::{
    ENTRIES_MAX, EntryKind, FileContent, TARGET_BYTES_MAX, TreeEntry, check_path, group_links, path_order,
    too_many_entries,
};
use crate::ignores::{CACHE_MARKS, IgnoreStack};
use crate::stamp::FileStamp;
use crate::system;
use rc_node_base::file_details::{BACKUP_DIR, BytePath, FileLink, MODE_BITS, is_system_path, link_stays_inside};
use rc_node_base::units::show_size;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

/// A directory with more entries or bytes than these needs a confirmation.
const USUAL_ENTRIES_MAX: usize = 100_000;
const USUAL_BYTES_MAX: u64 = 4 << 30;

/// The settings of a walk.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct WalkOptions {
    /// The user means this directory, even if it is huge or contains [`home`](Self::home).
    pub is_confirmed: bool,
    /// Leaves out the dates, so that `touch` does not change the root.
    pub is_undated: bool,
    /// The user's home directory.
    pub home: Option<PathBuf>,
    /// The node's data directory, which has its keys and is always left out.
    pub data_dir: Option<PathBuf>,
    /// The files that go along.
    pub selection: TreeSelection,
    /// Makes an image of a program's state: no name or pattern leaves anything out, only links that lead outside stay
    /// behind, and a file is written to the sink only if its content is new there.
    pub is_exact: bool,
    /// Such an image also has the links that lead outside.
    pub keeps_all_links: bool,
    /// Large files are cut into pieces.
    pub cuts_files: bool,
    /// The only names that go along from the directory itself, unless this is empty.
    pub only: Vec<std::ffi::OsString>,
    /// The only user whose files are read.
    pub owner: Option<u32>,
    /// A symbolic link that leads out of the directory counts as its target, which it would not find on another device.
    pub follows_links: bool,
    /// The folder of `--here` has all directories that mark themselves, and not only those that commands have made.
    pub has_all_caches: bool,
}

/// The files of a directory that go along, besides the choices of `.rcignore`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TreeSelection {
    /// The files that git does not ignore, without these paths below the directory.
    Sources(Vec<PathBuf>),
    /// All files: models and data sets are just what `.gitignore` names.
    Data,
    /// `--here`: all files, also `.git`, without the directories that mark themselves and these paths below the directory.
    Folder(Arc<BTreeSet<PathBuf>>),
}

impl Default for TreeSelection {
    fn default() -> Self {
        Self::Sources(Vec::new())
    }
}

impl TreeSelection {
    /// Whether it is that of `--here`.
    #[must_use]
    pub const fn is_folder(&self) -> bool {
        matches!(self, Self::Folder(_))
    }

    /// The selection of `--here` that lacks the same paths.
    #[must_use]
    pub fn into_folder(self) -> Self {
        match self {
            Self::Sources(paths) => Self::Folder(Arc::new(paths.into_iter().collect())),
            Self::Data => Self::Folder(Arc::default()),
            Self::Folder(_) => self,
        }
    }

    fn leaves_out(&self, path: &[u8]) -> bool {
        match self {
            Self::Sources(paths) => paths.iter().any(|other| *other == system::path_of(path)),
            Self::Data => false,
            Self::Folder(paths) => paths.contains(&system::path_of(path)),
        }
    }
}

/// The entries of a directory on this device.
#[derive(Debug)]
pub struct LocalTree {
    /// As the user wrote it.
    pub(crate) shown: PathBuf,
    /// Absolute, and without links.
    pub(crate) top: PathBuf,
    pub(crate) entries: Vec<TreeEntry>,
    /// For each entry; `None` if it has just been changed.
    pub(crate) stamps: Vec<Option<FileStamp>>,
    pub(crate) is_exact: bool,
    pub(crate) cuts_files: bool,
    pub(crate) owner: Option<u32>,
    /// The sentences for the user about things that are left out or sent unasked.
    pub notices: Vec<String>,
    /// The files and directories that patterns leave out, by their paths for messages.
    pub ignored: Vec<PathBuf>,
    /// The entries that stand for the target of a symbolic link, each with the path of that.
    pub(crate) followed: Arc<BTreeMap<Vec<u8>, PathBuf>>,
}

struct TreeWalker<'a> {
    tree: LocalTree,
    options: &'a WalkOptions,
    data_dir: Option<PathBuf>,
    ignores: IgnoreStack,
    /// The files with several names.
    linked: Vec<(usize, (u64, u64))>,
    bytes: u64,
    /// The open directories that links have led to: the length of the link's path, and its target.
    detours: Vec<(usize, PathBuf)>,
    home: Option<PathBuf>,
    /// The caches that commands have made need no confirmation, however large they are.
    is_in_results: bool,
    result_entries: usize,
}

impl LocalTree {
    /// Lists a directory. Blocks.
    ///
    /// # Errors
    /// A part cannot be read or is beyond a limit, or the directory [needs a confirmation](TreeError::Unconfirmed).
    pub fn walk(dir: &Path, options: &WalkOptions) -> Result<Self, TreeError> {
        let top = dir.canonicalize().map_err(TreeError::read(dir))?;
        let [home, data_dir] = [&options.home, &options.data_dir].map(|dir| dir.as_ref()?.canonicalize().ok());
        if data_dir.as_ref().is_some_and(|data_dir| top.starts_with(data_dir)) {
            return Err(TreeError::Invalid(format!("{} belongs to the node's own data, with its keys", dir.display())));
        }

        let doubt = match &home {
            _ if top.parent().is_none() => Some("is the whole file system"),
            Some(home) if *home == top => Some("is your home directory"),
            Some(home) if home.starts_with(&top) => Some("contains your home directory"),
            _ => None,
        };

        if let Some(doubt) = doubt
            && !options.is_confirmed
        {
            return Err(TreeError::Unconfirmed(doubt.to_owned()));
        }

        let about = fs::metadata(&top).map_err(TreeError::read(dir))?;
        let ignores = match options.is_exact {
            true => IgnoreStack::default(),
            false => IgnoreStack::above(&top, &options.selection)?,
        };
        let tree = Self {
            shown: dir.to_owned(),
            top: top.clone(),
            entries: Vec::new(),
            stamps: Vec::new(),
            is_exact: options.is_exact,
            cuts_files: options.cuts_files,
            owner: options.owner,
            notices: Vec::new(),
            ignored: Vec::new(),
            followed: Arc::default(),
        };

        let mut walker = TreeWalker {
            tree,
            options,
            data_dir,
            ignores,
            linked: Vec::new(),
            bytes: 0,
            detours: Vec::new(),
            home,
            is_in_results: false,
            result_entries: 0,
        };

        walker.add(Vec::new(), &top, &about)?;
        let TreeWalker { mut tree, mut ignores, linked, .. } = walker;
        group_links(&mut tree.entries, linked);
        tree.notices.append(&mut ignores.notices);

        let has_ignored = !options.selection.is_folder() && tree.ignored.iter().any(|path| !path.ends_with(".git"));
        if has_ignored && tree.entries.iter().all(|entry| entry.kind == EntryKind::Directory) {
            tree.notices.push(format!(
                "no file of {} goes along, because .gitignore or .rcignore names them all; `!*` in a .rcignore there sends them",
                dir.display()
            ));
        }
        Ok(tree)
    }

    /// Its entries in order, itself first. The hashes of files are not known yet.
    #[must_use]
    pub fn entries(&self) -> &[TreeEntry] {
        &self.entries
    }

    /// The same as a walk with [`WalkOptions::is_undated`].
    #[must_use]
    pub fn without_dates(mut self) -> Self {
        self.entries.iter_mut().for_each(|entry| entry.modified_ns = None);
        self
    }

    /// Has these files read whatever their dates say.
    pub fn read_again(&mut self, is_meant: impl Fn(&Path) -> bool) {
        for (entry, stamp) in self.entries.iter().zip(&mut self.stamps) {
            stamp.take_if(|_| is_meant(&system::path_of(&entry.path)));
        }
    }

    /// Whether a path below the directory goes along, or leads through a symbolic link that does.
    #[must_use]
    pub fn contains(&self, path: &Path) -> bool {
        let kind = |path: &Path| {
            let path = system::bytes_of(path);
            let at = self.entries.binary_search_by(|entry| path_order(&entry.path, &path)).ok()?;
            Some(&self.entries[at].kind)
        };
        kind(path).is_some() || path.ancestors().any(|above| matches!(kind(above), Some(EntryKind::Symlink(_))))
    }

    /// The links that count as their targets, except those inside such a target.
    pub fn followed_links(&self) -> impl Iterator<Item = FileLink> {
        self.followed.keys().filter_map(|path| {
            let local = self.top.join(system::path_of(path));
            local.parent().filter(|dir| dir.canonicalize().is_ok_and(|real| real == *dir))?;
            let target = BytePath(system::bytes_of(&local.read_link().ok()?));
            Some(FileLink { path: BytePath(path.clone()), target, hard: false })
        })
    }

    /// The length of all files together.
    #[must_use]
    pub fn file_bytes(&self) -> u64 {
        self.entries.iter().filter_map(TreeEntry::file).map(|file| file.blob.bytes).fold(0, u64::saturating_add)
    }

    /// The path of an entry for messages.
    pub(crate) fn shown(&self, path: &[u8]) -> PathBuf {
        if path.is_empty() { self.shown.clone() } else { self.shown.join(system::path_of(path)) }
    }
}

/// Whether rc-node has made a file for itself: backups, and results that are still arriving.
fn is_own(name: &[u8]) -> bool {
    name == BACKUP_DIR.as_bytes() || name.starts_with(b".rc-node-") && name.ends_with(b".part")
}

impl TreeWalker<'_> {
    fn check_size(&self) -> Result<(), TreeError> {
        let count = self.tree.entries.len();
        match self.options.is_confirmed || self.is_in_results {
            false if count - self.result_entries > USUAL_ENTRIES_MAX => {
                Err(TreeError::Unconfirmed(format!("has more than {USUAL_ENTRIES_MAX} files")))
            }
            false if self.bytes > USUAL_BYTES_MAX => {
                Err(TreeError::Unconfirmed(format!("has more than {} of files", show_size(USUAL_BYTES_MAX))))
            }
            _ if count > ENTRIES_MAX => Err(too_many_entries()),
            _ => Ok(()),
        }
    }

    /// Adds the entry `path`, which is at `local`, with all that is below it.
    fn add(&mut self, path: Vec<u8>, local: &Path, about: &Metadata) -> Result<(), TreeError> {
        let stamp = FileStamp::of(about);
        let mut mode = system::mode(about);
        let kind = if about.is_dir() {
            EntryKind::Directory
        } else if about.is_file() {
            if !self.detours.is_empty() {
                // The caller can still do without the link's target, which it cannot once the files are being read.
                fs::File::open(local).map_err(TreeError::read(&self.tree.shown(&path)))?;
            }
            self.bytes = self.bytes.saturating_add(about.len());
            if let (id, true) = system::identity(about) {
                self.linked.push((self.tree.entries.len(), id));
            }
            EntryKind::File(FileContent::unread(about.len()))
        } else if about.is_symlink() {
            let shown = self.tree.shown(&path);
            let target = system::bytes_of(&fs::read_link(local).map_err(TreeError::read(&shown))?);
            if target.len() > TARGET_BYTES_MAX {
                return Err(TreeError::Limit(format!("the target of the link {} is too long", shown.display())));
            }
            if self.options.is_exact && !self.options.keeps_all_links && !link_stays_inside(&path, &target) {
                return Ok(());
            }

            if let Some(real) = self.outside_target(&path, local, &target) {
                match self.why_not_followed(local, &real) {
                    None => return self.follow(path, local, real),
                    Some(why) => {
                        self.tree.notices.push(format!("the target of the link {} stays here: {why}", shown.display()))
                    }
                }
            }

            mode = MODE_BITS;
            EntryKind::Symlink(target)
        } else {
            let shown = self.tree.shown(&path);
            self.tree.notices.push(format!("{} does not go along: it is a socket, pipe or device", shown.display()));
            return Ok(());
        };

        self.check_size()?;
        // The files that stay behind would change the date of their directory.
        let is_undated = self.options.is_undated || path.is_empty() && !self.options.only.is_empty();
        let modified_ns = if !is_undated { stamp.modified_ns } else { None };
        let below = about.is_dir().then(|| path.clone());
        self.tree.entries.push(TreeEntry { path, mode, modified_ns, kind });
        self.tree.stamps.push(Some(stamp).filter(|stamp| stamp.is_settled(SystemTime::now())));
        below.map_or(Ok(()), |path| self.add_content(&path, local))
    }

    /// The target of a link that works here, and would lead nowhere in a copy of the directory.
    fn outside_target(&self, path: &[u8], local: &Path, target: &[u8]) -> Option<PathBuf> {
        let below = self.detours.last().map_or(path, |(length, _)| &path[length + 1..]);
        if link_stays_inside(below, target) {
            return None;
        }
        let real = local.canonicalize().ok()?;
        let is_on_every_device = target.starts_with(b"/") && is_system_path(&real) && !is_system_path(&self.tree.top);
        (!is_on_every_device).then_some(real)
    }

    fn why_not_followed(&self, local: &Path, real: &Path) -> Option<&'static str> {
        let parent = local.parent().and_then(|parent| parent.canonicalize().ok());
        let mut open = self.detours.iter().map(|(_, dir)| dir).chain([&self.tree.top]).chain(&parent);
        let is_settings = |home: &PathBuf| {
            let first = real.strip_prefix(home).ok().and_then(|below| below.iter().next());
            first.is_some_and(|name| name.as_encoded_bytes().starts_with(b".") && name != ".cache")
        };

        if !self.options.follows_links {
            Some("it lies outside of the directory")
        } else if open.any(|dir| dir.starts_with(real)) {
            Some("it contains the link")
        } else if self.data_dir.iter().any(|dir| dir.starts_with(real) || real.starts_with(dir)) {
            Some("it has the node's keys")
        } else if self.home.iter().any(|home| home.starts_with(real) || is_settings(home)) {
            // A repository from a stranger may have a link to `~/.ssh`.
            Some("it has your settings and keys; if the command needs it, name it with --in")
        } else {
            None
        }
    }

    /// Adds the target of a link in its place.
    fn follow(&mut self, path: Vec<u8>, local: &Path, real: PathBuf) -> Result<(), TreeError> {
        let metadata = fs::metadata(&real).map_err(TreeError::read(&self.tree.shown(&path)))?;
        // A pattern such as `data/` matches no link, but is meant for this one.
        if metadata.is_dir() && self.ignores.is_ignored(local, true) {
            self.tree.ignored.push(self.tree.shown(&path));
            return Ok(());
        }

        self.tree.notices.push(format!(
            "the link {} goes along as a copy of {}; to keep that here, name the link in .rcignore",
            self.tree.shown(&path).display(),
            real.display()
        ));
        Arc::make_mut(&mut self.tree.followed).insert(path.clone(), real.clone());
        self.detours.push((path.len(), real));
        let added = self.add(path, local, &metadata);
        self.detours.pop();
        added
    }

    /// Whether a directory is left out only because it marks itself, and has come from a command. The next one builds on it.
    fn is_made_by_commands(&self, dir: &Path) -> bool {
        let has_arrived = |data_dir: &PathBuf| {
            let mut arrived = crate::ArrivedFiles::new(data_dir);
            CACHE_MARKS.iter().any(|mark| arrived.has(dir, &dir.join(mark)))
        };
        self.options.selection.is_folder()
            && self.ignores.own_verdict(dir, dir.is_dir()).is_none()
            && (self.options.has_all_caches || self.data_dir.as_ref().is_some_and(has_arrived))
    }

    /// As [`Self::add`], for such a directory.
    fn add_results(&mut self, path: Vec<u8>, local: &Path, about: &Metadata) -> Result<(), TreeError> {
        let entries = self.tree.entries.len();
        let bytes = self.bytes;
        self.is_in_results = true;
        let added = self.add(path, local, about);
        self.is_in_results = false;
        self.result_entries += self.tree.entries.len() - entries;
        self.bytes = bytes;
        added
    }

    fn add_content(&mut self, dir: &[u8], local: &Path) -> Result<(), TreeError> {
        let named = |entry: io::Result<fs::DirEntry>| {
            let entry = entry?;
            Ok((
                system::bytes_of(entry.file_name().as_ref()),
                entry.file_name(),
                entry.file_type().is_ok_and(|kind| kind.is_dir()),
            ))
        };

        let names = fs::read_dir(local).and_then(|entries| entries.map(named).collect::<io::Result<Vec<_>>>());
        let mut names = names.map_err(TreeError::read(&self.tree.shown(dir)))?;
        if dir.is_empty() && !self.options.only.is_empty() {
            names.retain(|(_, name, _)| self.options.only.contains(name));
        }

        names.sort_unstable();
        let is_filtered = !self.options.is_exact;
        if is_filtered {
            self.ignores.enter(local)?;
        }

        for (name, local_name, is_dir) in names {
            let local = local.join(local_name);
            if is_filtered && is_own(&name) || is_dir && self.data_dir.as_ref() == Some(&local) {
                continue;
            }

            let is_ignored = is_filtered && self.ignores.is_ignored(&local, is_dir);
            if is_ignored && !self.is_made_by_commands(&local) {
                self.tree.ignored.push(self.tree.shown(dir).join(system::path_of(&name)));
                continue;
            }

            let path = if dir.is_empty() { name } else { [dir, &name].join(&b'/') };
            if self.options.selection.leaves_out(&path) {
                continue;
            }

            check_path(&path)?;
            let add = if is_ignored && !self.is_in_results { Self::add_results } else { Self::add };
            let metadata = fs::symlink_metadata(&local).map_err(TreeError::read(&self.tree.shown(&path)));
            match metadata.and_then(|metadata| add(self, path, &local, &metadata)) {
                // It was removed a moment ago.
                Err(TreeError::Read { source, .. }) if source.kind() == io::ErrorKind::NotFound => {}
                added => added?,
            }
        }

        self.ignores.leave();
        Ok(())
    }
}
