//! Says at the end of a job how many originals the node has deleted to make room for it, even if the job wrote no file.

use crate::command::CliVerb;
use crate::session::NodePaths;
use rc_node_client::system::has_ended;
use rc_node_sandbox::work_roots::{as_writer_of, writer_dirs};
use rc_node_undo::UndoStore;

/// Prints the notice when it is dropped.
pub(crate) struct LossReport(NodePaths);

impl LossReport {
    /// `None` for the verbs that only look: a status bar may call those, and would take the notice away from a job.
    pub(crate) fn after(verb: &CliVerb, paths: &NodePaths) -> Option<Self> {
        use CliVerb::{Attach, Batch, Blob, Exec, Flow, Map, Result, Retry, Submit, Undo, Wait};
        let runs_job = matches!(verb, Exec(_) | Map(_) | Submit(_) | Batch(_) | Flow(_) | Retry { .. });
        let gets_files = matches!(verb, Attach(_) | Wait(_) | Result(_) | Blob(_) | Undo(_));
        (runs_job || gets_files).then(|| Self(paths.clone()))
    }
}

impl Drop for LossReport {
    fn drop(&mut self) {
        for dir in writer_dirs(&self.0.data_dir).iter().filter(|dir| dir.exists()) {
            if let Ok(Some(notice)) = as_writer_of(dir, || UndoStore::new(dir).take_loss_notice(has_ended)) {
                self.0.user.notice(&format!("rc-node: {notice}"));
            }
        }
    }
}
