//! Checkpoints: copies of a directory in which a command keeps its state, from which a later attempt resumes.
//!
//! A checkpoint is a directory blob with a note. Notes are no facts: they lie in a file for each task, and travel on
//! streams of their own. [`CheckpointRepository`] keeps and finds them, and `AttemptCheckpoints` makes them while a command
//! runs. Knows neither payloads nor leases.

#![forbid(unsafe_code)]

#[cfg(unix)]
mod attempt;
mod notes;
#[cfg(unix)]
mod open_files;
mod resume;
#[cfg(unix)]
mod sender;
mod service;
mod shelf;
#[cfg(unix)]
mod state_dir;
mod survey;

#[cfg(unix)]
pub use attempt::AttemptCheckpoints;
pub use notes::{AttemptNote, CheckpointNote};
pub use service::{CheckpointRepository, ClusterKnowledge, TroubleListener, fuzz_decode};
pub use shelf::{NoteShelf, checkpointed_task};
#[cfg(unix)]
pub use state_dir::StateDirectory;
pub use survey::CheckpointSurvey;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// No code that can panic runs under these locks, so a poisoned one still guards valid data.
fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
