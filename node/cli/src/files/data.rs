//! The words of `--data`: read-only input that stays on the devices.

use super::{LocalInput, NO_HASH};
use crate::error::CliError;
use crate::session::NodePaths;
use crate::stored::{LocalSource, SendOptions};
use rc_node_model::data_entry::DataEntry;
use rc_node_tree::TreeSelection;
use std::ffi::OsStr;

/// A file, a directory or a URL for the command.
pub(crate) struct LocalData {
    /// Until it is uploaded.
    pub(super) local: Option<LocalInput>,
    /// Its hash is a placeholder until the upload.
    pub(crate) entry: DataEntry,
}

impl LocalData {
    /// Opens `FILE`, `DIR` or `URL`, each with an optional `:NAME`; nothing is sent yet.
    pub(crate) fn open(text: &OsStr) -> Result<Self, CliError> {
        if let Some(word) = text.to_str().filter(|word| DataEntry::is_url(word)) {
            let entry = DataEntry::of_url(word);
            if entry.path.is_empty() {
                let what = format!("--data {word}: the URL does not end in a file's name");
                return Err(CliError::usage(what, "give it a name for the command: --data URL:NAME"));
            }
            return Ok(Self { local: None, entry });
        }
        let local = LocalInput::open(text, "--data")?;
        let (path, executable) = (local.sent.name.to_string(), local.sent.executable.then_some(true));
        if path == "." {
            let what = "--data cannot be the command's own directory, which is writable";
            return Err(CliError::usage(what, "give it a name: --data .:NAME; or copy it with --in ."));
        }
        let directory = local.sent.tree_bytes.map(|_| true);
        let entry = DataEntry { blob: Some(NO_HASH.to_owned()), directory, executable, path, ..DataEntry::default() };
        Ok(Self { local: Some(local), entry })
    }

    /// Gives the node what it lacks of a file or a directory.
    pub(crate) async fn upload(&mut self, place: &NodePaths, options: SendOptions) -> Result<(), CliError> {
        if let Some(LocalInput { path, source, .. }) = self.local.take() {
            let source = source.map_or_else(|| LocalSource::open(place, &path, options, TreeSelection::Data), Ok)?;
            let stored = source.store(place, String::new()).await?;
            (self.entry.blob, self.entry.bytes) = (Some(stored.blob), stored.bytes);
        }
        Ok(())
    }
}
