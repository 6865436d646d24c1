//! Stores the directories of `--in` and the files and directories of `--data`: once, and not for each command.

use super::layout::PlacedInput;
use crate::error::CliError;
use crate::session::NodePaths;
use crate::stored::{LocalSource, NodeBlobs, SendOptions};
use crate::system::file_name;
use rc_node_model::command_payload::CommandFile;
use rc_node_tree::{BlobSink, InputVersion, TreeEntry, TreeSelection, find_entries};
use rc_scheduler::BlobHash;
use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::fs::Metadata;
use std::path::PathBuf;
use std::rc::Rc;
use tokio::sync::Mutex;

/// Most inputs that are remembered although no command uses them now.
const IDLE_MAX: usize = 64;

/// A file or directory as it was stored.
#[derive(Debug)]
pub(super) struct StoredInput {
    /// Its path here.
    pub(super) source: PathBuf,
    selection: TreeSelection,
    /// Without a name.
    pub(super) entry: CommandFile,
    /// The content of a directory, by its paths below it.
    pub(super) listed: BTreeMap<PathBuf, TreeEntry>,
    /// For the journal: as it was at first, before any command changed it.
    pub(super) version: Rc<InputVersion>,
    /// The round in which it was read.
    round: u64,
}

/// The stored inputs of a run.
#[derive(Debug)]
pub(super) struct InputCache {
    options: SendOptions,
    /// The most recently used one is last. The lock lets one command store what all of them need.
    known: Mutex<VecDeque<Rc<StoredInput>>>,
    round: Cell<u64>,
}

fn open(input: &PlacedInput, place: &NodePaths, options: SendOptions) -> Result<LocalSource, CliError> {
    Ok(LocalSource::open(place, &input.source, options, input.selection.clone())?)
}

impl InputCache {
    pub(super) fn new(options: SendOptions) -> Self {
        Self { options, known: Mutex::default(), round: Cell::new(0) }
    }

    /// Has each input read again before its next use.
    pub(super) fn outdate(&self) {
        self.round.set(self.round.get() + 1);
    }

    /// Stores the inputs of all commands. Any question about a directory comes first.
    pub(super) async fn prepare(&self, place: &NodePaths, inputs: &[&PlacedInput]) -> Result<(), CliError> {
        let opened = inputs.iter().map(|input| open(input, place, self.options));
        for (input, opened) in inputs.iter().zip(opened.collect::<Result<Vec<_>, _>>()?) {
            let stored = self.store(place, input, &opened, None).await?;
            self.known.lock().await.push_back(stored);
        }
        Ok(())
    }

    /// An input that the node has. `is_changing`: commands change it, so each needs it as it is now.
    pub(super) async fn get(
        &self,
        place: &NodePaths,
        input: &PlacedInput,
        is_changing: bool,
    ) -> Result<Rc<StoredInput>, CliError> {
        let mut known = self.known.lock().await;
        let is_it = |known: &Rc<StoredInput>| known.source == input.source && known.selection == input.selection;
        let older = known.iter().find(|known| is_it(known)).cloned();
        let stored = match older {
            // The node drops what no open task needs, if it lacks room.
            Some(older) if !is_changing && older.round == self.round.get() && is_stored(place, &older).await? => older,
            older => {
                let is_confirmed = self.options.is_confirmed || older.is_some();
                let opened = open(input, place, SendOptions { is_confirmed, ..self.options })?;
                self.store(place, input, &opened, older.as_deref()).await?
            }
        };
        known.retain(|known| !is_it(known));
        known.push_back(Rc::clone(&stored));
        if known.len() > IDLE_MAX
            && let Some(idle) = known.iter().position(|known| Rc::strong_count(known) == 1)
        {
            known.remove(idle);
        }
        Ok(stored)
    }

    async fn store(
        &self,
        place: &NodePaths,
        PlacedInput { source, selection, .. }: &PlacedInput,
        opened: &LocalSource,
        older: Option<&StoredInput>,
    ) -> Result<Rc<StoredInput>, CliError> {
        let round = self.round.get();
        let entry = opened.store(place, String::new()).await?;
        let (entries, about): (_, Option<&Metadata>) = match opened {
            LocalSource::File(_, _, about) => (Vec::new(), Some(about)),
            LocalSource::Directory(_) => (find_entries(&NodeBlobs(place), hash_of(&entry)?, |_| true).await?, None),
        };
        let first = || match about {
            Some(about) => InputVersion::of_file(source, about, &entry.blob),
            None => InputVersion::of_directory(source, selection, &entries),
        };
        let version = older
            .filter(|older| older.round == round)
            .map_or_else(|| Rc::new(first()), |older| Rc::clone(&older.version));
        let listed = entries.into_iter().map(|entry| (file_name(entry.path.clone()).into(), entry)).collect();
        Ok(Rc::new(StoredInput { source: source.clone(), selection: selection.clone(), entry, listed, version, round }))
    }
}

fn hash_of(entry: &CommandFile) -> Result<BlobHash, CliError> {
    entry.blob.parse().map_err(|_| CliError::usage(format!("{:?} is not the hash of a blob", entry.blob), ""))
}

async fn is_stored(place: &NodePaths, input: &StoredInput) -> Result<bool, CliError> {
    Ok(NodeBlobs(place).missing(&[hash_of(&input.entry)?]).await?.is_empty())
}
