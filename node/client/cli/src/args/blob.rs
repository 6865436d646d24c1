//! The flags of `blob` and `rm`.

use super::verbs::{OutputArgs, id};
use clap::{Args, Subcommand};
use std::path::PathBuf;

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node blob put video.mkv          print its hash; `-` is standard input
  rc-node submit echo --blob HASH     keep it with a task, on the task's devices
  rc-node blob get HASH -f copy.mkv   from this device or any that has it
  rc-node blob ls --all               which device has what, and why
  rc-node blob prune                  free space on all devices
A blob is a stored file. A device keeps the inputs of open tasks, and results until `rc-node rm` removes them or \
their task is purged. It drops other blobs when it needs room. `rc-node help storage` says more.")]
pub(crate) struct BlobArgs {
    #[command(subcommand)]
    pub(crate) verb: BlobVerb,
}

#[derive(Subcommand, Debug)]
pub(crate) enum BlobVerb {
    /// Store a file or a directory and print its hash
    Put {
        /// The file, the directory without what .gitignore and .rcignore name, or - for standard input
        #[arg(value_name = "PATH|-")]
        file: PathBuf,
        /// Store a directory without asking, even if it is huge or your home directory
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Write a blob to standard output or a file, fetching it from another device if needed
    Get {
        /// The blob's hash
        #[arg(value_name = "HASH")]
        hash: String,
        /// The file to write; it appears once it is complete. DIR/ unpacks a stored directory there
        #[arg(short = 'f', long, value_name = "FILE")]
        file: Option<PathBuf>,
    },
    /// List the blobs on this device or on all, and why they are there
    #[command(visible_alias = "list")]
    Ls {
        /// List the files and directories of all devices, largest first, with their tasks
        #[arg(short, long)]
        all: bool,
        /// With --all: show at most N of each device [default: 50]
        #[arg(long, value_name = "N", requires = "all")]
        limit: Option<usize>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Delete cached data and the inputs of ended tasks on all online devices; results stay
    Prune {
        /// Only show how much would be freed
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
}

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node blob ls --all               find the tasks whose files take the most room
  rc-node rm last
  rc-node rm $(rc-node ps --status completed -o id)
Deletes inputs, result files, and long results and output; this cannot be undone. The tasks stay listed. Files that \
other tasks use stay, and devices that are offline delete theirs when they return.")]
pub(crate) struct RmArgs {
    /// Tasks, batches or flows: ids or their starts, names, idempotency keys, or `last`: the last task or batch
    /// submitted here
    #[arg(value_name = "TASK|BATCH", required = true, value_parser = id)]
    pub(crate) ids: Vec<String>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}
