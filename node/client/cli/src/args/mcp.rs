//! The flags of `mcp`.

use clap::Args;
use std::path::PathBuf;

#[derive(Args, Debug)]
#[command(after_help = "\
Examples, as an assistant starts it:
  rc-node mcp
  rc-node mcp --read-only
  rc-node mcp --files ~/project
  rc-node mcp --files ~/project --here
`rc-node help assistants` shows how to set up an assistant.")]
pub(crate) struct McpArgs {
    /// Offer only tools that change nothing: listing devices and tasks, reading results and output
    #[arg(long)]
    pub(crate) read_only: bool,
    /// Let the assistant send files below this directory to tasks, and save new files there; may be repeated
    #[arg(long, value_name = "DIR", conflicts_with = "read_only")]
    pub(crate) files: Vec<PathBuf>,
    /// Let commands with `here` change and remove files in the first directory of --files [default for that: the current one]
    #[arg(long, conflicts_with = "read_only")]
    pub(crate) here: bool,
    /// Let the assistant's commands use this secret, and so read it; may be repeated
    #[arg(long = "secret", value_name = "NAME", conflicts_with = "read_only")]
    pub(crate) secrets: Vec<String>,
}
