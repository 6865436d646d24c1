//! Guesses what a user meant by the words after `exec` or `submit`.

use crate::shell::shebang;

/// Whether a word has syntax for which it needs a shell, as `sort a | uniq` does.
pub fn has_shell_syntax(word: &str) -> bool {
    word.trim().contains(|c: char| c.is_whitespace() || "|&;<>()$`".contains(c))
}

/// Whether a word seems to be several words or commands, and so is unlikely to be the name of a program.
pub fn is_whole_line(word: &str) -> bool {
    word.trim().contains(|c: char| c.is_whitespace() || ";|&".contains(c))
}

/// Whether a command seems to run git.
pub fn runs_git(argv: &[String]) -> bool {
    argv.iter().flat_map(|word| word.split_whitespace()).any(|word| word == "git")
}

/// Whether a word is an absolute path in a directory where users keep their own files.
pub fn is_users_path(word: &str) -> bool {
    let top = word.strip_prefix('/').and_then(|path| path.split_once('/'));
    top.is_some_and(|(top, _)| ["home", "tmp", "root", "mnt", "media"].contains(&top))
}

/// The interpreter and its options for a file that begins with `head` and has this extension.
pub fn interpreter<'a>(head: &'a str, extension: Option<&str>) -> Option<&'a str> {
    match (shebang(head), extension) {
        (Some(interpreter), _) => Some(interpreter),
        (None, Some("py")) => Some("python3"),
        (None, Some("sh")) => Some("sh"),
        _ => None,
    }
}
