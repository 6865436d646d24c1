//! Opens the inputs of one or many commands, lists the directories, and puts each input into its task or uploads it. An
//! input is stored once, however many commands name it.

use crate::client::{ApiClient, upload};
use crate::describe::input::InputSource;
use crate::describe::{CommandSpec, StdinSpec};
use crate::describe::{NO_HASH, SentFile};
use crate::error::FilesError;
use crate::stored::{LocalSource, SendOptions};
use crate::{LocalNode, system};
use futures_util::{StreamExt, TryStreamExt, stream};
use rc_node_base::file_details::{BytePath, FileDetails, FolderHints};
use rc_node_model::command::inline_files::{InlineInputs, InlineRoom};
use rc_node_model::command::payload::CommandFile;
use rc_node_model::task_types::folder::FolderOrigin;
use rc_node_tree::TreeSelection;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io::{self, Cursor, Read};
use std::path::Path;
use std::sync::Arc;

/// Stands for the standard input of this program.
pub const STDIN: &str = "-";
/// Limit on the files that are stored at the same time.
const UPLOADS: usize = 8;
/// Limit on inlined bytes per job, because they are all held in memory.
const ALL_INLINE_BYTES_MAX: u64 = 32 << 20;
/// Longest standard input in bytes that travels as text inside the task.
const TEXT_BYTES_MAX: u64 = 32 * 1024;

/// The way in which inputs share the room for files inside a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InlineShare {
    /// All inputs belong to one command.
    OneCommand,
    /// Each command has up to so many files of its own. A file that several commands name is stored as a blob.
    OwnFiles(usize),
}

/// Identifies an input. A directory with two selections counts as two inputs.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct InputKey {
    pub(crate) source: InputSource,
    /// The files below a directory that are sent.
    pub(crate) selection: TreeSelection,
}

/// A standard input that is too long to travel inside the task.
#[derive(Debug)]
struct LongStdin {
    /// The part that was read already.
    head: Vec<u8>,
    rest: File,
}

/// An input on its way to the node.
#[derive(Debug)]
pub(crate) struct StagedInput {
    /// The name in it is empty, because each command may give the input another name. Its hash is [`NO_HASH`] until the
    /// input is inlined or uploaded.
    file: SentFile,
    pub(crate) bytes: u64,
    /// The listing of a directory, once it is listed.
    pub(crate) listed: Option<Box<LocalSource>>,
    /// Holds the content if it travels inside the task.
    pub(crate) inline: InlineInputs,
    /// The input is named more than once.
    is_shared: bool,
    /// Set only for the folder of `--here`, once it is listed.
    pub(crate) origin: FolderOrigin,
    /// Like `origin`, only for the folder of `--here`.
    pub(crate) hints: FolderHints,
}

/// The inputs that commands name.
#[derive(Debug, Default)]
pub struct InputStager {
    pub(crate) inputs: BTreeMap<InputKey, StagedInput>,

    /// The content of [`InputSource::Stream`], if [`Self::read_stdin`] has begun to read it.
    stream: Option<LongStdin>,
    inline_bytes: u64,
    /// The settings for directories.
    pub options: SendOptions,
}

fn unread_input(error: &io::Error) -> FilesError {
    FilesError::file("read", "the command's input", error)
}

impl StagedInput {
    fn new(source: &InputSource) -> Result<Self, FilesError> {
        // The input starts as a directory, and is changed below if it is none.
        let file = SentFile::directory(Vec::new());
        let mut staged = Self {
            file,
            bytes: 0,
            listed: None,
            inline: InlineInputs::default(),
            is_shared: false,
            origin: FolderOrigin::default(),
            hints: FolderHints::default(),
        };

        match source.path() {
            Some(path) if path.is_dir() => {}
            // `open` checks the file and notes its details. The file is closed again, because a process may have only
            // so many open files.
            Some(path) => drop(staged.open(path)?),
            None => staged.file.tree_bytes = None,
        }
        Ok(staged)
    }

    /// Opens the file, and notes its details as they are now.
    fn open(&mut self, path: &Path) -> Result<LocalSource, FilesError> {
        let opened = LocalSource::open_file(path)?;
        if let LocalSource::File(_, _, metadata) = &opened {
            self.file = SentFile::new(Vec::new(), path, metadata);
            self.bytes = metadata.len();
        }
        Ok(opened)
    }

    pub(crate) fn named(&self, name: &str) -> SentFile {
        SentFile { name: BytePath(name.into()), ..self.file.clone() }
    }

    /// The input as an entry of a payload, with this path on the device.
    pub(crate) fn entry(&self, path: String) -> CommandFile {
        let SentFile { blob, executable, tree_bytes, .. } = self.file.clone();
        let bytes = (blob != NO_HASH).then_some(self.bytes);
        CommandFile { blob, bytes, directory: tree_bytes.map(|_| true), executable: executable.then_some(true), path }
    }

