//! Lists the programs in the directories of a `PATH`.

use std::collections::BTreeSet;
use std::path::PathBuf;

/// Most names of one list. A desktop system has about 3,000.
pub const PROGRAMS_MAX: usize = 20_000;

/// Whether a word could be found in the `PATH`, or is a path in one of its usual directories.
pub fn is_program_name(word: &str) -> bool {
    let word = ["/bin/", "/usr/bin/", "/usr/local/bin/"].iter().find_map(|dir| word.strip_prefix(dir)).unwrap_or(word);
    let is_usual = |c: char| c.is_ascii_alphanumeric() || "._+-".contains(c);
    word.len() <= 64 && word.starts_with(char::is_alphanumeric) && word.chars().all(is_usual)
}

/// Whether a word could be the name of a file in such a directory.
pub fn is_listed_name(name: &str) -> bool {
    !name.contains('/') && is_program_name(name)
}

/// A text that changes when one of these directories gains or loses a name.
pub fn version_of(dirs: &[PathBuf]) -> String {
    format!("{:?}", Vec::from_iter(dirs.iter().map(|dir| (dir, dir.metadata().and_then(|it| it.modified()).ok()))))
}

/// The names in these directories. Permissions are not checked, which would cost a call for each file.
pub fn programs_in(dirs: &[PathBuf]) -> BTreeSet<String> {
    let entries = dirs.iter().filter(|dir| dir.is_absolute()).flat_map(|dir| dir.read_dir()).flatten().flatten();
    let files = entries.filter(|entry| entry.file_type().is_ok_and(|kind| !kind.is_dir()));
    let names = files.filter_map(|entry| entry.file_name().into_string().ok()).filter(|name| is_listed_name(name));
    // `/bin` is often a link to `/usr/bin`, so names come twice.
    BTreeSet::from_iter(names.take(2 * PROGRAMS_MAX)).into_iter().take(PROGRAMS_MAX).collect()
}
