//! Holds everything that is sent with a command as plain values, and writes it into a payload.

use super::guess::{InputNaming, named_directories};
use super::input::without_data;
use super::input::{InputSource, NamedInput, resolved};
use super::sent::{SentFile, find_twins, list_files};
use crate::error::FilesError;
use crate::prepare::{InputKey, InputStager};
use crate::system::path_bytes;
use rc_node_base::file_details::{BytePath, FileLink, InputDetails, glob_escaped};
use rc_node_guess::words::paths::MovedInput;
use rc_node_model::command::data_entry::DataEntry;
use rc_node_model::command::payload::{CommandFile, CommandPayload};
use rc_node_model::task_types::cache::CacheUse;
use rc_node_model::task_types::folder::ALL_CHANGES;
use rc_node_model::task_types::volume::VolumeUse;
use rc_node_tree::TreeSelection;
use rc_node_tree::kept::FILES_DIR;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Read-only input that stays on the devices.
#[derive(Clone, Debug)]
pub enum DataSpec {
    /// A local file or directory.
    Local(NamedInput),
    /// A download.
    Url(DataEntry),
}

/// A command's standard input.
#[derive(Clone, Debug)]
pub enum StdinSpec {
    /// The text is a field of the payload.
    Text(String),
    /// The input is sent like a file.
    File(InputSource),
}

/// Everything that is sent with a command.
#[derive(Clone, Debug, Default)]
pub struct CommandSpec {
    /// For `--here`, the folder. [`Self::placed`] makes it the first of `ins`, and asks for all changes unless there are
    /// `outs`.
    pub folder: Option<PathBuf>,
    /// The files and directories to copy.
    pub ins: Vec<NamedInput>,
    /// The read-only input.
    pub data: Vec<DataSpec>,
    /// In a job of many commands, the names of the `data` that only this command has. Unlike other data, it is not left
    /// out of the directories of `ins`. Otherwise each command would have its own selection of a directory, which would
    /// be listed and stored once for each command.
    pub own_data: Vec<String>,
    /// The [patterns](super::patterns) of the results.
    pub outs: Vec<String>,
    /// The standard input.
    pub stdin: Option<StdinSpec>,
    /// The environment variables.
    pub env: BTreeMap<String, String>,
    /// The entries of `--cache`.
    pub caches: Vec<String>,
    /// The entries of `--secret`.
    pub secrets: Vec<String>,
    /// The directory or file with the command's state.
    pub checkpoint: Option<String>,
    /// The value of `--volume`.
    pub volume: Option<String>,
    /// The value of `--snapshot`.
    pub snapshot: Option<String>,
    /// The entries of `--connect`.
    pub services: Vec<String>,
    /// The seconds between two copies of the checkpoint or the volume.
    pub checkpoint_every: Option<f64>,
    /// The seconds of `--failover`.
    pub failover: Option<f64>,
    /// See `--portable`.
    pub is_portable: bool,
    /// The entries of `--with`.
    pub with: Vec<String>,
    /// The task requires a GPU, and so may get other builds of that software.
    pub needs_gpu: bool,
    /// The directory to start in.
    pub cwd: Option<String>,
    /// The path below the work directory that stands for the current directory. [`Self::placed`] sets it.
    pub here: PathBuf,
    /// Some results lie above the current directory.
    pub saves_above: bool,
    /// The inputs and results that have other paths on the device, so that the command's text has to be changed.
    /// [`Self::placed`] sets it.
    pub moved: Vec<MovedInput>,
}

/// A stored file or directory as an entry of `data`.
pub fn as_data(CommandFile { blob, bytes, directory, executable, path }: CommandFile) -> DataEntry {
    DataEntry { blob: Some(blob), bytes, directory, executable: executable.filter(|is_set| *is_set), path, url: None }
}

/// Asks the device to show the entry of `data` with this name also at `path`, its absolute path on the client.
pub fn data_origin(name: &str, path: &Path) -> FileLink {
    FileLink { path: BytePath(name.into()), target: BytePath(path_bytes(path)), hard: false }
}

/// The [`data_origin`] of data that the user has named by an absolute path, unless its name is an absolute path itself.
fn origin_of(input: &NamedInput) -> Option<FileLink> {
    let path = input.source.path()?;
    (path.starts_with("/") && !input.name.starts_with('/')).then(|| data_origin(&input.name, path))
}