    /// Reads the content if it fits into the room, and returns its hash.
    fn read_inline(&mut self, key: &InputKey, room: InlineRoom) -> Result<Option<String>, FilesError> {
        self.inline = InlineInputs::new(room);
        match (&key.source, &key.selection) {
            (InputSource::Bytes(content), _) => {
                self.bytes = content.len() as u64;
                Ok(self.inline.add(content))
            }
            // A single file of `--in`. Directories, and files with the selection `Data`, are never inlined.
            (InputSource::Path(path), TreeSelection::Sources(_)) if self.file.tree_bytes.is_none() => {
                let LocalSource::File(_, file, metadata) = self.open(path)? else { return Ok(None) };
                super::read_inline(&mut self.inline, &file, &metadata)
                    .map_err(|error| FilesError::file("read", path.display(), &error))
            }
            _ => Ok(None),
        }
    }

    async fn store(
        &mut self,
        node: &LocalNode,
        source: &InputSource,
        stream: Option<LongStdin>,
    ) -> Result<(), FilesError> {
        let uploaded = match (source, stream) {
            (InputSource::Path(path), _) => return self.store_path(node, path).await,
            (InputSource::Bytes(content), _) => {
                upload(&node.socket, Cursor::new(Arc::clone(content)), Some(content.len() as u64)).await
            }
            (InputSource::Stream, None) => upload(&node.socket, tokio::io::stdin(), None).await,
            (InputSource::Stream, Some(LongStdin { head, rest })) => {
                let whole = tokio::io::AsyncReadExt::chain(Cursor::new(head), tokio::fs::File::from_std(rest));
                upload(&node.socket, whole, None).await
            }
        };
        self.file.blob = uploaded.map_err(|error| FilesError::transfer(error, unread_input))?.blob;
        Ok(())
    }

    async fn store_path(&mut self, node: &LocalNode, path: &Path) -> Result<(), FilesError> {
        let entry = match &self.listed {
            Some(directory) => directory.store(node, String::new()).await?,
            None => self.open(path)?.store(node, String::new()).await?,
        };
        self.bytes = entry.bytes.unwrap_or(0);
        // A directory gets its real length. For a file, the field stays `None`.
        self.file.tree_bytes = self.file.tree_bytes.and(entry.bytes);
        self.file.blob = entry.blob;
        Ok(())
    }
}

impl InputStager {
    /// A stager without inputs.
    pub fn new(options: SendOptions) -> Self {
        Self { options, ..Self::default() }
    }

    /// Reads the beginning of a file, a pipe or [`STDIN`] as the input of one command.
    pub fn read_stdin(&mut self, path: &Path) -> Result<StdinSpec, FilesError> {
        let unread = |error| FilesError::file("read", path.display(), &error);
        let mut file = if path == Path::new(STDIN) { system::stdin() } else { File::open(path) }.map_err(unread)?;
        let mut head = Vec::new();
        (&mut file).take(TEXT_BYTES_MAX + 1).read_to_end(&mut head).map_err(unread)?;

        if head.len() as u64 > TEXT_BYTES_MAX {
            self.stream = Some(LongStdin { head, rest: file });
            return Ok(StdinSpec::File(InputSource::Stream));
        }
        Ok(match String::from_utf8(head) {
            Ok(text) => StdinSpec::Text(text),
            Err(error) => StdinSpec::File(InputSource::Bytes(error.into_bytes().into())),
        })
    }

    /// Checks and notes the inputs of a command; nothing is read or sent yet.
    pub fn add(&mut self, spec: &CommandSpec) -> Result<(), FilesError> {
        spec.keys().try_for_each(|key| self.add_key(key).map(drop))
    }

    /// Forgets the inputs that this command does not name.
    pub fn retain(&mut self, spec: &CommandSpec) {
        self.inputs.retain(|key, _| spec.keys().any(|named| named == *key));
    }

