//! The facts about an attempt that its handler needs and that only the scheduler's view has.

use rc_node_handler::{AttemptScope, AttemptSettings, CacheScope, OtherDevice, RerunOptions};
use rc_node_model::capabilities::{
    CACHE_CAPABILITY, CHECKPOINT_CAPABILITY, HERE_CAPABILITY, PROJECTS_CAPABILITY, VOLUME_CAPABILITY,
};
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::conventions::{PURE_TASK_TYPES, is_followed, keeps_files};
use rc_node_model::guest_mark::marked_guest;
use rc_node_model::privacy::is_private;
use rc_node_model::task_data::{is_of_map, job_place};
use rc_node_model::task_limits::SandboxOptions;
use rc_node_model::task_metadata::TaskMetadata;
use rc_node_model::task_types::checkpoint::names_file;
use rc_node_model::task_types::volume::{reads_volume, short_hash};
use rc_node_model::warm::affinity_key;
use rc_node_store::blobs::TaskParties;
use rc_scheduler::schedule::RUN_KEY_PREFIX;
use rc_scheduler::service::is_replica;
use rc_scheduler::volume::{VOLUME_PREFIX, volume_permission, without_volume};
use rc_scheduler::{
    Capacity, DeviceId, DeviceRecord, Liveness, PlacementCandidate, RerunCause, SchedulerView, StartAttempt, TaskId,
    TaskTraits, fits_soon,
};

/// Most other devices that a command asks for their programs.
const OTHERS_MAX: usize = 8;

/// The settings of an attempt that starts now.
pub(super) fn of(
    (start, payload): (&StartAttempt, &[u8]),
    has_old_layout: bool,
    has: &Capacity,
    view: SchedulerView<'_>,
) -> AttemptSettings {
    if PURE_TASK_TYPES.contains(&start.spec.task_type.as_str()) {
        return AttemptSettings::default();
    }

    let scope = AttemptScope {
        is_for_guest: may_be_for_guest(start, view),
        guest: guest_of(start.task, view),
        is_private: view.members().is_certified() && is_private(&start.spec),
        may_read_volumes: may_read_volumes(start, view),
        volume: granted_volume(start, view),
        caches: cache_scope(start, view),
        warm: affinity_key(&start.spec, payload).and_then(|key| Some((key, warm_owner(start, view)?))),
        has_transient_results: has_transient_results(start, view),
        has_old_checkpoint: has_old_checkpoint(start, payload),
        has_old_layout,
    };
    AttemptSettings { scope, reruns: rerun_options(start, has, view), ..AttemptSettings::default() }
}

fn has_transient_results(start: &StartAttempt, view: SchedulerView<'_>) -> bool {
    let spec = &*start.spec;
    let may_run_again = !TaskTraits::of(spec).has_outside_effects();
    !keeps_files(spec) && is_of_map(spec) && (acceptor(start, view) == Some(view.me()) || may_run_again)
}

fn rerun_options(start: &StartAttempt, has: &Capacity, view: SchedulerView<'_>) -> RerunOptions {
    let spec = &*start.spec;
    let record = view.record(start.task);
    let submitter = acceptor(start, view);
    let failures = || record.into_iter().flat_map(|record| record.failures());
    let has_declined = |device| {
        let is_decline = |cause: RerunCause| cause.fault() == rc_scheduler::DeviceFault::Unable;
        failures().any(|(by, outcome)| by == device && outcome.cause().is_some_and(is_decline))
    };
    let moved = volume_permission(spec).map(|_| without_volume(spec));
    let could_run = |other: &&DeviceRecord| {
        fits_soon(moved.as_ref().unwrap_or(spec), &PlacementCandidate::new(other))
            && view.members().may_run(other.device)
            && !has_declined(other.device)
    };

    // The files that a task asks for may be only here.
    let stays = SandboxOptions::of(&spec.extra).wants_files();
    let mut peers = Vec::from_iter(view.peers().filter(|peer| peer.liveness == Liveness::Online && !stays));
    peers.sort_by_key(|peer| Some(peer.device) != submitter);
    let others = peers.iter().filter_map(|peer| view.device(peer.device)).filter(could_run).take(OTHERS_MAX);
    let (homes, others): (Vec<_>, Vec<_>) = others.partition(|_| moved.is_some());

    // The command has failed without its placeholder, too. On each further device, it would run twice for that.
    let has_had = |cause| failures().any(|(_, outcome)| outcome.cause() == Some(cause));
    let is_hopeless = has_had(RerunCause::Fallback)
        && (has_had(RerunCause::MissingProgram) || has_had(RerunCause::MissingInPipeline));

    let job = TaskTraits::in_job(spec, job_place(spec), false).job;
    // A task with a key does not say whether it is followed.
    let has_users_key = spec.idempotency_key.as_ref().is_some_and(|key| !key.starts_with(RUN_KEY_PREFIX));

    RerunOptions {
        is_streamed: job.is_none() && (is_followed(spec) || has_users_key),
        is_single: job.is_none(),
        has_named_devices: !spec.requirements.only_devices.is_empty(),
        traits: TaskTraits::of(spec),
        lacks_sandbox: !has.confines(),
        has_run_unsandboxed: record.is_some_and(|record| !view.were_failures_sandboxed(record)),
        is_repeated: failures().any(|(_, outcome)| outcome.cause() != Some(RerunCause::NotStarted)),
        others: others.iter().map(|it| OtherDevice { id: it.device, is_sandboxed: it.capacity.confines() }).collect(),
        other_homes: homes.iter().map(|it| it.device).collect(),
        submitter: submitter
            .filter(|_| spec.task_type == CommandPayload::TASK_TYPE && !is_replica(spec) && !is_hopeless),
        programs_version: TaskMetadata::programs_version(spec),
        job: job.unwrap_or_else(|| short_hash(&start.task.0)),
        ..RerunOptions::default()
    }
}

