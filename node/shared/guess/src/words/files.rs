//! Finds the words of a single command that may be files or directories. The caller checks which of them exist.

use super::COPIERS;
use crate::shell::{ShellLine, ShellWord, WordPiece, WordRole};

/// Words after which a directory has to exist.
const BEFORE_DIRECTORY: [&str; 4] = ["cd", "-C", "--outdir", "-path"];

/// The words of a command.
#[derive(Debug, Default)]
pub struct CommandWords(Vec<ShellWord<()>>);

impl CommandWords {
    /// The words of a line for the shell.
    pub fn of_line(line: &str) -> Self {
        Self(ShellLine::plain(line).words)
    }

    /// Appends the words of an `argv`.
    pub fn add_argv(&mut self, argv: Vec<String>) {
        self.0.extend(argv.into_iter().enumerate().map(|(at, word)| ShellWord {
            pieces: vec![WordPiece::Text(word)],
            role: if at == 0 { WordRole::Program } else { WordRole::Argument },
            // `argv` counts as one more simple command, whose number no command of the line has.
            command: usize::MAX,
            is_pattern: false,
        }));
    }

    /// The words after `>>`.
    pub fn appended(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter(|word| word.role == WordRole::Appended).filter_map(ShellWord::text)
    }

    /// All words but those after `>>`.
    pub fn not_appended(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter(|word| word.role != WordRole::Appended).filter_map(ShellWord::text)
    }

    /// The words that may be files. A program without a slash is looked up on the `PATH`, and does not count.
    pub fn possible_files(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|word| word.text().filter(|text| word.role != WordRole::Program || text.contains('/')))
    }

    /// The words of the commands that run `mkdir`.
    pub fn made_directories(&self) -> impl Iterator<Item = &str> {
        let makers = self.commands_running(&["mkdir"]);
        self.0.iter().filter(move |word| makers.contains(&word.command)).filter_map(ShellWord::text)
    }

    /// The directories that the command may expect: `enc` of `cp a enc/a`, `cp a enc` and `cd enc`.
    pub fn possible_directories(&self) -> Vec<&str> {
        let copiers = self.commands_running(&COPIERS);

        let mut found = Vec::new();
        for (at, word) in self.0.iter().enumerate() {
            let Some(WordPiece::Text(text)) = word.pieces.first() else { continue };
            let text = text.split_once('=').map_or(text.as_str(), |(_, value)| value);
            let follows_directory_word =
                self.0[..at].last().and_then(ShellWord::text).is_some_and(|before| BEFORE_DIRECTORY.contains(&before));

            if word.text().is_some() && (follows_directory_word || copiers.contains(&word.command)) {
                found.push(text);
            }
            found.extend(text.rsplit_once('/').map(|(parent, _)| parent));
        }
        found
    }

    /// The numbers of the simple commands that run one of these programs.
    fn commands_running(&self, programs: &[&str]) -> Vec<usize> {
        let program_words = self.0.iter().filter(|word| word.role == WordRole::Program);
        let matching = program_words.filter(|word| word.text().is_some_and(|text| programs.contains(&text)));
        matching.map(|word| word.command).collect()
    }
}
