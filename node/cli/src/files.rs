//! Files and input of a command, and the files it leaves. Small ones travel inside the task and its result, all others
//! as blobs.

mod arrival;
mod data;
mod fetch;
mod inputs;
mod save;
mod sent;
mod trees;
mod writer;

pub(super) use arrival::{FetchedFile, OverwriteBasis};
pub(super) use data::LocalData;
pub(super) use fetch::{ArrivedDirectory, FileDestination, OutputFiles, device_path, not_requested};
pub(super) use inputs::{LocalInputs, STDIN, as_data, path_and_name};
pub(super) use rc_node_map::{file_system::hash_of, layout::without_data};
pub(super) use save::{FileSaver, backup_notice, why_none};
pub(super) use sent::{NO_HASH, SentFile, list_files, stand_in};
pub(super) use trees::sent_in_trees;
pub(super) use writer::{FileAttributes, TempDownload, WriteMethod, is_stream, move_to_backup};

use super::args::CommandFlags;
use super::error::CliError;
use super::key_values::texts;
use super::progress::ProgressReporter;
use super::session::NodePaths;
use super::stored::{LocalSource, SendOptions};
use super::system;
use crate::client::{ApiClient, upload};
use rc_node_base::file_details::out_pattern;
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::data_entry::DataEntry;
use rc_node_model::inline_files::{InlineInputs, InlineRoom};
use rc_node_model::routes::INLINE_ROOM;
use rc_node_tree::TreeSelection;
use sent::{named_directories, sent_files, unsent_files};
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Cursor, Read};
use std::path::{Component, Path, PathBuf};
use tokio::io::AsyncReadExt;

/// Longest input in bytes that travels as text inside the task.
const TEXT_BYTES_MAX: u64 = 32 * 1024;

/// Before a longer upload, the software is resolved: a mistake in it must show at once.
const SLOW_UPLOAD_BYTES: u64 = 64 << 20;

/// A file or a directory for the command.
struct LocalInput {
    path: PathBuf,
    /// `None` for a directory until it is listed.
    source: Option<LocalSource>,
    sent: SentFile,
}

/// The command's standard input.
enum StdinSource {
    Text(String),
    /// The part that was read already, and the rest of the file.
    Long(Vec<u8>, File),
    Blob(String),
}

/// Everything that goes with a command.
pub(super) struct CommandFiles {
    ins: Vec<LocalInput>,
    data: Vec<LocalData>,
    stdin: Option<StdinSource>,
    outs: Vec<String>,
    env: Vec<String>,
    secrets: Vec<String>,
    checkpoint: Option<(String, Option<f64>)>,
    /// The entries of `--with`.
    pub(super) with: Vec<String>,
    options: SendOptions,
    inline: InlineInputs,
    /// Whether small files come back inside the result.
    has_inline_outputs: bool,
}

/// Whether a path stays inside the directory that it is joined to.
pub(super) fn is_below(path: &Path) -> bool {
    !path.as_os_str().is_empty() && path.components().all(|part| matches!(part, Component::Normal(_)))
}

/// Splits the value `PATH` or `PATH:NAME` of a flag into the path here and the name on the device. The current directory
/// is `.` there, too.
pub(super) fn input_name(text: &OsStr, flag: &str) -> Result<(PathBuf, String), CliError> {
    let whole = Path::new(text);
    if let Some(url) = text.to_str().filter(|word| DataEntry::is_url(word)) {
        return Err(CliError::usage(format!("{flag} {url}: this is a URL"), "only --data downloads: --data URL"));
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
        return Err(CliError::usage(
            format!("{flag} {text:?}: the name {name:?} is not UTF-8 text"),
            format!("give it another name for the command: {flag} FILE:NAME"),
        ));
    };
    let name = if path.is_dir() { name.trim_end_matches('/') } else { name };
    if !(is_below(Path::new(name)) || name == "." && path.is_dir()) {
        return Err(CliError::usage(
            format!("{flag} {text:?}: {name:?} is not a path inside the command's directory"),
            format!("write {flag} FILE or {flag} FILE:NAME"),
        ));
    }
    Ok((path.to_owned(), if cfg!(windows) { name.replace('\\', "/") } else { name.to_owned() }))
}

