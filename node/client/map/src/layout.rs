//! Places a file, the current directory and all that the command names in the command's work directory, so that the
//! same relative paths work on the device as locally. Maps the path of each result back to a local path.
//!
//! The command's *own* files are the files that it runs for. A *common* file or input is the same for all commands. The
//! *folder* is the current directory if `--here` sends it along.

mod stored;
mod with_here;

pub use stored::StoredLayout;

use rc_node_base::file_details::{BytePath, FileDetails, MODE_BITS, glob_escaped, out_matches};
use rc_node_client::describe::input::without_data;
use rc_node_client::describe::replacement::replaced_for_group;
use rc_node_client::describe::template::{CommandTemplate, FileAccess, PathMention, quoted};
use rc_node_client::system::{self, file_name, path_bytes};
use rc_node_model::command::data_entry::DataEntry;
use rc_node_tree::TreeSelection;
use std::collections::{BTreeSet, HashMap};
use std::ffi::{OsStr, OsString};
use std::fs::DirEntry;
use std::io;
use std::path::{Component, Path, PathBuf};

/// The directory in the command's work directory that holds all its files.
pub const ROOT: &str = "files";
/// Most patterns for results in a payload, and the longest one in bytes.
const PATTERNS_MAX: usize = 32;
const PATTERN_BYTES_MAX: usize = 256;
/// Directories that every device has for itself.
const SYSTEM_DIRS: [&str; 10] = ["/dev", "/proc", "/sys", "/etc", "/usr", "/bin", "/sbin", "/lib", "/lib64", "/opt"];

/// A file that the command names. It need not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedFile {
    /// The path at which the command finds it.
    pub path: PathBuf,
    /// The file that `--in` puts there.
    pub source: Option<PathBuf>,
    /// How the command uses it.
    pub access: FileAccess,
    /// Every command of the job names it.
    pub is_common: bool,
}

impl NamedFile {
    /// The local file that the command gets at [`Self::path`].
    pub(crate) fn local_path(&self) -> &PathBuf {
        self.source.as_ref().unwrap_or(&self.path)
    }

    /// A file that only this command gets, at its own path.
    fn own(path: PathBuf) -> Self {
        Self { source: Some(path.clone()), path, access: FileAccess::Any, is_common: false }
    }

    /// The write-ahead log that has to be sent with this file, if it is a database that has one.
    fn database_log(&self) -> Option<Self> {
        let source = Some(system::database_log(self.local_path())?);
        Some(Self { path: system::with_suffix(&self.path, "-wal"), source, ..self.clone() })
    }
}

/// A directory of `--in`, or a file or directory of `--data`.
#[derive(Clone, Debug)]
pub struct PlacedInput {
    /// The path at which the command finds it.
    pub place: PathBuf,
    /// Its local path.
    pub source: PathBuf,
    /// The part that is sent. For `--in`, it excludes the paths at which all commands find `--data` instead.
    pub selection: TreeSelection,
    /// For `--data`, an absolute path at which the command finds it.
    pub outside: Option<OutsidePath>,
}

/// An absolute path of data on the device.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OutsidePath {
    /// The data is in the work directory, and the user has named its source by this absolute path.
    Origin(PathBuf),
    /// The user has chosen an absolute [place](PlacedInput::place) with `SOURCE:/path`, outside of the work directory.
    Place,
}

impl PlacedInput {
    /// An input that the command finds by this path from `here`.
    pub fn in_place(here: &Path, path: &Path) -> io::Result<Self> {
        let source = if here.join(path).is_dir() { real(here, path) } else { real_file(here, path) }?;
        let outside = path.starts_with("/").then(|| OutsidePath::Origin(path.to_owned()));
        Ok(Self { place: source.clone(), source, selection: TreeSelection::Data, outside })
    }

    /// Whether its place belongs to the work directory.
    pub(crate) fn is_in_work_dir(&self) -> bool {
        self.outside != Some(OutsidePath::Place)
    }

    /// Turns the input into a directory of `--in` that excludes this data.
    pub fn without(self, data: &[Self]) -> Self {
        Self { selection: without_data(&self.place, data.iter().map(|data| &data.place)), ..self }
    }
}

