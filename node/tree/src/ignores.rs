//! Decides which files of a directory are left out: those that `.gitignore` names, as git reads it, and `.git`.
//! `.rcignore` has the same syntax, and wins over both.

use crate::error::TreeError;
use ignore::gitignore::{Gitignore, GitignoreBuilder};
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

/// Longest file with patterns, in bytes.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// The classes of characters that git knows and the crate `ignore` does not.
const NAMED_CLASSES: [(&str, &str); 8] = [
    ("[:alnum:]", "a-zA-Z0-9"),
    ("[:alpha:]", "a-zA-Z"),
    ("[:blank:]", " \t"),
    ("[:digit:]", "0-9"),
    ("[:lower:]", "a-z"),
    ("[:space:]", " \t-\r"),
    ("[:upper:]", "A-Z"),
    ("[:xdigit:]", "0-9a-fA-F"),
];

/// The patterns of one directory.
#[derive(Debug)]
struct DirectoryRules {
    dir: PathBuf,
    own: Option<Gitignore>,
    git: Option<Gitignore>,
    /// The `.gitignore` of the directories above does not apply: a repository begins here, or this is its `.git`.
    is_boundary: bool,
}

/// The patterns of a directory and of those above it, the innermost last.
#[derive(Debug, Default)]
pub(crate) struct IgnoreStack {
    levels: Vec<DirectoryRules>,
    reads_git: bool,
    /// Notices about patterns that have no effect.
    pub(crate) notices: Vec<String>,
}

fn is_repository(dir: &Path) -> bool {
    dir.join(".git").symlink_metadata().is_ok()
}

/// A pattern of git as the crate `ignore` needs it, for which braces list alternatives.
fn translated(line: &str) -> String {
    let line = NAMED_CLASSES.iter().fold(line.to_owned(), |line, (name, ranges)| line.replace(name, ranges));
    let (mut pattern, mut is_escaped, mut is_in_class) = (String::new(), false, false);
    for character in line.chars() {
        match character {
            _ if is_escaped => {}
            '[' | ']' => is_in_class = character == '[',
            '{' | '}' if !is_in_class => pattern.push('\\'),
            _ => {}
        }
        is_escaped = !is_escaped && character == '\\';
        pattern.push(character);
    }
    pattern
}

impl IgnoreStack {
    /// The patterns above a directory, up to the top of its repository. Outside of one there are none, and neither for a
    /// directory that they leave out: the user has named it.
    pub(crate) fn above(top: &Path, reads_git: bool) -> Result<Self, TreeError> {
        let mut stack = Self { reads_git, ..Self::default() };
        let chain: Vec<_> = top.ancestors().collect();
        let repository = chain.iter().position(|dir| is_repository(dir)).unwrap_or(0);
        for at in (0..repository).rev() {
            stack.enter(chain[at + 1])?;
            if stack.is_ignored(chain[at], true) {
                stack.levels.clear();
            }
        }
        Ok(stack)
    }

    /// Reads files with patterns, of which later ones win.
    fn read(&mut self, files: &[PathBuf]) -> Result<Option<Gitignore>, TreeError> {
        let mut rules = None;
        for file in files.iter().filter(|file| fs::metadata(file).is_ok_and(|about| about.is_file())) {
            let mut text = Vec::new();
            let read = File::open(file).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut text));
            if read.map_err(TreeError::read(file))? as u64 > FILE_BYTES_MAX {
                return Err(TreeError::Limit(format!("{} is longer than 1 MiB", file.display())));
            }
            // PowerShell's `>>` adds lines in UTF-16 to any file.
            if text.starts_with(b"\xff\xfe") || text.starts_with(b"\xfe\xff") || text.contains(&0) {
                return Err(TreeError::Invalid(format!(
                    "{} is UTF-16 text, or has such lines; save it as UTF-8",
                    file.display()
                )));
            }
            let builder = rules.get_or_insert_with(|| GitignoreBuilder::new("."));
            let lines = text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&text).split(|byte| *byte == b'\n');
            for (at, line) in lines.enumerate().filter(|(_, line)| !line.starts_with(b"#")) {
                let line = str::from_utf8(line.strip_suffix(b"\r").unwrap_or(line));
                if !line.is_ok_and(|line| builder.add_line(None, &translated(line)).is_ok()) {
                    self.notices.push(format!(
                        "line {} of {} is not a pattern, and is skipped",
                        at + 1,
                        file.display()
                    ));
                }
            }
        }
        let built = rules.map(|builder| builder.build()).transpose();
        built.map_err(|error| TreeError::Invalid(format!("cannot use {}: {error}", files[files.len() - 1].display())))
    }

    /// Adds the patterns of a directory, which is in the one that was entered last.
    pub(crate) fn enter(&mut self, dir: &Path) -> Result<(), TreeError> {
        let is_top = is_repository(dir);
        let exclude = is_top.then(|| dir.join(".git/info/exclude"));
        let of_git: Vec<_> = exclude.into_iter().chain([dir.join(".gitignore")]).filter(|_| self.reads_git).collect();
        let git = self.read(&of_git)?;
        let own = self.read(&[dir.join(".rcignore")])?;
        let is_boundary = is_top || dir.ends_with(".git");
        self.levels.push(DirectoryRules { dir: dir.to_owned(), own, git, is_boundary });
        Ok(())
    }

    pub(crate) fn leave(&mut self) {
        self.levels.pop();
    }

    /// Whether an entry of the directory that was entered last is left out.
    pub(crate) fn is_ignored(&self, path: &Path, is_dir: bool) -> bool {
        let verdict = |level: &DirectoryRules, rules: Option<&Gitignore>| {
            let found = rules?.matched(path.strip_prefix(&level.dir).ok()?, is_dir);
            (!found.is_none()).then(|| found.is_ignore())
        };
        let repository = &self.levels[self.levels.iter().rposition(|level| level.is_boundary).unwrap_or(0)..];
        let own = self.levels.iter().rev().find_map(|level| verdict(level, level.own.as_ref()));
        own.or_else(|| path.ends_with(".git").then_some(true))
            .or_else(|| repository.iter().rev().find_map(|level| verdict(level, level.git.as_ref())))
            .unwrap_or(false)
    }
}
