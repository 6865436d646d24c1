//! Explains a command line that clap has refused. Clap's own tips compare letters only, and advise `--config` for `--on`.
//! So an unknown word gets advice if it is a habit from another tool or a plain typing error, and else the short help.

pub(crate) mod habits;

use super::error::{CliError, ExitKind};
use super::{grammar, help, manual};
use crate::describe::meant_line::{as_command, as_submitted_command};
use crate::typed_line::TypedLine;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command};
use rc_node_base::parse_error::reworded;
use rc_node_base::suggest::nearest;
use rc_node_base::units::parse_duration;
use rc_node_client::describe::software_lists::find_program;
use rc_node_guess::words::typed::has_shell_syntax;
use rc_scheduler::shell_word;
use std::error::Error as _;
use std::ffi::OsString;
use std::io::Write;
use std::num::ParseIntError;
use std::path::Path;

/// Verbs that are easily taken for each other, and how they differ.
const LOOKALIKES: [([&str; 2], &str); 3] = [
    (
        ["run", "exec"],
        "`run` starts a node on this device; `exec` runs a command in the cluster, also --with image:NAME",
    ),
    (
        ["service", "serve"],
        "`service` starts this device's node at boot; `serve` keeps a program running in the cluster",
    ),
    (["sched", "schedule"], "`sched` simulates where tasks would run; `schedule` runs tasks at certain times"),
];

/// An error with a suggestion, if there is one. `args` are the words after the program's name.
pub(super) fn of(error: &clap::Error, args: &[String]) -> Option<CliError> {
    let grammar = grammar();
    let line = TypedLine::read(&grammar, args);
    match error.kind() {
        ErrorKind::InvalidSubcommand | ErrorKind::UnknownArgument => {
            let word = unknown_word(error)?;
            if line.verb_name.is_empty() && line.operand.is_some_and(|at| args[at] == "help") {
                return Some(unknown_topic(&grammar, word));
            }

            let habit = || habits::advice(&line.verb_name, word).map(str::to_owned);
            let hint = || habit().or_else(|| mistyped(&line, word)).or_else(|| operand_habit(&line, word));
            let known_word = || Some(with_further_habits(unknown(&line, word), hint()?, &line, args, word));
            // After a program, a short flag is more likely its own than one of Slurm.
            if word.starts_with("--") || error.kind() == ErrorKind::InvalidSubcommand {
                known_word().or_else(|| misplaced(error, &line, args))
            } else {
                misplaced(error, &line, args).or_else(known_word)
            }
        }
        ErrorKind::InvalidValue => output_file(error, &line),
        ErrorKind::ValueValidation => number(error),
        ErrorKind::MissingRequiredArgument if line.verb_name == "wait" => {
            let hint = "`rc-node wait last` waits for your latest job; `rc-node jobs` lists the others";
            Some(CliError::usage("`wait` needs the id or the name of a task or a job", hint))
        }
        _ => None,
    }
}

/// Prints the verb's short help for an unknown word, and clap's message for any other mistake.
pub(super) fn without_suggestion(error: &clap::Error, args: &[String]) -> CliError {
    let grammar = grammar();
    let line = TypedLine::read(&grammar, args);
    let (text, what) = match unknown_word(error) {
        Some(word) => (help::short(&line.verb_name) + "\n", unknown(&line, word)),
        None => (error.to_string().replace("try '--help'", "try '-h'"), String::new()),
    };

    // If stderr is closed, there is no other place to report to.
    drop(std::io::stderr().write_all(text.as_bytes()));
    CliError::usage(what, "")
}

/// The word that clap does not know, if that is the error.
fn unknown_word(error: &clap::Error) -> Option<&str> {
    let context = match error.kind() {
        ErrorKind::InvalidSubcommand => ContextKind::InvalidSubcommand,
        ErrorKind::UnknownArgument => ContextKind::InvalidArg,
        _ => return None,
    };
    let ContextValue::String(word) = error.get(context)? else { return None };
    Some(word)
}

