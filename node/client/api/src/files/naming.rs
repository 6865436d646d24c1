//! Decides under which paths a command finds its inputs. `a/b` is found at `a/b`. Up to 0.2.0 most verbs called it `b`,
//! so it has that name, too, wherever the command may use it. `tests/cases/names.json` has examples.

use super::stager::InputSource;
use super::{database_log, is_below};
use crate::error::FilesError;
use crate::system::{self, path_bytes};
use rc_node_base::file_details::{BytePath, SINGLE_FILES_MAX, out_matches};
use rc_node_base::shell::paths::{MovedInput, mentions};
use rc_node_model::data_entry::DataEntry;
use std::ffi::OsStr;
use std::path::{Component, Path, PathBuf};

const SCRIPT_BYTES_MAX: u64 = 64 * 1024;
/// Programs that copy all that a directory has.
pub(super) const ARCHIVERS: [&str; 6] = ["tar", "zip", "7z", "rsync", "restic", "borg"];
/// Others that look at all of it.
const SEARCHERS: [&str; 5] = ["find", "du", "grep", "rg", "pytest"];

/// An input, and its name for the command.
#[derive(Clone, Debug)]
pub struct NamedInput {
    /// The content.
    pub source: InputSource,
    /// Its path from the directory in which the command starts.
    pub name: String,
    /// Its relative path here, if that differs from `name` and the user has chosen no name.
    pub typed: Option<String>,
}

/// The facts about a command that the paths of its inputs depend on.
#[derive(Clone, Debug, Default)]
pub struct InputNaming {
    /// The words of the command and its variables, as one text.
    pub command: String,
    /// The patterns of its results.
    pub outs: Vec<String>,
    /// The request has an idempotency key, so it changes only if it could not work in 0.2.0.
    pub is_keyed: bool,
    /// The command can be given the directories above its own.
    pub may_climb: bool,
    /// This process fetches the results, so they may lie there, too.
    pub may_save_above: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum InputPlaces {
    Path,
    Name,
    Both,
}

/// Splits the value `PATH` or `PATH:NAME` of a flag into the path here and the name on the device. The current directory
/// is `.` there, too.
pub fn input_name(text: &OsStr, flag: &str) -> Result<(PathBuf, String), FilesError> {
    let whole = Path::new(text);
    if let Some(url) = text.to_str().filter(|word| DataEntry::is_url(word)) {
        return Err(FilesError::usage(format!("{flag} {url}: this is a URL"), "only --data downloads: --data URL"));
    }
    if super::DevicePath::parse(text).is_some() {
        let hint = "only `exec`, and a `map` of that device's files, take DEVICE:/path";
        return Err(FilesError::usage(format!("{flag} {}: this is a file of another device", text.display()), hint));
    }
    let (path, name) = match system::split_name(text) {
        Some((path, name)) if !whole.exists() => (Path::new(path), name.to_owned()),
        _ if whole.components().eq([Component::CurDir]) => (whole, ".".into()),
        _ => {
            // `..` has the name of the directory that it stands for.
            let resolved = || Some(whole.canonicalize().ok()?.file_name().unwrap_or(".".as_ref()).to_owned());
            (whole, whole.file_name().map(OsStr::to_owned).or_else(resolved).unwrap_or_default())
        }
    };
    let Some(name) = name.to_str() else {
        return Err(FilesError::usage(
            format!("{flag} {text:?}: the name {name:?} is not UTF-8 text"),
            format!("give it another name for the command: {flag} FILE:NAME"),
        ));
    };
    let name = if path.is_dir() { name.trim_end_matches('/') } else { name };
    if !(is_below(Path::new(name)) || name == "." && path.is_dir()) {
        return Err(FilesError::usage(
            format!("{flag} {text:?}: {name:?} is not a path inside the command's directory"),
            format!("write {flag} FILE or {flag} FILE:NAME"),
        ));
    }
    Ok((path.to_owned(), if cfg!(windows) { name.replace('\\', "/") } else { name.to_owned() }))
}

/// The file or directory that `PATH` or `PATH:NAME` means in `base`, and its name for the command: the path if that
/// leads down from there, so that the command can use the same one.
pub fn path_and_name(base: &Path, text: &str, flag: &str) -> Result<(PathBuf, String), FilesError> {
    let whole = base.join(text);
    let name = match text.trim_start_matches("./").trim_end_matches('/') {
        _ if !whole.is_dir() => text,
        "" | "." if text.starts_with('.') => return Ok((whole, ".".to_owned())),
        plain => plain,
    };
    if whole.exists() && is_below(Path::new(name)) {
        return Ok((whole, BytePath(path_bytes(Path::new(name))).to_string()));
    }
    input_name(whole.as_os_str(), flag)
}

impl NamedInput {
    /// A file or directory that the user has typed as `text`, and that has this name without its path.
    pub fn new(text: &OsStr, (path, name): (PathBuf, String)) -> Self {
        let plain: PathBuf = Path::new(text).components().filter(|part| *part != Component::CurDir).collect();
        let below: PathBuf = plain.components().skip_while(|part| *part == Component::ParentDir).collect();
        let is_renamed = system::split_name(text).is_some() && path.as_os_str() != text;
        let typed = String::from_utf8(path_bytes(&plain))
            .ok()
            .filter(|typed| is_below(&below) && !is_renamed && *typed != name);
        Self { source: InputSource::Path(path), name, typed }
    }
}

/// Whether an input leaves no room for another one at this path. The directory that has the other one here does.
fn blocks(input: &NamedInput, path: &str) -> bool {
    let name = Path::new(&input.name);
    let is_in_place = input.source.path().is_some_and(|here| here.strip_prefix(".").unwrap_or(here) == name);
    name.starts_with(path) || (Path::new(path).starts_with(name) && !is_in_place)
}

impl InputNaming {
    fn words(&self) -> impl Iterator<Item = &str> {
        self.command.split(|c: char| c.is_whitespace() || "'\";|&()<>".contains(c))
    }