/// Refuses patterns of results that no file of the command can match.
pub fn check_outs(outs: &[String], may_save_above: bool) -> Result<(), FilesError> {
    let is_outside =
        |out: &&String| out.starts_with('/') || out.starts_with("~/") || (out.starts_with("../") && !may_save_above);
    let Some(out) = outs.iter().find(is_outside) else { return Ok(()) };
    let hint = "start in a directory above the results, and name them by a relative path";
    Err(FilesError::usage(format!("--out {out} lies outside of the command's directory"), hint))
}

/// The last `depth` components of the current directory.
fn end_of_current_dir(depth: usize) -> Result<PathBuf, FilesError> {
    let current = std::env::current_dir().map_err(|error| FilesError::file("read", "the current directory", &error))?;
    let end = current.ancestors().nth(depth).and_then(|top| current.strip_prefix(top).ok());
    match end {
        Some(end) if end.to_str().is_some() => Ok(end.to_owned()),
        _ => Err(FilesError::usage("a path with `..` leads above the root, or through a name that is not UTF-8", "")),
    }
}

impl DataSpec {
    /// Reads `URL` or `URL:NAME` for a command with this text.
    pub fn of_url(word: &str, command: &str) -> Result<Self, FilesError> {
        let entry = DataEntry::of_url_for(word, command);
        if entry.path.is_empty() {
            let what = format!("--data {word}: the URL does not end in a file's name");
            return Err(FilesError::usage(what, "give it a name for the command: --data URL:NAME"));
        }
        Ok(Self::Url(entry))
    }

    /// Its name for the command.
    pub const fn name(&self) -> &String {
        let (Self::Local(NamedInput { name, .. }) | Self::Url(DataEntry { path: name, .. })) = self;
        name
    }

    pub(crate) const fn local(&self) -> Option<&NamedInput> {
        if let Self::Local(input) = self { Some(input) } else { None }
    }
}

impl CommandSpec {
    /// Gives the inputs their final names, and refuses what cannot work.
    pub fn placed(mut self, naming: &InputNaming) -> Result<Self, FilesError> {
        if self.data.iter().any(|data| data.name() == ".") {
            let what = "--data cannot be the command's own directory, which is writable";
            return Err(FilesError::usage(what, "give it a name: --data .:NAME; or copy it with --in ."));
        }

        let moved_outs = naming.shorten_outs(&mut self.outs, self.cwd.as_deref());
        check_outs(&self.outs, naming.may_save_above)?;

        if let Some(folder) = self.folder.clone() {
            return self.in_folder(folder, naming.may_climb).nest();
        }

        // `place` names the inputs of its first argument, and looks for the command's scripts in the second. It may return
        // more inputs than it got: one input under two names, or a database with its log.
        let local: Vec<_> = self.data.iter().filter_map(DataSpec::local).cloned().collect();
        let with_scripts = &self.ins;
        let mut placed = naming.place(&local, with_scripts).into_iter();
        self.ins = naming.place(&self.ins, with_scripts);

        // A request with an idempotency key must keep the order of its data. So the placed inputs fill the positions of
        // the local inputs between the URLs, and any further ones are appended.
        for data in self.data.iter_mut().filter(|data| data.local().is_some()) {
            if let Some(input) = placed.next() {
                *data = DataSpec::Local(input);
            }
        }
        self.data.extend(placed.map(DataSpec::Local));

        self.moved = self.moved_inputs(naming);
        self.moved.extend(moved_outs);
        self.nest()
    }

    /// The inputs that the command knows by another path than their name on the device.
    fn moved_inputs(&self, naming: &InputNaming) -> Vec<MovedInput> {
        let inputs = self.ins.iter().chain(self.data.iter().filter_map(DataSpec::local));
        let mut moved = Vec::new();
        for input in inputs.filter(|input| !input.name.starts_with('/')) {
            if let Some(path) = input.typed.as_deref().map(Path::new).or(input.source.path()) {
                moved.extend(naming.moved(path, &input.name, self.cwd.as_deref()));
            }
        }
        moved
    }

    /// Adds the folder of `--here`. Other inputs keep their local relative paths.
    fn in_folder(mut self, folder: PathBuf, may_climb: bool) -> Self {
        let data =
            self.data.iter_mut().filter_map(|data| if let DataSpec::Local(input) = data { Some(input) } else { None });
        for input in self.ins.iter_mut().chain(data) {
            if let Some(path) = input.typed.take().filter(|path| may_climb || !path.starts_with("../")) {
                input.name = path;
            }
        }

        let folder = NamedInput { source: InputSource::Path(folder), name: ".".to_owned(), typed: None };
        self.ins.retain(|input| (&input.source, &input.name) != (&folder.source, &folder.name));
        self.ins.insert(0, folder);
        if self.outs.is_empty() && !self.keeps_folder() {
            self.outs.push(ALL_CHANGES.to_owned());
        }
        self
    }

