//! Decides which files of a directory are left out: those that `.gitignore` names and git does not track, and `.git`.
//! `.rcignore` has the same syntax, and wins over both. The folder of `--here` lacks the directories that mark
//! themselves instead.

use crate::error::TreeError;
use crate::walk::TreeSelection;
use ignore::gitignore::{Gitignore, GitignoreBuilder};
use rc_node_base::disks::disk_names::DiskNames;
use rc_node_base::names::composed;
use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The files with which a directory [marks itself](marks_itself).
pub const CACHE_MARKS: [&str; 2] = ["CACHEDIR.TAG", "pyvenv.cfg"];
/// Longest file with patterns, in bytes.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// The classes of characters that git knows and the crate `ignore` does not.
const NAMED_CLASSES: [(&str, &str); 8] = [
    ("[:alnum:]", "a-zA-Z0-9"),
    ("[:alpha:]", "a-zA-Z"),
    ("[:blank:]", " \t"),
    ("[:digit:]", "0-9"),
    ("[:lower:]", "a-z"),
    ("[:space:]", " \t-\r"),
    ("[:upper:]", "A-Z"),
    ("[:xdigit:]", "0-9a-fA-F"),
];

/// The patterns of one directory.
#[derive(Debug)]
struct DirectoryRules {
    dir: PathBuf,
    own: Option<Gitignore>,
    git: Option<Gitignore>,
    /// The `.gitignore` of the directories above does not apply: a repository begins here, or this is its `.git`.
    is_boundary: bool,
    /// `.gitignore` names it, so only its tracked files go along.
    has_only_tracked: bool,
    /// For the top of a repository, the files that git tracks, once a pattern has matched.
    tracked: OnceCell<Option<BTreeSet<PathBuf>>>,
}

impl DirectoryRules {
    /// Whether these patterns of the directory leave an entry out, if any matches.
    fn verdict(&self, patterns: Option<&Gitignore>, path: &Path, is_dir: bool) -> Option<bool> {
        let patterns = patterns?;
        let below = path.strip_prefix(&self.dir).ok()?;
        // A Mac decomposes the accents in names, but not in the text of a file.
        let found = match below.to_str().filter(|text| !text.is_ascii()) {
            Some(text) => patterns.matched(composed(text), is_dir),
            None => patterns.matched(below, is_dir),
        };
        (!found.is_none()).then(|| found.is_ignore())
    }
}

/// The patterns of a directory and of those above it, the innermost last.
#[derive(Debug, Default)]
pub(crate) struct IgnoreStack {
    levels: Vec<DirectoryRules>,
    reads_git: bool,
    is_folder: bool,
    /// Notices about patterns that have no effect.
    pub(crate) notices: Vec<String>,
}

/// Whether a directory declares itself a cache (<https://bford.info/cachedir/>) or a virtual environment.
#[must_use]
pub fn marks_itself(dir: &Path) -> bool {
    CACHE_MARKS.iter().any(|mark| dir.join(mark).is_file())
}

/// Whether a path in a folder is or lies in a cache, which programs make again when they need it.
#[must_use]
pub fn is_cache(folder: &Path, below: &Path) -> bool {
    let mut dirs = below.ancestors().take_while(|dir| dir.file_name().is_some());
    dirs.any(|dir| dir.ends_with("__pycache__") || marks_itself(&folder.join(dir)))
}

/// Tells for single paths whether `.rcignore` leaves them out of the folder of `--here`.
#[derive(Debug)]
pub struct FolderIgnores {
    top: PathBuf,
    stack: IgnoreStack,
}

impl FolderIgnores {
    /// `top` is absolute. Patterns that cannot be read have failed the walk before.
    #[must_use]
    pub fn new(top: &Path) -> Self {
        let stack = IgnoreStack::above(top, &TreeSelection::Data.into_folder()).unwrap_or_default();
        Self { top: top.to_owned(), stack }
    }

