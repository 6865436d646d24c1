//! Remembers the files that the last job with `--with local` has read, to name packages that bring the same software.

use std::path::{Path, PathBuf};

use rc_node_client::describe::software_lists::software_of_files;
use rc_node_model::command::local_view::VIEWS_DIR;
use rc_scheduler::shell_word;

fn file(data_dir: &Path) -> PathBuf {
    data_dir.join(VIEWS_DIR).join("last-job.used")
}

/// The list only improves advice, so errors are ignored.
#[cfg(target_os = "linux")]
pub(super) fn save(data_dir: &Path, files: &[PathBuf]) {
    drop(std::fs::write(file(data_dir), serde_json::to_vec(files).unwrap_or_default()));
}

/// Empty if no job has left a list.
pub(super) fn of_last_job(data_dir: &Path) -> Vec<PathBuf> {
    serde_json::from_slice(&std::fs::read(file(data_dir)).unwrap_or_default()).unwrap_or_default()
}

/// The flags for the software among these files; empty if every system has it. Blocks.
pub(super) fn flags(files: &[PathBuf]) -> String {
    Vec::from_iter(software_of_files(files).iter().map(|value| format!("--with {}", shell_word(value)))).join(" ")
}
