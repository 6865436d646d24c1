//! The arguments of the verbs that are about tasks.

use super::{BackupFlag, CommandFlags, TaskFlags};
use crate::output::OutputFormat;
use clap::{Args, Subcommand};
use rc_node_base::units;
use std::path::PathBuf;
use std::time::Duration;

pub(crate) fn duration(text: &str) -> Result<Duration, units::UnitError> {
    units::parse_duration(text)
}

/// Rejects an empty id, e.g. from an unset variable: it would match every task.
pub(super) fn id(text: &str) -> Result<String, &'static str> {
    if text.is_empty() { Err("the id is empty") } else { Ok(text.to_owned()) }
}

/// The flags of `exec` that cannot work with a command that is connected to this process.
const NOT_WITH_PIPES: [&str; 8] =
    ["terminal", "detach", "all", "stdin", "idempotency_key", "speculative", "secrets", "checkpoint"];
/// The same for a command with a terminal.
const NOT_WITH_TERMINAL: [&str; 5] = ["detach", "all", "stdin", "idempotency_key", "speculative"];

#[derive(Args, Debug, Clone, Default)]
pub(crate) struct OutputArgs {
    /// Output format; --json is short for -o json
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = OutputFormat::Table, value_name = "FORMAT")]
    #[arg(default_value_if("json", "true", "json"))]
    pub(crate) output: OutputFormat,
    #[arg(id = "json", long = "json", hide = true, overrides_with = "output")]
    _json: bool,
}

#[derive(Args, Debug)]
#[command(after_help = "Examples:\n  rc-node task types\n  rc-node task types -o json")]
pub(crate) struct TaskArgs {
    #[command(subcommand)]
    pub(crate) verb: TaskVerb,
}

#[derive(Subcommand, Debug)]
pub(crate) enum TaskVerb {
    /// List the task types, the devices that offer them, and why the others do not
    Types {
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Register a WebAssembly module as a task type, replacing one of the same name
    #[command(
        after_help = "Examples:\n  rc-node task register fib fib.wasm --function fibonacci --params n\n  rc-node submit fib -p n=50 --wait"
    )]
    Register {
        /// The name of the task type
        name: String,
        /// The WebAssembly module
        file: PathBuf,
        /// The function to call; without it, the module runs as a program with the payload as its standard input
        #[arg(long, value_name = "NAME")]
        function: Option<String>,
        /// The payload fields to pass to the function, in order, separated by commas; without it, the payload lists
        /// them as `args`
        #[arg(long, value_name = "FIELD", value_delimiter = ',', requires = "function")]
        params: Vec<String>,
    },
    /// Remove a registered task type; submitted tasks still run
    #[command(after_help = "Example:\n  rc-node task unregister fib")]
    Unregister {
        /// The name of the task type
        name: String,
    },
}

#[derive(Args, Debug)]
#[command(
    after_help = "Examples:\n  rc-node ps\n  rc-node ps --status failed --limit 10 -o wide\n  rc-node ps --device attic --priority high"
)]
pub(crate) struct PsArgs {
    /// Show only tasks with this status: pending, queued, assigned, running, retrying, cancelling, completed, failed,
    /// timeout or cancelled
    #[arg(long, value_name = "STATUS")]
    pub(crate) status: Option<String>,
    /// Show only tasks of this type
    #[arg(long = "type", value_name = "TYPE")]
    pub(crate) task_type: Option<String>,
    /// Show only tasks that this device runs, or ran last: its name or id
    #[arg(long, value_name = "DEVICE")]
    pub(crate) device: Option<String>,
    /// Show only tasks of this priority
    #[arg(long, value_name = "PRIORITY")]
    pub(crate) priority: Option<String>,
    /// Show only tasks of this trace: its id, or the value of RC_TRACEPARENT
    #[arg(long, value_name = "TRACE")]
    pub(crate) trace: Option<String>,
    /// Show at most N, up to 1000
    #[arg(long, default_value_t = 100, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub(crate) limit: u32,
    /// Changes nothing: unlike `docker ps`, the list always has the ended tasks, too
    #[arg(id = "all", short = 'a', short_alias = 'A', long = "all", hide = true)]
    _all: bool,
    /// Refresh the list when something changes, until Ctrl-C
    #[arg(short, long)]
    pub(crate) watch: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Args, Debug)]
