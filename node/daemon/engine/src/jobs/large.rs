//! Stores a batch with more tasks than a device should hold in memory at once. Its tasks are cut into parts, and each
//! part becomes a compressed blob. The batch itself consists of tasks that never run: first its manifest, then one for
//! each part, which keeps the blob. So it is accepted as a whole, and survives devices as any batch does.
//!
//! [`release`](super::release) submits the parts one after the other, each as a batch with an id derived from that of
//! the whole. All tasks have idempotency keys, so they are the same whichever device submits them.

pub(super) mod parts;
pub(super) mod release;

use super::submit::submission::{PlaceError, answer, is_barrier, place_in, refusal};
use super::submit::unfit::RequirementGroups;
use crate::handle::NodeApi;
use crate::jobs::batch::state::BatchState;
use crate::operations::ClusterOperations;
use crate::operations::keys::check_key;
use crate::software::operations::ChosenLocks;
use crate::submit::SubmitOptions;
use crate::submit::convert::convert_part;
use parts::{LargeBatchManifest, PART_BYTES, PartSize, never_run, pack, stored_bytes};
use rc_node_base::blocking::compute;
use rc_node_base::clock;
use rc_node_driver::handle::pending::AcceptedTasks;
use rc_node_driver::submit::stage;
use rc_node_model::api::{BatchAccepted, BatchHead, InvalidRequest, TASKS_PER_REQUEST_MAX, TaskRequest, new_batch_id};
use rc_node_model::catalog::BATCH_PART_KEPT_AS;
use rc_node_model::conventions::blobs_read;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::reports::DriverError;
use rc_node_model::task::guest_mark::mark_guest;
use rc_node_store::blobs::{BlobRepository, PinGuard};
use rc_scheduler::{BLOBS_PER_TASK_MAX, BatchId, BlobRef, CommandRefusal, NewTask, TaskId, TaskSpec};
use release::submit_part;
use std::collections::BTreeSet;

/// Most parts: their sizes must fit into the manifest's payload.
const PARTS_MAX: usize = 2_000;

/// Takes the requests of a large batch, and holds at most one part of them in memory.
pub(super) struct LargeBatchWriter<'a, N> {
    cluster: &'a ClusterOperations<N>,
    blobs: &'a BlobRepository,
    head: BatchHead,
    options: &'a SubmitOptions<'a>,
    of: PlaceError<'a>,
    batch: BatchId,
    /// The tasks of the next part, and their length.
    next: (Vec<NewTask>, usize),
    /// The ids of the tasks in all parts before it, in the order of the requests.
    ids: Vec<TaskId>,
    /// The first ones that are not barriers.
    first_ids: Vec<TaskId>,
    sizes: Vec<PartSize>,
    /// The task that keeps each part.
    system_tasks: Vec<NewTask>,
    /// The number of parts up to the last one with more blobs than a task can keep; they cannot wait.
    due_now: usize,
    pins: Vec<PinGuard>,
    kinds: RequirementGroups,
    locks: ChosenLocks,
}

impl<'a, N: NodeApi> LargeBatchWriter<'a, N> {
    pub(super) fn new(
        cluster: &'a ClusterOperations<N>,
        head: BatchHead,
        options: &'a SubmitOptions<'a>,
        of: PlaceError<'a>,
    ) -> Result<Self, ApiProblem> {
        let blobs = cluster
            .node()
            .blobs()
            .ok_or_else(|| InvalidRequest::new("tasks", "has too many for a node without blobs"))?;
        // The ids of the first tasks depend on that of the batch, so it cannot depend on all tasks.
        let batch = new_batch_id(options.key.map(|key| (key, &[][..])), clock::now().wall_ms).with_part(0);
        let (next, ids, first_ids, sizes, system_tasks, pins, kinds, locks) = Default::default();

        Ok(Self {
            cluster,
            blobs,
            head,
            options,
            of,
            batch,
            next,
            ids,
            first_ids,
            sizes,
            system_tasks,
            due_now: 1,
            pins,
            kinds,
            locks,
        })
    }

    fn key(&self, suffix: impl std::fmt::Display) -> String {
        self.options.key.map_or_else(|| format!("{}/{suffix}", self.batch), |key| format!("{key}/{suffix}"))
    }

    /// Adds requests that are numbered, and whose dependencies are resolved.
    pub(super) async fn add(&mut self, requests: Vec<TaskRequest>) -> Result<(), ApiProblem> {
        let before = self.ids.len() + self.next.0.len();
        let of = self.of;
        let of = |error, index| of(error, before + index);
        let guest = self.cluster.guest_of(None).await?;
        for (index, mut task) in
            convert_part(self.cluster, (requests, before), &mut self.locks, &of).await?.into_iter().enumerate()
        {
            if self.options.key.is_none() && task.spec.idempotency_key.replace(self.key(before + index)).is_some() {
                let why = "cannot be set for a task of a batch this large; give the batch a key";
                return Err(of(InvalidRequest::new("idempotency_key", why), index).into());
            }
            guest.into_iter().for_each(|guest| mark_guest(&mut task.spec, guest));
            self.next.1 += stored_bytes(&task);
            self.next.0.push(task);
            if self.next.0.len() == TASKS_PER_REQUEST_MAX || self.next.1 >= PART_BYTES {
                self.store_part().await?;
            }
        }
        Ok(())
    }