/// Names the mistake of a word that the verb does not take.
fn unknown(line: &TypedLine<'_>, word: &str) -> String {
    let verb = if line.verb_name.is_empty() { "rc-node" } else { &line.verb_name };
    if word.starts_with('-') {
        format!("`{verb}` has no option {word}")
    } else if line.verb.has_subcommands() {
        format!("there is no command {:?}", format!("{} {word}", line.verb_name).trim_start())
    } else {
        format!("unexpected {word:?} after `{verb}`")
    }
}

/// The error about `word`, with a line of advice for each further habit, so that the next try can succeed.
fn with_further_habits(what: String, mut hint: String, line: &TypedLine<'_>, args: &[String], word: &str) -> CliError {
    // The words after a program are its own.
    let is_program = |word: &str| Path::new(word).is_file() || find_program(word).is_some();
    let mut own_words = args.iter().take_while(|arg| *arg != "--").skip_while(|arg| line.is_verb(arg)).peekable();

    while let Some(arg) = own_words.next().filter(|arg| !is_program(arg)) {
        let (name, value) = arg.split_once('=').unwrap_or((arg, own_words.peek().map_or("", |next| next.as_str())));
        let is_foreign = !line.has_flag(name) || (["-o", "--output"].contains(&name) && is_file_name(value));
        if is_foreign
            && name != word
            && let Some(advice) = habits::advice(&line.verb_name, name)
            && !hint.contains(advice)
        {
            hint.push_str(&format!("\nfor {name}: {advice}"));
        }
    }

    if let [.., before, last] = args
        && line.verb_name == "submit"
        && before != "--"
        && !last.contains('/')
        && own_words.peek().is_none()
        && is_program(last)
    {
        let spelling = if find_program(last).is_some() { format!("-- {last}") } else { format!("./{last}") };
        hint.push_str(&format!("\nfor {last}: write {spelling}, because a word alone is a task type"));
    }
    CliError::usage(what, hint)
}

/// Whether the value of `-o` is meant as a file, and not as a format.
fn is_file_name(value: &str) -> bool {
    value.contains(['.', '/', '%'])
}

fn operand_habit(line: &TypedLine<'_>, word: &str) -> Option<String> {
    if word.starts_with('-') { None } else { habits::advice(&line.verb_name, habits::OPERAND).map(str::to_owned) }
}

/// The flag or the verb that differs from the word by a typing error.
fn mistyped(line: &TypedLine<'_>, word: &str) -> Option<String> {
    let meant = match word.strip_prefix("--") {
        Some(long) => {
            let flags = line.verb.get_arguments().filter_map(Arg::get_long);
            format!("--{}", nearest(long, flags.chain(["data-dir", "config", "help"]))?)
        }
        None => {
            let verbs = line.verb.get_subcommands().filter(|verb| !verb.is_hide_set());
            nearest(word, verbs.map(Command::get_name))?.to_owned()
        }
    };
    Some(format!("did you mean `{meant}`?"))
}

/// The error for words that would be right after another verb, in quotes, or after `--`.
fn misplaced(error: &clap::Error, line: &TypedLine<'_>, args: &[String]) -> Option<CliError> {
    lookalike(error, args).or_else(|| {
        let word = unknown_word(error)?;
        let operands = &args[line.operand?..];
        let follows_operand = operands.iter().skip(1).any(|operand| operand.starts_with(word));
        if follows_operand { unquoted(line, operands, word) } else { None }
    })
}

