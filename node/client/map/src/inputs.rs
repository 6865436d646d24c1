//! Stores the directories of `--in` and the files and directories of `--data`: once, and not for each command.

use crate::client::ApiClient;
use crate::error::CliError;
use crate::journal::journal_path;
use crate::layout::PlacedInput;
use crate::stored::{LocalSource, NodeBlobs, SendOptions};
use crate::system::{file_name, path_bytes};
use rc_node_base::file_details::{BytePath, FolderHints};
use rc_node_client::LocalNode;
use rc_node_client::prepare::{below_home, folder_links, folder_origin, folder_summary, preferred_platform};
use rc_node_model::command::payload::CommandFile;
use rc_node_model::task_types::folder::FolderOrigin;
use rc_node_tree::{BlobSink, CACHE_MARKS, InputVersion, TreeEntry, TreeSelection, find_entries};
use rc_scheduler::BlobHash;
use serde::{Deserialize, Serialize};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::Metadata;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use tokio::sync::Mutex;

/// Most inputs that are remembered although no command uses them now.
const IDLE_MAX: usize = 64;

/// A file or directory as it was stored.
#[derive(Debug)]
pub(crate) struct StoredInput {
    /// Its local path.
    pub(crate) source: PathBuf,
    selection: TreeSelection,
    /// Its entry for a payload, with an empty path.
    pub(crate) entry: CommandFile,
    /// The content of a directory, by its paths below it.
    pub(crate) listed: BTreeMap<PathBuf, TreeEntry>,
    /// The state that the journal records: the first one, before any command changed the input.
    pub(crate) version: Rc<InputVersion>,
    /// For the folder of `--here`, its field in the payload.
    pub(crate) origin: FolderOrigin,
    pub(crate) hints: FolderHints,
    /// The paths that a directory of `--in` has left out.
    pub(crate) ignored: Vec<PathBuf>,
    /// The value of `InputCache::round` when it was read.
    round: u64,
}

/// A stored input in the file of a job.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SentInput {
    /// For `--in`, the path that its copy stands for.
    place: Option<BytePath>,
    source: BytePath,
    entry: CommandFile,
    /// The paths of `TreeSelection::Sources`, which were left out. `None` for any other selection.
    left_out: Option<Vec<BytePath>>,
    /// The `InputVersion` of a file. A directory has none here, because its version is computed again from its blobs.
    version: Option<serde_json::Value>,
    #[serde(default)]
    is_folder: bool,
}

/// An input that an earlier process has stored.
pub(crate) struct RestoredInput {
    /// For `--in`, the path at which the command finds the input. `None` for `--data`.
    pub(crate) place: Option<PathBuf>,
    pub(crate) stored: Rc<StoredInput>,
}

impl StoredInput {
    fn is_copy_of(&self, input: &PlacedInput) -> bool {
        self.source == input.source && self.selection == input.selection
    }

    pub(crate) fn as_sent(&self, here: &Path, place: Option<&PathBuf>) -> SentInput {
        let left_out = match &self.selection {
            TreeSelection::Sources(paths) => Some(paths.iter().map(|path| BytePath(path_bytes(path))).collect()),
            TreeSelection::Data | TreeSelection::Folder(_) => None,
        };
        SentInput {
            place: place.map(|place| journal_path(here, place)),
            source: journal_path(here, &self.source),
            entry: self.entry.clone(),
            left_out,
            is_folder: self.selection.is_folder(),
            version: self.entry.directory.is_none().then(|| serde_json::json!(&*self.version)),
        }
    }
}

/// The stored inputs of a run.
#[derive(Debug)]
pub struct InputCache {
    options: SendOptions,
    inputs_in_folder: BTreeSet<PathBuf>,
    /// The most recently used input is last. The lock lets one command store an input while the others wait for it.
    known: Mutex<VecDeque<Rc<StoredInput>>>,
    /// Grows with each call of `outdate`. An input of an earlier round is read again.
    round: Cell<u64>,
    /// The inputs of an earlier process, the newest last.
    restored: Mutex<VecDeque<Rc<StoredInput>>>,
}

