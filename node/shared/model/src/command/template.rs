//! Turns a shell command with replacement strings into a script. A name never becomes part of the command's text: it is
//! the value of a variable, so that the shell runs nothing that a name contains, whatever the quotes around it.

mod mentions;
mod repeat;
mod script;

pub use rc_node_guess::shell::values::quoted;

use super::map_error::MapError;
use super::replacement::{FileNamePart, ReplacementString, UnknownString};
use rc_node_guess::shell::{ShellLine, ShellQuoting, ShellWord, WordPiece, WordRole, takes_line};
use rc_node_guess::words::map_line::{backslashes_after_echo, leaves_background_programs};
use rc_node_guess::words::variables::unsent_variables;
use repeat::QuotedCommand;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

/// The things that a command can do with a file that it names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum FileAccess {
    /// It may be read, changed or removed.
    Any,
    /// It stands after `>`.
    Truncates,
    /// It stands after `>>`.
    Appends,
}

/// A word of the command for one file, which may be a path.
#[derive(Debug, PartialEq, Eq)]
pub struct PathMention {
    /// The word, with the parts of the name filled in.
    pub path: Vec<u8>,
    /// How the command uses it.
    pub access: FileAccess,
    /// The index of the first file whose name is in it. `None` if it is the same for all commands, or has only `{#}`.
    pub file: Option<usize>,
    /// It is the same for all commands.
    pub is_common: bool,
    /// If it is a directory, the command may look at the files in it.
    pub may_list: bool,
}

/// A command for each of many files, or for each group of them.
#[derive(Clone, Debug)]
pub struct CommandTemplate {
    command: String,
    line: ShellLine<ReplacementString>,
    /// The most files or single values that the command gets. With several lists, each combination counts once for each
    /// list.
    positions: usize,
    /// The number of values in each [combination](super::values).
    lists: usize,
    /// The words need not be files, and reach the command unchanged.
    has_values: bool,
    /// The parts of the command that are repeated for each file of a group.
    repeated: Vec<Range<usize>>,
    /// Notices about replacement strings that GNU parallel treats in another way.
    notices: Vec<String>,
}

/// The notice for an unsent variable, if it is exported here.
pub fn notice_if_exported(name: &str) -> Option<String> {
    // The device sets these, too. `unsent_variables` cannot skip them: `RC_` is only a prefix, and `HOME` has to count as
    // unsent, because `map` has a notice of its own for it.
    if name == "HOME" || name.starts_with("RC_") {
        return None;
    }

    std::env::var_os(name).map(|_| format!("${name} does not go along; to send it, add --env {name}"))
}

/// Whether a word contains a replacement string for which `is_wanted` holds.
fn has_string(word: &ShellWord<ReplacementString>, is_wanted: fn(ReplacementString) -> bool) -> bool {
    word.pieces.iter().any(|piece| matches!(piece, WordPiece::Placeholder(string) if is_wanted(*string)))
}

/// Whether a word is the target of a redirection, and is repeated for each file of a group.
fn is_repeated_redirection(word: &ShellWord<ReplacementString>) -> bool {
    matches!(word.role, WordRole::Truncated | WordRole::Appended | WordRole::Input)
        && has_string(word, ReplacementString::is_repeated)
}

/// The parts of a command that are repeated for each file of a group. Adds a notice wherever GNU parallel would repeat more.
fn repeated_parts(
    command: &QuotedCommand<'_>,
    line: &ShellLine<ReplacementString>,
    notices: &mut Vec<String>,
) -> Vec<Range<usize>> {
    let mut repeated = Vec::new();
    let mut done = 0;
    for found in line.placeholders.iter().filter(|found| found.value.is_repeated()) {
        if found.range.start < done {
            continue;
        }

        let wide = command.between_blanks(&found.range, done);
        let part = command.repeatable(&found.range, &wide);
        if part != wide {
            let part = &command.text[part.clone()];
            let wide = command.text[wide].replace('\n', "\\n");
            notices.push(format!("only {part} is repeated for each file; GNU parallel would repeat all of {wide}"));
        }
        done = part.end;
        repeated.push(part);
    }
    repeated
}

