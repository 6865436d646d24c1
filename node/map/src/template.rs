//! Turns a shell command with replacement strings into a script. A name never becomes part of the command's text: it is
//! the value of a variable, so that the shell runs nothing that a name contains, whatever the quotes around it.

use crate::error::MapError;
use crate::replacement::{FileNamePart, UnknownString};
use rc_node_base::shell::{ShellLine, ShellPlaceholder, ShellQuoting, ShellWord, WordPiece, WordRole, takes_line};
use std::collections::BTreeSet;

/// Programs that put files into a directory if their last argument is one, and otherwise create a file of that name.
pub const COPIERS: [&str; 4] = ["cp", "mv", "ln", "install"];
/// Variables that a command has on every device, or that say nothing there.
const DEVICE_VARIABLES: [&str; 8] = ["PATH", "PWD", "OLDPWD", "TMPDIR", "LANG", "IFS", "SHLVL", "_"];
/// Programs for which it makes no difference what is in a directory that they name.
const BLIND_TO_CONTENT: [&str; 6] = ["mkdir", "cd", "test", "[", "echo", "printf"];
const TESTS: [&str; 3] = ["test", "[", "[["];
/// Programs that look at the current directory if they get no other one.
const LISTERS: [&str; 5] = ["ls", "du", "find", "tree", "make"];

/// A replacement string in the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ReplacementUse {
    part: FileNamePart,
    /// It begins a word, which a program could take for an option.
    begins: bool,
}

impl ReplacementUse {
    fn of(found: &ShellPlaceholder<FileNamePart>) -> Self {
        Self { part: found.value, begins: found.begins_word && found.value != FileNamePart::Number }
    }

    fn variable(self) -> String {
        let name = match self.part {
            FileNamePart::Whole => "rc_file",
            FileNamePart::Stem => "rc_stem",
            FileNamePart::Name => "rc_name",
            FileNamePart::Dir => "rc_dir",
            FileNamePart::NameStem => "rc_name_stem",
            FileNamePart::Number => "rc_number",
        };
        if self.begins { format!("{name}_") } else { name.to_owned() }
    }
}

/// The things that a command can do with a file that it names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
    /// It is the same for all files.
    pub is_common: bool,
    /// If it is a directory, the command may look at the files in it.
    pub may_list: bool,
}

/// A command for each of many files.
#[derive(Debug)]
pub struct CommandTemplate {
    script: String,
    used: BTreeSet<ReplacementUse>,
    line: ShellLine<FileNamePart>,
    /// Notices about replacement strings that stay as they are.
    left: Vec<String>,
}

impl CommandTemplate {
    /// Reads a command. Without any replacement string, the file's name becomes its last word.
    pub fn read(command: &str) -> Result<Self, MapError> {
        let command = command.trim_end();
        if command.is_empty() {
            return Err(MapError::usage("the command is empty", "e.g. rc-node map 'wc -l {}' *.txt"));
        }
        let template = Self::read_exactly(command)?;
        if template.used.is_empty() { Self::read_exactly(&format!("{command} {{}}")) } else { Ok(template) }
    }