/// The files and directories that belong to one command. All paths are local.
#[derive(Debug)]
pub struct JobLayout {
    /// The directory that [`ROOT`] stands for.
    base: PathBuf,
    /// The current directory.
    here: PathBuf,
    /// The files that the command runs for come first.
    pub named: Vec<NamedFile>,
    /// The number of those files.
    own_count: usize,
    /// The index of each path in `named`.
    indexes: HashMap<PathBuf, usize>,
    /// The directories of `--in`.
    pub trees: Vec<PlacedInput>,
    /// The files and directories of `--data`.
    pub data: Vec<PlacedInput>,
    /// The downloads of `--data`, with their paths from the current directory.
    urls: Vec<DataEntry>,
    /// Existing directories that the command names, those of named files, and the current one.
    pub dirs: BTreeSet<PathBuf>,
    /// The directories whose files the command may look at.
    listed: Vec<PathBuf>,
    /// Paths in the command that lead to another place on the device than here.
    pub misleading: Vec<PathBuf>,
    /// The files that the command names only after `>>`, including the files that are sent in the folder.
    pub appended: Vec<PathBuf>,
    /// The names of the files for the command.
    pub words: Vec<Vec<u8>>,
    /// The command, with these names.
    command: String,
    /// The command as a program with arguments, if it needs no shell.
    pub argv: Option<Vec<String>>,
    /// The variables that differ for each command.
    pub env: Vec<(String, String)>,
    /// The patterns of `--out` from `base`, each with the index of its flag.
    pub outs: Vec<(usize, Vec<u8>)>,
}

/// The flags that name files, with their replacement strings.
#[derive(Debug, Default)]
pub struct FileFlags {
    /// `--in` without replacement strings: the file, and its name for the command.
    pub common_ins: Vec<(PathBuf, String)>,
    /// The directories of `--in` without replacement strings.
    pub common_trees: Vec<PlacedInput>,
    /// The inputs that the folder of `--here` has, by their paths below it.
    pub inputs_in_folder: std::collections::BTreeSet<PathBuf>,
    /// The folder lacks some inputs, so not every command sees the inputs of the others.
    pub hides_inputs: bool,
    /// `--in` with replacement strings.
    pub own_ins: Vec<String>,
    /// `--data` without replacement strings.
    pub common_data: Vec<PlacedInput>,
    /// `--data` with replacement strings.
    pub own_data: Vec<String>,
    /// `--env` with replacement strings.
    pub own_env: Vec<String>,
    /// `--data` with a URL.
    pub urls: Vec<String>,
    /// The patterns of `--out`.
    pub outs: Vec<String>,
}

impl FileFlags {
    /// Whether the first of the common directories is the folder of `--here`.
    pub fn has_folder(&self) -> bool {
        self.common_trees.first().is_some_and(|tree| tree.selection.is_folder())
    }
}

/// The relative path between two absolute paths.
fn relative_path(from: &Path, to: &Path) -> PathBuf {
    let common = common_ancestor(from, to);
    let ups = from.strip_prefix(&common).map_or(0, |rest| rest.components().count());
    let down = to.strip_prefix(&common).unwrap_or(to);
    std::iter::repeat_n(Path::new(".."), ups).chain([down]).collect()
}

fn common_ancestor(one: &Path, other: &Path) -> PathBuf {
    one.components().zip(other.components()).take_while(|(a, b)| a == b).map(|(part, _)| part).collect()
}

/// Whether a path is relative and has no `..`, so that it stays below the directory at which it starts.
fn is_below(path: &Path) -> bool {
    path.components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir))
}

/// The absolute path without `.`. If `path` leads upwards or is absolute, links are resolved as well, because the other
/// device does not have them.
pub(crate) fn real(here: &Path, path: &Path) -> io::Result<PathBuf> {
    if !is_below(path) {
        return rc_node_client::system::without_links(&here.join(path));
    }
    Ok(here.components().chain(path.components().filter(|part| *part != Component::CurDir)).collect())
}

/// The path of a file that the command would reach by `typed`; the file itself may be a link.
pub fn real_file(here: &Path, typed: &Path) -> io::Result<PathBuf> {
    let name = typed.file_name().ok_or(io::ErrorKind::IsADirectory)?;
    Ok(real(here, typed.parent().unwrap_or(Path::new("")))?.join(name))
}

