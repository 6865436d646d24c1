//! Puts values into a command so that no shell runs anything that they contain: in the script of `sh -c SCRIPT`, a value
//! that is not a plain word is assigned to a variable. Does not know the syntax of placeholders.

use super::{ShellLine, ShellQuoting, ShellWord, WordPiece, WordRole, takes_line};
use std::ops::Range;

/// Shells with other rules for variables and quotes.
const OTHER_SHELLS: [&str; 6] = ["fish", "csh", "tcsh", "cmd", "powershell", "pwsh"];
/// Commands that evaluate their arguments once more.
const EVALUATORS: [&str; 9] = ["eval", "trap", "let", "[[", "declare", "typeset", "ssh", "su", "watch"];

/// The openings of syntax that can hold arithmetic, each with its brackets.
const ARITHMETIC: [(&str, [char; 2]); 4] =
    [("((", ['(', ')']), ("$[", ['[', ']']), ("[[", ['[', ']']), ("${", ['{', '}'])];

/// A place in a word, and the text for it.
pub type WordEdit = (Range<usize>, String);

/// The way in which a word of a command is read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum WordUse {
    /// As it is.
    Argument,
    /// As a script for a POSIX shell.
    Script,
    /// As a script for a shell with other rules.
    OtherScript,
}

/// The origin of values. Requests with an idempotency key depend on the scripts that result.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ValueSource {
    /// Cells of a table.
    Cells,
    /// Lines or names. One that the quotes around it protect stands in the script itself, and so does one that is a
    /// whole command, as in `sh -c {}`.
    Lines,
    /// Variables of a flow, which may be several words with quotes, or the command itself. Any other is one word.
    Words,
    /// Results of tasks, which are split into words as those of `$(…)` are, or are the command itself.
    Results,
}

impl ValueSource {
    /// The beginning of its variables' names. One script may get values of several sources.
    const fn prefix(self) -> &'static str {
        match self {
            Self::Cells | Self::Lines => "rc_cell",
            Self::Words => "rc_value",
            Self::Results => "rc_result",
        }
    }

    /// Whether [`protect`] has put one of its values into a variable of this script.
    pub fn is_protected_in(self, script: &str) -> bool {
        script.contains(&format!("${{{}", self.prefix()))
    }

    /// Whether its values are text of the script where they run nothing.
    const fn is_text(self) -> bool {
        matches!(self, Self::Words | Self::Results)
    }
}

/// A value that a shell could run where its placeholder stands.
#[derive(Debug, thiserror::Error)]
#[error("the shell could run a part of {:?} where its placeholder stands", .0.chars().take(60).collect::<String>())]
pub struct UnsafeValue(String);

fn program(word: &str) -> &str {
    word.rsplit(['/', '\\']).next().unwrap_or_default().trim_end_matches(".exe")
}

fn is_shell(word: &str) -> bool {
    takes_line(program(word), "-c") || ["ash", "mksh"].contains(&program(word))
}

/// The use of each word. The shell may follow `env` or `timeout`, and have options of its own.
pub fn uses(argv: &[String]) -> Vec<WordUse> {
    let mut uses = vec![WordUse::Argument; argv.len()];
    for (at, word) in argv.iter().enumerate() {
        let mut rest = argv.iter().enumerate().skip(at + 1);
        if is_shell(word) {
            let mut takes_script = false;
            while let Some((at, word)) = rest.next() {
                if !word.starts_with(['-', '+']) {
                    uses[at] = if takes_script { WordUse::Script } else { uses[at] };
                    break;
                }
                takes_script |= !word.starts_with("--") && word.contains('c');
                if !word.starts_with("--") && word.contains(['o', 'O']) {
                    rest.next();
                }
            }
        } else if OTHER_SHELLS.contains(&program(word))
            && let Some((at, _)) = rest.find(|(_, word)| ["-c", "/c", "-command"].contains(&&*word.to_lowercase()))
        {
            uses[at + 1..].fill(WordUse::OtherScript);
        }
    }
    uses
}

/// Whether a value means the same to every shell, wherever it stands.
pub fn is_plain(value: &str) -> bool {
    !value.is_empty() && value.chars().all(|c| c.is_alphanumeric() || "_-+./:".contains(c))
}

/// Whether a text ends inside of this syntax.
fn is_open(text: &str, (opening, [left, right]): (&str, [char; 2])) -> bool {
    text.match_indices(opening).any(|(at, _)| {
        let mut depth = 0;
        text[at..].chars().filter(|c| *c == left || *c == right).all(|c| {
            depth += if c == left { 1 } else { -1 };
            depth > 0
        })
    })
}