    fn add_key(&mut self, key: InputKey) -> Result<&mut StagedInput, FilesError> {
        Ok(match self.inputs.entry(key).and_modify(|staged| staged.is_shared = true) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                let staged = StagedInput::new(&new.key().source)?;
                new.insert(staged)
            }
        })
    }

    /// Notes an input of a flow, whose payloads the node writes. Returns its entry, with its mode and date.
    pub fn entry(
        &mut self,
        path: &Path,
        name: String,
        selection: TreeSelection,
    ) -> Result<(CommandFile, FileDetails), FilesError> {
        let staged = self.add_key(InputKey { source: InputSource::Path(path.to_owned()), selection })?;
        Ok((staged.entry(name), staged.file.details.clone()))
    }

    /// The input with this key. Panics unless its spec was [added](Self::add).
    pub(crate) fn staged(&self, key: &InputKey) -> &StagedInput {
        &self.inputs[key]
    }

    /// The input for `--data` or for standard input. Such an input is sent whole, whatever `.gitignore` says.
    pub(crate) fn whole(&self, source: &InputSource) -> &StagedInput {
        self.staged(&InputKey { source: source.clone(), selection: TreeSelection::Data })
    }

    /// The hash of a command's standard input.
    pub fn blob_of(&self, stdin: &InputSource) -> &str {
        &self.whole(stdin).file.blob
    }

    /// The field `here` of a payload, once the folder is [listed](Self::list).
    pub fn folder_origin(&self) -> FolderOrigin {
        let folder = self.inputs.iter().find(|(key, _)| key.selection.is_folder());
        folder.map(|(_, staged)| staged.origin.clone()).unwrap_or_default()
    }

    /// Adds the hints that make the [listed](Self::list) folder prefer the device that has had it last, and reuse its
    /// caches there.
    pub(super) async fn return_folder(&mut self, node: &LocalNode, client: &mut ApiClient) {
        let folder = self.inputs.iter_mut().find(|(key, _)| key.selection.is_folder());
        if let Some((_, StagedInput { listed: Some(listed), origin, hints, .. })) = folder
            && let LocalSource::Directory(tree) = &**listed
        {
            super::add_folder_hints(hints, node, client, &origin.path, tree).await;
        }
    }

    /// Whether there is no input.
    pub fn is_empty(&self) -> bool {
        self.inputs.is_empty()
    }

    /// Whether some files travel inside their tasks.
    pub const fn has_inline(&self) -> bool {
        self.inline_bytes > 0
    }

    /// The length of the files that are still to be uploaded, including the files of [listed](Self::list) directories.
    pub fn bytes(&self) -> u64 {
        self.inputs.values().filter(|staged| staged.file.blob == NO_HASH).map(|staged| staged.bytes).sum()
    }

    /// Lists the directories. It may ask the user to confirm a directory.
    pub fn list(&mut self, node: &LocalNode) -> Result<(), FilesError> {
        for (InputKey { source, selection }, staged) in &mut self.inputs {
            let Some(path) = source.path() else { continue };
            let is_directory = staged.file.tree_bytes.is_some();
            if !is_directory || staged.listed.is_some() {
                continue;
            }

            let listed = LocalSource::open(node, path, self.options, selection.clone())?;
            if selection.is_folder()
                && let LocalSource::Directory(tree) = &listed
            {
                node.user.notice(&super::folder_summary(path, tree));
                staged.origin = super::folder_origin(path, Some(tree));
                staged.hints.below_home = super::below_home(&staged.origin);
                staged.hints.links = super::folder_links(tree);
            }
            staged.bytes = listed.bytes();
            staged.listed = Some(Box::new(listed));
        }
        Ok(())
    }

    /// Reads the small files, so that they need no blobs. Call it before [`Self::upload`].
    pub(super) fn read_small(&mut self, mut room: InlineRoom, share: InlineShare) -> Result<(), FilesError> {
        if let InlineShare::OwnFiles(count) = share {
            room.bytes /= count.max(1) as u64;
        }

        for (key, staged) in &mut self.inputs {
            let is_own = share == InlineShare::OneCommand || !staged.is_shared;
            if is_own
                && self.inline_bytes < ALL_INLINE_BYTES_MAX
                && let Some(hash) = staged.read_inline(key, room)?
            {
                staged.file.blob = hash;
                self.inline_bytes += staged.bytes;
                if share == InlineShare::OneCommand {
                    room.bytes -= staged.bytes;
                }
            }
        }
        Ok(())
    }

    /// Stores the inputs that are not inlined. The directories must be [listed](Self::list) first.
    pub(super) async fn upload(&mut self, node: &LocalNode) -> Result<(), FilesError> {
        let mut uploads = stream::FuturesUnordered::new();
        for (InputKey { source, selection }, staged) in &mut self.inputs {
            // Unless `return_folder` has set a preference, the folder prefers the platform of its machine code.
            if let Some(LocalSource::Directory(tree)) = staged.listed.as_deref()
                && selection.is_folder()
                && staged.hints.returns_as.is_none()
                && !self.options.is_keyed
            {
                let client = &mut ApiClient::new(&node.socket);
                staged.hints.prefers = super::preferred_platform(client, &staged.origin.path, tree, None).await;
            }

            // Wait for one upload to end before another one starts.
            if uploads.len() == UPLOADS {
                uploads.next().await.transpose()?;
            }

            if staged.file.blob == NO_HASH {
                let stream = if *source == InputSource::Stream { self.stream.take() } else { None };
                uploads.push(staged.store(node, source, stream));
            }
        }

        uploads.try_collect().await
    }
}
