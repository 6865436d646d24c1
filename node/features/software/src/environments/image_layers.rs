//! Unpacks the layers of an image into one directory, as "Image Layer Filesystem Changeset" of the OCI says.
//!
//! A layer is untrusted. The system never follows one of its links: each path is [resolved here](resolve_in), and nobody
//! else can change the directory meanwhile. All functions block.

use std::cell::Cell;
use std::collections::HashSet;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::hash::BuildHasher;
use std::io::{self, BufRead, BufWriter, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use rc_node_base::file_system::set_mode;
use rc_node_base::units::show_limit;
use rc_node_sandbox::removal::remove_path;
use tar::EntryType;

use crate::compression::decompressed;

#[cfg(test)]
mod tests;

/// Most bytes between the contents of two files. The crate `tar` keeps long names and attributes in memory.
const HEADER_BYTES_MAX: u64 = 1 << 20;
/// Most names on the way to a file, with those in links.
const STEPS_MAX: usize = 256;

/// Amounts in all layers of an image together.
#[derive(Clone, Copy, Default)]
pub(super) struct ImageSize {
    bytes: u64,
    entries: u64,
}

impl ImageSize {
    pub(super) const MAX: Self = Self { bytes: 64 << 30, entries: 2_000_000 };
}

/// The place below `root` that a path leads to for a program with that root. It has no links, and need not exist.
pub(super) fn resolve_in(root: &Path, path: &Path) -> io::Result<PathBuf> {
    let mut real = root.to_owned();
    let mut rest = Vec::from_iter(path.iter().rev().map(OsString::from));
    for _ in 0..=STEPS_MAX {
        let Some(name) = rest.pop() else { return Ok(real) };
        match name.as_bytes() {
            b"/" => root.clone_into(&mut real),
            b".." if real != root => _ = real.pop(),
            b"." | b".." => {}
            _ => match real.join(&name).read_link() {
                Ok(target) => rest.extend(target.iter().rev().map(OsString::from)),
                Err(error) if is_absent(&error) || error.kind() == io::ErrorKind::InvalidInput => real.push(name),
                Err(error) => return Err(error),
            },
        }
    }

    Err(io::Error::other(format!("its path and its links have more than {STEPS_MAX} names")))
}

fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

fn is_directory(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|about| about.is_dir())
}

fn remove(path: &Path) -> io::Result<()> {
    let removed = if is_directory(path) { remove_path(path) } else { fs::remove_file(path) };
    removed.or_else(|error| if is_absent(&error) { Ok(()) } else { Err(error) })
}

/// Fails when it has given the `allowed` bytes, or is stopped.
struct MeteredReader<'a> {
    inner: Box<dyn Read + 'a>,
    allowed: &'a Cell<u64>,
    has_ended: &'a Cell<bool>,
    is_stopped: &'a dyn Fn() -> bool,
}

impl Read for MeteredReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if (self.is_stopped)() {
            return Err(io::Error::other("it was stopped"));
        }
        let read = self.inner.read(buffer)?;
        self.has_ended.set(read == 0 && !buffer.is_empty());
        let too_long = || io::Error::other(format!("a header is longer than {}", show_limit(HEADER_BYTES_MAX)));
        self.allowed.set(self.allowed.get().checked_sub(read as u64).ok_or_else(too_long)?);
        Ok(read)
    }
}

/// Applies layers to a directory.
pub(super) struct LayerUnpacker<'a> {
    root: &'a Path,
    is_stopped: &'a dyn Fn() -> bool,
    limit: ImageSize,
    size: ImageSize,
    /// Hashes of the current layer's paths and of their directories, which its whiteouts spare.
    own: HashSet<u64>,
}

impl<'a> LayerUnpacker<'a> {
    pub(super) fn new(root: &'a Path, limit: ImageSize, is_stopped: &'a dyn Fn() -> bool) -> Self {
        Self { root, is_stopped, limit, size: ImageSize::default(), own: HashSet::new() }
    }

    pub(super) fn apply(&mut self, layer: impl BufRead) -> io::Result<()> {
        self.own.clear();
        let allowed = &Cell::new(HEADER_BYTES_MAX);
        let has_ended = &Cell::new(false);
        let reader = MeteredReader { inner: decompressed(layer)?, allowed, has_ended, is_stopped: self.is_stopped };
        for entry in tar::Archive::new(reader).entries()? {
            // `umoci insert` ends a layer with the last byte of its last file, without the padding.
            if entry.is_err() && has_ended.get() && allowed.get() == HEADER_BYTES_MAX {
                break;
            }

            let mut entry = entry?;
            self.count(entry.size().saturating_add(HEADER_BYTES_MAX - allowed.replace(entry.size())))?;
            let name = entry.path()?.into_owned();
            self.add(&name, &mut entry).map_err(|error| {
                io::Error::new(
                    error.kind(),
                    format!("{:.100}: {error}", name.to_string_lossy().escape_debug().to_string()),
                )
            })?;

            io::copy(&mut entry, &mut io::sink())?;
            allowed.set(HEADER_BYTES_MAX);
        }
        Ok(())
    }

