//! Finds `{column}` in the words of a command. Other programs use braces, too, so only names count.

use rc_node_base::names::composed;
use rc_node_map::replacement::FileNamePart;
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
