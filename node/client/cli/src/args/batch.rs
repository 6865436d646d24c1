//! The flags of `batch`.

use super::verbs::{OutputArgs, duration, id};
use super::{BackupFlag, CommandFlags, TaskFlags};
use clap::{Args, Subcommand, ValueEnum};
use rc_node_model::routes::SubmitQuery;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node batch submit --csv params.csv -- sim --rate {rate}
  rc-node batch results last --wait -o csv > results.csv
  rc-node batch submit tasks.jsonl --name thumbnails --wait
  rc-node batch submit numbers.txt --each-line -- factor {}
  rc-node batch submit --array 1-1000 --name factors -- factor {}
  rc-node jobs
  rc-node batch retry-failed last --wait
A batch is accepted as a whole or not at all.
FILE is a JSON list of tasks, or has one on each line, e.g. {\"task_type\": \"echo\", \"payload\": 1}; - is standard input.")]
pub(crate) struct BatchArgs {
    #[command(subcommand)]
    pub(crate) verb: BatchVerb,
}

#[derive(Subcommand, Debug)]
pub(crate) enum BatchVerb {
    /// Submit many tasks at once and print the batch's id
    #[command(after_help = "\
Examples:
  rc-node batch submit --csv params.csv --here --wait -- python3 sim.py --rate {rate}
  rc-node batch submit tasks.json --wait
  rc-node batch submit - --name nightly < tasks.jsonl
  rc-node batch submit numbers.txt --each-line --timeout 20s -- factor {}
  seq 100 | rc-node batch submit --each-line -- factor {}
  rc-node batch submit --array 1-1000 -- factor {}
  ls photos/*.jpg | rc-node batch submit --each-line --in {} --out 'small-*' \\
      --wait -- convert {} -resize 800x small-{/}
With --csv, {NAME} is replaced with the cell of the column NAME, and {#} with the row's number. \
Otherwise {} is replaced with the line or the number; without {}, it becomes the last argument. Commands \
and options also know {.}, {/}, {//}, {/.} and {#}, as in `rc-node map`.
A value stays a value, also in the script of `sh -c`. Only a {} that is a whole command, as in `sh -c {}`, runs its line.")]
    Submit(Box<BatchSubmitArgs>),
    /// List the cluster's batches and flows, newest first
    #[command(after_help = "Example:\n  rc-node batch ls -o json")]
    #[command(visible_alias = "list")]
    Ls {
        /// Show at most N
        #[arg(long, default_value_t = 20, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=200))]
        limit: u32,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Show a batch's progress and its failed tasks
    #[command(
        after_help = "Examples:\n  rc-node batch show last\n  rc-node batch show 01kakz --tasks open --limit 20\n  rc-node batch show last --wait"
    )]
    Show {
        /// The batch: its id or the start of it, its name, its idempotency key, or `last`: the last one submitted here
        #[arg(value_name = "BATCH", value_parser = id)]
        id: String,
        /// The tasks to list
        #[arg(long, value_enum, ignore_case = true, default_value_t = TaskSelection::Failed, value_name = "WHICH")]
        tasks: TaskSelection,
        /// Show at most N
        #[arg(long, default_value_t = 100, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
        limit: u32,
        #[command(flatten)]
        wait: WaitFlag,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Print a row for each task, in order, with its parameters, its status and its output
    #[command(after_help = "\
Examples:
  rc-node batch results last
  rc-node batch results last --wait -o csv > results.csv
If an output is a JSON object, or ends with a line that is one, its fields become columns.")]
    Results {
        /// The batch: its id or the start of it, its name, its idempotency key, or `last`: the last one submitted here
        #[arg(value_name = "BATCH", value_parser = id)]
        id: String,
        #[command(flatten)]
        wait: WaitFlag,
        /// Output format; --json is short for -o json
        #[arg(short, long, value_enum, ignore_case = true, default_value_t = ResultsFormat::Table, value_name = "FORMAT")]
        #[arg(default_value_if("json", "true", "json"))]
        output: ResultsFormat,
        #[arg(id = "json", long = "json", hide = true, overrides_with = "output")]
        _json: bool,
    },
    /// Retry a batch's or flow's failed and timed-out tasks
    #[command(
        after_help = "Examples:\n  rc-node batch retry-failed last --wait\n  rc-node batch retry-failed last --cancelled"
    )]
    RetryFailed {
        /// The batch: its id or the start of it, its name, its idempotency key, or `last`: the last one submitted here
        #[arg(value_name = "BATCH", value_parser = id)]
        id: String,
        /// Also retry cancelled tasks
        #[arg(long)]
        cancelled: bool,
        #[command(flatten)]
        wait: WaitFlag,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Save the files that the commands of a batch produced
    #[command(after_help = "Examples:\n  rc-node batch files last\n  rc-node batch files 01kakz results/")]
    Files {
        /// The batch: its id or the start of it, its name, its idempotency key, or `last`: the last one submitted here
        #[arg(value_name = "BATCH", value_parser = id)]
        id: String,
        /// Where to save them; with {#} in it, each task gets a directory with its number [default: .]
        #[arg(value_name = "DIR")]
        dir: Option<PathBuf>,
        #[command(flatten)]
        backup: BackupFlag,
    },
    /// Cancel a batch's tasks that have not ended
    #[command(after_help = "Example:\n  rc-node batch cancel last")]
    Cancel {
        /// The batch: its id or the start of it, its name, its idempotency key, or `last`: the last one submitted here
        #[arg(value_name = "BATCH", value_parser = id)]
        id: String,
        #[command(flatten)]
        output: OutputArgs,
    },
}

/// The formats of `batch results`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ResultsFormat {
    /// A table, with the first lines of each output
    Table,
    /// A table with ids and whole outputs
    Wide,
    /// For spreadsheets, with commas; text that looks like a formula gets a ' before it
    Csv,
    /// The same with tabs
    Tsv,
    /// A JSON list of objects
    Json,
    /// One JSON object per line
    Jsonl,
}

/// Selects the tasks of a batch to list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum TaskSelection {
    /// Failed and timed-out tasks
    Failed,
    /// Cancelled tasks
    Cancelled,
    /// Tasks that have not ended
    Open,
    /// All tasks
    All,
    /// No tasks
    None,
}

impl TaskSelection {
    /// The value of the API's `tasks` parameter.
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
            Self::Open => "open",
            Self::All => "all",
            Self::None => "none",
        }
    }
}

#[derive(Args, Debug, Clone, Copy)]
pub(crate) struct WaitFlag {
    /// Wait until all tasks have ended; with =DURATION, at most that long
    #[arg(long, value_name = "DURATION", num_args = 0..=1, require_equals = true, value_parser = duration)]
    #[expect(clippy::option_option, reason = "the flag's value is optional")]
    pub(crate) wait: Option<Option<Duration>>,
}

/// Flags for submitting a batch or a flow.
#[derive(Args, Debug)]
pub(crate) struct SubmissionFlags {
    #[command(flatten)]
    pub(crate) wait: WaitFlag,
    /// Return once N devices have stored it on disk, or after 2 s; files are copied first [default: 2]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1_000))]
    pub(crate) ack: Option<u16>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

impl SubmissionFlags {
    /// The query that the flags ask for.
    pub(crate) fn query(&self) -> SubmitQuery {
        SubmitQuery { disks: self.ack.map(usize::from), wait: None }
    }
}

#[derive(Args, Debug)]
#[command(group = clap::ArgGroup::new("program").args(["argv", "script"]).multiple(true))]
pub(crate) struct BatchSubmitArgs {
    /// A JSON list of tasks, one JSON task after the other, or a request body of the HTTP API; with --each-line, any
    /// text; - is standard input
    #[arg(value_name = "FILE", conflicts_with = "array")]
    pub(crate) file: Option<String>,
    /// Run the command once for each row of this CSV or TSV table, with {COLUMN} replaced by the row's cell; - is
    /// standard input
    #[arg(long, visible_alias = "tsv", value_name = "TABLE", requires = "program", conflicts_with_all = ["file", "array", "each_line"])]
    pub(crate) csv: Option<String>,
    /// Pass numbers of the table such as 1.234,5 as 1234.5
    #[arg(long, requires = "csv")]
    pub(crate) decimal_comma: bool,
    /// Run the command once for each line of FILE [default FILE: standard input]
    #[arg(long, requires = "program")]
    pub(crate) each_line: bool,
    /// Run the command once for each number, e.g. 1-1000, or 0-90:10 in steps of 10
    #[arg(long, value_name = "FROM-TO[:STEP]", requires = "program", conflicts_with = "each_line")]
    pub(crate) array: Option<String>,
    /// Run at most N commands at once: each starts when the one N places before it has ended [default: all that fit]
    #[arg(short, long, value_name = "N", requires = "program", value_parser = clap::value_parser!(u16).range(1..=1_000))]
    pub(crate) jobs: Option<u16>,
    /// A description of the batch; by default its command, unless it has a name or an idempotency key
    #[arg(long, value_name = "TEXT")]
    pub(crate) description: Option<String>,
    #[command(flatten)]
    pub(crate) files: CommandFlags,
    #[command(flatten)]
    pub(crate) backup: BackupFlag,
    #[command(flatten)]
    pub(crate) task: TaskFlags,
    #[command(flatten)]
    pub(crate) submission: SubmissionFlags,
    /// The command and its arguments
    #[arg(value_name = "CMD", last = true)]
    pub(crate) argv: Vec<String>,
}
