//! Attempts on a device: task types, the sandbox, output and interruptions. Tests `node/daemon/runner`.

pub(crate) mod checkpoints;
pub(crate) mod containers;
pub(crate) mod env_file;
pub(crate) mod exec;
pub(crate) mod faults;
pub(crate) mod hosts;
pub(crate) mod limits;
pub(crate) mod logs;
pub(crate) mod long_output;
#[cfg(target_os = "linux")]
pub(crate) mod out_of_memory;
pub(crate) mod permissions;
pub(crate) mod pipes;
pub(crate) mod programs;
pub(crate) mod reruns;
pub(crate) mod sandbox;
#[cfg(target_os = "linux")]
pub(crate) mod suspension;
pub(crate) mod terminal;
pub(crate) mod types;
pub(crate) mod warm;
pub(crate) mod workdir;
