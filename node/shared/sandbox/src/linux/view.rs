//! Lists the parts of the device that a program sees: system programs and libraries, a few files of `/etc`, and
//! harmless devices, but no home directories.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::super::SYSTEM_DIRS;
use super::super::user::TaskUser;
use super::stamp::PathStamp;

/// Devices that may be read and written.
pub(super) const DEVICES: [&str; 5] = ["/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom"];

/// Files below `/etc` that programs need to find their libraries, each other and their settings. `*` stands for any
/// ending. None of them holds credentials, unlike `gitconfig`, `maven/settings.xml`, `npmrc`, `php` and `pip.conf`.
const ETC: [&str; 31] = [
    "ImageMagick-*",
    "R",
    "alternatives",
    "crypto-policies",
    "debian_version",
    "fonts",
    "ghostscript",
    "groff",
    "java",
    "java-*",
    "ld.so.cache",
    "libreoffice",
    "locale.alias",
    "localtime",
    "magic",
    "matplotlibrc",
    "maven/logging",
    "maven/m2.conf",
    "mime.types",
    "mono",
    "os-release",
    "papersize",
    "perl",
    "protocols",
    "python3*",
    "services",
    "sgml",
    "terminfo",
    "texmf",
    "timezone",
    "xml",
];
/// Files below `/etc` that network clients need to resolve and trust servers.
const ETC_NETWORK: [&str; 5] = ["resolv.conf", "hosts", "nsswitch.conf", "host.conf", "ca-certificates"];
/// Directories below `/etc` with certificates. They also hold private keys, which only root can read.
const ETC_TLS: [&str; 2] = ["ssl", "pki"];
/// Their public parts, for programs that keep root's id.
const ETC_TLS_PUBLIC: [&str; 9] = [
    "pki/ca-trust",
    "pki/java",
    "pki/tls/cert.pem",
    "pki/tls/certs",
    "pki/tls/openssl.cnf",
    "ssl/ca-bundle.pem",
    "ssl/cert.pem",
    "ssl/certs",
    "ssl/openssl.cnf",
];
/// Files that packages generate when they are installed, and the description of the CPUs.
const GENERATED: [&str; 4] = ["/var/cache/fontconfig", "/var/lib/texmf", "/var/lib/ghostscript", CPUS];
pub(super) const CPUS: &str = "/sys/devices/system/cpu";
/// Account names. Programs with their own file system or a broker see [`generated_settings`] instead.
pub(super) const ACCOUNTS: [&str; 2] = ["/etc/passwd", "/etc/group"];

pub(super) const HOSTS: &str = "/etc/hosts";
const LOCAL_HOSTS: &str = "127.0.0.1 localhost\n::1 localhost\n";

/// A part of the device that programs see at the same path.
#[derive(Debug)]
pub(super) enum VisiblePath {
    /// A symbolic link into another part.
    Link(PathBuf),
    /// A file or directory to mount.
    Real { path: PathBuf, is_dir: bool },
}

/// The parts that exist on this device.
#[derive(Debug)]
pub(super) struct SystemView {
    pub(super) pieces: Vec<(PathBuf, VisiblePath)>,
    /// The directories in which a part would appear or be replaced; `None` if their dates may not show that.
    directories: Option<Vec<PathStamp>>,
}

impl SystemView {
    /// Finds the parts. Takes as long as starting a program.
    pub(super) fn find(network: bool) -> Self {
        let wanted: Vec<_> = SYSTEM_DIRS.iter().chain(&GENERATED).map(PathBuf::from).chain(etc(network)).collect();
        let pieces: Vec<_> = wanted.iter().filter_map(|path| Some((path.clone(), piece(path)?))).collect();
        let real = pieces.iter().filter_map(|(_, piece)| match piece {
            VisiblePath::Real { path, .. } => Some(path),
            VisiblePath::Link(_) => None,
        });
        let parents: BTreeSet<_> = wanted.iter().chain(real).filter_map(|path| path.parent()).collect();
        let copied = network.then_some(Path::new(HOSTS));
        let stamps: Vec<_> = parents.into_iter().chain(copied).map(PathStamp::of_content).collect();
        Self { directories: (!stamps.iter().any(PathStamp::is_recent)).then_some(stamps), pieces }
    }

    /// Whether no part has appeared, disappeared or been replaced since. Does not notice new mounts.
    pub(super) fn is_current(&self) -> bool {
        self.directories.as_ref().is_some_and(|stamps| stamps.iter().all(PathStamp::holds))
    }
}

/// The paths and texts of the files in `/etc` that describe a program's user and, without the network, its host.
pub(super) fn generated_settings(user: TaskUser, home: &str, host: &str, network: bool) -> Vec<(&'static str, String)> {
    let TaskUser { uid, gid } = user;
    let [passwd, group] = ACCOUNTS;
    let mut files =
        vec![(passwd, format!("task:x:{uid}:{gid}:task:{home}:/bin/sh\n")), (group, format!("task:x:{gid}:\n"))];
    if !network {
        files.push((HOSTS, format!("{LOCAL_HOSTS}{}", own_host_line(host))));
        files.push(("/etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files\n".to_owned()));
    }
    files
}

/// The paths and texts of the account files of a program that goes by its user's name. fakeroot needs `root` in them.
pub(super) fn named_accounts(user: TaskUser, login: &str, home: &str) -> [(&'static str, String); 2] {
    let TaskUser { uid, gid } = user;
    let [passwd, group] = ACCOUNTS;
    [
        (passwd, format!("{login}:x:{uid}:{gid}::{home}:/bin/sh\nroot:x:0:0:root:/root:/bin/sh\n")),
        (group, format!("{login}:x:{gid}:\nroot:x:0:\n")),
    ]
}

fn own_host_line(host: &str) -> String {
    format!("127.0.1.1 {host}\n")
}

/// The `/etc/hosts` of a program in the device's network that has a host name of its own.
pub(super) fn device_hosts_with(host: &str) -> String {
    let known = fs::read(HOSTS).map_or(LOCAL_HOSTS.to_owned(), |text| String::from_utf8_lossy(&text).into_owned());
    format!("{known}\n{}", own_host_line(host))
}

fn piece(path: &Path) -> Option<VisiblePath> {
    let seen = fs::symlink_metadata(path).ok()?;
    let real = fs::canonicalize(path).ok()?;
    if seen.is_symlink() && is_system(&real) {
        return fs::read_link(path).ok().map(VisiblePath::Link);
    }
    Some(VisiblePath::Real { is_dir: real.is_dir(), path: real })
}

/// Whether a path lies among the system's programs and libraries.
pub(super) fn is_system(path: &Path) -> bool {
    SYSTEM_DIRS.iter().any(|shown| path.starts_with(shown))
}

/// The files below `/etc`, without accounts.
fn etc(network: bool) -> Vec<PathBuf> {
    let tls = if rustix::process::geteuid().is_root() { &ETC_TLS_PUBLIC[..] } else { &ETC_TLS };
    let more = if network { [&ETC_NETWORK, tls].concat() } else { Vec::new() };

    let beginnings = || ETC.iter().filter_map(|name| name.strip_suffix('*'));
    let listed = fs::read_dir("/etc").into_iter().flatten().flatten();
    let matching = listed.filter(|file| {
        file.file_name().to_str().is_some_and(|name| beginnings().any(|beginning| name.starts_with(beginning)))
    });
    let named = ETC.iter().chain(&more).filter(|name| !name.ends_with('*')).map(|name| Path::new("/etc").join(name));
    named.chain(matching.map(|file| file.path())).collect()
}
