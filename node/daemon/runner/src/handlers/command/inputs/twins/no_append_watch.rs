//! Stands for `append_watch.rs` on systems without inotify.

use std::path::PathBuf;

use rc_node_base::file_details::AppendedInput;

use crate::handlers::command::inputs::files::WorkDirSnapshot;

pub(crate) enum AppendWatch {}

impl AppendWatch {
    pub(super) fn begin(_: &mut WorkDirSnapshot, _: Vec<Vec<PathBuf>>) -> Option<Self> {
        None
    }

    pub(crate) const fn finish(self) -> Vec<AppendedInput> {
        match self {}
    }
}
