//! Places a file, the current directory and all that the command names in the command's work directory, so that the
//! same paths lead from one to the other there as here. Says where a result belongs here.

mod stored;
mod with_here;

pub use stored::StoredLayout;

use rc_node_base::file_details::{BytePath, FileDetails, MODE_BITS, glob_escaped, out_matches};
use rc_node_client::describe::input::without_data;
use rc_node_client::describe::replacement::replaced_for_group;
use rc_node_client::describe::template::{CommandTemplate, FileAccess, PathMention, assignment, quoted};
use rc_node_client::system::{self, file_name, path_bytes};
use rc_node_model::data_entry::DataEntry;
use rc_node_tree::TreeSelection;
use std::collections::{BTreeSet, HashMap};
use std::ffi::{OsStr, OsString};
use std::fs::DirEntry;
use std::io;
use std::path::{Component, Path, PathBuf};

/// The directory in the command's work directory that has all of this. Devices up to 0.2.0 make the work directory
/// itself the home directory.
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
    /// The command names it for every file.
    pub is_common: bool,
}

/// A directory of `--in`, or a file or directory of `--data`.
#[derive(Clone, Debug)]
pub struct PlacedInput {
    /// The path at which the command finds it.
    pub place: PathBuf,
    /// Its path here.
    pub source: PathBuf,
    /// For `--in`, it lacks the paths at which all commands find data instead.
    pub selection: TreeSelection,
    /// For `--data`, where else than in the work directory the command finds it.
    pub outside: Option<OutsidePath>,
}

/// An absolute path of data on the device.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OutsidePath {
    /// The path by which the user has named its source.
    Origin(PathBuf),
    /// Its place, from `SOURCE:/path`. It is not in the work directory.
    Place,
}

impl PlacedInput {
    /// The command finds it by this path from `here`.
    pub fn in_place(here: &Path, path: &Path) -> io::Result<Self> {
        let source = if here.join(path).is_dir() { real(here, path) } else { real_file(here, path) }?;
        let outside = path.starts_with("/").then(|| OutsidePath::Origin(path.to_owned()));
        Ok(Self { place: source.clone(), source, selection: TreeSelection::Data, outside })
    }

    /// Whether its place belongs to the work directory.
    pub(crate) fn is_in_work_dir(&self) -> bool {
        self.outside != Some(OutsidePath::Place)
    }

    /// The same as a directory of `--in`, without this data.
    pub fn without(self, data: &[Self]) -> Self {
        Self { selection: without_data(&self.place, data.iter().map(|data| &data.place)), ..self }
    }
}

/// The files and directories that belong to one command. All paths are those of this device.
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
    /// The files that the command names only after `>>`, also those that go along in the folder.
    pub appended: Vec<PathBuf>,
    /// The names of the files for the command.
    pub words: Vec<Vec<u8>>,
    /// The command, with these names.
    command: String,
    /// The same as a program with arguments, if it needs no shell.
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
    /// The same for directories.
    pub common_trees: Vec<PlacedInput>,
    /// The inputs that the folder of `--here` has, by their paths below it.
    pub inputs_in_folder: std::collections::BTreeSet<PathBuf>,
    /// Some command does not see the input of another one there.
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

/// The path between two absolute ones.
fn way(from: &Path, to: &Path) -> PathBuf {
    let common = common(from, to);
    let ups = from.strip_prefix(&common).map_or(0, |rest| rest.components().count());
    let down = to.strip_prefix(&common).unwrap_or(to);
    std::iter::repeat_n(Path::new(".."), ups).chain([down]).collect()
}

fn common(one: &Path, other: &Path) -> PathBuf {
    one.components().zip(other.components()).take_while(|(a, b)| a == b).map(|(part, _)| part).collect()
}

fn is_below(path: &Path) -> bool {
    path.components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir))
}