/// The error for `submit -o out.txt`, as for `sbatch`.
fn output_file(error: &clap::Error, line: &TypedLine<'_>) -> Option<CliError> {
    let flag = error.get(ContextKind::InvalidArg)?.to_string();
    let value = error.get(ContextKind::InvalidValue)?.to_string();
    if !flag.starts_with("--output") || !is_file_name(&value) {
        return None;
    }
    let hint = habits::advice(&line.verb_name, "--output")?;
    Some(CliError::usage(format!("-o takes a format such as json, and no file such as {value:?}"), hint))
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

/// The error for a `word` that belongs to the first of the `operands`: to a program, or to the times of a schedule.
fn unquoted(line: &TypedLine<'_>, operands: &[String], word: &str) -> Option<CliError> {
    let first = &operands[0];
    match line.verb_name.as_str() {
        "schedule add" if !word.starts_with('-') => Some(CliError::usage(
            "the times of a schedule must be one quoted argument, and its command must follow `--`",
            "rc-node schedule add NAME '0 2 * * *' -- CMD",
        )),
        _ if has_shell_syntax(first) || parse_duration(first).is_ok() => None,
        "map" => {
            let hint = format!("put it in quotes: rc-node map '{first} {word}' …");
            Some(CliError::usage("the command of `map` must be one quoted argument", hint))
        }
        "submit" => {
            let words = operands.iter().filter(|word| *word != "--wait").skip_while(|word| *word == "command");
            let program = as_submitted_command(&Vec::from_iter(words.cloned()));
            let hint = format!("`rc-node submit -h` lists the options\nfor a program, run: {program}");
            Some(CliError::usage(unknown(line, word), hint))
        }
        _ => None,
    }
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

/// The error for `rc-node help WORD`.
fn unknown_topic(grammar: &Command, word: &str) -> CliError {
    let mut topics: Vec<&str> = manual::topics().collect();
    topics.extend(grammar.get_subcommands().map(Command::get_name));
    let hint = match nearest(word, topics) {
        Some(meant) => format!("rc-node help {meant}"),
        None => format!("to search the manual, run: rc-node help --search {}", shell_word(word)),
    };
    CliError::usage(format!("there is no help on {word:?}"), hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(args: &[&str]) -> Option<CliError> {
        let all = std::iter::once("rc-node").chain(args.iter().copied());
        let error = grammar().try_get_matches_from(all).expect_err("no such command");
        of(&error, &Vec::from_iter(args.iter().map(|arg| (*arg).to_owned())))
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
            (&["submit", "--on", "barn", "--", "uptime"], "--only-devices"),
            (&["submit", "--array=1-3", "job.sh"], "rc-node batch submit --array"),
            (&["submit", "-J", "a", "job.sh"], "--name"),
            (&["submit", "-o", "out.txt", "job.sh"], "rc-node logs"),
            (&["submit", "fib", "--wiat"], "`--wait`"),
            (&["submit", "ffmpeg", "-c", "copy"], "-- ffmpeg -c copy"),
            (&["map", "gzip -k {}", "--bar", "a"], "leave it out"),
            (&["wait"], "rc-node wait last"),
            (&["stop", "01kakz"], "rc-node cancel ID"),
            (&["service", "ls"], "rc-node serve ls"),
            (&["submitt"], "`submit`"),
            (&["help", "taks"], "rc-node help task"),
            (&["help", "trobleshooting"], "rc-node help troubleshooting"),
            (&["help", "whatever"], "rc-node help --search whatever"),
        ] {
            let error = said(args).unwrap_or_else(|| panic!("{args:?}"));
            assert!(error.hint.contains(hint) && error.exit.code() == 2, "{args:?}: {error:?}");
        }
        let word = said(&["--bandwidth", "fast"]).expect("it is no number");
        assert_eq!(word.what, "invalid value 'fast' for '--bandwidth <N>'");
        assert_eq!(said(&["submit", "--account", "lab"]), None, "no flag of ours does that");
    }

    #[test]
    fn one_error_has_the_advice_for_all_habits_before_the_program() {
        let hint = |line: &str| said(&Vec::from_iter(line.split(' '))).expect(line).hint;

        let of_slurm = hint("submit --job-name=a --time=5 -p gpu -o out.txt --mem 1G sh -c true");
        let further = Vec::from_iter(of_slurm.lines().filter_map(|line| line.strip_prefix("for ")?.split(':').next()));
        assert_eq!(further, ["--time", "-o", "--mem"], "{of_slurm}");
        assert!(hint("submit --nodelist=pi sh").ends_with("write -- sh, because a word alone is a task type"));
        assert!(hint("submit -J a Cargo.toml").contains("write ./Cargo.toml,"));
        assert!(!hint("submit -J a cat Cargo.toml").contains("task type"));
        assert!(hint("peers inspect pi --format json").contains("for inspect: `rc-node peers DEVICE`"));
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
                    let said = number(&error).map_or_else(|| error.to_string(), |said| said.in_one_line());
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
}
