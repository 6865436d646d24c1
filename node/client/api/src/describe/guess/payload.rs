//! Finds the files and directories that the words of a single command seem to name.

use crate::describe::input::{is_below, resolved};
use crate::system::{file_name, path_bytes};
use rc_node_base::file_details::{BytePath, FileDetails};
use rc_node_guess::shell::line_of;
use rc_node_guess::words::files::CommandWords;
use rc_node_model::command::payload::CommandPayload;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The words of a payload's line for a shell: its field `command`, or the `LINE` of an `argv` such as `sh -c LINE`.
fn shell_words(payload: &CommandPayload<'_>) -> CommandWords {
    let argv: Vec<String> = payload.argv.clone().read().unwrap_or_default();
    let line = payload.command.clone().read().or_else(|| line_of(&argv).map(str::to_owned));
    line.as_deref().map(CommandWords::of_line).unwrap_or_default()
}

/// The words of a payload's line for a shell, followed by those of its `argv`. `here` is the path below the work
/// directory that stands for the user's current directory. The list is empty with `--here`, and for a command that
/// starts elsewhere than in `here`.
fn words_of(payload: &CommandPayload<'_>, here: &Path) -> CommandWords {
    if !payload.here.is_unset() || payload.cwd.clone().read().is_some_and(|cwd| Path::new(&cwd) != here) {
        return CommandWords::default();
    }

    let argv: Vec<String> = payload.argv.clone().read().unwrap_or_default();
    let mut words = shell_words(payload);
    words.add_argv(argv);
    words
}

/// The files below the work directory that a payload's line for a shell names after `>>`, and nowhere else.
pub fn appended_files(payload: &CommandPayload<'_>) -> BTreeSet<PathBuf> {
    let words = shell_words(payload);
    let cwd = PathBuf::from(payload.cwd.clone().read().unwrap_or_default());

    let appended = BTreeSet::from_iter(words.appended().map(|text| resolved(&cwd, text)));
    let others = BTreeSet::from_iter(words.not_appended().map(|text| resolved(&cwd, text)));
    &appended - &others
}

/// The files below the current directory that a payload's command names.
pub fn named_files(payload: &CommandPayload<'_>, here: &Path) -> BTreeSet<PathBuf> {
    let words = words_of(payload, here);
    let named = words.possible_files();
    named.map(|text| resolved(Path::new(""), text)).filter(|path| is_below(path) && path.is_file()).collect()
}

/// The directories below the current one that a payload's command writes into: `enc` of `cp a enc/a`. `files` has
/// the names of the single files that are sent.
pub fn named_directories(payload: &CommandPayload<'_>, files: &[&BytePath], here: &Path) -> Vec<FileDetails> {
    let words = words_of(payload, here);

    // A directory that the command creates is not sent, or `mkdir` would fail at the second run.
    let mut taken: Vec<_> = words.made_directories().map(|dir| resolved(here, dir)).collect();
    // Nor can a directory take the place of a file that is sent.
    taken.extend(files.iter().map(|file| PathBuf::from(file_name(file.0.clone()))));

    // If the command starts below its work directory, it needs that directory, too.
    let mut found = BTreeSet::from_iter(is_below(here).then(|| path_bytes(here)));
    for dir in words.possible_directories() {
        let exists = Path::new(dir).is_dir();
        let dir = resolved(here, dir);
        if is_below(&dir) && !taken.iter().any(|taken| dir.starts_with(taken)) && exists {
            found.insert(path_bytes(&dir));
        }
    }

    found.into_iter().map(|dir| FileDetails { path: Some(BytePath(dir)), ..FileDetails::default() }).collect()
}