    /// Makes room for paths that begin with `..` by starting the command in a subdirectory of its work directory. For
    /// `--in ../x` in `/home/me/src`, the command starts in `src`, and the input is at `x`. All paths of the spec are
    /// rewritten to be relative to the work directory.
    fn nest(mut self) -> Result<Self, FilesError> {
        let names = self.ins.iter().map(|input| &input.name).chain(self.data.iter().map(DataSpec::name));
        let climbs = names.chain(&self.outs).map(|path| path.split('/').take_while(|part| *part == "..").count());
        let Some(depth @ 1..) = climbs.max() else { return Ok(self) };

        let here = end_of_current_dir(depth)?;
        let below = |path: &str| BytePath(path_bytes(&resolved(&here, path))).to_string();

        for input in &mut self.ins {
            input.name = below(&input.name);
        }
        for DataSpec::Local(NamedInput { name, .. }) | DataSpec::Url(DataEntry { path: name, .. }) in &mut self.data {
            *name = below(name);
        }
        for out in &mut self.outs {
            // Only the leading `../` parts are resolved. The directory that replaces them is escaped, because `out` is
            // a pattern.
            let rest = out.trim_start_matches("../");
            self.saves_above |= rest != out;
            let leading_parents = &out[..out.len() - rest.len()];
            let resolved_dir = below(leading_parents);
            let dir = BytePath(glob_escaped(resolved_dir.as_bytes()));
            // `dir` is empty for the work directory itself, and the pattern must not begin with a slash then.
            *out = format!("{dir}/{rest}").trim_start_matches('/').to_owned();
        }
        for entry in self.secrets.iter_mut().chain(&mut self.caches).chain(&mut self.volume).chain(&mut self.snapshot) {
            if let Some((name, path)) = entry.split_once(':') {
                *entry = format!("{name}:{}", below(path));
            }
        }

        self.checkpoint = self.checkpoint.map(|path| below(&path) + if path.ends_with('/') { "/" } else { "" });
        self.cwd = Some(below(self.cwd.as_deref().unwrap_or_default()));
        self.here = here;
        Ok(self)
    }

    /// The local directory that the results belong in.
    pub fn top(&self) -> PathBuf {
        if self.saves_above { self.here.iter().map(|_| "..").collect() } else { ".".into() }
    }

    /// The path below the work directory that stands for [`Self::top`], unless that is the work directory itself.
    pub(crate) fn results_in(&self) -> Option<BytePath> {
        (!self.saves_above && self.here != Path::new("")).then(|| BytePath(path_bytes(&self.here)))
    }

    /// Whether it has no files, input, variables or software.
    pub fn is_empty(&self) -> bool {
        let has_files = !self.ins.is_empty() || !self.data.is_empty() || !self.outs.is_empty() || self.stdin.is_some();
        !has_files
            && self.cwd.is_none()
            && self.env.is_empty()
            && self.secrets.is_empty()
            && self.caches.is_empty()
            && self.checkpoint.is_none()
            && self.volume.is_none()
            && self.snapshot.is_none()
            && self.services.is_empty()
            && self.with.is_empty()
    }

    /// The length of the input that goes inside the task as text.
    pub const fn text_bytes(&self) -> u64 {
        if let Some(StdinSpec::Text(text)) = &self.stdin { text.len() as u64 } else { 0 }
    }

    /// The key of one of `ins`. Its selection leaves out the paths at which the device provides something else.
    pub(crate) fn key_of(&self, input: &NamedInput) -> InputKey {
        let common_data = self.data.iter().map(DataSpec::name).filter(|name| !self.own_data.contains(name));
        // The device provides a secret `NAME:PATH` as a file at that path. It replaces a file of an ordinary folder, but not
        // one of a folder that is kept in a volume. So a kept folder is sent without the files at those paths.
        let secrets = if !self.secrets.is_empty() && self.keeps_folder() { &self.secrets[..] } else { &[] };
        let secret_paths = secrets.iter().filter_map(|entry| entry.split_once(':')).map(|(_, path)| path);
        let provided = common_data.map(String::as_str).chain(secret_paths).map(PathBuf::from).chain(self.kept_dirs());
        let selection = without_data(&input.name, provided);

        let is_folder = self.folder_input().is_some_and(|folder| folder.name == input.name);
        let selection = if is_folder { selection.into_folder() } else { selection };
        InputKey { source: input.source.clone(), selection }
    }

