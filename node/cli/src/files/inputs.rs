//! The files and directories of many commands, as a batch or a flow names them. Each is read and stored once. Before
//! that their hashes are placeholders, so that a request can be checked without sending anything.

use super::{NO_HASH, SentFile, input_name, is_below};
use crate::client::upload;
use crate::error::CliError;
use crate::session::NodePaths;
use crate::stored::{LocalSource, SendOptions};
use crate::system::path_bytes;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use rc_node_base::file_details::{BytePath, FileDetails};
use rc_node_model::command_payload::{CommandFile, CommandPayload};
use rc_node_model::data_entry::DataEntry;
use rc_node_model::inline_files::{InlineInputs, InlineRoom};
use rc_node_tree::TreeSelection;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// Files that are stored at the same time.
const UPLOADS: usize = 8;
/// Most bytes of the files that travel inside their tasks, which are all in memory.
const ALL_INLINE_BYTES_MAX: u64 = 32 << 20;
/// Stands for the standard input of this program.
pub(crate) const STDIN: &str = "-";

/// A path, and the files below it that go along.
type InputSelection = (PathBuf, TreeSelection);

/// The paths that commands name.
#[derive(Debug, Default)]
pub(crate) struct LocalInputs {
    /// Each with its blob and its length once it is stored.
    stored: BTreeMap<InputSelection, Option<(String, Option<u64>)>>,
    /// The paths that several commands name. A blob serves them all.
    shared: BTreeSet<InputSelection>,
    /// The files that travel inside their tasks, by hash.
    inline: BTreeMap<String, InlineInputs>,
    pub(crate) options: SendOptions,
}

/// The file or directory that `PATH` or `PATH:NAME` means in `base`, and its name for the command: the path if that
/// leads down from there, so that the command can use the same one.
pub(crate) fn path_and_name(base: &Path, text: &str, flag: &str) -> Result<(PathBuf, String), CliError> {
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

/// A stored file or directory as an entry of `data`.
pub(crate) fn as_data(CommandFile { blob, bytes, directory, executable, path }: CommandFile) -> DataEntry {
    DataEntry { blob: Some(blob), bytes, directory, executable: executable.filter(|is_set| *is_set), path, url: None }
}

impl LocalInputs {
    pub(crate) const fn new(options: SendOptions) -> Self {
        Self { stored: BTreeMap::new(), shared: BTreeSet::new(), inline: BTreeMap::new(), options }
    }

    /// A file or directory that goes with a command under this name.
    pub(crate) fn sent(&mut self, path: &Path, name: String, selection: TreeSelection) -> Result<SentFile, CliError> {
        let (key, name) = ((path.to_owned(), selection), name.into_bytes());
        let sent = match fs::metadata(path) {
            _ if path == Path::new(STDIN) => SentFile { tree_bytes: None, ..SentFile::directory(name) },
            Ok(about) if about.is_dir() => SentFile::directory(name),
            Ok(about) if about.is_file() => SentFile::new(name, path, &about),
            Ok(_) => {
                return Err(CliError::usage(
                    format!("{} is neither a regular file nor a directory", path.display()),
                    "",
                ));
            }
            Err(error) => return Err(CliError::file("read", path.display(), &error)),
        };
        if self.stored.get(&key).is_some_and(Option::is_none) {
            self.shared.insert(key.clone());
        }
        let (blob, bytes) = self.stored.entry(key).or_default().clone().unwrap_or((NO_HASH.to_owned(), Some(0)));
        Ok(SentFile { blob, tree_bytes: sent.tree_bytes.and(bytes), ..sent })
    }

    /// The same as an entry of a payload, with the file's mode and date.
    pub(crate) fn entry(
        &mut self,
        path: &Path,
        name: String,
        selection: TreeSelection,
    ) -> Result<(CommandFile, FileDetails), CliError> {
        let SentFile { blob, executable, details, tree_bytes, .. } =
            self.sent(path, name.clone(), selection.clone())?;
        let bytes = self.stored.get(&(path.to_owned(), selection)).and_then(|stored| stored.as_ref()?.1);
        let (directory, executable) = (tree_bytes.map(|_| true), executable.then_some(true));
        Ok((CommandFile { blob, bytes, directory, executable, path: name }, details))
    }

    /// Whether there is none.
    pub(crate) fn is_empty(&self) -> bool {
        self.stored.is_empty()
    }

    /// Reads the small files that only one command copies, so that they need no blobs. Call it before [`Self::upload`].
    /// A command has up to `files` of them, which share its room.
    pub(crate) fn read_small(&mut self, mut room: InlineRoom, files: usize) -> Result<(), CliError> {
        let mut all = 0;
        room.bytes /= files.max(1) as u64;
        for (key, stored) in self.stored.iter_mut().filter(|(key, _)| !self.shared.contains(key)) {
            if room.bytes > 0
                && all < ALL_INLINE_BYTES_MAX
                && let (path, TreeSelection::Sources(_)) = key
                && path != Path::new(STDIN)
                && path.is_file()
                && let LocalSource::File(_, file, about) = LocalSource::open_file(path)?
            {
                let mut inline = InlineInputs::new(room);
                let read = inline.read(&file, &about).map_err(|error| CliError::file("read", path.display(), &error));
                let Some(hash) = read? else { continue };
                all += about.len();
                *stored = Some((hash.clone(), Some(about.len())));
                self.inline.insert(hash, inline);
            }
        }
        Ok(())
    }

    /// Whether some files travel inside their tasks.
    pub(crate) fn has_inline(&self) -> bool {
        !self.inline.is_empty()
    }

    /// Adds those of a command's files to its payload that have no blobs.
    pub(crate) fn add_inline(&self, payload: &mut CommandPayload<'_>, files: &[SentFile]) {
        files.iter().filter_map(|file| self.inline.get(&file.blob)).for_each(|inline| inline.apply(payload, false));
    }

    /// Stores all others. Any question about a directory comes first.
    pub(crate) async fn upload(&mut self, place: &NodePaths) -> Result<(), CliError> {
        // Files are opened one by one, because a process may have only so many open.
        let walk = |(path, selection): &InputSelection| {
            path.is_dir().then(|| LocalSource::open(place, path, self.options, selection.clone())).transpose()
        };
        let walked: Vec<_> = self.stored.keys().map(walk).collect::<Result<_, _>>()?;
        let store = self.stored.iter_mut().zip(walked).filter(|((_, stored), _)| stored.is_none());
        let store = store.map(|(((path, _), stored), walked)| async move {
            *stored = Some(if path == Path::new(STDIN) {
                let view = upload(&place.socket, tokio::io::stdin(), None).await;
                let view =
                    view.map_err(|error| CliError::transfer(error, |error| CliError::file("read", STDIN, error)))?;
                (view.blob, Some(view.bytes))
            } else {
                let source = walked.map_or_else(|| LocalSource::open_file(path), Ok)?;
                source.store(place, String::new()).await.map(|entry| (entry.blob, entry.bytes))?
            });
            Ok::<_, CliError>(())
        });
        stream::iter(store).buffer_unordered(UPLOADS).try_collect().await
    }
}
