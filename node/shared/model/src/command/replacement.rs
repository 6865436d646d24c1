//! The replacement strings of GNU parallel: parts of a file's name that a command can use. Knows nothing of shells.

use super::map_error::MapError;
use rc_node_guess::shell::values::{WordEdit, edited};
use std::ops::Range;

/// A part of a file's name, or the file's number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FileNamePart {
    /// `{}`: the whole name.
    Whole,
    /// `{.}`: without the extension.
    Stem,
    /// `{/}`: without the directory.
    Name,
    /// `{//}`: the directory.
    Dir,
    /// `{/.}`: without directory and extension.
    NameStem,
    /// `{#}`: the number, from 1.
    Number,
}

const ALL: [(&str, FileNamePart); 6] = [
    ("{}", FileNamePart::Whole),
    ("{.}", FileNamePart::Stem),
    ("{/}", FileNamePart::Name),
    ("{//}", FileNamePart::Dir),
    ("{/.}", FileNamePart::NameStem),
    ("{#}", FileNamePart::Number),
];

/// The text between the braces of the other strings that GNU parallel has, most of them with `--plus`.
const OTHERS: [&str; 12] = ["%", "##", "..", "...", "/..", "/...", "+/", "+.", "+..", "+...", "choose_k", "uniq"];
/// Further strings of GNU parallel, which may also be fields of another program's format string.
const OTHER_WORDS: [&str; 5] = ["slot", "host", "sshlogin", "hgrp", "agrp"];
/// Longest string that is recognised, in bytes, except for those with Perl code.
const STRING_BYTES_MAX: usize = 64;

/// A pair of braces such as `{2/.}`.
struct Braces<'a> {
    /// The number at the start, `2`; empty if there is none.
    position: &'a str,
    /// The rest, `/.`.
    inner: &'a str,
    /// The length in bytes, with the braces.
    length: usize,
}

/// Reads the braces that a text begins with.
fn braces_at(text: &str) -> Option<Braces<'_>> {
    let rest = text.strip_prefix('{')?;
    let end = rest.bytes().take(STRING_BYTES_MAX).position(|byte| b"{} \t\n".contains(&byte))?;
    if !rest[end..].starts_with('}') {
        return None;
    }

    let content = &rest[..end];
    let unsigned = content.strip_prefix('-').unwrap_or(content);
    let after_digits = unsigned.trim_start_matches(|c: char| c.is_ascii_digit());
    let has_digits = after_digits.len() != unsigned.len();
    let position_bytes = if has_digits { content.len() - after_digits.len() } else { 0 };
    let (position, inner) = content.split_at(position_bytes);
    Some(Braces { position, inner, length: end + 2 })
}

fn last_slash(name: &[u8]) -> Option<usize> {
    name.iter().rposition(|byte| *byte == b'/')
}

fn without_extension(name: &[u8]) -> &[u8] {
    let from = last_slash(name).map_or(0, |slash| slash + 1);
    let dot = name[from..].iter().rposition(|byte| *byte == b'.');
    &name[..dot.map_or(name.len(), |dot| from + dot)]
}

fn without_trailing_slashes(mut name: &[u8]) -> &[u8] {
    while let [rest @ .., b'/'] = name {
        name = rest;
    }
    name
}

/// The directory of a name, as `dirname` prints it.
fn dir(name: &[u8]) -> &[u8] {
    let whole = without_trailing_slashes(name);
    match last_slash(whole) {
        Some(slash) => match without_trailing_slashes(&name[..slash]) {
            [] => b"/",
            dir => dir,
        },
        None if whole.is_empty() && !name.is_empty() => b"/",
        None => b".",
    }
}

impl FileNamePart {
    /// The part whose replacement string has this text between its braces.
    fn named(inner: &str) -> Option<Self> {
        ALL.iter().find(|(string, _)| string.get(1..string.len() - 1) == Some(inner)).map(|(_, part)| *part)
    }

    /// The replacement string that a text begins with, and its length. The command has a single file, so `{1.}` and
    /// `{-1.}` mean `{.}`. `{1}` is not recognised, because other programs use it, too.
    pub fn at(text: &str) -> Option<(Self, usize)> {
        let Braces { position, inner, length } = braces_at(text)?;
        let part = Self::named(inner)?;
        (position.is_empty() || position == "-1" || (position == "1" && part != Self::Whole)).then_some((part, length))
    }

    /// The part's value for the file with this name and number.
    pub fn of(self, name: &[u8], number: u64) -> Vec<u8> {
        let base = |name: &[u8]| name[last_slash(name).map_or(0, |slash| slash + 1)..].to_vec();
        match self {
            Self::Whole => name.to_vec(),
            Self::Stem => without_extension(name).to_vec(),
            Self::Name => base(name),
            Self::Dir => dir(name).to_vec(),
            Self::NameStem => base(without_extension(name)),
            Self::Number => number.to_string().into_bytes(),
        }
    }
}

