//! The command line: parses arguments, talks to a node over its API and prints the answers. Every verb except `run` is
//! a client of a running node, or of one that it starts for itself. Decides nothing about tasks.

#![forbid(unsafe_code)]

mod advice;
mod args;
mod batch;
mod catalog;
mod command;
mod deliver;
mod describe;
mod dialog;
mod exec;
mod flow;
mod follow;
mod help;
mod interrupt;
mod last_run;
pub mod launcher;
mod manual;
mod map;
mod output;
mod output_writer;
mod prepare;
mod progress;
mod screen;
mod session;
mod software;
mod spelling;
mod submit;
mod typed_line;

pub use describe::submit_line::fuzz_submit_line;
pub use error::{CliError, ExitKind};
pub use launcher::EngineError;
pub use rc_node_map::blocks::fuzz_blocks;

use clap::error::ErrorKind;
use clap::{Arg, Command, CommandFactory, FromArgMatches, Parser};
use launcher::NodeLauncher;
use rc_node_client::{client, notices, stored, system};
use rc_node_manual::ManualText;
use rc_node_outcome::{error, width};
use std::io::Write;
use std::process::ExitCode;

/// Runs the command line with the process's arguments.
pub fn run_with(launcher: &'static dyn NodeLauncher, pages: &dyn ManualText) -> ExitCode {
    #[cfg(unix)]
    rc_node_sandbox::survive_refusals();
    #[cfg(windows)]
    if let Some(code) = rc_node_autostart::supervisor::run_if_asked() {
        return code;
    }
    let done = match manual::asked_for(std::env::args_os().skip(1)) {
        Some(request) => manual::print(&request, pages),
        None => parse(launcher, pages).and_then(|cli| command::dispatch(cli, launcher, pages)),
    };
    exit_code(done)
}

/// Runs the agent for a request with `DEVICE:/path`.
#[cfg(unix)]
pub fn run_agent(launcher: &'static dyn NodeLauncher) -> ExitCode {
    exit_code(command::run_agent(launcher))
}

fn exit_code(done: Result<u8, CliError>) -> ExitCode {
    match done {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            error.print();
            ExitCode::from(error.exit.code())
        }
    }
}

/// Reads the command line. Help that the user has asked for is printed, and comes back as an error without a text.
fn parse(launcher: &'static dyn NodeLauncher, pages: &dyn ManualText) -> Result<command::CliArgs, CliError> {
    let line = Vec::from_iter(std::env::args_os());
    let parsed = command::FrequentCliArgs::try_parse_from(&line).map(Into::into).or_else(|_| {
        grammar().try_get_matches_from(&line).and_then(|matches| command::CliArgs::from_arg_matches(&matches))
    });
    let error = match command::settle_first_word(&line, parsed, launcher)? {
        Ok(cli) => return Ok(cli),
        Err(error) => error,
    };

    let words = Vec::from_iter(line.iter().skip(1).map(|word| word.to_string_lossy().into_owned()));
    Err(match error.kind() {
        ErrorKind::InvalidUtf8 => advice::not_text(line.into_iter().skip(1)),
        ErrorKind::DisplayVersion => help_printed(&error.to_string()),
        ErrorKind::DisplayHelp => help_printed(&help::text(&words, pages)),
        _ => advice::of(&error, &words).unwrap_or_else(|| advice::without_suggestion(&error, &words)),
    })
}

/// Prints help or the version, which the user asked for. The result says that all is well, or that writing failed.
fn help_printed(help: &str) -> CliError {
    let written = std::io::stdout().write_all(help.as_bytes()).and_then(|()| std::io::stdout().flush());
    written
        .map_or_else(|error| CliError::output("standard output", &error), |()| CliError::new(ExitKind::Ok, "", "", ""))
}

/// `--out` of a command that nobody waits for.
fn kept_until(fetched_by: &str) -> impl Fn(Arg) -> Arg {
    let help = format!(
        "Keep the files that the command leaves and whose names match, e.g. '*.png' or results/, as long as \
         the task's record, for `{fetched_by}`; may be repeated"
    );
    move |arg| arg.help(help.clone())
}

/// `--out` of a command that works on local files.
const ONLY_THESE: &str = "Fetch only files whose paths match, e.g. '{.}.xml' or '**/small-*', hidden ones included [default: all but \
    hidden ones]; may be repeated";

/// Hides the flags of volumes from a verb that runs many commands at once. The verb refuses them.
fn without_volume(verb: Command) -> Command {
    ["volume", "failover", "portable", "snapshot"]
        .iter()
        .fold(verb, |verb, flag| verb.mut_arg(flag, |arg| arg.hide(true)))
}

/// The verbs and their flags. Some verbs share flags that mean something else there, or nothing.
fn grammar() -> Command {
    command::CliArgs::command()
        .mut_subcommand("submit", |submit| submit.mut_arg("outs", kept_until("rc-node result --out DIR")))
        .mut_subcommand("plan", |plan| {
            let plan = plan.mut_arg("outs", kept_until("rc-node result --out DIR"));
            ["wait", "ack", "dry_run"].iter().fold(plan, |plan, flag| plan.mut_arg(flag, |arg| arg.hide(true)))
        })
        .mut_subcommand("map", |map| {
            without_volume(map).mut_arg("name", |arg| arg.help("A name to recognise the job by, as in `rc-node attach NAME`")).mut_arg("idempotency_key", |arg| arg.hide(true)).mut_arg("outs", |arg| arg.help(ONLY_THESE)).mut_arg("cwd", |arg| arg.hide(true))
        })
        .mut_subcommand("watch", |watch| {
            without_volume(watch).mut_arg("idempotency_key", |arg| arg.hide(true)).mut_arg("outs", |arg| arg.help(ONLY_THESE)).mut_arg("cwd", |arg| arg.hide(true))
        })
        .mut_subcommand("schedule", |schedule| {
            schedule.mut_subcommand("add", |add| {
                add.mut_arg("idempotency_key", |arg| arg.hide(true))
                    .mut_arg("outs", kept_until("rc-node result --out DIR"))
                    .mut_arg("dry_run", |arg| arg.help("Only print the next five runs, and on standard error the command with its files"))
.mut_arg("ins", |arg| {
                        arg.help("Copy this file, as it is now, into the command's directory before each run, optionally as NAME; may be repeated")
                    })
            })
        })
        .mut_subcommand("batch", |batch| {
            batch.mut_subcommand("submit", |submit| {
                submit
                    .mut_arg("outs", kept_until("rc-node batch files"))
                    .mut_arg("name", |arg| arg.help("A name to recognise the batch by"))
                    .mut_arg("idempotency_key", |arg| {
                        arg.help("A key of your choice: submitting with it again returns the existing batch")
                    })
            })
        })
}
