//! Tells the user where a command sees its files differently than a local command would.

use super::MapJob;
use crate::notices::NoticeKind;
use crate::system::{has_other_names, path_bytes};
use std::ffi::OsString;
use std::path::Path;

impl MapJob<'_> {
    /// Adds a notice for each file that looks different on the device than it does locally.
    pub(super) fn note_differences(&mut self, typed: &[OsString]) {
        let layout = &self.layout;
        let mut texts = Vec::new();
        for (typed, word) in typed.iter().map(Path::new).zip(&layout.words) {
            if *word != path_bytes(typed) {
                texts.push(
                    "the command gets each file by its path from the current directory, not as it was typed".to_owned(),
                );
            }

            if word.starts_with(b"-") {
                texts.push("the command gets ./ before a name that begins with -".to_owned());
            }

            let stays_link = self.work.command.file_flags.inputs_in_folder.contains(typed);
            if let Ok(metadata) = typed.metadata()
                && metadata.is_file()
                && ((typed.is_symlink() && !stays_link) || has_other_names(&metadata))
            {
                texts.push(format!("{} is a link; the command sees a plain file", typed.display()));
            }
        }

        if !self.work.command.tasks.uses_granted_paths() {
            for path in &layout.misleading {
                let path = path.display();
                texts.push(format!("{path} leads to another place on the device than here; use a plain relative path"));
            }
        }

        self.notices.extend(texts.into_iter().map(|text| (NoticeKind::Differs, text)));
    }
}