/// The name for the command of a file that was typed in `here`.
pub(crate) fn word_for(here: &Path, typed: &Path) -> io::Result<Vec<u8>> {
    Ok(if is_below(typed) { path_bytes(typed) } else { path_bytes(&relative_path(here, &real_file(here, typed)?)) })
}

/// Fills in the replacement strings of flags for one command.
struct FlagFiller<'a> {
    /// See [`CommandTemplate::positions`].
    positions: usize,
    words: &'a [Vec<u8>],
    number: u64,
}

impl FlagFiller<'_> {
    fn fill(&self, texts: &[String]) -> Vec<OsString> {
        let filled = texts.iter().flat_map(|text| replaced_for_group(text, self.positions, self.words, self.number));
        filled.map(file_name).collect()
    }

    /// The files and directories of `--in` or `--data`.
    fn inputs(&self, here: &Path, texts: &[String]) -> io::Result<Vec<PlacedInput>> {
        self.fill(texts).iter().map(|path| PlacedInput::in_place(here, path.as_ref())).collect()
    }

    /// The downloads of `--data`, each once.
    fn downloads(&self, texts: &[String], command: &str) -> Vec<DataEntry> {
        let mut urls = self.fill(texts);
        let mut seen = BTreeSet::new();
        urls.retain(|url| seen.insert(url.clone()));
        urls.iter().map(|url| DataEntry::of_url_for(&url.to_string_lossy(), command)).collect()
    }

    /// The names and values of `--env`.
    fn variables(&self, texts: &[String]) -> Vec<(String, String)> {
        let mut variables = Vec::new();
        for text in self.fill(texts) {
            if let Some((name, value)) = text.to_string_lossy().split_once('=') {
                variables.push((name.to_owned(), value.to_owned()));
            }
        }
        variables
    }
}

/// A pattern of `--out` for the payload. `None` if it is not UTF-8, or too long.
fn payload_pattern(out: &[u8]) -> Option<String> {
    let pattern = format!("{ROOT}/{}", std::str::from_utf8(out).ok()?);
    (pattern.len() <= PATTERN_BYTES_MAX).then_some(pattern)
}

/// The inputs of all commands, followed by this command's own. Of several inputs with the same place, the first wins.
fn merge_inputs(common: &[PlacedInput], own: Vec<PlacedInput>) -> Vec<PlacedInput> {
    let mut places = BTreeSet::new();
    common.iter().cloned().chain(own).filter(|input| places.insert(input.place.clone())).collect()
}

/// The current directory, the directories of `--in`, and the parents of `--data`, as far as they exist.
fn input_directories(here: &Path, trees: &[PlacedInput], data: &[PlacedInput]) -> BTreeSet<PathBuf> {
    let above_data = data.iter().filter(|data| data.is_in_work_dir()).filter_map(|data| data.place.parent());
    let dirs = trees.iter().map(|tree| &*tree.place).chain(above_data);
    dirs.filter(|dir| dir.is_dir()).chain([here]).map(Path::to_owned).collect()
}

