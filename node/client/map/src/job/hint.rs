//! Names a file here that a failed command has missed.

use super::MapJob;
use rc_node_client::deliver::{GivenFlags, ignored_hint};
use rc_node_client::describe::input::resolved;
use rc_node_outcome::command_output::CommandOutput;
use std::path::Path;

impl MapJob<'_> {
    pub(super) fn hint(&self, output: &CommandOutput) -> Option<String> {
        // An agent's current directory is not the user's.
        let command = Some(&self.work.command).filter(|command| command.grant.is_none())?;
        let is_known = |path: &Path| {
            let path = resolved(&command.here, &path.to_string_lossy());
            self.layout.named.iter().any(|named| named.path == path || named.source.as_ref() == Some(&path))
                || self.layout.is_data(&path)
                || self.layout.has_directory(&path)
                || self.inputs.has_file(&path)
                || self.inputs.has_directory(&path)
        };

        let flags = GivenFlags { has_folder: self.layout.has_folder(), has_software: !command.spec.with.is_empty() };
        let hint = [output.stderr(), output.stdout()].into_iter().find_map(|text| flags.hint(text, is_known));
        let ignored = self.inputs.all().flat_map(|input| &input.ignored).filter(|path| !is_known(path));
        hint.map(|hint| format!("rc-node: {hint}")).or_else(|| ignored_hint(ignored))
    }
}