    /// The input that is the folder of `--here`.
    fn folder_input(&self) -> Option<&NamedInput> {
        if self.folder.is_some() { self.ins.first() } else { None }
    }

    /// Whether the folder of `--here` is kept in the volume.
    pub fn keeps_folder(&self) -> bool {
        let volume = self.volume.as_ref().and_then(|entry| VolumeUse::parse(entry).ok());
        self.folder.is_some() && volume.is_some_and(|volume| volume.dir == Path::new(FILES_DIR))
    }

    /// Forgets the inputs that the [listed](InputStager::list) folder has anyway, such as the file of `--script`.
    pub fn drop_inputs_of_folder(&mut self, stager: &InputStager) {
        // `placed` has made the folder the first input.
        let Some(first) = self.ins.first() else { return };
        let Some(folder) = &stager.staged(&self.key_of(first)).listed else { return };

        let is_inside = |input: &NamedInput| {
            input.source.path().is_some_and(|path| path == Path::new(&input.name) && folder.contains(path))
        };
        self.ins.retain(|input| input.name == "." || !is_inside(input));
    }

    /// The directories that the device provides: the caches and the volume.
    pub(crate) fn kept_dirs(&self) -> impl Iterator<Item = PathBuf> {
        let caches = self.caches.iter().filter_map(|entry| Some(CacheUse::parse(entry).ok()?.dir));
        let volumes = self.volume.iter().flat_map(|entry| VolumeUse::parse(entry));
        caches.chain(volumes.flat_map(|volume| volume.further.into_iter().chain([volume.dir])))
    }

    /// The keys of all inputs that have to be stored.
    pub(crate) fn keys(&self) -> impl Iterator<Item = InputKey> {
        let stdin = if let Some(StdinSpec::File(source)) = &self.stdin { Some(source) } else { None };
        let whole = self.data.iter().filter_map(DataSpec::local).map(|data| &data.source).chain(stdin);
        let whole = whole.map(|source| InputKey { source: source.clone(), selection: TreeSelection::Data });
        self.ins.iter().map(|input| self.key_of(input)).chain(whole)
    }

    /// Writes the spec into a payload that already has its command; `is_keyed` if its task has an idempotency key.
    ///
    /// The spec must have been [added](InputStager::add) to the stager. Until the stager has stored the files, their hashes
    /// are placeholders, so that the request can be checked before anything is uploaded.
    pub fn fill(&self, stager: &InputStager, payload: &mut CommandPayload<'_>, is_keyed: bool) {
        self.fill_settings(payload);
        self.fill_data(stager, payload);
        self.fill_files(stager, payload, is_keyed);
        self.fill_hints(stager, payload, is_keyed);

        match &self.stdin {
            Some(StdinSpec::Text(text)) => payload.stdin.set(text.clone()),
            Some(StdinSpec::File(source)) => payload.stdin_blob.set(stager.blob_of(source).to_owned()),
            None => {}
        }

        // Only the inputs are inlined here. A caller that wants inline results sets `inline_out` afterwards.
        let inlines_results = false;
        for key in self.keys() {
            stager.staged(&key).inline.apply(payload, inlines_results);
        }
    }

    fn fill_data(&self, stager: &InputStager, payload: &mut CommandPayload<'_>) {
        if self.data.is_empty() {
            return;
        }

        let mut entries = payload.data.clone().read().unwrap_or_default();
        entries.extend(self.data.iter().map(|data| match data {
            DataSpec::Url(entry) => entry.clone(),
            DataSpec::Local(input) => as_data(stager.whole(&input.source).entry(input.name.clone())),
        }));
        payload.data.set(entries);
    }

    fn sent_with_twins(&self, stager: &InputStager) -> (Vec<SentFile>, Vec<FileLink>) {
        let mut sent: Vec<_> =
            self.ins.iter().map(|input| stager.staged(&self.key_of(input)).named(&input.name)).collect();
        let local = self.ins.iter().zip(&mut sent).filter_map(|(input, sent)| Some((input.source.path()?, sent)));
        let may_return = local.filter(|(path, sent)| !self.outs.is_empty() && sent.has_name_of(path));
        let twins = find_twins(may_return.collect());
        (sent, twins)
    }

