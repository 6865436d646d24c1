//! Lets a handler say that it waits for subtasks, so that its slot is free meanwhile (rule 26d). Does not know how
//! subtasks are submitted.

use crate::TaskContext;
use rc_node_base::locks::locked;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_scheduler::Priority;
use std::sync::{Arc, Mutex};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Limit on the attempts of a device that wait for subtasks. Each keeps a thread or a process.
const WAITING_PARENTS_MAX: usize = 256;

/// Counts the attempts of one device that wait for subtasks.
#[derive(Clone, Debug)]
pub struct WaitingParents(Arc<Semaphore>);

impl Default for WaitingParents {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(WAITING_PARENTS_MAX)))
    }
}

/// The node's side of one attempt's waits. The default, for an attempt without a node, frees nothing.
#[derive(Default)]
pub struct SubtaskSettings {
    parent_priority: Option<Priority>,
    scheduler: Option<SchedulerLink>,
    waits: Mutex<OpenWaits>,
}

struct SchedulerLink {
    parents: WaitingParents,
    tell: Box<dyn Fn(bool) + Send + Sync>,
}

#[derive(Default)]
struct OpenWaits {
    count: usize,
    /// The attempt's place among the waiting parents, while `count` is above zero.
    place: Option<OwnedSemaphorePermit>,
}

impl SubtaskSettings {
    /// `tell` gets `true` when the attempt begins to wait and `false` when it goes on, and must not block.
    pub fn new(priority: Priority, parents: WaitingParents, tell: impl Fn(bool) + Send + Sync + 'static) -> Self {
        let scheduler = SchedulerLink { parents, tell: Box::new(tell) };
        Self { parent_priority: Some(priority), scheduler: Some(scheduler), waits: Mutex::default() }
    }
}

impl std::fmt::Debug for SubtaskSettings {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter
            .debug_struct("SubtaskSettings")
            .field("parent_priority", &self.parent_priority)
            .finish_non_exhaustive()
    }
}

/// Keeps the slot of an attempt free until it is dropped.
#[derive(Debug)]
#[must_use = "the wait ends when this is dropped"]
pub struct SubtaskWait(Arc<SubtaskSettings>);

impl Drop for SubtaskWait {
    fn drop(&mut self) {
        let mut waits = locked(&self.0.waits);
        waits.count -= 1;
        if waits.count == 0
            && let Some(scheduler) = &self.0.scheduler
        {
            waits.place = None;
            (scheduler.tell)(false);
        }
    }
}

impl TaskContext {
    /// Frees the attempt's slot and cores while the returned guard lives. Guards may overlap.
    ///
    /// # Errors
    /// Too many attempts wait on this device.
    #[doc(hidden)]
    pub fn begin_subtask_wait(&self) -> Result<SubtaskWait, TaskError> {
        let settings = &self.settings().subtasks;
        let mut waits = locked(&settings.waits);

        if waits.count == 0
            && let Some(scheduler) = &settings.scheduler
        {
            let Ok(place) = Arc::clone(&scheduler.parents.0).try_acquire_owned() else {
                let message = format!("{WAITING_PARENTS_MAX} tasks on this device wait for subtasks already");
                return Err(TaskError::new(ErrorClass::ResourceExhausted, message));
            };
            waits.place = Some(place);
            (scheduler.tell)(true);
        }

        waits.count += 1;
        Ok(SubtaskWait(Arc::clone(settings)))
    }

    /// The default priority of a subtask. It is above the parent's, or all queued parents would start and wait before
    /// the first subtask runs. Only an urgent parent has urgent subtasks.
    #[doc(hidden)]
    pub fn subtask_priority(&self) -> Priority {
        match self.settings().subtasks.parent_priority {
            Some(Priority::Background) => Priority::Low,
            Some(Priority::Low) | None => Priority::Normal,
            Some(Priority::Normal | Priority::High) => Priority::High,
            Some(Priority::Urgent) => Priority::Urgent,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::AttemptSettings;
    use std::sync::mpsc;

    fn attempt(parents: &WaitingParents) -> (TaskContext, mpsc::Receiver<bool>) {
        let (sender, told) = mpsc::channel();
        let subtasks = SubtaskSettings::new(Priority::Normal, parents.clone(), move |waits| _ = sender.send(waits));
        let settings = AttemptSettings { subtasks: Arc::new(subtasks), ..AttemptSettings::default() };
        (TaskContext::detached("t").with_settings(Arc::new(settings)), told)
    }

    #[test]
    fn overlapping_waits_are_one_wait_and_take_one_place() {
        let parents = WaitingParents(Arc::new(Semaphore::new(1)));
        let (parent, told) = attempt(&parents);
        let (other, _) = attempt(&parents);

        let first = parent.begin_subtask_wait().unwrap();
        let second = parent.begin_subtask_wait().unwrap();
        drop(first);
        assert_eq!(Vec::from_iter(told.try_iter()), [true]);
        assert_eq!(other.begin_subtask_wait().unwrap_err().class, ErrorClass::ResourceExhausted);

        drop(second);
        assert_eq!(Vec::from_iter(told.try_iter()), [false]);
        assert!(other.begin_subtask_wait().is_ok());
    }
}
