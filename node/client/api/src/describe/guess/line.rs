//! Finds the files that the line of `map` seems to use.

use super::COPIERS;
use crate::describe::replacement::{FileNamePart, ReplacementString};
use crate::describe::template::{CommandTemplate, FileAccess, PathMention};
use rc_node_base::shell::{ShellWord, WordPiece, WordRole};

/// Programs for which it makes no difference what is in a directory that they name.
const BLIND_TO_CONTENT: [&str; 6] = ["mkdir", "cd", "test", "[", "echo", "printf"];
const TESTS: [&str; 3] = ["test", "[", "[["];
/// Programs that look at the current directory if they get no other one.
const LISTERS: [&str; 5] = ["ls", "du", "find", "tree", "make"];

impl CommandTemplate {
    /// Whether the command line means `~/NAME`, `/tmp/NAME` or `/dev/shm` as a place for results, and not as a temporary
    /// file; `None` if it does not tell. `is_own`: the name is made from that of the command's file.
    pub fn means_local(&self, place: &str, is_own: bool) -> Option<bool> {
        let makers = self.line.words.iter().filter(|word| word.text() == Some("mkdir"));
        let makers: Vec<_> = makers.map(|word| word.command).collect();
        let leads_there = |word: &&ShellWord<ReplacementString>| {
            let start = match &word.pieces[..] {
                [WordPiece::Computed, WordPiece::Text(rest), ..] => format!("~{rest}"),
                [WordPiece::Text(start), ..] => start.rsplit('=').next().unwrap_or_default().to_owned(),
                _ => return false,
            };
            start.len() > 1
                && (place.starts_with(&start) || start.starts_with(place))
                && !makers.contains(&word.command)
        };

        match self.line.words.iter().filter(leads_there).collect::<Vec<_>>()[..] {
            [] => None,
            [word] => {
                let is_per_file = word.pieces.iter().any(|piece| matches!(piece, WordPiece::Placeholder(_)));
                Some(is_own || is_per_file || place.starts_with('~') || std::path::Path::new(place).is_dir())
            }
            // A temporary file is named again, when it is read.
            _ => Some(false),
        }
    }

    /// Whether a program looks at the current directory without naming it.
    fn lists_here(&self, program: &ShellWord<ReplacementString>) -> bool {
        let is_own =
            |word: &&ShellWord<ReplacementString>| word.command == program.command && word.role == WordRole::Argument;
        let mut arguments = self.line.words.iter().filter(is_own);
        program.text().is_some_and(|name| LISTERS.contains(&name))
            && arguments.all(|word| word.text().is_some_and(|text| text.starts_with('-')))
    }

    /// The words of the command [for a group](Self::for_group) with these names. An option's value counts as a word, and so does the directory before a
    /// part that only the shell knows.
    pub fn mentions(&self, names: &[Vec<u8>], number: u64) -> Vec<PathMention> {
        let mut all = Vec::new();
        for (at, word) in self.line.words.iter().enumerate() {
            let known = word.pieces.iter().map_while(|piece| match piece {
                WordPiece::Text(text) => Some(text.clone().into_bytes()),
                WordPiece::Placeholder(string) => Some(string.value(0, names, number).unwrap_or_default()),
                WordPiece::Computed => None,
            });

            let mut path: Vec<u8> = known.flatten().collect();
            let is_whole = !word.pieces.contains(&WordPiece::Computed);
            if !is_whole {
                path.truncate(path.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1));
            }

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
                WordRole::Program | WordRole::Keyword if !path.contains(&b'/') => continue,
                // After `set -C`, the shell looks whether the file exists.
                WordRole::Truncated if !self.runs("set") => FileAccess::Truncates,
                WordRole::Appended => FileAccess::Appends,
                _ => FileAccess::Any,
            };

            let is_common = !word.pieces.iter().any(|piece| matches!(piece, WordPiece::Placeholder(_)));
            let file = word.pieces.iter().find_map(|piece| match piece {
                WordPiece::Placeholder(string) if string.part != FileNamePart::Number => string.index(0, names.len()),
                _ => None,
            });
            let is_argument = |other: &ShellWord<ReplacementString>| {
                other.command == word.command && other.role == WordRole::Argument
            };
            let program = self.program_of(word);
            let is_target = COPIERS.contains(&program) && !self.line.words[at + 1..].iter().any(is_argument);
            let may_list = is_whole && is_argument(word) && !is_target && !BLIND_TO_CONTENT.contains(&program);

            if let Some(equals) = path.iter().position(|byte| *byte == b'=')
                && access == FileAccess::Any
            {
                all.push(PathMention { path: path[equals + 1..].to_vec(), access, file, is_common, may_list: false });
            }

            all.push(PathMention { path, access, file, is_common, may_list });
        }

        all.retain(|mention| !mention.path.is_empty());
        all
    }

    /// Notices about parts of the command that may look for files which do not go along.
    pub fn doubts(&self) -> Vec<String> {
        let mut all = Vec::new();
        let mut arguments = self.line.words.iter().filter(|word| word.role == WordRole::Argument);
        if arguments.any(|word| word.is_pattern && !word.pieces.contains(&WordPiece::Computed)) && !self.runs("case") {
            all.push(
                "patterns with *, ? or [] match only files that go along, and those that the command writes".to_owned(),
            );
        }

        let tests_computed = |pair: &[ShellWord<ReplacementString>]| {
            let is_test = pair[0].text().is_some_and(|text| ["-e", "-f", "-d", "-s", "-r"].contains(&text));
            is_test && pair[1].pieces.contains(&WordPiece::Computed) && TESTS.contains(&self.program_of(&pair[0]))
        };
        if self.line.words.windows(2).any(tests_computed) {
            all.push("the command tests a file whose name it computes; only files that it names go along".to_owned());
        }
        all
    }
}
