//! Gives each attempt that requires a GPU one of its own (rule 26a).

use super::LeaseHolder;
use crate::device::Capacity;
use crate::id::TaskId;
use crate::task::TaskSpec;

/// All GPUs that would suit a task are in use.
pub(super) struct GpusInUse;

impl LeaseHolder {
    /// The index in [`Capacity::gpus`] for a task that starts now; `None` if it needs none, or the device hands none out.
    /// `keeps_gpu` says whether another attempt's GPU counts as in use; a sleeping replica may lend its own (rule 33h).
    pub(super) fn free_gpu(
        &self,
        spec: &TaskSpec,
        capacity: &Capacity,
        keeps_gpu: impl Fn(TaskId) -> bool,
    ) -> Result<Option<usize>, GpusInUse> {
        if !spec.requirements.requires_gpu {
            return Ok(None);
        }

        let asked = spec.requirements.required_tags.iter().find_map(|tag| tag.strip_prefix(Capacity::GPU_MAKER_TAG));
        let mut suitable =
            (0..capacity.gpus.len()).filter(|gpu| asked.is_none_or(|maker| maker == capacity.gpus[*gpu])).peekable();
        if suitable.peek().is_none() {
            return Ok(None);
        }

        let is_free = |gpu: &usize| self.runs.iter().all(|(task, run)| run.gpu != Some(*gpu) || !keeps_gpu(task));
        suitable.find(is_free).map(Some).ok_or(GpusInUse)
    }
}