/// A replacement string of a command that may get a group of files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplacementString {
    /// The part of the name.
    pub part: FileNamePart,
    /// The file's place in the group, from 1, or from -1 at its end. `None` stands for each file.
    pub position: Option<isize>,
}

impl ReplacementString {
    /// The string that a text begins with, and its length, for groups of at most `size` files.
    pub fn at(text: &str, size: usize) -> Option<(Self, usize)> {
        let Braces { position, inner, length } = braces_at(text)?;
        let part = FileNamePart::named(inner)?;
        let exists = |position: &isize| (1..=size.max(1)).contains(&position.unsigned_abs());
        let position = if position.is_empty() { None } else { Some(position.parse().ok().filter(exists)?) };
        Some((Self { part, position }, length))
    }

    /// All strings in a text, each with its bytes there.
    pub fn all_in(text: &str, size: usize) -> impl Iterator<Item = (Self, Range<usize>)> {
        let found = move |(at, _)| Self::at(&text[at..], size).map(|(string, length)| (string, at..at + length));
        text.match_indices('{').filter_map(found)
    }

    /// Whether the word that contains the string is repeated for each file.
    pub fn is_repeated(self) -> bool {
        self.position.is_none() && self.part != FileNamePart::Number
    }

    /// The index of the string's file in a group of `count` files; `None` if the group is too short. A string without a
    /// position is repeated for each file, and `each` says for which one.
    pub fn index(self, each: usize, count: usize) -> Option<usize> {
        let index = match self.position {
            // `{#}` needs no file, so it has a value even in an empty group.
            _ if self.part == FileNamePart::Number => return Some(0),
            None => each,
            Some(position @ 1..) => position.unsigned_abs() - 1,
            // A negative position counts from the end. If that passes the first file, GNU parallel wraps around once:
            // in a group of two, `{-3}` is the last file.
            Some(position) => count.checked_add_signed(position).or((2 * count).checked_add_signed(position))?,
        };
        (index < count).then_some(index)
    }

    /// Its value for a group with these names and this number.
    pub fn value(self, each: usize, names: &[Vec<u8>], number: u64) -> Option<Vec<u8>> {
        let name = names.get(self.index(each, names.len())?).map_or(&[][..], Vec::as_slice);
        Some(self.part.of(name, number))
    }
}

/// The value of a flag for a group of at most `size` files: once, or once for each file. A value that needs a file which
/// the group lacks is left out.
pub fn replaced_for_group(text: &str, size: usize, names: &[Vec<u8>], number: u64) -> Vec<Vec<u8>> {
    let strings: Vec<_> = ReplacementString::all_in(text, size).collect();
    let count = if strings.iter().any(|(string, _)| string.is_repeated()) { names.len() } else { 1 };
    (0..count).filter_map(|each| filled_in(text, &strings, |string| string.value(each, names, number))).collect()
}

/// A text with values in place of these strings; `None` if a string has no value.
fn filled_in(
    text: &str,
    strings: &[(ReplacementString, Range<usize>)],
    value_of: impl Fn(ReplacementString) -> Option<Vec<u8>>,
) -> Option<Vec<u8>> {
    let mut whole = Vec::new();
    let mut done = 0;
    for (string, range) in strings {
        whole.extend(text[done..range.start].bytes().chain(value_of(*string)?));
        done = range.end;
    }
    Some([&whole, &text.as_bytes()[done..]].concat())
}

/// Whether a text has a replacement string.
pub fn is_in(text: &str) -> bool {
    text.char_indices().any(|(at, _)| FileNamePart::at(&text[at..]).is_some())
}

/// The values for the replacement strings of a text.
pub fn values_in(text: &str, name: &str, number: u64) -> Vec<WordEdit> {
    let mut edits = Vec::new();
    for (at, _) in text.match_indices('{') {
        let Some((part, length)) = FileNamePart::at(&text[at..]) else { continue };
        // A name is cut only at ASCII characters, so each part of it is valid UTF-8.
        let value = String::from_utf8_lossy(&part.of(name.as_bytes(), number)).into_owned();
        edits.push((at..at + length, value));
    }
    edits
}

/// A text with the parts of a name in place of its replacement strings.
pub fn replaced(text: &str, name: &str, number: u64) -> String {
    edited(text, values_in(text, name, number))
}

/// A replacement string of GNU parallel that is not filled in here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnknownString<'a> {
    /// The string as it was typed.
    pub text: &'a str,
    /// The string is certainly meant for GNU parallel. `false` if another program may use it, as a regular expression
    /// uses `{3}`.
    pub is_certain: bool,
}

