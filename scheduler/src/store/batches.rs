//! Index of batches: which tasks of this device, in memory or on disk only, belong to which batch. Costs 20 bytes per
//! task and does not know their status.

use crate::id::{BatchId, TaskId};
use crate::task::{BATCH_TASKS_MAX, TaskSpec};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// No sweep before this many tasks are gone.
const GONE_MIN: usize = 1_024;

/// The index.
#[derive(Clone, Debug, Default)]
pub(crate) struct BatchIndex {
    by_id: BTreeMap<BatchId, IndexedBatch>,
    tasks: usize,
    /// How many of them are in parts of large batches.
    in_parts: usize,
    /// Tasks of any kind dropped since the last sweep.
    gone: usize,
}

/// One batch.
#[derive(Clone, Debug)]
pub(crate) struct IndexedBatch {
    /// The number of its tasks.
    pub(crate) of: u32,
    /// Place and task in ascending order; some may be gone.
    pub(crate) tasks: Vec<(u32, TaskId)>,
}

impl BatchIndex {
    /// Adds a task that this device has a record of.
    pub(crate) fn note(&mut self, task: TaskId, spec: &TaskSpec) {
        let Some(place) = spec.batch.filter(|place| place.is_sound()) else { return };
        let batch = self.by_id.entry(place.batch).or_insert_with(|| IndexedBatch { of: place.of, tasks: Vec::new() });
        let entry = (place.index, task);
        // The tasks of a batch nearly always arrive in order.
        let at = match batch.tasks.last() {
            Some(last) if *last >= entry => match batch.tasks.binary_search(&entry) {
                Ok(_) => return,
                Err(at) => at,
            },
            _ => batch.tasks.len(),
        };
        // More than twice as many tasks as places were not submitted by this program.
        if batch.tasks.len() < 2 * BATCH_TASKS_MAX as usize {
            batch.tasks.insert(at, entry);
            self.tasks += 1;
            self.in_parts += usize::from(place.batch.part().is_some());
        }
        batch.of = batch.of.max(place.of);
    }

    /// Counts a dropped task.
    pub(crate) const fn gone(&mut self) {
        self.gone += 1;
    }

    /// Removes dropped tasks, once enough are gone to make a sweep worthwhile.
    pub(crate) fn sweep(&mut self, is_kept: impl Fn(TaskId) -> bool) {
        if self.gone < GONE_MIN.max(self.tasks / 2) {
            return;
        }
        self.gone = 0;
        self.by_id.retain(|_, batch| {
            batch.tasks.retain(|(_, task)| is_kept(*task));
            batch.tasks.shrink_to_fit();
            !batch.tasks.is_empty()
        });
        self.tasks = self.by_id.values().map(|batch| batch.tasks.len()).sum();
        self.in_parts = self.iter().filter(|(id, _)| id.part().is_some()).map(|(_, batch)| batch.tasks.len()).sum();
    }

    /// The number of tasks in parts of large batches; some may be gone.
    pub(crate) const fn in_parts(&self) -> usize {
        self.in_parts
    }

    /// One batch.
    pub(crate) fn get(&self, batch: BatchId) -> Option<&IndexedBatch> {
        self.by_id.get(&batch)
    }

    /// All batches in ascending order.
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = (BatchId, &IndexedBatch)> {
        self.by_id.iter().map(|(id, batch)| (*id, batch))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::task::BatchPlace;

    fn spec(batch: u8, index: u32, of: u32) -> TaskSpec {
        TaskSpec { batch: Some(BatchPlace { batch: BatchId([batch; 16]), index, of }), ..TaskSpec::idempotent() }
    }

    fn task(n: u32) -> TaskId {
        TaskId(core::array::from_fn(|at| n.to_be_bytes()[at % 4]))
    }

    #[test]
    fn tasks_are_found_by_batch_in_whatever_order_they_came() {
        let mut batches = BatchIndex::default();
        for index in [2, 0, 1, 1, 3] {
            batches.note(task(index), &spec(1, index, 4));
        }
        batches.note(task(9), &spec(1, 4, 4));
        batches.note(task(9), &spec(2, 0, BATCH_TASKS_MAX + 1));
        batches.note(task(9), &TaskSpec::idempotent());
        let batch = batches.get(BatchId([1; 16])).unwrap();
        assert_eq!(batch.tasks, [0, 1, 2, 3].map(|n| (n, task(n))));
        assert_eq!((batch.of, batches.iter().count(), batches.tasks), (4, 1, 4));
    }

    #[test]
    fn removed_tasks_are_forgotten_and_not_searched_again() {
        let mut batches = BatchIndex::default();
        for n in 0..4 * GONE_MIN as u32 {
            batches.note(task(n), &spec((n / GONE_MIN as u32) as u8, n % GONE_MIN as u32, GONE_MIN as u32));
        }
        for _ in 0..2 * GONE_MIN - 1 {
            batches.gone();
        }
        batches.sweep(|_| panic!("not yet"));
        batches.gone();
        batches.sweep(|task| task.0[2] >= 8);
        assert_eq!((batches.iter().count(), batches.tasks), (2, 2 * GONE_MIN));
        batches.sweep(|_| panic!("just done"));
    }
}