    /// The absolute path that is left out, and is or contains this file of the folder.
    pub fn left_out(&mut self, below: &Path) -> Option<PathBuf> {
        let file = self.top.join(below);
        self.stack.levels.retain(|level| file.starts_with(&level.dir) && file != level.dir);

        let mut path = self.top.clone();
        for name in below {
            if self.stack.levels.iter().all(|level| level.dir != path) {
                self.stack.enter(&path).ok()?;
            }
            path.push(name);
            let is_entered = self.stack.levels.iter().any(|level| level.dir == path);
            if !is_entered && self.stack.own_verdict(&path, path != file) == Some(true) {
                return Some(path);
            }
        }
        None
    }
}

/// Whether the disk of a file with patterns ignores case. Git then does, too.
fn ignores_case(file: &Path) -> bool {
    DiskNames::default()
        .is_other_spelling(&file.with_file_name(file.file_name().unwrap_or_default().to_ascii_uppercase()))
}

fn is_repository(dir: &Path) -> bool {
    dir.join(".git").symlink_metadata().is_ok()
}

/// The paths below the top of a repository that git tracks; `None` if git does not tell.
fn tracked_files(top: &Path) -> Option<BTreeSet<PathBuf>> {
    // A repository without an index tracks nothing. In a work tree or a submodule, `.git` is a file.
    if !top.join(".git/index").exists() && !top.join(".git").is_file() {
        return Some(BTreeSet::new());
    }

    let mut git = Command::new("git");
    // The monitor is a program that the repository's settings name. A hook's variables would name another repository.
    git.args(["-c", "core.fsmonitor=", "ls-files", "-z"]).env_remove("GIT_DIR").env_remove("GIT_INDEX_FILE");
    let listed = git.current_dir(top).stdin(Stdio::null()).output().ok().filter(|done| done.status.success())?;
    Some(listed.stdout.split(|byte| *byte == 0).map(crate::system::path_of).collect())
}

/// The text with a line feed for each carriage return that ends a line alone.
fn with_line_feeds(mut text: Vec<u8>) -> Vec<u8> {
    for at in 0..text.len() {
        if text[at] == b'\r' && text.get(at + 1) != Some(&b'\n') {
            text[at] = b'\n';
        }
    }
    text
}

/// A pattern of git as the crate `ignore` needs it, for which braces list alternatives.
fn translated(line: &str) -> String {
    let line = NAMED_CLASSES.iter().fold(composed(line), |line, (name, ranges)| line.replace(name, ranges));
    let mut pattern = String::new();
    let mut is_escaped = false;
    let mut is_in_class = false;
    for character in line.chars() {
        match character {
            _ if is_escaped => {}
            '[' | ']' => is_in_class = character == '[',
            '{' | '}' if !is_in_class => pattern.push('\\'),
            _ => {}
        }
        is_escaped = !is_escaped && character == '\\';
        pattern.push(character);
    }
    pattern
}

impl IgnoreStack {
    /// The patterns above a directory, up to the top of its repository. Outside of one there are none, and neither for a
    /// directory that they leave out: the user has named it.
    pub(crate) fn above(top: &Path, selection: &TreeSelection) -> Result<Self, TreeError> {
        let reads_git = matches!(selection, TreeSelection::Sources(_));
        let mut stack = Self { reads_git, is_folder: selection.is_folder(), ..Self::default() };
        let chain: Vec<_> = top.ancestors().collect();
        let repository = chain.iter().position(|dir| is_repository(dir)).unwrap_or(0);
        for at in (0..repository).rev() {
            stack.enter(chain[at + 1])?;
            if stack.own_verdict(chain[at], true).unwrap_or_else(|| stack.matches_git(chain[at], true)) {
                stack.levels.clear();
            }
        }
        Ok(stack)
    }

    /// Reads files with patterns, of which later ones win.
    fn read(&mut self, files: &[PathBuf]) -> Result<Option<Gitignore>, TreeError> {
        let mut rules = None;
        for file in files.iter().filter(|file| fs::metadata(file).is_ok_and(|about| about.is_file())) {
            let mut text = Vec::new();
            let read = File::open(file).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut text));
            if read.map_err(TreeError::read(file))? as u64 > FILE_BYTES_MAX {
                return Err(TreeError::Limit(format!("{} is longer than 1 MiB", file.display())));
            }

            // Git reads its own files as they are.
            if file.ends_with(".rcignore") {
                text = with_line_feeds(rc_node_base::text::decode(text.clone()).map_or(text, String::into_bytes));
            }

