//! Finds the allowed directory that a path belongs to, and opens it for one task: a directory that stayed open would keep
//! its disk busy, and would not show a disk that is mounted on it later.

use std::io::{self, ErrorKind};
use std::os::fd::AsFd;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use cap_std::ambient_authority;
use cap_std::fs::{Dir, File, MetadataExt, OpenOptions, OpenOptionsExt};

use rc_node_base::disks::known_disks::KnownDisks;
use rc_node_base::units::show_limit;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_sandbox::own_paths::{OwnPaths, PathUse, trace};

use crate::handlers::absent_disk;

const PATH_BYTES_MAX: usize = 4096;
const OWN_FILE: &str = "it belongs to the node itself, and no grant includes it";

/// Directories that tasks may work in.
#[derive(Debug)]
pub struct FileRoots {
    roots: Vec<FileRoot>,
    own_paths: Arc<OwnPaths>,
    /// The data directory with the notes of the device's disks.
    disk_notes: Option<PathBuf>,
}

#[derive(Debug)]
struct FileRoot {
    /// Without links, unless it is `opened`.
    path: PathBuf,
    /// It was a file when it was allowed. Tasks may remove that file and write it again.
    was_file: bool,
    /// Set for a path that a task has asked for.
    opened: Option<OpenRoot>,
}

#[derive(Debug)]
struct OpenRoot {
    dir: Dir,
    /// If set, the only allowed file in the directory.
    only: Option<PathBuf>,
}

impl FileRoot {
    fn new(path: PathBuf) -> Self {
        Self { was_file: path.metadata().is_ok_and(|found| !found.is_dir()), path, opened: None }
    }

    fn is_missing(&self) -> bool {
        self.opened.is_none() && !self.was_file && !self.path.exists()
    }

    fn open(&self) -> io::Result<OpenRoot> {
        if let Some(OpenRoot { dir, only }) = &self.opened {
            return Ok(OpenRoot { dir: dir.try_clone()?, only: only.clone() });
        }

        let is_file = self.was_file || !self.path.metadata()?.is_dir();
        let only = self.path.file_name().filter(|_| is_file).map(PathBuf::from);
        let path = if only.is_none() { &self.path } else { self.path.parent().unwrap_or(&self.path) };
        let dir = Dir::open_ambient_dir(path, ambient_authority())?;

        // A task with a wider grant may have put a link in its place.
        if real_path(&dir).or_else(|_| path.canonicalize())? != path {
            return Err(io::Error::new(ErrorKind::PermissionDenied, "the allowed path has become a link"));
        }
        Ok(OpenRoot { dir, only })
    }
}

/// The path of an open file.
fn real_path(file: &impl AsFd) -> io::Result<PathBuf> {
    #[cfg(target_vendor = "apple")]
    let real = rustix::fs::getpath(file).map(|path| PathBuf::from(&*path.to_string_lossy())).map_err(io::Error::from);
    #[cfg(not(target_vendor = "apple"))]
    let real = std::fs::read_link(format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(&file.as_fd())));
    real
}

/// A directory that cannot be allowed.
#[derive(Debug, thiserror::Error)]
#[error("{}: {source}", .path.display())]
pub struct RootsError {
    path: PathBuf,
    source: io::Error,
}

/// A resolved path: a name below an open directory.
#[derive(Debug)]
pub(super) struct ResolvedPath {
    pub(super) root: Dir,
    /// Relative to `root`, without `..`; `.` is the root itself.
    pub(super) path: PathBuf,
    own_paths: Arc<OwnPaths>,
    usage: PathUse,
}

impl FileRoots {
    /// Allows the directory to which relative paths refer.
    ///
    /// # Errors
    /// It is not a directory, or cannot be opened.
    pub fn new(home: &Path) -> Result<Self, RootsError> {
        let mut roots = Self { roots: Vec::new(), own_paths: Arc::default(), disk_notes: None };
        roots.allow(home)?;
        Ok(roots)
    }

    /// Keeps these paths from tasks.
    pub(crate) fn protecting(self, own_paths: Arc<OwnPaths>) -> Self {
        Self { own_paths, ..self }
    }

