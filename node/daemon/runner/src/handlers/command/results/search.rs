//! Finds the files that a command leaves in its work directory, and what it has done to those that it got.
//!
//! Nothing outside the work directory is read: directories are opened one level at a time, symbolic links are not
//! followed, and only regular files are returned whose names are all the command's own.

use std::collections::{BTreeSet, HashMap};
use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::SystemTime;

use rc_node_base::file_details::{BytePath, FileDetails, FileLink, OutputDetails, out_matches, to_nanoseconds};
use rc_node_base::windows_names::path_bytes;
use rc_node_model::command::result::SkipKind;
use rc_node_model::command::result::{SKIPPED_LINK, SKIPPED_SPECIAL};
use rc_node_model::task_types::folder::{ALL_CHANGES, is_git_reference};
use rc_node_sandbox::NESTED_WORK;
use rc_node_sandbox::directory::{FileKind, FileStatus, OpenDirectory};

use crate::handlers::command::confinement::home::{TaskDirs, move_edits_in};
use crate::handlers::command::inputs::files::WorkDirSnapshot;
use crate::handlers::command::supervision::warm::TASK_FILE;

/// Most directory entries that are searched.
const ENTRIES_MAX: usize = 1_000_000;
/// Deepest level of subdirectories that is searched.
const DEPTH_MAX: usize = 64;
/// Most files that the result lists as skipped, and as left.
const NAMED_MAX: usize = 10;

/// The findings in a work directory.
#[derive(Debug, Default)]
pub(crate) struct FoundOutputs {
    /// Relative paths of the regular files that match, in order.
    pub(crate) files: Vec<PathBuf>,
    /// Matches that are not stored, with the reason.
    pub(crate) skipped: Vec<(String, SkipKind)>,
    /// The directories of the folder of `--here` whose changes are no results.
    pub(crate) withheld: Vec<String>,
    /// The limit that ended the search early.
    pub(crate) limit: Option<String>,
    /// Complete but for its `files`.
    pub(crate) details: OutputDetails,
}

/// An open work directory.
pub(crate) struct OutputRoot {
    dir: OpenDirectory,
    /// For each file with hard links, by its inode: the number of its names in the command's directories.
    names: OnceLock<HashMap<i128, i128>>,
}

struct OutputSearch<'a> {
    root: &'a OutputRoot,
    /// The first path of each result with hard links, by its inode.
    first_names: HashMap<i128, BytePath>,
    inputs: &'a WorkDirSnapshot,
    globs: &'a [String],
    /// The inputs that were not met yet.
    unmet: BTreeSet<&'a Path>,
    entries: usize,
    found: FoundOutputs,
}

/// Returns the open work directory, and the findings for the patterns of `out`.
pub(crate) fn search(inputs: &WorkDirSnapshot, globs: &[String]) -> io::Result<(OutputRoot, FoundOutputs)> {
    let dirs = &inputs.dirs;
    let root = OutputRoot { dir: OpenDirectory::open(&dirs.work)?, names: OnceLock::new() };
    move_edits_in(inputs, globs);
    let mut found = search_work(&root, inputs, globs)?;
    if !found.details.unmatched.is_empty() && dirs.move_results_in(&found.details.unmatched) {
        found = search_work(&root, inputs, globs)?;
    }

    found.details.left_outside = dirs.is_nested().then(|| dirs.left_outside());
    let links = found.details.links.iter().filter(|link| !link.hard).take(NAMED_MAX - found.skipped.len());
    found.skipped.extend(links.map(|link| (format!("{} {SKIPPED_LINK}", link.path), SkipKind::Link)));
    found.skipped.extend(inputs.stranded.iter().take(NAMED_MAX).map(|entry| (entry.clone(), SkipKind::Lost)));
    Ok((root, found))
}

fn search_work(root: &OutputRoot, inputs: &WorkDirSnapshot, globs: &[String]) -> io::Result<FoundOutputs> {
    let ran_ns = (inputs.began_ns, to_nanoseconds(SystemTime::now()).unwrap_or(i64::MAX));
    let details = OutputDetails { umask: inputs.umask, ran_ns, unmatched: globs.to_vec(), ..OutputDetails::default() };
    let unmet = searched_inputs(inputs);
    let mut search = OutputSearch {
        root,
        first_names: HashMap::new(),
        inputs,
        globs,
        unmet,
        entries: 0,
        found: FoundOutputs { details, ..FoundOutputs::default() },
    };

    search.walk(&root.dir, Path::new(""), 0)?;
    if search.found.limit.is_none() {
        // The deepest first, so that a reader can remove them in this order.
        let removed = std::mem::take(&mut search.unmet).into_iter().rev();
        let removed = removed.filter(|path| is_missed(inputs, globs, path) && !search.withholds(path));
        search.found.details.removed = removed.map(bytes_of).collect();
    }

    if inputs.folder.is_some() {
        // The search has not met the unchanged files.
        let is_input = |glob: &String| inputs.files.keys().any(|path| out_matches(glob.as_bytes(), &path_bytes(path)));
        search.found.details.unmatched.retain(|glob| glob != ALL_CHANGES && !is_input(glob));
    }
    Ok(search.found)
}