    pub(super) fn has_any(&self, words: &[&str]) -> bool {
        self.words().any(|word| words.contains(&word))
    }

    /// The first place at which the command has this path, or a path below it.
    pub(super) fn mention(&self, path: &str) -> Option<usize> {
        mentions(&self.command, path).next()
    }

    /// The same, but a pattern that matches the path counts, too.
    fn use_of(&self, path: &str) -> Option<usize> {
        let mut patterns = self.words().map(|word| word.trim_start_matches("./")).filter(|word| word.contains('*'));
        self.mention(path)
            .or_else(|| self.command.find(patterns.find(|word| out_matches(word.as_bytes(), path.as_bytes()))?))
    }

    /// Whether a short input that the command names has this path in its text.
    fn is_in_script(&self, path: &str, inputs: &[NamedInput]) -> bool {
        let named =
            inputs.iter().filter(|input| self.command.contains(&input.name)).filter_map(|input| input.source.path());
        let mut short =
            named.filter(|file| file.metadata().is_ok_and(|it| it.is_file() && it.len() <= SCRIPT_BYTES_MAX));
        short.any(|file| std::fs::read_to_string(file).is_ok_and(|text| text.contains(path)))
    }

    /// The places that the command asks for; `None` if it says nothing, as a script does.
    fn asked_for(&self, path: &str, name: &str, inputs: &[NamedInput]) -> Option<InputPlaces> {
        let top = path.split('/').next().unwrap_or_default();
        let is_result = self.outs.iter().any(|out| out_matches(out.as_bytes(), name.as_bytes()));
        match (self.use_of(path), self.use_of(name)) {
            (None, _) if top == ".." && self.may_climb && self.is_in_script(path, inputs) => Some(InputPlaces::Both),
            (by_path, _) if top == ".." && !(self.may_climb && by_path.is_some()) => Some(InputPlaces::Name),
            _ if self.mention(&format!("mkdir {top}")).is_some() => Some(InputPlaces::Name),
            (Some(_), None) => Some(InputPlaces::Path),
            // As in `ffmpeg -i films/a.mp4 a.mp4`.
            (Some(by_path), Some(by_name)) if by_path < by_name && is_result && !self.is_keyed => {
                Some(InputPlaces::Path)
            }
            _ if self.is_keyed => Some(InputPlaces::Name),
            (None, None) => None,
            (None, Some(_)) if self.mention(top).is_none() => Some(InputPlaces::Name),
            (_, Some(_)) => Some(InputPlaces::Both),
        }
    }