impl LocalInput {
    /// Opens `PATH`, or `PATH:NAME` to give it another name on the device.
    fn open(text: &OsStr, flag: &str) -> Result<Self, CliError> {
        let (path, name) = input_name(text, flag)?;
        let source = (!path.is_dir()).then(|| LocalSource::open_file(&path)).transpose()?;
        let sent = match &source {
            Some(LocalSource::File(_, _, about)) => SentFile::new(name.into_bytes(), &path, about),
            _ => SentFile::directory(name.into_bytes()),
        };
        Ok(Self { path, source, sent })
    }

    /// Whether it is a directory with a file that has this path on the device.
    fn contains(&self, path: &Path) -> bool {
        let below = path.strip_prefix(system::file_name(trees::prefix_of(&self.sent)));
        below.is_ok_and(|below| self.source.as_ref().is_some_and(|source| source.contains(below)))
    }

    /// The notice for a directory that has `data` under another name, and so copies it for each task.
    fn copy_notice(&self, data: &Self) -> Option<String> {
        let (top, real) = (self.path.canonicalize().ok()?, data.path.canonicalize().ok()?);
        let there = Path::new(&system::file_name(trees::prefix_of(&self.sent))).join(real.strip_prefix(&top).ok()?);
        let (dir, data, name) = (self.path.display(), data.path.display(), there.display());
        let text =
            format!("rc-node: --in {dir} copies {data} for each task; to avoid that, write --data {data}:{name}");
        (real != top && self.contains(&there)).then_some(text)
    }
}

impl StdinSource {
    fn open(text: &OsStr) -> Result<Self, CliError> {
        let path = Path::new(text);
        let unreadable = |error| CliError::file("read", path.display(), &error);
        let open = || match text.as_encoded_bytes() {
            b"-" => system::stdin(),
            _ => File::open(path),
        };
        let mut file = open().map_err(unreadable)?;
        let mut head = Vec::new();
        (&mut file).take(TEXT_BYTES_MAX + 1).read_to_end(&mut head).map_err(unreadable)?;
        if head.len() as u64 > TEXT_BYTES_MAX {
            return Ok(Self::Long(head, file));
        }
        Ok(String::from_utf8(head).map_or_else(|error| Self::Long(error.into_bytes(), file), Self::Text))
    }
}

/// Asks the node how much of a command's files may travel inside its task. An older node lacks the route, and any
/// other problem shows at the next request.
pub(super) async fn inline_room(client: &mut ApiClient) -> InlineRoom {
    client.call(INLINE_ROOM.call()).await.unwrap_or_default()
}

/// The patterns of `--out` as devices match them.
pub(super) fn patterns(outs: &[String]) -> Vec<String> {
    outs.iter().map(|out| out_pattern(out)).collect()
}

/// Sets `in` and `out` of a payload that has its command and its `env`.
pub(super) fn set_files(payload: &mut CommandPayload<'_>, ins: &[SentFile], outs: &[String], is_keyed: bool) {
    if !outs.is_empty() {
        payload.out.set(outs.to_vec());
        list_files(payload, ins, named_directories(payload, ins), is_keyed);
    } else if !ins.is_empty() {
        list_files(payload, ins, Vec::new(), is_keyed);
    }
}

/// `NAME=VALUE`; for `NAME` alone, with the value that it has here.
pub(super) fn variable(text: &str) -> Result<String, CliError> {
    if text.contains('=') {
        return Ok(text.to_owned());
    }
    let value = std::env::var(text).map_err(|error| {
        let why = match error {
            std::env::VarError::NotPresent => "is not set here",
            std::env::VarError::NotUnicode(_) => "is not UTF-8 text",
        };
        CliError::usage(format!("--env {text}: the variable {why}"), format!("write --env {text}=VALUE"))
    })?;
    Ok(format!("{text}={value}"))
}