impl JobLayout {
    /// `here` is the current directory, without links; `typed` has the files as they were typed.
    pub fn new(
        here: &Path,
        typed: &[OsString],
        number: u64,
        template: &CommandTemplate,
        flags: &FileFlags,
    ) -> io::Result<Self> {
        let mut words = Vec::new();
        let mut files = Vec::new();
        // With several lists of values, each name is a combination, and is split into its values.
        let typed = rc_node_client::describe::values::split(typed);
        let is_file = |typed: &OsString| !template.has_values() || here.join(typed).is_file();
        for typed in typed.iter() {
            words.push(if is_file(typed) {
                word_for(here, typed.as_ref())?
            } else {
                typed.as_encoded_bytes().to_vec()
            });
        }
        for typed in typed.iter().filter(|typed| is_file(typed)) {
            files.push(real_file(here, typed.as_ref())?);
        }

        let positions = template.positions();
        let template = template.for_group(words.len());
        let filler = FlagFiller { positions, words: &words, number };
        let (own_trees, own_files): (Vec<_>, Vec<_>) =
            filler.inputs(here, &flags.own_ins)?.into_iter().partition(|input| input.source.is_dir());
        let mut own_trees: Vec<_> = own_trees.into_iter().map(|tree| tree.without(&flags.common_data)).collect();
        if flags.has_folder() {
            with_here::add_directories(&mut own_trees, &files);
        }
        let trees = merge_inputs(&flags.common_trees, own_trees);
        let data = merge_inputs(&flags.common_data, filler.inputs(here, &flags.own_data)?);

        let command = template.script(&words, number);
        let mut layout = Self {
            base: here.to_owned(),
            here: here.to_owned(),
            named: Vec::new(),
            own_count: 0,
            indexes: HashMap::new(),
            dirs: input_directories(here, &trees, &data),
            trees,
            data,
            urls: filler.downloads(&flags.urls, &command),
            listed: Vec::new(),
            misleading: Vec::new(),
            appended: Vec::new(),
            command,
            argv: template.argv(&words, number),
            env: filler.variables(&flags.own_env),
            words,
            outs: Vec::new(),
        };

        for file in &files {
            layout.add_named(NamedFile::own(file.clone()));
        }
        // A command with values has no own files, because several commands may have the same file among their values.
        layout.own_count = if template.has_values() { 0 } else { layout.named.len() };
        for (source, name) in &flags.common_ins {
            let source = Some(real_file(here, source)?);
            layout.add_named(NamedFile { path: here.join(name), source, access: FileAccess::Any, is_common: true });
        }
        for input in own_files {
            layout.add_named(NamedFile::own(input.place));
        }

        layout.add_mentions(&template, number, &files, flags);
        layout.add_database_logs();
        layout.choose_base()?;
        layout.add_outs(&flags.outs, positions, number);
        Ok(layout)
    }

    /// Adds the paths that the command line mentions. `files` are the files that the command runs for.
    fn add_mentions(&mut self, template: &CommandTemplate, number: u64, files: &[PathBuf], flags: &FileFlags) {
        let mentions = template.mentions(&self.words, number);
        // With `--here`, the folder brings the files along, so only the shared logs have to be named.
        let mentions = if flags.has_folder() { with_here::shared_logs(mentions) } else { mentions };
        for mention in mentions {
            // Not every value is a file, so with values the index does not fit `files`.
            let concerned = match mention.file {
                Some(index) if !template.has_values() => &files[index..=index],
                _ => files,
            };
            self.add_mention(mention, concerned);
        }

        let appended = self.named.iter().filter(|named| named.access == FileAccess::Appends);
        self.appended = appended.map(|named| named.path.clone()).collect();
    }

    fn add_database_logs(&mut self) {
        let logs: Vec<_> = self.named.iter().filter_map(NamedFile::database_log).collect();
        for log in logs {
            self.add_named(log);
        }
    }

    /// Sets `base` to the common ancestor of all directories, and then drops the directories that `--data` provides.
    fn choose_base(&mut self) -> io::Result<()> {
        self.base = self.dirs.iter().fold(self.here.clone(), |base, dir| common_ancestor(&base, dir));
        if self.is_data(&self.here) {
            return Err(io::Error::other(
                "--data has the current directory, so the command could write nothing; use --in",
            ));
        }

        self.dirs = self.dirs.iter().filter(|dir| !self.is_data(dir)).cloned().collect();
        Ok(())
    }

    /// Fills in the patterns of `--out`. Call it once `base` is chosen.
    fn add_outs(&mut self, outs: &[String], positions: usize, number: u64) {
        let escaped: Vec<_> = self.words.iter().map(|word| glob_escaped(word)).collect();
        for (flag, out) in outs.iter().enumerate() {
            let mut patterns: BTreeSet<_> = replaced_for_group(out, positions, &escaped, number).into_iter().collect();
            if patterns.is_empty() {
                // The pattern needs a file that the group lacks, such as `{2}`. It is kept as literal text, because without
                // any pattern all results would come back.
                patterns.insert(glob_escaped(out.as_bytes()));
            }

            for pattern in &patterns {
                self.outs.push((flag, self.pattern(pattern)));
            }
        }
    }

