//! A persistent counter that can be raised even on a full disk: a file of fixed size with two slots that are
//! overwritten in turn.
//!
//! Knows neither the log beside it nor what is counted. Little-endian:
//!
//! ```text
//! file = slot slot                      each in its own block of 512 bytes, so that a torn write damages only one
//! slot = magic[8] version:u16 0:u16 value:u32 0[12] crc:u32                                      32 bytes, then zeros
//! ```

use std::{
    fs::{File, OpenOptions},
    path::{Path, PathBuf},
};

use rc_node_base::durable::{self, Survives};

use super::{
    error::{CommitError, StorageOpenError, is_full},
    segment::{read_at, write_at},
};

/// The format version this code writes. Later versions keep the first 32 bytes of a slot, so that this code can name
/// the version and refuse the file.
pub(super) const VERSION: u16 = 1;
const MAGIC: &[u8; 8] = b"RCCOUNT\n";
const SLOT_LEN: usize = 32;
const BLOCK_LEN: usize = 512;

/// An open counter file.
#[derive(Debug)]
pub struct DurableCounter {
    path: PathBuf,
    file: File,
    slots: [Option<u32>; 2],
}

fn encode(value: u32) -> [u8; SLOT_LEN] {
    let mut slot = [0; SLOT_LEN];
    slot[..8].copy_from_slice(MAGIC);
    slot[8..10].copy_from_slice(&VERSION.to_le_bytes());
    slot[12..16].copy_from_slice(&value.to_le_bytes());
    let sum = crc32fast::hash(&slot[..28]);
    slot[28..].copy_from_slice(&sum.to_le_bytes());
    slot
}

/// Returns version and value, or `None` if the slot is damaged.
fn decode(slot: &[u8; SLOT_LEN]) -> Option<(u16, u32)> {
    let word = |at: usize| u32::from_le_bytes([slot[at], slot[at + 1], slot[at + 2], slot[at + 3]]);
    let intact = slot[..8] == *MAGIC && crc32fast::hash(&slot[..28]) == word(28);
    intact.then(|| (u16::from_le_bytes([slot[8], slot[9]]), word(12)))
}

impl DurableCounter {
    /// Opens the counter in the directory of a store whose lock the caller holds, or creates it at 0.
    ///
    /// # Errors
    /// The file system refuses, or the counter is of a later version. The file is unchanged.
    pub fn open(dir: &Path) -> Result<Self, StorageOpenError> {
        let path = dir.join("counter");
        let error = |what| {
            let path = path.clone();
            move |source| StorageOpenError::Io { what, path, source }
        };
        if !path.try_exists().map_err(error("open"))? {
            let mut block = [0; BLOCK_LEN];
            block[..SLOT_LEN].copy_from_slice(&encode(0));
            durable::replace(&path, &block.repeat(2), durable::PRIVATE, Survives::PowerCut).map_err(error("create"))?;
        }

        let file = OpenOptions::new().read(true).write(true).open(&path).map_err(error("open"))?;
        let mut slots = [None; 2];
        for (at, slot) in slots.iter_mut().enumerate() {
            let mut bytes = [0; SLOT_LEN];
            read_at(&file, &mut bytes, (at * BLOCK_LEN) as u64).map_err(error("read"))?;
            match decode(&bytes) {
                Some((VERSION, value)) => *slot = Some(value),
                Some((found, _)) => return Err(StorageOpenError::Version { path, found, supported: VERSION }),
                None => {}
            }
        }

        Ok(Self { path, file, slots })
    }

    /// The number, if a slot is readable. It may be outdated unless [`is_certain`](Self::is_certain).
    #[must_use]
    pub fn value(&self) -> Option<u32> {
        self.slots.into_iter().flatten().max()
    }

    /// Whether both slots are intact, so that the number is up to date.
    #[must_use]
    pub fn is_certain(&self) -> bool {
        self.slots.iter().all(Option::is_some)
    }

    /// Sets the number durably. It must be higher than all earlier ones.
    ///
    /// # Errors
    /// [`CommitError`]; the file may then hold the old or the new number.
    pub fn raise(&mut self, value: u32) -> Result<(), CommitError> {
        // Overwrites the slot with the lower number, so that a torn write cannot destroy the current one.
        let at = usize::from(self.slots[0] > self.slots[1]);
        let written =
            write_at(&self.file, &encode(value), (at * BLOCK_LEN) as u64).and_then(|()| self.file.sync_data());
        written.map_err(|error| {
            if is_full(&error) {
                CommitError::Full
            } else {
                CommitError::Failed(format!("{}: {error}", self.path.display()))
            }
        })?;
        self.slots[at] = Some(value);
        Ok(())
    }
}