    /// Writes the patterns of the results, the inputs, and the directories that the command needs.
    fn fill_files(&self, stager: &InputStager, payload: &mut CommandPayload<'_>, is_keyed: bool) {
        if !self.outs.is_empty() {
            payload.out.set(self.outs.clone());
        }

        let (sent, twins) = self.sent_with_twins(stager);
        let single: Vec<_> = sent.iter().filter(|file| file.tree_bytes.is_none()).map(|file| &file.name).collect();
        if let Some(folder) = self.folder_input() {
            let mut origin = stager.staged(&self.key_of(folder)).origin.clone();
            // The device returns no files from the paths in `left_out`. So take a path off that list if `--out` asks
            // for files in it.
            origin.left_out.retain(|dir| !self.outs.iter().any(|out| Path::new(out).starts_with(self.here.join(dir))));
            payload.here.set(origin);
        }

        // The directories that the command writes into are listed only if it is asked for results.
        let has_results = !self.outs.is_empty();
        if has_results || !sent.is_empty() {
            let directories = if has_results { named_directories(payload, &single, &self.here) } else { Vec::new() };
            list_files(payload, &sent, directories, is_keyed);
        }
        if !twins.is_empty() {
            payload.set_details(&InputDetails { twins, ..payload.details() });
        }

        // `nest` has moved the command into a subdirectory of the work directory. That has to exist even without results,
        // and `named_directories` includes it.
        if self.here != Path::new("") {
            payload.set_project_base(&BytePath(path_bytes(&self.here)).to_string());
            let directories = named_directories(payload, &single, &self.here);
            payload.set_details(&InputDetails { results_in: self.results_in(), directories, ..payload.details() });
        }
    }

    /// Writes the hints about the folder and the data. A request with an idempotency key gets no hints, because they
    /// may differ when the request is repeated.
    fn fill_hints(&self, stager: &InputStager, payload: &mut CommandPayload<'_>, is_keyed: bool) {
        if self.keeps_folder() {
            payload.set_project_base(FILES_DIR);
        } else if let Some(folder) = self.folder_input()
            && !is_keyed
        {
            payload.set_details(&InputDetails {
                folder: stager.staged(&self.key_of(folder)).hints.clone(),
                ..payload.details()
            });
        }

        let data_origins = Vec::from_iter(self.data.iter().filter_map(DataSpec::local).filter_map(origin_of));
        if !data_origins.is_empty() && !is_keyed {
            payload.set_details(&InputDetails { data_origins, ..payload.details() });
        }
    }

    /// A word or a script of the command, with the paths at which the device has the inputs.
    pub fn redirected(&self, text: &str) -> String {
        self.moved.iter().fold(text.to_owned(), |text, moved| moved.redirected(&text))
    }

    fn fill_settings(&self, payload: &mut CommandPayload<'_>) {
        if !self.moved.is_empty() {
            if let Some(line) = payload.command.clone().read() {
                payload.command.set(self.redirected(&line));
            }
            if let Some(argv) = payload.argv.clone().read() {
                payload.argv.set(argv.iter().map(|word| self.redirected(word)).collect());
            }
        }
        if !self.env.is_empty() {
            payload.set_env(self.env.iter().map(|(name, value)| (name.clone(), self.redirected(value))).collect());
        }
        if let Some(cwd) = &self.cwd {
            payload.cwd.set(cwd.clone());
        }

        for (field, value) in [
            (&mut payload.checkpoint, &self.checkpoint),
            (&mut payload.volume, &self.volume),
            (&mut payload.snapshot, &self.snapshot),
        ] {
            if let Some(value) = value {
                field.set(value.clone());
            }
        }
        if let Some(seconds) = self.checkpoint_every {
            payload.checkpoint_every.set(seconds);
        }
        if let Some(seconds) = self.failover {
            payload.failover.set(seconds);
        }
        if self.is_portable {
            payload.portable.set(true);
        }

        // A field that is not a list stays as it is, so that the check of the payload reports it.
        for (field, more) in [
            (&mut payload.with, &self.with),
            (&mut payload.secrets, &self.secrets),
            (&mut payload.cache, &self.caches),
            (&mut payload.connect, &self.services),
        ] {
            if more.is_empty() {
                continue;
            }
            if field.is_unset() {
                field.set(more.clone());
            } else if let Some(given) = field.clone().read() {
                field.set([given, more.clone()].concat());
            }
        }
    }
}
