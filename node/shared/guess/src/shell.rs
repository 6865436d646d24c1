//! Reads a line for the shell as far as that is possible without running it: its words, their roles, and the syntax that
//! only bash has. Accepts any text; the shell itself reports syntax errors. Knows nothing of files and tasks.

pub mod literal;
mod reader;
pub mod values;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Programs that run the text after `-c` as a line.
const SHELLS: [&str; 5] = ["sh", "bash", "dash", "ksh", "zsh"];

/// The quotes around a place in the line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub enum ShellQuoting {
    Bare,
    Single,
    Double,
    /// The text of a here-document.
    Document,
}

/// A part of the line that the caller replaces before the shell reads it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct ShellPlaceholder<T> {
    pub value: T,
    /// Its bytes in the line.
    pub range: Range<usize>,
    pub quoting: ShellQuoting,
    /// It begins a word, which a program could take for an option.
    pub begins_word: bool,
}

/// A piece of a word.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub enum WordPiece<T> {
    /// Text without its quotes.
    Text(String),
    Placeholder(T),
    /// A variable, `~` or the output of a command.
    Computed,
}

/// The role of a word in its command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub enum WordRole {
    Program,
    /// `if`, `then` and others that a program follows.
    Keyword,
    /// `NAME=VALUE` before the program.
    Assignment,
    Argument,
    /// The file after `>`.
    Truncated,
    /// The file after `>>`.
    Appended,
    /// The file after `<`.
    Input,
}

/// A word of the line.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct ShellWord<T> {
    pub pieces: Vec<WordPiece<T>>,
    pub role: WordRole,
    /// The number of the simple command that it belongs to.
    pub command: usize,
    /// It has `*`, `?` or `[…]` outside of quotes.
    pub is_pattern: bool,
}

impl<T> ShellWord<T> {
    /// The word, if it consists of text alone.
    pub fn text(&self) -> Option<&str> {
        match &self.pieces[..] {
            [WordPiece::Text(text)] => Some(text),
            _ => None,
        }
    }

    /// Whether the caller replaces a part of it.
    pub fn has_placeholder(&self) -> bool {
        self.pieces.iter().any(|piece| matches!(piece, WordPiece::Placeholder(_)))
    }

    /// Whether the shell computes a part of it.
    pub fn is_computed(&self) -> bool {
        self.pieces.iter().any(|piece| matches!(piece, WordPiece::Computed))
    }
}

/// The connection of a simple command to an earlier one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CommandLink {
    /// The number of the earlier command.
    pub(crate) from: usize,
    /// The operator or parenthesis between the two; `None` if the command is the first one inside the earlier command.
    pub(crate) operator: Option<&'static str>,
}

/// A line for the shell, with placeholders of type `T`.
#[derive(Clone, Debug)]
pub struct ShellLine<T = ()> {
    /// In the order in which they end.
    pub words: Vec<ShellWord<T>>,
    /// In the order of the line.
    pub placeholders: Vec<ShellPlaceholder<T>>,
    /// The variables that it reads; `~` counts as `HOME`.
    pub variables: BTreeSet<String>,
    /// The operators that it uses, such as `||` and `>>`.
    pub operators: BTreeSet<&'static str>,
    /// It has syntax that a POSIX shell refuses or, worse, reads in another way.
    pub needs_bash: bool,
    /// For each simple command, by its number. The first command follows itself.
    pub(crate) links: Vec<CommandLink>,
    /// For each variable, the number of words that end before it is first read.
    first_reads: BTreeMap<String, usize>,
}

impl ShellLine {
    /// Reads a line without placeholders.
    pub fn plain(line: &str) -> Self {
        Self::read(line, |_, _| None)
    }
}

impl<T: Copy> ShellLine<T> {
    /// Reads a line. `find` returns the placeholder that begins at a byte of the line, and its length.
    pub fn read(line: &str, find: impl FnMut(usize, ShellQuoting) -> Option<(T, usize)>) -> Self {
        reader::read(line, find)
    }

    /// The index of the word in which the line first reads a variable.
    pub fn first_reader(&self, variable: &str) -> Option<usize> {
        self.first_reads.get(variable).copied()
    }

    /// The programs that the line names literally.
    pub fn programs(&self) -> impl Iterator<Item = &str> {
        self.words.iter().filter(|word| word.role == WordRole::Program).filter_map(ShellWord::text)
    }

    /// Whether the line names this program literally.
    pub fn runs(&self, program: &str) -> bool {
        self.programs().any(|named| named == program)
    }

    /// The program of the simple command that a word belongs to; empty unless the line names it literally.
    pub(crate) fn program_of(&self, word: &ShellWord<T>) -> &str {
        let mut same_command = self.words.iter().filter(|other| other.command == word.command);
        same_command.find(|other| other.role == WordRole::Program).and_then(ShellWord::text).unwrap_or_default()
    }
}

/// Whether a program is a POSIX shell, or a script for one.
pub fn is_shell_or_script(program: &str) -> bool {
    let name = program.rsplit('/').next().unwrap_or_default();
    SHELLS.contains(&name.rsplit('.').next().unwrap_or_default())
}

/// Whether two words are a shell and the option after which it takes a line.
pub fn takes_line(program: &str, option: &str) -> bool {
    let is_shell = SHELLS.contains(&program.rsplit('/').next().unwrap_or_default());
    is_shell && option.starts_with('-') && option.ends_with('c')
}

/// The line of a command such as `sh -c LINE`.
pub fn line_of<S: AsRef<str>>(argv: &[S]) -> Option<&str> {
    match argv {
        [program, option, line, ..] if takes_line(program.as_ref(), option.as_ref()) => Some(line.as_ref()),
        _ => None,
    }
}

/// Whether a command gives `sh` a line with `&>`, which only bash reads as a redirection.
pub fn has_bash_redirection(argv: &[String]) -> bool {
    let line = line_of(argv).filter(|line| line.contains("&>") && argv[0].rsplit('/').next() == Some("sh"));
    line.is_some_and(|line| ShellLine::plain(line).operators.iter().any(|operator| operator.starts_with("&>")))
}

/// The first line of a script without its `#!`; `None` if the script does not begin with `#!`.
pub fn shebang(script: &str) -> Option<&str> {
    script.lines().next()?.strip_prefix("#!")
}

#[cfg(test)]
mod tests;
