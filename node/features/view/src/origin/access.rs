//! Decides which of the origin's paths a view shows. All paths are absolute and free of links.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rc_node_sandbox::SYSTEM_DIRS;
use rc_node_sandbox::own_paths::{OwnPaths, PathUse, trace};

/// The places besides [`SYSTEM_DIRS`] whose public files are software. NixOS reaches its programs through two of them.
const FURTHER_SYSTEM_DIRS: [&str; 8] = [
    "/etc",
    "/home/linuxbrew/.linuxbrew",
    "/nix/var/nix/profiles",
    "/run/wrappers",
    "/var/cache/fontconfig",
    "/var/guix/profiles",
    "/var/lib/ghostscript",
    "/var/lib/texmf",
];

/// The sandbox has its own.
const OF_SANDBOX: &str = "/dev /proc /sys /task /rc-node /run/user /etc/group /etc/hostname /etc/hosts /etc/machine-id \
    /etc/nsswitch.conf /etc/passwd /etc/resolv.conf";
/// The same, but software may lie in them.
const TEMPORARY_DIRS: [&str; 2] = ["/tmp", "/var/tmp"];

/// The settings in `/etc` that may hold passwords although every user can read them. `*` stands for any ending.
const SETTINGS_WITH_PASSWORDS: &str = "NetworkManager apt conda condarc cron* crypttab dnf docker environment* fstab \
    gitconfig maven/settings.xml msmtprc mysql netplan network npmrc odbc.ini openvpn passwd- pip.conf ppp systemd \
    wgetrc wireguard wpa_supplicant yum*";
/// The same under any directory of `/etc`.
const FILES_WITH_PASSWORDS: [&str; 1] = ["php.ini"];
/// The user's keys, in the home directory.
const KEY_DIRS: [&str; 2] = [".ssh", ".gnupg"];
/// The directories in the home directory that all programs share. The user is asked for their files one by one.
const SHARED_DIRS: [&str; 6] = [".cache", ".config", ".local", ".local/lib", ".local/share", ".local/state"];

/// The standing of a path in a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PathAccess {
    Offered,
    /// It is not offered unless the user agrees.
    Private,
    /// It does not exist for commands, and nobody is asked.
    Hidden,
}

/// The rules of one view.
pub(super) struct AccessRules {
    home: PathBuf,
    /// The paths of the offer, and those that the user has agreed to since.
    offered: Vec<PathBuf>,
    /// The system's directories, also at the places to which their links lead.
    system: Vec<PathBuf>,
    keys: Vec<PathBuf>,
    own_paths: Arc<OwnPaths>,
}

impl AccessRules {
    /// Blocks.
    pub(super) fn new(home: &Path, offered: Vec<PathBuf>, own_paths: Arc<OwnPaths>) -> Self {
        let with_target = |path: PathBuf| [trace(&path).0, path];
        let system = SYSTEM_DIRS.iter().chain(&FURTHER_SYSTEM_DIRS).map(PathBuf::from).flat_map(with_target);
        let home = trace(home).0;
        let keys = KEY_DIRS.iter().map(|dir| home.join(dir)).flat_map(with_target).collect();
        Self { system: system.collect(), home, offered, keys, own_paths }
    }

    pub(super) fn home(&self) -> &Path {
        &self.home
    }

    pub(super) fn offer(&mut self, path: PathBuf) {
        self.offered.push(path);
    }

    /// `is_public`: every user of this device may read the path.
    pub(super) fn access(&self, path: &Path, is_public: bool) -> PathAccess {
        let is_in = |dirs: &[PathBuf]| dirs.iter().any(|dir| path.starts_with(dir));
        if is_in(&self.keys)
            || is_of_sandbox(path)
            || has_passwords(path)
            || self.own_paths.forbids(path, PathUse::Read)
        {
            return PathAccess::Hidden;
        }
        if is_in(&self.offered) {
            return PathAccess::Offered;
        }

        // A home directory may lie in `/opt` or in `/tmp`.
        if path.starts_with(&self.home) && self.home.parent().is_some() {
            PathAccess::Private
        } else if is_public && is_in(&self.system) {
            PathAccess::Offered
        } else if path.starts_with("/etc") || TEMPORARY_DIRS.iter().any(|dir| path.starts_with(dir)) {
            PathAccess::Hidden
        } else {
            PathAccess::Private
        }
    }

    /// The names in a directory that lead to the home directory, to the system or to an offered path.
    pub(super) fn ways_from(&self, dir: &Path) -> Vec<OsString> {
        let goals = self.offered.iter().chain(&self.system).chain([&self.home]);
        let mut names =
            Vec::from_iter(goals.filter_map(|goal| Some(goal.strip_prefix(dir).ok()?.iter().next()?.to_owned())));
        names.sort_unstable();
        names.dedup();
        names
    }

