//! Describes in a command's payload the files and directories that go with it.

use super::is_below;
use crate::system;
use rc_node_base::file_details::{BytePath, FileDetails, InputDetails, MODE_BITS, to_nanoseconds};
use rc_node_base::shell::{ShellLine, ShellWord, WordPiece, WordRole, line_of};
use rc_node_map::template::COPIERS;
use rc_node_model::command_payload::{CommandFile, CommandPayload};
use serde_json::value::RawValue;
use std::collections::BTreeSet;
use std::fs::Metadata;
use std::path::{Component, Path, PathBuf};

/// Placeholder for a blob's hash until the blob is uploaded.
pub const NO_HASH: &str = "0000000000000000000000000000000000000000000000000000000000000000";
/// Words after which a directory has to exist.
const BEFORE_DIRECTORY: [&str; 4] = ["cd", "-C", "--outdir", "-path"];
/// Longest path in `in`, in bytes.
const PATH_BYTES_MAX: usize = 1_000;

/// A file or a directory that goes with a command.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct SentFile {
    /// Its path on the device.
    pub name: BytePath,
    /// The hash of its content.
    pub blob: String,
    /// Whether it is a program.
    pub executable: bool,
    /// Its mode and date.
    pub details: FileDetails,
    /// For a directory, the length of its blobs.
    pub tree_bytes: Option<u64>,
}

impl SentFile {
    /// The file at `path`, which is `about`, before it is uploaded.
    pub fn new(name: Vec<u8>, path: &Path, about: &Metadata) -> Self {
        let details = FileDetails {
            path: None,
            mode: system::mode(about).map(|mode| mode & MODE_BITS),
            modified_ns: about.modified().ok().and_then(to_nanoseconds),
            linked: path.is_symlink() || system::has_other_names(about),
        };
        let executable = system::is_executable(about);
        Self { name: BytePath(name), blob: NO_HASH.to_owned(), executable, details, tree_bytes: None }
    }

    /// A directory before it is uploaded.
    pub fn directory(name: Vec<u8>) -> Self {
        let (blob, details) = (NO_HASH.to_owned(), FileDetails::default());
        Self { name: BytePath(name), blob, executable: false, details, tree_bytes: Some(0) }
    }

    /// Its path, if `in` can hold it.
    pub fn listed_name(&self) -> Option<&str> {
        std::str::from_utf8(&self.name.0).ok().filter(|name| name.len() <= PATH_BYTES_MAX)
    }
}

/// The name in `in` of the file at this place of the list, if `in` cannot hold its path. Older devices leave it under
/// this name, in the first directory of its path.
pub fn stand_in(at: usize) -> String {
    format!("rc-input-{at}")
}

/// The files that a payload lists.
pub(super) fn sent_files(payload: &RawValue) -> Vec<SentFile> {
    let payload = CommandPayload::decode(payload.get().as_bytes());
    let (details, files) = (payload.details(), payload.files.read().unwrap_or_default());
    let details = details.files.into_iter().chain(std::iter::repeat_with(FileDetails::default));
    let sent =
        |(CommandFile { path, blob, executable, directory, bytes }, details): (CommandFile, FileDetails)| SentFile {
            tree_bytes: (directory == Some(true)).then(|| bytes.unwrap_or(0)),
            name: details.path.clone().unwrap_or(BytePath(path.into_bytes())),
            blob,
            executable: executable.unwrap_or(false),
            details,
        };
    files.into_iter().zip(details).map(sent).collect()
}

/// Lists files and directories in a payload whose `env` is set already.
pub fn list_files(payload: &mut CommandPayload<'_>, files: &[SentFile], directories: Vec<FileDetails>, is_keyed: bool) {
    let mut details = InputDetails { umask: Some(system::umask()), directories, ..InputDetails::default() };
    let mut listed = Vec::new();
    for (at, file) in files.iter().enumerate() {
        let top = || file.name.to_string().split_inclusive('/').next().unwrap_or_default().to_owned();
        let path = file.listed_name().map_or_else(|| top() + &stand_in(at), str::to_owned);
        let (bytes, directory) = (file.tree_bytes, file.tree_bytes.map(|_| true));
        let executable = directory.is_none().then_some(file.executable);
        listed.push(CommandFile { blob: file.blob.clone(), bytes, directory, executable, path });
        let path = file.listed_name().is_none().then(|| file.name.clone());
        details.files.push(FileDetails { path, ..file.details.clone() });
    }
    if !listed.is_empty() {
        payload.files.set(listed);
    }
    if is_keyed {
        // The same key must go with the same payload, also after `touch` and from an older version. Only that a file is
        // private matters more.
        let private = |file: &FileDetails| FileDetails {
            mode: file.mode.filter(|mode| mode & 0o077 == 0),
            ..FileDetails::default()
        };
        details = InputDetails { files: details.files.iter().map(private).collect(), ..InputDetails::default() };
        if details.files.iter().all(|file| file.mode.is_none()) {
            return;
        }
    }
    payload.set_details(&details);
}

