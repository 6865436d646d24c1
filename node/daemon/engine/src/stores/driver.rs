//! Gives the [stores' protocol](crate::stores) access to the records of this device.

use super::{LocalRecords, OpenNeeds, TaskFiles};
use async_trait::async_trait;
use rc_node_driver::disk::keys::StoredEntries;
use rc_node_driver::handle::answer::answer;
use rc_node_driver::handle::weak_handle::WeakHandle;
use rc_node_model::reports::DriverError;
use rc_scheduler::{Fact, FactRecord, TaskId};

#[async_trait]
impl LocalRecords for WeakHandle {
    async fn files(&self, tasks: Vec<TaskId>) -> Result<Vec<TaskFiles>, DriverError> {
        let records = self.call(move |driver, to| {
            let view = driver.core.view();
            let kept = tasks.into_iter().filter(|task| view.keeps(*task));
            let (in_memory, evicted): (Vec<_>, Vec<_>) = kept.partition(|task| view.record(*task).is_some());
            let mut records: Vec<_> =
                in_memory.into_iter().filter_map(|task| Some((task, view.record(task)?.clone()))).collect();
            if evicted.is_empty() {
                return answer(to, Ok(records));
            }

            let wanted = evicted.clone();
            let done = move |read: Vec<StoredEntries>| {
                records
                    .extend(evicted.into_iter().zip(read.into_iter().map(|kept| FactRecord::from_facts(kept.facts))));
                answer(to, Ok(records));
            };

            if !driver.disk.read(&wanted, done) {
                tracing::debug!("the disk is too busy to read the files of tasks");
            }
        });
        Ok(records.await?.iter().filter_map(|(task, record)| TaskFiles::of(*task, record)).collect())
    }

    async fn needs(&self, tasks: Vec<TaskId>) -> Result<OpenNeeds, DriverError> {
        self.call(move |driver, to| {
            let tasks = tasks.into_iter().collect();
            let blobs = driver.attempts.blobs();
            answer(to, Ok(OpenNeeds::of(driver.core.view(), &tasks, |hash| blobs.is_whole(hash))));
        })
        .await
    }

    async fn annotate(&self, facts: Vec<(TaskId, Fact)>) -> Result<(), DriverError> {
        self.call(move |driver, to| {
            driver.core.annotate(facts);
            driver.drain();
            answer(to, Ok(()));
        })
        .await
    }

    async fn are_saved(&self, tasks: Vec<TaskId>) -> Result<Option<bool>, DriverError> {
        self.call(move |driver, to| {
            let view = driver.core.view();
            let are_saved = tasks.iter().all(|task| view.is_saved(*task));
            answer(to, Ok((are_saved || view.is_storage_healthy()).then_some(are_saved)));
        })
        .await
    }
}
