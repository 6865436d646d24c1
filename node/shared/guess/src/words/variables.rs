//! Finds the variables that a command reads without setting them.

use crate::shell::{ShellLine, WordPiece};

/// Variables that a command has on every device, or that have no meaning there.
const DEVICE_VARIABLES: [&str; 11] =
    ["PATH", "PWD", "OLDPWD", "TMPDIR", "LANG", "TERM", "IFS", "SHLVL", "_", "VIRTUAL_ENV", "CONDA_PREFIX"];

/// The variable that an entry of `--env` or `--secret` sets.
pub fn variable_of(entry: &str) -> &str {
    entry.split_once('=').map_or(entry, |(name, _)| name)
}

/// Whether a line seems to set a variable itself: a word is the variable's name, or begins with `NAME=`. A default such
/// as `NAME=${NAME:-1}` does not count.
fn sets_variable<T: Copy>(line: &ShellLine<T>, name: &str) -> bool {
    let first_setter = line.words.iter().position(|word| {
        let WordPiece::Text(text) = &word.pieces[0] else { return false };
        variable_of(text) == name
    });
    first_setter.is_some() && first_setter != line.first_reader(name)
}

/// The variables that a line reads, although neither the line, nor the device, nor `sent` sets them.
pub fn unsent_variables<'a, T: Copy>(line: &'a ShellLine<T>, sent: &[&str]) -> Vec<&'a str> {
    line.variables
        .iter()
        .map(String::as_str)
        .filter(|name| !sent.contains(name) && !DEVICE_VARIABLES.contains(name) && !sets_variable(line, name))
        .collect()
}

/// Whether the words or the variables of a service seem to take the port that the node chooses.
pub fn names_port<'a>(mut texts: impl Iterator<Item = &'a String>) -> bool {
    texts.any(|text| text.contains("{port}") || text.contains("PORT"))
}