    /// Refuses paths on disks that are not mounted.
    pub(crate) fn with_disk_notes(self, data_dir: &Path) -> Self {
        Self { disk_notes: Some(data_dir.to_owned()), ..self }
    }

    /// Allows a path that need not exist yet, such as one on a disk that is plugged in later.
    pub(crate) fn allow_when_present(&mut self, path: &Path) {
        self.roots.push(FileRoot::new(trace(path).0));
    }

    /// Allows another directory with everything in it, or a single file.
    ///
    /// # Errors
    /// The path does not exist or cannot be opened.
    pub fn allow(&mut self, path: &Path) -> Result<(), RootsError> {
        let check = || {
            let root = FileRoot::new(path.canonicalize()?);
            root.open().map(|_| root)
        };
        self.roots.push(check().map_err(|source| RootsError { path: path.to_owned(), source })?);
        Ok(())
    }

    /// Restricts access to the files and directories that a task asks for; each must be below an allowed one.
    pub(super) fn narrowed(&self, asked: &[PathBuf]) -> Result<Self, TaskError> {
        let narrow = |path: &PathBuf| {
            let text = path.to_str().ok_or_else(|| TaskError::invalid("`sandbox.allowed_paths` must be UTF-8"))?;
            let place = self.place(text, PathUse::Read)?;
            let open = || {
                let (dir, only) = match place.root.metadata(&place.path)?.is_dir() {
                    true => (place.root.open_dir(&place.path)?, None),
                    false => place.parent().map(|(dir, name)| (dir, Some(name)))?,
                };
                Ok(FileRoot { path: path.clone(), was_file: only.is_some(), opened: Some(OpenRoot { dir, only }) })
            };
            open().map_err(|error: io::Error| failed(text, &error))
        };
        let roots = asked.iter().map(narrow).collect::<Result<_, _>>()?;
        Ok(Self { roots, own_paths: Arc::clone(&self.own_paths), disk_notes: self.disk_notes.clone() })
    }

    /// Resolves a path: relative to the first directory, or absolute and below an allowed one.
    pub(super) fn place(&self, text: &str, usage: PathUse) -> Result<ResolvedPath, TaskError> {
        let path = Path::new(text);
        if text.is_empty() || text.len() > PATH_BYTES_MAX || text.contains('\0') {
            return Err(TaskError::invalid(format!(
                "a path must have 1 to {PATH_BYTES_MAX} bytes and no NUL character"
            )));
        }
        if path.components().any(|part| part == Component::ParentDir) {
            return Err(refused(text, "the path must not contain `..`"));
        }
        let below = |root: &FileRoot| path.strip_prefix(&root.path).ok().map(Path::to_owned);
        let (root, rest) = if path.is_absolute() {
            // The innermost one, because allowed directories may contain each other.
            let found = self.roots.iter().filter_map(|root| below(root).map(|rest| (root, rest)));
            found.min_by_key(|(root, rest)| (root.is_missing(), rest.components().count())).ok_or_else(|| {
                refused(text, "outside the directories that the device's owner allows; on that device, run: rc-node allow --path DIRECTORY")
            })?
        } else {
            let first = self.roots.first().ok_or_else(|| refused(text, "the device's owner allows no directory"))?;
            (first, path.to_owned())
        };
        let rest: PathBuf = rest.components().filter(|part| matches!(part, Component::Normal(_))).collect();
        let real = trace(&root.path.join(&rest)).0;
        let own_paths = self.own_paths.current();
        if own_paths.forbids(&real, usage) {
            return Err(refused(text, OWN_FILE));
        }
        if let Some(data_dir) = self.disk_notes.as_ref().filter(|_| path.is_absolute()) {
            KnownDisks::new(data_dir).check(&real).map_err(|disk| absent_disk::refusal(&disk))?;
        }

        let OpenRoot { dir, only } = root.open().map_err(|error| refused(text, &error.to_string()))?;
        let path = match only {
            Some(file) if rest.as_os_str().is_empty() => file,
            Some(file) => file.join(rest),
            None if rest.as_os_str().is_empty() => PathBuf::from("."),
            None => rest,
        };
        Ok(ResolvedPath { root: dir, path, own_paths, usage })
    }