    async fn store_part(&mut self) -> Result<(), ApiProblem> {
        let (mut tasks, _) = std::mem::take(&mut self.next);
        if self.sizes.len() == PARTS_MAX {
            return Err(
                InvalidRequest::new("tasks", format!("has more than {PARTS_MAX} parts of {PART_BYTES} bytes")).into()
            );
        }

        let (mut blobs, mut pins) = stage(self.blobs, &mut tasks).await?;
        // Until a task is submitted, only its part can keep the blobs that it reads without naming them.
        let mut unnamed: BTreeSet<_> =
            tasks.iter().flat_map(|it| blobs_read(&it.spec.task_type, &it.payload)).collect();
        blobs.iter().for_each(|blob| _ = unnamed.remove(&blob.hash));
        pins.push(self.blobs.pin(unnamed.iter().copied()));
        blobs.extend(unnamed.iter().filter_map(|hash| self.blobs.here(hash)));

        let packed = compute(usize::MAX, || self.seal(&mut tasks).map(|()| pack(&tasks)))?;
        let part = self.blobs.put(&packed[..], Some(packed.len() as u64), u64::MAX).await?;
        self.pins.extend(pins.into_iter().chain([self.blobs.pin([part.hash])]));
        if blobs.len() >= BLOBS_PER_TASK_MAX {
            blobs = Vec::new();
            self.due_now = self.sizes.len();
        }

        let blobs: Vec<BlobRef> = [part].into_iter().chain(blobs).collect();
        let idempotency_key = Some(self.key(format_args!("part-{}", self.sizes.len())));
        let spec = TaskSpec { blobs, idempotency_key, ..never_run(BATCH_PART_KEPT_AS) };
        self.system_tasks.push(NewTask::new(spec, b"{}"[..].into()));
        Ok(())
    }

    /// Completes the tasks of the next part, so that their ids are known.
    fn seal(&mut self, tasks: &mut [NewTask]) -> Result<(), InvalidRequest> {
        place_in(self.batch.with_part(self.sizes.len() as u16 + 1), tasks);
        let mut size = PartSize(0, 0);
        for task in tasks {
            task.spec.after.extend(task.after_new.drain(..).filter_map(|place| self.ids.get(place as usize)));
            let id = task
                .keyed_id()
                .map_err(|error| (self.of)(InvalidRequest::new("task", error.to_string()), self.ids.len()));
            let id = id?.unwrap_or_default();
            self.ids.push(id);
            if is_barrier(task) {
                size.1 += 1;
                continue;
            }

            size.0 += 1;
            self.kinds.add(task);
            self.first_ids.extend((self.first_ids.len() < TASKS_PER_REQUEST_MAX).then_some(id));
        }

        self.sizes.push(size);
        Ok(())
    }

    /// Submits the batch, and the tasks of its first part or of all.
    pub(super) async fn submit(mut self, all_now: bool) -> Result<BatchAccepted, ApiProblem> {
        if !self.next.0.is_empty() {
            self.store_part().await?;
        }

        // The manifest has a key of its own, which a small batch with the same key does not use.
        if let (Some(_), Some(node)) = (self.options.key, self.cluster.node().driver_handle())
            && let Some(first) = self.first_ids.first()
        {
            check_key(node, &self.key(0), *first).await.map_err(refusal)?;
        }

        let mut digest = blake3::Hasher::new();
        compute(usize::MAX, || self.ids.iter().for_each(|id| _ = digest.update(&id.0)));
        let manifest =
            LargeBatchManifest { batch: self.batch, parts: self.sizes.clone(), digest: digest.finalize().to_string() };
        let mut first = manifest.task();
        first.spec.idempotency_key = Some(self.key("batch"));
        first.spec.extra = self.head.encode_sorted();

        let mut system_tasks: Vec<_> = [first].into_iter().chain(std::mem::take(&mut self.system_tasks)).collect();
        place_in(self.batch, &mut system_tasks);
        let due_now = if all_now { self.sizes.len() } else { self.due_now };
        self.first_ids.truncate(self.sizes[..due_now].iter().map(|size| size.0 as usize).sum());

        let exists = self.exists(&manifest).await?;
        system_tasks.truncate(if exists { 1 } else { usize::MAX });
        let accepted = if exists {
            self.cluster.submit_once(system_tasks, self.options.disks, None).await?
        } else {
            self.cluster.node().submit(system_tasks, self.options.disks).await?
        };
        for number in 1..=if exists { 0 } else { due_now } {
            let manifest = accepted.tasks[0];
            let system_task = accepted.tasks[number];
            let part = self.batch.with_part(number as u16);
            if let Err(problem) = submit_part(self.cluster, manifest, system_task, part, self.options.disks).await {
                // A repeated request would get the cancelled batch, so this one stays, and its parts follow later.
                if self.options.key.is_some() && ErrorCode::from_word(&problem.code) != Some(ErrorCode::KeyConflict) {
                    self.first_ids.clear();
                    break;
                }
                drop(super::cancel_all(self.cluster, self.batch).await);
                return Err(problem);
            }
        }

        let accepted = AcceptedTasks { tasks: self.first_ids, ..accepted };
        Ok(answer(self.cluster, self.batch, self.head, accepted, &self.kinds, None).await)
    }

    /// Whether the batch was submitted before under its key; an error if that one has other tasks.
    async fn exists(&self, manifest: &LargeBatchManifest) -> Result<bool, ApiProblem> {
        let Some(_) = self.options.key else { return Ok(false) };
        match BatchState::first_task(self.cluster, self.batch).await {
            Ok(first) if LargeBatchManifest::of(&first).as_ref() == Some(manifest) => Ok(true),
            Ok(first) => Err(refusal(DriverError::Refused(CommandRefusal::KeyConflict { earlier: first.id }))),
            // A device that does not answer may have it. Then this one submits the same tasks again.
            Err(problem) if ErrorCode::from_word(&problem.code) != Some(ErrorCode::Stopping) => Ok(false),
            Err(problem) => Err(problem),
        }
    }
}
