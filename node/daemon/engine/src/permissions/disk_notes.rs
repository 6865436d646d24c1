//! Notes the granted disks whenever they are mounted, so that a task notices the absence of a disk that no task has used.

use rc_node_base::boxed;
use rc_node_base::disks::known_disks::KnownDisks;
use rc_node_sandbox::mount_changes::on_each_change;
use std::path::PathBuf;
use tokio_util::task::AbortOnDropHandle;

/// Notes the disks now, and then until the handle is dropped.
pub(super) fn follow(data_dir: PathBuf, granted: Vec<PathBuf>) -> Option<AbortOnDropHandle<()>> {
    if granted.is_empty() {
        return None;
    }

    let note = move || KnownDisks::new(&data_dir).note_mounted(&granted);
    let later = on_each_change(note.clone());
    note();
    Some(AbortOnDropHandle::new(boxed::spawn(later)))
}
