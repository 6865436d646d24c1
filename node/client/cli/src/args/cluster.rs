//! The arguments of the verbs that are about this device and its cluster.

use super::PeersVerb;
use super::verbs::{OutputArgs, duration};
use clap::Args;
use rc_node_model::member_role::MembershipRole;
use std::time::Duration;

#[derive(Args, Debug)]
#[command(after_help = "Example:\n  rc-node demo")]
pub(crate) struct DemoArgs {
    /// Keep the nodes running until Ctrl-C, for the web page and your own commands
    #[arg(long)]
    pub(crate) keep: bool,
}

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node invite                      on a device of the cluster
  rc-node join canal ozone lizard     on the new device, with the words that `invite` shows
  rc-node invite --serve              for a device that lacks rc-node
  rc-node invite --devices 20 --for 2h --role submit-only
  rc-node invite --role member --phrase
The words let one device on the same network join within 15 minutes. The ticket, which is also the QR code, lets \
anyone join who has it, for ever; after `rc-node peers certify`, tickets expire with their words.
--role works after `rc-node peers certify` only: worker, member (also invites and revokes devices; needs the recovery \
phrase), submit-only (runs no tasks) or worker-only (submits none). It is not the `--role` of a node, which says what \
kind of device it is.")]
pub(crate) struct InviteArgs {
    /// Print no QR code, even on a terminal
    #[arg(long)]
    pub(crate) no_qr: bool,
    /// Print only the three words, for scripts
    #[arg(long)]
    pub(crate) words: bool,
    /// The role of the new devices in a certified cluster [default: worker]
    #[arg(long, value_name = "ROLE", value_parser = MembershipRole::ALL.map(MembershipRole::word))]
    pub(crate) role: Option<String>,
    /// Use the recovery phrase, the twelve words that `peers certify` printed; they are read from standard input
    #[arg(long)]
    pub(crate) phrase: bool,
    /// How many devices may join with the words [default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub(crate) devices: Option<u32>,
    /// How long the words are valid, e.g. 2h [default: 15m]
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    pub(crate) time: Option<Duration>,
    /// Serve this program, and the packages in DIR, while the invitation is open; prints the line that installs them
    #[arg(long, value_name = "DIR", conflicts_with_all = ["words", "end"])]
    pub(crate) serve: Option<Option<std::path::PathBuf>>,
    /// End the invitation: its words stop working
    #[arg(long, conflicts_with_all = ["words", "role", "phrase", "devices", "time"])]
    pub(crate) end: bool,
}

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node open                 in this device's browser, signed in
  rc-node open --phone         print a QR code that signs a phone in
  rc-node open --phone --templates-only    the same for somebody who may only run templates
  rc-node open --list          list the signed-in browsers
  rc-node open --end all       sign them all out
For a phone, first run `rc-node config set page lan`.")]
pub(crate) struct OpenArgs {
    /// Print a QR code for a browser on another device
    #[arg(long)]
    pub(crate) phone: bool,
    /// Let the browser look, but change nothing
    #[arg(long)]
    pub(crate) read_only: bool,
    /// Let the browser run templates and see its own jobs, and nothing else
    #[arg(long, conflicts_with_all = ["read_only", "list", "end"])]
    pub(crate) templates_only: bool,
    /// Print the address instead of opening a browser
    #[arg(long)]
    pub(crate) print: bool,
    /// List the signed-in browsers
    #[arg(long, conflicts_with_all = ["phone", "read_only", "print"])]
    pub(crate) list: bool,
    /// Sign out the browser with this id, or `all`
    #[arg(long, value_name = "ID", conflicts_with_all = ["phone", "read_only", "print", "list"])]
    pub(crate) end: Option<String>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Args, Debug, Default, Clone)]
#[command(after_help = "\
Examples:
  rc-node join canal ozone lizard
  rc-node join rc1aebagbafaydqqcikbm
  rc-node join - < ticket.txt
A node that runs here alone restarts in the new cluster, with all its data. `rc-node setup` joins, too, and does the rest.")]
pub(crate) struct JoinArgs {
    /// The three words or the ticket that `rc-node invite` printed; without them, or with -, they are read from standard
    /// input, so that neither the shell's history nor the list of processes shows them
    #[arg(value_name = "WORDS|TICKET|-")]
    pub(crate) ticket: Vec<String>,
    /// The address of the device that invited this one, if the words alone do not find it, e.g. 192.168.1.7:4001
    #[arg(long = "peer", value_name = "ADDR", value_delimiter = ',')]
    pub(crate) peers: Vec<String>,
    /// Do not ask before a running node interrupts its tasks, or takes its schedules and secrets along
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Args, Debug)]
#[command(after_help = "\
Example:
  rc-node leave
Stops the node and deletes the device's key, tasks and blobs here. The device can then join another \
cluster. For a device that is gone for good, run `rc-node peers forget` on another one.")]
pub(crate) struct LeaveArgs {
    /// Leave now: stop running tasks, and lose the tasks that no other device has
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node name
  rc-node name attic
  rc-node name living room
The other devices show the new name within seconds. If no node runs here, it applies from the next start on.")]
pub(crate) struct NameArgs {
    /// The new name; without it, the command prints the present one
    #[arg(value_name = "NAME")]
    pub(crate) name: Vec<String>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node doctor
  rc-node doctor -o json
  rc-node doctor --self-test
Works with and without a running node. Asks the other devices of the cluster, and nobody else. \
Exits with 0 if nothing is wrong, and with 1 if something is; notes do not count.")]
pub(crate) struct DoctorArgs {
    /// Try a command, files, a kill, software and a volume in a temporary node, and print a report without private data
    #[arg(long)]
    pub(crate) self_test: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Args, Debug)]
#[command(after_help = "Examples:\n  rc-node status\n  rc-node status -o json")]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
#[command(
    after_help = "Examples:\n  rc-node peers\n  rc-node peers -o wide\n  rc-node peers attic\n  rc-node peers pause attic 2h\n  rc-node peers drain attic"
)]
pub(crate) struct PeersArgs {
    #[command(subcommand)]
    pub(crate) verb: Option<PeersVerb>,
    /// Show this device: its name, its id, or the first characters of its id; `ls` lists all, as without it
    #[arg(value_name = "DEVICE")]
    pub(crate) device: Vec<String>,
    /// Refresh the list when something changes, until Ctrl-C
    #[arg(short, long)]
    pub(crate) watch: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}
