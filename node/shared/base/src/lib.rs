//! Small things that every layer uses: time, units, text, the way to other devices. Uses no other layer.

#![forbid(unsafe_code)]

pub mod android;
pub mod archive;
pub mod blobs;
pub mod blocking;
pub mod boxed;
pub mod clock;
pub mod disk_names;
pub mod disk_space;
pub mod durable;
pub mod extended_attributes;
pub mod file_details;
pub mod file_lock;
pub mod file_system;
pub mod further_packages;
pub mod image_name;
pub mod isolation;
pub mod known_disks;
pub mod local;
pub mod mount_table;
pub mod names;
pub mod network;
pub mod outgoing;
pub mod own_program;
pub mod package_manager;
pub mod pairs;
pub mod parse_error;
pub mod past_time;
pub mod pip_files;
#[cfg(unix)]
pub mod processes;
pub mod shell;
pub mod side_protocol;
pub mod suggest;
pub mod switch;
pub mod text;
pub mod time_of_day;
pub mod time_zone;
pub mod timestamp;
pub mod tunnel;
pub mod units;
pub mod usage;
pub mod windows_names;

pub use rc_p2p::locks;