impl CommandFiles {
    /// Opens the files that the flags name; nothing is sent yet.
    pub(super) fn open(flags: &CommandFlags, stdin: bool) -> Result<Self, CliError> {
        let input = flags.stdin.as_deref().or(stdin.then_some(OsStr::new("-")));
        Ok(Self {
            ins: flags.ins.iter().map(|text| LocalInput::open(text, "--in")).collect::<Result<_, _>>()?,
            data: flags.data.iter().map(|text| LocalData::open(text)).collect::<Result<_, _>>()?,
            stdin: input.map(StdinSource::open).transpose()?,
            outs: patterns(&flags.outs),
            env: flags.env.iter().map(|text| variable(text)).collect::<Result<_, _>>()?,
            secrets: flags.secrets.clone(),
            checkpoint: flags.checkpoint(),
            with: flags.with.clone(),
            options: SendOptions { is_confirmed: flags.yes, is_keyed: false },
            inline: InlineInputs::default(),
            has_inline_outputs: false,
        })
    }

    /// The same for a task that may have an idempotency key.
    pub(super) const fn keyed(mut self, is_keyed: bool) -> Self {
        self.options.is_keyed = is_keyed;
        self
    }

    /// Whether the flags ask for no files, input, variables or software.
    pub(super) fn is_empty(&self) -> bool {
        self.ins.is_empty()
            && self.data.is_empty()
            && self.stdin.is_none()
            && self.outs.is_empty()
            && self.env.is_empty()
            && self.secrets.is_empty()
            && self.checkpoint.is_none()
            && self.with.is_empty()
    }

    /// Lists the directories, for which it may ask the user; nothing is read or sent yet.
    pub(super) fn list(&mut self, place: &NodePaths) -> Result<(), CliError> {
        for local in self.ins.iter_mut().filter(|local| local.source.is_none()) {
            let selection = without_data(local.sent.name.to_string(), self.data.iter().map(|data| &data.entry.path));
            local.source = Some(LocalSource::open(place, &local.path, self.options, selection)?);
            for text in self.data.iter().filter_map(|data| local.copy_notice(data.local.as_ref()?)) {
                ProgressReporter::stderr().notice(&text);
            }
        }
        for local in self.data.iter_mut().filter_map(|data| data.local.as_mut()).filter(|local| local.source.is_none())
        {
            local.source = Some(LocalSource::open(place, &local.path, self.options, TreeSelection::Data)?);
        }
        Ok(())
    }

    /// The length of the files that are still to be uploaded, with those of [listed](Self::list) directories.
    pub(super) fn bytes(&self) -> u64 {
        let all = self.ins.iter().chain(self.data.iter().filter_map(|data| data.local.as_ref()));
        all.filter(|local| local.sent.blob == NO_HASH)
            .filter_map(|local| local.source.as_ref())
            .map(LocalSource::bytes)
            .sum()
    }

    /// Lets small files travel inside the task, and with `results` inside its result. Not with a key, whose task must be
    /// the same in every version. Call it before [`Self::upload`].
    pub(super) async fn allow_inline(&mut self, client: &mut ApiClient, results: bool) {
        let has_use = !self.ins.is_empty() || matches!(self.stdin, Some(StdinSource::Long(..)));
        if !self.options.is_keyed && (has_use || results && !self.outs.is_empty()) {
            (self.inline, self.has_inline_outputs) = (InlineInputs::new(inline_room(client).await), results);
            client.set_takes_inline(results);
        }
        self.inline.reserve(self.text_bytes());
    }

    /// The length of the input that goes inside the task as text.
    pub(super) fn text_bytes(&self) -> u64 {
        if let Some(StdinSource::Text(text)) = &self.stdin { text.len() as u64 } else { 0 }
    }

