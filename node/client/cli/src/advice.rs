//! Suggestions for a wrong command line: commands of similar tools, verbs that look alike, typing errors after `help`.

use super::error::{CliError, ExitKind};
use super::{grammar, manual};
use crate::describe::meant_line::{as_command, as_submitted_command};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use rc_node_base::parse_error::reworded;
use rc_node_base::suggest::nearest;
use rc_node_model::task_types::built_in;
use rc_scheduler::shell_word;
use std::error::Error as _;
use std::ffi::OsString;
use std::num::ParseIntError;
use std::path::Path;

/// Commands as other tools name them, and where they are found here. A command of two words belongs to a group.
const ELSEWHERE: &[(&str, &str)] = &[
    ("list", "`rc-node ps` lists tasks, `rc-node peers` lists devices"),
    ("ls", "`rc-node ps` lists tasks, `rc-node peers` lists devices"),
    ("tasks", "`rc-node ps` lists tasks"),
    ("queue", "`rc-node ps` lists tasks"),
    ("top", "`rc-node ps --watch` and `rc-node peers --watch` show changes"),
    ("nodes", "`rc-node peers` lists devices"),
    ("devices", "`rc-node peers` lists devices"),
    ("members", "`rc-node peers` lists devices"),
    ("cluster", "`rc-node peers` lists devices, `rc-node status` shows this one"),
    ("up", "`rc-node start` starts a node on this device"),
    ("daemon", "`rc-node start` starts a node on this device"),
    ("kill", "`rc-node cancel ID` cancels a task"),
    ("delete", "`rc-node cancel ID` cancels a task, `rc-node rm ID` removes the files of an ended one"),
    ("info", "`rc-node show ID` shows a task, `rc-node status` this node"),
    ("describe", "`rc-node show ID` shows a task"),
    ("get", "`rc-node show ID` shows a task, `rc-node result ID` its result"),
    ("log", "`rc-node logs ID` prints a task's output, and `rc-node logs --node` the node's log"),
    ("tail", "`rc-node logs -f ID` follows a task's output"),
    ("output", "`rc-node result ID` or `rc-node logs ID`"),
    ("rerun", "`rc-node retry ID` retries a task"),
    ("pause", "`rc-node policy pause` pauses this device, `rc-node peers pause DEVICE` another one"),
    ("resume", "`rc-node policy resume` resumes this device, `rc-node peers resume DEVICE` another one"),
    ("drain", "`rc-node peers drain DEVICE`"),
    ("cron", "`rc-node schedule` runs tasks at certain times"),
    ("version", "`rc-node --version`"),
    ("update", "`rc-node help upgrading` says how to update a device"),
    ("upgrade", "`rc-node help upgrading` says how to update a device"),
    ("install", "a command names its software: `rc-node exec --with PACKAGE -- CMD`"),
    ("software install", "a command names its software: `rc-node exec --all --with PACKAGE -- true`"),
    ("software list", "`rc-node software ls`"),
    ("software show", "`rc-node software ls ID`"),
    ("blob rm", "a blob that no task uses is deleted by itself: `rc-node help storage`"),
    ("flow cancel", "a flow is also a batch: `rc-node cancel ID`"),
    ("flow retry-failed", "a flow is also a batch: `rc-node retry ID`"),
    ("flow retry", "a flow is also a batch: `rc-node retry ID`"),
    ("flow submit", "`rc-node flow run FILE`"),
    ("batch run", "`rc-node batch submit FILE`"),
    ("batch retry", "`rc-node retry ID`"),
    ("batch wait", "`rc-node wait ID`"),
    ("serve rollback", "`rc-node volume restore` returns to a snapshot and its revision"),
    ("serve status", "`rc-node serve show NAME` shows a service, `rc-node service status` this device's node"),
    ("task list", "`rc-node task types` lists task types, `rc-node ps` lists tasks"),
    ("task ls", "`rc-node task types` lists task types, `rc-node ps` lists tasks"),
];

/// Verbs that are easily taken for each other, and how they differ.
const LOOKALIKES: [([&str; 2], &str); 3] = [
    (["run", "exec"], "`run` starts a node on this device; `exec` runs a command in the cluster"),
    (
        ["service", "serve"],
        "`service` starts this device's node at boot; `serve` keeps a program running in the cluster",
    ),
    (["sched", "schedule"], "`sched` simulates where tasks would run; `schedule` runs tasks at certain times"),
];

/// An error with a suggestion, if there is a better one than clap's.
pub(super) fn of(error: &clap::Error, args: impl Iterator<Item = String>) -> Option<CliError> {
    let args: Vec<_> = args.collect();
    match error.kind() {
        ErrorKind::InvalidSubcommand => unknown_command(error, &args).or_else(|| lookalike(error, &args)),
        ErrorKind::UnknownArgument => {
            lookalike(error, &args).or_else(|| unquoted(error, &args)).or_else(|| submitted_program(error, &args))
        }
        ErrorKind::ValueValidation => number(error),
        _ => None,
    }
}