    /// Reads a whole file of at most `bytes_max` bytes, for handlers of other task types.
    ///
    /// # Errors
    /// The file is outside the allowed directories, cannot be read, or is too long.
    pub fn read(&self, path: &str, bytes_max: u64) -> Result<Vec<u8>, TaskError> {
        use std::io::Read;
        let place = self.place(path, PathUse::Read)?;
        let read = || {
            let mut bytes = Vec::new();
            place.open_read()?.take(bytes_max + 1).read_to_end(&mut bytes)?;
            if bytes.len() as u64 > bytes_max { Err(too_long(bytes_max, "the most here")) } else { Ok(bytes) }
        };
        read().map_err(|error| failed(path, &error))
    }
}

/// Converts a system error to a task error.
pub(super) fn failed(path: &str, error: &io::Error) -> TaskError {
    let class = match error.kind() {
        ErrorKind::PermissionDenied => ErrorClass::PermissionDenied,
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::OutOfMemory => ErrorClass::ResourceExhausted,
        // Some kernels report a path that leads out of the directory in this way.
        ErrorKind::CrossesDevices => ErrorClass::PermissionDenied,
        _ => ErrorClass::TaskError,
    };
    let shown: String = path.chars().take(200).collect();
    TaskError::new(class, format!("{shown}: {error}"))
}

fn refused(path: &str, why: &str) -> TaskError {
    let shown: String = path.chars().take(200).collect();
    TaskError::new(ErrorClass::PermissionDenied, format!("{shown}: {why}"))
}

/// The error for a file beyond a limit. `by` says what set the limit.
pub(super) fn too_long(bytes_max: u64, by: &str) -> io::Error {
    let message = format!("the file is longer than {} ({by})", show_limit(bytes_max));
    io::Error::new(io::ErrorKind::FileTooLarge, message)
}

impl ResolvedPath {
    /// Checks an open file, or a name in an open directory: another task may have changed a link since the path was checked.
    fn check_open(&self, file: &impl AsFd, name: &Path) -> io::Result<()> {
        match real_path(file) {
            Ok(real) if self.own_paths.forbids(&real.join(name), self.usage) => {
                Err(io::Error::new(ErrorKind::PermissionDenied, OWN_FILE))
            }
            _ => Ok(()),
        }
    }

    /// The parent directory, and the name in it.
    pub(super) fn parent(&self) -> io::Result<(Dir, PathBuf)> {
        let name = self.path.file_name().filter(|_| self.path != Path::new("."));
        let name = name.ok_or_else(|| {
            io::Error::new(io::ErrorKind::InvalidInput, "this is the allowed directory itself; name something in it")
        })?;
        let parent = self.path.parent().filter(|parent| !parent.as_os_str().is_empty());
        let dir = parent.map_or_else(|| self.root.try_clone(), |parent| self.root.open_dir(parent))?;
        self.check_open(&dir, name.as_ref())?;
        Ok((dir, name.into()))
    }

    /// Opens a regular file to read.
    pub(super) fn open_read(&self) -> io::Result<File> {
        self.open(OpenOptions::new().read(true))
    }

    /// Opens a regular file. Does not wait for a pipe's other end, and does not make a terminal the controlling one.
    pub(super) fn open(&self, options: &mut OpenOptions) -> io::Result<File> {
        let file = self.root.open_with(&self.path, options.custom_flags(libc::O_NONBLOCK | libc::O_NOCTTY))?;
        self.check_open(&file, Path::new(""))?;
        let about = file.metadata()?;
        if about.is_dir() {
            return Err(io::Error::new(io::ErrorKind::IsADirectory, "is a directory"));
        }
        if !about.is_file() {
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, "not a regular file"));
        }
        if about.nlink() > 1 {
            let why = "the file has several hard links, and another one may be outside the allowed directories";
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
        }
        Ok(file)
    }
}
