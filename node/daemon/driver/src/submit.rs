//! Submits tasks: stores payloads that are too large for facts as blobs, and copies all named blobs to as many disks as
//! requested before the tasks are accepted.
//!
//! A task *names* the blobs that its specification lists. To *stage* them is to bring them into this device's store.

pub mod blob_replicas;
pub(crate) mod early_start;
pub mod inline_files;
pub mod needs;
pub mod task_data;

use crate::handle::DriverHandle;
use crate::handle::pending::AcceptedTasks;
use crate::handle::request::DriverRequest;
use crate::submit::blob_replicas::{DepartureRisk, replica_hosts};
use crate::submit::early_start::{PORTION_BYTES, UnansweredTasks, copy_beside_work};
use crate::submit::task_data::note_for_placement;
use rc_node_base::clock;
use rc_node_model::conventions::blobs_read;
use rc_node_model::reports::DriverError;
use rc_node_model::task::trace::{self, TaskTrace, TraceContext};
use rc_node_store::blobs::{BlobRepository, OwedCopies, PinGuard};
use rc_node_telemetry::otlp::of_submit;
use rc_scheduler::{BatchId, BlobRef, Bytes, DeviceId, NewTask, PAYLOAD_BYTES_MAX};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Default number of disks that must hold a task before the answer.
pub const DISKS_DEFAULT: usize = 2;

/// The answer to a submit, with the timing for its trace.
struct StagedSubmit {
    accepted: AcceptedTasks,
    /// When all data of the tasks was available, in milliseconds since 1970.
    staged_ms: u64,
}

impl DriverHandle {
    /// Assigns trace ids. With a `context`, all tasks join the submitter's trace. Without one, the tasks of a batch share a
    /// new trace, and every other task gets its own. [`DriverHandle::submit`] assigns ids to tasks that have none.
    pub fn trace(&self, tasks: &mut [NewTask], context: Option<TraceContext>) {
        let now = clock::now().wall_ms;
        let new_trace = || TaskTrace::new(self.traces.next(now));
        let mut batch_traces = BTreeMap::new();

        for task in tasks {
            let batch = task.spec.batch.map(|position| position.batch);
            trace::stamp(task, || match (context, batch) {
                (Some(context), _) => TaskTrace::from(context),
                (None, Some(batch)) => *batch_traces.entry(batch).or_insert_with(new_trace),
                (None, None) => new_trace(),
            });
        }
    }

    /// Accepts tasks exactly as they are, and answers when this device has stored them. Does not copy their blobs.
    pub async fn submit_unstaged(&self, tasks: Vec<NewTask>) -> Result<AcceptedTasks, DriverError> {
        self.ask(|answer| DriverRequest::Submit { tasks, disks: Some(1), answer }).await
    }

    /// Accepts all tasks or none, and answers when `disks` devices have stored them and their blobs. `awaited` is their
    /// batch if its client waits for the end. Such tasks may start before their blobs are copied (`early_start`).
    ///
    /// The caller first waits for [`clock::confirmed`], because the ids of the tasks contain the time.
    pub async fn submit(
        &self,
        mut tasks: Vec<NewTask>,
        disks: Option<usize>,
        awaited: Option<BatchId>,
    ) -> Result<AcceptedTasks, DriverError> {
        self.trace(&mut tasks, None);
        let Some(spans) = &self.spans else { return Ok(self.submit_staged(tasks, disks, awaited).await?.accepted) };

        let traces: Vec<_> = tasks.iter().map(|task| TaskTrace::from_spec(&task.spec)).collect();
        let started_ms = clock::now().wall_ms;
        let StagedSubmit { accepted, staged_ms } = self.submit_staged(tasks, disks, awaited).await?;
        let times = [started_ms, staged_ms, clock::now().wall_ms];

        for (task, trace) in accepted.tasks.iter().zip(traces) {
            let trace = trace.unwrap_or_else(|| TaskTrace::of(*task, None));
            if trace.sampled {
                spans.take(of_submit(*task, trace, accepted.disks.len(), times));
            }
        }
        Ok(accepted)
    }

