//! Notices that the user has edited the folder of `--here` since its job has read it.

use crate::trees::JobInputs;
use crate::work::MapContext;
use rc_node_client::ShortHash;
use rc_node_client::deliver::InputState;
use rc_node_tree::EntryKind;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

/// After a search, the next one waits this many times as long as it took, so that a large folder does not slow its job.
const PAUSE_FACTOR: u32 = 50;

/// The outcome of the latest search of the folder.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EditSearch {
    found: InputState,
    valid_until: Instant,
}

impl MapContext {
    /// Whether the user has edited the folder since the job read it. The folder is the first directory of `inputs`.
    pub(crate) fn input_state(&self, inputs: &JobInputs) -> InputState {
        // `watch` has no job, and its folder changes all the time.
        let Some((job, tree)) = self.command.job.zip(inputs.trees.first()) else { return InputState::AsSent };
        // The time of that reading is taken from the job's id. If an agent runs the job, the id may not contain a time.
        if self.command.grant.is_some() {
            return InputState::AsSent;
        }

        let began = Instant::now();
        // An edit that was found counts for the rest of the job. A search that found none is repeated after a pause.
        if let Some(last) = self.edit_search.get()
            && (last.found != InputState::AsSent || began < last.valid_until)
        {
            return last.found;
        }

        let folder = &tree.stored;
        // A job's id begins with its creation time: 48 bits of milliseconds since 1970.
        let read_at = SystemTime::UNIX_EPOCH + Duration::from_millis((u128::from_be_bytes(job.0) >> 80) as u64);
        // A file that was empty is more likely the log of this job than a source.
        let files = folder
            .listed
            .iter()
            .filter(|(_, entry)| matches!(&entry.kind, EntryKind::File(file) if file.blob.bytes > 0));
        let dates = files.filter_map(|(path, _)| self.edited_at(&folder.source.join(path), read_at));

        let found = InputState::of_dates(read_at, dates);
        self.edit_search.set(Some(EditSearch { found, valid_until: began + began.elapsed() * PAUSE_FACTOR }));
        found
    }

    /// The modification time of a file that has changed since this time, unless the change is a result of this job.
    fn edited_at(&self, path: &Path, since: SystemTime) -> Option<SystemTime> {
        let date = path.metadata().and_then(|metadata| metadata.modified()).ok().filter(|date| *date >= since)?;
        let result = self.journal.borrow().owner(ShortHash::of_path(path));
        let is_own_result = result.map(|owner| owner.stamp) == ShortHash::stamp_at(path);
        (!is_own_result).then_some(date)
    }
}
