//! Suggests the line that a user meant who gave `submit` a program or an unknown task type.

use rc_node_base::suggest::nearest;
use rc_node_guess::words::typed::interpreter;
use rc_node_model::task_types::{BUILT_IN, built_in};
use rc_scheduler::shell_word;
use std::io::Read;
use std::path::Path;

/// The line that was probably meant by `submit` with an unknown task type.
pub(crate) fn instead_of_type(typed: &str) -> String {
    match nearest(typed, BUILT_IN.iter().map(|known| known.name)) {
        Some(known) if !Path::new(typed).is_file() => format!("for the type {known}, run: rc-node submit {known}"),
        _ => format!("for a program, run: {}", as_command(&[typed.to_owned()])),
    }
}

/// The line that was probably meant by `submit` with words that its task type cannot take.
pub(crate) fn instead_of_words(task_type: &str, input: &[String]) -> String {
    if task_type.contains(' ') && !Path::new(task_type).is_file() {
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
    format!("for a program, run: {program}\nfor a task type, write its fields as KEY=VALUE")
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
        [file, ..] if Path::new(file).is_file() => format!("{start} {}{line}", launcher(Path::new(file))),
        [script] if *script != line => format!("{start} sh -c {line}"),
        _ => format!("{start} {line}"),
    }
}

/// The text before a file's name that starts the file. Only this suggestion goes by the ending of a name.
fn launcher(file: &Path) -> String {
    let mut head = Vec::new();
    drop(std::fs::File::open(file).and_then(|file| file.take(128).read_to_end(&mut head)));
    let head = String::from_utf8_lossy(&head);
    match interpreter(&head, file.extension().and_then(|it| it.to_str())) {
        Some(words) => words.split_whitespace().map(|word| shell_word(word) + " ").collect(),
        None if file.components().count() == 1 => "./".to_owned(),
        None => String::new(),
    }
}
