//! Finds a hint for a failed command, by telling [`failure_hint`] which files were sent with it.

use super::MapJob;
use rc_node_client::deliver::{GivenFlags, SentInputs, failure_hint};
use rc_node_client::describe::input::resolved;
use rc_node_model::api::ResultView;
use rc_node_outcome::command_output::CommandOutput;
use std::path::{Path, PathBuf};

impl MapJob<'_> {
    pub(super) fn hint(&self, view: &ResultView, output: &CommandOutput) -> Option<String> {
        // The hints speak of the user's current directory, but an agent runs the `map` on another device.
        if self.work.command.grant.is_some() {
            return None;
        }
        failure_hint(view, &[output.stderr(), output.stdout()], self).map(|hint| hint.to_string())
    }
}

impl SentInputs for MapJob<'_> {
    fn flags(&self) -> GivenFlags {
        GivenFlags { has_folder: self.layout.has_folder(), has_software: !self.work.command.spec.with.is_empty() }
    }

    fn knows(&self, path: &Path) -> bool {
        let path = resolved(&self.work.command.here, &path.to_string_lossy());
        self.layout.named.iter().any(|named| named.path == path || named.source.as_ref() == Some(&path))
            || self.layout.is_data(&path)
            || self.layout.has_directory(&path)
            || self.inputs.has_file(&path)
            || self.inputs.has_directory(&path)
    }

    fn ignored(&self) -> Vec<&PathBuf> {
        self.inputs.all().flat_map(|input| &input.ignored).filter(|path| !self.knows(path)).collect()
    }
}