    /// Whether a directory holds only the system and home directories, so that a listing without the rest misleads nobody.
    pub(super) fn is_above_users(&self, dir: &Path) -> bool {
        self.system.iter().chain([&self.home]).any(|below| below != dir && below.starts_with(dir)) && dir != self.home
    }

    /// The path for which the user is asked when a command wants a private directory, or a file in it. `None` if the
    /// directory is not offered as a whole. A program's directory in `~/.cache` and its like is asked for once.
    pub(super) fn grant_for(&self, dir: &Path) -> Option<PathBuf> {
        let is_of_one_program = |dir: &&Path| dir.parent().is_some_and(|parent| self.is_shared(parent));
        self.may_grant(dir).then(|| dir.ancestors().find(is_of_one_program).unwrap_or(dir).to_owned())
    }

    fn is_shared(&self, dir: &Path) -> bool {
        SHARED_DIRS.iter().any(|shared| self.home.join(shared) == dir)
    }

    /// Whether the user may be asked for a directory as a whole.
    fn may_grant(&self, dir: &Path) -> bool {
        let is_system = self.system.iter().any(|system| dir.starts_with(system)) && !dir.starts_with(&self.home);
        !self.is_shared(dir) && !is_system && dir != self.home && !self.is_above_users(dir)
    }
}

fn is_of_sandbox(path: &Path) -> bool {
    OF_SANDBOX.split(' ').any(|own| path.starts_with(own))
}

fn has_passwords(path: &Path) -> bool {
    let Ok(below) = path.strip_prefix("/etc") else { return false };
    let matches = |pattern: &str| match pattern.strip_suffix('*') {
        Some(beginning) => below.as_os_str().as_encoded_bytes().starts_with(beginning.as_bytes()),
        None => below.starts_with(pattern),
    };
    SETTINGS_WITH_PASSWORDS.split(' ').any(matches) || FILES_WITH_PASSWORDS.iter().any(|name| below.ends_with(name))
}

#[cfg(test)]
mod tests {
    use super::PathAccess::{Hidden, Offered, Private};
    use super::*;
    use rc_node_sandbox::own_paths::PathGuard;

    fn rules() -> AccessRules {
        let own = OwnPaths::new([("/users/ada/bin/node".into(), PathGuard::Hidden)], &[]);
        let offered = ["/users/ada/bin", "/users/ada/.ssh", "/var/tmp/venv"].map(PathBuf::from).into();
        AccessRules::new("/users/ada".as_ref(), offered, Arc::new(own))
    }

    #[test]
    fn only_public_software_and_the_offer_need_no_question() {
        // A path, its access if every user may read it, and its access otherwise.
        for (path, if_public, otherwise) in [
            ("/usr/bin/perl", Offered, Private),
            ("/etc/ld.so.cache", Offered, Hidden),
            ("/etc/php/8.2/cli/conf.d/20-gd.ini", Offered, Hidden),
            ("/etc/php/8.2/cli/php.ini", Hidden, Hidden),
            ("/etc/cron.d/backup", Hidden, Hidden),
            ("/etc/pip.conf", Hidden, Hidden),
            ("/etc/passwd", Hidden, Hidden),
            ("/users/ada/bin/look", Offered, Offered),
            ("/users/ada/bin/node/identity", Hidden, Hidden),
            ("/users/ada/binary", Private, Private),
            ("/users/ada/.ssh/id_ed25519", Hidden, Hidden),
            ("/proc/self/environ", Hidden, Hidden),
            ("/srv/films/a.mkv", Private, Private),
            ("/var/tmp/a", Hidden, Hidden),
            ("/var/tmp/venv/pyvenv.cfg", Offered, Offered),
        ] {
            assert_eq!(
                [true, false].map(|is_public| rules().access(path.as_ref(), is_public)),
                [if_public, otherwise],
                "{path}"
            );
        }
    }

    #[test]
    fn the_user_is_never_asked_for_a_directory_of_everything() {
        for dir in ["/", "/users", "/users/ada", "/users/ada/.config", "/var", "/usr/bin"] {
            assert_eq!(rules().grant_for(dir.as_ref()), None, "{dir}");
        }
        for dir in ["/users/ada/db", "/users/ada/.config/radicale", "/srv"] {
            assert_eq!(rules().grant_for(dir.as_ref()), Some(dir.into()));
        }
        for dir in ["/users/ada/.cache/go-build", "/users/ada/.local/share/man"].map(Path::new) {
            assert_eq!(rules().grant_for(&dir.join("a/b")).as_deref(), Some(dir));
        }
    }
}
