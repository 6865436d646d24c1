//! Decides under which paths a command finds its inputs.
//!
//! The input `a/b` is found at `a/b`. It gets the name `b`, too, wherever the command may use that.
//! `tests/cases/names.json` has examples.
//!
//! In this file, `a/b` is the input's *path*, `b` its *name*, and `a` the *top* of the path. The *scripts* of a command are
//! its short text inputs that the command line names.

use crate::describe::input::{InputSource, NamedInput};
use crate::system::database_log;
use rc_node_base::file_details::{SINGLE_FILES_MAX, out_matches};
use rc_node_guess::words::input_names::CommandText;
use rc_node_guess::words::paths::{MovedInput, mentions};
use std::path::Path;

const SCRIPT_BYTES_MAX: u64 = 64 * 1024;

/// The facts about a command that the paths of its inputs depend on.
#[derive(Clone, Debug, Default)]
pub struct InputNaming {
    /// The words of the command and its variables, as one text.
    pub command: String,
    /// The patterns of its results.
    pub outs: Vec<String>,
    /// Inputs may lie above the command's directory, so that `../a` is found at `../a`.
    pub may_climb: bool,
    /// This process fetches the results, so they may lie above the command's directory, too.
    pub may_save_above: bool,
}

/// The places at which a command finds the input `a/b`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum InputPlaces {
    /// At `a/b`.
    Path,
    /// At `b`.
    Name,
    Both,
}

/// Whether `input` is in the way of another input at `path`, because one would lie inside the other. A directory that
/// is sent under its local path is not in the way of the inputs inside it.
fn blocks(input: &NamedInput, path: &str) -> bool {
    let name = Path::new(&input.name);
    let is_in_place = input.source.path().is_some_and(|local| local.strip_prefix(".").unwrap_or(local) == name);
    name.starts_with(path) || (Path::new(path).starts_with(name) && !is_in_place)
}

/// The final names of the input at this index, which are `places` unless other inputs are in the way. `has_room`: the
/// payload can list every input twice.
fn final_names(inputs: &[NamedInput], at: usize, places: InputPlaces, has_room: bool) -> Vec<&String> {
    let name = &inputs[at].name;
    // Without `typed`, the path is the same as the name, or the user has chosen the name.
    let Some(path) = &inputs[at].typed else { return vec![name] };
    let is_taken =
        |wanted: &String| inputs.iter().enumerate().any(|(index, other)| index != at && other.name == *wanted);

    match places {
        _ if is_taken(path) => vec![name],
        InputPlaces::Path => vec![path],
        // Another input has the same name, so the path stands in. A path with `..` does so only if it is wanted anyway.
        _ if (places == InputPlaces::Both || !path.starts_with("../")) && is_taken(name) => vec![path],
        InputPlaces::Both if has_room && !inputs.iter().any(|other| blocks(other, path)) => vec![name, path],
        _ => vec![name],
    }
}

/// The write-ahead log of an input that is an SQLite database, unless an input has the log's name already.
fn missing_log(database: &NamedInput, placed: &[NamedInput]) -> Option<NamedInput> {
    let source = InputSource::Path(database_log(database.source.path()?)?);
    let name = format!("{}-wal", database.name);
    placed.iter().all(|other| other.name != name).then_some(NamedInput { source, name, typed: None })
}

