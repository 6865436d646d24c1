//! The line that a user meant who gave `submit` a program without `--`, a device, or an unknown task type.

use crate::args::SubmitArgs;
use rc_node_base::suggest::nearest;
use rc_node_client::describe::guess::named_files;
use rc_node_client::describe::software_lists::find_program;
use rc_node_guess::words::typed::interpreter;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::task_types::{BUILT_IN, built_in};
use rc_scheduler::shell_word;
use std::io::Read;
use std::path::Path;

/// The line that was probably meant by `submit` with an unknown task type.
pub(crate) fn instead_of_type(typed: &str) -> String {
    match nearest(typed, BUILT_IN.iter().map(|known| known.name)) {
        Some(known) if !Path::new(typed).is_file() => format!("for the type {known}, run: rc-node submit {known}"),
        _ if is_local_program(typed) => {
            format!(
                "for the file, with your options before it, run: rc-node submit --wait {}",
                shell_word(&format!("./{typed}"))
            )
        }
        _ if find_program(typed).is_some() => {
            format!(
                "for the program, with your options before the --, run: rc-node submit --wait -- {}",
                shell_word(typed)
            )
        }
        _ => format!("for a program, with your options before the --, run: {}", as_command(&[typed.to_owned()])),
    }
}

/// The line that was probably meant by `submit` with words that its task type cannot take.
pub(crate) fn instead_of_words(task_type: &str, input: &[String]) -> String {
    if task_type.contains([' ', '=']) && !Path::new(task_type).is_file() {
        return format!(
            "quote the whole line: rc-node submit {}",
            shell_word(&format!("{task_type} {}", quoted(input)))
        );
    }
    if let Some(known) = built_in(task_type) {
        return match known.example {
            Some((_, value)) => format!("e.g. rc-node submit {task_type} {}", shell_word(value)),
            None => "write its fields as KEY=VALUE; see: rc-node help built-in-types".to_owned(),
        };
    }
    if let Some(known) = nearest(task_type, BUILT_IN.iter().map(|known| known.name)) {
        return format!("rc-node submit {known} {}", quoted(input));
    }

    let program = as_submitted_command(&[&[task_type.to_owned()], input].concat());
    let software = match find_program(task_type) {
        Some(_) => "",
        None => "\nthis shell has no such program; --with PACKAGE or --with image:NAME installs one",
    };
    format!("for a task type, write its fields as KEY=VALUE\nfor a program, run: {program}{software}")
}

/// The line for a command that was typed after the name of its device, as for `ssh` or `kubectl exec`.
pub(crate) fn on_device(verb: &str, device: &str, command: &[String]) -> String {
    let command = match command {
        [dashes, rest @ ..] if dashes == "--" => rest,
        _ => command,
    };
    let start = format!("{verb} --only-devices {}", shell_word(device));
    if command.is_empty() { format!("rc-node {start} -- CMD") } else { command_line(&start, command) }
}

/// Lets a program that was typed without `--` find the files that its words name, as it would under `sbatch`. Returns a
/// notice if that sends files.
pub(crate) fn with_local_files(words: &[String], args: &mut SubmitArgs) -> Option<String> {
    args.argv = words.to_vec();
    if is_local_program(&words[0]) {
        let (interpreter, prefix) = launcher(Path::new(&words[0]));
        args.argv[0].insert_str(0, prefix);
        args.argv.splice(..0, interpreter);
    }

    let flags = &mut args.files;
    if flags.here || flags.project || flags.cwd.is_some() || !flags.ins.is_empty() || !flags.data.is_empty() {
        return None;
    }
    let named = named_files(&CommandPayload::of_argv(args.argv.clone()), Path::new(""));
    let first = named.first()?.display().to_string();

    let home = std::env::home_dir().and_then(|home| home.canonicalize().ok());
    if home.is_some() && home == Path::new(".").canonicalize().ok() {
        flags.ins.extend(named.into_iter().map(Into::into));
        return Some(format!("the command names {first}, so the named files go along (--in), but not your whole home"));
    }
    flags.here = true;
    Some(format!("the command names {first}, so this directory goes along (--here)"))
}

/// Whether a first word is a file below this directory. As in a shell, a bare name prefers a program of the `PATH`.
fn is_local_program(word: &str) -> bool {
    let path = Path::new(word);
    path.is_relative() && path.is_file() && (word.contains('/') || find_program(word).is_none())
}

/// The `submit` for a program and its arguments that were typed without `--`.
pub(crate) fn as_submitted_command(words: &[String]) -> String {
    command_line("submit --wait", words)
}

fn quoted(words: &[String]) -> String {
    words.iter().map(|word| shell_word(word)).collect::<Vec<_>>().join(" ")
}

/// The `exec` for words that were given to `submit`.
pub(crate) fn as_command(words: &[String]) -> String {
    command_line("exec", words)
}

fn command_line(verb: &str, words: &[String]) -> String {
    let names_file = words.iter().any(|word| {
        word.split_whitespace()
            .chain([word.as_str()])
            .any(|part| Path::new(part).is_relative() && Path::new(part).is_file())
    });
    let start = if names_file { format!("rc-node {verb} --here --") } else { format!("rc-node {verb} --") };
    let line = quoted(words);
    match words {
        [file, ..] if Path::new(file).is_file() => {
            let (interpreter, prefix) = launcher(Path::new(file));
            let interpreter: String = interpreter.iter().map(|word| shell_word(word) + " ").collect();
            format!("{start} {interpreter}{prefix}{line}")
        }
        [script] if *script != line => format!("{start} sh -c {line}"),
        _ => format!("{start} {line}"),
    }
}

/// The words of the interpreter that starts a file, and the prefix that its name needs if it starts by itself.
fn launcher(file: &Path) -> (Vec<String>, &'static str) {
    let mut head = Vec::new();
    drop(std::fs::File::open(file).and_then(|file| file.take(128).read_to_end(&mut head)));
    let head = String::from_utf8_lossy(&head);
    match interpreter(&head, file.extension().and_then(|it| it.to_str())) {
        Some(words) => (words.split_whitespace().map(str::to_owned).collect(), ""),
        None if file.components().count() == 1 => (Vec::new(), "./"),
        None => (Vec::new(), ""),
    }
}
