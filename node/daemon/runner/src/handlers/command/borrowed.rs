//! Gives back what a command has had on loan, without delaying its result.

use std::fs::File;

use super::data::copies::LentCopy;

/// The inputs that need work after the command's end.
#[derive(Default)]
pub(super) struct BorrowedInputs {
    /// While these are open, removing them takes no time; closing them does.
    pub(super) large_files: Vec<File>,
    pub(super) copies: Vec<LentCopy>,
}

impl BorrowedInputs {
    /// Takes the copies of `data` out of the work directory.
    pub(super) async fn give_back(&mut self) {
        let copies = std::mem::take(&mut self.copies);
        if !copies.is_empty() {
            // An error means that the runtime is shutting down.
            let _ = tokio::task::spawn_blocking(move || copies.into_iter().for_each(LentCopy::give_back)).await;
        }
    }

    /// Closes the large files in the background. Call it after the work directory is removed.
    pub(super) fn close(self) {
        if !self.large_files.is_empty() {
            rc_node_base::blocking::after_starts(move || drop(self));
        }
    }
}
