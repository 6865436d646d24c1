//! Finds the files that the line of `map` seems to use.

use super::COPIERS;
use crate::describe::replacement::{FileNamePart, ReplacementString};
use crate::describe::template::{CommandTemplate, FileAccess, PathMention};
use rc_node_guess::shell::{ShellWord, WordPiece, WordRole};

type TemplateWord = ShellWord<ReplacementString>;

/// Programs for which it makes no difference what is in a directory that they name.
const BLIND_TO_CONTENT: [&str; 6] = ["mkdir", "cd", "test", "[", "echo", "printf"];
const TESTS: [&str; 3] = ["test", "[", "[["];
/// Programs that look at the current directory if they get no other one.
const LISTERS: [&str; 5] = ["ls", "du", "find", "tree", "make"];

fn has_placeholder(word: &TemplateWord) -> bool {
    word.pieces.iter().any(|piece| matches!(piece, WordPiece::Placeholder(_)))
}

/// Whether a word is an argument of the same simple command as `other`.
fn is_argument_beside(word: &TemplateWord, other: &TemplateWord) -> bool {
    word.command == other.command && word.role == WordRole::Argument
}

/// Whether the beginning of a word may be the path `place`, or a path above or below it.
fn may_name(word: &TemplateWord, place: &str) -> bool {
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

/// A word with the names filled in. If the shell computes a part of it, only the directory before that part remains.
fn known_path(word: &TemplateWord, names: &[Vec<u8>], number: u64) -> Vec<u8> {
    let mut path = Vec::new();
    for piece in &word.pieces {
        match piece {
            WordPiece::Text(text) => path.extend_from_slice(text.as_bytes()),
            WordPiece::Placeholder(string) => path.extend(string.value(0, names, number).unwrap_or_default()),
            WordPiece::Computed => {
                path.truncate(path.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1));
                break;
            }
        }
    }
    path
}

impl CommandTemplate {
    /// Whether the user expects results at `place` on this device. `place` is `~/NAME`, `/tmp/NAME` or `/dev/shm`,
    /// where the command has left a file on its device. Returns `Some(false)` if that seems to be a temporary file, and
    /// `None` if the line does not name the place. `is_own` says that `NAME` is derived from the name of the command's
    /// input file.
    pub fn means_local(&self, place: &str, is_own: bool) -> Option<bool> {
        let words = || self.line.words.iter();
        let mkdirs: Vec<_> = words().filter(|word| word.text() == Some("mkdir")).map(|word| word.command).collect();
        let uses: Vec<_> = words().filter(|word| may_name(word, place) && !mkdirs.contains(&word.command)).collect();

        match uses[..] {
            [] => None,
            [word] => {
                let is_per_file = has_placeholder(word);
                Some(is_own || is_per_file || place.starts_with('~') || std::path::Path::new(place).is_dir())
            }
            // A place that is named several times is taken for a temporary file, which is first written and then read.
            _ => Some(false),
        }
    }

    /// Whether a program looks at the current directory without naming it.
    fn lists_here(&self, program: &TemplateWord) -> bool {
        let mut arguments = self.line.words.iter().filter(|word| is_argument_beside(word, program));
        program.text().is_some_and(|name| LISTERS.contains(&name))
            && arguments.all(|word| word.text().is_some_and(|text| text.starts_with('-')))
    }

    /// Whether the command may look at the files in the directory that the word at this index names.
    fn may_list(&self, at: usize) -> bool {
        let word = &self.line.words[at];
        let program = self.program_of(word);
        let is_last_argument = !self.line.words[at + 1..].iter().any(|later| is_argument_beside(later, word));
        let is_copy_target = COPIERS.contains(&program) && is_last_argument;

        word.role == WordRole::Argument
            && !word.pieces.contains(&WordPiece::Computed)
            && !is_copy_target
            && !BLIND_TO_CONTENT.contains(&program)
    }

    /// The words that may be paths in the command [for a group](Self::for_group) with these names. The value in
    /// `--option=VALUE` counts as a further word. Of a word with a part that the shell computes, only the directory
    /// before that part counts.
    pub fn mentions(&self, names: &[Vec<u8>], number: u64) -> Vec<PathMention> {
        let mut all = Vec::new();
        for (at, word) in self.line.words.iter().enumerate() {
            let path = known_path(word, names, number);
            let access = match word.role {
                WordRole::Program if self.lists_here(word) => {
                    all.push(PathMention {
                        path: b".".to_vec(),
                        access: FileAccess::Any,
                        file: None,
                        is_common: true,
                        may_list: true,
                    });
                    continue;
                }
                // A program without a slash is looked up on the `PATH`, so it names no file here.
                WordRole::Program | WordRole::Keyword if !path.contains(&b'/') => continue,
                // After `set -C`, `>` fails if the file exists. So in a line with `set`, the old file may matter, and
                // the access is `Any`.
                WordRole::Truncated if !self.runs("set") => FileAccess::Truncates,
                WordRole::Appended => FileAccess::Appends,
                _ => FileAccess::Any,
            };

            let is_common = !has_placeholder(word);
            let file = word.pieces.iter().find_map(|piece| match piece {
                WordPiece::Placeholder(string) if string.part != FileNamePart::Number => string.index(0, names.len()),
                _ => None,
            });

            if let Some(equals) = path.iter().position(|byte| *byte == b'=')
                && access == FileAccess::Any
            {
                all.push(PathMention { path: path[equals + 1..].to_vec(), access, file, is_common, may_list: false });
            }

            all.push(PathMention { path, access, file, is_common, may_list: self.may_list(at) });
        }

        all.retain(|mention| !mention.path.is_empty());
        all
    }

    /// Whether two words in a row are a file test such as `-f`, and a name that the shell computes.
    fn tests_computed_name(&self, option: &TemplateWord, name: &TemplateWord) -> bool {
        let is_file_test = option.text().is_some_and(|text| ["-e", "-f", "-d", "-s", "-r"].contains(&text));
        is_file_test && name.pieces.contains(&WordPiece::Computed) && TESTS.contains(&self.program_of(option))
    }

    /// Notices about parts of the command that may look for files which are not sent.
    pub fn doubts(&self) -> Vec<String> {
        let mut all = Vec::new();
        let mut arguments = self.line.words.iter().filter(|word| word.role == WordRole::Argument);
        if arguments.any(|word| word.is_pattern && !word.pieces.contains(&WordPiece::Computed)) && !self.runs("case") {
            all.push(
                "patterns with *, ? or [] match only files that go along, and those that the command writes".to_owned(),
            );
        }

        if self.line.words.windows(2).any(|pair| self.tests_computed_name(&pair[0], &pair[1])) {
            all.push("the command tests a file whose name it computes; only files that it names go along".to_owned());
        }
        all
    }
}
