//! Shows a program the files of a [`SystemRoot`](crate::SystemRoot) in place of the device's.
//!
//! Install scripts have written that directory, so none of its links is followed here.

use std::fs;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

use super::root::{bind, show, staged};
use super::view::{CPUS, VisiblePath};
use crate::SystemRoot;

/// The directories that are links into `/usr`.
const MERGED: [&str; 6] = ["bin", "sbin", "lib", "lib32", "lib64", "libx32"];
/// The directories that an installation fills. Its other files go with its cell.
const INSTALLED: [&str; 4] = ["usr", "etc", "var", "opt"];
/// The entries of these are mounted one by one, which leaves room for granted paths beside them.
const SHARED: [&str; 4] = ["opt", "var/cache", "var/lib", "var/www"];
/// The files in which distributions list the certificates that they trust.
const CERTIFICATES: [&str; 3] = [SystemRoot::CERTIFICATES, "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];

/// The open directory of a system.
pub(super) struct OpenSystem(OwnedFd);

impl OpenSystem {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        Ok(Self(rustix::fs::open(path, flags, Mode::empty())?))
    }

    pub(super) fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.0.as_raw_fd()).into()
    }

    /// A path for one of its directories, if no link is on the way.
    fn directory(&self, below: &Path) -> Option<PathBuf> {
        let enter = |dir: PathBuf, name| Some(dir.join(name)).filter(|it| !it.is_symlink() && it.is_dir());
        below.iter().try_fold(self.path(), enter)
    }

    /// Mounts its directories in the new file system.
    pub(super) fn mount(&self, is_installing: bool) -> io::Result<()> {
        let mut dirs = Vec::from(INSTALLED.map(PathBuf::from));
        if !is_installing {
            dirs.retain(|dir| !SHARED.iter().any(|shared| Path::new(shared).starts_with(dir)));
            for shared in SHARED.map(Path::new) {
                let entries = self.directory(shared).into_iter().flat_map(fs::read_dir).flatten().flatten();
                for entry in entries {
                    let real = VisiblePath::Real { path: entry.path(), is_dir: entry.file_type()?.is_dir() };
                    let piece = if entry.file_type()?.is_symlink() {
                        VisiblePath::Link(entry.path().read_link()?)
                    } else {
                        real
                    };
                    show(&shared.join(entry.file_name()), &piece)?;
                }
            }
        }

        for (dir, path) in dirs.iter().filter_map(|dir| Some((dir, self.directory(dir)?))) {
            show(dir, &VisiblePath::Real { path, is_dir: true })?;
        }

        MERGED.iter().try_for_each(|name| show(name.as_ref(), &VisiblePath::Link(Path::new("usr").join(name))))?;
        let cpus = Path::new(CPUS).is_dir().then(|| VisiblePath::Real { path: CPUS.into(), is_dir: true });
        cpus.map_or(Ok(()), |cpus| show(CPUS.as_ref(), &cpus))
    }
}

/// The mounts that an installation changes.
pub(super) fn installed_mounts() -> impl Iterator<Item = PathBuf> {
    INSTALLED.into_iter().chain([""]).map(|dir| Path::new("/").join(dir))
}

/// Covers files of the mounted `/etc` with those in `generated`, with the device's time zone, and for the network with
/// its name servers and certificates.
pub(super) fn cover_settings(generated: &Path, network: bool) -> io::Result<()> {
    let mut covers = vec![(PathBuf::from("/etc/localtime"), staged("/etc/localtime"))];
    covers.extend(fs::read_dir(generated)?.flatten().map(|file| (file.path(), staged("/etc").join(file.file_name()))));
    if network {
        covers.push(("/etc/resolv.conf".into(), staged("/etc/resolv.conf")));
        let trusted = CERTIFICATES.into_iter().map(PathBuf::from).find(|file| file.is_file());
        covers.extend(trusted.map(|file| (file, staged(SystemRoot::CERTIFICATES))));
    }
    covers.retain(|(source, target)| source.is_file() && target.canonicalize().is_ok_and(|real| real == *target));
    covers.iter().try_for_each(|(source, target)| bind(source.as_os_str(), target, 0))
}