/// The inputs that a search meets unless they are gone. It passes over the unchanged parts of a folder.
fn searched_inputs(inputs: &WorkDirSnapshot) -> BTreeSet<&Path> {
    let Some((folder, changes)) = inputs.lent_folder.as_ref().and_then(|it| Some((it, it.changes(&inputs.dirs)?)))
    else {
        return inputs.files.keys().chain(inputs.directories.keys()).map(PathBuf::as_path).collect();
    };

    let files = inputs.files.iter().filter(|(_, file)| !file.is_of_folder).map(|(path, _)| path);
    let mut all: BTreeSet<_> = files.chain(inputs.directories.keys().filter(|dir| !folder.has(dir))).collect();
    for top in changes.paths.iter().map(|path| folder.dir.join(path)) {
        let is_below = |path: &&PathBuf| path.starts_with(&top);
        all.extend(inputs.files.range(top.clone()..).map(|(path, _)| path).take_while(is_below));
        all.extend(inputs.directories.range(top.clone()..).map(|(path, _)| path).take_while(is_below));
    }
    all.into_iter().map(PathBuf::as_path).collect()
}

/// Whether the removal of an input is reported. A directory may have thousands that nobody asks for.
fn is_missed(inputs: &WorkDirSnapshot, globs: &[String], path: &Path) -> bool {
    let is_in_tree =
        inputs.files.get(path).map_or(inputs.directory_dates.contains_key(path), |file| file.in_tree.is_some());
    !is_in_tree || globs.iter().any(|glob| out_matches(glob.as_bytes(), &path_bytes(path)))
}

fn bytes_of(path: &Path) -> BytePath {
    BytePath(path_bytes(path))
}

impl OutputRoot {
    /// Opens a regular file without following links. Checks the opened file, because the name may have been replaced
    /// since.
    pub(crate) fn open(&self, inputs: &WorkDirSnapshot, path: &Path) -> io::Result<(std::fs::File, FileStatus)> {
        let dir = open_parent(&self.dir, path)?;
        let file = dir.as_ref().unwrap_or(&self.dir).file(path.file_name().unwrap_or_default())?;
        let status = FileStatus::of(&file)?;
        match self.why_not(&inputs.dirs, &status) {
            None => Ok((file, status)),
            Some(why) => Err(io::Error::other(format!("{}: {why}", path.display()))),
        }
    }

    /// Why a file is not stored. The node may be able to read a file outside that the command can only link to.
    fn why_not(&self, dirs: &TaskDirs, status: &FileStatus) -> Option<&'static str> {
        let count = || {
            let mut names = HashMap::new();
            OpenDirectory::open(&dirs.top).iter().for_each(|top| count_names(top, 0, &mut names));
            names
        };
        match status.kind {
            FileKind::Regular if status.names == 1 => None,
            FileKind::Regular if self.names.get_or_init(count).get(&status.inode) == Some(&status.names) => None,
            FileKind::Regular => Some("has a second name (hard link) outside of the work directory"),
            _ => Some(SKIPPED_SPECIAL),
        }
    }
}

/// Counts the names of the files with hard links below a directory.
fn count_names(dir: &OpenDirectory, depth: usize, counts: &mut HashMap<i128, i128>) {
    for name in dir.names().into_iter().flatten().flatten() {
        let Ok(status) = dir.status(&name) else { continue };
        if status.kind == FileKind::Regular && status.names > 1 {
            *counts.entry(status.inode).or_default() += 1;
        } else if status.kind == FileKind::Directory && depth <= DEPTH_MAX {
            dir.directory(&name).iter().for_each(|below| count_names(below, depth + 1, counts));
        }
    }
}

