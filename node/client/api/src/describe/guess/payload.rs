//! Finds the files and directories that the words of a single command seem to name.

use super::COPIERS;
use crate::describe::input::{is_below, resolved};
use crate::system::{file_name, path_bytes};
use rc_node_base::file_details::{BytePath, FileDetails};
use rc_node_guess::shell::{ShellLine, ShellWord, WordPiece, WordRole, line_of};
use rc_node_model::command_payload::CommandPayload;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// Words after which a directory has to exist.
const BEFORE_DIRECTORY: [&str; 4] = ["cd", "-C", "--outdir", "-path"];

/// A payload's line for a shell: its field `command`, or the `LINE` of an `argv` such as `sh -c LINE`.
fn shell_line(payload: &CommandPayload<'_>) -> Option<ShellLine> {
    let argv: Vec<String> = payload.argv.clone().read().unwrap_or_default();
    let line = payload.command.clone().read().or_else(|| line_of(&argv).map(str::to_owned));
    line.map(|line| ShellLine::plain(&line))
}

fn shell_words(payload: &CommandPayload<'_>) -> Vec<ShellWord<()>> {
    shell_line(payload).map(|line| line.words).unwrap_or_default()
}

/// The words of a payload's line for a shell, followed by those of its `argv`. `here` is the path below the work
/// directory that stands for the user's current directory. The list is empty with `--here`, and for a command that
/// starts elsewhere than in `here`.
fn words_of(payload: &CommandPayload<'_>, here: &Path) -> Vec<ShellWord<()>> {
    if !payload.here.is_unset() || payload.cwd.clone().read().is_some_and(|cwd| Path::new(&cwd) != here) {
        return Vec::new();
    }

    let argv: Vec<String> = payload.argv.clone().read().unwrap_or_default();
    let mut words = shell_words(payload);
    words.extend(argv.into_iter().enumerate().map(|(at, word)| ShellWord {
        pieces: vec![WordPiece::Text(word)],
        role: if at == 0 { WordRole::Program } else { WordRole::Argument },
        // `argv` counts as one more simple command, whose number no command of the line has.
        command: usize::MAX,
        is_pattern: false,
    }));
    words
}

/// The files below the work directory that a payload's line for a shell names after `>>`, and nowhere else.
pub fn appended_files(payload: &CommandPayload<'_>) -> BTreeSet<PathBuf> {
    let words = shell_words(payload);
    let cwd = PathBuf::from(payload.cwd.clone().read().unwrap_or_default());

    let mut appended = BTreeSet::new();
    let mut others = BTreeSet::new();
    for word in &words {
        let Some(text) = word.text() else { continue };
        let paths = if word.role == WordRole::Appended { &mut appended } else { &mut others };
        paths.insert(resolved(&cwd, text));
    }
    &appended - &others
}

/// The files below the current directory that a payload's command names.
pub fn named_files(payload: &CommandPayload<'_>, here: &Path) -> BTreeSet<PathBuf> {
    let words = words_of(payload, here);
    let named =
        words.iter().filter_map(|word| word.text().filter(|text| word.role != WordRole::Program || text.contains('/')));
    named.map(|text| resolved(Path::new(""), text)).filter(|path| is_below(path) && path.is_file()).collect()
}

/// The numbers of the simple commands that run one of these programs.
fn commands_running(words: &[ShellWord<()>], programs: &[&str]) -> Vec<usize> {
    let program_words = words.iter().filter(|word| word.role == WordRole::Program);
    let matching = program_words.filter(|word| word.text().is_some_and(|text| programs.contains(&text)));
    matching.map(|word| word.command).collect()
}

/// The directories below the current one that a payload's command writes into: `enc` of `cp a enc/a`. `files` has
/// the names of the single files that are sent.
pub fn named_directories(payload: &CommandPayload<'_>, files: &[&BytePath], here: &Path) -> Vec<FileDetails> {
    let words = words_of(payload, here);
    let copiers = commands_running(&words, &COPIERS);
    let makers = commands_running(&words, &["mkdir"]);

    // A directory that the command creates is not sent, or `mkdir` would fail at the second run.
    let made = words.iter().filter(|word| makers.contains(&word.command)).filter_map(ShellWord::text);
    let mut taken: Vec<_> = made.map(|dir| resolved(here, dir)).collect();
    // Nor can a directory take the place of a file that is sent.
    taken.extend(files.iter().map(|file| PathBuf::from(file_name(file.0.clone()))));

    // If the command starts below its work directory, it needs that directory, too.
    let mut found = BTreeSet::from_iter(is_below(here).then(|| path_bytes(here)));
    for (at, word) in words.iter().enumerate() {
        let Some(WordPiece::Text(text)) = word.pieces.first() else { continue };
        let text = text.split_once('=').map_or(text.as_str(), |(_, value)| value);
        let follows_directory_word =
            words[..at].last().and_then(ShellWord::text).is_some_and(|before| BEFORE_DIRECTORY.contains(&before));
        let may_be_directory = word.text().is_some() && (follows_directory_word || copiers.contains(&word.command));
        let parent = text.rsplit_once('/').map(|(dir, _)| dir);

        for dir in [may_be_directory.then_some(text), parent].into_iter().flatten() {
            let exists = Path::new(dir).is_dir();
            let dir = resolved(here, dir);
            if is_below(&dir) && !taken.iter().any(|taken| dir.starts_with(taken)) && exists {
                found.insert(path_bytes(&dir));
            }
        }
    }

    found.into_iter().map(|dir| FileDetails { path: Some(BytePath(dir)), ..FileDetails::default() }).collect()
}
