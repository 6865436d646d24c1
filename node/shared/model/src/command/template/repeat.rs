//! Finds the part of a command around a replacement string that is repeated for each file of a group.
//!
//! GNU parallel repeats everything between two blanks, even the `;` of `for f in {}; do` and one quote of
//! `"got {}"`. Here the part ends earlier in such a case, so that the command keeps its structure.

use rc_node_guess::shell::ShellQuoting;
use std::ops::Range;

/// A command, and the kind of quotes that each of its bytes is in.
pub(super) struct QuotedCommand<'a> {
    pub(super) text: &'a str,
    /// Indexed by byte, with one more element for the end. `None` for a byte at which the shell does not begin to read
    /// anything, such as one inside a replacement string.
    pub(super) quotes: Vec<Option<ShellQuoting>>,
}

impl QuotedCommand<'_> {
    /// The part that GNU parallel repeats. It begins at `from` or later.
    pub(super) fn between_blanks(&self, string: &Range<usize>, from: usize) -> Range<usize> {
        let begin = self.text[from..string.start].rfind([' ', '\t']).map_or(from, |blank| from + blank + 1);
        begin..self.text[string.end..].find([' ', '\t']).map_or(self.text.len(), |blank| string.end + blank)
    }

    /// The longest part of `wide` around the string that can be repeated.
    pub(super) fn repeatable(&self, string: &Range<usize>, wide: &Range<usize>) -> Range<usize> {
        let longest_from =
            |begin| self.ends(begin, wide.end).filter(|end| *end >= string.end).last().map(|end| begin..end);
        (wide.start..string.start + 1).find_map(longest_from).unwrap_or_else(|| string.clone())
    }

    /// The offsets up to `limit` at which a repeatable part that starts at `begin` can end. Such a part closes exactly
    /// the quotes and parentheses that it opens, and contains no operator such as `;`.
    fn ends(&self, begin: usize, limit: usize) -> impl Iterator<Item = usize> {
        let mut depth = 0_usize;
        let mut is_in_backticks = false;
        // No part can start in the middle of something, and no part can reach beyond an operator.
        let mut is_over = self.quotes[begin].is_none();
        // The filter scans the text: it decides about `at`, and then updates the state with the byte at `at`.
        (begin..=limit).filter(move |at| {
            let Some(quoting) = self.quotes[*at] else { return false };
            if is_over {
                return false;
            }

            let is_end = depth == 0 && !is_in_backticks && Some(quoting) == self.quotes[begin];
            match (quoting, &self.text.as_bytes()[*at..]) {
                (ShellQuoting::Single, _) => {}
                (_, [b'`', ..]) => is_in_backticks = !is_in_backticks,
                (_, [b'$', b'(', ..]) => depth += 1,
                (ShellQuoting::Bare, [b'(', ..]) if depth > 0 => depth += 1,
                (ShellQuoting::Bare, [b')', ..]) if depth > 0 => depth -= 1,
                (ShellQuoting::Bare, [next, ..]) => is_over = depth == 0 && b";|&<>()\n".contains(next),
                _ => {}
            }
            is_end
        })
    }
}
