//! Holds the membership of a device that has joined while its node ran and had locked the log. The next start applies it,
//! also after a crash. The file has the ticket, a line break, and the statements of a certified cluster.

use super::{IdentityError, JoinError, private};
use rc_p2p::JoinCredentials;
use rc_p2p::statements::{StatementSet, VerificationKey};
use std::path::Path;

pub(super) const FILE: &str = "joining";
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Reads the statements of [`JoinCredentials`]; `None` if the cluster is not certified.
pub fn read_statements(bytes: &[u8]) -> Result<Option<StatementSet>, String> {
    let Some((root, signed)) = bytes.split_first_chunk::<32>() else { return Ok(None) };
    let root = VerificationKey(*root);
    let mut all = StatementSet::new(root);
    all.merge(StatementSet::decode(root, signed).map_err(|error| error.to_string())?);
    Ok(Some(all))
}

/// Saves the membership for the next start.
pub fn save(data_dir: &Path, credentials: &JoinCredentials) -> Result<(), IdentityError> {
    let ticket = format!("{}\n", credentials.ticket);
    super::write(&data_dir.join(FILE), &[ticket.as_bytes(), &credentials.statements].concat())
}

/// Applies a saved membership, if there is one. It stays for another try if only the disk is at fault.
pub fn apply(data_dir: &Path) -> Result<(), JoinError> {
    let path = data_dir.join(FILE);
    let Ok(Some(bytes)) = private::read(&path, FILE_BYTES_MAX) else { return Ok(()) };
    let damaged = |why: String| IdentityError::Damaged { path: path.clone(), why };

    let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
    let ticket = String::from_utf8_lossy(parts.next().unwrap_or_default()).parse::<rc_p2p::JoinTicket>();
    let ticket = ticket.map_err(|error| damaged(error.to_string()))?;
    let statements = read_statements(parts.next().unwrap_or_default()).map_err(damaged)?;

    let joined = super::join_certified(data_dir, &ticket, statements.as_ref());
    if matches!(joined, Err(JoinError::AlreadyMember { .. })) {
        discard(data_dir);
    }
    joined
}

pub(super) fn discard(data_dir: &Path) {
    // Usually there is none.
    drop(std::fs::remove_file(data_dir.join(FILE)));
}
