//! Gives a command its inputs before it starts: files, data, its folder, caches, volumes, secrets and software.

#[cfg(unix)]
pub(super) mod added_software;
pub(super) mod borrowed;
#[cfg(unix)]
pub(super) mod caches;
pub(super) mod data;
pub(super) mod env_blob;
#[cfg(unix)]
pub(super) mod environment;
pub(super) mod files;
pub(super) mod folder_copy;
#[cfg(unix)]
pub(super) mod image;
pub(super) mod kept_folder;
pub(super) mod lessons;
#[cfg(target_os = "linux")]
pub(super) mod local_view;
pub(super) mod places;
pub(super) mod secrets;
#[cfg(target_os = "linux")]
pub(super) mod side_mounts;
#[cfg(unix)]
pub(super) mod sole_writer;
pub(super) mod trees;
pub(super) mod twins;
#[cfg(unix)]
pub(super) mod volume;
#[cfg(unix)]
pub(super) mod volume_move;
#[cfg(unix)]
pub(super) mod volume_parts;

#[cfg(windows)]
pub(super) use super::{absent as caches, absent as volume};