            // PowerShell's `>>` adds lines in UTF-16 to any file.
            if text.starts_with(b"\xff\xfe") || text.starts_with(b"\xfe\xff") || text.contains(&0) {
                return Err(TreeError::Invalid(format!(
                    "{} is UTF-16 text, or has such lines; save it as UTF-8",
                    file.display()
                )));
            }

            let builder = rules.get_or_insert_with(|| GitignoreBuilder::new("."));
            // It cannot fail.
            drop(builder.case_insensitive(ignores_case(file)));
            let lines = text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&text).split(|byte| *byte == b'\n');
            for (at, line) in lines.enumerate().filter(|(_, line)| !line.starts_with(b"#")) {
                let line = str::from_utf8(line.strip_suffix(b"\r").unwrap_or(line));
                if !line.is_ok_and(|line| builder.add_line(None, &translated(line)).is_ok()) {
                    self.notices.push(format!(
                        "line {} of {} is not a pattern, and is skipped",
                        at + 1,
                        file.display()
                    ));
                }
            }
        }

        let built = rules.map(|builder| builder.build()).transpose();
        built.map_err(|error| TreeError::Invalid(format!("cannot use {}: {error}", files[files.len() - 1].display())))
    }

    /// Adds the patterns of a directory, which is in the one that was entered last.
    pub(crate) fn enter(&mut self, dir: &Path) -> Result<(), TreeError> {
        let is_top = is_repository(dir);
        let exclude = is_top.then(|| dir.join(".git/info/exclude"));
        let of_git: Vec<_> = exclude.into_iter().chain([dir.join(".gitignore")]).filter(|_| self.reads_git).collect();
        let git = self.read(&of_git)?;
        let own = self.read(&[dir.join(".rcignore")])?;
        let is_boundary = is_top || dir.ends_with(".git");
        let has_only_tracked = !is_boundary && self.own_verdict(dir, true).is_none() && self.matches_git(dir, true);
        let tracked = OnceCell::new();
        self.levels.push(DirectoryRules { dir: dir.to_owned(), own, git, is_boundary, has_only_tracked, tracked });
        Ok(())
    }

    pub(crate) fn leave(&mut self) {
        self.levels.pop();
    }

    /// Whether an entry of the directory that was entered last is left out.
    pub(crate) fn is_ignored(&mut self, path: &Path, is_dir: bool) -> bool {
        match self.own_verdict(path, is_dir) {
            Some(verdict) => verdict,
            None if self.is_folder => is_dir && marks_itself(path),
            None => self.matches_git(path, is_dir) && !self.is_tracked(path),
        }
    }

    /// Whether `.rcignore` leaves an entry out, if it says anything.
    pub(crate) fn own_verdict(&self, path: &Path, is_dir: bool) -> Option<bool> {
        let own = self.levels.iter().rev().find_map(|level| level.verdict(level.own.as_ref(), path, is_dir));
        own.or_else(|| (!self.is_folder && path.ends_with(".git")).then_some(true))
    }

    /// The index of the first level of the innermost repository.
    fn repository(&self) -> usize {
        self.levels.iter().rposition(|level| level.is_boundary).unwrap_or(0)
    }

    fn matches_git(&self, path: &Path, is_dir: bool) -> bool {
        let mut levels = self.levels[self.repository()..].iter().rev();
        self.levels.last().is_some_and(|level| level.has_only_tracked)
            || levels.find_map(|level| level.verdict(level.git.as_ref(), path, is_dir)).unwrap_or(false)
    }

    /// Whether git tracks this file, or one below this directory.
    fn is_tracked(&mut self, path: &Path) -> bool {
        let top = &self.levels[self.repository()];
        let tracked = top.tracked.get_or_init(|| {
            let tracked = tracked_files(&top.dir);
            if tracked.is_none() {
                let dir = top.dir.display();
                self.notices
                    .push(format!("`git ls-files` fails in {dir}, so .gitignore leaves out tracked files, too"));
            }
            tracked
        });

        let below = path.strip_prefix(&top.dir).unwrap_or(path);
        let next = tracked.as_ref().and_then(|tracked| tracked.range(below.to_owned()..).next());
        next.is_some_and(|next| next.starts_with(below))
    }
}
