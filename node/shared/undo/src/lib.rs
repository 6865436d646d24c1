//! Keeps whatever a run replaces or removes, and puts it back. Nobody can know whether a remote run equalled a local one,
//! so no change is final.
//!
//! A [`RunJournal`] records the changes of one run, an [`UndoPlan`] takes them back, and the [`UndoStore`] keeps the runs
//! for seven days. Only an [`OriginalEvictor`] or the user deletes an original sooner. Knows neither tasks nor the node. All functions block.

#![forbid(unsafe_code)]

mod age;
mod eviction;
mod format;
mod journal;
mod keeping;
mod location;
mod originals;
mod plan;
mod retention;
mod run;
mod store;
#[cfg(test)]
#[cfg(unix)]
mod tests;

pub use eviction::{OriginalEvictor, RoomNeed};
pub use format::{RunHeader, fuzz_journal};
pub use journal::{ChangeMethod, FileChange, RunJournal};
pub use keeping::create_backup_dir;
pub use originals::OriginalFile;
pub use plan::{ReplacedResults, UndoPlan, UndoStep};
pub use run::StoredRun;
pub use store::UndoStore;
