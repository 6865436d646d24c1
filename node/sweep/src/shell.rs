//! Puts cells into the script of `sh -c SCRIPT` so that the shell runs nothing that they contain: a cell that is not a
//! plain word becomes the value of a variable.

use rc_node_base::shell::{ShellLine, ShellQuoting, WordPiece, takes_line};
use rc_node_map::template::assignment;
use std::ops::Range;

/// Shells with other rules for variables and quotes.
const OTHER_SHELLS: [&str; 6] = ["fish", "csh", "tcsh", "cmd", "powershell", "pwsh"];
/// Commands that evaluate their arguments once more.
const EVALUATORS: [&str; 9] = ["eval", "trap", "let", "[[", "declare", "typeset", "ssh", "su", "watch"];

/// The openings of syntax that can hold arithmetic, each with its brackets.
const ARITHMETIC: [(&str, [char; 2]); 4] =
    [("((", ['(', ')']), ("$[", ['[', ']']), ("[[", ['[', ']']), ("${", ['{', '}'])];

/// A place in a word, and the text for it.
pub(crate) type WordEdit = (Range<usize>, String);

/// The way in which a word of a command is read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WordUse {
    Argument,
    Script,
    /// A script for one of [`OTHER_SHELLS`].
    OtherScript,
}

fn program(word: &str) -> &str {
    word.rsplit(['/', '\\']).next().unwrap_or_default().trim_end_matches(".exe")
}

fn is_shell(word: &str) -> bool {
    takes_line(program(word), "-c") || ["ash", "mksh"].contains(&program(word))
}

/// The use of each word. The shell may follow `env` or `timeout`, and have options of its own.
pub(crate) fn uses(argv: &[String]) -> Vec<WordUse> {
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
pub(crate) fn is_plain(value: &str) -> bool {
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

/// Replaces the values that are not plain by variables, and returns the lines that set these. The error is a value that
/// the shell would evaluate in spite of that.
pub(crate) fn protect(script: &str, values: &mut [WordEdit]) -> Result<String, String> {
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
    let mut assignments = String::new();
    for (index, (range, value)) in values.iter_mut().enumerate().filter(|(_, (_, value))| !is_plain(value)) {
        // Arithmetic in bash runs commands in the value of a variable.
        let is_arithmetic = ARITHMETIC.into_iter().any(|opening| is_open(&script[..range.start], opening));
        let found = line.placeholders.iter().find(|found| found.value == index);
        let variable = format!("rc_cell{index}");
        let reference = match found.filter(|_| !is_arithmetic && !is_evaluated(index)).map(|found| found.quoting) {
            Some(ShellQuoting::Bare) => format!("\"${{{variable}}}\""),
            Some(ShellQuoting::Single) => format!("'\"${{{variable}}}\"'"),
            Some(ShellQuoting::Double) => format!("${{{variable}}}"),
            Some(ShellQuoting::Document) | None => return Err(value.clone()),
        };
        assignments += &assignment(&variable, std::mem::replace(value, reference).as_bytes());
    }
    Ok(assignments)
}
