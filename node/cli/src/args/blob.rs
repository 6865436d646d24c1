//! The flags of `blob`.

use super::verbs::OutputArgs;
use clap::{Args, Subcommand};
use std::path::PathBuf;

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node blob put video.mkv          print its hash; `-` is standard input
  rc-node submit echo --blob HASH     keep it with a task, on the task's devices
  rc-node blob get HASH -f copy.mkv   from this device or any that has it
  rc-node blob ls
A blob (a stored file) is kept as long as the record of a task that uses it. If no task uses it, it \
is deleted after 24 hours (see `rc-node run --blobs-grace`).")]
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
    /// List the blobs on this device
    #[command(visible_alias = "list")]
    Ls {
        #[command(flatten)]
        output: OutputArgs,
    },
}
