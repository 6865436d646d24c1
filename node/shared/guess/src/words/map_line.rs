//! Guesses how the line of `map` uses the paths that it names, and where it may act otherwise on a device than locally.

use super::COPIERS;
use crate::shell::{ShellLine, ShellWord, WordPiece, WordRole};

/// Programs for which it makes no difference what is in a directory that they name.
const BLIND_TO_CONTENT: [&str; 6] = ["mkdir", "cd", "test", "[", "echo", "printf"];
const TESTS: [&str; 3] = ["test", "[", "[["];
/// Programs that look at the current directory if they get no other one.
const LISTERS: [&str; 5] = ["ls", "du", "find", "tree", "make"];

/// The use that a line makes of a place outside its work directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlaceUse {
    /// No word names the place.
    Unnamed,
    /// One word names the place.
    Once {
        /// That word has a placeholder.
        is_per_file: bool,
    },
    /// Several words name the place, as for a temporary file that is first written and then read.
    Temporary,
}

/// Whether a word is an argument of the same simple command as `other`.
fn is_argument_beside<T>(word: &ShellWord<T>, other: &ShellWord<T>) -> bool {
    word.command == other.command && word.role == WordRole::Argument
}

/// Whether the beginning of a word may be the path `place`, or a path above or below it.
fn may_name<T>(word: &ShellWord<T>, place: &str) -> bool {
    let start = match &word.pieces[..] {
        // A computed start is taken for `~` or `$HOME`.
        [WordPiece::Computed, WordPiece::Text(rest), ..] => format!("~{rest}"),
        // In `--out=/tmp/a`, the path follows the `=`.
        [WordPiece::Text(start), ..] => start.rsplit('=').next().unwrap_or_default().to_owned(),
        _ => return false,
    };
    // A single character, such as `/`, says too little.
    start.len() > 1 && (place.starts_with(&start) || start.starts_with(place))
}

/// The use of a place such as `~/NAME` or `/tmp/NAME`. The arguments of `mkdir` do not count.
pub fn place_use<T>(line: &ShellLine<T>, place: &str) -> PlaceUse {
    let words = || line.words.iter();
    let mkdirs: Vec<_> = words().filter(|word| word.text() == Some("mkdir")).map(|word| word.command).collect();
    let uses: Vec<_> = words().filter(|word| may_name(word, place) && !mkdirs.contains(&word.command)).collect();

    match uses[..] {
        [] => PlaceUse::Unnamed,
        [word] => PlaceUse::Once { is_per_file: word.has_placeholder() },
        _ => PlaceUse::Temporary,
    }
}

/// Whether a program looks at the current directory without naming it.
pub fn lists_here<T>(line: &ShellLine<T>, program: &ShellWord<T>) -> bool {
    let mut arguments = line.words.iter().filter(|word| is_argument_beside(word, program));
    program.text().is_some_and(|name| LISTERS.contains(&name))
        && arguments.all(|word| word.text().is_some_and(|text| text.starts_with('-')))
}

/// Whether the line may look at the files in the directory that the word at this index names.
pub fn may_list<T: Copy>(line: &ShellLine<T>, at: usize) -> bool {
    let word = &line.words[at];
    let program = line.program_of(word);
    let is_last_argument = !line.words[at + 1..].iter().any(|later| is_argument_beside(later, word));
    let is_copy_target = COPIERS.contains(&program) && is_last_argument;

    word.role == WordRole::Argument && !word.is_computed() && !is_copy_target && !BLIND_TO_CONTENT.contains(&program)
}

/// Whether `>` may fail for a file that exists, as it does after `set -C`.
pub fn may_refuse_overwriting<T: Copy>(line: &ShellLine<T>) -> bool {
    line.runs("set")
}

/// Whether an argument seems to be a pattern for files, such as `*.txt`.
pub fn has_pattern<T: Copy>(line: &ShellLine<T>) -> bool {
    let mut arguments = line.words.iter().filter(|word| word.role == WordRole::Argument);
    arguments.any(|word| word.is_pattern && !word.is_computed()) && !line.runs("case")
}

/// Whether a file test such as `-f` is followed by a name that the shell computes.
pub fn tests_computed_name<T: Copy>(line: &ShellLine<T>) -> bool {
    line.words.iter().zip(line.words.iter().skip(1)).any(|(option, name)| {
        let is_file_test = option.text().is_some_and(|text| ["-e", "-f", "-d", "-s", "-r"].contains(&text));
        is_file_test && name.is_computed() && TESTS.contains(&line.program_of(option))
    })
}

/// The arguments of `echo` that have a backslash, unless bash runs the line.
pub fn backslashes_after_echo<T: Copy>(line: &ShellLine<T>) -> impl Iterator<Item = &ShellWord<T>> {
    let has_backslash = |piece: &WordPiece<T>| matches!(piece, WordPiece::Text(text) if text.contains('\\'));
    let arguments = line.words.iter().filter(|word| word.role == WordRole::Argument && !line.needs_bash);
    arguments.filter(move |word| line.program_of(word) == "echo" && word.pieces.iter().any(has_backslash))
}

/// Whether a line with this text starts a program with `&`, and neither waits for it nor kills it.
pub fn leaves_background_programs<T: Copy>(line: &ShellLine<T>, text: &str) -> bool {
    line.operators.contains("&") && !text.ends_with("wait") && !line.runs("wait") && !line.runs("kill")
}
