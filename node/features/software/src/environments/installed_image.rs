//! Installs an image, and tells commands about its files.
//!
//! The files belong to the user of commands and are not sealed: an overlay lets a program change only its own. Each
//! sandbox mounts them read-only.

use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::os::unix::fs::lchown;
use std::path::{Path, PathBuf};

use rc_node_base::file_system::set_mode;
use rc_node_sandbox::TaskUser;

use super::directory::{PREFIX, SYSTEM};
use super::files::{copy_tree, walk};
use super::image_layers::{ImageSize, LayerUnpacker, resolve_in};
use crate::image::{ImageSettings, LockedImage};
use crate::lock::PACK_LAYERS;

/// Limit on the bytes that are read of an image's `/etc/passwd`.
const PASSWD_BYTES_MAX: u64 = 1 << 20;

/// Fills the directory of an environment. `user` runs the commands of a node of root. Blocks.
pub(super) fn unpack(
    image: &LockedImage,
    pack: &Path,
    dir: &Path,
    user: Option<TaskUser>,
    is_stopped: &dyn Fn() -> bool,
) -> io::Result<()> {
    lchown(dir, user.and(Some(0)), user.and(Some(0)))?;
    set_mode(dir, 0o700)?;
    let root = dir.join(SYSTEM);
    fs::create_dir(&root).and_then(|()| fs::create_dir(dir.join(PREFIX)))?;

    let mut unpacker = LayerUnpacker::new(&root, ImageSize::MAX, is_stopped);
    for layer in &image.layers {
        let file = BufReader::with_capacity(1 << 16, File::open(pack.join(PACK_LAYERS).join(&layer.file))?);
        unpacker
            .apply(file)
            .map_err(|error| io::Error::new(error.kind(), format!("layer {:.12}: {error}", layer.file)))?;
    }
    for named in image.settings.volumes().chain([&*image.settings.directory()]) {
        let real = resolve_in(&root, named)?;
        if !real.exists() {
            unpacker.make_directories(&real)?;
        }
    }

    if let Some(user) = user {
        walk(&root, |path, _| lchown(path, Some(user.uid), Some(user.gid)))?;
    }
    set_mode(dir, 0o755)
}

/// The image of a running command. Its functions block.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct InstalledImage {
    pub(super) root: PathBuf,
    /// How its commands start.
    pub settings: ImageSettings,
}

impl InstalledImage {
    fn place_of(&self, path: &Path) -> Option<PathBuf> {
        resolve_in(&self.root, path).ok()
    }

    /// An absolute path without the image's links.
    pub fn real_path(&self, path: &Path) -> PathBuf {
        let real = self.place_of(path).and_then(|real| Some(Path::new("/").join(real.strip_prefix(&self.root).ok()?)));
        real.unwrap_or_else(|| path.to_owned())
    }

    /// The home directory of its user.
    ///
    /// # Errors
    /// It has an `/etc/passwd` that cannot be read.
    pub fn home(&self) -> io::Result<PathBuf> {
        let mut passwd = Vec::new();
        if let Some(path) = self.place_of("/etc/passwd".as_ref())
            && path.is_file()
        {
            File::open(path)?.take(PASSWD_BYTES_MAX).read_to_end(&mut passwd)?;
        }
        Ok(self.settings.home(&String::from_utf8_lossy(&passwd)))
    }

    /// Whether it has a file at this path.
    pub fn has_file(&self, path: &Path) -> bool {
        self.place_of(path).is_some_and(|real| real.is_file())
    }

    /// Whether it has a directory with entries at this path.
    pub fn has_entries(&self, path: &Path) -> bool {
        self.place_of(path).and_then(|real| real.read_dir().ok()?.next()).is_some()
    }

    /// Copies one of its directories to a new one, with owners, modes and the dates of files.
    ///
    /// # Errors
    /// The copy is incomplete.
    pub fn copy_directory(&self, path: &Path, to: &Path) -> io::Result<()> {
        copy_tree(&resolve_in(&self.root, path)?, to, None)
    }
}