    fn read_exactly(command: &str) -> Result<Self, MapError> {
        let mut unknown = Vec::new();
        let line = ShellLine::read(command, |at, quoting| {
            match UnknownString::at(command, at) {
                // Single quotes hold the code of other programs.
                Some(string)
                    if string.text == "{1}" && matches!(quoting, ShellQuoting::Bare | ShellQuoting::Double) =>
                {
                    return Some((FileNamePart::Whole, string.text.len()));
                }
                string => unknown.extend(string.map(|string| (string, quoting))),
            }
            FileNamePart::at(&command[at..])
        });
        if let Some((string, _)) =
            unknown.iter().find(|(string, quoting)| string.is_certain || *quoting == ShellQuoting::Bare)
        {
            return Err(string.refusal());
        }
        // The inner shell would read the name as a part of its command.
        let nested = line.words.windows(3).any(|words| {
            let named = |piece: &WordPiece<FileNamePart>| {
                matches!(piece, WordPiece::Placeholder(part) if *part != FileNamePart::Number)
            };
            let texts = words[0].text().zip(words[1].text());
            texts.is_some_and(|(program, option)| takes_line(program, option)) && words[2].pieces.iter().any(named)
        });
        if nested {
            let hint = "leave out `sh -c`: the command runs in a shell already";
            return Err(MapError::usage("with `sh -c`, parts of a file's name could run as commands", hint));
        }
        let (mut script, mut done) = (String::new(), 0);
        for found in &line.placeholders {
            let value = format!("${{{}}}", ReplacementUse::of(found).variable());
            script.push_str(&command[done..found.range.start]);
            done = found.range.end;
            script.push_str(&match found.quoting {
                ShellQuoting::Document => {
                    let hint = "write it with printf, and pass it on with a pipe";
                    return Err(MapError::usage("a here-document cannot contain the name of a file", hint));
                }
                ShellQuoting::Single => format!("'\"{value}\"'"),
                // Arithmetic takes no quotes, and a number needs none.
                ShellQuoting::Bare if found.value != FileNamePart::Number => format!("\"{value}\""),
                _ => value,
            });
        }
        script.push_str(&command[done..]);
        if line.operators.contains("&") && command.ends_with('&') {
            // Every process of a command ends with it.
            script.push_str("\nwait $! && wait");
        }
        let used = line.placeholders.iter().map(ReplacementUse::of).collect();
        Ok(Self { script, used, line, left: unknown.into_iter().map(|(string, _)| string.notice()).collect() })
    }

    /// The script for one file.
    pub fn script(&self, name: &[u8], number: u64) -> String {
        let mut script = String::new();
        for used in &self.used {
            let mut value = used.part.of(name, number);
            if used.begins && value.starts_with(b"-") {
                value = [b"./", &value[..]].concat();
            }
            script.push_str(&assignment(&used.variable(), &value));
        }
        script + &self.script
    }

    /// Whether the command has this replacement string.
    pub fn uses(&self, part: FileNamePart) -> bool {
        self.used.iter().any(|used| used.part == part)
    }

    /// Whether the command has syntax that `sh` lacks.
    pub const fn needs_bash(&self) -> bool {
        self.line.needs_bash
    }

    /// Whether the command may look at files that it does not name: by patterns, or by names that it computes.
    pub fn has_unknown_paths(&self) -> bool {
        self.line.words.iter().any(|word| word.is_pattern || word.pieces.contains(&WordPiece::Computed))
    }

    fn runs(&self, program: &str) -> bool {
        self.line.programs().any(|named| named == program)
    }

    fn program_of(&self, word: &ShellWord<FileNamePart>) -> &str {
        let is_it = |other: &&ShellWord<FileNamePart>| other.command == word.command && other.role == WordRole::Program;
        self.line.words.iter().find(is_it).and_then(ShellWord::text).unwrap_or_default()
    }

    /// Whether a program looks at the current directory without naming it.
    fn lists_here(&self, program: &ShellWord<FileNamePart>) -> bool {
        let is_own =
            |word: &&ShellWord<FileNamePart>| word.command == program.command && word.role == WordRole::Argument;
        let mut arguments = self.line.words.iter().filter(is_own);
        program.text().is_some_and(|name| LISTERS.contains(&name))
            && arguments.all(|word| word.text().is_some_and(|text| text.starts_with('-')))
    }