/// The target of a symbolic link. One that names the work directory, as `ln -s "$PWD/a"` does, becomes relative.
fn link_target(inputs: &WorkDirSnapshot, path: &Path) -> io::Result<BytePath> {
    let dirs = &inputs.dirs;
    let mut target = dirs.work.join(path).read_link()?;
    if let Some(original) = inputs.original_target(&target) {
        return Ok(bytes_of(&original));
    }
    if let Some(alias) = &inputs.alias
        && let Ok(below) = target.strip_prefix(&alias.path)
    {
        target = dirs.work.join(&alias.below).join(below);
    }
    let tops = [&dirs.work, &TaskDirs::nested(NESTED_WORK.as_ref()).work, Path::new("/task")].map(Path::to_owned);
    let Some(below) = tops.iter().find_map(|top| target.strip_prefix(top).ok()) else { return Ok(bytes_of(&target)) };

    let dir = path.parent().unwrap_or(path);
    let common = dir.iter().zip(below).take_while(|(own, other)| own == other).count();
    let way: PathBuf = dir.iter().skip(common).map(|_| OsStr::new("..")).chain(below.iter().skip(common)).collect();
    Ok(bytes_of(if way.as_os_str().is_empty() { Path::new(".") } else { &way }))
}

/// Whether the target of a link lies in the command's home or temporary directory, which no other device has.
fn is_in_scratch(dirs: &TaskDirs, target: &BytePath) -> bool {
    let tops = [&dirs.top, Path::new(NESTED_WORK)];
    tops.iter().any(|top| Path::new(&target.to_string()).starts_with(top))
}

/// Opens the directory of a file below `root` without following links; `None` if that is `root`.
pub(crate) fn open_parent(root: &OpenDirectory, path: &Path) -> io::Result<Option<OpenDirectory>> {
    let mut dir: Option<OpenDirectory> = None;
    for part in path.parent().into_iter().flat_map(Path::components) {
        dir = Some(dir.as_ref().unwrap_or(root).directory(part.as_os_str())?);
    }
    Ok(dir)
}

