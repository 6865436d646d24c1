//! Files, input and variables that go with the commands of a batch. The flags may contain replacement strings, so that
//! each command gets its own.

use crate::args::CommandFlags;
use crate::client::upload;
use crate::error::CliError;
use crate::files::{NO_HASH, SentFile, is_below, patterns, set_files, variable};
use crate::key_values::texts;
use crate::replacement::replaced;
use crate::session::NodePaths;
use crate::stored::store;
use crate::system::{path_bytes, split_name};
use futures_util::stream::{self, StreamExt, TryStreamExt};
use rc_node_base::file_details::{BytePath, FileDetails, glob_escaped};
use rc_node_model::command_payload::CommandPayload;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// Files that are stored at the same time.
const UPLOADS: usize = 8;
/// Stands for the standard input of this program.
pub(super) const STDIN: &str = "-";

/// The files of all commands.
#[derive(Debug, Default)]
pub(crate) struct BatchFiles {
    /// Each with the hash of its blob once it is stored.
    blobs: BTreeMap<PathBuf, Option<String>>,
    /// The batch has an idempotency key.
    is_keyed: bool,
}

/// The file that a flag means, and its name for the command: the path if that leads down from the current directory, so
/// that the command can use the same one.
fn file_and_name(text: &str) -> Result<(PathBuf, String), CliError> {
    let whole = Path::new(text);
    let (path, name) = match split_name(OsStr::new(text)) {
        Some((path, name)) if !whole.exists() => (Path::new(path), PathBuf::from(name)),
        _ if is_below(whole) => (whole, whole.to_owned()),
        _ => (whole, whole.file_name().unwrap_or_default().into()),
    };
    let name = String::from_utf8(path_bytes(&name)).unwrap_or_default();
    if !is_below(Path::new(&name)) {
        let why = format!("--in {text:?}: {name:?} is not a path inside the command's directory");
        return Err(CliError::usage(why, "write --in '{}' or --in '{}:NAME'"));
    }
    Ok((path.to_owned(), name))
}

impl BatchFiles {
    pub(crate) const fn new(is_keyed: bool) -> Self {
        Self { blobs: BTreeMap::new(), is_keyed }
    }

    /// Adds what the flags mean for one value to the payload of its command.
    pub(super) fn apply(
        &mut self,
        flags: &CommandFlags,
        value: &str,
        number: u64,
        payload: &mut CommandPayload<'_>,
    ) -> Result<(), CliError> {
        let text = |flag: &OsStr| replaced(&flag.to_string_lossy(), value, number);
        if let Some(flag) = &flags.stdin {
            payload.stdin_blob.set(self.sent(Path::new(&text(flag)), String::new())?.blob);
        }
        if !flags.env.is_empty() {
            let env: Vec<_> = flags.env.iter().map(|text| variable(text)).collect::<Result<_, _>>()?;
            let env: Vec<_> = env.iter().map(|text| replaced(text, value, number)).collect();
            payload.set_env(texts("--env", &env)?);
        }
        let mut ins = Vec::new();
        for flag in &flags.ins {
            let (path, name) = file_and_name(&text(flag))?;
            ins.push(self.sent(&path, name)?);
        }
        // No part of a name is a pattern.
        let escaped = String::from_utf8_lossy(&glob_escaped(value.as_bytes())).into_owned();
        let outs: Vec<_> = flags.outs.iter().map(|out| replaced(out, &escaped, number)).collect();
        set_files(payload, &ins, &patterns(&outs), self.is_keyed);
        Ok(())
    }

    /// The hash of a file's blob, or a placeholder before it is stored.
    fn blob(&mut self, path: &Path) -> String {
        self.blobs.entry(path.to_owned()).or_default().clone().unwrap_or_else(|| NO_HASH.to_owned())
    }

    /// A file that goes with a command under this name.
    fn sent(&mut self, path: &Path, name: String) -> Result<SentFile, CliError> {
        if path == Path::new(STDIN) {
            let (name, details) = (BytePath(name.into_bytes()), FileDetails::default());
            return Ok(SentFile { name, blob: self.blob(path), executable: false, details, tree_bytes: None });
        }
        let unread = |error: &io::Error| CliError::file("read", path.display(), error);
        let about = fs::metadata(path).map_err(|error| unread(&error))?;
        if !about.is_file() {
            let what = format!("{} is not a regular file", path.display());
            return Err(CliError::usage(what, "to send a directory, pack it first, e.g. with tar"));
        }
        Ok(SentFile { blob: self.blob(path), ..SentFile::new(name.into_bytes(), path, &about) })
    }

    /// Whether there is none.
    pub(crate) fn is_empty(&self) -> bool {
        self.blobs.is_empty()
    }

    /// Stores all files, each once.
    pub(crate) async fn upload(&mut self, place: &NodePaths) -> Result<(), CliError> {
        let store = self.blobs.iter_mut().map(|(path, blob)| async move {
            let unread = |error: &io::Error| CliError::file("read", path.display(), error);
            let view = if path == Path::new(STDIN) {
                upload(&place.socket, tokio::io::stdin(), None).await
            } else {
                let opened = File::open(path).and_then(|file| Ok((file.metadata()?, file)));
                let (about, file) = opened.map_err(|error| unread(&error))?;
                store(place, path, &file, &about).await
            };
            *blob = Some(view.map_err(|error| CliError::transfer(error, unread))?.blob);
            Ok::<_, CliError>(())
        });
        stream::iter(store).buffer_unordered(UPLOADS).try_collect().await
    }
}
