//! The files of views in the origin's data directory:
//!
//! | file | content |
//! |---|---|
//! | `ID.offer` | the client's offer, as JSON; its date is that of the view's last use |
//! | `ID.record` | each [`RecordItem`], so that a job sees the same system after a restart of the node |
//! | `PROGRAM.profile` | the facts that the last job with a program has used |
//!
//! None of them is synced, but the offer. A record that has lost its end still refuses each file that has changed since it was read.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rc_node_base::text::strip_os_error_code;
use rc_node_model::command::local_view::{VIEWS_DIR, ViewId, ViewOffer};
use serde::{Deserialize, Serialize};

use crate::facts::{ViewFact, path_bytes};
use crate::wire::{ViewFailure, decode, encode};

/// An offer is removed when no command has used it for this time, which is that for which the cluster keeps a task.
const OFFER_TIME: Duration = Duration::from_secs(7 * 24 * 3600);
/// The records of the latest jobs stay, and so many profiles.
const FILES_MAX: usize = 256;
/// The files are looked through for one view in so many.
const SWEEP_PERIOD: u8 = 16;

/// An addition to the record of a view.
#[derive(Serialize, Deserialize)]
pub(super) enum RecordItem {
    Fact(ViewFact),
    /// The user has agreed to this path.
    Grant(#[serde(with = "path_bytes")] PathBuf),
}

pub(super) fn disk_failure(action: &str, error: &io::Error) -> ViewFailure {
    ViewFailure::OriginDisk { action: action.to_owned(), why: strip_os_error_code(error) }
}

/// The files of one view. All methods block.
pub(super) struct ViewFiles {
    data_dir: PathBuf,
    id: ViewId,
}

impl ViewFiles {
    pub(super) const fn new(data_dir: PathBuf, id: ViewId) -> Self {
        Self { data_dir, id }
    }

    pub(super) fn dir(&self) -> PathBuf {
        self.data_dir.join(VIEWS_DIR)
    }

    fn record_file(&self) -> PathBuf {
        self.dir().join(format!("{}.record", self.id))
    }

    fn profile_file(&self, program: u64) -> PathBuf {
        self.dir().join(format!("{program:016x}.profile"))
    }

    pub(super) fn offer(&self) -> Result<ViewOffer, ViewFailure> {
        let read = || {
            let mut file = File::open(self.id.offer_file(&self.data_dir))?;
            let mut json = Vec::new();
            file.read_to_end(&mut json)?;
            // The date only delays the removal.
            drop(file.set_modified(SystemTime::now()));
            io::Result::Ok(serde_json::from_slice(&json)?)
        };
        let offer = read().map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => ViewFailure::Expired,
            _ => disk_failure("read its offer", &error),
        })?;

        if self.id.0[0].is_multiple_of(SWEEP_PERIOD) {
            sweep(&self.dir());
        }
        Ok(offer)
    }

    /// Reads the record up to its first damaged item, and cuts the rest off.
    pub(super) fn record(&self) -> Vec<RecordItem> {
        let bytes = fs::read(self.record_file()).unwrap_or_default();
        let mut rest = &bytes[..];
        let mut whole_bytes = 0;
        let mut items = Vec::new();
        while let Ok(item) = ciborium::from_reader(&mut rest) {
            items.push(item);
            whole_bytes = bytes.len() - rest.len();
        }

        if whole_bytes < bytes.len() {
            drop(
                File::options().write(true).open(self.record_file()).and_then(|file| file.set_len(whole_bytes as u64)),
            );
        }
        items
    }

    pub(super) fn append(&self, items: &[RecordItem]) -> Result<(), ViewFailure> {
        if items.is_empty() {
            return Ok(());
        }
        let append = || {
            let mut file = File::options().create(true).append(true).mode(0o600).open(self.record_file())?;
            let whole_bytes = file.metadata()?.len();
            let bytes = Vec::from_iter(items.iter().flat_map(encode));
            // A full disk must not leave half an item before later ones.
            file.write_all(&bytes).inspect_err(|_| drop(file.set_len(whole_bytes)))
        };
        append().map_err(|error| disk_failure("write the job's record", &error))
    }

    pub(super) fn profile(&self, program: u64) -> Vec<ViewFact> {
        fs::read(self.profile_file(program)).and_then(|bytes| decode(&bytes)).unwrap_or_default()
    }

    /// A profile only saves time, so errors are ignored.
    pub(super) fn save_profile(&self, program: u64, facts: &[ViewFact]) {
        let path = self.profile_file(program);
        let bytes = encode(&facts);
        if fs::read(&path).is_ok_and(|saved| saved == bytes) {
            return;
        }
        if let Ok(mut draft) = tempfile::NamedTempFile::new_in(self.dir())
            && draft.write_all(&bytes).is_ok()
        {
            drop(draft.persist(path));
        }
    }
}

/// Removes the old files.
fn sweep(dir: &Path) {
    let mut records = Vec::new();
    let mut profiles = Vec::new();
    for file in fs::read_dir(dir).into_iter().flatten().flatten() {
        let Some(date) = file.metadata().ok().filter(|about| !about.is_dir()).and_then(|about| about.modified().ok())
        else {
            continue;
        };

        let path = file.path();
        match path.extension().and_then(|extension| extension.to_str()) {
            Some("record") => records.push((date, path)),
            Some("profile") => profiles.push((date, path)),
            _ if date.elapsed().is_ok_and(|age| age > OFFER_TIME) => drop(fs::remove_file(path)),
            _ => {}
        }
    }

    for mut files in [records, profiles] {
        files.sort_unstable();
        for (_, path) in files.iter().rev().skip(FILES_MAX) {
            drop(fs::remove_file(path));
        }
    }
}
