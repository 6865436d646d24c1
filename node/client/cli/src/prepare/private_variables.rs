//! Marks the variables of `--env-file` as private, so that the node keeps their values out of the task. Until then they
//! are entries of `--env` like all others, and a further entry lists their names.

use crate::args::CommandFlags;
use crate::client::ApiClient;
use crate::session::NodePaths;
use rc_node_client::describe::env_file::EnvVariables;
use rc_node_model::routes::PEERS;
use rc_node_model::task::privacy::PRIVATE_NAMES_VARIABLE;

/// A private variable that only serves to make its task private. Names that begin with `RC_` or `RCNODE_` cannot be private.
const PROJECT_VARIABLE: &str = "PRIVATE_RC_PROJECT";

/// Makes a command private whose `local:` program has brought an editable project along as a further input.
pub(crate) async fn mark_project(flags: &mut CommandFlags, paths: &NodePaths) {
    let is_private = flags.here || flags.env.iter().any(|entry| names_in(entry).is_some());
    if is_private {
        return;
    }

    let variables = flags.env.len();
    mark(flags, &[PROJECT_VARIABLE.to_owned()], paths).await;
    if flags.env.len() > variables {
        flags.env.push(format!("{PROJECT_VARIABLE}=1"));
    }
}

/// Marks the variables with these names, if the cluster is certified and so may have guests.
pub(crate) async fn mark(flags: &mut CommandFlags, names: &[String], paths: &NodePaths) {
    if names.is_empty() {
        return;
    }

    // Without an answer, the node decides.
    let peers = ApiClient::new(&paths.socket).call(PEERS.call()).await;
    if peers.ok().is_none_or(|peers| peers.iter().any(|peer| peer.membership_role().is_some())) {
        flags.env.push(format!("{PRIVATE_NAMES_VARIABLE}={}", names.join(" ")));
    }
}

/// The names that an entry of `--env` lists, if it is the mark.
pub(crate) fn names_in(entry: &str) -> Option<&str> {
    entry.strip_prefix(PRIVATE_NAMES_VARIABLE)?.strip_prefix('=')
}

/// Takes the private variables out of the flags. The mark stays.
pub(crate) fn take(flags: &mut CommandFlags) -> EnvVariables {
    let names = flags.env.iter().find_map(|entry| names_in(entry)).unwrap_or_default().to_owned();

    let mut private = EnvVariables::new();
    for entry in std::mem::take(&mut flags.env) {
        match entry.split_once('=') {
            Some((name, value)) if names.split_whitespace().any(|listed| listed == name) => {
                private.insert(name.to_owned(), value.to_owned());
            }
            _ => flags.env.push(entry),
        }
    }
    private
}
