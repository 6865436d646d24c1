//! Lists the parts of the device that a program sees: system programs and libraries, a few files of `/etc`, and
//! harmless devices, but no home directories.

use std::fs;
use std::path::{Path, PathBuf};

/// Programs and libraries of common distributions. Read-only.
pub(super) const SYSTEM: [&str; 11] = [
    "/usr",
    "/bin",
    "/sbin",
    "/lib",
    "/lib32",
    "/lib64",
    "/libx32",
    "/opt",
    "/nix/store",
    "/run/current-system",
    "/gnu/store",
];

/// Devices that may be read and written.
pub(super) const DEVICES: [&str; 5] = ["/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom"];

/// Files below `/etc` that programs need to find their libraries and each other.
const ETC: [&str; 3] = ["ld.so.cache", "alternatives", "localtime"];
/// Files below `/etc` that network clients need to resolve and trust servers.
const ETC_NETWORK: [&str; 8] =
    ["resolv.conf", "hosts", "nsswitch.conf", "host.conf", "services", "ssl", "pki", "ca-certificates"];
/// Account names below `/etc`. Programs with their own file system see generated ones instead.
const ETC_ACCOUNTS: [&str; 2] = ["passwd", "group"];

/// The files below `/etc` for a program without its own file system.
pub(super) fn etc(network: bool) -> impl Iterator<Item = &'static str> {
    etc_own(network).chain(ETC_ACCOUNTS)
}

/// A part of the device that programs see at the same path.
#[derive(Debug)]
pub(super) enum VisiblePath {
    /// A symbolic link into another part.
    Link(PathBuf),
    /// A file or directory to mount.
    Real { path: PathBuf, is_dir: bool },
}

/// Finds the parts that exist on this device. Called once, because it takes as long as all the mounts of a program.
pub(super) fn system_pieces(network: bool) -> Vec<(PathBuf, VisiblePath)> {
    let etc = etc_own(network).map(|name| Path::new("/etc").join(name));
    let all = SYSTEM.iter().map(PathBuf::from).chain(etc);
    all.filter_map(|path| {
        let (seen, real) = (fs::symlink_metadata(&path).ok()?, fs::canonicalize(&path).ok()?);
        let shown = SYSTEM.iter().any(|shown| real.starts_with(shown));
        let piece = if seen.is_symlink() && shown {
            VisiblePath::Link(fs::read_link(&path).ok()?)
        } else {
            let is_dir = real.is_dir();
            VisiblePath::Real { path: real, is_dir }
        };
        Some((path, piece))
    })
    .collect()
}

/// The files below `/etc`, without accounts.
fn etc_own(network: bool) -> impl Iterator<Item = &'static str> {
    let more = if network { &ETC_NETWORK[..] } else { &[] };
    ETC.iter().chain(more).copied()
}
