//! The statements of a certified cluster in the log: one cell for each, so that a change writes little.

use rc_node_store::storage::{LimitError, LogStore, WriteBatch};
use rc_p2p::statements::{SignedStatement, StatementSet, VerificationKey};

/// Cell: the public root key; with it, the cluster is certified.
const ROOT_CELL: &str = "root";
/// Cell: the root key that this device has agreed to.
const PROMISED_CELL: &str = "root-agreed";
/// Prefix of the names of cells with statements.
const STATEMENT_CELL: &str = "statement/";
/// Bytes of a statement's hash in the name of its cell.
const NAME_BYTES: usize = 16;

/// The name of the cell of a statement.
fn name(hash: &[u8; 32]) -> String {
    format!("{STATEMENT_CELL}{}", data_encoding::HEXLOWER.encode(&hash[..NAME_BYTES]))
}

/// Writes what is new in `now`, and removes what is not in it any more.
pub fn write(batch: &mut WriteBatch, before: Option<&StatementSet>, now: &StatementSet) -> Result<(), LimitError> {
    if before.is_none() {
        batch.put_cell(ROOT_CELL, &now.root().0)?;
    }
    for signed in now.iter().filter(|signed| before.is_none_or(|before| before.get(&signed.hash()).is_none())) {
        batch.put_cell(&name(&signed.hash()), &signed.to_bytes())?;
    }
    for signed in before.iter().flat_map(|before| before.iter()).filter(|signed| now.get(&signed.hash()).is_none()) {
        batch.delete_cell(&name(&signed.hash()))?;
    }
    Ok(())
}

/// Writes the root key that this device has agreed to.
pub fn write_promise(batch: &mut WriteBatch, root: VerificationKey) -> Result<(), LimitError> {
    batch.put_cell(PROMISED_CELL, &root.0)
}

/// Removes everything, for a device that joins another cluster.
pub(super) fn clear(log: &LogStore, batch: &mut WriteBatch) -> Result<(), LimitError> {
    let is_one = |name: &&str| name.starts_with(STATEMENT_CELL) || [ROOT_CELL, PROMISED_CELL].contains(name);
    log.cells().map(|(name, _)| name).filter(is_one).try_for_each(|name| batch.delete_cell(name))
}

fn key(log: &LogStore, cell: &str) -> Option<VerificationKey> {
    log.cell(cell)?.try_into().map(VerificationKey).ok()
}

/// Reads the statements, if the cluster is certified, and the root key that this device has agreed to.
pub fn read(log: &LogStore) -> (Option<StatementSet>, Option<VerificationKey>) {
    let Some(root) = key(log, ROOT_CELL) else { return (None, key(log, PROMISED_CELL)) };
    let mut all = StatementSet::new(root);
    let cells = log.cells().filter(|(name, _)| name.starts_with(STATEMENT_CELL));
    all.merge(cells.filter_map(|(name, value)| match SignedStatement::from_bytes(root, value) {
        Ok(signed) => Some(signed),
        Err(error) => {
            tracing::error!(name, %error, "cannot read a stored statement about a device; ignoring it");
            None
        }
    }));
    (Some(all), None)
}