fn unknown_command(error: &clap::Error, args: &[String]) -> Option<CliError> {
    let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand) else { return None };
    let before = args.iter().take_while(|arg| *arg != word).filter(|arg| !arg.starts_with('-')).last();
    let (what, hint) = suggest(before.map_or("", String::as_str), word)?;
    Some(CliError::usage(what, hint))
}

/// The error for a command line that makes sense with the verb's lookalike.
fn lookalike(error: &clap::Error, args: &[String]) -> Option<CliError> {
    let is_value = |at: usize| at > 0 && ["--data-dir", "--config"].contains(&args[at - 1].as_str());
    let at = (0..args.len()).find(|at| !args[*at].starts_with('-') && !is_value(*at))?;
    let typed = args[at].as_str();
    let (verbs, difference) = LOOKALIKES.into_iter().find(|(verbs, _)| verbs.contains(&typed))?;

    let mut meant: Vec<&str> = args.iter().map(String::as_str).collect();
    meant[at] = verbs.into_iter().find(|verb| *verb != typed)?;
    meant.insert(0, "rc-node");
    let refusal = grammar().try_get_matches_from(&meant).err().map(|error| error.kind());

    let what = match (error.get(ContextKind::InvalidSubcommand), error.get(ContextKind::InvalidArg)) {
        // Other mistakes in the line are named at the next try.
        (Some(word), _) if refusal != Some(ErrorKind::InvalidSubcommand) => {
            format!("there is no command \"{typed} {word}\"")
        }
        (None, Some(word)) if refusal.is_none() => format!("unexpected \"{word}\" after `{typed}`"),
        _ => return None,
    };
    if typed == "run" && at == 0 && args.get(1).is_some_and(|word| Path::new(word).is_file()) {
        return Some(CliError::new(ExitKind::Usage, what, difference, as_command(&args[1..])));
    }
    let hint: Vec<_> = meant.into_iter().map(shell_word).collect();
    Some(CliError::new(ExitKind::Usage, what, difference, hint.join(" ")))
}

/// The error for the times of a schedule, or the command of `map`, that were typed without quotes.
fn unquoted(error: &clap::Error, args: &[String]) -> Option<CliError> {
    let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidArg) else { return None };
    if let Some([_, command, ..]) =
        args.iter().position(|arg| arg == "map").filter(|at| [0, 2].contains(at)).map(|at| &args[at..])
        && !command.starts_with('-')
    {
        let hint = format!("put it in quotes: rc-node map '{command} {word}' …");
        return Some(CliError::usage("the command of `map` must be one quoted argument", hint));
    }
    let is_time = !word.starts_with('-') && args.windows(2).any(|words| words == ["schedule", "add"]);
    let hint = "rc-node schedule add NAME '0 2 * * *' -- CMD";
    is_time.then(|| {
        CliError::usage("the times of a schedule must be one quoted argument, and its command must follow `--`", hint)
    })
}

/// The error for `submit ls -la`, whose options are those of a program.
fn submitted_program(error: &clap::Error, args: &[String]) -> Option<CliError> {
    let words = &args[args.iter().position(|arg| arg == "submit").filter(|at| [0, 2].contains(at))? + 1..];
    let words = words.iter().filter(|word| *word != "--wait").skip_while(|word| *word == "command");
    let words = Vec::from_iter(words.cloned());
    let is_program =
        words.len() > 1 && !words[0].starts_with('-') && !words[0].contains(' ') && built_in(&words[0]).is_none();

    let what = format!("`submit` has no option {}", error.get(ContextKind::InvalidArg)?);
    (is_program && error.get(ContextKind::SuggestedArg).is_none())
        .then(|| CliError::usage(what, format!("for a program, run: {}", as_submitted_command(&words))))
}

/// The error for a wrong whole number, which clap explains in Rust's words: "0 is not in 1..=200".
fn number(error: &clap::Error) -> Option<CliError> {
    let why = error.source()?.to_string();
    let hint = match why.split_once(" is not in ").and_then(|(_, range)| range.split_once("..=")) {
        Some((least, most)) => format!("write a whole number from {least} to {most}"),
        None if error.source()?.is::<ParseIntError>() => format!("it {}", reworded(&why, "")),
        None => return None,
    };
    let (Some(ContextValue::String(flag)), Some(ContextValue::String(value))) =
        (error.get(ContextKind::InvalidArg), error.get(ContextKind::InvalidValue))
    else {
        return None;
    };
    Some(CliError::usage(format!("invalid value '{value}' for '{flag}'"), hint))
}

