//! Writes the script for a command and the names of its files.

use super::CommandTemplate;
use crate::command::replacement::{FileNamePart, ReplacementString};
use rc_node_guess::shell::literal::{is_literal, is_plain_program};
use rc_node_guess::shell::values::{assignment, edited, is_plain, quoted, reference};
use rc_node_guess::shell::{ShellQuoting, ShellWord, WordPiece};
use std::collections::BTreeSet;

/// A variable for a replacement string.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct NameVariable {
    /// The index of its file.
    file: usize,
    part: FileNamePart,
    /// The string begins a word. A value that starts with `-` then gets `./` in front, so that no program takes it for
    /// an option.
    begins_word: bool,
}

impl NameVariable {
    fn value(self, names: &[Vec<u8>], number: u64) -> Vec<u8> {
        let value = self.part.of(names.get(self.file).map_or(&[][..], Vec::as_slice), number);
        if self.begins_word && value.starts_with(b"-") { [b"./", &value[..]].concat() } else { value }
    }

    fn name(self) -> String {
        let name = match self.part {
            FileNamePart::Whole => "rc_file",
            FileNamePart::Stem => "rc_stem",
            FileNamePart::Name => "rc_name",
            FileNamePart::Dir => "rc_dir",
            FileNamePart::NameStem => "rc_name_stem",
            FileNamePart::Number => "rc_number",
        };
        let file = if self.file == 0 { String::new() } else { self.file.to_string() };
        format!("{name}{file}{}", if self.begins_word { "_" } else { "" })
    }
}

impl CommandTemplate {
    /// The script of the command [for a group](Self::for_group) with these names and this number.
    pub fn script(&self, names: &[Vec<u8>], number: u64) -> String {
        let (assignments, line) = self.script_parts(names, number);
        assignments + &line
    }

    /// The lines of the [script](Self::script) that assign the names to variables, and the rest, which contains no name.
    pub(crate) fn script_parts(&self, names: &[Vec<u8>], number: u64) -> (String, String) {
        let mut line = String::new();
        let mut used = BTreeSet::new();
        let mut done = 0;
        for found in &self.line.placeholders {
            line.push_str(&self.command[done..found.range.start]);
            done = found.range.end;
            let part = found.value.part;
            let Some(file) = found.value.index(0, names.len()) else {
                // As in GNU parallel, a missing file leaves no word, and the directory of no file is the current one.
                line.push_str(if names.is_empty() && part == FileNamePart::Dir { "." } else { "" });
                continue;
            };

            let begins_word = found.begins_word && part != FileNamePart::Number && !self.has_values;
            let variable = NameVariable { file, part, begins_word };
            used.insert(variable);
            // A number is inserted without quotes, because `$((…))` accepts none and a number needs none. `reference`
            // adds no quotes for `Double`.
            let is_number =
                part == FileNamePart::Number || (self.has_values && is_integer(&variable.value(names, number)));
            let is_bare_number = is_number && found.quoting == ShellQuoting::Bare;
            line.push_str(&reference(
                &variable.name(),
                if is_bare_number { ShellQuoting::Double } else { found.quoting },
            ));
        }

        line.push_str(&self.command[done..]);
        if self.ends_in_background() {
            // All processes of a command are killed when the command ends, so wait for those in the background.
            line.push_str("\nwait $! && wait");
        }

        let assign = |variable: NameVariable| assignment(&variable.name(), &variable.value(names, number));
        (used.into_iter().map(assign).collect(), line)
    }

    /// The command as it is shown to the user, with the names in their places.
    pub fn shown(&self, names: &[Vec<u8>], number: u64) -> String {
        let edits = self.line.placeholders.iter().map(|found| {
            let value = found.value.value(0, names, number).unwrap_or_default();
            let text = String::from_utf8_lossy(&value);
            let word = match found.quoting {
                _ if is_plain(&text) => text.into_owned(),
                ShellQuoting::Single => format!("'{}'", quoted(&value)),
                ShellQuoting::Double => format!("\"{}\"", quoted(&value)),
                _ => quoted(&value),
            };
            (found.range.clone(), word)
        });
        edited(&self.command, edits.collect())
    }

    /// The program and the arguments that the [script](Self::script) would start, if it does nothing else. The device
    /// can then skip the shell, whose start takes half as long as a short command.
    pub fn argv(&self, names: &[Vec<u8>], number: u64) -> Option<Vec<String>> {
        if !is_literal(&self.with_dummy_names()) || !is_plain_program(self.line.words.first()?.text()?) {
            return None;
        }
        self.line.words.iter().map(|word| self.argument(word, names, number)).collect()
    }

    /// The command with an `x` in place of each replacement string.
    fn with_dummy_names(&self) -> String {
        let starts = self.line.placeholders.iter().map(|found| found.range.start).chain([self.command.len()]);
        let ends = [0].into_iter().chain(self.line.placeholders.iter().map(|found| found.range.end));
        let between: Vec<_> = ends.zip(starts).map(|(from, to)| &self.command[from..to]).collect();
        between.join("x")
    }

    /// A word with the names filled in; `None` if it needs a shell or a missing file, or is not UTF-8.
    fn argument(&self, word: &ShellWord<ReplacementString>, names: &[Vec<u8>], number: u64) -> Option<String> {
        let mut argument = String::new();
        for (at, piece) in word.pieces.iter().enumerate() {
            match piece {
                WordPiece::Text(text) => argument.push_str(text),
                WordPiece::Placeholder(string) => {
                    let file = string.index(0, names.len())?;
                    let variable = NameVariable { file, part: string.part, begins_word: at == 0 && !self.has_values };
                    argument.push_str(str::from_utf8(&variable.value(names, number)).ok()?);
                }
                WordPiece::Computed => return None,
            }
        }
        Some(argument)
    }

    /// The most bytes that one more file with this name adds to the script.
    pub fn script_bytes(&self, name: &[u8]) -> usize {
        // The longest name that a variable is expected to have.
        let variable = "rc_name_stem9999_";
        let strings = self.strings().filter(|string| string.is_repeated()).count();
        let words: usize = self.repeated.iter().map(|part| part.len() + 1).sum();
        words + strings * (assignment(variable, name).len() + variable.len())
    }
}

fn is_integer(value: &[u8]) -> bool {
    str::from_utf8(value).is_ok_and(|text| text.parse::<i64>().is_ok())
}
