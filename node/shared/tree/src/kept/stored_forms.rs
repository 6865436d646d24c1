//! Reads the folders that 0.4.0 and 0.5.0 have kept. Any snapshot can be restored at any time, so a folder is converted when
//! it is opened, and not when the node starts. All functions block.
//!
//! | in 0.4.0 | today |
//! |---|---|
//! | A command that does not keep the folder finds it as [`FILES_DIR`], and writes beside it. | It finds the folder's files at the top. |
//! | The folder's program gets a fresh home each time. | Its home is kept. |

use super::disk::{self, unwritten};
use super::view::{exists, has_home, strays};
use super::{FILES_DIR, FolderRecord, RECORD_FILE};
use crate::error::TreeError;
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::Path;

/// The fields of a folder's record that tell which releases have worked on the folder.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct FolderForm {
    /// A release after 0.4.0 has made the folder.
    hides_old_path: bool,
    /// A release after 0.5.0 has taken in changes of the user.
    keeps_home: bool,
    /// The files that commands of 0.4.0 have put beside the folder are in it now.
    is_gathered: bool,
}

impl FolderForm {
    /// Notes that this release makes the folder.
    pub(super) const fn note_creation(&mut self) {
        self.hides_old_path = true;
    }

    /// Notes that this release takes in changes of the user.
    pub(super) const fn note_update(&mut self) {
        self.keeps_home = true;
    }

    /// Whether stored commands may look for the folder at [`FILES_DIR`] without naming that path.
    pub(super) const fn is_known_by_inner_path(&self) -> bool {
        !self.hides_old_path
    }
}

/// Opens the record of a folder, and moves the files beside the folder into it.
pub(super) fn open_gathered(volume: &Path, owner: Option<(u32, u32)>) -> Result<FolderRecord, TreeError> {
    let mut record = FolderRecord::open(volume, owner)?;
    if record.form.is_gathered {
        return Ok(record);
    }

    for name in strays(volume).map_err(TreeError::read(volume))? {
        let place = volume.join(FILES_DIR).join(&name);
        let place = if exists(&place) { place.with_added_extension("rc-node-beside") } else { place };
        fs::rename(volume.join(name), &place).map_err(unwritten(&place))?;
    }

    record.form.is_gathered = true;
    record.save(volume, owner)?;
    Ok(record)
}

/// Whether a folder's program keeps its home. A program of 0.4.0 may rely on a fresh one. It gets that until the user sends
/// another version of the folder, unless a later release has left files in the home.
///
/// # Errors
/// The disk fails.
pub fn keeps_home(volume: &Path) -> Result<bool, TreeError> {
    let FolderRecord { form, .. } = disk::read_json(&volume.join(RECORD_FILE))?.unwrap_or_default();
    Ok(form.keeps_home || form.hides_old_path || has_home(volume))
}