pub(crate) struct IdArgs {
    /// The task, map, batch or flow: its id or the start of it, its name, its idempotency key, or `last`: the last task submitted here
    #[arg(value_name = "ID", value_parser = id)]
    pub(crate) id: String,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Args, Debug)]
#[command(
    after_help = "Examples:\n  rc-node result last\n  rc-node result 01kakz -o json\nExits with 6 if the task has not ended."
)]
pub(crate) struct ResultArgs {
    /// Write the files that the command left (see `submit --out`) to this directory
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Write the newest checkpoint of a task that is open or has failed to this new directory, and print no result
    #[arg(long, value_name = "DIR", conflicts_with = "out")]
    pub(crate) checkpoint: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) task: IdArgs,
    #[command(flatten)]
    pub(crate) backup: BackupFlag,
}

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node logs last
  rc-node logs -f 01kakz      on any device, also if the task moves to another
  rc-node logs -f last -o jsonl
The task's standard output goes to standard output, everything else to standard error.
If a task ran more than once, logs prints the attempt that counts. With -f or JSON, it prints all attempts.
With -f, exits with 1 if the task did not complete, and with 9 if only a part of a job did.")]
#[command(mut_arg("id", |arg| arg.required(false).required_unless_present("node").default_value_if("node", "true", "last")))]
pub(crate) struct LogsArgs {
    /// Print the log of this device's node instead
    #[arg(long, conflicts_with = "id")]
    pub(crate) node: bool,
    /// Follow the output until the task ends
    #[arg(short, long)]
    pub(crate) follow: bool,
    #[command(flatten)]
    pub(crate) task: IdArgs,
}

#[derive(Args, Debug)]
#[command(after_help = "Examples:\n  rc-node wait last --timeout 90s\n  rc-node wait 01kakz 01kam0 -o jsonl")]
pub(crate) struct WaitArgs {
    /// The tasks, maps, batches or flows: ids or their starts, names, idempotency keys, or `last`: the last task submitted here
    #[arg(value_name = "ID", required = true, value_parser = id)]
    pub(crate) ids: Vec<String>,
    /// Stop waiting after this long, e.g. 90s [default: never]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) timeout: Option<Duration>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Args, Debug)]
pub(crate) struct CancelArgs {
    /// The tasks, maps, batches or flows: ids or their starts, names, idempotency keys, or `last`: the last task submitted here
    #[arg(value_name = "ID", required = true, value_parser = id)]
    pub(crate) ids: Vec<String>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Args, Debug, Default, Clone)]
pub(crate) struct SubmitArgs {
    /// A program, a quoted line for the shell, or a task type such as echo, sleep or python_eval; `rc-node task types`
    /// lists the types
    #[arg(value_name = "PROGRAM|TYPE")]
    pub(crate) task_type: Option<String>,
    /// The program's arguments, or the task's input: the main field of a built-in type, KEY=VALUE, or a JSON object
    #[arg(value_name = "WORDS")]
    pub(crate) words: Vec<String>,
    /// A program and its arguments, as for `exec`
    #[arg(value_name = "CMD", last = true)]
    pub(crate) argv: Vec<String>,
    /// The task's input: JSON, @FILE, or - for standard input
    #[arg(long, value_name = "JSON|@FILE|-", allow_hyphen_values = true)]
    pub(crate) payload: Option<String>,
    /// Set a field of the payload; the value is JSON if it can be read as such, else text; may be repeated
    #[arg(short, long = "param", value_name = "KEY=VALUE")]
    pub(crate) param: Vec<String>,
    /// Read a WebAssembly module from this file into the payload's field `module`
    #[arg(long, value_name = "FILE")]
    pub(crate) module: Option<PathBuf>,
    /// A blob that the task uses, by its hash (see `rc-node blob put`); may be repeated
    #[arg(long = "blob", value_name = "HASH")]
    pub(crate) blobs: Vec<String>,
    /// Run the task after this one has completed: an id or the start of it, a name, an idempotency key, or `last`; may be repeated
    #[arg(long, value_name = "ID", value_parser = id)]
    pub(crate) after: Vec<String>,
    /// Read a task, or a list of tasks, from this JSON file; flags override its fields
    #[arg(long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) task: TaskFlags,
    #[command(flatten)]
    pub(crate) files: CommandFlags,
    /// Wait for the task to end and print its result; with =DURATION, at most that long
    #[arg(long, value_name = "DURATION", num_args = 0..=1, require_equals = true, value_parser = duration)]
    pub(crate) wait: Option<Option<Duration>>,
    /// Return once N devices have stored the task on disk, or after 2 s; files are copied first [default: 2]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1_000))]
    pub(crate) ack: Option<u16>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) exec: ExecOnlyFlags,
    /// The program in `argv` was typed without `--`.
    #[arg(skip)]
    pub(crate) has_no_dashes: bool,
}

