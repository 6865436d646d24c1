//! Facts about this device's disks: their mounts, their free space, and how they compare names.

pub mod disk_names;
pub mod disk_space;
pub mod known_disks;
pub mod mount_table;
