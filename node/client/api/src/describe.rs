//! Describes a command as plain values: its line, files, variables and software. This is the first stage of a command,
//! and needs no node.
//!
//! A client fills a [`CommandSpec`], and [`CommandSpec::fill`] writes it into a payload.

mod device_path;
pub mod env_file;
pub mod guess;
pub mod input;
mod naming;
mod sent;
pub mod software_lists;
mod spec;
pub mod values;
pub mod variables;

pub use device_path::DevicePath;
pub use naming::{input_name, path_and_name};
pub use rc_node_model::command::map_error::MapError;
pub use rc_node_model::command::{replacement, template};
pub(crate) use sent::sent_files;
pub use sent::{NO_HASH, SentFile, find_twins, list_files};
pub use spec::{CommandSpec, DataSpec, StdinSpec, as_data, check_outs, data_origin};

use rc_node_base::file_details::out_pattern;

/// The patterns of `--out` as devices match them.
pub fn patterns(outs: &[String]) -> Vec<String> {
    outs.iter().map(|out| out_pattern(out)).collect()
}