/// Whether these quotes keep a shell from reading anything into a value.
fn is_inert(value: &str, quoting: ShellQuoting) -> bool {
    match quoting {
        ShellQuoting::Bare => is_plain(&value.replace([',', '=', '@', '%'], "-")),
        ShellQuoting::Single => !value.contains('\''),
        ShellQuoting::Double => !value.contains(['$', '`', '"', '\\']),
        ShellQuoting::Document => !value.contains(['$', '`', '\n', '\\']),
    }
}

/// Whether a value between these quotes adds nothing but words to its command.
fn is_words(value: &str, quoting: ShellQuoting) -> bool {
    let quote = match quoting {
        ShellQuoting::Bare => "",
        ShellQuoting::Single => "'",
        ShellQuoting::Double | ShellQuoting::Document => "\"",
    };
    let line = ShellLine::plain(&format!("first {quote}{value}{quote} last"));
    line.operators.is_empty()
        && line.words.iter().all(|word| word.command == 0)
        && line.words.last().is_some_and(|word| word.text() == Some("last"))
}

fn has_substitution(value: &str) -> bool {
    value.contains("$(") || value.contains('`')
}

/// The text that stands for the value of a variable as a part of one word, between these quotes.
pub fn reference(variable: &str, quoting: ShellQuoting) -> String {
    match quoting {
        ShellQuoting::Bare => format!("\"${{{variable}}}\""),
        ShellQuoting::Single => format!("'\"${{{variable}}}\"'"),
        ShellQuoting::Double | ShellQuoting::Document => format!("${{{variable}}}"),
    }
}

/// A text with these edits.
pub fn edited(text: &str, mut edits: Vec<WordEdit>) -> String {
    edits.sort_by_key(|(range, _)| range.start);
    let mut whole = String::new();
    let mut done = 0;
    for (range, value) in edits {
        whole.extend([&text[done..range.start], &value]);
        done = range.end;
    }
    whole + &text[done..]
}

/// Replaces the values for a word by variables where that is needed, and returns the lines that set these.
pub fn protect(
    word: &str,
    usage: WordUse,
    values: &mut [WordEdit],
    source: ValueSource,
) -> Result<String, UnsafeValue> {
    match (usage, values.iter().find(|(_, value)| !is_plain(value))) {
        (WordUse::Argument, _) | (_, None) => Ok(String::new()),
        (_, Some((range, _))) if source != ValueSource::Cells && range.len() == word.trim().len() => Ok(String::new()),
        (WordUse::Script, Some(_)) => protect_script(word, values, source),
        (WordUse::OtherScript, _) if source.is_text() && values.iter().all(|(_, value)| !has_substitution(value)) => {
            Ok(String::new())
        }
        (WordUse::OtherScript, Some((_, value))) => Err(UnsafeValue(value.clone())),
    }
}

/// The place of a value in a script.
struct ValuePlace<'a> {
    line: &'a ShellLine<usize>,
    index: usize,
    /// The script before it.
    before: &'a str,
}

