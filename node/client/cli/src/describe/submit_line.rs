//! Decides what the words of `submit` and `plan` mean: a task type with its input, or a program. Knows nothing
//! of the devices; `first_word` asks them about the lines that the words alone leave open.

#[cfg(test)]
mod tests;

use super::key_values::pair;
use super::meant_line;
use crate::advice::habits;
use crate::args::{ExecOnlyFlags, SubmitArgs};
use crate::error::CliError;
use crate::typed_line::TypedLine;
use rc_node_base::units::parse_duration;
use rc_node_guess::words::typed::has_shell_syntax;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::task_types::{built_in, is_type_name};
use serde_json::{Map, Value};
use std::ffi::OsString;
use std::mem::take;
use std::path::Path;
use std::sync::LazyLock;

/// Leaves either a task type with its input in `param` and `payload`, or a program in `argv`. `line` has the words as
/// they were typed.
pub(crate) fn interpret(args: &mut SubmitArgs, line: impl Iterator<Item = OsString>) -> Result<(), CliError> {
    check_wait(args, line)?;
    check_slurm_flags(args)?;

    let begins_after_dashes = args.task_type.is_none();
    let mut words = Vec::from_iter(args.task_type.take());
    words.append(&mut args.words);
    words.append(&mut args.argv);

    match &words[..] {
        [] => {}
        _ if args.files.script.is_some() => args.argv = words,
        _ if begins_after_dashes && is_program(args, &words) => args.argv = argv_of(&words),
        [line] if is_shell_line(line) => args.argv = argv_of(&words),
        [task_type, input @ ..] if task_type == CommandPayload::TASK_TYPE && is_command_line(input) => {
            args.argv = argv_of(input);
        }
        [task_type, input @ ..] => {
            set_input(args, task_type, input)?;
            args.task_type = Some(task_type.clone());
        }
    }
    check_flags(args)
}

/// Whether the line makes sense as clap has read it. If not, its first word may be a program that lacks its `--`.
pub(crate) fn is_complete(args: &SubmitArgs, line: &[OsString]) -> bool {
    let mut args = args.clone();
    if interpret(&mut args, line.iter().cloned()).is_err() {
        return false;
    }

    let Some(task_type) = &args.task_type else { return true };
    let has_fields = args.param.iter().all(|param| pair("-p", param).is_ok());
    is_type_name(task_type) && has_fields && !has_command_flags(&args)
}

/// Whether a first word could be a program. Flags after a built-in type are ours, and a time is a misplaced value.
pub(crate) fn may_be_program(word: &str) -> bool {
    let is_plain = !word.is_empty() && !has_shell_syntax(word) && !word.contains(['=', '{']) && !is_time(word);
    built_in(word).is_none() && (is_plain || Path::new(word).is_file())
}

/// The word of `submit -- uptime`, which may be a program as well as a task type.
pub(crate) fn sole_word_after_dashes(args: &SubmitArgs) -> Option<String> {
    let [word] = &args.argv[..] else { return None };
    let is_open = args.task_type.is_none() && !has_payload(args) && built_in(word).is_none();
    is_open.then(|| word.clone())
}

/// Whether a word is a duration, also as Slurm writes it: `1-12:00:00`.
fn is_time(word: &str) -> bool {
    parse_duration(word).is_ok() || word.chars().all(|c| c.is_ascii_digit() || ":-".contains(c))
}

/// Refuses `-t 10` and `-p gpu` with the flags that do here what these do for `sbatch`.
fn check_slurm_flags(args: &SubmitArgs) -> Result<(), CliError> {
    let has_program = !args.words.is_empty() || !args.argv.is_empty();
    let first_word = args.task_type.as_deref();
    let (flag, meaning) = if args.exec.terminal && args.files.script.is_none() && first_word.is_some_and(is_time) {
        ("-t", "-t takes no value: it gives a command a terminal")
    } else if args.param.iter().any(|param| !param.contains('=')) && first_word.map_or(has_program, may_be_program) {
        ("-p", "-p takes KEY=VALUE: it sets a field for a task type")
    } else {
        return Ok(());
    };
    Err(CliError::usage(meaning, habits::advice("submit", flag).unwrap_or_default()))
}

/// Refuses `--wait 30s`, whose time would become a part of the task.
fn check_wait(args: &SubmitArgs, line: impl Iterator<Item = OsString>) -> Result<(), CliError> {
    let next = line.take_while(|word| word != "--").skip_while(|word| word != "--wait").nth(1);
    let Some(time) = next.and_then(|word| word.into_string().ok()) else { return Ok(()) };

    let is_only_word = args.words.is_empty() && args.argv.is_empty();
    let needs_input = matches!(args.task_type.as_deref(), Some("sleep" | "python_eval")) && !has_payload(args);
    if parse_duration(&time).is_err() || is_only_word || (needs_input && args.words.len() == 1) {
        return Ok(());
    }
    Err(CliError::usage(format!("unexpected {time:?} after --wait"), format!("write --wait={time}")))
}

const fn has_payload(args: &SubmitArgs) -> bool {
    args.payload.is_some() || !args.param.is_empty() || args.module.is_some() || args.file.is_some()
}

