//! `start`, `stop` and `restart`.

use crate::command::shared::local_node::node_control::{self, RestartTime};
use crate::error::CliError;
use crate::session::NodePaths;
use clap::Subcommand;

#[derive(Subcommand, Debug)]
pub(crate) enum StartStopVerb {
    /// Start the node: as a service if one is installed, or else in the background with its last options
    #[command(after_help = "Example:\n  rc-node start")]
    Start,
    /// Stop the node, however it was started; its running tasks start again elsewhere or later
    #[command(after_help = "Example:\n  rc-node stop")]
    Stop,
    /// Restart the node with its present settings and program, when its running tasks have ended; it takes no new ones until then
    #[command(after_help = "Examples:\n  rc-node restart\n  rc-node restart --now")]
    Restart {
        /// Do not wait; the running tasks start again
        #[arg(long)]
        now: bool,
        /// Go on taking new tasks, and restart when none is running or suspended
        #[arg(long, conflicts_with = "now")]
        when_idle: bool,
    },
}

pub(crate) async fn run(verb: StartStopVerb, paths: &NodePaths) -> Result<u8, CliError> {
    match verb {
        StartStopVerb::Start => node_control::start(paths).await,
        StartStopVerb::Stop => node_control::stop(paths).await,
        StartStopVerb::Restart { now: true, .. } => node_control::restart(paths, RestartTime::Now).await,
        StartStopVerb::Restart { when_idle: true, .. } => node_control::restart(paths, RestartTime::WhenIdle).await,
        StartStopVerb::Restart { .. } => node_control::restart(paths, RestartTime::AfterDrain).await,
    }
}
