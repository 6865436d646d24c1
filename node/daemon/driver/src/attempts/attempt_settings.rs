//! Collects from the scheduler's view the settings that the handler of an attempt needs.
//!
//! A *guest* is a device of a certified cluster whose role is restricted, such as `submit-only`: `may_serve` is false for
//! it. In this file, a *member* is any other device. Members submit some tasks on behalf of guests. So several
//! settings depend on the [checks](GuestChecks) that the task's acceptor has made.

use rc_node_handler::{AttemptScope, AttemptSettings, CacheScope, OtherDevice, RerunOptions};
use rc_node_model::capabilities::CACHE_CAPABILITY;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::conventions::{PURE_TASK_TYPES, is_followed, keeps_files};
use rc_node_model::job::JobRef;
use rc_node_model::stored_forms::{DefinitionForm, GuestChecks};
use rc_node_model::task::guest_mark::marked_guest;
use rc_node_model::task::limits::SandboxOptions;
use rc_node_model::task::metadata::TaskMetadata;
use rc_node_model::task::privacy::is_private;
use rc_node_model::task::warm::affinity_key;
use rc_node_model::task_types::volume::{reads_volume, short_hash};
use rc_node_store::blobs::TaskParties;
use rc_scheduler::service::is_replica;
use rc_scheduler::volume::{VOLUME_PREFIX, volume_permission, without_volume};
use rc_scheduler::{
    AttemptOutcome, Capacity, DeviceFault, DeviceId, DeviceRecord, Fact, FactRecord, Liveness, PlacementCandidate,
    RerunCause, SchedulerView, StartAttempt, TaskId, TaskSpec, TaskTraits, fits_soon,
};

/// Limit on the other devices that a command asks for their programs.
const OTHERS_MAX: usize = 8;

/// The settings of an attempt that starts now. `form` is that of its schedule or service.
pub(crate) fn of(
    start: &StartAttempt,
    payload: &[u8],
    form: DefinitionForm,
    capacity: &Capacity,
    view: SchedulerView<'_>,
) -> AttemptSettings {
    if PURE_TASK_TYPES.contains(&start.spec.task_type.as_str()) {
        return AttemptSettings::default();
    }

    let scope = AttemptScope {
        is_for_guest: may_be_for_guest(start, view),
        guest: guest_of(start.task, view),
        is_own_job: is_own_job(start, view),
        is_private: view.members().is_certified() && is_private(&start.spec),
        may_read_volumes: may_read_volumes(start, view),
        volume: granted_volume(start, view),
        caches: cache_scope(start, view),
        warm: affinity_key(&start.spec, payload).and_then(|key| Some((key, warm_owner(start, view)?))),
        has_transient_results: has_transient_results(start, view),
        has_single_directory: form.has_single_directory(),
    };
    AttemptSettings { scope, reruns: rerun_options(start, capacity, view), ..AttemptSettings::default() }
}

/// See [`AttemptScope::is_own_job`]. Any device submits the runs of schedules and the replicas of services.
pub fn is_own_job(start: &StartAttempt, view: SchedulerView<'_>) -> bool {
    let is_scheduled = JobRef::of(&start.spec).is_scheduled();
    let is_for_others = is_scheduled || is_replica(&start.spec) || guest_of(start.task, view).is_some();
    acceptor(start, view) == Some(view.me()) && !is_for_others
}

/// See [`AttemptScope::has_transient_results`].
fn has_transient_results(start: &StartAttempt, view: SchedulerView<'_>) -> bool {
    let spec = &*start.spec;
    let may_run_again = !TaskTraits::of(spec).has_outside_effects();
    !keeps_files(spec)
        && JobRef::of(spec).is_map_command()
        && (acceptor(start, view) == Some(view.me()) || may_run_again)
}