    fn count(&mut self, bytes: u64) -> io::Result<()> {
        self.size = ImageSize { bytes: self.size.bytes.saturating_add(bytes), entries: self.size.entries + 1 };
        let ImageSize { bytes, entries } = self.limit;
        if self.size.bytes > bytes || self.size.entries > entries {
            return Err(io::Error::other(format!(
                "the limit for an image is {entries} files with {}",
                show_limit(bytes)
            )));
        }
        Ok(())
    }

    /// The place of an entry, which may be a link itself. `None` for the root.
    fn place_of(&self, name: &Path) -> io::Result<Option<PathBuf>> {
        let mut plain = PathBuf::new();
        for part in name {
            if part == ".." { _ = plain.pop() } else { plain.push(part) }
        }
        plain.parent().zip(plain.file_name()).map(|(dir, last)| Ok(resolve_in(self.root, dir)?.join(last))).transpose()
    }

    fn add(&mut self, name: &Path, entry: &mut tar::Entry<'_, MeteredReader<'_>>) -> io::Result<()> {
        let kind = entry.header().entry_type();
        let Some(path) = self.place_of(name)? else { return Ok(()) };
        if kind == EntryType::XGlobalHeader {
            return Ok(());
        }
        let dir = path.parent().unwrap_or(self.root);
        match path.file_name().unwrap_or_default().as_bytes().strip_prefix(b".wh.") {
            Some(b".wh..opq") => return self.hide_inside(dir),
            Some(b"" | b"." | b"..") => return Err(io::Error::other("this whiteout names no file")),
            Some(hidden) => return self.hide(&dir.join(OsStr::from_bytes(hidden))),
            None => self.make_directories(dir)?,
        }
        for own in path.ancestors() {
            if !self.own.insert(self.own.hasher().hash_one(own)) {
                break;
            }
        }

        // The one user stands in for root, who may change everything.
        let mode = entry.header().mode()? & 0o1777 | 0o600;
        let is_dir = kind.is_dir() || (kind.is_file() && entry.path_bytes().ends_with(b"/"));
        if !(is_dir && is_directory(&path)) {
            remove(&path)?;
        }
        let target = entry.link_name()?.unwrap_or_default().into_owned();
        match kind {
            _ if is_dir => self.make_directories(&path).and_then(|()| set_mode(&path, mode | 0o100)),
            EntryType::Symlink => std::os::unix::fs::symlink(target, path),
            EntryType::Link => fs::hard_link(self.place_of(&target)?.ok_or(io::ErrorKind::IsADirectory)?, path),
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                let mut file = BufWriter::with_capacity(1 << 16, File::create_new(&path)?);
                // The holes of a sparse file do not pass the reader.
                while !(self.is_stopped)() && io::copy(&mut entry.by_ref().take(1 << 20), &mut file)? > 0 {}
                let file = file.into_inner()?;
                if file.metadata()?.len() != entry.size() {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
                // Python uses a compiled module only if its source has the same date.
                let date = entry.header().mtime().unwrap_or(0).min(u32::MAX.into());
                file.set_modified(UNIX_EPOCH + Duration::from_secs(date))?;
                set_mode(&path, mode)
            }
            // Devices and pipes.
            _ => Ok(()),
        }
    }

    /// `dir` has no links.
    pub(super) fn make_directories(&mut self, dir: &Path) -> io::Result<()> {
        let missing = Vec::from_iter(dir.ancestors().take_while(|dir| *dir != self.root && !is_directory(dir)));
        missing.into_iter().rev().try_for_each(|dir| {
            self.count(0)?;
            fs::create_dir(dir).and_then(|()| set_mode(dir, 0o755))
        })
    }

    /// Removes what the lower layers have at a path.
    fn hide(&mut self, path: &Path) -> io::Result<()> {
        self.count(0)?;
        if self.own.contains(&self.own.hasher().hash_one(path)) { self.hide_inside(path) } else { remove(path) }
    }

    fn hide_inside(&mut self, dir: &Path) -> io::Result<()> {
        if !is_directory(dir) {
            return Ok(());
        }
        fs::read_dir(dir)?.try_for_each(|entry| self.hide(&entry?.path()))
    }
}

/// Applies any bytes as a layer, twice. Nothing beside the root may change.
pub fn fuzz_layer(bytes: &[u8]) {
    let Ok(dir) = tempfile::tempdir() else { return };
    let root = dir.path().join("root");
    fs::create_dir(&root).expect("the directory is new");
    let mut unpacker = LayerUnpacker::new(&root, ImageSize { bytes: 1 << 20, entries: 100 }, &|| false);
    drop([unpacker.apply(bytes), unpacker.apply(bytes)]);
    assert!(is_directory(&root) && fs::read_dir(dir.path()).is_ok_and(|entries| entries.count() == 1));
}
