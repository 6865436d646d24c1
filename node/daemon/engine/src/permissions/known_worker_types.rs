//! Remembers the task types that workers have offered on this device, also through a restart of the node. A call then says
//! that its worker has stopped, and `submit -- sort` does not mistake a task type for the program of that name.

use rc_node_base::durable::{self, PRIVATE, Survives};
use rc_node_model::task_types::is_type_name;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The file in the data directory. It has a type on each line, the latest last.
const FILE: &str = "worker-types";
/// Most types that are remembered.
const TYPES_MAX: usize = 128;

pub(super) struct KnownWorkerTypes {
    file: PathBuf,
    /// The latest last.
    types: Vec<String>,
}

impl KnownWorkerTypes {
    /// A file that is missing or damaged has no types.
    pub(super) fn load(data_dir: &Path) -> Self {
        let file = data_dir.join(FILE);
        let text = std::fs::read_to_string(&file).unwrap_or_default();
        let types = text.lines().map(str::trim).filter(|line| is_type_name(line)).map(str::to_owned).collect();
        Self { file, types }
    }

    pub(super) fn latest_first(&self) -> impl Iterator<Item = &String> {
        self.types.iter().rev()
    }

    /// Makes these types the latest. Writes the file only if one is new, so that a worker's restart costs no write.
    pub(super) fn add(&mut self, task_types: &BTreeSet<String>) {
        let has_new = task_types.iter().any(|task_type| !self.types.contains(task_type));
        self.types.retain(|task_type| !task_types.contains(task_type));
        self.types.extend(task_types.iter().cloned());
        self.types.drain(..self.types.len().saturating_sub(TYPES_MAX));
        if !has_new {
            return;
        }

        let text = self.types.join("\n") + "\n";
        if let Err(error) = durable::replace(&self.file, text.as_bytes(), PRIVATE, Survives::PowerCut) {
            tracing::warn!(%error, "cannot save the task types of the workers");
        }
    }
}
