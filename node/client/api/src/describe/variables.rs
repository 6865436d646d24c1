//! Warns of the variables that a shell line reads, and that do not travel with it.

pub use rc_node_guess::words::variables::variable_of;

use super::CommandSpec;
use crate::prepare::local_view::travelling_variables;
use rc_node_guess::shell::ShellLine;
use rc_node_guess::shell::values::{WordUse, uses};
use rc_node_guess::words::variables::unsent_variables;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::command::template::notice_if_exported;

impl CommandSpec {
    /// Notices about the exported variables that the shell line of a payload reads, and that do not go along.
    pub fn variable_notices(&self, payload: &CommandPayload<'_>) -> Vec<String> {
        let argv: Vec<String> = payload.argv.clone().read().unwrap_or_default();
        let line_at = uses(&argv).iter().position(|used| *used == WordUse::Script);
        let line = payload.command.clone().read().or_else(|| Some(argv[line_at?].clone()));
        let Some(line) = line.as_deref().map(ShellLine::plain) else { return Vec::new() };

        let payload_env = payload.env.clone().read().unwrap_or_default();
        let payload_secrets = payload.secrets.clone().read().unwrap_or_default();
        // As in `env NAME=VALUE sh -c LINE`, or `env -u NAME`.
        let before_line = &argv[..line_at.unwrap_or(0)];
        let entries = self.env.keys().chain(payload_env.keys()).chain(&self.secrets).chain(&payload_secrets);
        let of_shell = travelling_variables(&self.with);
        let entries = entries.chain(before_line).chain(&of_shell);
        let sent: Vec<_> = entries.map(|entry| variable_of(entry)).collect();

        unsent_variables(&line, &sent).into_iter().filter_map(notice_if_exported).collect()
    }
}
