//! Cuts the names of files into the groups that one command gets.

use crate::layout::word_for;
use rc_node_client::describe::template::CommandTemplate;
use std::ffi::OsString;
use std::path::Path;

/// A group ends early when its names take this many bytes of the script. The script is one argument of the shell, and
/// Linux allows 128 KiB for that.
const SCRIPT_BYTES_MAX: usize = 96 << 10;
/// The length of the entry for a directory in a payload, without its name.
const DIRECTORY_BYTES: usize = 48;

/// The group that is being filled.
#[derive(Debug, Default)]
pub struct NameGroup {
    names: Vec<OsString>,
    script_bytes: usize,
}

impl NameGroup {
    /// Adds a name as it was typed in the directory `here`. Returns the group if it is complete now.
    pub fn push(&mut self, name: OsString, template: &CommandTemplate, here: &Path) -> Option<Vec<OsString>> {
        let is_full = self.names.len() + 1 >= template.group_size();
        // The bytes only decide whether the group ends early, so the last name of a full group is not counted.
        if !is_full {
            let word = word_for(here, Path::new(&name)).unwrap_or_else(|_| name.as_encoded_bytes().to_vec());
            let is_beside_last =
                self.names.last().is_some_and(|last| Path::new(last).parent() == Path::new(&name).parent());
            // The payload lists each new directory. JSON within JSON may double the length of its name.
            let directory_bytes = if is_beside_last { 0 } else { 2 * word.len() + DIRECTORY_BYTES };
            self.script_bytes += template.script_bytes(&word) + directory_bytes;
        }

        self.names.push(name);
        if is_full || self.script_bytes >= SCRIPT_BYTES_MAX { self.take() } else { None }
    }

    /// Ends the group. `None` if it is empty.
    pub fn take(&mut self) -> Option<Vec<OsString>> {
        Some(std::mem::take(self).names).filter(|names| !names.is_empty())
    }
}
