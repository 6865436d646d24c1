//! Refuses to manage a device from inside a task, whose home directory is a temporary one.

use crate::args::GlobalFlags;
use crate::command::CliVerb;
use crate::error::CliError;

/// Fails if the verb would take files in a task's home directory for those of the device.
pub(crate) fn check(verb: &CliVerb, global: &GlobalFlags) -> Result<(), CliError> {
    let is_set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let is_named = match verb {
        CliVerb::Allow(_) | CliVerb::Config(_) => global.config.is_some() || is_set("RC_NODE_CONFIG"),
        CliVerb::Invite(_)
        | CliVerb::Join(_)
        | CliVerb::Leave(_)
        | CliVerb::Name(_)
        | CliVerb::Notify(_)
        | CliVerb::Peers(_)
        | CliVerb::Policy(_)
        | CliVerb::Schedule(_)
        | CliVerb::Secret(_)
        | CliVerb::Service(_)
        | CliVerb::Setup(_)
        | CliVerb::Software(_)
        | CliVerb::StartStop(_)
        | CliVerb::Template(_) => global.data_dir.is_some() || is_set("RC_NODE_DATA_DIR"),
        _ => return Ok(()),
    };

    if is_named || !(is_set("RC_TASK_ID") || is_set("RC_WARM")) {
        return Ok(());
    }
    Err(CliError::usage(
        "a task cannot manage the node of its device: its sandbox has a home directory of its own",
        "run this command on the device itself, for example over SSH",
    ))
}
