//! The flags of `flow` and `template`.

use super::batch::{SubmissionFlags, WaitFlag};
use super::verbs::{OutputArgs, id};
use clap::{Args, Subcommand, ValueEnum};
use rc_node_model::flow::graph::DiagramFormat;
use rc_node_model::task::trace::TraceContext;

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node flow run count.toml --set dir=/etc --wait
  rc-node flow validate count.toml
  rc-node flow graph count.toml -o mermaid
  rc-node jobs
A flow is also a batch: rc-node cancel ID, rc-node retry ID.
A small flow, count.toml:
  [tasks.list]
  task_type = \"command\"
  payload = { argv = [\"ls\", \"{{dir}}\"] }
  [tasks.count]
  task_type = \"python_eval\"
  payload = { expression = \"len('''{{tasks.list.result.stdout}}'''.split())\" }")]
pub(crate) struct FlowArgs {
    #[command(subcommand)]
    pub(crate) verb: FlowVerb,
}

#[derive(Subcommand, Debug)]
pub(crate) enum FlowVerb {
    /// Submit a flow and print its id
    #[command(
        after_help = "Examples:\n  rc-node flow run count.toml --set dir=/etc --wait\n  rc-node flow run - --set n=3 < flow.yaml"
    )]
    Run {
        /// The flow in TOML, YAML or JSON; - is standard input
        #[arg(value_name = "FILE")]
        file: String,
        #[command(flatten)]
        set: SetFlags,
        #[command(flatten)]
        run: RunFlags,
        /// Start each command in a copy of the current directory; with --wait, what they change there is changed here
        #[arg(long)]
        here: bool,
        /// Send a directory that the flow names without asking, even if it is huge or your home directory
        #[arg(long)]
        yes: bool,
        /// Only show the tasks, the files that would go along, and those that are left out
        #[arg(long)]
        dry_run: bool,
    },
    /// Check a flow without submitting it; needs no node
    #[command(after_help = "Example:\n  rc-node flow validate count.toml --set dir=/etc")]
    Validate {
        /// The flow in TOML, YAML or JSON; - is standard input
        #[arg(value_name = "FILE")]
        file: String,
        #[command(flatten)]
        set: SetFlags,
    },
    /// Draw a flow; needs no node
    #[command(
        after_help = "Examples:\n  rc-node flow graph count.toml\n  rc-node flow graph count.toml -o dot | dot -Tsvg > flow.svg"
    )]
    Graph {
        /// The flow in TOML, YAML or JSON; - is standard input
        #[arg(value_name = "FILE")]
        file: String,
        #[command(flatten)]
        set: SetFlags,
        /// Output format; a star or a solid line marks a dependency whose result is used
        #[arg(short, long, value_enum, ignore_case = true, default_value_t = GraphFormat::Text, value_name = "FORMAT")]
        output: GraphFormat,
    },
    /// Show the state of each task of a flow
    #[command(after_help = "Examples:\n  rc-node flow show last\n  rc-node flow show last --wait")]
    Show {
        /// The flow: its id or the start of it, its name, its idempotency key, or `last`: the last one submitted here
        #[arg(value_name = "FLOW", value_parser = id)]
        id: String,
        #[command(flatten)]
        wait: WaitFlag,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// List the cluster's flows, newest first
    #[command(after_help = "Example:\n  rc-node flow ls")]
    #[command(visible_alias = "list")]
    Ls {
        /// Show at most N
        #[arg(long, default_value_t = 20, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=200))]
        limit: u32,
        #[command(flatten)]
        output: OutputArgs,
    },
}

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node template add count count.toml
  rc-node template run count --set dir=/etc --wait
  rc-node template add compress --command 'gzip {}'
  rc-node template run compress *.log --wait
  rc-node template ls
  rc-node template rm count
`rc-node flow --help` shows such a file.")]
pub(crate) struct TemplateArgs {
    #[command(subcommand)]
    pub(crate) verb: TemplateVerb,
}