impl ValuePlace<'_> {
    fn word(&self) -> Option<&ShellWord<usize>> {
        self.line.words.iter().find(|word| word.pieces.contains(&WordPiece::Placeholder(self.index)))
    }

    /// The earlier words of its command.
    fn earlier_words(&self) -> Vec<String> {
        let Some(own) = self.word() else { return Vec::new() };
        let earlier = self.line.words.iter().take_while(|word| *word != own).filter(|word| word.command == own.command);
        earlier.map(|word| word.text().unwrap_or_default().to_owned()).collect()
    }

    fn is_whole_word(&self) -> bool {
        self.word().is_some_and(|word| word.pieces == [WordPiece::Placeholder(self.index)])
    }

    fn is_program(&self) -> bool {
        self.is_whole_word() && self.word().is_some_and(|word| word.role == WordRole::Program)
    }

    /// Whether it is part of the name after `<`, `>` or `>>`.
    fn names_file(&self) -> bool {
        self.word().is_some_and(|word| matches!(word.role, WordRole::Input | WordRole::Truncated | WordRole::Appended))
    }

    fn is_whole_command(&self) -> bool {
        let command = self.word().map(|word| word.command);
        self.is_program()
            && self.line.words.iter().all(|word| Some(word.command) != command || word.role != WordRole::Argument)
    }

    /// Whether it is the line of a further shell, or a part of that.
    fn is_in_line(&self) -> bool {
        uses(&[self.earlier_words(), vec![String::new()]].concat()).last() != Some(&WordUse::Argument)
    }

    /// Whether the script runs it on purpose, as `eval VALUE` does.
    fn is_whole_line(&self) -> bool {
        self.is_whole_word() && (self.is_in_line() || self.earlier_words() == ["eval"])
    }

    /// The quotes around it; `None` if a variable would not protect it.
    fn quoting(&self) -> Option<ShellQuoting> {
        // Arithmetic in bash runs commands in the value of a variable.
        let is_arithmetic = ARITHMETIC.into_iter().any(|opening| is_open(self.before, opening));
        let evaluates = self.earlier_words().iter().any(|text| EVALUATORS.contains(&program(text)));
        let found = self.line.placeholders.iter().find(|found| found.value == self.index)?;
        (!is_arithmetic && !evaluates && !self.is_in_line()).then_some(found.quoting)
    }

    /// The word that ends its here-document, if quotes keep the shell from expanding anything there.
    fn quoted_delimiter(&self) -> Option<&str> {
        let word = self.before.rsplit("<<").next()?.trim_start_matches(['-', ' ']);
        word.strip_prefix(['\'', '"', '\\'])?.split(['\'', '"', ' ', '\n']).next()
    }

    /// The text that refers to `variable` here; `None` if the value itself may stand here.
    fn reference(&self, variable: &str, value: &str, source: ValueSource) -> Result<Option<String>, UnsafeValue> {
        let quoting = self.quoting();
        let may_stay = match (source, quoting) {
            (ValueSource::Cells, _) => false,
            (ValueSource::Lines, Some(ShellQuoting::Bare)) if self.is_whole_command() => true,
            (ValueSource::Lines, _) => is_inert(value, quoting.unwrap_or(ShellQuoting::Bare)),
            (_, Some(ShellQuoting::Bare)) if self.is_program() => true,
            (ValueSource::Words, Some(ShellQuoting::Bare)) if self.names_file() && !value.contains(['\'', '"']) => {
                !value.contains(' ') && is_words(value, ShellQuoting::Bare)
            }
            (_, None) => self.is_whole_line() || !has_substitution(value),
            (_, Some(ShellQuoting::Document)) if let Some(end) = self.quoted_delimiter() => {
                value.lines().all(|line| line.trim() != end)
            }
            (ValueSource::Words, Some(quoting)) if quoting != ShellQuoting::Document => is_words(value, quoting),
            (_, Some(quoting)) => is_inert(value, quoting),
        };

        match quoting {
            _ if may_stay => Ok(None),
            Some(ShellQuoting::Bare) if source == ValueSource::Results => Ok(Some(format!("${{{variable}}}"))),
            Some(ShellQuoting::Document) if !source.is_text() || self.quoted_delimiter().is_some() => {
                Err(UnsafeValue(value.to_owned()))
            }
            Some(quoting) => Ok(Some(reference(variable, quoting))),
            None => Err(UnsafeValue(value.to_owned())),
        }
    }
}

fn read_script(script: &str, values: &[WordEdit]) -> ShellLine<usize> {
    ShellLine::read(script, |at, _| {
        values.iter().position(|(range, _)| range.start == at).map(|index| (index, values[index].0.len()))
    })
}

/// The effect of values that need protection because no quotes surround them in a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum UnquotedValues {
    /// As text, each would only add plain words to its command.
    Arguments,
    /// One has other syntax, or is a part of a word or of a redirection.
    Other,
}

/// Classifies the lines for a script; `None` if they mean the same as text and as values.
pub fn unquoted_values(script: &str, values: &[WordEdit]) -> Option<UnquotedValues> {
    let line = std::cell::LazyCell::new(|| read_script(script, values));
    let mut found = None;
    for (index, (range, value)) in values.iter().enumerate().filter(|(_, it)| !is_inert(&it.1, ShellQuoting::Bare)) {
        let place = ValuePlace { line: &line, index, before: &script[..range.start] };
        if place.quoting() == Some(ShellQuoting::Bare) && !place.is_whole_command() {
            let are_words = is_inert(&value.replace([' ', '\t'], ""), ShellQuoting::Bare);
            let are_arguments = are_words && place.is_whole_word() && !place.names_file();
            found = found.max(Some(if are_arguments { UnquotedValues::Arguments } else { UnquotedValues::Other }));
        }
    }
    found
}

fn protect_script(script: &str, values: &mut [WordEdit], source: ValueSource) -> Result<String, UnsafeValue> {
    let line = read_script(script, values);

    let mut assignments = String::new();
    for (index, (range, value)) in values.iter_mut().enumerate().filter(|(_, (_, value))| !is_plain(value)) {
        let variable = format!("{}{index}", source.prefix());
        let place = ValuePlace { line: &line, index, before: &script[..range.start] };
        if let Some(reference) = place.reference(&variable, value, source)? {
            let value = std::mem::replace(value, reference);
            let is_output = source == ValueSource::Results && place.quoting() == Some(ShellQuoting::Bare);
            let value = if is_output { value.trim_end_matches('\n') } else { &value };
            assignments += &assignment(&variable, value.as_bytes());
        }
    }
    Ok(assignments)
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