    /// Stages the blobs of tasks, and then submits the tasks.
    async fn submit_staged(
        &self,
        mut tasks: Vec<NewTask>,
        disks: Option<usize>,
        awaited: Option<BatchId>,
    ) -> Result<StagedSubmit, DriverError> {
        let has_uncopied_inputs = tasks.iter().any(reads_unnamed_blobs);
        note_for_placement(self.blobs(), &mut tasks).await;
        let (named, _pins) = stage(self.blobs(), &mut tasks).await?;
        let staged_ms = clock::now().wall_ms;

        // An awaited batch with large inputs starts early. `owe_copies` registers this submit as the one that copies the
        // batch's blobs, and returns `None` if another submit already does.
        let mut accepted = if let Some(batch) = awaited
            && disks.is_none()
            && total_bytes(self.blobs(), &named) > PORTION_BYTES
            && let Some(owed) = self.blobs().owe_copies(batch, &named)
        {
            Box::pin(self.submit_early(tasks, &named, owed)).await?
        } else if named.is_empty() {
            self.ask(|answer| DriverRequest::Submit { tasks, disks, answer }).await?
        } else {
            self.submit_with_blobs(tasks, disks, &named).await?
        };

        // A record is of no use without the task's inputs, so only this device's disk counts. It is the first in the list.
        if has_uncopied_inputs {
            accepted.disks.truncate(1);
            accepted.least = 1;
        }
        Ok(StagedSubmit { accepted, staged_ms })
    }

    /// Copies the blobs to other disks first, and then submits the tasks.
    async fn submit_with_blobs(
        &self,
        tasks: Vec<NewTask>,
        disks: Option<usize>,
        named: &[BlobRef],
    ) -> Result<AcceptedTasks, DriverError> {
        let blobs = self.blobs();
        let copying = blobs.copying(named);
        let copies = disks.unwrap_or(DISKS_DEFAULT).saturating_sub(1);
        let mut holders = BTreeSet::new();
        if copies > 0 {
            let hosts = self.hosts_for(&tasks, named).await?;
            holders = blobs.replicate_among(named, copies, hosts, copying.time).await;
        }

        let accepted = self.ask(|answer| DriverRequest::Submit { tasks, disks, answer }).await?;
        Ok(self.with_complete_replicas(accepted, named, &holders, copies, copying.time).await)
    }

    /// Submits the tasks first, and copies their blobs while they run. Answers when a second disk has the blobs that
    /// are still needed, or when all tasks have ended.
    async fn submit_early(
        &self,
        tasks: Vec<NewTask>,
        named: &[BlobRef],
        owed: OwedCopies<'_>,
    ) -> Result<AcceptedTasks, DriverError> {
        let blobs = self.blobs();
        let mut hosts = self.hosts_for(&tasks, named).await?;
        let blobs_by_task: Vec<Vec<_>> = tasks.iter().map(|task| task.spec.all_blobs().collect()).collect();
        let has_key = tasks.iter().any(|task| task.spec.idempotency_key.is_some());

        let accepted = self.ask(|answer| DriverRequest::Submit { tasks, disks: Some(1), answer }).await?;
        // If the client goes away before the answer, this future is dropped, and the guard cancels the tasks. Tasks with a
        // key are spared, because the client can find them again by repeating its request.
        let cancelled_on_drop = if has_key { Vec::new() } else { accepted.tasks.clone() };
        let mut cancel_guard = UnansweredTasks(self.detached(), cancelled_on_drop);

        let mut inputs = Vec::new();
        for (task, task_blobs) in accepted.tasks.iter().zip(blobs_by_task) {
            inputs.extend(task_blobs.into_iter().map(|blob| (*task, blob)));
        }

        let copied = async {
            // Copies most blobs while the tasks run, and then makes sure that one other disk has all that are still needed.
            let needed = copy_beside_work(blobs, owed, &inputs, &mut hosts).await;
            let copying = blobs.copying(&needed);
            let copies = 1;
            let holders = blobs.replicate_among(&needed, copies, hosts, copying.time).await;
            self.with_complete_replicas(accepted.clone(), &needed, &holders, copies, copying.time).await
        };
        let answer = tokio::select! {
            answer = copied => answer,
            () = self.all_ended(&accepted.tasks) => {
                // Nothing more is copied. With no blobs and no holders, the answer counts only this device's disk.
                self.with_complete_replicas(accepted.clone(), &[], &BTreeSet::new(), 0, Duration::ZERO).await
            }
        };

        // The client gets its answer, so the guard must cancel nothing.
        cancel_guard.1.clear();
        Ok(answer)
    }

