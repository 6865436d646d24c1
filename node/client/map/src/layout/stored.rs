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
    /// The fields of each [`NamedFile`].
    named: Vec<(BytePath, Option<BytePath>, FileAccess, bool)>,
    own_count: usize,
    outs: Vec<(usize, BytePath)>,
}

impl JobLayout {
    /// Its present state.
    pub fn stored(&self) -> StoredLayout {
        let short = |path: &std::path::PathBuf| journal_path(&self.here, path);
        let named =
            |file: &NamedFile| (short(&file.path), file.source.as_ref().map(short), file.access, file.is_common);
        StoredLayout {
            base: short(&self.base),
            dirs: self.dirs.iter().map(short).collect(),
            named: self.named.iter().map(named).collect(),
            own_count: self.own_count,
            outs: self.outs.iter().map(|(flag, out)| (*flag, BytePath(out.clone()))).collect(),
        }
    }

    /// Gives a layout for the same command the state that it had.
    pub fn restore(&mut self, stored: &StoredLayout) {
        let full = |path: &BytePath| self.here.join(file_name(path.0.clone())).components().collect();
        let named = |(path, source, access, is_common): &(_, Option<_>, _, _)| NamedFile {
            path: full(path),
            source: source.as_ref().map(full),
            access: *access,
            is_common: *is_common,
        };

        self.base = full(&stored.base);
        self.dirs = stored.dirs.iter().map(full).collect();
        self.named = stored.named.iter().map(named).collect();
        self.own_count = stored.own_count.min(self.named.len());
        self.indexes = self.named.iter().enumerate().map(|(at, named)| (named.path.clone(), at)).collect();
        self.outs = stored.outs.iter().map(|(flag, out)| (*flag, out.0.clone())).collect();
    }
}
