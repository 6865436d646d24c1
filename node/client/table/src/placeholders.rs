//! Finds `{column}` in the words of a command. Other programs use braces, too, so only names count.

use rc_node_base::names::composed;
use rc_node_client::describe::replacement::FileNamePart;
use std::ops::Range;

/// A pair of braces in a text.
pub(crate) struct BracedText<'a> {
    pub(crate) inner: &'a str,
    /// Its bytes, with the braces.
    pub(crate) range: Range<usize>,
    /// Its braces are doubled, and stand for single ones.
    pub(crate) is_escaped: bool,
}

/// The innermost pairs of braces, except for variables of the shell.
pub(crate) fn braced(text: &str) -> impl Iterator<Item = BracedText<'_>> {
    text.match_indices('{').filter_map(|(at, _)| {
        let end = at + 1 + text[at + 1..].find(['{', '}'])?;
        let is_escaped = text[..at].ends_with('{') && text[end..].starts_with("}}");
        let range = at - usize::from(is_escaped)..end + 1 + usize::from(is_escaped);
        let is_pair = text[end..].starts_with('}') && end > at + 1 && !text[..at].ends_with('$');
        is_pair.then(|| BracedText { inner: &text[at + 1..end], range, is_escaped })
    })
}

/// Whether the inside of braces is meant as a column, unlike `{print $1}`, `{"a": 1}`, `{3}` and `{a..z}`.
pub(crate) fn is_name(inner: &str) -> bool {
    inner.starts_with(|c: char| c.is_alphabetic() || c == '_')
        && composed(inner).chars().all(|c| c.is_alphanumeric() || "_-./ ()[]%".contains(c))
        && !inner.contains("..")
}

/// A name apart from its letter case and its Unicode form.
pub(crate) fn folded(name: &str) -> String {
    composed(name).to_lowercase()
}

/// The columns that the inside of braces can mean, and the part of their value: `{file/.}` is that of `{/.}`.
pub(crate) fn columns_named(inner: &str, names: &[String]) -> Option<(Vec<usize>, FileNamePart)> {
    ["", "/.", "//", "/", "."].into_iter().find_map(|ending| {
        let name = inner.strip_suffix(ending).filter(|name| !name.is_empty())?;
        let (part, _) = FileNamePart::at(&format!("{{{ending}}}"))?;
        let mut columns: Vec<_> = (0..names.len()).filter(|at| names[*at] == name).collect();
        if columns.is_empty() {
            let name = folded(name);
            columns.extend((0..names.len()).filter(|at| folded(&names[*at]) == name));
        }
        (!columns.is_empty()).then_some((columns, part))
    })
}

/// The first text in these words that looks like a placeholder for a column, and is none: `${rate}`, `$rate`, `{ rate }`
/// or `{rate:.2f}`. After `rate={rate}`, these mean a variable of the command.
pub(crate) fn near_miss<'a>(words: &[&'a str], column: &str) -> Option<&'a str> {
    let is_name_part = |c: char| c.is_alphanumeric() || c == '_';
    let places = || {
        let all = words.iter().flat_map(|word| {
            word.match_indices(column).map(|(at, _)| (*word, &word[..at], &word[at + column.len()..]))
        });
        all.filter(|(_, before, after)| !before.ends_with(is_name_part) && !after.starts_with(is_name_part))
    };
    let miss = |(word, before, after): (&'a str, &str, &str)| {
        if before.ends_with('$') {
            return Some(&word[before.len() - 1..word.len() - after.len()]);
        }
        let outside = before.trim_end().strip_suffix('{').filter(|outside| !outside.ends_with('{'))?;
        let (rest, _) = after.split_once('}')?;
        let is_variable = outside.ends_with('$');
        let has_spaces = rest.trim().is_empty() && (!rest.is_empty() || before.ends_with(' '));
        let range = outside.len() - usize::from(is_variable)..=word.len() - after.len() + rest.len();
        (is_variable || has_spaces || is_format(rest)).then(|| &word[range])
    };
    let is_assignment = |(_, before, after): (&str, &str, &str)| {
        let value = after.trim_start().strip_prefix('=').and_then(|value| value.split_whitespace().next());
        let is_use = |value: &str| {
            [format!("${column}"), format!("${{{column}"), format!("{{{column}:")].iter().any(|it| value.contains(it))
        };
        ["for ", "read ", "--arg ", "as $"].iter().any(|word| before.ends_with(word))
            || (!before.ends_with('-') && value.is_some_and(|value| !is_use(value)))
    };

    if !is_name(column) || places().any(is_assignment) {
        return None;
    }
    places().find_map(miss)
}

/// Whether a text is a format of Python, such as `:.2f` or `!r`.
fn is_format(text: &str) -> bool {
    let format = text.strip_prefix([':', '!']).filter(|format| !format.is_empty());
    format.is_some_and(|format| {
        format.trim_start_matches(|c: char| c.is_ascii_digit() || "<>^=+-#,._".contains(c)).len() <= 1
    })
}