impl<'a> UnknownString<'a> {
    /// The unknown string that begins at this byte of a text, if any.
    pub fn at(text: &'a str, at: usize) -> Option<Self> {
        let (before, rest) = text.split_at(at);
        // A variable of the shell, or a repetition in a regular expression.
        if !rest.starts_with('{') || before.ends_with(['$', ']', ')']) || FileNamePart::at(rest).is_some() {
            return None;
        }
        if let Some(end) = rest.strip_prefix("{=").and_then(|perl| perl.find("=}")) {
            return Some(Self { text: &rest[..end + "{==}".len()], is_certain: true });
        }

        let Braces { position, inner, length } = braces_at(rest)?;
        let is_certain =
            OTHERS.contains(&inner) || (!position.is_empty() && ["#", ".", "/", "//", "/."].contains(&inner));
        let is_possible =
            inner.is_empty() || inner.starts_with(['%', '#', '/', ':', '^']) || OTHER_WORDS.contains(&inner);
        (is_certain || is_possible).then_some(Self { text: &rest[..length], is_certain })
    }

    /// The error for a command that contains the string.
    pub fn refusal(self) -> MapError {
        if let Some((ReplacementString { position: Some(position), .. }, _)) =
            ReplacementString::at(self.text, usize::MAX)
        {
            let count = position.unsigned_abs();
            let what = format!(
                "{} is a replacement string of GNU parallel for commands that get {count} files or more",
                self.text
            );
            return MapError::usage(what, format!("rc-node map -N {count} …"));
        }

        let hint = "use {}, {.}, {/}, {//}, {/.} and {#}, or variables of the shell: f={}; echo \"${f%%.*}\"";
        MapError::usage(
            format!("{} is a replacement string of GNU parallel that rc-node does not have", self.text),
            hint,
        )
    }

    /// The notice for a command that runs with the string unreplaced.
    pub fn notice(self) -> String {
        format!("{} stays as it is; GNU parallel would replace it", self.text)
    }
}

/// The first [`UnknownString`] in a text.
pub fn left_in(text: &str) -> Option<UnknownString<'_>> {
    text.match_indices('{').find_map(|(at, _)| UnknownString::at(text, at))
}

/// The first [`UnknownString`] in a text, for groups of at most `size` files.
pub fn left_for_group(text: &str, size: usize) -> Option<UnknownString<'_>> {
    let mut others = text.match_indices('{').filter(|(at, _)| ReplacementString::at(&text[*at..], size).is_none());
    others.find_map(|(at, _)| UnknownString::at(text, at))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_put_into_a_text() {
        let text = replaced("{//}/ü{/.}.png:{}{ }{#}{", "in/a b.jpg", 7);
        assert_eq!(text, "in/üa b.png:in/a b.jpg{ }7{");
    }

    #[test]
    fn other_strings_of_gnu_parallel_are_recognised() {
        assert_eq!(replaced("{1.} {-1/} {-1} {1}", "d/a.b", 1), "d/a a.b d/a.b {1}");
        let left = |text| left_in(text).map(|left| (left.text, left.is_certain));
        for text in ["{%}", "{2.}", "{0#}", "{##}", "{..}", "{1/..}", "{+/}", "{= s/a/{b}/ =}"] {
            assert_eq!(left(text), Some((text, true)));
        }
        for text in ["{1}", "{2}", "{%.gz}", "{/a/b}", "{:2:3}", "{host}"] {
            assert_eq!(left(text), Some((text, false)));
        }
        for text in ["{} {1.}", "${1} ${#x}", "[0-9]{4}", "{1..5} {1,3} {a}", "{print $1}", "{-} {", "{=x}"] {
            assert_eq!(left(text), None, "{text}");
        }
    }

    #[test]
    fn the_parts_are_those_of_gnu_parallel() {
        // The output of `parallel` 20221122 for `echo {}'|'{.}'|'{/}'|'{//}'|'{/.}'|'{#}`.
        for line in [
            "a b.c.jpg|a b.c|a b.c.jpg|.|a b.c|1",
            "d.e/f|d.e/f|f|d.e|f|1",
            "d/.hid|d/|.hid|d||1",
            "/x.y|/x|x.y|/|x|1",
            "d/|d/||.||1",
            ".x.y|.x|.x.y|.|.x|1",
            "a/b/|a/b/||a||1",
            "../q.z|../q|q.z|..|q|1",
            "./r.s|./r|r.s|.|r|1",
            "x.|x|x.|.|x|1",
        ] {
            let name = line.split('|').next().unwrap();
            let parts = ALL.map(|(_, part)| String::from_utf8(part.of(name.as_bytes(), 1)).unwrap());
            assert_eq!(parts.join("|"), line);
        }
    }
}