#[derive(Subcommand, Debug)]
pub(crate) enum TemplateVerb {
    /// Store a flow or a command in the cluster under a name, replacing one of the same name
    #[command(after_help = "\
Examples:
  rc-node template add count count.toml
  rc-node template add shrink --with imagemagick --set size=1200 --command 'magick {} -resize {{size}} small/{/}'
The web page shows each template as a form.")]
    Add {
        /// The template's name
        name: String,
        /// The flow in TOML, YAML or JSON; - is standard input
        #[arg(value_name = "FILE", required_unless_present = "command")]
        file: Option<String>,
        #[command(flatten)]
        line: TemplateLine,
        #[command(flatten)]
        software: FlowSoftware,
    },
    /// Submit a stored flow and print its id
    #[command(after_help = "\
Examples:
  rc-node template run count --set dir=/etc --wait
  rc-node template run shrink photos/*.jpg --wait")]
    Run {
        /// The template's name
        name: String,
        /// The files for a template that takes files
        #[arg(value_name = "FILE", conflicts_with_all = ["submitter", "with"])]
        files: Vec<std::path::PathBuf>,
        #[command(flatten)]
        set: SetFlags,
        #[command(flatten)]
        run: RunFlags,
    },
    /// Print a template as JSON, which the `flow` commands read
    #[command(
        after_help = "Examples:\n  rc-node template show count\n  rc-node template show count | rc-node flow graph -"
    )]
    Show {
        /// The template's name
        name: String,
    },
    /// List the stored templates
    #[command(after_help = "Example:\n  rc-node template ls")]
    #[command(visible_alias = "list")]
    Ls {
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Delete a template; submitted flows keep running
    #[command(after_help = "Example:\n  rc-node template rm count")]
    Rm {
        /// The template's name
        name: String,
    },
}

/// The flags that describe a template without a flow's file.
#[derive(Args, Debug)]
pub(crate) struct TemplateLine {
    /// A shell line that takes files, in place of a flow; with {} it runs for each file, as in `map`
    #[arg(long, value_name = "LINE", conflicts_with = "file", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) command: Option<String>,
    /// The default value for {{KEY}} in that line; may be repeated
    #[arg(long, value_name = "KEY=VALUE", conflicts_with = "file")]
    pub(crate) set: Vec<String>,
    /// The text above that line's form on the web page
    #[arg(long, value_name = "TEXT", conflicts_with = "file")]
    pub(crate) description: Option<String>,
}

#[derive(Args, Debug)]
pub(crate) struct SetFlags {
    /// Set a variable; the value is JSON if it can be read as such, else text, and always text for a template that takes files; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
}

/// Flags for running a flow.
#[derive(Args, Debug)]
pub(crate) struct RunFlags {
    /// Who the tasks are for, unless a task names its own submitter; submitters take turns [default: the device]
    #[arg(long, value_name = "NAME")]
    pub(crate) submitter: Option<String>,
    /// A key of your choice: submitting with it again returns the existing flow
    #[arg(long, value_name = "KEY")]
    pub(crate) idempotency_key: Option<String>,
    /// Make the flow part of this trace, given as W3C trace context [env: RC_TRACEPARENT]
    #[arg(long, value_name = "00-TRACE-SPAN-FLAGS")]
    pub(crate) traceparent: Option<TraceContext>,
    #[command(flatten)]
    pub(crate) submission: SubmissionFlags,
    #[command(flatten)]
    pub(crate) software: FlowSoftware,
}

/// The flag for the software of a flow's commands.
#[derive(Args, Debug)]
pub(crate) struct FlowSoftware {
    /// Give this software to each command that has no `with` of its own, as `exec --with` does; may be repeated
    #[arg(long, value_name = "local|PACKAGE|@FILE")]
    pub(crate) with: Vec<String>,
}

/// Output formats of `flow graph`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum GraphFormat {
    /// Text for people
    Text,
    /// Graphviz
    Dot,
    /// Mermaid
    Mermaid,
}

impl From<GraphFormat> for DiagramFormat {
    fn from(format: GraphFormat) -> Self {
        match format {
            GraphFormat::Text => Self::Text,
            GraphFormat::Dot => Self::Dot,
            GraphFormat::Mermaid => Self::Mermaid,
        }
    }
}