fn open(input: &PlacedInput, node: &LocalNode, options: SendOptions) -> Result<LocalSource, CliError> {
    Ok(LocalSource::open(node, &input.source, options, input.selection.clone())?)
}

impl InputCache {
    pub(crate) fn new(options: SendOptions, inputs_in_folder: BTreeSet<PathBuf>) -> Self {
        Self { options, inputs_in_folder, known: Mutex::default(), round: Cell::new(0), restored: Mutex::default() }
    }

    /// The state of a directory, by which `--resume` notices a change and runs the commands again. For the folder of
    /// `--here`, the state leaves out caches and the files that commands run for: a change in one of these must not
    /// repeat all commands.
    fn version_of(&self, source: &Path, selection: &TreeSelection, entries: &[TreeEntry]) -> InputVersion {
        let marks = entries.iter().map(path_of).filter(|path| CACHE_MARKS.iter().any(|mark| path.ends_with(mark)));
        // A cache is a directory that contains a mark. The top directory, whose path is empty, does not count.
        let caches: BTreeSet<_> =
            marks.map(|mark| mark.with_file_name("")).filter(|dir| dir.file_name().is_some()).collect();

        let counted = entries.iter().filter(|entry| {
            !selection.is_folder() || !path_of(entry).ancestors().any(|path| self.is_input_or_cache(path, &caches))
        });
        InputVersion::of_directory(source, selection, &Vec::from_iter(counted.cloned()))
    }

    fn is_input_or_cache(&self, path: &Path, caches: &BTreeSet<PathBuf>) -> bool {
        self.inputs_in_folder.contains(path) || caches.contains(path) || path.ends_with("__pycache__")
    }

    /// The length of the inputs that are stored.
    pub async fn bytes(&self) -> u64 {
        self.known.lock().await.iter().filter_map(|stored| stored.entry.bytes).sum()
    }

    /// Reads back an input that an earlier process has stored.
    pub(crate) async fn restore(
        &self,
        node: &LocalNode,
        here: &Path,
        sent: SentInput,
    ) -> Result<RestoredInput, CliError> {
        let full = |path: BytePath| PathBuf::from_iter(here.join(file_name(path.0)).components());
        let place = sent.place.map(full);
        let source = full(sent.source);

        let mut restored = self.restored.lock().await;
        if let Some(known) = restored.iter().find(|known| known.source == source && known.entry.blob == sent.entry.blob)
        {
            return Ok(RestoredInput { place, stored: Rc::clone(known) });
        }

        let selection = match sent.left_out {
            Some(paths) => TreeSelection::Sources(paths.into_iter().map(|path| file_name(path.0).into()).collect()),
            None => TreeSelection::Data,
        };
        let selection = if sent.is_folder { selection.into_folder() } else { selection };
        let (entries, version) = match sent.version.and_then(|version| serde_json::from_value(version).ok()) {
            Some(version) => (Vec::new(), version),
            None => {
                let entries = find_entries(&NodeBlobs(node), hash_of(&sent.entry)?, |_| true).await?;
                let version = self.version_of(&source, &selection, &entries);
                (entries, version)
            }
        };

        let stored = Rc::new(StoredInput {
            source,
            selection,
            entry: sent.entry,
            listed: by_path(entries),
            version: Rc::new(version),
            origin: FolderOrigin::default(),
            hints: FolderHints::default(),
            ignored: Vec::new(),
            round: 0,
        });
        restored.push_back(Rc::clone(&stored));
        if restored.len() > IDLE_MAX {
            restored.pop_front();
        }
        Ok(RestoredInput { place, stored })
    }

    /// Has each input read again before its next use.
    pub fn outdate(&self) {
        self.round.set(self.round.get() + 1);
    }

    /// Stores the inputs of all commands. Opens all of them first, so that any question comes before the first upload.
    pub(crate) async fn prepare(&self, node: &LocalNode, inputs: &[&PlacedInput]) -> Result<(), CliError> {
        let opened = inputs.iter().map(|input| open(input, node, self.options));
        for (input, opened) in inputs.iter().zip(opened.collect::<Result<Vec<_>, _>>()?) {
            if input.selection.is_folder()
                && let LocalSource::Directory(tree) = &opened
            {
                node.user.notice(&folder_summary(&input.source, tree));
            }
            let stored = self.store(node, input, &opened, None).await?;
            self.known.lock().await.push_back(stored);
        }
        Ok(())
    }

