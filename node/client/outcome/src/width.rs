//! Fits texts into the width of the terminal, where some characters take two columns.

use std::borrow::Cow;
use std::io::IsTerminal;
use std::ops::Range;
use terminal_size::{Height, Width, terminal_size_of};
use textwrap::core::Word;
use textwrap::{Options, WordSeparator, WordSplitter};
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// Assumed width of a terminal that does not report it.
const COLUMNS_DEFAULT: usize = 80;

/// The number of columns of a terminal, from the size that it reports.
pub fn width(size: Option<(Width, Height)>) -> usize {
    size.map_or(COLUMNS_DEFAULT, |(Width(columns), _)| usize::from(columns))
}

/// The number of columns that a text takes.
pub fn columns(text: &str) -> usize {
    text.width()
}

/// The longest beginning of a text that takes at most `most` columns.
fn beginning(text: &str, most: usize) -> &str {
    let mut used = 0;
    let end = text.char_indices().find(|(_, c)| {
        used += c.width().unwrap_or(0);
        used > most
    });
    &text[..end.map_or(text.len(), |(at, _)| at)]
}

/// The text, with an ellipsis for what exceeds `most` columns.
pub fn clip(text: &str, most: usize) -> String {
    if columns(text) <= most {
        return text.to_owned();
    }
    format!("{}…", beginning(text, most.saturating_sub(1)))
}

/// Breaks a text into lines of at most `most` columns, between words where possible. Nothing is left out.
pub fn wrap(text: &str, most: usize) -> Vec<String> {
    // A character may take two columns.
    let options = Options::new(most.max(2)).word_splitter(WordSplitter::NoHyphenation);
    textwrap::wrap(text.trim_start_matches(' '), options).into_iter().map(Cow::into_owned).collect()
}

/// Breaks lines between words so that they fit into `room` columns; `hang` spaces open each further line. Commands and
/// words stay whole, however long, so that they can be copied.
pub fn prose(text: &str, room: usize, hang: usize) -> String {
    let indent = " ".repeat(hang);
    let options = Options::new(room).subsequent_indent(&indent).break_words(false);
    let options = options.word_separator(WordSeparator::Custom(parts)).word_splitter(WordSplitter::NoHyphenation);
    // A prompt keeps the space at its end.
    let fill = |line: &str| {
        let (words, spaces) = line.split_at(line.trim_end_matches(' ').len());
        textwrap::fill(words, &options) + spaces
    };
    text.split('\n').map(fill).collect::<Vec<_>>().join("\n")
}

/// The text with spaces for control characters other than line breaks, so that it cannot control the terminal.
pub fn shown_lines(text: &str) -> String {
    text.chars().map(|c| if c.is_control() && c != '\n' { ' ' } else { c }).collect()
}

/// The text as standard error shows it: fitted into a terminal, unchanged elsewhere.
pub fn prose_for_stderr(text: &str, hang: usize) -> String {
    if !std::io::stderr().is_terminal() {
        return text.to_owned();
    }
    prose(text, width(terminal_size_of(std::io::stderr())), hang)
}

/// Splits a line at its spaces, except within commands: between backticks, all that follows `run:`, and from `rc-node`,
/// `sudo` or `-- sh` to the next punctuation outside of quotes.
fn parts(line: &str) -> Box<dyn Iterator<Item = Word<'_>> + '_> {
    let mut parts = Vec::new();
    let mut part = 0;
    let mut word = 0;
    let mut is_quoted = false;
    let mut is_command = false;
    let mut is_argument = false;

    for (at, _) in line.match_indices(' ') {
        let last = &line[word..at];
        is_quoted ^= last.matches('`').count() % 2 == 1;
        let ends = last.ends_with([',', ';', ')']) || line[at + 1..].starts_with('(');
        is_argument ^= is_command && last.replace("\\'", "").matches('\'').count() % 2 == 1;

        let begins = ["rc-node", "sudo"].contains(&last) || line[word..].starts_with("-- sh ");
        is_command = (is_command || begins) && (is_argument || !ends);
        word = at + 1;
        // Spaces belong to the word before them, and the indentation to the first word.
        if !is_quoted && !is_command && !line[word..].starts_with(' ') && line[part..at].contains(|c| c != ' ') {
            parts.push(&line[part..word]);
            part = word;
        }

        if last == "run:" {
            break;
        }
    }

    parts.push(&line[part..]);
    Box::new(parts.into_iter().map(Word::from))
}

