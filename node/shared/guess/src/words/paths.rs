//! Finds paths in the text of a command, and redirects those that lead nowhere on another device.

use std::path::{Component, Path};

fn is_in_name(c: char) -> bool {
    c.is_alphanumeric() || "_-.".contains(c)
}

/// The places at which a command has this path, or a path below it.
pub fn mentions<'a>(command: &'a str, path: &'a str) -> impl Iterator<Item = usize> + 'a {
    command.match_indices(path).map(|(at, _)| at).filter(move |at| {
        let is_outside = path.starts_with("../") || path.starts_with('/');
        let before = command[..*at].strip_suffix("./").filter(|_| !path.starts_with('/')).unwrap_or(&command[..*at]);
        // As in `-I../lib`.
        let follows_flag = is_outside && before.strip_suffix(char::is_alphabetic).is_some_and(|it| it.ends_with(" -"));
        // As in `$HOME/a`, `~/a` and `host:/a`.
        let continues = path.starts_with('/') && before.ends_with(['~', '}', ')', ':', '*']);
        (follows_flag || !before.ends_with(|c| is_in_name(c) || c == '/'))
            && !continues
            && !command[at + path.len()..].starts_with(is_in_name)
    })
}

/// The parts of a command that may be the names of files, without their directories.
pub fn possible_file_names(argv: &[String]) -> impl Iterator<Item = &str> {
    argv.iter().flat_map(|word| word.split([' ', '/', ';', '\n']))
}

/// The parts of a command that may be paths in the spelling of Windows, each with slashes instead of its backslashes.
pub fn with_backslashes(argv: &[String]) -> impl Iterator<Item = String> {
    let words = argv.iter().flat_map(|word| word.split([' ', '\'', '"']));
    words.filter(|word| word.contains('\\')).map(|word| word.replace('\\', "/"))
}

/// An input that a command names by an absolute path or one with `..`, and that the device has under its last name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MovedInput {
    path: String,
    /// The length of `path` without its last name.
    dir_bytes: usize,
    /// The way from the command's directory to the input's.
    new_dir: String,
}

impl MovedInput {
    /// `None` unless the command has `path`, and not `name`: `cp a /etc/a` means the device's own file. The command
    /// starts in `cwd`, below the directory that has `name`.
    pub fn new(command: &str, path: &str, name: &str, cwd: Option<&str>) -> Option<Self> {
        let path = path.trim_end_matches('/');
        let dir = path.strip_suffix(name).filter(|dir| dir.ends_with('/'))?;
        let depth = Path::new(cwd.unwrap_or_default()).components().filter(|part| *part != Component::CurDir).count();

        let is_outside = dir.starts_with('/') || dir.starts_with("../") && depth == 0;
        let is_meant = mentions(command, path).next().is_some() && mentions(command, name).next().is_none();
        let new_dir = if depth == 0 { "./".to_owned() } else { "../".repeat(depth) };
        (is_outside && is_meant).then(|| Self { path: path.to_owned(), dir_bytes: dir.len(), new_dir })
    }

    /// A word or a script with the new path in place of the old one.
    pub fn redirected(&self, text: &str) -> String {
        // A flag is recognised by the space before it.
        let text = format!(" {text}");
        let edits = mentions(&text, &self.path).map(|at| (at..at + self.dir_bytes, self.new_dir.clone()));
        crate::shell::values::edited(&text, edits.collect()).split_off(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_redirected_as_the_shared_table_says() {
        let table = include_str!("../../../../../tests/cases/moved.json");
        for (command, path, cwd, expected) in
            serde_json::from_str::<Vec<(&str, &str, Option<&str>, &str)>>(table).unwrap()
        {
            let name = Path::new(path).file_name().unwrap().to_str().unwrap();
            let moved = MovedInput::new(command, path, name, cwd);
            assert_eq!(moved.map_or(command.to_owned(), |moved| moved.redirected(command)), expected);
        }
    }
}