fn rerun_options(start: &StartAttempt, capacity: &Capacity, view: SchedulerView<'_>) -> RerunOptions {
    let spec = &*start.spec;
    let record = view.record(start.task);
    let submitter = acceptor(start, view);

    let mut others = Vec::new();
    let mut other_homes = Vec::new();
    // A task with a volume runs only where the volume is. So other devices are no candidates for a rerun, but only
    // possible new homes for the volume.
    if volume_permission(spec).is_some() {
        let candidates = rerun_candidates(start, &without_volume(spec), submitter, view);
        other_homes.extend(candidates.iter().map(|other| other.device));
    } else {
        for other in rerun_candidates(start, spec, submitter, view) {
            others.push(OtherDevice { id: other.device, is_sandboxed: other.capacity.confines() });
        }
    }

    // A placeholder stands in for a program that only other devices have, and notices when the command starts it. If
    // none of those devices can take the command, it runs again without the placeholder (`Fallback`). If it has missed
    // a program even then, placeholders would only make it run twice on each further device.
    let placeholders_are_useless = has_failed_with(record, RerunCause::Fallback)
        && (has_failed_with(record, RerunCause::MissingProgram)
            || has_failed_with(record, RerunCause::MissingInPipeline));
    let may_get_placeholders =
        spec.task_type == CommandPayload::TASK_TYPE && !is_replica(spec) && !placeholders_are_useless;

    // `job` does not depend on `is_bulk`.
    let is_bulk = false;
    let job = TaskTraits::in_job(spec, JobRef::of(spec).placement(), is_bulk).job;
    // A task with an idempotency key does not say whether its submitter follows the output, so that is assumed. The
    // keys of a schedule's runs do not count, because they are not a user's.
    let has_users_key = spec.idempotency_key.is_some() && !JobRef::of(spec).is_scheduled();

    RerunOptions {
        is_streamed: job.is_none() && (is_followed(spec) || has_users_key),
        is_single: job.is_none(),
        has_named_devices: !spec.requirements.only_devices.is_empty(),
        traits: TaskTraits::of(spec),
        lacks_sandbox: !capacity.confines(),
        has_run_unsandboxed: record.is_some_and(|record| !view.were_failures_sandboxed(record)),
        is_repeated: failures(record).any(|(_, outcome)| outcome.cause() != Some(RerunCause::NotStarted)),
        is_alone: view.runs_alone(start.task),
        may_have_lacked_memory: [RerunCause::SuspectedKill, RerunCause::OutOfMemory]
            .into_iter()
            .any(|cause| has_failed_with(record, cause)),
        has_room_for_kill: has_room_for_kill(start, view),
        others,
        other_homes,
        submitter,
        may_get_placeholders,
        programs_version: TaskMetadata::programs_version(spec),
        job: job.unwrap_or_else(|| short_hash(&start.task.0)),
        audience: match JobRef::of(spec).map(start.task) {
            Some(run) => short_hash(&run.0),
            None => job.filter(|_| !JobRef::of(spec).is_watch_command()).unwrap_or_else(|| short_hash(&start.task.0)),
        },
        ..RerunOptions::default()
    }
}

/// See [`RerunOptions::has_room_for_kill`].
fn has_room_for_kill(start: &StartAttempt, view: SchedulerView<'_>) -> bool {
    let Some(record) = view.record(start.task) else { return false };
    let kills = [RerunCause::Kill, RerunCause::SuspectedKill, RerunCause::OutOfMemory, RerunCause::SuspectedMemory];
    let was_killed = kills.into_iter().any(|cause| has_failed_with(Some(record), cause));

    // Each lease that has not failed may count towards the crash limit: this one, and those whose devices were lost.
    let leases = record.facts().filter(|fact| matches!(fact, Fact::Leased(_))).count();
    let crashes_max = leases.saturating_sub(record.failures().count());
    let limit = start.spec.retry.crash_limit as usize;
    !was_killed && (limit == 0 || crashes_max < limit)
}

/// The other online devices that could run the task, with the submitter first. They have to fit `required`, which is
/// the task's spec without its volume.
fn rerun_candidates<'a>(
    start: &StartAttempt,
    required: &TaskSpec,
    submitter: Option<DeviceId>,
    view: SchedulerView<'a>,
) -> Vec<&'a DeviceRecord> {
    // The files that a task asks for may exist only on this device.
    if SandboxOptions::of(&start.spec.extra).wants_files() {
        return Vec::new();
    }

    let record = view.record(start.task);
    let mut peers: Vec<_> = view.peers().filter(|peer| peer.liveness == Liveness::Online).collect();
    peers.sort_by_key(|peer| Some(peer.device) != submitter);

    peers
        .iter()
        .filter_map(|peer| view.device(peer.device))
        .filter(|other| fits_soon(required, &PlacementCandidate::new(other)))
        .filter(|other| view.members().may_run(other.device) && !has_declined(record, other.device))
        .take(OTHERS_MAX)
        .collect()
}