/// The path without `.`; where it leads upwards or is absolute, also without links, which the other device does not
/// have.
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
    Ok(if is_below(typed) { path_bytes(typed) } else { path_bytes(&way(here, &real_file(here, typed)?)) })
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
        let typed = rc_node_client::describe::values::split(typed);
        let is_file = |typed: &&OsString| !template.has_values() || here.join(typed).is_file();
        let word = |typed: &OsString| match is_file(&typed) {
            true => word_for(here, typed.as_ref()),
            false => Ok(typed.as_encoded_bytes().to_vec()),
        };
        let words = typed.iter().map(word).collect::<io::Result<Vec<_>>>()?;

        let files = typed
            .iter()
            .filter(is_file)
            .map(|typed| real_file(here, typed.as_ref()))
            .collect::<io::Result<Vec<_>>>()?;

        let size = template.positions();
        let template = template.for_group(words.len());
        let filled = |texts: &[String]| -> Vec<_> {
            texts.iter().flat_map(|text| replaced_for_group(text, size, &words, number)).map(file_name).collect()
        };
        let own = |texts: &[String]| -> io::Result<Vec<_>> {
            filled(texts).iter().map(|path| PlacedInput::in_place(here, path.as_ref())).collect()
        };
        let (own_trees, own_files): (Vec<_>, _) = own(&flags.own_ins)?.into_iter().partition(|own| own.source.is_dir());
        let mut own_trees: Vec<_> = own_trees.into_iter().map(|tree| tree.without(&flags.common_data)).collect();
        if flags.has_folder() {
            with_here::add_directories(&mut own_trees, &files);
        }

        let [trees, data] =
            [(&flags.common_trees, own_trees), (&flags.common_data, own(&flags.own_data)?)].map(|(common, own)| {
                let mut places = BTreeSet::new();
                common.iter().cloned().chain(own).filter(|input| places.insert(input.place.clone())).collect::<Vec<_>>()
            });

        let mut urls = filled(&flags.urls);
        let mut seen = BTreeSet::new();
        urls.retain(|url| seen.insert(url.clone()));
        let above_data = data.iter().filter(|data| data.is_in_work_dir()).filter_map(|data| data.place.parent());
        let around = trees.iter().map(|tree| &*tree.place).chain(above_data);
        let dirs = around.filter(|dir| dir.is_dir()).chain([here]).map(Path::to_owned).collect();
        let (named, indexes, listed, misleading, appended, outs) = Default::default();
        let base = here.to_owned();
        let command = template.script(&words, number);
        let argv = template.argv(&words, number);
        let urls = urls.iter().map(|url| DataEntry::of_url_for(&url.to_string_lossy(), &command)).collect();
        let variable = |text: &OsString| {
            text.to_string_lossy().split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()))
        };
        let env = filled(&flags.own_env).iter().filter_map(variable).collect();

        let mut layout = Self {
            base,
            here: here.to_owned(),
            named,
            own_count: 0,
            indexes,
            trees,
            data,
            urls,
            dirs,
            listed,
            misleading,
            appended,
            words,
            command,
            argv,
            env,
            outs,
        };

        for file in &files {
            layout.name(NamedFile {
                source: Some(file.clone()),
                path: file.clone(),
                access: FileAccess::Any,
                is_common: false,
            });
        }

        // Several commands may have the same file among their values.
        layout.own_count = if template.has_values() { 0 } else { layout.named.len() };
        for (source, name) in &flags.common_ins {
            let source = Some(real_file(here, source)?);
            layout.name(NamedFile { path: here.join(name), source, access: FileAccess::Any, is_common: true });
        }

        for PlacedInput { place: path, .. } in own_files {
            layout.name(NamedFile { source: Some(path.clone()), path, access: FileAccess::Any, is_common: false });
        }

        let mentions = template.mentions(&layout.words, number);
        for mention in if flags.has_folder() { with_here::shared_logs(mentions) } else { mentions } {
            let own = mention.file.filter(|_| !template.has_values()).map_or(&files[..], |at| &files[at..=at]);
            layout.mention(mention, own);
        }

        let appended = layout.named.iter().filter(|named| named.access == FileAccess::Appends);
        layout.appended = appended.map(|named| named.path.clone()).collect();
        let logs = layout.named.iter().filter_map(|named| {
            let source = Some(system::database_log(named.source.as_ref().unwrap_or(&named.path))?);
            Some(NamedFile { path: system::with_suffix(&named.path, "-wal"), source, ..named.clone() })
        });
        logs.collect::<Vec<_>>().into_iter().for_each(|log| layout.name(log));
        layout.base = layout.dirs.iter().fold(here.to_owned(), |base, dir| common(&base, dir));

        if layout.is_data(here) {
            return Err(io::Error::other(
                "--data has the current directory, so the command could write nothing; use --in",
            ));
        }

        layout.dirs = layout.dirs.iter().filter(|dir| !layout.is_data(dir)).cloned().collect();
        let escaped: Vec<_> = layout.words.iter().map(|word| glob_escaped(word)).collect();
        for (flag, out) in flags.outs.iter().enumerate() {
            let mut patterns: BTreeSet<_> = replaced_for_group(out, size, &escaped, number).into_iter().collect();
            if patterns.is_empty() {
                // It needs a file that the group lacks. Without any pattern, all results would come back.
                patterns.insert(glob_escaped(out.as_bytes()));
            }
            let patterns: Vec<_> = patterns.iter().map(|pattern| (flag, layout.pattern(pattern))).collect();
            layout.outs.extend(patterns);
        }
        Ok(layout)
    }

    fn name(&mut self, file: NamedFile) {
        let new_dir = file.path.ancestors().skip(1).find(|dir| self.dirs.contains(*dir) || dir.is_dir());
        self.dirs.extend(new_dir.map(Path::to_owned));
        match self.index_of(&file.path) {
            Some(at) => {
                let known = &mut self.named[at];
                known.is_common |= file.is_common;
                known.access = if known.access == file.access { file.access } else { FileAccess::Any };
            }
            None => {
                self.indexes.insert(file.path.clone(), self.named.len());
                self.named.push(file);
            }
        }
    }

    /// Takes in a word of the command. `own` has the files that it may concern.
    fn mention(&mut self, PathMention { path, access, is_common, may_list, .. }: PathMention, own: &[PathBuf]) {
        let path = PathBuf::from(file_name(path));
        // The device has a plain directory in place of a link.
        if path.ancestors().any(|up| up.ends_with("..") && self.here.join(up.parent().unwrap_or(up)).is_symlink()) {
            self.misleading.push(path.clone());
        }

        if !path.is_relative() {
            let is_system = SYSTEM_DIRS.iter().any(|dir| path.starts_with(dir));
            let is_here = |path: &Path| path.parent().is_some() && path.exists();
            if !is_system && (is_here(&path) || path.parent().is_some_and(is_here)) {
                self.misleading.push(path);
            }
        } else if self.here.join(&path).is_dir() {
            let Ok(dir) = real(&self.here, &path) else { return };
            // `cp` and its like put a file there under its own name.
            for name in own.iter().filter_map(|file| file.file_name()) {
                self.name(NamedFile { path: dir.join(name), source: None, access: FileAccess::Any, is_common: false });
            }
            self.dirs.insert(dir.clone());
            if may_list && !self.listed.contains(&dir) {
                self.listed.push(dir);
            }
        } else if let Ok(path) = real_file(&self.here, &path) {
            // `>` fails on a file that cannot be written, so the command has to see it.
            let is_protected =
                access != FileAccess::Any && path.metadata().is_ok_and(|about| about.permissions().readonly());
            self.name(NamedFile {
                path,
                source: None,
                access: if is_protected { FileAccess::Any } else { access },
                is_common,
            });
        }
    }

    /// A pattern from the current directory as one from `base`.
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
        self.index_of(path).filter(|at| *at < self.own_count)
    }

    /// The directory that has all files of the command.
    pub fn base(&self) -> &Path {
        &self.base
    }

    /// A path for people.
    pub fn shown(&self, path: &Path) -> PathBuf {
        if path == self.here { ".".into() } else { way(&self.here, path).components().collect() }
    }

    fn below_base(&self, path: &Path) -> Vec<u8> {
        path_bytes(path.strip_prefix(&self.base).unwrap_or(path))
    }

    /// The path in the command's work directory.
    pub fn there(&self, path: &Path) -> Vec<u8> {
        if path == self.base { ROOT.into() } else { [ROOT.as_bytes(), b"/", &self.below_base(path)].concat() }
    }

    /// The path here of one in the command's work directory.
    pub fn back(&self, there: &Path) -> Option<PathBuf> {
        Some(self.base.join(there.strip_prefix(ROOT).ok()?))
    }

    /// Whether a directory goes along, without its files.
    pub fn has_directory(&self, dir: &Path) -> bool {
        self.dirs.contains(dir)
    }

    /// The directories that go along, for the payload.
    pub fn directories(&self) -> Vec<FileDetails> {
        let details = |dir: &PathBuf| {
            let mode = dir.metadata().ok().and_then(|about| system::mode(&about)).map(|mode| mode & MODE_BITS);
            FileDetails { path: Some(BytePath(self.there(dir))), mode, ..FileDetails::default() }
        };
        self.dirs.iter().map(details).collect()
    }

    /// The directories that have files here which the command could look for in vain.
    pub fn incomplete_directories(&self) -> impl Iterator<Item = &PathBuf> {
        let is_unnamed = |entry: DirEntry| self.index_of(&entry.path()).is_none();
        self.listed.iter().filter(move |dir| dir.read_dir().into_iter().flatten().flatten().any(is_unnamed))
    }

    /// The script that runs the command in [`ROOT`], without the files at the `hidden` paths. `renamed` has the files
    /// that go along under a stand-in, with their real names.
    pub fn script<'a>(&self, renamed: impl Iterator<Item = (String, &'a BytePath)>, hidden: &[PathBuf]) -> String {
        let mut script = String::new();
        for path in hidden {
            script.push_str(&format!("[ -d {0} ] || rm -f -- {0} || exit 125\n", quoted(&self.below_base(path))));
        }

        // Older devices make no directories, and leave files whose names are no text under their stand-ins.
        for dir in self.dirs.iter().filter(|dir| **dir != self.base) {
            script.push_str(&format!("[ -d {0} ] || mkdir -p -- {0} || exit 125\n", quoted(&self.below_base(dir))));
        }

        for (stand_in, name) in renamed {
            script.push_str(&assignment("rc_file", &name.0));
            script.push_str(&format!("[ ! -e {stand_in} ] || mv {stand_in} \"../$rc_file\" || exit 125\n"));
        }

        if self.here != self.base {
            script.push_str(&format!("cd ./{} || exit 125\n", quoted(&self.below_base(&self.here))));
        }
        script + &self.command
    }

    /// The patterns by which the other device finds the results. Without `--out`, everything comes back. So it
    /// does if the files `are_packed` into a directory, because a device reports only removals there that match.
    pub fn patterns(&self, are_packed: bool) -> Vec<String> {
        let pattern = |(_, out): &(usize, Vec<u8>)| Some(format!("{ROOT}/{}", std::str::from_utf8(out).ok()?));
        let patterns = self.outs.iter().map(|out| pattern(out).filter(|pattern| pattern.len() <= PATTERN_BYTES_MAX));
        let patterns = patterns
            .collect::<Option<Vec<_>>>()
            .filter(|patterns| !are_packed && (1..=PATTERNS_MAX).contains(&patterns.len()));
        patterns.unwrap_or_else(|| vec![format!("{ROOT}/**")])
    }

    /// For each pattern of [`Self::outs`], whether it matches a path.
    pub fn matches(&self, path: &Path) -> impl Iterator<Item = bool> {
        let path = self.below_base(path);
        self.outs.iter().map(move |(_, out)| out_matches(out, &path))
    }

    /// Whether a result comes back. Without `--out`, not if a command would hardly have written it on purpose: hidden
    /// files right in the directories that it was given, and all outside of those.
    pub fn is_wanted(&self, path: &Path) -> bool {
        if !self.outs.is_empty() {
            return self.matches(path).any(|matches| matches);
        }
        if self.has_folder() && path.starts_with(&self.here) {
            return true;
        }
        // The results of a hidden file are hidden, too.
        let is_own = |part: &[u8]| {
            self.files().any(|own| part.starts_with(own.file_stem().unwrap_or_default().as_encoded_bytes()))
        };
        let is_hidden = |part: &OsStr| part.as_encoded_bytes().starts_with(b".") && !is_own(part.as_encoded_bytes());
        let given = path.ancestors().filter(|above| self.dirs.contains(*above) || self.index_of(above).is_some());
        given.filter_map(|given| path.strip_prefix(given).ok()).any(|rest| !rest.iter().take(1).any(is_hidden))
    }
}

#[cfg(test)]
mod tests;