    /// Stores an input, unless the node has it already. `is_changing`: commands change it, so it is always read again.
    pub(crate) async fn get(
        &self,
        node: &LocalNode,
        input: &PlacedInput,
        is_changing: bool,
    ) -> Result<Rc<StoredInput>, CliError> {
        let mut known = self.known.lock().await;
        let older = known.iter().find(|known| known.is_copy_of(input)).cloned();
        let stored = match older {
            // The node has to be asked, because it may have evicted the blobs while no open task needed them.
            Some(older) if !is_changing && older.round == self.round.get() && is_stored(node, &older).await? => older,
            older => {
                // The user is not asked again about an input that was sent before.
                let is_confirmed = self.options.is_confirmed || older.is_some();
                let opened = open(input, node, SendOptions { is_confirmed, ..self.options })?;
                self.store(node, input, &opened, older.as_deref()).await?
            }
        };

        known.retain(|known| !known.is_copy_of(input));
        known.push_back(Rc::clone(&stored));
        // An input is idle if only this list refers to it.
        if known.len() > IDLE_MAX
            && let Some(idle) = known.iter().position(|known| Rc::strong_count(known) == 1)
        {
            known.remove(idle);
        }
        Ok(stored)
    }

    async fn store(
        &self,
        node: &LocalNode,
        PlacedInput { source, selection, .. }: &PlacedInput,
        opened: &LocalSource,
        older: Option<&StoredInput>,
    ) -> Result<Rc<StoredInput>, CliError> {
        let round = self.round.get();
        let entry = opened.store(node, String::new()).await?;
        let (entries, metadata): (_, Option<&Metadata>) = match opened {
            LocalSource::File(_, _, metadata) => (Vec::new(), Some(metadata)),
            LocalSource::Directory(_) => (find_entries(&NodeBlobs(node), hash_of(&entry)?, |_| true).await?, None),
        };
        let version = match (older, metadata) {
            // Within a round, an input keeps its first version, even if commands have changed it since.
            (Some(older), _) if older.round == round => Rc::clone(&older.version),
            (_, Some(metadata)) => Rc::new(InputVersion::of_file(source, metadata, &entry.blob)),
            (_, None) => Rc::new(self.version_of(source, selection, &entries)),
        };
        let listed = by_path(entries);

        let mut origin = FolderOrigin::default();
        let mut hints = FolderHints::default();
        let mut ignored = Vec::new();
        match opened {
            LocalSource::Directory(tree) if selection.is_folder() => {
                origin = folder_origin(source, Some(tree));
                hints.links = folder_links(tree);
                hints.below_home = below_home(&origin);
                hints.prefers = preferred_platform(&mut ApiClient::new(&node.socket), source, tree, None).await;
            }
            LocalSource::Directory(tree) => ignored.clone_from(&tree.ignored),
            LocalSource::File(..) => {}
        }

        Ok(Rc::new(StoredInput {
            source: source.clone(),
            selection: selection.clone(),
            entry,
            listed,
            version,
            origin,
            hints,
            ignored,
            round,
        }))
    }
}

fn path_of(entry: &TreeEntry) -> PathBuf {
    file_name(entry.path.clone()).into()
}

fn by_path(entries: Vec<TreeEntry>) -> BTreeMap<PathBuf, TreeEntry> {
    entries.into_iter().map(|entry| (path_of(&entry), entry)).collect()
}

fn hash_of(entry: &CommandFile) -> Result<BlobHash, CliError> {
    entry.blob.parse().map_err(|_| CliError::usage(format!("{:?} is not the hash of a blob", entry.blob), ""))
}

async fn is_stored(node: &LocalNode, input: &StoredInput) -> Result<bool, CliError> {
    Ok(NodeBlobs(node).missing(&[hash_of(&input.entry)?]).await?.is_empty())
}