/// The error for arguments that are not text, although they become part of a task. Paths of this device may be, so the
/// mistake may be in any of those that it names.
pub(super) fn not_text(args: impl Iterator<Item = OsString>) -> CliError {
    let args = args.enumerate().filter(|(_, arg)| arg.to_str().is_none());
    let named: Vec<_> = args.map(|(before, arg)| format!("argument {}, {arg:?}", before + 1)).collect();
    let hint = "to send a file with such a name: --in FILE:NAME; to send such data: --stdin FILE";
    CliError::new(
        ExitKind::Usage,
        format!("not UTF-8 text: {}", named.join("; ")),
        "tasks hold their arguments as text",
        hint,
    )
}

/// Names the mistake in a word after another one, and what to use instead.
fn suggest(before: &str, word: &str) -> Option<(String, String)> {
    if before == "help" {
        let grammar = grammar();
        let mut topics: Vec<&str> = manual::topics().collect();
        topics.extend(grammar.get_subcommands().map(clap::Command::get_name));
        let hint = match nearest(word, topics) {
            Some(meant) => format!("rc-node help {meant}"),
            None => format!("to search the manual, run: rc-node help --search {}", shell_word(word)),
        };
        return Some((format!("there is no help on {word:?}"), hint));
    }
    // A word before it that is no command is the value of a flag.
    let is_group = grammar().find_subcommand(before).is_some();
    let whole = if is_group { format!("{before} {word}") } else { word.to_owned() };
    let (_, hint) = ELSEWHERE.iter().find(|(known, _)| *known == whole)?;
    Some((format!("there is no command \"{whole}\""), (*hint).to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    fn said(args: &[&str]) -> Option<CliError> {
        let all = std::iter::once("rc-node").chain(args.iter().copied());
        let error = grammar().try_get_matches_from(all).expect_err("no such command");
        of(&error, args.iter().map(|arg| (*arg).to_owned()))
    }

    #[test]
    fn words_of_other_tools_lead_to_ours() {
        for (args, hint) in [
            (&["list"][..], "rc-node ps"),
            (&["map", "wc", "-c", "a.txt"], "rc-node map 'wc -c'"),
            (&["schedule", "add", "x", "0", "2", "*", "*", "*", "--", "date"], "rc-node schedule add NAME '0 2 * * *'"),
            (&["submit", "ls", "-la"], "rc-node submit --wait -- ls -la"),
            (&["submit", "--wait", "command", "uname", "-a"], "rc-node submit --wait -- uname -a"),
            (&["--data-dir", "d", "nodes"], "rc-node peers"),
            (&["flow", "cancel", "last"], "rc-node cancel ID"),
            (&["help", "taks"], "rc-node help task"),
            (&["help", "trobleshooting"], "rc-node help troubleshooting"),
            (&["help", "whatever"], "rc-node help --search whatever"),
        ] {
            let error = said(args).unwrap_or_else(|| panic!("{args:?}"));
            assert!(error.hint.contains(hint) && error.exit.code() == 2, "{args:?}: {error:?}");
        }
        let word = said(&["--bandwidth", "fast"]).expect("it is no number");
        assert_eq!(word.what, "invalid value 'fast' for '--bandwidth <N>'");
        assert_eq!(said(&["submitt"]), None, "clap finds the similar command itself");
    }

    #[test]
    fn no_flag_explains_a_wrong_value_in_the_words_of_rust() {
        let mut open = vec![(Vec::new(), grammar())];
        while let Some((path, command)) = open.pop() {
            let verbs = command.get_subcommands();
            open.extend(verbs.map(|verb| ([&path[..], &[verb.get_name().to_owned()]].concat(), verb.clone())));
            let mut alone = command.clone();
            for flag in command.get_arguments().filter_map(clap::Arg::get_long) {
                for value in ["x", "-1", "0", "99999999999999999999"] {
                    let Err(error) = alone.try_get_matches_from_mut(["rc-node", &format!("--{flag}={value}")]) else {
                        continue;
                    };
                    let said =
                        of(&error, std::iter::empty()).map_or_else(|| error.to_string(), |said| said.in_one_line());
                    let is_rust =
                        ["..=", "invalid digit", "target type", "float literal"].iter().any(|part| said.contains(part));
                    assert!(!is_rust, "{path:?} --{flag}={value}: {said}");
                }
            }
        }
    }

    #[test]
    fn an_argument_that_is_not_text_is_named() {
        use std::os::unix::ffi::OsStringExt;
        let args = [b"exec".to_vec(), b"--".to_vec(), b"cat".to_vec(), b"caf\xe9".to_vec()];
        let error = not_text(args.into_iter().map(OsString::from_vec));
        assert_eq!((error.what.as_str(), error.exit), (r#"not UTF-8 text: argument 4, "caf\xE9""#, ExitKind::Usage));
    }

    #[test]
    fn no_command_is_listed_as_missing() {
        let cli = crate::command::CliArgs::command();
        for (known, _) in ELSEWHERE {
            let mut found = Some(&cli);
            for word in known.split(' ') {
                found = found.and_then(|command| command.find_subcommand(word));
            }
            assert!(found.is_none(), "{known}");
        }
    }
}
