//! Command-line verbs and flags, as clap definitions.

mod batch;
mod blob;
mod events;
mod flow;
mod map;
#[cfg(feature = "mcp")]
mod mcp;
mod owner;
mod schedule;
mod service;
mod task;
mod verbs;

pub(super) use batch::{BatchArgs, BatchSubmitArgs, BatchVerb, Listed, SubmissionFlags};
pub(super) use blob::{BlobArgs, BlobVerb};
pub(super) use events::{EventsArgs, StatsArgs};
pub(super) use flow::{FlowArgs, FlowVerb, RunFlags, SetFlags, TemplateArgs, TemplateVerb};
pub(super) use map::{EachFileFlags, MapArgs, WatchArgs};
#[cfg(feature = "mcp")]
pub(super) use mcp::McpArgs;
pub(super) use owner::{ChangeArgs, DeviceArgs, PeersVerb, PolicyArgs, PolicyVerb};
pub(super) use schedule::{ScheduleAddArgs, ScheduleArgs, ScheduleVerb};
pub(super) use service::{InstallArgs, ServiceArgs, ServiceVerb, Whose};
pub(super) use task::{BackupFlag, CommandFlags, TaskFlags};
pub(super) use verbs::{
    AttachArgs, CancelArgs, DemoArgs, DoctorArgs, ExecArgs, IdArgs, InviteArgs, JoinArgs, LeaveArgs, LogsArgs,
    NameArgs, OpenArgs, PeersArgs, PsArgs, ResultArgs, SchedArgs, SchedVerb, SimulateArgs, StatusArgs, SubmitArgs,
    TaskArgs, TaskVerb, WaitArgs,
};

use crate::config::Layer;
use clap::{Args, Parser, Subcommand};
use std::path::PathBuf;

/// Pools old laptops, phones and single-board computers into one cluster without a master.
///
/// Run `rc-node` on each device, then submit tasks on any of them: the best device runs each task.
#[derive(Parser, Debug)]
#[command(
    name = "rc-node",
    version,
    max_term_width = 100,
    after_help = "\
Examples:
  rc-node demo                             try it: three nodes on this device
  rc-node --allow command                  run a node on this device, which may run commands
  rc-node invite                           show three words for another device
  rc-node join canal ozone lizard          on that device: join this cluster
  rc-node submit echo -p message=hi --wait
  rc-node exec -- uname -a

Exit codes: 0 ok, 1 failed, 2 invalid arguments, 3 not found, 4 not allowed, 5 no node runs here, \
6 not ended yet, 7 accepted but no suitable device now, 8 ambiguous id, 9 some tasks failed.
Settings come from flags, then RC_NODE_* variables, then the config file, then defaults."
)]
pub(super) struct Cli {
    #[command(flatten)]
    pub(super) global: Global,
    #[command(flatten)]
    pub(super) run: Layer,
    #[command(subcommand)]
    pub(super) verb: Option<Verb>,
}

/// The verbs that scripts call in loops. Defining the flags of all others would be half of such a call's work.
#[derive(Parser)]
#[command(name = "rc-node")]
pub(super) struct Frequent {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    verb: FrequentVerb,
}

#[derive(Subcommand)]
enum FrequentVerb {
    Submit(Box<SubmitArgs>),
    Exec(Box<ExecArgs>),
}

impl From<Frequent> for Cli {
    fn from(Frequent { global, verb }: Frequent) -> Self {
        let verb = match verb {
            FrequentVerb::Submit(args) => Verb::Submit(args),
            FrequentVerb::Exec(args) => Verb::Exec(args),
        };
        Self { global, run: Layer::default(), verb: Some(verb) }
    }
}

/// In the help, options of every command stand after the command's own.
const LAST: usize = 900;

#[derive(Args, Debug, Clone)]
pub(super) struct Global {
    /// Directory with the node's identity, data and socket [env: RC_NODE_DATA_DIR] [default: ~/.local/share/rc-node]
    #[arg(long, global = true, value_name = "DIR", display_order = LAST)]
    pub(super) data_dir: Option<PathBuf>,
    /// Configuration file [env: RC_NODE_CONFIG] [default: ~/.config/rc-node/config.toml]
    #[arg(long, global = true, value_name = "FILE", display_order = LAST)]
    pub(super) config: Option<PathBuf>,
}

#[derive(Subcommand, Debug)]
pub(super) enum Verb {
    /// Run a node on this device until it is stopped (the default without a command)
    #[command(
        after_help = "Examples:\n  rc-node run --name attic --tag nas --allow command\n  RC_NODE_HTTP=off rc-node"
    )]
    Run(Box<Layer>),
    /// Try it out: run three nodes and a few tasks on this device
    #[command(after_help = "Example:\n  rc-node demo")]
    Demo(DemoArgs),
    /// Invite another device to this cluster, with three words or with a ticket
    #[command(after_help = "\
