//! Chooses the files of a watched directory by their paths from that directory. Does not look at the disk.

use fast_glob::glob_match;
use rc_node_base::names::composed;
use rc_node_client::describe::MapError;
use rc_node_client::system::path_bytes;
use std::path::Path;

/// The thumbnails, waste bins and snapshots of Synology, QNAP, Windows and file systems, unless they are hidden anyway.
const SYSTEM_DIRS: [&str; 10] = [
    "@eaDir",
    "@tmp",
    "@sharebin",
    "#recycle",
    "#snapshot",
    "@Recycle",
    "@Recently-Snapshot",
    "$RECYCLE.BIN",
    "System Volume Information",
    "lost+found",
];

/// `--recursive`, `--include` and `--exclude`.
#[derive(Clone, Debug, Default)]
pub struct NameFilter {
    is_recursive: bool,
    /// Patterns for whole paths. Without any, all files are included.
    includes: Vec<String>,
    excludes: Vec<String>,
}

/// Turns a pattern as typed into one for whole paths, by the rules of `.gitignore`.
fn whole_path_pattern(flag: &str, typed: &str, is_recursive: bool) -> Result<String, MapError> {
    let refuse = |why: &str, hint: &str| Err(MapError::usage(format!("{flag} '{typed}' {why}"), hint));
    let name = typed.trim_end_matches('/');
    let path = name.strip_prefix("./").unwrap_or(name);
    if let Err(error) = fast_glob::validate(typed) {
        return refuse(&format!("is not a pattern: {error}"), "write \\ before a [ or { that is part of a name");
    } else if typed.starts_with("*.") && typed.split(['{', '[', '\\']).next().is_some_and(|plain| plain.contains(',')) {
        return refuse("looks like several patterns", &format!("repeat {flag} for each, or write \\, for a comma"));
    } else if typed.starts_with('!') {
        return refuse("begins with !", "--exclude leaves files out; write \\! for a name that begins with it");
    } else if typed.starts_with('/') || path.split('/').any(|part| ["", ".", ".."].contains(&part)) {
        return refuse("is not a name or a path from the watched directory", "e.g. '*.jpg' or 'scans/*.pdf'");
    }

    let names_directory = typed.ends_with('/');
    let is_deep = path.trim_start_matches("**/").contains('/') || names_directory;
    if is_deep && !is_recursive {
        return refuse("names files in a subdirectory", "add --recursive, or leave out the directory");
    }

    // A name without a slash matches at any depth, and a directory stands for all files below it.
    let above = if name.contains('/') { "" } else { "**/" };
    let below = if names_directory { "/**" } else { "" };
    Ok(format!("{above}{}{below}", composed(path)))
}

fn whole_path_patterns(flag: &str, typed: &[String], is_recursive: bool) -> Result<Vec<String>, MapError> {
    typed.iter().map(|typed| whole_path_pattern(flag, typed, is_recursive)).collect()
}

/// Compares a path in its composed form, because macOS may store `ü` as `u` and a mark.
fn path_matches(pattern: &str, path: &Path) -> bool {
    let bytes = path_bytes(path);
    str::from_utf8(&bytes).map_or_else(|_| glob_match(pattern, &bytes), |text| glob_match(pattern, composed(text)))
}

impl NameFilter {
    /// Checks the patterns.
    pub fn new(is_recursive: bool, includes: &[String], excludes: &[String]) -> Result<Self, MapError> {
        Ok(Self {
            is_recursive,
            includes: whole_path_patterns("--include", includes, is_recursive)?,
            excludes: whole_path_patterns("--exclude", excludes, is_recursive)?,
        })
    }

    /// The same filter without patterns. `None` if it has no patterns anyway.
    pub(super) fn without_patterns(&self) -> Option<Self> {
        let has_any = !self.includes.is_empty() || !self.excludes.is_empty();
        has_any.then(|| Self { is_recursive: self.is_recursive, ..Self::default() })
    }

    /// Whether a file in a directory that it [enters](Self::enters) counts.
    pub(crate) fn takes(&self, file: &Path) -> bool {
        let matches = |pattern: &String| path_matches(pattern, file);
        (self.includes.is_empty() || self.includes.iter().any(matches)) && !self.excludes.iter().any(matches)
    }

    /// Whether a subdirectory is watched.
    pub(crate) fn enters(&self, dir: &Path) -> bool {
        self.is_recursive && !Self::is_of_system(dir) && !self.excludes_all_of(dir)
    }

    /// Whether a NAS or a system keeps a directory for itself.
    pub(crate) fn is_of_system(dir: &Path) -> bool {
        SYSTEM_DIRS.iter().any(|name| dir.ends_with(name))
    }

    /// Whether `--exclude` names a subdirectory.
    pub(crate) fn excludes_all_of(&self, dir: &Path) -> bool {
        self.excludes.iter().any(|pattern| path_matches(pattern.strip_suffix("/**").unwrap_or(pattern), dir))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_matches_at_any_depth_and_a_path_from_the_top() {
        let files = ["a.jpg", "a.txt", "done", "x/b.jpg", "x/done/c.jpg", "y/x/照 片,u\u{308}.png"];
        for (include, exclude, taken) in [
            ("*.jpg", "", &[0, 3, 4][..]),
            ("./*.jpg", "", &[0]),
            ("x/*", "", &[3]),
            ("x/", "", &[3, 4, 5]),
            ("x/**/*.jpg", "", &[3, 4]),
            ("*.{txt,png}", "", &[1, 5]),
            ("照 片,ü*", "", &[5]),
            ("", "done", &[0, 1, 3, 5]),
            ("", "done/", &[0, 1, 2, 3, 5]),
            ("*.jpg", "./x", &[0]),
        ] {
            let list = |typed: &str| Vec::from_iter((!typed.is_empty()).then(|| typed.to_owned()));
            let filter = NameFilter::new(true, &list(include), &list(exclude)).unwrap();
            let is_entered = |dir: &Path| dir.as_os_str().is_empty() || filter.enters(dir);
            let counts = |file: &Path| filter.takes(file) && file.ancestors().skip(1).all(is_entered);
            let found: Vec<_> = (0..files.len()).filter(|at| counts(Path::new(files[*at]))).collect();
            assert_eq!(found, taken, "{include} {exclude}");
        }
    }

    #[test]
    fn a_pattern_that_can_match_nothing_is_refused() {
        for typed in ["", "*.{jpg", "[a", "!a", "/in/*.jpg", "../a", "in/*.jpg", "done/", "*.jpg,*.txt"] {
            assert!(whole_path_pattern("--include", typed, false).is_err(), "{typed}");
        }
        assert!(whole_path_pattern("--include", "**/*.jpg", false).is_ok());
    }
}