impl CommandTemplate {
    /// Reads a command that gets at most `group_size` files. Without any replacement string, their names become its
    /// last words.
    pub fn read(command: &str, group_size: usize) -> Result<Self, MapError> {
        Self::read_for_lists(command, group_size, 0)
    }

    /// Reads a command for the [combinations](super::values) of `lists` lists of values; `lists` is 0 if the command
    /// gets no combinations. `group_size` counts single values.
    pub fn read_for_lists(command: &str, group_size: usize, lists: usize) -> Result<Self, MapError> {
        let command = command.trim_end();
        if command.is_empty() {
            return Err(MapError::usage("the command is empty", "e.g. rc-node map 'wc -l {}' *.txt"));
        }

        let mut template = Self::read_exactly(command, group_size, lists)?;
        if template.line.placeholders.is_empty() && group_size > 0 {
            template = Self::read_exactly(&format!("{command} {{}}"), group_size, lists)?;
        }
        template.check().map(|()| template)
    }

    /// Reads a command without adding `{}` to it.
    fn read_exactly(text: &str, group_size: usize, lists: usize) -> Result<Self, MapError> {
        let mut unknown = Vec::new();
        let mut command = QuotedCommand { text, quotes: vec![None; text.len() + 1] };
        command.quotes[text.len()] = Some(ShellQuoting::Bare);
        // The closure finds the replacement string at a byte. It also records the quotes there, and the unknown strings.
        let line = ShellLine::read(text, |at, quoting| {
            command.quotes[at] = Some(quoting);
            let unknown_here = UnknownString::at(text, at);

            // A bare position such as `{2}` may also be code for another program, such as a repetition in a regular
            // expression. It is not replaced after `$`, `]` or `)`, where `unknown_here` is `None`. Unless the command
            // has lists, it is not replaced in single quotes either, which usually hold such code.
            let is_outside_code = lists > 0 || matches!(quoting, ShellQuoting::Bare | ShellQuoting::Double);
            let found = ReplacementString::at(&text[at..], group_size).filter(|(string, _)| {
                let is_bare_position = string.part == FileNamePart::Whole && string.position > Some(0);
                !is_bare_position || (unknown_here.is_some() && is_outside_code)
            });

            if found.is_none()
                && let Some(string) = unknown_here
            {
                unknown.push((string, quoting));
            }
            found
        });

        if let Some((string, _)) =
            unknown.iter().find(|(string, quoting)| string.is_certain || *quoting == ShellQuoting::Bare)
        {
            return Err(string.refusal());
        }

        let mut notices: Vec<_> = unknown.into_iter().map(|(string, _)| string.notice()).collect();
        let repeated = if group_size > 1 { repeated_parts(&command, &line, &mut notices) } else { Vec::new() };
        Ok(Self {
            command: text.to_owned(),
            line,
            positions: group_size,
            lists: lists.max(1),
            has_values: false,
            repeated,
            notices,
        })
    }

    /// Refuses replacement strings in places where they cannot work.
    fn check(&self) -> Result<(), MapError> {
        // The inner shell would read the name as a part of its command.
        let nested = self.line.words.windows(3).any(|words| {
            let texts = words[0].text().zip(words[1].text());
            texts.is_some_and(|(program, option)| takes_line(program, option))
                && has_string(&words[2], |string| string.part != FileNamePart::Number)
        });
        if nested {
            let hint = "leave out `sh -c`: the command runs in a shell already";
            return Err(MapError::usage("with `sh -c`, parts of a file's name could run as commands", hint));
        }

        if self.line.placeholders.iter().any(|found| found.quoting == ShellQuoting::Document) {
            let hint = "write it with printf, and pass it on with a pipe";
            return Err(MapError::usage("a here-document cannot contain the name of a file", hint));
        }

        if self.positions > 1 && self.line.words.iter().any(is_repeated_redirection) {
            let hint = "name it after the group, as in > {#}.txt or > {1.}.txt; or loop: for f in {} ; do … > \"$f.txt\"; done";
            return Err(MapError::usage(
                "< and > take one file, but with -N or several lists this word is repeated",
                hint,
            ));
        }
        Ok(())
    }