/// The words of a payload's command, and of its line for a shell. None unless it runs in `here`, which
/// stands for the current directory.
fn words_of(payload: &CommandPayload<'_>, here: &Path) -> Vec<ShellWord<()>> {
    if payload.cwd.clone().read().is_some_and(|cwd| Path::new(&cwd) != here) {
        return Vec::new();
    }
    let argv: Vec<String> = payload.argv.clone().read().unwrap_or_default();
    let line = payload.command.clone().read().or_else(|| line_of(&argv).map(str::to_owned));
    let mut words = line.map(|line| ShellLine::plain(&line).words).unwrap_or_default();
    words.extend(argv.into_iter().enumerate().map(|(at, word)| ShellWord {
        pieces: vec![WordPiece::Text(word)],
        role: if at == 0 { WordRole::Program } else { WordRole::Argument },
        command: usize::MAX,
        is_pattern: false,
    }));
    words
}

/// The path that `path` leads to from `dir`, without `.`, and with `..` only above the beginning of `dir`.
pub(super) fn resolved(dir: &Path, path: &str) -> PathBuf {
    let mut whole = dir.to_owned();
    for part in Path::new(path).components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir if whole.file_name().is_some() => drop(whole.pop()),
            part => whole.push(part),
        }
    }
    whole
}

/// The files below the current directory that a payload's command names.
pub(super) fn named_files(payload: &CommandPayload<'_>, here: &Path) -> BTreeSet<PathBuf> {
    let words = words_of(payload, here);
    let named =
        words.iter().filter_map(|word| word.text().filter(|text| word.role != WordRole::Program || text.contains('/')));
    named.map(|text| resolved(Path::new(""), text)).filter(|path| is_below(path) && path.is_file()).collect()
}

/// The directories below the current one that a payload's command writes into: `enc` of `cp a enc/a`.
pub(super) fn named_directories(payload: &CommandPayload<'_>, files: &[SentFile], here: &Path) -> Vec<FileDetails> {
    let words = words_of(payload, here);
    let commands = |programs: &[&str]| {
        let is_one = |word: &&ShellWord<()>| {
            word.role == WordRole::Program && word.text().is_some_and(|text| programs.contains(&text))
        };
        words.iter().filter(is_one).map(|word| word.command).collect::<Vec<_>>()
    };
    let (copiers, makers) = (commands(&COPIERS), commands(&["mkdir"]));
    // `mkdir` would fail at the second run.
    let made = words.iter().filter(|word| makers.contains(&word.command)).filter_map(ShellWord::text);
    let mut taken: Vec<_> = made.map(|dir| resolved(here, dir)).collect();
    let single = files.iter().filter(|file| file.tree_bytes.is_none());
    taken.extend(single.map(|file| PathBuf::from(system::file_name(file.name.0.clone()))));
    let mut found = BTreeSet::from_iter(is_below(here).then(|| system::path_bytes(here)));
    for (at, word) in words.iter().enumerate() {
        let Some(WordPiece::Text(text)) = word.pieces.first() else { continue };
        let text = text.split_once('=').map_or(text.as_str(), |(_, value)| value);
        let is_named =
            words[..at].last().and_then(ShellWord::text).is_some_and(|before| BEFORE_DIRECTORY.contains(&before));
        let whole = Some(text).filter(|_| word.text().is_some() && (is_named || copiers.contains(&word.command)));
        for dir in whole.into_iter().chain(text.rsplit_once('/').map(|(dir, _)| dir)) {
            let exists = Path::new(dir).is_dir();
            let dir = resolved(here, dir);
            if is_below(&dir) && !taken.iter().any(|taken| dir.starts_with(taken)) && exists {
                found.insert(system::path_bytes(&dir));
            }
        }
    }
    found.into_iter().map(|dir| FileDetails { path: Some(BytePath(dir)), ..FileDetails::default() }).collect()
}