/// Distributes the columns of a table over lines of `room` characters, given the least width of each. Lines after the
/// first are indented.
pub fn fold(least: &[usize], gap: usize, indent: usize, room: usize) -> Vec<Range<usize>> {
    let mut lines = Vec::new();
    let mut start = 0;
    let mut used = 0;
    for (column, width) in least.iter().enumerate() {
        if column > start && used + gap + width > room {
            lines.push(start..column);
            start = column;
            used = indent + width;
        } else {
            used += width + if column > start { gap } else { 0 };
        }
    }
    lines.push(start..least.len());
    lines
}

/// Shortens the widest columns until a line fits into `room` characters, none below its least width.
pub fn narrow(widths: &mut [usize], least: &[usize], gap: usize, room: usize) {
    widths.iter_mut().for_each(|width| *width = room.min(*width));
    while widths.iter().sum::<usize>() + gap * widths.len().saturating_sub(1) > room {
        let wide = (0..widths.len()).filter(|column| widths[*column] > least[*column]);
        let Some(widest) = wide.max_by_key(|column| widths[*column]) else { return };
        widths[widest] -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_broken_between_words() {
        assert_eq!(wrap("lacks the tag \"fast\"", 9), ["lacks the", "tag", "\"fast\""]);
        assert_eq!(wrap("0123456789 a", 4), ["0123", "4567", "89 a"]);
        assert_eq!(wrap("", 4), [""]);
        assert_eq!(wrap("a  b", 9), ["a  b"]);
        assert_eq!((clip("abcd", 4), clip("abcde", 4)), ("abcd".to_owned(), "abc…".to_owned()));
    }

    #[test]
    fn prose_keeps_commands_whole() {
        let text = "  try: start a node with `rc-node`, then: rc-node wait 01ka (the task continues)\nend\n";
        let lines = ["  try: start a node with", "`rc-node`, then:", "rc-node wait 01ka", "(the task", "continues)"];
        assert_eq!(prose(text, 26, 7), format!("{}\nend\n", lines.join("\n       ")));
        assert_eq!(prose(text, 79, 7), text.replace(" continues)", "\n       continues)"));
        assert_eq!(prose(text, 80, 7), text);
        assert_eq!(prose("run `iconv -f A -t B OLD`", 8, 2), "run\n  `iconv -f A -t B OLD`");
        for line in ["rc-node exec -- sh -c 'a; b (c), d'", "sudo sysctl -w a=1", "-- sh -c 'a; b'"] {
            assert_eq!(prose(&format!("try: {line}"), 8, 0), format!("try:\n{line}"));
        }
        assert_eq!(prose("run: curl a; chmod b", 8, 0), "run:\ncurl a; chmod b");
        assert_eq!(prose("go on? ", 6, 2), "go on? ");
        assert_eq!(prose("  on attic   now", 12, 4), "  on attic\n    now");
    }

    #[test]
    fn wide_characters_take_two_columns() {
        assert_eq!(clip("客厅平板", 8), "客厅平板");
        assert_eq!(clip("客厅平板", 6), "客厅…");
        assert_eq!(wrap("客厅平板", 5), ["客厅", "平板"]);
        assert_eq!(wrap("客厅", 1), ["客", "厅"]);
    }

    #[test]
    fn the_widest_columns_give_way_first() {
        let fit = |widths: &[usize], least: &[usize], room| {
            let mut widths = widths.to_vec();
            narrow(&mut widths, least, 2, room);
            widths
        };
        assert_eq!(fit(&[26, 7, 60], &[26, 7, 8], 80), [26, 7, 43]);
        assert_eq!(fit(&[26, 30, 60], &[26, 8, 8], 70), [26, 20, 20]);
        assert_eq!(fit(&[5, 5], &[5, 5], 80), [5, 5]);
        assert_eq!(fit(&[1_000_000], &[8], 80), [80]);
    }

    #[test]
    fn columns_that_do_not_fit_continue_on_the_next_line() {
        let ends = |least: &[usize], room| fold(least, 2, 2, room).iter().map(|line| line.end).collect::<Vec<_>>();
        assert_eq!(ends(&[26, 7, 8], 80), [3]);
        assert_eq!(ends(&[26, 7, 8], 40), [2, 3]);
        assert_eq!(ends(&[26, 7, 37, 1], 40), [2, 3, 4]);
        assert_eq!(ends(&[90, 7], 40), [1, 2], "a column that is too wide has a line of its own");
    }
}