    /// The devices that could store the blobs of tasks, the best first.
    async fn hosts_for(&self, tasks: &[NewTask], named: &[BlobRef]) -> Result<Vec<DeviceId>, DriverError> {
        let first = tasks.iter().map(|task| &task.spec).find(|spec| spec.all_blobs().next().is_some()).cloned();
        let look = self.query(move |driver| {
            let view = driver.core.view();
            (replica_hosts(view, first.as_ref()), DepartureRisk::of_all(view))
        });
        let (hosts, risks) = look.await?;

        let mut hosts = self.blobs().nearest_first(named, hosts).await;
        hosts.sort_by_key(|host| risks.get(host));
        Ok(hosts)
    }

    /// Sends the records of the tasks to `holders`, the other devices that have stored the blobs. The answer counts only the
    /// disks that have both records and blobs. `copies` is the wanted number of such disks besides this device's.
    async fn with_complete_replicas(
        &self,
        mut accepted: AcceptedTasks,
        named: &[BlobRef],
        holders: &BTreeSet<DeviceId>,
        copies: usize,
        time: Duration,
    ) -> AcceptedTasks {
        let mut complete = self.share_records(&accepted.tasks, named, holders, time).await;

        // A holder may fail before it has stored the records. The blobs then go to a device that already has the records.
        // The first of `accepted.disks` is this device, so it is skipped here and kept below.
        let others = accepted.disks.iter().skip(1).filter(|device| !holders.contains(*device));
        let others: Vec<_> = others.copied().take(copies.saturating_sub(complete.len())).collect();
        complete.extend(self.blobs().replicate_to(named, &others, time).await);

        accepted.disks.truncate(1);
        accepted.disks.extend(complete);
        accepted.least = accepted.disks.len();
        accepted
    }
}

fn total_bytes(blobs: &BlobRepository, named: &[BlobRef]) -> u64 {
    named.iter().filter_map(|blob| blobs.total_bytes(&blob.hash)).sum()
}

/// Turns long payloads into blobs and fetches all named blobs. Returns the blobs, and the pins that protect them
/// until a record names them.
pub async fn stage(
    blobs: &BlobRepository,
    tasks: &mut [NewTask],
) -> Result<(Vec<BlobRef>, Vec<PinGuard>), DriverError> {
    let limit = blobs.payload_bytes_max();
    for (index, task) in tasks.iter().enumerate() {
        let bytes = task.payload.len() as u64;
        if bytes > limit {
            return Err(DriverError::PayloadTooLarge { index, bytes, limit });
        }
    }

    let mut named = BTreeSet::new();
    let mut pins = Vec::new();
    for task in tasks {
        if task.payload.len() > PAYLOAD_BYTES_MAX {
            let payload = std::mem::take(&mut task.payload);
            let bytes = Some(payload.len() as u64);
            task.spec.payload_blob = Some(blobs.put(&payload[..], bytes, limit).await.map_err(DriverError::blob)?);
            task.payload = Bytes::default();
        }

        for blob in task.spec.payload_blob.iter_mut().chain(&mut task.spec.blobs) {
            pins.push(blobs.pin([blob.hash]));
            // The submitter may not know the length of a blob, so its reference is replaced by the store's.
            *blob = blobs.ensure(blob.hash, None).await.map_err(DriverError::blob)?;

            let is_new = named.insert(*blob);
            // A blob may list further blobs, its members. It is whole when those are here too.
            if is_new && !blobs.is_whole(&blob.hash) {
                blobs.ensure_with_members(blob.hash, None).await.map_err(|failed| DriverError::blob(failed.error))?;
            }
        }
    }
    Ok((named.into_iter().collect(), pins))
}

/// Whether a task needs a blob that it does not name, so that nothing copies it to the devices that store the task.
pub fn reads_unnamed_blobs(task: &NewTask) -> bool {
    let is_named = |hash| task.spec.blobs.iter().any(|blob| blob.hash == hash);
    !blobs_read(&task.spec.task_type, &task.payload).into_iter().all(is_named)
}