impl InputNaming {
    fn text(&self) -> CommandText<'_> {
        CommandText(&self.command)
    }

    /// Whether the command seems to copy everything in a directory.
    pub fn archives(&self) -> bool {
        self.text().archives()
    }

    /// The byte offset in the command of the first mention of this path, or of a path below it.
    pub fn mention(&self, path: &str) -> Option<usize> {
        self.text().mention(path)
    }

    /// The text of a short input that the command names.
    fn script(&self, input: &NamedInput) -> Option<String> {
        let file = input.source.path()?;
        if !self.command.contains(&input.name) {
            return None;
        }

        let is_short = file.metadata().is_ok_and(|metadata| metadata.is_file() && metadata.len() <= SCRIPT_BYTES_MAX);
        if is_short { std::fs::read_to_string(file).ok() } else { None }
    }

    fn is_in_script(&self, path: &str, inputs: &[NamedInput]) -> bool {
        inputs.iter().filter_map(|input| self.script(input)).any(|text| text.contains(path))
    }

    /// A copy of `self` in which the texts of the scripts follow the command. Returns `None` if an input that may
    /// contain paths is no script, such as a manifest or a module that the command line does not name.
    fn with_scripts(&self, copied: &[NamedInput]) -> Option<Self> {
        let mut whole = self.clone();
        for input in copied.iter().filter(|input| input.typed.is_none() || self.mention(&input.name).is_some()) {
            let text = self.text().without_operators(&input.name, self.script(input)?);
            whole.command = format!("{}\n{text}", whole.command);
        }
        Some(whole)
    }

    /// The notice for an input `a/b` that is sent as `b`, if the user may not expect that: the input is at `a/b`, too,
    /// or the command does not use `b`. A command that uses only `b` gets no notice.
    pub fn place_notice(&self, input: &NamedInput, is_twice: bool) -> Option<String> {
        let path = input.typed.as_ref().filter(|path| !path.starts_with("../"))?;
        let name = path.rsplit('/').next()?;
        let uses_name = self.text().use_of(name).is_some();
        let uses_only_name = uses_name && self.mention(path.split('/').next()?).is_none();
        if uses_only_name || input.name != name {
            return None;
        }

        let places = if is_twice {
            format!("twice, also as {name}")
        } else if !uses_name {
            format!("as {name}")
        } else {
            return None;
        };
        Some(format!("the command finds {path} {places}; to choose its place, write {path}:{name} or {path}:{path}"))
    }

    /// The places at which the command line looks for an input. Returns `None` if the line uses neither the path nor
    /// the name, as when it only starts a script.
    fn asked_for(&self, path: &str, name: &str, inputs: &[NamedInput]) -> Option<InputPlaces> {
        let top = path.split('/').next().unwrap_or_default();
        let is_result = self.outs.iter().any(|out| out_matches(out.as_bytes(), name.as_bytes()));
        let mut scripts = inputs.iter().filter(|input| input.typed.is_none()).filter_map(|input| self.script(input));

        match (self.text().use_of(path), self.text().use_of(name)) {
            // Only a script uses `../b`.
            (None, _) if top == ".." && self.may_climb && self.is_in_script(path, inputs) => Some(InputPlaces::Both),
            // Otherwise `../b` keeps its path only if that is possible and the command uses the path.
            (by_path, _) if top == ".." && !(self.may_climb && by_path.is_some()) => Some(InputPlaces::Name),
            // `mkdir a` would fail if the input were at `a/b`.
            _ if self.text().makes(top) => Some(InputPlaces::Name),
            // The command uses only the path, but one of its scripts uses the name.
            (Some(_), None) if !is_result && scripts.any(|text| mentions(&text, name).count() > 0) => {
                Some(InputPlaces::Both)
            }
            (Some(_), None) => Some(InputPlaces::Path),
            // The name is that of a result and not of the input, as in `ffmpeg -i films/a.mp4 a.mp4`.
            (Some(by_path), Some(by_name)) if by_path < by_name && is_result => Some(InputPlaces::Path),
            (None, None) => None,
            // The command uses only the name, and could pick up a second copy at `a/b` by mistake.
            (None, Some(_))
                if self.mention(top).is_none()
                    && (is_result || self.text().would_list(top) || self.text().names_own_directory()) =>
            {
                Some(InputPlaces::Name)
            }
            (_, Some(_)) => Some(InputPlaces::Both),
        }
    }

    /// The change to the command's text for a local input that the command calls `path`, but finds as `name` on the
    /// device.
    pub fn moved(&self, path: &Path, name: &str, cwd: Option<&str>) -> Option<MovedInput> {
        MovedInput::new(&self.command, path.to_str()?, name, cwd)
    }

    /// Takes the current directory off the absolute paths of results, and returns the same change for the command.
    pub fn shorten_outs(&self, outs: &mut [String], cwd: Option<&str>) -> Vec<MovedInput> {
        let mut moved = Vec::new();
        for out in outs.iter_mut().filter(|out| out.starts_with('/')) {
            let Ok(current) = std::env::current_dir().map(|dir| format!("{}/", dir.display())) else { break };
            let Some(below) = out.strip_prefix(&current).filter(|below| !below.is_empty()) else { continue };
            let plain = |pattern: &str| pattern.trim_end_matches("/**").trim_end_matches('/').to_owned();
            let change = self.moved(Path::new(&plain(out)), &plain(below), cwd);
            // If the command keeps an absolute path into the current directory, it may write to that path on the
            // device. The pattern then stays absolute, too.
            if change.is_some() || !self.command.contains(&current) {
                *out = below.to_owned();
                moved.extend(change);
            }
        }
        moved
    }

    /// The inputs under their final names; an input may appear twice. A database brings its log along. `copied` are the
    /// inputs of `--in`, among which the command's scripts are.
    pub fn place(&self, inputs: &[NamedInput], copied: &[NamedInput]) -> Vec<NamedInput> {
        let asked: Vec<_> =
            inputs.iter().map(|input| self.asked_for(input.typed.as_ref()?, &input.name, inputs)).collect();
        let prefers_path = self.text().would_see_twice() || asked.contains(&Some(InputPlaces::Path));
        let with_scripts = std::cell::LazyCell::new(|| self.with_scripts(copied));
        // For the inputs about which the command line says nothing.
        let default_places = |input: &NamedInput| match &input.typed {
            _ if prefers_path => InputPlaces::Path,
            Some(path)
                if with_scripts.as_ref().is_some_and(|whole| whole.text().needs_only_name(path, &input.name)) =>
            {
                InputPlaces::Name
            }
            _ => InputPlaces::Both,
        };
        let has_room = inputs.len() + inputs.iter().filter(|input| input.typed.is_some()).count() <= SINGLE_FILES_MAX;

        let mut placed = Vec::new();
        for (at, (input, asked)) in inputs.iter().zip(asked).enumerate() {
            let places = asked.unwrap_or_else(|| default_places(input));
            let names = final_names(inputs, at, places, has_room);
            placed.extend(names.into_iter().map(|name| NamedInput { name: name.clone(), ..input.clone() }));
        }

        let logs: Vec<_> = placed.iter().filter_map(|input| missing_log(input, &placed)).collect();
        placed.extend(logs);
        placed
    }
}
