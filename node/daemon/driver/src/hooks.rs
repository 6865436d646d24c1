//! The traits through which the driver reaches the rest of the node. Each stands for one need of the driver.
//!
//! Except for [`DiskCache::trim`], the methods run inside the driver's loop, so they must not block.

use crate::attempts::preparation::{AttemptInputs, PayloadError};
use crate::disk::DiskWriter;
use crate::tasks::system_tasks::SystemTasks;
use futures_util::future::BoxFuture;
use rc_scheduler::{AttemptOutcome, DeviceId, Fact, SchedulerEvent, SchedulerView, StartAttempt, TaskId, TaskSpec};
use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::Arc;

/// Provides everything that an attempt needs before it starts.
pub trait AttemptPreparer: Send {
    /// Whether an attempt needs preparation even if it reads no blobs and no results of other tasks.
    fn is_needed(&self, start: &StartAttempt) -> bool;

    /// Prepares an attempt, and returns the payload for its handler. The future runs outside the driver's loop, and is
    /// dropped if the attempt is stopped.
    fn prepare(
        &self,
        inputs: Arc<AttemptInputs>,
        view: SchedulerView<'_>,
    ) -> BoxFuture<'static, Result<Vec<u8>, PayloadError>>;

    /// When this device began and finished installing what a task requires, in milliseconds since 1970.
    fn installation(&self, spec: &TaskSpec) -> Option<[u64; 2]>;
}

/// An error of an [`AttemptPreparer`].
pub trait PreparationFailure: Debug + Send + Sync {
    /// The end of the attempt, which may depend on the devices that are online.
    fn into_outcome(self: Box<Self>, view: SchedulerView<'_>) -> AttemptOutcome;
}

/// Follows the records of the tasks on this device, for example to keep an index. A query reaches its state through
/// [`TaskObservers::get`].
pub trait TaskObserver: Any + Send {
    /// A fact is about to be stored.
    fn fact_stored(&mut self, _task: TaskId, _fact: &Fact, _view: SchedulerView<'_>) {}

    /// The record of a task was removed from this device.
    fn task_removed(&mut self, _task: TaskId) {}

    /// A system task has arrived that the [`TaskVeto`] does not bar.
    fn system_task_arrived(&mut self, _view: SchedulerView<'_>, _system_tasks: &SystemTasks) {}

    /// An attempt on this device has ended. The scheduler learns of the end next.
    fn attempt_ended(&mut self, _task: TaskId) {}
}

/// The observers of a driver, at most one of each type.
pub struct TaskObservers(pub Vec<Box<dyn TaskObserver>>);

impl TaskObservers {
    /// The observer of type `T`.
    ///
    /// # Panics
    /// If the node was assembled without it.
    pub fn get<T: TaskObserver>(&mut self) -> &mut T {
        let found = self.0.iter_mut().find_map(|observer| (&mut **observer as &mut dyn Any).downcast_mut());
        found.expect("the node registers every observer before the driver starts")
    }
}

/// Decides which tasks must not run because a revoked device has queued them. The driver cancels these tasks.
pub trait TaskVeto: Send {
    /// Takes the number of the last task that counts for each revoked device.
    fn set_cutoffs(&mut self, cutoffs: BTreeMap<DeviceId, u64>, view: SchedulerView<'_>);

    /// A fact is about to be stored.
    fn note(&mut self, task: TaskId, fact: &Fact);

    /// Whether a task must not run.
    fn bars(&self, view: SchedulerView<'_>, task: TaskId) -> bool;

    /// Takes out the open tasks that have become barred since the last call.
    fn take_barred(&mut self, view: SchedulerView<'_>) -> BTreeSet<TaskId>;
}

/// Tells people about the events that need their attention.
pub trait AlertSink: Send {
    /// Takes an event about a user's task or about a device. An alert that must survive a restart is saved on `disk`.
    fn note(&self, event: &SchedulerEvent, view: SchedulerView<'_>, disk: &mut DiskWriter);

    /// Called every few seconds, so that the sink needs no timer.
    fn tick(&self);

    /// The number of alerts that were dropped.
    fn dropped(&self) -> u64;
}

/// Files beside the blob store that may be deleted to make room on the disk.
pub trait DiskCache: Send + Sync {
    /// The bytes that count as free space.
    fn evictable_bytes(&self) -> u64;

    /// Enforces the limits of the cache, and with `expire` also removes expired files. Called on a blocking thread.
    fn trim(&self, expire: bool);
}

#[cfg(test)]
mod tests {
    use super::{TaskObserver, TaskObservers};

    struct First(u8);
    struct Second(u8);
    impl TaskObserver for First {}
    impl TaskObserver for Second {}

    #[test]
    fn an_observer_is_found_by_its_type() {
        let mut observers = TaskObservers(vec![Box::new(First(1)), Box::new(Second(2))]);
        observers.get::<Second>().0 += 1;

        assert_eq!(observers.get::<First>().0, 1);
        assert_eq!(observers.get::<Second>().0, 3);
    }
}
