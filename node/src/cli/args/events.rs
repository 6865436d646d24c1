//! The flags of `events` and `stats`.

use super::verbs::OutputArgs;
use clap::Args;

#[derive(Args, Debug)]
pub(in crate::cli) struct EventsArgs {
    /// Keep printing new events until Ctrl-C, also across restarts of the node
    #[arg(short, long)]
    pub(in crate::cli) follow: bool,
    /// Show only events of this task: its id or the start of it, its name, its idempotency key, or `last`: the last one submitted here
    #[arg(long, value_name = "ID")]
    pub(in crate::cli) task: Option<String>,
    /// Show only events of tasks of this type
    #[arg(long = "type", value_name = "TYPE")]
    pub(in crate::cli) task_type: Option<String>,
    /// Show only events at this device: its name, its id, or the first characters of its id
    #[arg(long, value_name = "DEVICE")]
    pub(in crate::cli) device: Option<String>,
    /// Show only these kinds of events, separated by commas; they are listed below
    #[arg(long = "kind", value_name = "KIND", value_delimiter = ',')]
    pub(in crate::cli) kinds: Vec<String>,
    #[command(flatten)]
    pub(in crate::cli) output: OutputArgs,
}

#[derive(Args, Debug)]
pub(in crate::cli) struct StatsArgs {
    /// Include tasks that ended within this time, e.g. 90m or 7d
    #[arg(long, value_name = "DURATION", default_value = "24h")]
    pub(in crate::cli) period: String,
    /// Group by device or by task type
    #[arg(long, value_name = "WORD", default_value = "device", value_parser = ["device", "type"])]
    pub(in crate::cli) by: String,
    #[command(flatten)]
    pub(in crate::cli) output: OutputArgs,
}