    /// The most files or combinations of values that the command gets.
    pub const fn group_size(&self) -> usize {
        self.positions / self.lists
    }

    /// The most files or single values that the command gets.
    pub const fn positions(&self) -> usize {
        self.positions
    }

    /// The same command for values, which need not be files.
    pub fn for_values(&self) -> Self {
        Self { has_values: true, ..self.clone() }
    }

    /// Whether the command gets values in place of files.
    pub const fn has_values(&self) -> bool {
        self.has_values
    }

    /// The command for a group of `count` files, in which each replacement string has the position of its file.
    pub fn for_group(&self, count: usize) -> Cow<'_, Self> {
        if count < 2 {
            return Cow::Borrowed(self);
        }

        // Each part of the command in its new order, with the position of its file if it is a repetition.
        let mut parts = Vec::new();
        let mut done = 0;
        for part in &self.repeated {
            parts.push((done..part.start, None));
            parts.extend((1_isize..).take(count).map(|position| (part.clone(), Some(position))));
            done = part.end;
        }
        parts.push((done..self.command.len(), None));

        let mut command = String::new();
        // The replacement strings of the new command with their lengths, by their byte offsets.
        let mut strings = BTreeMap::new();
        for (part, position) in parts {
            // A space separates the repetitions.
            if position > Some(1) {
                command.push(' ');
            }
            for found in self.line.placeholders.iter().filter(|found| part.contains(&found.range.start)) {
                let string = ReplacementString { position: found.value.position.or(position), ..found.value };
                strings.insert(command.len() + found.range.start - part.start, (string, found.range.len()));
            }
            command.push_str(&self.command[part]);
        }

        let line = ShellLine::read(&command, |at, _| strings.get(&at).copied());
        Cow::Owned(Self { command, line, repeated: Vec::new(), notices: Vec::new(), ..*self })
    }

    /// The replacement strings of the command.
    pub fn strings(&self) -> impl Iterator<Item = ReplacementString> {
        self.line.placeholders.iter().map(|found| found.value)
    }

    /// Whether the command ends by starting a program with `&`.
    fn ends_in_background(&self) -> bool {
        self.line.operators.contains("&") && self.command.ends_with('&')
    }

    /// Whether the command has syntax that `sh` lacks.
    pub const fn needs_bash(&self) -> bool {
        self.line.needs_bash
    }

    /// Notices about parts of the command that mean something else on the devices than locally. `sent` has the names of
    /// the variables that are sent.
    pub fn differences(&self, sent: &[&str]) -> Vec<String> {
        let mut all = self.notices.clone();

        for name in unsent_variables(&self.line, sent) {
            if name == "HOME" {
                all.push(
                    "~ and $HOME are an empty directory on the device, and files in it do not come back".to_owned(),
                );
            } else if name.starts_with("PARALLEL_") {
                all.push(format!("${name} is set only by GNU parallel"));
            } else {
                all.extend(notice_if_exported(name));
            }
        }

        for _ in backslashes_after_echo(&self.line) {
            all.push("a backslash after `echo` means something else in sh than in bash; use printf".to_owned());
        }

        if leaves_background_programs(&self.line, &self.command) && !self.ends_in_background() {
            all.push("programs that were started with & are killed when the command ends; add `wait`".to_owned());
        }
        all
    }
}

#[cfg(test)]
mod tests;