Examples:
  rc-node invite                      on a device of the cluster
  rc-node join canal ozone lizard     on the new device, with the words that `invite` shows
  rc-node invite --devices 20 --for 2h --role submit-only
  rc-node invite --role member --phrase
The words let one device on the same network join within 15 minutes. The ticket, which is also the QR code, lets \
anyone join who has it, for ever; after `rc-node peers certify`, tickets expire with their words.
--role works after `rc-node peers certify` only: worker, member (also invites and revokes devices; needs the recovery \
phrase), submit-only (runs no tasks) or worker-only (submits none). It is not the `--role` of a node, which says what \
kind of device it is.")]
    Invite(InviteArgs),
    /// Join a cluster with the words or the ticket that `rc-node invite` shows on one of its devices
    #[command(after_help = "\
Examples:
  rc-node join canal ozone lizard && rc-node --allow command
  rc-node join rc1aebagbafaydqqcikbm && rc-node --allow command
  rc-node join - < ticket.txt")]
    Join(JoinArgs),
    /// Take this device out of its cluster, after its tasks have ended or moved to other devices
    #[command(after_help = "\
Example:
  rc-node leave
Stops the node and deletes the device's key, tasks and blobs here. The device can then join another \
cluster. For a device that is gone for good, run `rc-node peers forget` on another one.")]
    Leave(LeaveArgs),
    /// Start a node at every boot or login, and keep it running without a terminal
    #[command(after_help = "\
Examples:
  rc-node service install --name attic --allow command
  rc-node service status
  rc-node service logs -f
  rc-node service remove")]
    Service(ServiceArgs),
    /// Open the cluster's web page in the browser
    #[command(after_help = "\
Examples:
  rc-node open                 in this device's browser, signed in
  rc-node open --phone         print a QR code that signs a phone in
  rc-node open --list          list the signed-in browsers
  rc-node open --end all       sign them all out
A phone needs a node that was started with `--page lan`.")]
    Open(OpenArgs),
    /// Show the state of the node on this device
    #[command(after_help = "Examples:\n  rc-node status\n  rc-node status -o json")]
    Status(StatusArgs),
    /// Find out why this device is not seen by others or gets no work, and what to do
    #[command(after_help = "\
Examples:
  rc-node doctor
  rc-node doctor -o json
Works with and without a running node. Asks the other devices of the cluster, and nobody else. \
Exits with 0 if nothing is wrong, and with 1 if something is; notes do not count.")]
    Doctor(DoctorArgs),
    /// Rename this device, or print its name
    #[command(after_help = "\
Examples:
  rc-node name
  rc-node name attic
  rc-node name living room
The other devices show the new name within seconds. If no node runs here, it applies from the next start on.")]
    Name(NameArgs),
    /// Submit a task and print its id
    #[command(after_help = "\
Examples:
  rc-node submit echo -p message=hi --wait
  rc-node submit python_eval -p 'expression=2**32' --wait
  rc-node submit command --payload '{\"argv\":[\"uname\",\"-a\"]}' --platform linux
  rc-node submit --file task.json --priority high
  echo '{\"duration\":5}' | rc-node submit sleep --payload -
Exits with 7 if the task is accepted but no device is suitable now; \
it starts when a device becomes available.")]
    Submit(Box<SubmitArgs>),
    /// Run a command on the best device, print its output, and exit with its code
    #[command(after_help = "\
Examples:
  rc-node exec -- uname -a
  rc-node exec --required-arch aarch64 --timeout 90s -- sh -c 'nproc; uptime'
  rc-node exec --in a.mkv --out '*.png' -- ffmpeg -i a.mkv -frames 1 still.png
  sort names.txt | rc-node exec -i -- uniq -c
  rc-node exec --all --required-tags nas -- df -h /usr
  rc-node attach $(rc-node exec --detach -- make)
A command sees the host name rc-node on every device; `rc-node show last` names the device that ran it. \
On a terminal, Ctrl-C asks whether to cancel the command or to leave it running; otherwise it cancels the command. \
Exits with the command's own exit code, 124 if it timed out, 125 if rc-node failed, 128+n for signal n. \
With --all, exits with 0 if the command failed on no device, 1 if it failed on all, 9 if it failed on some.")]
    Exec(Box<ExecArgs>),
    /// Show a running command's output so far and what follows, and exit with its code
    #[command(after_help = "\
Examples:
  rc-node attach last
  rc-node attach 01kakz              on any device