/// Whether 0.2.0 has stored a checkpoint that is a file by today's rule: later releases require a capability for that.
fn has_old_checkpoint(start: &StartAttempt, payload: &[u8]) -> bool {
    let requires = |name| start.spec.required_permissions.contains(name);
    let submitted = if start.inputs.is_empty() { payload } else { &start.payload[..] };
    requires(CHECKPOINT_CAPABILITY) && !requires(VOLUME_CAPABILITY) && names_file(&CommandPayload::decode(submitted))
}

fn acceptor(start: &StartAttempt, view: SchedulerView<'_>) -> Option<DeviceId> {
    Some(view.record(start.task)?.resolve().submitted?.by)
}

/// The members share their caches, and each guest has its own. A member with version 0.2.0 submits the parts of any large
/// batch unchecked, so they may be a guest's.
fn cache_scope(start: &StartAttempt, view: SchedulerView<'_>) -> Option<CacheScope> {
    let device = start.spec.required_permissions.contains(CACHE_CAPABILITY).then(|| acceptor(start, view))??;
    if !view.members().may_serve(device) {
        return Some(CacheScope::Guest(device));
    }

    Some(if checks_guests(view, device) || !view.members().is_certified() {
        CacheScope::Members
    } else {
        CacheScope::Nobody
    })
}

/// A guest's task gets no volume. A member with version 0.2.0 submits the replicas and large batches of guests unchecked.
fn granted_volume(start: &StartAttempt, view: SchedulerView<'_>) -> Option<String> {
    let name = volume_permission(&start.spec)?.strip_prefix(VOLUME_PREFIX)?;
    let device = acceptor(start, view)?;
    let members = view.members();
    (members.may_serve(device) && (!has_guests(view) || checks_guests(view, device))).then(|| name.to_owned())
}

/// Whether a task reads a volume that it does not have, and is no guest's. A member before 0.4.0 does not check such tasks.
fn may_read_volumes(start: &StartAttempt, view: SchedulerView<'_>) -> bool {
    let is_checked = |device| {
        let record = crate::software::driver::record_of(view, device);
        !is_of_map(&start.spec) && record.is_some_and(|it| it.capacity.permissions.contains(HERE_CAPABILITY))
    };
    let is_member = |device| view.members().may_serve(device) && (!has_guests(view) || is_checked(device));
    reads_volume(&start.spec) && acceptor(start, view).is_some_and(is_member)
}

fn has_guests(view: SchedulerView<'_>) -> bool {
    view.members().is_certified() && view.members().present().any(|device| !view.members().may_serve(device))
}

/// Members submit a guest's schedules, services and large batches, whose tasks have keys, and the commands of its agents.
fn may_be_for_guest(start: &StartAttempt, view: SchedulerView<'_>) -> bool {
    let is_passed_on = || start.spec.idempotency_key.is_some() || is_of_map(&start.spec);
    has_guests(view) && (is_passed_on() || acceptor(start, view).is_none_or(|device| !view.members().may_serve(device)))
}

/// The guest whose task this is.
pub(super) fn guest_of(task: TaskId, view: SchedulerView<'_>) -> Option<DeviceId> {
    let record = view.record(task)?;
    if !view.members().is_certified() {
        return None;
    }
    TaskParties::of(record, view.spec(task).and_then(marked_guest)).guest(|device| !view.members().may_serve(device))
}

fn checks_guests(view: SchedulerView<'_>, device: DeviceId) -> bool {
    let record = crate::software::driver::record_of(view, device);
    record.is_some_and(|record| record.capacity.permissions.contains(PROJECTS_CAPABILITY))
}

/// Only the tasks of the same submitter share a warm process.
fn warm_owner(start: &StartAttempt, view: SchedulerView<'_>) -> Option<String> {
    let named = start.spec.submitter.as_ref().map(|submitter| format!("{submitter:?}"));
    named.or_else(|| Some(acceptor(start, view)?.to_string()))
}
