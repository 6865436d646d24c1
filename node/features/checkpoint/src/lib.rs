//! Checkpoints: copies of a directory in which a command keeps its state, from which a later attempt resumes.
//!
//! A checkpoint is a directory blob with a note. Notes are no facts: they lie in a file for each task, and travel on
//! streams of their own. [`CheckpointRepository`] keeps and finds them, and `AttemptCheckpoints` makes them while a command
//! runs. Volumes make their snapshots with the same `StateDirectory` and [`SnapshotClaims`]. Knows neither payloads nor
//! leases.

#![forbid(unsafe_code)]

#[cfg(unix)]
mod attempt;
mod claims;
mod notes;
#[cfg(unix)]
mod open_files;
mod repository;
mod resume;
#[cfg(unix)]
mod sender;
mod shelf;
#[cfg(unix)]
mod spool;
#[cfg(unix)]
mod state_dir;
mod survey;

#[cfg(unix)]
pub use attempt::AttemptCheckpoints;
pub use claims::{SnapshotClaims, SnapshotOwner};
pub use notes::{AttemptNote, CheckpointNote};
pub use repository::{CheckpointRepository, ClusterKnowledge, TroubleListener, fuzz_decode};
pub use shelf::NoteShelf;
#[cfg(unix)]
pub use spool::SpooledSnapshot;
#[cfg(unix)]
pub use state_dir::{SnapshotError, StateDirectory};
pub use survey::CheckpointSurvey;
