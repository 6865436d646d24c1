//! Stores names of files in a form that is the same on all systems, for `#[serde(with)]`.

use crate::system::{file_name, path_bytes};
use rc_node_base::file_details::BytePath;
use serde::{Deserialize, Deserializer, Serializer};
use std::ffi::OsString;

/// Writes a list.
pub fn serialize<'a, S: Serializer>(names: impl IntoIterator<Item = &'a OsString>, to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(names.into_iter().map(|name| BytePath(path_bytes(name.as_ref()))))
}

/// Reads a list.
pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<OsString>, D::Error> {
    Ok(Vec::<BytePath>::deserialize(from)?.into_iter().map(|name| file_name(name.0)).collect())
}
