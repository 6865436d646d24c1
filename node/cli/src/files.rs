//! Files and input of a command, and the files it leaves. They travel as blobs; only short text input travels inside
//! the task.

mod arrival;
mod data;
mod fetch;
mod save;
mod sent;
mod writer;

pub(super) use arrival::{FetchedFile, OverwriteBasis};
pub(super) use data::LocalData;
pub(super) use fetch::{ArrivedDirectory, FileDestination, OutputFiles, device_path, not_requested};
pub(super) use save::{FileSaver, backup_notice, why_none};
pub(super) use sent::{COPIERS, NO_HASH, SentFile, list_files, stand_in};
pub(super) use writer::{FileAttributes, TempDownload, WriteMethod, hash_of, is_stream, move_to_backup};

use super::args::CommandFlags;
use super::error::CliError;
use super::key_values::texts;
use super::session::NodePaths;
use super::stored::store;
use super::system;
use crate::client::upload;
use rc_node_base::file_details::out_pattern;
use rc_node_model::command_payload::CommandPayload;
use sent::{named_directories, sent_files, unsent_files};
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{File, Metadata};
use std::io::{self, Cursor, Read};
use std::path::{Component, Path, PathBuf};
use tokio::io::AsyncReadExt;

/// Longest input in bytes that travels as text inside the task.
const TEXT_BYTES_MAX: u64 = 32 * 1024;

/// A file for the command.
struct LocalInput {
    path: PathBuf,
    /// Until it is uploaded.
    file: Option<(File, Metadata)>,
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
}

/// Whether a path stays inside the directory that it is joined to.
pub(super) fn is_below(path: &Path) -> bool {
    !path.as_os_str().is_empty() && path.components().all(|part| matches!(part, Component::Normal(_)))
}

impl LocalInput {
    /// Opens `FILE`, or `FILE:NAME` to give it another name on the device.
    fn open(text: &OsStr) -> Result<Self, CliError> {
        let whole = Path::new(text);
        let (path, name) = match system::split_name(text) {
            Some((path, name)) if !whole.exists() => (Path::new(path), name),
            _ => (whole, whole.file_name().unwrap_or_default()),
        };
        let Some(name) = name.to_str().map(str::to_owned) else {
            return Err(CliError::usage(
                format!("--in {text:?}: the name {name:?} is not UTF-8 text"),
                "give it another name for the command: --in FILE:NAME",
            ));
        };
        if !is_below(Path::new(&name)) {
            return Err(CliError::usage(
                format!("--in {text:?}: {name:?} is not a path inside the command's directory"),
                "write --in FILE or --in FILE:NAME",
            ));
        }
        let file = File::open(path).map_err(|error| CliError::file("read", path.display(), &error))?;
        let meta = file.metadata().map_err(|error| CliError::file("read", path.display(), &error))?;
        if !meta.is_file() {
            return Err(CliError::usage(
                format!("{} is not a regular file", path.display()),
                "to send a directory, pack it first, e.g. with tar",
            ));
        }
        let sent = SentFile::new(name.into_bytes(), path, &meta);
        Ok(Self { path: path.to_owned(), file: Some((file, meta)), sent })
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
            ins: flags.ins.iter().map(|text| LocalInput::open(text)).collect::<Result<_, _>>()?,
            data: flags.data.iter().map(|text| LocalData::open(text)).collect::<Result<_, _>>()?,
            stdin: input.map(StdinSource::open).transpose()?,
            outs: patterns(&flags.outs),
            env: flags.env.iter().map(|text| variable(text)).collect::<Result<_, _>>()?,
        })
    }

    /// Whether the flags ask for no files, input or variables.
    pub(super) fn is_empty(&self) -> bool {
        self.ins.is_empty()
            && self.data.is_empty()
            && self.stdin.is_none()
            && self.outs.is_empty()
            && self.env.is_empty()
    }

    /// The length of the files that are still to be uploaded.
    pub(super) fn bytes(&self) -> u64 {
        let all = self.ins.iter().chain(self.data.iter().filter_map(|data| data.local.as_ref()));
        all.filter_map(|local| local.file.as_ref()).map(|(_, about)| about.len()).sum()
    }

    /// Uploads files and long input as blobs.
    pub(super) async fn upload(&mut self, place: &NodePaths) -> Result<(), CliError> {
        for local in &mut self.ins {
            if let Some((file, about)) = local.file.take() {
                let view = store(place, &file, &about).await;
                let unread = |error: &io::Error| CliError::file("read", local.path.display(), error);
                local.sent.blob = view.map_err(|error| CliError::transfer(error, unread))?.blob;
            }
        }
        for data in &mut self.data {
            data.upload(place).await?;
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
        let data = self.data.iter().filter_map(|LocalData { entry, .. }| {
            Some((format!("the data {}", entry.path), entry.blob.as_deref().or(entry.url.as_deref())?))
        });
        variables.map(|(name, value)| (format!("the value of {name}"), value)).chain(stdin).chain(data)
    }

    /// Adds files, input and variables to the payload; `is_keyed` if its task has an idempotency key. Before
    /// [`Self::upload`], hashes are placeholders, so that the request can be checked.
    pub(super) fn apply(&self, payload: &mut CommandPayload<'_>, is_keyed: bool) -> Result<(), CliError> {
        if !self.env.is_empty() {
            payload.set_env(texts("--env", &self.env)?);
        }
        if !self.data.is_empty() {
            let given = payload.data.clone().read().unwrap_or_default();
            payload.data.set(given.into_iter().chain(self.data.iter().map(|data| data.entry.clone())).collect());
        }
        let sent: Vec<_> = self.ins.iter().map(|local| local.sent.clone()).collect();
        set_files(payload, &sent, &self.outs, is_keyed);
        match &self.stdin {
            Some(StdinSource::Text(text)) => payload.stdin.set(text.clone()),
            Some(StdinSource::Blob(hash)) => payload.stdin_blob.set(hash.clone()),
            Some(StdinSource::Long(..)) => payload.stdin_blob.set(NO_HASH.to_owned()),
            None => {}
        }
        Ok(())
    }
}
