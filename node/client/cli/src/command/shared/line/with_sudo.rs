//! Notices when sudo turns a verb away from the user's node, to that of root.

use crate::command::CliVerb;
use crate::command::shared::local_node::boot_unit::{DEFAULT_DATA_DIR, serving};
use crate::error::CliError;
use crate::progress::ProgressReporter;
use crate::session::NodePaths;
use rc_node_autostart::host::{AutostartHost, home_of};

/// Refuses the verbs that would only leave files for root, and warns of the others.
pub(crate) fn check(verb: &CliVerb, paths: &NodePaths) -> Result<(), CliError> {
    let Some(AutostartHost { sudo_user: Some(user), home, .. }) = AutostartHost::new() else { return Ok(()) };
    let names_config =
        || paths.config().is_some() || serving(paths).is_some_and(|unit| unit.launch.option("--config").is_some());
    let misses_node = || {
        let users = home_of(&user).map(|home| home.join(DEFAULT_DATA_DIR)).filter(|dir| *dir != paths.data_dir);
        paths.data_dir == home.join(DEFAULT_DATA_DIR) && users.is_some_and(|dir| dir.exists())
    };
    let what = format!("with sudo, this means a node of root, and not that of {user}");

    match verb {
        CliVerb::Service(_) | CliVerb::Demo(_) | CliVerb::Completions { .. } | CliVerb::Manpages { .. } => Ok(()),
        CliVerb::Setup(_) => {
            Err(CliError::usage("with sudo, this would set up a node for root", "run it without sudo"))
        }
        CliVerb::Allow(_) | CliVerb::Config(_) if !names_config() => Err(CliError::usage(
            "with sudo, this would be the configuration file of root",
            "run it without sudo, or name the node's file with --config",
        )),
        _ if !misses_node() => Ok(()),
        CliVerb::StartStop(_) => Err(CliError::usage(what, "run it without sudo")),
        _ => {
            ProgressReporter::stderr().notice(&format!("rc-node: {what}; run it without sudo"));
            Ok(())
        }
    }
}