impl SubmitArgs {
    /// Whether the line names a program instead of a task type. A script or an image may bring the program.
    pub(crate) const fn is_program(&self) -> bool {
        let has_program = !self.argv.is_empty() || self.files.script.is_some() || !self.files.with.is_empty();
        has_program && self.task_type.is_none() && self.file.is_none()
    }
}

/// The flags of `submit` that need a single task which is stored for later.
const ONLY_WHEN_QUEUED: [&str; 5] = ["after", "blobs", "ack", "output", "json"];

/// The flags of [`ExecArgs`] that `submit` takes only with a program. The help of `exec` describes them.
#[derive(Args, Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct ExecOnlyFlags {
    #[arg(short, long, hide = true, conflicts_with = "wait")]
    pub(crate) detach: bool,
    #[arg(long, hide = true, conflicts_with_all = ONLY_WHEN_QUEUED)]
    pub(crate) all: bool,
    #[arg(long, hide = true, value_parser = duration, requires = "all", conflicts_with = "rolling")]
    pub(crate) later: Option<Duration>,
    #[arg(long, hide = true, value_parser = clap::value_parser!(u16).range(1..=1_000), requires = "all")]
    pub(crate) rolling: Option<u16>,
    #[arg(short = 'i', hide = true, conflicts_with = "stdin")]
    pub(crate) input: bool,
    #[arg(short = 't', long = "tty", hide = true, conflicts_with_all = NOT_WITH_TERMINAL, conflicts_with_all = ONLY_WHEN_QUEUED)]
    pub(crate) terminal: bool,
    #[arg(short = 'T', long, hide = true, conflicts_with_all = NOT_WITH_PIPES, conflicts_with_all = ONLY_WHEN_QUEUED)]
    pub(crate) pipes: bool,
    #[arg(long, hide = true)]
    pub(crate) no_backup: bool,
}

#[derive(Args, Debug, Default, Clone)]
#[command(after_help = "\
Examples:
  rc-node exec -- uname -a
  rc-node exec --here -- make test
  rc-node exec --arch aarch64 --timeout 90s -- sh -c 'nproc; uptime'
  rc-node exec --with ffmpeg --in a.mkv --out '*.png' -- ffmpeg -i a.mkv -frames 1 still.png
  rc-node exec --script thumb.py -- --size 200
  sort names.txt | rc-node exec -i -- uniq -c
  rc-node exec -t --only-devices attic --here --with python -- bash
  rsync -a -e 'rc-node exec --ssh --allowed-path /srv' nas:/srv/photos .
  rc-node exec --all --tag nas -- df -h /usr
  rc-node attach $(rc-node exec --detach -- make)