    /// Adds a file and its nearest existing directory. If the file is named already, merges the two uses.
    fn add_named(&mut self, file: NamedFile) {
        let new_dir = file.path.ancestors().skip(1).find(|dir| self.dirs.contains(*dir) || dir.is_dir());
        self.dirs.extend(new_dir.map(Path::to_owned));

        match self.index_of(&file.path) {
            Some(index) => {
                let known = &mut self.named[index];
                known.is_common |= file.is_common;
                known.access = if known.access == file.access { file.access } else { FileAccess::Any };
            }
            None => {
                self.indexes.insert(file.path.clone(), self.named.len());
                self.named.push(file);
            }
        }
    }

    /// Adds a word of the command that may be a path. `own` has the files that it may concern.
    fn add_mention(&mut self, PathMention { path, access, is_common, may_list, .. }: PathMention, own: &[PathBuf]) {
        let path = PathBuf::from(file_name(path));
        // Locally, `link/..` is the parent of the link's target. The device has a plain directory in place of the link.
        if path.ancestors().any(|up| up.ends_with("..") && self.here.join(up.parent().unwrap_or(up)).is_symlink()) {
            self.misleading.push(path.clone());
        }

        if !path.is_relative() {
            let is_system = SYSTEM_DIRS.iter().any(|dir| path.starts_with(dir));
            // The root exists on every device, so it does not count.
            let exists_locally = |path: &Path| path.parent().is_some() && path.exists();
            if !is_system && (exists_locally(&path) || path.parent().is_some_and(exists_locally)) {
                self.misleading.push(path);
            }
        } else if self.here.join(&path).is_dir() {
            let Ok(dir) = real(&self.here, &path) else { return };
            // `cp FILE DIR` and similar commands write `DIR/FILE`, so that path counts as named, too.
            for name in own.iter().filter_map(|file| file.file_name()) {
                self.add_named(NamedFile {
                    path: dir.join(name),
                    source: None,
                    access: FileAccess::Any,
                    is_common: false,
                });
            }
            self.dirs.insert(dir.clone());
            if may_list && !self.listed.contains(&dir) {
                self.listed.push(dir);
            }
        } else if let Ok(path) = real_file(&self.here, &path) {
            // `>` fails on a file that cannot be written, so the command has to see it.
            let is_protected =
                access != FileAccess::Any && path.metadata().is_ok_and(|metadata| metadata.permissions().readonly());
            self.add_named(NamedFile {
                path,
                source: None,
                access: if is_protected { FileAccess::Any } else { access },
                is_common,
            });
        }
    }

    /// Turns a pattern that starts at the current directory into one that starts at `base`.
    fn pattern(&self, out: &[u8]) -> Vec<u8> {
        let here = glob_escaped(&self.below_base(&self.here));
        let mut parts: Vec<&[u8]> = Vec::new();
        for part in here.split(|byte| *byte == b'/').chain(out.split(|byte| *byte == b'/')) {
            match part {
                b"" | b"." => {}
                b".." if parts.last().is_some_and(|last| *last != b"..") => drop(parts.pop()),
                part => parts.push(part),
            }
        }
        parts.join(&b'/')
    }

    /// Whether the command finds `--data` at this path.
    pub fn is_data(&self, path: &Path) -> bool {
        self.data.iter().any(|data| path.starts_with(&data.place))
            || self.urls.iter().any(|url| path == self.here.join(&url.path))
    }

    /// The downloads, for the payload.
    pub fn downloads(&self) -> Vec<DataEntry> {
        let there = |url: &DataEntry| BytePath(self.there(&self.here.join(&url.path))).to_string();
        self.urls.iter().map(|url| DataEntry { path: there(url), ..url.clone() }).collect()
    }

    /// The files that the command runs for, each once.
    pub fn files(&self) -> impl ExactSizeIterator<Item = &Path> {
        self.named[..self.own_count].iter().map(|named| named.path.as_path())
    }

    /// The index of a path in [`Self::named`].
    pub fn index_of(&self, path: &Path) -> Option<usize> {
        self.indexes.get(path).copied()
    }

    /// The index of a path in [`Self::files`].
    pub fn own_index(&self, path: &Path) -> Option<usize> {
        self.index_of(path).filter(|index| *index < self.own_count)
    }

    /// The directory that has all files of the command.
    pub fn base(&self) -> &Path {
        &self.base
    }

    /// A path as messages show it: from the current directory.
    pub fn shown(&self, path: &Path) -> PathBuf {
        if path == self.here { ".".into() } else { relative_path(&self.here, path).components().collect() }
    }

