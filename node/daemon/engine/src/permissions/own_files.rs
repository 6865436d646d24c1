//! Lists the files that no grant includes: they have the node's keys and the data of others, or decide what it runs.

use rc_node_config::{NodeConfig, paths};
use rc_node_device::identity::IDENTITY_FILE;
use rc_node_sandbox::own_paths::{OwnPaths, PathGuard};
use rc_node_sandbox::work_roots;
use std::env;
use std::path::{Path, PathBuf};

/// The parts of the data directory that not even a grant of their own opens. Each may be a link to another disk.
const SECRETS: &[&str] = &[
    IDENTITY_FILE,
    paths::TOKEN_FILE,
    "cluster",
    "invitation",
    "joining",
    "node.sock",
    "page-sessions.json",
    "secrets",
    "log",
    "blobs",
    "checkpoints",
    "map-jobs",
    "views",
    "volumes",
    "volumes/files",
    "work",
];

/// The places from which this system starts a node or gives it variables; relative ones are in the home directory.
fn unit_paths() -> &'static [&'static str] {
    if rc_node_base::system::android::is_android() {
        &[".termux"]
    } else if cfg!(target_os = "macos") {
        &["Library/LaunchAgents", "/Library/LaunchDaemons"]
    } else {
        &[
            ".config/systemd",
            ".config/environment.d",
            ".local/share/systemd",
            "/etc/systemd",
            "/usr/lib/systemd",
            "/etc/init.d",
            "/etc/conf.d",
        ]
    }
}

/// `private` has further files and directories of the program around the node.
pub(crate) fn find(config: &NodeConfig, private: Vec<PathBuf>) -> OwnPaths {
    let data_dir = &config.data_dir;
    let secret = SECRETS.iter().map(|name| data_dir.join(name)).chain(work_roots::outside(data_dir));

    // The usual places count for the next start, and for the user's other node.
    let usual_config = paths::config_file(&env::var_os).and_then(|file| file.parent().map(Path::to_owned));
    let usual_data = paths::data_dir(&env::var_os).filter(|dir| dir.exists());
    let hidden = private.into_iter().chain([data_dir.clone()]).chain(usual_config).chain(usual_data);

    let home = env::home_dir().unwrap_or_default();
    let units = unit_paths().iter().map(|path| home.join(path));
    // It may be a link into the user's dotfiles.
    let units = units.chain(Some(home.join(".config/systemd/user/rc-node.service")).filter(|unit| unit.exists()));
    let called_as = env::args_os().next().map(PathBuf::from);
    let programs = [
        rc_node_base::system::own_program::path().ok(),
        called_as,
        config.worker_program.clone(),
        config.packages.micromamba.clone(),
    ];
    let scripts = config.scripts.values().flatten().map(PathBuf::from).filter(|word| word.is_absolute());
    let programs = programs.into_iter().flatten().filter(|file| file.is_file());
    let read_only = units.chain(programs).filter(|path| path.is_absolute());

    let granted = config.allowed_paths.iter().chain(&config.software).cloned();
    let named: Vec<_> = granted.chain(scripts).chain([data_dir.join("files")]).collect();
    let all = (secret.map(|path| (path, PathGuard::Secret)))
        .chain(hidden.map(|path| (path, PathGuard::Hidden)))
        .chain(read_only.map(|path| (path, PathGuard::ReadOnly)));
    OwnPaths::new(all, &named)
}
