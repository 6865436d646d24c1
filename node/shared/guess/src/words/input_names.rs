//! Guesses whether a command looks for the input `a/b` at `a/b` or at `b`, and whether a copy at both would disturb it.
//!
//! In this file, `a/b` is the input's *path*, `b` its *name*, and `a` the *top* of the path. The text may be in any
//! language, so it is split at punctuation and not read as a line for the shell.

use super::paths::mentions;
use rc_node_base::file_details::out_matches;

/// Programs that copy everything in a directory.
const ARCHIVERS: [&str; 6] = ["tar", "zip", "7z", "rsync", "restic", "borg"];
/// Programs that read everything in a directory.
const SEARCHERS: [&str; 5] = ["find", "du", "grep", "rg", "pytest"];
/// Further programs and functions that list a directory.
const LISTERS: [&str; 7] = ["ls", "rglob", "listdir", "scandir", "iterdir", "walk", "unittest"];

/// The words of a command and its variables, which the texts of its scripts may follow.
#[derive(Clone, Copy, Debug)]
pub struct CommandText<'a>(pub &'a str);

impl<'a> CommandText<'a> {
    fn words(self) -> impl Iterator<Item = &'a str> {
        self.0.split(|c: char| c.is_whitespace() || "'\";|&()<>".contains(c))
    }

    fn has_any(self, words: &[&str]) -> bool {
        self.words().any(|word| words.contains(&word))
    }

    /// Whether the command seems to copy everything in a directory.
    pub fn archives(self) -> bool {
        self.has_any(&ARCHIVERS)
    }

    /// Whether the command has the word `.`.
    pub fn names_own_directory(self) -> bool {
        self.has_any(&["."])
    }

    /// Whether the command would process both copies of an input, as `tar c .` and `grep -r x .` do.
    pub fn would_see_twice(self) -> bool {
        self.names_own_directory() && (self.archives() || self.has_any(&SEARCHERS))
    }

    /// The text of one of the command's scripts. Unless the script is for a shell, it loses each `*` that is an operator
    /// and not a pattern.
    pub fn without_operators(self, name: &str, script: String) -> String {
        let is_shell = name.ends_with(".sh")
            || self.has_any(&["sh", "bash"])
            || script.lines().next().is_some_and(|line| line.ends_with("sh"));
        if is_shell {
            return script;
        }
        script.replace(" * ", " ").replace(" ** ", " ").replace(")*(", " ").replace("import *", "")
    }

    /// The byte offset of the first mention of this path, or of a path below it.
    pub fn mention(self, path: &str) -> Option<usize> {
        mentions(self.0, path).next()
    }

    /// The byte offset of the first mention of a path, or else of the first pattern that matches the path.
    pub fn use_of(self, path: &str) -> Option<usize> {
        if let Some(at) = self.mention(path) {
            return Some(at);
        }
        let pattern = self.patterns().find(|word| out_matches(word.as_bytes(), path.as_bytes()))?;
        self.0.find(pattern)
    }

    /// Whether a second copy of the input at `path` could only do harm. That is so if the command creates the top
    /// directory of `path`, and would fail because it exists. It is also so if the command mentions neither the path
    /// nor the name, and lists its own directory, where it would come across the copy.
    pub fn needs_only_name(self, path: &str, name: &str) -> bool {
        let top = path.split('/').next().unwrap_or_default();
        let by_pattern = self
            .patterns()
            .any(|word| word.contains('/') && !word.contains("**") && out_matches(word.as_bytes(), path.as_bytes()));
        let knows_path = self.mention(top).is_some() || self.identifiers().any(|word| word == top) || by_pattern;
        self.makes(top) || (self.would_list(top) && !knows_path && self.mention(name).is_none())
    }

    fn identifiers(self) -> impl Iterator<Item = &'a str> {
        self.0.split(|c: char| !c.is_alphanumeric() && c != '_')
    }

    fn patterns(self) -> impl Iterator<Item = &'a str> {
        self.words().map(|word| word.trim_start_matches("./")).filter(|word| word.contains('*'))
    }

    /// Whether the command creates this very directory, and so fails if it exists.
    pub fn makes(self, dir: &str) -> bool {
        self.words()
            .zip(self.words().skip(1))
            .any(|(first, next)| first == "mkdir" && next.trim_end_matches('/') == dir)
    }

    /// Whether the command would come across a further directory with this name.
    pub fn would_list(self, dir: &str) -> bool {
        self.patterns().any(|word| word.starts_with("**/") || out_matches(word.as_bytes(), dir.as_bytes()))
            || self.has_any(&SEARCHERS)
            || self.identifiers().any(|word| LISTERS.contains(&word))
    }
}