On a terminal, Ctrl-C asks whether to cancel the command; otherwise it leaves it running.")]
    Attach(AttachArgs),
    /// Run a shell command for each of many files, spread over the devices; the results come back
    #[command(after_help = "\
Examples:
  rc-node map 'convert {} -resize 800x small-{/}' photos/*.jpg
  rc-node map --resume 'convert {} -resize 800x small-{/}' photos/*.jpg
  find . -name '*.wav' -print0 | rc-node map -0 'flac {}'
In the command, {} stands for a file, {.} for the same without its extension, {/} for its name, {//} \
for its directory, {/.} for its name without extension, and {#} for its number.
Each file goes to the device that works on it, with the other files that the command names, and what the command writes \
comes back to the place where it would be if the command had run here. With --out, only the files that match come back, \
also from a command that failed.
Exits with the number of files that failed, 101 if more than 100 did, 125 if rc-node failed.")]
    Map(Box<MapArgs>),
    /// Run a command for each new file in a directory
    #[command(after_help = "\
Examples:
  rc-node watch scans -- ocrmypdf {} done/{/}
  rc-node watch photos --recursive --include '*.jpg' -- convert {} {.}.webp
  rc-node watch inbox --existing -- 'wc -l < {} > counts/{/.}.txt'
A single quoted argument after -- is run by the shell. Every command may have the replacement strings of `map`, \
except {#}, and its results come back in the same way.
Create the directories for the results first. The command runs once for each file, even if it fails; to run it again, change or `touch` \
the file. Ctrl-C ends `watch`; when it is started again, it \
continues with the files that arrived in the meantime.")]
    Watch(Box<WatchArgs>),
    /// List the cluster's devices; pause, drain or remove one
    #[command(
        after_help = "Examples:\n  rc-node peers\n  rc-node peers -o wide\n  rc-node peers pause attic 2h\n  rc-node peers drain attic"
    )]
    Peers(PeersArgs),
    /// Control when this device accepts work
    #[command(
        after_help = "Examples:\n  rc-node policy show\n  rc-node policy set battery.min=30\n  rc-node policy pause 30m\n  rc-node policy resume"
    )]
    Policy(PolicyArgs),
    /// List and register task types
    #[command(after_help = "Examples:\n  rc-node task types\n  rc-node task types -o json")]
    Task(TaskArgs),
    /// List the cluster's tasks, newest first
    #[command(
        after_help = "Examples:\n  rc-node ps\n  rc-node ps --status failed --limit 10 -o wide\n  rc-node ps --device attic --priority high"
    )]
    Ps(PsArgs),
    /// Show a task and its attempts
    #[command(after_help = "Examples:\n  rc-node show last\n  rc-node show 01kakz -o json")]
    Show(IdArgs),
    /// Print a task's result
    #[command(
        after_help = "Examples:\n  rc-node result last\n  rc-node result 01kakz -o json\nExits with 6 if the task has not ended."
    )]
    Result(ResultArgs),
    /// Print a task's output; with -f, follow it until the task ends
    #[command(after_help = "\
Examples:
  rc-node logs last
  rc-node logs -f 01kakz      on any device, also if the task moves to another
  rc-node logs -f last -o jsonl
The task's standard output goes to standard output, everything else to standard error.
With -f, exits with 1 if the task did not complete.")]
    Logs(LogsArgs),
    /// Wait for tasks to end and print their results
    #[command(after_help = "Examples:\n  rc-node wait last --timeout 90s\n  rc-node wait 01kakz 01kam0 -o jsonl")]
    Wait(WaitArgs),
    /// Cancel tasks
    #[command(after_help = "Examples:\n  rc-node cancel last\n  rc-node cancel $(rc-node ps --status pending -o id)")]
    Cancel(CancelArgs),
    /// Retry failed, timed-out or cancelled tasks
    #[command(
        after_help = "Examples:\n  rc-node retry last\n  rc-node retry $(rc-node ps --status failed -o id)\nA retried task keeps its id."
    )]
    Retry(CancelArgs),
    /// Explain why a task runs where it does, or why it waits
    #[command(after_help = "\
Examples:
  rc-node explain last
  rc-node explain last -o json
The device with the highest score gets the task. The table shows the devices as this one last heard of them; the \
score of an attempt is from the time when its device was chosen. `rc-node help placement` says what the score consists \
of.")]
    Explain(IdArgs),
    /// Show where a task would run, without submitting it
    #[command(after_help = "\
Examples:
  rc-node plan command --payload '{\"argv\":[\"make\"]}' --min-memory-gb 4
  rc-node plan --file task.json -o json
Takes the options of `submit` and rejects the same requests. Exits with 7 if no device is suitable \
now, and with 1 if the task is certain to fail because a task that it depends on has failed. \
If several devices are equally good, `submit` may choose another one of them.")]
    Plan(Box<SubmitArgs>),
    /// Simulate adding or removing devices, or replay past tasks
    #[command(after_help = "\
Examples:
  rc-node sched simulate
  rc-node sched simulate --without pixel --add like=nas
  rc-node sched simulate --replay 6h --add cpu_cores=8,memory_gb=16")]
    Sched(SchedArgs),
    /// Show everything that happened to a task, with device and attempt
    #[command(after_help = "Examples:\n  rc-node history last\n  rc-node history last -o json")]
    History(IdArgs),
    /// Submit many tasks at once
    #[command(after_help = "\
Examples:
  rc-node batch submit tasks.jsonl --name thumbnails --wait
  rc-node batch submit numbers.txt --each-line -- factor {}
  rc-node batch submit --array 1-1000 --name factors -- factor {}
  rc-node batch show last
  rc-node batch retry-failed last --wait
A batch is accepted as a whole or not at all.
FILE is a JSON list of tasks, or has one on each line, e.g. {\"task_type\": \"echo\", \"payload\": 1}; - is standard input.")]
    Batch(BatchArgs),
    /// Run tasks that depend on each other and use each other's results
    #[command(after_help = "\
Examples:
  rc-node flow run count.toml --set dir=/etc --wait
  rc-node flow validate count.toml
  rc-node flow graph count.toml -o mermaid
  rc-node flow show last
A flow is also a batch: rc-node batch cancel ID, rc-node batch retry-failed ID.
A small flow, count.toml:
  [tasks.list]
  task_type = \"command\"
  payload = { argv = [\"ls\", \"{{dir}}\"] }
  [tasks.count]
  task_type = \"python_eval\"
  payload = { expression = \"len('''{{tasks.list.result.stdout}}'''.split())\" }")]
    Flow(FlowArgs),
    /// Store flows in the cluster by name, and run them from any device
    #[command(after_help = "\
Examples:
  rc-node template add count count.toml
  rc-node template run count --set dir=/etc --wait
  rc-node template ls
  rc-node template rm count
`rc-node flow --help` shows such a file.")]
    Template(TemplateArgs),
    /// Run something at certain times, whichever devices are online then
    #[command(after_help = "\
Examples:
  rc-node schedule add backup '0 2 * * *' --in backup.sh -- sh backup.sh
  rc-node schedule add check 'every 15m' --type http_request -p url=http://nas.local/
  rc-node schedule ls
  rc-node schedule history backup
`rc-node help schedules` says what happens when devices are off, or a run takes too long.")]
    Schedule(ScheduleArgs),
    /// Show cluster events, and events of the tasks that this device has a record of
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
    Events(EventsArgs),
    /// Summarise recent tasks
    #[command(after_help = "\
Examples:
  rc-node stats
  rc-node stats --period 1h --by type -o wide
DELAY is the time from submission to the start of the attempt whose result was recorded, RUN the \
duration of that attempt, RESPONSE the sum of both. USED is the share of the devices' task slots that was busy. \
P50/P90/P99: 50, 90 and 99 percent of the tasks took no longer.")]
    Stats(StatsArgs),
    /// Print this device's metrics in the Prometheus format (also served at `/metrics`)
    #[command(after_help = "Example:\n  rc-node metrics | grep rcnode_tasks")]
    Metrics,
    /// Store, fetch and list large files
    #[command(after_help = "\
Examples:
  rc-node blob put video.mkv          print its hash; `-` is standard input
  rc-node submit echo --blob HASH     keep it with a task, on the task's devices
  rc-node blob get HASH -f copy.mkv   from this device or any that has it
  rc-node blob ls
A blob (a stored file) is kept as long as the record of a task that uses it. If no task uses it, it \
is deleted after 24 hours (see `rc-node run --blobs-grace`).")]
    Blob(BlobArgs),
    /// Let an AI assistant use the cluster: a Model Context Protocol server on standard input and output
    #[cfg(feature = "mcp")]
    #[command(after_help = "\
Examples, as an assistant starts it:
  rc-node mcp
  rc-node mcp --read-only
  rc-node mcp --files ~/project
`rc-node help assistants` shows how to set up an assistant.")]
    Mcp(McpArgs),
    /// Run a node for the program that started this one, until standard input ends
    #[command(hide = true)]
    Embedded,
    /// Print a shell completion script
    #[command(after_help = "\
Example:
  mkdir -p ~/.local/share/bash-completion/completions
  rc-node completions bash > ~/.local/share/bash-completion/completions/rc-node")]
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Write a manual page for each command
    #[command(hide = true)]
    Manpages {
        /// The directory to write them to
        dir: PathBuf,
    },
}