    /// The redirection for an input here that the command finds as `name`, and knows by another path. A request with a
    /// key stays as it is, because that path could work in 0.2.0 on a device without a sandbox.
    pub fn moved(&self, path: &Path, name: &str, cwd: Option<&str>) -> Option<MovedInput> {
        MovedInput::new(&self.command, path.to_str().filter(|_| !self.is_keyed)?, name, cwd)
    }

    /// The inputs under their final names; one may stand twice. A database brings its log along.
    pub fn place(&self, inputs: Vec<NamedInput>) -> Vec<NamedInput> {
        let asked: Vec<_> =
            inputs.iter().map(|input| self.asked_for(input.typed.as_ref()?, &input.name, &inputs)).collect();
        let would_see_twice = self.has_any(&["."]) && (self.has_any(&ARCHIVERS) || self.has_any(&SEARCHERS));
        let usual = if would_see_twice || asked.contains(&Some(InputPlaces::Path)) {
            InputPlaces::Path
        } else {
            InputPlaces::Both
        };
        let has_room = inputs.len() + inputs.iter().filter(|input| input.typed.is_some()).count() <= SINGLE_FILES_MAX;

        let mut placed = Vec::new();
        for (at, (input, asked)) in inputs.iter().zip(asked).enumerate() {
            let others = || inputs.iter().enumerate().filter(|(other, _)| *other != at).map(|(_, other)| &other.name);
            let names = match (&input.typed, asked.unwrap_or(usual)) {
                (None, _) => vec![&input.name],
                (Some(path), _) if others().any(|name| name == path) => vec![&input.name],
                (Some(path), InputPlaces::Path) => vec![path],
                (Some(path), places)
                    if (places == InputPlaces::Both || !path.starts_with("../"))
                        && others().any(|name| *name == input.name) =>
                {
                    vec![path]
                }
                (Some(path), InputPlaces::Both) if has_room && !inputs.iter().any(|it| blocks(it, path)) => {
                    vec![&input.name, path]
                }
                _ => vec![&input.name],
            };
            placed.extend(names.into_iter().map(|name| NamedInput { name: name.clone(), ..input.clone() }));
        }

        let log_of = |input: &NamedInput| {
            let source = InputSource::Path(database_log(input.source.path()?)?);
            let name = format!("{}-wal", input.name);
            placed.iter().all(|other| other.name != name).then_some(NamedInput { source, name, typed: None })
        };
        let logs: Vec<_> = placed.iter().filter_map(log_of).collect();
        placed.extend(logs);
        placed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Default, serde::Deserialize)]
    #[serde(default, deny_unknown_fields)]
    struct NamingCase {
        inputs: Vec<String>,
        command: String,
        outs: Vec<String>,
        is_keyed: bool,
        names: Vec<String>,
    }

    #[test]
    fn inputs_get_the_names_of_the_shared_table() {
        let cases: Vec<NamingCase> =
            serde_json::from_str(include_str!("../../../../../tests/cases/names.json")).unwrap();
        for NamingCase { inputs, command, outs, is_keyed, names } in cases {
            let naming = InputNaming { command, outs, is_keyed, ..InputNaming::default() };
            let inputs =
                inputs.iter().map(|text| NamedInput::new(text.as_ref(), input_name(text.as_ref(), "").unwrap()));
            let placed: Vec<_> = naming.place(inputs.collect()).into_iter().map(|input| input.name).collect();
            assert_eq!(placed, names, "{naming:?}");
        }
    }
}