A command sees the host name rc-node on every device; `rc-node show last` names the device that ran it. \
On a terminal, Ctrl-C asks whether to cancel the command or to leave it running; otherwise it cancels the command. \
Exits with the command's own exit code, 124 if it timed out, 125 if rc-node failed, 128+n for signal n. \
With --all, exits with 0 if the command failed on no device, 1 if it failed on all, 9 if it failed on some.")]
pub(crate) struct ExecArgs {
    #[command(flatten)]
    pub(crate) task: TaskFlags,
    /// Print the task's id and leave the command running; `rc-node attach ID` shows it
    #[arg(short, long)]
    pub(crate) detach: bool,
    /// Run the command once on each suitable device, not only on the best one
    #[arg(long, help_heading = "Every device")]
    pub(crate) all: bool,
    /// Let devices that are away run it when they return within this time, e.g. 7d
    #[arg(long, value_name = "DURATION", value_parser = duration, requires = "all", conflicts_with = "rolling", help_heading = "Every device")]
    pub(crate) later: Option<Duration>,
    /// Run it on N devices at a time; after a failure, the others do not begin
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1_000), requires = "all", help_heading = "Every device")]
    pub(crate) rolling: Option<u16>,
    /// Read all of standard input and pass it to the command; the same as --stdin -
    #[arg(short = 'i', conflicts_with = "stdin")]
    pub(crate) input: bool,
    /// Give the command a terminal and connect it to this one; Enter and ~. close it if the connection hangs
    #[arg(short = 't', long = "tty", conflicts_with_all = NOT_WITH_TERMINAL)]
    pub(crate) terminal: bool,
    /// Pass on standard input and output as they come, for a command that converses through pipes; it never starts a second time
    #[arg(short = 'T', long, conflicts_with_all = NOT_WITH_PIPES)]
    pub(crate) pipes: bool,
    /// Act as ssh does for rsync -e and git: like -T, but the first word of CMD is the device, and a shell runs the others
    #[arg(long, conflicts_with_all = NOT_WITH_PIPES, conflicts_with_all = ["script", "only_devices"])]
    pub(crate) ssh: bool,
    #[arg(skip)]
    pub(crate) terminal_key: Option<String>,
    /// The task of the replica, for `serve exec`.
    #[arg(skip)]
    pub(crate) beside: Option<String>,
    /// The command comes from `submit`, so it outlasts this process and its files are replicated.
    #[arg(skip)]
    pub(crate) is_queued: bool,
    /// The time limit of `submit --wait`.
    #[arg(skip)]
    pub(crate) wait_limit: Option<Duration>,
    #[command(flatten)]
    pub(crate) files: CommandFlags,
    #[command(flatten)]
    pub(crate) backup: BackupFlag,
    /// The command and its arguments; options of rc-node stand before it
    #[arg(value_name = "CMD", required_unless_present_any = ["script", "with"], trailing_var_arg = true)]
    pub(crate) argv: Vec<String>,
}

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node attach last
  rc-node attach 01kakz              on any device
On a terminal, Ctrl-C asks whether to cancel the command; otherwise it leaves it running.")]
pub(crate) struct AttachArgs {
    /// The task, map, batch or flow: its id or the start of it, its name, its idempotency key, or `last`: the last one submitted here
    #[arg(value_name = "ID", value_parser = id)]
    pub(crate) id: String,
}

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node sched simulate
  rc-node sched simulate --without pixel --add like=nas
  rc-node sched simulate --replay 6h --add cpu_cores=8,memory_gb=16")]
pub(crate) struct SchedArgs {
    #[command(subcommand)]
    pub(crate) verb: SchedVerb,
}

#[derive(Subcommand, Debug)]
pub(crate) enum SchedVerb {
    /// Simulate how the cluster's open tasks will run, with the scheduler's own rules
    ///
    /// Running times are taken from past tasks of the same kind; where there are none, the task's timeout is used, but
    /// at most five minutes, and the output says so. The simulation assumes that attempts succeed and that the devices'
    /// sensor readings do not change; working hours and pauses with a known end are respected.
    #[command(after_help = "Exits with 7 if there is a task that no device could run.")]
    Simulate(SimulateArgs),
}

#[derive(Args, Debug)]
pub(crate) struct SimulateArgs {
    /// Leave out this device; may be repeated
    #[arg(long, value_name = "DEVICE", value_delimiter = ',')]
    pub(crate) without: Vec<String>,
    /// Add a device: like=DEVICE, or cpu_cores=8,memory_gb=16,…, or JSON; may be repeated. Other fields: storage_gb,
    /// platform, arch, role, gpu, internet, bandwidth_mbps, max_concurrent_tasks, name, and the lists tags=ssd+fast,
    /// sensors, task_types, permissions
    #[arg(long, value_name = "SPEC")]
    pub(crate) add: Vec<String>,
    /// Instead of the open tasks, replay those that were submitted within this time and have ended, e.g. 6h
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) replay: Option<Duration>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}
