//! `notify`: adds, lists, tests and removes the targets of notifications.

use crate::args::OutputArgs;
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat, OutputStyle, StyledCell, TableFit, TableRow};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use clap::{Args, Subcommand};
use rc_node_base::units::parse_duration;
use rc_node_model::api::{NotifyTargetRequest, NotifyTargetView};
use rc_node_model::routes::{
    ADD_NOTIFY_TARGET, NOTIFY_TARGETS, NotifyTestQuery, REMOVE_NOTIFY_TARGET, TEST_NOTIFY_TARGETS,
};
use std::io::{BufRead, IsTerminal, Read};
use std::time::Duration;

/// More than the longest address.
const LINE_BYTES_MAX: u64 = 4_096;

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node notify add https://ntfy.sh/my-secret-topic
  rc-node notify add --name chat < webhook-url.txt
  rc-node notify test
  rc-node notify rm chat
A target is told when a job has failed for good, a run is late or missed, a device stays offline or a store is full, and \
again when that is over. `rc-node help notifications` says more.")]
pub(crate) struct NotifyArgs {
    #[command(subcommand)]
    verb: NotifyVerb,
}

#[derive(Subcommand, Debug)]
enum NotifyVerb {
    /// Add a target for the whole cluster, or replace the one of its name
    Add {
        /// The address of a webhook, an ntfy topic or a chat; it is kept secret [default: a line of standard input]
        url: Option<String>,
        /// Its name [default: from the address]
        #[arg(long)]
        name: Option<String>,
        /// json, text, ntfy, slack, mattermost, discord, telegram or gotify [default: from the address, or else json]
        #[arg(long)]
        format: Option<String>,
        /// Report a device that has been offline for this long; the shortest time of all targets counts [default: 30m, or
        /// 24h for a device with a battery]
        #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
        offline_after: Option<Duration>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// List the targets, and show those that fail
    Ls {
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Send a test message from this device
    Test {
        /// The target [default: all]
        name: Option<String>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Remove a target
    Rm {
        /// Its name
        name: String,
        #[command(flatten)]
        output: OutputArgs,
    },
}

pub(crate) async fn notify(paths: &NodePaths, args: NotifyArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    let mut progress = ProgressReporter::stderr();
    match args.verb {
        NotifyVerb::Add { url, name, format, offline_after, output } => {
            let url = url.filter(|url| url != "-").map_or_else(read_address, Ok)?;
            let offline_after_seconds = offline_after.map(|time| time.as_secs_f64());
            let request = NotifyTargetRequest { url, name, format, offline_after_seconds };
            let body = serde_json::to_vec(&request).expect("it has only strings and a number");
            let target = session.client.call(ADD_NOTIFY_TARGET.call().body(body)).await?;
            print_change(&target, "added", output.output)?;
            progress.notice(&format!("to try it: rc-node notify test {}", target.name));
        }
        NotifyVerb::Rm { name, output } => {
            print_change(&session.client.call(REMOVE_NOTIFY_TARGET.of(&name)).await?, "removed", output.output)?;
        }
        NotifyVerb::Ls { output } => {
            let targets = session.client.call(NOTIFY_TARGETS.call()).await?;
            if targets.is_empty() && matches!(output.output, OutputFormat::Table | OutputFormat::Wide) {
                progress.notice(&format!("{NO_TARGETS}; {ADD_ONE}"));
            } else {
                FormatPrinter::stdout(output.output).list(&targets)?;
            }
        }
        NotifyVerb::Test { name, output } => {
            let targets = session.client.call(TEST_NOTIFY_TARGETS.call().query(&NotifyTestQuery { name })).await?;
            if targets.is_empty() {
                return Err(CliError::new(ExitKind::NotFound, NO_TARGETS, "", ADD_ONE));
            }

            let mut out = FormatPrinter::stdout(output.output);
            let line = |target: &NotifyTargetView| match &target.error {
                Some(error) => format!("{}: failed: {error}\n", target.name),
                None => format!("{}: sent\n", target.name),
            };
            match output.output {
                OutputFormat::Table => out.prose(&targets.iter().map(line).collect::<String>(), 2)?,
                _ => out.list(&targets)?,
            }

            if targets.iter().any(|target| target.error.is_some()) {
                return Ok(ExitKind::Failed.code());
            }
        }
    }
    Ok(ExitKind::Ok.code())
}

const NO_TARGETS: &str = "the cluster has no target for notifications";
const ADD_ONE: &str = "add one with `rc-node notify add URL`";

/// Keeps the address out of the shell's history and of the list of processes.
fn read_address() -> Result<String, CliError> {
    let stdin = std::io::stdin();
    let mut line = String::new();
    if stdin.is_terminal() {
        ProgressReporter::stderr().notice("type or paste the address:");
    }
    let read = stdin.lock().take(LINE_BYTES_MAX).read_line(&mut line);
    read.map_err(|error| CliError::file("read", "standard input", &error))?;
    match line.trim() {
        "" => Err(CliError::usage("the address is missing", "give it as an argument, or on standard input")),
        url => Ok(url.to_owned()),
    }
}

fn print_change(target: &NotifyTargetView, done: &str, format: OutputFormat) -> Result<(), CliError> {
    let mut out = FormatPrinter::stdout(format);
    let NotifyTargetView { name, address, .. } = target;
    let devices = match target.stored_on {
        Some(count @ 2..) => format!("{count} devices"),
        _ => "this device only".to_owned(),
    };
    match format {
        OutputFormat::Json | OutputFormat::Jsonl => out.json(target),
        OutputFormat::Id => out.text(&format!("{name}\n")),
        _ => out.prose(&format!("{done} {name}: {} to {address}; stored on {devices}\n", target.format), 2),
    }
}

impl TableRow for NotifyTargetView {
    const HEAD: (&'static [&'static str], &'static [&'static str]) =
        (&["NAME", "FORMAT", "ADDRESS", "WAITING", "STATE"], &["LAST SENT", "ADDED ON"]);
    const FIT: TableFit = TableFit { spare: &["FORMAT", "WAITING"], clipped: &["ADDRESS"] };
    fn id(&self) -> String {
        self.name.clone()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        let state = self.error.as_ref().map_or_else(|| "ok".to_owned(), |error| format!("failing: {error}"));
        let cells = [&self.name, &self.format, &self.address, &self.waiting.to_string(), &state].map(StyledCell::new);
        cells
            .into_iter()
            .chain([StyledCell::some(self.last_sent_at.as_ref()), StyledCell::new(&self.added_by)])
            .collect()
    }
}