/// Whether the words after `--` are a program. A single word is a task type, unless no type could be meant.
fn is_program(args: &SubmitArgs, words: &[String]) -> bool {
    let [word] = words else { return true };
    !is_type_name(word) || (has_command_flags(args) && !has_payload(args) && word != CommandPayload::TASK_TYPE)
}

fn has_command_flags(args: &SubmitArgs) -> bool {
    args.files.is_given() || args.files.project || args.exec != ExecOnlyFlags::default()
}

/// Whether a word needs a shell, and is neither JSON nor the name of a file.
fn is_shell_line(word: &str) -> bool {
    has_shell_syntax(word) && json_object(word).is_none() && !Path::new(word).is_file()
}

/// Whether the words after the type `command` are a program, and not its payload.
fn is_command_line(input: &[String]) -> bool {
    let Some(first) = input.first() else { return false };
    json_object(first).is_none() && !matches!(field_name(first), Some("argv" | "command"))
}

fn argv_of(words: &[String]) -> Vec<String> {
    match words {
        [line] if is_shell_line(line) => vec!["sh".to_owned(), "-c".to_owned(), line.clone()],
        _ => words.to_vec(),
    }
}

fn json_object(text: &str) -> Option<Map<String, Value>> {
    serde_json::from_str(text).ok()
}

/// The key of `KEY=VALUE`.
fn field_name(word: &str) -> Option<&str> {
    let (name, value) = word.split_once('=')?;
    let is_name = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    // `a==b` is a comparison.
    (is_name && !value.starts_with('=')).then_some(name)
}

/// Turns the words after a task type into `--payload` or `-p`.
fn set_input(args: &mut SubmitArgs, task_type: &str, input: &[String]) -> Result<(), CliError> {
    let text = input.join(" ");
    let main_field = built_in(task_type).and_then(|known| known.example).map(|(field, _)| field);
    // `x=1; x` and `{"x": 1}` are Python, too.
    let is_field = |name: &str| task_type != "python_eval" || Some(name) == main_field;

    if json_object(&text).is_some_and(|object| object.keys().all(|name| is_field(name))) {
        return match args.payload.replace(text) {
            Some(_) => Err(CliError::usage("the payload is given twice", "leave out --payload")),
            None => Ok(()),
        };
    }

    let (fields, values): (Vec<_>, Vec<_>) =
        input.iter().cloned().partition(|word| field_name(word).is_some_and(is_field));
    if values.is_empty() {
        args.param.extend(fields);
        return Ok(());
    }

    let value = match (main_field, &values[..]) {
        (Some(field @ ("message" | "expression")), _) => format!("{field}={}", Value::from(text)),
        (Some(field), [value]) => {
            args.param.extend(fields);
            format!("{field}={value}")
        }
        _ => {
            let what = format!("unexpected {text:?} after the task type");
            return Err(CliError::usage(what, meant_line::instead_of_words(task_type, input)));
        }
    };
    if let Some(other) = args.param.iter().find(|param| field_name(param) == main_field) {
        return Err(CliError::usage(
            format!("the words after {task_type} would replace {other}"),
            "give only one of them",
        ));
    }
    args.param.push(value);
    Ok(())
}

/// Refuses the flags that belong to the other kind of line.
fn check_flags(args: &SubmitArgs) -> Result<(), CliError> {
    if has_payload(args) && (args.is_program() || !args.argv.is_empty() || args.files.script.is_some()) {
        let what = "-p, --payload, --module and --file need a task type, not a program";
        return Err(CliError::usage(what, "write the program and its own options after --"));
    }
    if args.exec != ExecOnlyFlags::default() && !args.is_program() {
        let what = "-d, -i, -t, -T, --all and --no-backup need a program, not a task type";
        return Err(CliError::usage(what, "write the program and its own options after --"));
    }
    Ok(())
}

/// Replaces a program with a task of the type `command`, for `plan`.
pub(crate) fn program_as_payload(args: &mut SubmitArgs) {
    args.task_type = Some(CommandPayload::TASK_TYPE.to_owned());
    args.param.push(format!("argv={}", Value::from(take(&mut args.argv))));
}

/// Fuzz target: reads each line as a word of `submit`.
pub fn fuzz_submit_line(bytes: &[u8]) {
    static GRAMMAR: LazyLock<clap::Command> = LazyLock::new(crate::grammar);

    let text = String::from_utf8_lossy(bytes);
    let line = Vec::from_iter(["submit"].into_iter().chain(text.lines()).map(str::to_owned));
    if let Some(at) = TypedLine::read(&GRAMMAR, &line).operand {
        assert!(!line[at].starts_with('-'), "a flag is taken for a program");
    }

    let mut words = text.lines().map(str::to_owned);
    let mut before_dashes = Vec::from_iter(words.by_ref().take_while(|word| word != "--")).into_iter();
    let task_type = before_dashes.next();
    let mut args =
        SubmitArgs { task_type, words: before_dashes.collect(), argv: words.collect(), ..SubmitArgs::default() };

    if interpret(&mut args, text.lines().map(OsString::from)).is_ok() {
        assert!(args.task_type.is_none() || args.argv.is_empty(), "both a type and a program");
    }
}
