//! `leave`: takes this device out of its cluster, after the other devices have everything that it stores.

use crate::args::LeaveArgs;
use crate::error::CliError;
use crate::session::NodePaths;

pub(crate) async fn leave(paths: &NodePaths, args: LeaveArgs) -> Result<u8, CliError> {
    crate::command::shared::membership::departure::leave(paths, args).await
}
