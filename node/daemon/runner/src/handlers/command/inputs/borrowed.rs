//! Gives back what a command has had on loan.

use rc_node_handler::TaskContext;
use rc_scheduler::BlobHash;

use super::data::copies::LentCopy;

/// The inputs that need work after the command's end.
#[derive(Default)]
pub(crate) struct BorrowedInputs {
    /// The blobs whose own files are in the work directory.
    pub(crate) blobs: Vec<BlobHash>,
    pub(crate) copies: Vec<LentCopy>,
}

impl BorrowedInputs {
    /// Takes the copies of `data` out of the work directory. After a failure, a retry may need the blobs much later.
    pub(crate) async fn give_back(self, ctx: &TaskContext, has_failed: bool) {
        let Self { mut blobs, copies } = self;
        if !has_failed {
            blobs.clear();
        }
        if blobs.is_empty() && copies.is_empty() {
            return;
        }

        let store = ctx.blobs().and_then(|blobs| blobs.repository()).cloned();
        let give_back = move || {
            copies.into_iter().for_each(LentCopy::give_back);
            if let Some(store) = store {
                blobs.iter().for_each(|hash| store.take_back(hash));
            }
        };
        // An error means that the runtime is shutting down.
        let _ = tokio::task::spawn_blocking(give_back).await;
    }
}
