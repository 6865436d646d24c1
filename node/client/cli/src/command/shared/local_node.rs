//! Starts, stops and configures this device's node.

pub(crate) mod boot_unit;
pub(crate) mod failed_start;
#[cfg(unix)]
pub(crate) mod installation;
pub(crate) mod node_control;
pub(crate) mod permissions;
pub(crate) mod renaming;
pub(crate) mod shutdown;
pub(crate) mod stored_settings;
pub(crate) mod temporary_nodes;
pub(crate) mod untried_changes;
pub(crate) mod unusable_settings;
