//! Writes strings as words for a POSIX shell, for commands that people copy from messages.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;

/// A text as one word that every POSIX shell reads back unchanged. It has no quotes where it needs none.
#[must_use]
pub fn shell_word(text: &str) -> String {
    // Some shells replace a word that starts with `=` by the path of a program.
    let is_plain = |(at, c): (usize, char)| c.is_alphanumeric() || "_-./:,+@%".contains(c) || (c == '=' && at > 0);
    if !text.is_empty() && text.char_indices().all(is_plain) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}
