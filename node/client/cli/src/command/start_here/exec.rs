//! `exec`: runs a command on the best device as if it ran here, with its output and its exit code.

use crate::args::ExecArgs;
use crate::error::CliError;
use crate::exec::{self, pipes};
use crate::session::NodePaths;

pub(crate) async fn exec(paths: &NodePaths, mut args: ExecArgs) -> Result<u8, CliError> {
    if args.ssh {
        pipes::read_as_ssh(&mut args)?;
    }
    exec::exec(paths, args).await
}
