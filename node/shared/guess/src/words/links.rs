//! Guesses whether a command would notice that an input of `--data` is a link or a mount, and not a plain file.
//!
//! The *text* of a command is its line, followed by the scripts that it names.

use std::path::Path;

/// Programs and functions that act on a symbolic link itself, and not on its target.
const LINK_AWARE: &str = "7z 7za bsdtar borg bzip2 cp cpio du file find git gzip islink is_symlink ls lstat make_archive \
    mksquashfs rclone restic rsync stat tar tarfile tree xz zip zstd";
/// Programs that refuse a file with a second name, or store it as a link. They read all of it, so a copy costs little more.
const COUNT_LINKS: &str = "bzip2 gzip tar xz";
/// Programs and functions that change the names of a file.
const MOVERS: [&str; 7] = ["mv", "rm", "ln", "os.rename", "os.replace", "os.remove", "shutil.move"];

/// Whether a command with this text names one of these programs.
fn names_any(text: &str, programs: &str) -> bool {
    let mut words = text.split(|c: char| !c.is_alphanumeric() && c != '_');
    words.any(|word| programs.split(' ').any(|program| program == word))
}

/// Whether a command with this text may act on a symbolic link instead of its target.
pub fn notices_symbolic_links(text: &str) -> bool {
    names_any(text, LINK_AWARE)
}

/// Whether a command with this text may refuse a file that has a second name.
pub fn notices_hard_links(text: &str) -> bool {
    names_any(text, COUNT_LINKS)
}

/// Whether a command with this text moves, removes or hard-links this path, none of which works with a mount point.
pub fn is_moved(path: &Path, text: &str) -> bool {
    text.split([';', '&', '|', '\n']).any(|command| {
        let mut words = command.split([' ', '\t', '\'', '"', '(', ')']).map(|word| word.trim_start_matches("./"));
        words.any(|word| MOVERS.contains(&word))
            && words.take_while(|word| !word.starts_with("-s")).any(|word| path == Path::new(word))
    })
}

/// The paths at which a command may have scripts that belong to its text.
pub fn possible_scripts(argv: &[String]) -> impl Iterator<Item = &str> {
    let words = argv.iter().flat_map(|word| word.split(|c: char| c.is_whitespace() || "'\";&|".contains(c)));
    words.chain(["Makefile"])
}