/// Whether a pattern matches only one name, at the top of the work directory.
fn is_plain(glob: &str) -> bool {
    glob.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

/// Whether it is clear without a search that nothing matches `globs`.
#[cfg(unix)]
pub(crate) fn are_absent(inputs: &WorkDirSnapshot, globs: &[String]) -> bool {
    let is_absent =
        |name| FileStatus::at(&inputs.dirs.work.join(name)).is_err_and(|error| error.kind() == io::ErrorKind::NotFound);
    globs.iter().all(|glob| is_plain(glob) && is_absent(glob))
}

/// Removes the new files that match `globs`. Returns `false` if others remain that match and are not as they came.
#[cfg(unix)]
pub(crate) fn remove_matches(inputs: &WorkDirSnapshot, globs: &[String]) -> io::Result<bool> {
    let (root, found) = search(inputs, globs)?;
    for path in &found.files {
        match inputs.files.get(path) {
            Some(copied) if copied.is_unchanged(&root.open(inputs, path)?.1) => {}
            Some(_) => return Ok(false),
            None => {
                let dir = open_parent(&root.dir, path)?;
                dir.as_ref().unwrap_or(&root.dir).remove(path.file_name().unwrap_or_default())?;
            }
        }
    }
    Ok(found.limit.is_none() && found.skipped.is_empty())
}

impl OutputSearch<'_> {
    /// The names in a directory, in order.
    fn names(&mut self, dir: &OpenDirectory) -> io::Result<Vec<OsString>> {
        let mut names = Vec::new();
        for name in dir.names()? {
            self.entries += 1;
            if self.entries > ENTRIES_MAX {
                self.found.limit = Some(format!("only the first {ENTRIES_MAX} files and directories were searched"));
                break;
            }
            names.push(name?);
        }
        names.sort_unstable();
        Ok(names)
    }

    /// Searches a directory. Returns whether it is empty.
    fn walk(&mut self, dir: &OpenDirectory, at: &Path, depth: usize) -> io::Result<bool> {
        let folder = self.inputs.lent_folder.as_ref();
        let changed = folder.and_then(|it| it.changes(&self.inputs.dirs)?.names.get(at.strip_prefix(&it.dir).ok()?));
        let names = changed.cloned().map_or_else(|| self.names(dir), Ok)?;
        for name in &names {
            // The entry is gone.
            let Ok(about) = dir.status(name) else { continue };
            let path = at.join(name);
            if !self.has_other_kind(&path, about.kind) {
                self.unmet.remove(path.as_path());
            }

            let is_asked = || self.globs.iter().any(|glob| Path::new(glob).starts_with(&path));
            if self.inputs.is_data(&path, &about) || (self.inputs.cache_dirs.contains(&path) && !is_asked()) {
                continue;
            }

            if about.kind != FileKind::Directory {
                self.file(dir, name, path, &about);
            } else if depth == 0 && self.inputs.is_reused && !self.may_match_below(name) {
                self.unmet.retain(|input| !input.starts_with(&path));
            } else if depth == DEPTH_MAX {
                self.found.limit = Some(format!("directories more than {DEPTH_MAX} levels deep were not searched"));
            } else {
                match dir.directory(name) {
                    Ok(below) => {
                        let is_empty = self.walk(&below, &path, depth + 1)?;
                        self.directory(&path, &about, is_empty);
                    }
                    Err(error) => {
                        self.unmet.retain(|input| !input.starts_with(&path));
                        self.skip(&path, &format!("cannot be read: {error}"), SkipKind::Lost);
                    }
                }
            }
        }

        Ok(names.is_empty() && changed.is_none())
    }

    /// Whether an entry of a folder has made way for one of another kind, and so counts as removed.
    fn has_other_kind(&self, path: &Path, kind: FileKind) -> bool {
        let inputs = self.inputs;
        let directory = || inputs.directories.get(path).map(|_| FileKind::Directory);
        inputs.folder.is_some()
            && !inputs.data_paths.contains(path)
            && inputs.files.get(path).map(|file| file.mark.kind).or_else(directory).is_some_and(|given| given != kind)
    }

    /// Whether a change is no result by the rules of `--here`; notes that.
    fn withholds(&mut self, path: &Path) -> bool {
        let Some(dir) = self.inputs.folder.as_ref().and_then(|folder| folder.withholds(path)) else { return false };
        self.found.details.changes_references |= is_git_reference(path);
        let dir = bytes_of(dir).to_string();
        if self.found.withheld.len() < NAMED_MAX && !self.found.withheld.contains(&dir) {
            self.found.withheld.push(dir);
        }
        true
    }

    /// Whether a pattern may match a directory at the top, or something in it.
    fn may_match_below(&self, name: &OsStr) -> bool {
        self.globs.iter().any(|glob| !is_plain(glob) || name == glob.as_str())
    }

    /// Whether any pattern matches.
    fn matches(&mut self, path: &Path) -> bool {
        let path = path_bytes(path);
        let matches = |glob: &String| out_matches(glob.as_bytes(), &path);
        self.found.details.unmatched.retain(|glob| !matches(glob));
        self.globs.iter().any(matches)
    }

    fn file(&mut self, dir: &OpenDirectory, name: &OsStr, path: PathBuf, about: &FileStatus) {
        if self.inputs.secret_files.contains(&path) {
            return;
        }

        let copied = self.inputs.files.get(&path);
        if copied.is_none() && path == Path::new(TASK_FILE) {
            return;
        }

        let is_unchanged = copied.is_some_and(|copied| copied.is_unchanged(about));
        if !is_unchanged && self.withholds(&path) {
            return;
        }

        if !self.matches(&path) {
            if !is_unchanged {
                self.leave(&path);
            }
            return;
        }

        if is_unchanged && copied.is_some_and(|copied| copied.in_tree.is_some()) {
            return;
        }

        if about.kind == FileKind::Link {
            return match link_target(self.inputs, &path) {
                Ok(target) if is_in_scratch(&self.inputs.dirs, &target) => {
                    self.skip(
                        &path,
                        &format!("leads to the command's HOME or TMPDIR, and {SKIPPED_SPECIAL}"),
                        SkipKind::Special,
                    );
                }
                Ok(target) => self.found.details.links.push(FileLink { path: bytes_of(&path), target, hard: false }),
                Err(error) => self.skip(&path, &format!("cannot be read: {error}"), SkipKind::Lost),
            };
        }

        if let Some(why) = self.root.why_not(&self.inputs.dirs, about) {
            let kind = if about.kind == FileKind::Regular { SkipKind::Lost } else { SkipKind::Special };
            return self.skip(&path, why, kind);
        }
        if let Err(error) = dir.file(name) {
            return self.skip(&path, &format!("cannot be read: {error}"), SkipKind::Lost);
        }

        if about.names > 1 {
            let target = self.first_names.entry(about.inode).or_insert_with(|| bytes_of(&path)).clone();
            if target != bytes_of(&path) {
                self.found.details.links.push(FileLink { path: bytes_of(&path), target, hard: true });
            }
        }

        // The files of an archive are too many to be listed.
        match copied.filter(|copied| copied.blob.is_some() || copied.is_inline || copied.in_tree.is_some()) {
            Some(_) if is_unchanged => self.found.details.unchanged.push(bytes_of(&path)),
            Some(copied) if copied.is_replaced(about) => self.found.details.replaced.push(bytes_of(&path)),
            _ => {}
        }

        if !(is_unchanged && self.inputs.skips_unchanged) {
            self.found.files.push(path);
        }
    }

    /// Lists a directory, unless its files say all about it.
    fn directory(&mut self, path: &Path, about: &FileStatus, is_empty: bool) {
        let given = self.inputs.directories.get(path).copied();
        let usual = given.unwrap_or(self.inputs.directory_mode());
        let mode = about.mode.unwrap_or(usual);
        let modified_ns = self.found.details.chosen_date(about.modified_ns);
        let modified_ns = modified_ns.filter(|date| self.inputs.directory_dates.get(path) != Some(date));
        let is_usual = mode == usual && modified_ns.is_none();
        if (is_usual && (given.is_some() || !is_empty)) || self.withholds(path) {
            return;
        }

        let has_files = self.found.files.last().is_some_and(|file| file.starts_with(path));
        if has_files || (is_empty || given.is_some()) && self.matches(path) {
            let details = FileDetails { path: Some(bytes_of(path)), mode: Some(mode), modified_ns, linked: false };
            self.found.details.directories.push(details);
        } else if is_empty {
            self.leave(path);
        }
    }

    fn leave(&mut self, path: &Path) {
        if self.inputs.cache_dirs.iter().any(|dir| path.starts_with(dir)) {
            return;
        }
        let details = &mut self.found.details;
        details.left_count += 1;
        // Programs leave caches and settings in their home directory, and Python beside each module.
        let is_cache = |part: &OsStr| part.as_encoded_bytes().starts_with(b".") || part == "__pycache__";
        if details.left.len() < NAMED_MAX && !path.iter().any(is_cache) {
            details.left.push(bytes_of(path));
        }
    }

    fn skip(&mut self, path: &Path, why: &str, kind: SkipKind) {
        if self.found.skipped.len() < NAMED_MAX {
            self.found.skipped.push((format!("{} {why}", path.display()), kind));
        }
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::symlink;

    #[test]
    fn only_regular_files_of_the_directory_are_stored() {
        let place = tempfile::tempdir().unwrap();
        let work = place.path().join("work");
        let outside = place.path().join("outside");
        fs::create_dir_all(work.join("a/b")).unwrap();
        fs::create_dir_all(&outside).unwrap();
        fs::write(outside.join("secret.txt"), "secret").unwrap();
        for name in ["one.txt", "a/two.txt", "a/b/three.txt", "a/b/four.png"] {
            fs::write(work.join(name), name).unwrap();
        }
        symlink(outside.join("secret.txt"), work.join("link.txt")).unwrap();
        symlink(&outside, work.join("dir")).unwrap();
        symlink("..", work.join("a/up")).unwrap();
        fs::hard_link(outside.join("secret.txt"), work.join("hard.txt")).unwrap();
        #[cfg(target_os = "linux")]
        rustix::fs::mkfifoat(rustix::fs::CWD, work.join("pipe.txt"), rustix::fs::Mode::RWXU).unwrap();
        let inputs = WorkDirSnapshot::new(TaskDirs::single(&work), None, 0o022).unwrap();
        let found = |globs: &[&str]| -> Vec<String> {
            let globs: Vec<_> = globs.iter().map(ToString::to_string).collect();
            let (root, found) = search(&inputs, &globs).unwrap();
            assert!(found.files.iter().all(|path| root.open(&inputs, path).is_ok()), "{found:?}");
            found.files.into_iter().map(|path| path.to_str().unwrap().to_owned()).collect()
        };
        assert_eq!(found(&["**/*.txt"]), ["a/b/three.txt", "a/two.txt", "one.txt"]);
        assert_eq!(found(&["*.txt"]), ["one.txt"]);
        assert_eq!(found(&["a/*/*", "one.*"]), ["a/b/four.png", "a/b/three.txt", "one.txt"]);
        assert_eq!(found(&["../outside/*", "/etc/passwd", "dir/*", "nothing"]), Vec::<String>::new());
        let (root, all) = search(&inputs, &["*.txt".to_owned()]).unwrap();
        assert!(all.skipped.iter().any(|(why, _)| why == "link.txt is a symbolic link"), "{all:?}");
        assert!(all.skipped.iter().any(|(why, _)| why.starts_with("hard.txt has a second name")), "{all:?}");
        for outside in ["link.txt", "hard.txt", "dir/secret.txt", "a/up/one.txt"] {
            assert!(root.open(&inputs, Path::new(outside)).is_err(), "{outside}");
        }
    }
}
