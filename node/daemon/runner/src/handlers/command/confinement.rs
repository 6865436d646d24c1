//! Starts a command in its sandbox, with directories of its own and only the paths, services and hardware that it may reach.

pub(super) mod access;
#[cfg(unix)]
pub(super) mod agent;
pub(super) mod connect;
pub(super) mod granted_paths;
pub(super) mod hardware;
pub(super) mod home;
pub(super) mod launch;
pub(super) mod software;
#[cfg(target_os = "linux")]
pub(super) mod spare_dirs;
pub(super) mod workdir;
