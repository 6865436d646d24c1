//! The flags of `events`.

use super::verbs::OutputArgs;
use clap::Args;

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node events -f
  rc-node events -f --kind on_error,alert,peer.lost -o jsonl
  rc-node events -f --task last
Kinds: on_submit, on_schedule, on_start, on_progress, on_complete, on_error, attempt.over, \
task.speculated, peer.up, peer.lost, peer.twins, device.woke, device.overloaded, cluster.add_device, \
member.joined, member.revoked, member.waits, alert, gap, other.
`rc-node help watching` says what each kind means.
Without -f, prints the events recorded so far: a node records events only \
while somebody follows them, and for ten minutes after that.")]
pub(crate) struct EventsArgs {
    /// Keep printing new events until Ctrl-C, also across restarts of the node
    #[arg(short, long)]
    pub(crate) follow: bool,
    /// Show only events of this task: its id or the start of it, its name, its idempotency key, or `last`: the last one submitted here
    #[arg(long, value_name = "ID")]
    pub(crate) task: Option<String>,
    /// Show only events of tasks of this type
    #[arg(long = "type", value_name = "TYPE")]
    pub(crate) task_type: Option<String>,
    /// Show only events at this device: its name, its id, or the first characters of its id
    #[arg(long, value_name = "DEVICE")]
    pub(crate) device: Option<String>,
    /// Show only these kinds of events, separated by commas; they are listed below
    #[arg(long = "kind", value_name = "KIND", value_delimiter = ',')]
    pub(crate) kinds: Vec<String>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}