    /// The words of the command for one file. An option's value counts as a word, and so does the directory before a
    /// part that only the shell knows.
    pub fn mentions(&self, name: &[u8], number: u64) -> Vec<PathMention> {
        let mut all = Vec::new();
        for (at, word) in self.line.words.iter().enumerate() {
            let known = word.pieces.iter().map_while(|piece| match piece {
                WordPiece::Text(text) => Some(text.clone().into_bytes()),
                WordPiece::Placeholder(part) => Some(part.of(name, number)),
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
            let is_argument =
                |other: &ShellWord<FileNamePart>| other.command == word.command && other.role == WordRole::Argument;
            let program = self.program_of(word);
            let is_target = COPIERS.contains(&program) && !self.line.words[at + 1..].iter().any(is_argument);
            let may_list = is_whole && is_argument(word) && !is_target && !BLIND_TO_CONTENT.contains(&program);
            if let Some(equals) = path.iter().position(|byte| *byte == b'=').filter(|_| access == FileAccess::Any) {
                all.push(PathMention { path: path[equals + 1..].to_vec(), access, is_common, may_list: false });
            }
            all.push(PathMention { path, access, is_common, may_list });
        }
        all.retain(|mention| !mention.path.is_empty());
        all
    }

    /// Notices about parts of the command that mean something else on the devices than here. `sent` has the names of the
    /// variables that go along.
    pub fn differences(&self, sent: &[&str]) -> Vec<String> {
        let mut all = self.left.clone();
        let sets = |name: &str| {
            let begins =
                |text: &str| text.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with('='));
            self.line.words.iter().any(|word| matches!(&word.pieces[0], WordPiece::Text(text) if begins(text)))
        };
        for name in self.line.variables.iter().map(String::as_str) {
            if sent.contains(&name) || DEVICE_VARIABLES.contains(&name) || sets(name) {
                continue;
            }
            if name == "HOME" {
                all.push(
                    "~ and $HOME are an empty directory on the device, and files in it do not come back".to_owned(),
                );
            } else if name.starts_with("PARALLEL_") {
                all.push(format!("${name} is set only by GNU parallel"));
            } else if std::env::var_os(name).is_some() {
                all.push(format!("${name} does not go along; to send it, add --env {name}"));
            }
        }
        for word in self.line.words.iter().filter(|word| word.role == WordRole::Argument) {
            if word.is_pattern && !word.pieces.contains(&WordPiece::Computed) && !self.runs("case") {
                all.push(
                    "patterns with *, ? or [] match only files that go along, and those that the command writes"
                        .to_owned(),
                );
            }
            let has_backslash =
                |piece: &WordPiece<FileNamePart>| matches!(piece, WordPiece::Text(text) if text.contains('\\'));
            if !self.needs_bash() && self.program_of(word) == "echo" && word.pieces.iter().any(has_backslash) {
                all.push("a backslash after `echo` means something else in sh than in bash; use printf".to_owned());
            }
        }
        let tests_computed = |pair: &[ShellWord<FileNamePart>]| {
            let is_test = pair[0].text().is_some_and(|text| ["-e", "-f", "-d", "-s", "-r"].contains(&text));
            is_test && pair[1].pieces.contains(&WordPiece::Computed) && TESTS.contains(&self.program_of(&pair[0]))
        };
        if self.line.words.windows(2).any(tests_computed) {
            all.push("the command tests a file whose name it computes; only files that it names go along".to_owned());
        }
        if self.line.operators.contains("&")
            && !self.script.ends_with("wait")
            && !self.runs("wait")
            && !self.runs("kill")
        {
            all.push("programs that were started with & are killed when the command ends; add `wait`".to_owned());
        }
        all
    }
}

/// A word for the shell with exactly these bytes. In text that is not UTF-8, newlines at the end are lost.
pub fn quoted(value: &[u8]) -> String {
    match std::str::from_utf8(value) {
        Ok(text) => format!("'{}'", text.replace('\'', "'\\''")),
        Err(_) => format!("\"$(printf '{}')\"", escaped(value)),
    }
}

/// A line that gives a variable exactly these bytes. The script itself can only contain text.
pub fn assignment(variable: &str, value: &[u8]) -> String {
    match std::str::from_utf8(value) {
        Ok(_) => format!("{variable}={}\n", quoted(value)),
        // The shell removes newlines at the end of what a program prints.
        Err(_) => format!("{variable}=$(printf '{}.')\n{variable}=${{{variable}%.}}\n", escaped(value)),
    }
}

/// The bytes as `printf` reads them.
fn escaped(value: &[u8]) -> String {
    let one = |byte: &u8| match *byte {
        // Some shells read the escapes first, and then the percent signs.
        b'%' => "%%".to_owned(),
        byte if byte.is_ascii_alphanumeric() || b"/._ ".contains(&byte) => char::from(byte).into(),
        byte => format!("\\{byte:03o}"),
    };
    value.iter().map(one).collect()
}

#[cfg(test)]
mod tests;
