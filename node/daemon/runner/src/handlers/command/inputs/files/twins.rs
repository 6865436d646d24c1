//! Makes the inputs that are one file for the submitter one file for the command, too. With two copies of `log`, the line
//! `echo x >> log; echo x >> twin` would leave the same results as a command that adds one line and copies the file.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use rc_node_sandbox::directory::{FileKind, FileStatus};

use super::WorkDirSnapshot;

/// The name of a hard link in the work directory until it replaces a copy.
const DRAFT: &str = ".rc-node-twin";

impl WorkDirSnapshot {
    /// Replaces the first input of each pair with a hard link of the second. Android has no hard links, so the copy stays.
    pub(super) fn link_twins(&mut self, twins: &[(PathBuf, PathBuf)]) -> io::Result<()> {
        let work = &self.dirs.work;
        let is_input = |path: &Path| self.files.get(path).is_some_and(|file| file.mark.kind == FileKind::Regular);
        let twins = Vec::from_iter(twins.iter().filter(|(path, first)| is_input(path) && is_input(first)));

        let draft = work.join(DRAFT);
        for (path, first) in &twins {
            if fs::hard_link(work.join(first), &draft).is_ok() {
                drop(fs::rename(&draft, work.join(path)));
                // The draft is still there if the copy is in a read-only directory.
                drop(fs::remove_file(&draft));
            }
        }

        // Each link has changed the status of all names of its file.
        for path in twins.iter().flat_map(|(path, first)| [path, first]) {
            let Some(copied) = self.files.get_mut(path) else { continue };
            copied.mark = FileStatus::at(&work.join(path))?;
            if copied.open.is_some() {
                copied.open = Some(File::open(work.join(path))?);
            }
        }
        Ok(())
    }
}