    /// Uploads the files, directories and input that do not fit into the task. Any question about a directory comes first.
    pub(super) async fn upload(&mut self, place: &NodePaths) -> Result<(), CliError> {
        self.list(place)?;
        if self.bytes() > SLOW_UPLOAD_BYTES {
            crate::software::resolve(&ApiClient::new(&place.socket), &self.with).await?;
        }
        for LocalInput { source, sent, .. } in self.ins.iter_mut().filter(|local| local.sent.blob == NO_HASH) {
            if let Some(source) = source {
                let entry = source.send(place, &mut self.inline, String::new()).await?;
                (sent.blob, sent.tree_bytes) = (entry.blob, sent.tree_bytes.and(entry.bytes));
            }
        }
        for data in &mut self.data {
            data.upload(place, self.options).await?;
        }
        if let Some(StdinSource::Long(whole, _)) = &self.stdin
            && whole.len() as u64 <= TEXT_BYTES_MAX
            && let Some(hash) = self.inline.add(whole)
        {
            self.stdin = Some(StdinSource::Blob(hash));
        }
        if let Some(StdinSource::Long(..)) = &self.stdin
            && let Some(StdinSource::Long(head, rest)) = self.stdin.take()
        {
            let source = AsyncReadExt::chain(Cursor::new(head), tokio::fs::File::from_std(rest));
            let unread = |error: &io::Error| CliError::file("read", "the command's input", error);
            let view = upload(&place.socket, source, None).await;
            self.stdin = Some(StdinSource::Blob(view.map_err(|error| CliError::transfer(error, unread))?.blob));
        }
        Ok(())
    }

    /// The files here that a payload's command names and does not get. None if no files travel: then it is hardly meant
    /// to work on the files here.
    pub(super) fn unsent(&self, payload: &CommandPayload<'_>) -> BTreeSet<PathBuf> {
        if self.ins.is_empty() && self.outs.is_empty() {
            return BTreeSet::new();
        }
        let mut unsent = unsent_files(payload, &self.ins.iter().map(|local| &local.sent).collect::<Vec<_>>());
        unsent.retain(|path| !self.data.iter().any(|data| path.starts_with(&data.entry.path)));
        unsent.retain(|path| !self.ins.iter().any(|local| local.contains(path)));
        unsent
    }

    /// Takes out the files, each with its path here and its name for the command.
    pub(super) fn take_ins(&mut self) -> Vec<(PathBuf, String)> {
        self.ins.drain(..).map(|local| (local.path, local.sent.name.to_string())).collect()
    }

    /// The variables and the standard input, each with its name for people.
    pub(super) fn settings(&self) -> impl Iterator<Item = (String, &str)> {
        let variables = self.env.iter().filter_map(|text| text.split_once('='));
        let stdin = self.stdin.iter().filter_map(|input| match input {
            StdinSource::Text(text) | StdinSource::Blob(text) => {
                Some(("the input of --stdin".to_owned(), text.as_str()))
            }
            StdinSource::Long(..) => None,
        });
        variables.map(|(name, value)| (format!("the value of {name}"), value)).chain(stdin)
    }

    /// Adds files, input and variables to the payload; `is_keyed` if its task has an idempotency key. Before
    /// [`Self::upload`], hashes are placeholders, so that the request can be checked.
    pub(super) fn apply(&self, payload: &mut CommandPayload<'_>, is_keyed: bool) -> Result<(), CliError> {
        if !self.env.is_empty() {
            payload.set_env(texts("--env", &self.env)?);
        }
        // A field that is no list stays, so that the check names it.
        for (field, flags) in [(&mut payload.with, &self.with), (&mut payload.secrets, &self.secrets)] {
            if !flags.is_empty()
                && let Some(given) = field.clone().read().or(field.is_unset().then(Vec::new))
            {
                field.set([given, flags.clone()].concat());
            }
        }
        if let Some((dir, every)) = self.checkpoint.clone() {
            payload.checkpoint.set(dir);
            every.into_iter().for_each(|every| payload.checkpoint_every.set(every));
        }
        if !self.data.is_empty() {
            let given = payload.data.clone().read().unwrap_or_default();
            payload.data.set(given.into_iter().chain(self.data.iter().map(|data| data.entry.clone())).collect());
        }
        let sent: Vec<_> = self.ins.iter().map(|local| local.sent.clone()).collect();
        set_files(payload, &sent, &self.outs, is_keyed);
        self.inline.apply(payload, self.has_inline_outputs);
        match &self.stdin {
            Some(StdinSource::Text(text)) => payload.stdin.set(text.clone()),
            Some(StdinSource::Blob(hash)) => payload.stdin_blob.set(hash.clone()),
            Some(StdinSource::Long(..)) => payload.stdin_blob.set(NO_HASH.to_owned()),
            None => {}
        }
        Ok(())
    }
}