    fn below_base(&self, path: &Path) -> Vec<u8> {
        path_bytes(path.strip_prefix(&self.base).unwrap_or(path))
    }

    /// The path in the command's work directory.
    pub fn there(&self, path: &Path) -> Vec<u8> {
        if path == self.base { ROOT.into() } else { [ROOT.as_bytes(), b"/", &self.below_base(path)].concat() }
    }

    /// The local path for a path in the command's work directory.
    pub fn back(&self, there: &Path) -> Option<PathBuf> {
        Some(self.base.join(there.strip_prefix(ROOT).ok()?))
    }

    /// Whether a directory is created on the device, without its files.
    pub fn has_directory(&self, dir: &Path) -> bool {
        self.dirs.contains(dir)
    }

    /// The directories that are created on the device, for the payload.
    pub fn directories(&self) -> Vec<FileDetails> {
        self.dirs.iter().map(|dir| self.directory_details(dir)).collect()
    }

    fn directory_details(&self, dir: &Path) -> FileDetails {
        let mode = dir.metadata().ok().and_then(|metadata| system::mode(&metadata)).map(|mode| mode & MODE_BITS);
        FileDetails { path: Some(BytePath(self.there(dir))), mode, ..FileDetails::default() }
    }

    /// The directories that the command may list, and that have local files which are not sent.
    pub fn incomplete_directories(&self) -> impl Iterator<Item = &PathBuf> {
        let is_unnamed = |entry: DirEntry| self.index_of(&entry.path()).is_none();
        self.listed.iter().filter(move |dir| dir.read_dir().into_iter().flatten().flatten().any(is_unnamed))
    }

    /// The script that runs the command in [`ROOT`], without the files at the `hidden` paths.
    pub fn script(&self, hidden: &[PathBuf]) -> String {
        let mut script = String::new();
        for path in hidden {
            script.push_str(&format!("[ -d {0} ] || rm -f -- {0} || exit 125\n", quoted(&self.below_base(path))));
        }

        if self.here != self.base {
            script.push_str(&format!("cd ./{} || exit 125\n", quoted(&self.below_base(&self.here))));
        }
        script + &self.command
    }

    /// The patterns by which the other device finds the results: those of `--out` if they fit into the payload, or else one
    /// that matches everything. That one is also used if the files `are_packed` into a directory, because a device reports
    /// only the removals there that match a pattern.
    pub fn patterns(&self, are_packed: bool) -> Vec<String> {
        let patterns: Option<Vec<_>> = self.outs.iter().map(|(_, out)| payload_pattern(out)).collect();
        match patterns {
            Some(patterns) if !are_packed && (1..=PATTERNS_MAX).contains(&patterns.len()) => patterns,
            _ => vec![format!("{ROOT}/**")],
        }
    }

    /// For each pattern of [`Self::outs`], whether it matches a path.
    pub fn matches(&self, path: &Path) -> impl Iterator<Item = bool> {
        let path = self.below_base(path);
        self.outs.iter().map(move |(_, out)| out_matches(out, &path))
    }

    /// Whether a result is fetched. Without `--out`, two kinds of files are not, because a command would hardly have
    /// written them on purpose: hidden files directly in the directories that it was given, and files outside of these
    /// directories.
    pub fn is_wanted(&self, path: &Path) -> bool {
        if !self.outs.is_empty() {
            return self.matches(path).any(|matches| matches);
        }
        if self.has_folder() && path.starts_with(&self.here) {
            return true;
        }

        // The path is wanted if some given directory leads to it, and the first step from there is not a hidden name.
        let given = path.ancestors().filter(|above| self.dirs.contains(*above) || self.index_of(above).is_some());
        let mut below_given = given.filter_map(|given| path.strip_prefix(given).ok());
        below_given.any(|rest| !rest.iter().next().is_some_and(|name| self.is_unrelated_hidden(name)))
    }

    /// Whether a name is hidden, and not derived from one of the command's files. A hidden file has hidden results.
    fn is_unrelated_hidden(&self, name: &OsStr) -> bool {
        let name = name.as_encoded_bytes();
        name.starts_with(b".")
            && !self.files().any(|own| name.starts_with(own.file_stem().unwrap_or_default().as_encoded_bytes()))
    }
}

#[cfg(test)]
mod tests;