/// The failed attempts of a task, each with its device.
fn failures(record: Option<&FactRecord>) -> impl Iterator<Item = (DeviceId, &AttemptOutcome)> {
    record.into_iter().flat_map(FactRecord::failures)
}

fn has_failed_with(record: Option<&FactRecord>, cause: RerunCause) -> bool {
    failures(record).any(|(_, outcome)| outcome.cause() == Some(cause))
}

/// Whether a device has reported that it is unable to run the task.
fn has_declined(record: Option<&FactRecord>, device: DeviceId) -> bool {
    failures(record)
        .filter(|(failed_on, _)| *failed_on == device)
        .any(|(_, outcome)| outcome.cause().is_some_and(|cause| cause.fault() == DeviceFault::Unable))
}

/// The device that has accepted the task from its submitter.
fn acceptor(start: &StartAttempt, view: SchedulerView<'_>) -> Option<DeviceId> {
    Some(view.record(start.task)?.resolve().submitted?.by)
}

/// The members share their caches, and each guest has its own. In a certified cluster, the unchecked task of a member may
/// be a guest's, and therefore shares no cache.
fn cache_scope(start: &StartAttempt, view: SchedulerView<'_>) -> Option<CacheScope> {
    if !start.spec.required_permissions.contains(CACHE_CAPABILITY) {
        return None;
    }

    let device = acceptor(start, view)?;
    Some(if !view.members().may_serve(device) {
        CacheScope::Guest(device)
    } else if guest_checks(view, device).of_volumes_and_caches || !view.members().is_certified() {
        CacheScope::Members
    } else {
        CacheScope::Nobody
    })
}

/// The name of the volume that the task asks for; `None` if the task may be a guest's. If the cluster has guests, that
/// includes the unchecked tasks of members.
fn granted_volume(start: &StartAttempt, view: SchedulerView<'_>) -> Option<String> {
    let name = volume_permission(&start.spec)?.strip_prefix(VOLUME_PREFIX)?;
    let device = acceptor(start, view)?;
    let members = view.members();
    let is_of_member =
        members.may_serve(device) && (!has_guests(view) || guest_checks(view, device).of_volumes_and_caches);
    is_of_member.then(|| name.to_owned())
}

/// Whether the task reads a volume that it does not hold, and certainly does not come from a guest.
fn may_read_volumes(start: &StartAttempt, view: SchedulerView<'_>) -> bool {
    if !reads_volume(&start.spec) {
        return false;
    }
    let Some(device) = acceptor(start, view) else { return false };
    if !view.members().may_serve(device) {
        return false;
    }

    // A command of `map` may come from a guest's agent.
    !has_guests(view) || (!JobRef::of(&start.spec).is_map_command() && guest_checks(view, device).of_volume_readers)
}

fn has_guests(view: SchedulerView<'_>) -> bool {
    view.members().is_certified() && view.members().present().any(|device| !view.members().may_serve(device))
}

/// Whether a guest may have asked for the task. A member's task may be a guest's, too: members submit the schedules,
/// services and large batches of guests, whose tasks have keys, and the commands of their agents.
fn may_be_for_guest(start: &StartAttempt, view: SchedulerView<'_>) -> bool {
    if !has_guests(view) {
        return false;
    }

    let may_be_forwarded = start.spec.idempotency_key.is_some() || JobRef::of(&start.spec).is_map_command();
    may_be_forwarded || acceptor(start, view).is_none_or(|device| !view.members().may_serve(device))
}

/// The guest whose task this is.
pub fn guest_of(task: TaskId, view: SchedulerView<'_>) -> Option<DeviceId> {
    let record = view.record(task)?;
    if !view.members().is_certified() {
        return None;
    }
    TaskParties::of(record, view.spec(task).and_then(marked_guest)).guest(|device| !view.members().may_serve(device))
}

/// A device without a record counts as having checked nothing.
fn guest_checks(view: SchedulerView<'_>, device: DeviceId) -> GuestChecks {
    crate::report::record_of(view, device).map(|record| GuestChecks::of(&record.capacity)).unwrap_or_default()
}

/// A name for the task's submitter, because only tasks of the same submitter may share a warm process.
fn warm_owner(start: &StartAttempt, view: SchedulerView<'_>) -> Option<String> {
    match &start.spec.submitter {
        Some(submitter) => Some(format!("{submitter:?}")),
        None => Some(acceptor(start, view)?.to_string()),
    }
}
