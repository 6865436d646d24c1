//! The parts of a layout that depend on which files and directories existed, for a later process that writes the results.

use super::{JobLayout, NamedFile};
use crate::journal::journal_path;
use rc_node_base::file_details::BytePath;
use rc_node_client::describe::template::FileAccess;
use rc_node_client::system::file_name;
use serde::{Deserialize, Serialize};

/// A layout as it was when its command was sent. Paths start at the current directory.
#[derive(Debug, Serialize, Deserialize)]
pub struct StoredLayout {
    base: BytePath,
    dirs: Vec<BytePath>,
    /// The path, source, access and `is_common` of each [`NamedFile`]. The job's file stores them as an array.
    named: Vec<(BytePath, Option<BytePath>, FileAccess, bool)>,
    own_count: usize,
    outs: Vec<(usize, BytePath)>,
}

impl JobLayout {
    /// The current state of the layout, for the job's file.
    pub fn stored(&self) -> StoredLayout {
        let relative = |path: &std::path::PathBuf| journal_path(&self.here, path);
        let named = self
            .named
            .iter()
            .map(|file| (relative(&file.path), file.source.as_ref().map(relative), file.access, file.is_common));

        StoredLayout {
            base: relative(&self.base),
            dirs: self.dirs.iter().map(relative).collect(),
            named: named.collect(),
            own_count: self.own_count,
            outs: self.outs.iter().map(|(flag, out)| (*flag, BytePath(out.clone()))).collect(),
        }
    }

    /// Gives a layout for the same command the state that it had.
    pub fn restore(&mut self, stored: &StoredLayout) {
        let absolute = |path: &BytePath| self.here.join(file_name(path.0.clone())).components().collect();
        let named = stored.named.iter().map(|(path, source, access, is_common)| NamedFile {
            path: absolute(path),
            source: source.as_ref().map(absolute),
            access: *access,
            is_common: *is_common,
        });

        self.base = absolute(&stored.base);
        self.dirs = stored.dirs.iter().map(absolute).collect();
        self.named = named.collect();
        self.own_count = stored.own_count.min(self.named.len());
        self.indexes = self.named.iter().enumerate().map(|(index, named)| (named.path.clone(), index)).collect();
        self.outs = stored.outs.iter().map(|(flag, out)| (*flag, out.0.clone())).collect();
    }
}
