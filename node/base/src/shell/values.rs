//! Puts values into a command so that no shell runs anything that they contain: in the script of `sh -c SCRIPT`, a value
//! that is not a plain word is assigned to a variable. Does not know the syntax of placeholders.

use super::{ShellLine, ShellQuoting, WordPiece, WordRole, takes_line};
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
        (_, Some((range, _))) if source == ValueSource::Lines && range.len() == word.trim().len() => Ok(String::new()),
        (WordUse::Script, Some(_)) => protect_script(word, values, source),
        (WordUse::OtherScript, Some((_, value))) => Err(UnsafeValue(value.clone())),
    }
}

fn protect_script(script: &str, values: &mut [WordEdit], source: ValueSource) -> Result<String, UnsafeValue> {
    let line = ShellLine::read(script, |at, _| {
        values.iter().position(|(range, _)| range.start == at).map(|index| (index, values[index].0.len()))
    });
    let is_evaluated = |index: usize| {
        let own = line.words.iter().find(|word| word.pieces.contains(&WordPiece::Placeholder(index)));
        let others = line.words.iter().take_while(|word| !word.pieces.contains(&WordPiece::Placeholder(index)));
        let others = others.filter(|word| own.is_some_and(|own| own.command == word.command));
        let mut texts: Vec<_> = others.map(|word| word.text().unwrap_or_default().to_owned()).collect();
        let evaluates = texts.iter().any(|text| EVALUATORS.contains(&program(text)));
        texts.push(String::new());
        evaluates || uses(&texts).last() != Some(&WordUse::Argument)
    };
    let is_command = |index: usize| {
        let own = line
            .words
            .iter()
            .find(|word| word.role == WordRole::Program && word.pieces == [WordPiece::Placeholder(index)]);
        own.is_some_and(|own| {
            line.words.iter().all(|word| word.command != own.command || word.role != WordRole::Argument)
        })
    };

    let mut assignments = String::new();
    for (index, (range, value)) in values.iter_mut().enumerate().filter(|(_, (_, value))| !is_plain(value)) {
        // Arithmetic in bash runs commands in the value of a variable.
        let is_arithmetic = ARITHMETIC.into_iter().any(|opening| is_open(&script[..range.start], opening));
        let found = line.placeholders.iter().find(|found| found.value == index);
        let variable = format!("rc_cell{index}");
        let reference = match found.filter(|_| !is_arithmetic && !is_evaluated(index)).map(|found| found.quoting) {
            Some(ShellQuoting::Bare) if source == ValueSource::Lines && is_command(index) => continue,
            Some(quoting) if source == ValueSource::Lines && is_inert(value, quoting) => continue,
            None if source == ValueSource::Lines && is_inert(value, ShellQuoting::Bare) => continue,
            Some(ShellQuoting::Document) | None => return Err(UnsafeValue(value.clone())),
            Some(quoting) => reference(&variable, quoting),
        };
        assignments += &assignment(&variable, std::mem::replace(value, reference).as_bytes());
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
