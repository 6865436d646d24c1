//! The promises of the protocol, one file each, named as a sentence. Each check takes the world and returns what is
//! wrong; this file decides when it runs.

mod attempts;
mod copies;
mod membership;
mod placement;
mod records;
mod services;
mod suspension;
mod traffic;
mod volumes;

use self::batch_reports_are_true::BatchSnapshot;
use crate::clock::TrueMicros;
use crate::oracle::{DeviceSet, ObservedStart};
use crate::volumes::VolumeWorld;
use crate::world::{SimDevice, SimWorld};
pub use attempts::*;
pub use copies::*;
pub use membership::*;
pub use placement::*;
use rc_scheduler::{
    CommandReply, Effect, Epoch, Fact, FactRecord, FoundTask, SettledFact, StartAttempt, Status, StopReason, TaskId,
};
pub use records::*;
pub use services::*;
pub use suspension::*;
pub use traffic::*;
pub use volumes::*;

/// The result of a check; the error describes the broken promise.
pub type CheckResult = Result<(), String>;

macro_rules! require {
    ($world:ident, $name:ident $(, $arg:expr)*) => {
        if let Err(text) = $name::check($world $(, $arg)*) {
            $world.fail(stringify!($name), text);
        }
    };
}

/// Checks before a command gets a volume.
pub(crate) fn volume_used(world: &mut VolumeWorld, device: usize) {
    require!(world, a_command_never_starts_on_an_older_volume, device);
}

/// Checks when a restore has begun a term.
pub(crate) fn volume_restored(world: &mut VolumeWorld, device: usize) {
    require!(world, a_restore_can_be_undone, device);
}

/// Checks a volume after healing.
pub(crate) fn volume_settled(world: &mut VolumeWorld) {
    require!(world, a_volume_loses_no_write);
    require!(world, writes_set_aside_never_return);
    require!(world, a_volume_stays_with_the_side_that_stayed);
    require!(world, a_volume_ends_with_one_home_and_its_copies);
}

/// Checks before an attempt starts.
pub(crate) fn before_start(world: &mut SimWorld, start: &StartAttempt, started: ObservedStart) {
    require!(world, a_lease_is_started_once, start, started);
    require!(world, a_task_reported_cancelled_never_starts, start, started);
    require!(world, a_task_starts_after_its_dependencies, start, started);
    require!(world, one_fault_at_a_time_never_two_holders_at_once, start, started);
    require!(world, only_reported_tasks_are_purged, start, started);
    require!(world, a_retry_waits_as_long_as_asked, start, started);
    require!(world, a_free_slot_goes_to_the_urgent_task, start, started);
    require!(world, only_working_handlers_take_slots, started);
    require!(world, at_most_one_copy_runs_beside_an_attempt, start, started);
    require!(world, a_task_is_placed_by_current_readings, start, started);
    require!(world, a_device_runs_one_replica_of_a_revision, start, started);
    require!(world, one_attempt_has_a_volume, start, started);
    require!(world, a_task_goes_to_its_data, start, started);
    require!(world, a_task_goes_to_the_fastest_idle_device, start, started);
    require!(world, a_copy_that_nobody_asked_for_is_harmless, start, started);
    if let Err(text) = a_copy_never_runs_on_battery::starts(world, start, started) {
        world.fail("a_copy_never_runs_on_battery", text);
    }
    require!(world, an_isolated_device_stops_before_others_start, start, started);
    if let Err(text) = a_reclaimed_device_lets_go_of_its_work::starts(world, start, started) {
        world.fail("a_reclaimed_device_lets_go_of_its_work", text);
    }
    if let Err(text) = a_device_that_was_away_overrules_nothing::starts(world, start, started) {
        world.fail("a_device_that_was_away_overrules_nothing", text);
    }
    if let Err(text) = only_a_harmless_command_lends_its_slot::starts(world, start, started) {
        world.fail("only_a_harmless_command_lends_its_slot", text);
    }
    if let Err(text) = an_overloaded_device_starts_nothing::starts(world, start, started) {
        world.fail("an_overloaded_device_starts_nothing", text);
    }
}

/// Checks an effect before it is carried out.
pub(crate) fn effect(world: &mut SimWorld, device: usize, effect: &Effect) {
    require!(world, news_does_not_go_from_all_to_all, device, effect);
    require!(world, a_returning_device_gets_a_record_once, effect);
    require!(world, a_slow_crowd_loses_nobody, device, effect);
    require!(world, a_starting_crowd_loses_nobody, device, effect);
}

/// Checks an attempt that is about to be suspended.
pub(crate) fn suspended(world: &mut SimWorld, device: usize, task: TaskId) {
    require!(world, only_a_harmless_command_lends_its_slot, device, task);
    require!(world, a_lender_runs_between_two_loans, device, task);
}

/// Checks the rests and loans of all devices, periodically.
pub(crate) fn suspensions(world: &mut SimWorld) {
    if !world.devices.iter().any(SimDevice::suspends) {
        return;
    }

    require!(world, a_resting_device_runs_nothing);
    require!(world, a_list_is_never_ahead_of_its_holder);
    require!(world, no_command_stays_suspended_in_vain);
    require!(world, no_task_waits_long_for_a_slot);
    for device in 0..world.n() {
        require!(world, a_device_never_exceeds_its_slots, device);
    }
}

/// Checks an attempt that is told to stop.
pub(crate) fn stopped(world: &mut SimWorld, device: usize, task: TaskId, epoch: Epoch, why: StopReason) {
    require!(world, a_command_gives_way_only_for_a_reason, device, task, epoch, why);
    require!(world, a_short_silence_costs_no_work, device, task, epoch, why);
    require!(world, an_older_attempt_wins_only_with_more_work, device, task, epoch, why);
    require!(world, a_device_that_was_away_overrules_nothing, device, task, why);
    the_result_is_what_a_fenced_resource_keeps::stopped(world, device, task, epoch, why);
}

/// Checks after a device's attempts changed.
pub(crate) fn after_attempt(world: &mut SimWorld, device: usize) {
    require!(world, a_device_never_exceeds_its_slots, device);
    require!(world, reservations_never_exceed_the_device, device);
    require!(world, no_more_commands_compute_than_cores, device);
}

/// Checks a fact that a device of a certified cluster writes.
pub(crate) fn written(world: &mut SimWorld, device: usize, task: TaskId, fact: &Fact) {
    require!(world, roles_bind_whatever_a_device_says, device, task, fact);
}

/// Checks the number of a task that a device accepts.
pub(crate) fn numbered(world: &mut SimWorld, device: usize, task: TaskId, number: u64) {
    if let Err(text) = a_restored_device_repeats_nothing::accepts(world, device, task, number) {
        world.fail("a_restored_device_repeats_nothing", text);
    }
}

/// Checks after a lease was written.
pub(crate) fn leased(world: &mut SimWorld, granter: usize, to: usize, task: TaskId, epoch: Epoch) {
    require!(world, finished_work_is_not_repeated, granter, task, epoch);
    require!(world, a_device_is_not_leased_more_than_it_takes, to);
    require!(world, a_suspension_counts_toward_no_timeout, granter, to, task, epoch);
    require!(world, submitters_take_turns, granter, task);
    require!(world, urgent_tasks_are_not_passed_over, granter, task, epoch);
    require!(world, the_longest_tasks_of_a_batch_start_first, granter, task, epoch);
    require!(world, a_device_that_failed_a_task_gets_it_last, granter, task, epoch);
}

/// Checks after a copy was leased.
pub(crate) fn copied(world: &mut SimWorld, granter: usize, task: TaskId, epoch: Epoch) {
    require!(world, a_copy_is_only_made_of_a_straggler_that_asked, granter, task, epoch);
    if let Err(text) = at_most_one_copy_runs_beside_an_attempt::leased(world, granter, task, epoch) {
        world.fail("at_most_one_copy_runs_beside_an_attempt", text);
    }
}

/// Checks after an attempt crashed its device.
pub(crate) fn taken_down(world: &mut SimWorld, task: TaskId) {
    require!(world, a_task_that_crashes_devices_fails, task);
}

/// Checks after a device decided a task.
pub(crate) fn settled(world: &mut SimWorld, device: usize, task: TaskId, settled: &SettledFact) {
    require!(world, only_real_crashes_fail_a_task, device, task, settled);
    require!(world, a_suspension_fails_no_command, task, settled);
    require!(world, a_task_fails_when_its_devices_have_left, device, task, settled);
    if let Err(text) = a_task_starts_after_its_dependencies::check_end(world, task, settled) {
        world.fail("a_task_starts_after_its_dependencies", text);
    }
}

/// Checks before a device submits the task of a due time.
pub(crate) fn a_due_time_comes(world: &mut SimWorld, device: usize, script: usize) {
    require!(world, no_due_time_runs_twice_without_a_split, device, script);
    require!(world, a_paused_schedule_submits_nothing, device, script);
}

/// Checks before a device submits a run, also one that a user starts.
pub(crate) fn a_run_begins(world: &mut SimWorld, device: usize, script: usize) {
    require!(world, runs_of_a_schedule_do_not_overlap, device, script);
}

/// Checks after a device has looked at the service.
pub(crate) fn service_kept(world: &mut SimWorld) {
    require!(world, each_side_runs_the_count_of_the_newest_revision);
    require!(world, a_command_beside_a_replica_waits_for_no_slot);
    require!(world, replicas_follow_the_load_without_swinging);
    require!(world, only_a_rising_load_adds_a_replica_ahead);
    require!(world, a_replica_moves_to_the_better_device_and_rests);
    require!(world, a_service_is_never_short_of_replicas_for_long);
    require!(world, a_stop_frees_the_room_that_was_foreseen);
}

/// Checks after the program of a sleeping replica has started again.
pub(crate) fn replica_woke(world: &mut SimWorld, device: usize) {
    require!(world, a_device_never_exceeds_its_slots, device);
    require!(world, reservations_never_exceed_the_device, device);
}

/// Checks after a device has looked at the catalog.
pub(crate) fn catalog_kept(world: &mut SimWorld) {
    require!(world, the_catalog_is_what_users_asked_for);
}

/// Checks the answer to a submit.
pub(crate) fn accepted(world: &mut SimWorld, device: usize, script: usize, task: TaskId, disks: DeviceSet) {
    if let Err(text) = reports_name_disks_that_have_the_task::accepted(world, device, script, task, disks) {
        world.fail("reports_name_disks_that_have_the_task", text);
    }
}

/// Checks a device that drops a record or replaces it by a tombstone.
pub(crate) fn purged(world: &mut SimWorld, device: usize, task: TaskId) {
    require!(world, a_held_batch_is_not_purged, device, task);
    require!(world, a_result_waits_for_its_owner, device, task);
    only_reported_tasks_are_purged::purges(world, device, task);
}

/// Checks a reported end.
pub(crate) fn told(world: &mut SimWorld, device: usize, task: TaskId) {
    let record = world.devices[device].core.as_ref().and_then(|core| core.view().record(task).cloned());
    match record {
        Some(record) => {
            if !record.resolve().status().is_terminal() {
                let text = format!(
                    "d{device} reports {} as settled, but its record says {}",
                    world.names.t(task),
                    record.resolve().status()
                );
                world.fail("a_settled_event_comes_with_its_end", text);
            }
            told_record(world, device, task, &record);
        }
        None => world
            .fail("a_settled_event_comes_with_its_end", format!("d{device} has no record of {}", world.names.t(task))),
    }
}

/// Checks a record that a client sees.
pub(crate) fn told_record(world: &mut SimWorld, device: usize, task: TaskId, record: &FactRecord) {
    if world.certified.void.contains(&task) {
        return;
    }
    require!(world, a_result_names_its_attempt, device, task, record);
    let told = a_reported_end_never_changes_without_a_split::read(world, device, task, record);
    let Some(told) = told else { return };
    require!(world, a_task_reported_cancelled_does_not_run, task, &told);
    if let Err(text) = reports_name_disks_that_have_the_task::told(world, task, &told) {
        world.fail("reports_name_disks_that_have_the_task", text);
    }
    match a_reported_end_never_changes_without_a_split::check(world, task, &told) {
        Ok(excused) => world.oracle.excused += u64::from(excused),
        Err(text) => world.fail("a_reported_end_never_changes_without_a_split", text),
    }
    world.oracle.told.entry((task, told.settled.round)).or_default().push(told);
}

/// Checks a status that a client is told.
pub(crate) fn told_status(world: &mut SimWorld, device: usize, task: TaskId, status: Status) {
    if !status.is_terminal() {
        return;
    }
    let record = world.devices[device].core.as_ref().and_then(|core| core.view().record(task).cloned());
    if let Some(record) = record.filter(|record| record.resolve().status() == status) {
        told_record(world, device, task, &record);
    }
}

/// Checks an answer about a batch.
pub(crate) fn told_batch(
    world: &mut SimWorld,
    device: usize,
    first: usize,
    asked: &BatchSnapshot,
    reply: &CommandReply,
) {
    match batch_reports_are_true::check(world, device, first, asked, reply) {
        Ok(Some(statuses)) => _ = world.batch_reads.insert((first, device), statuses),
        Ok(None) => {}
        Err(text) => world.fail("batch_reports_are_true", text),
    }
}

/// Checks a list of open tasks, requested at `since`.
pub(crate) fn told_open(world: &mut SimWorld, device: usize, since: TrueMicros, tasks: &[FoundTask]) {
    require!(world, lists_show_the_latest_state, device, since, tasks);
}

/// Checks the answer that no member has a task, for a query sent at `since`.
pub(crate) fn told_not_found(world: &mut SimWorld, device: usize, command: u64, since: TrueMicros, task: TaskId) {
    let accepted = world.oracle.accepted.get(&task).filter(|accepted| accepted.at <= since);
    let Some(accepted) = accepted.filter(|_| !world.oracle.purged.contains_key(&task)) else { return };
    // Only one of two hosts with the same key is asked, and it does not know what the other accepted.
    let duplicates = DeviceSet::of(world.n(), |i| world.duplicate_of(i).is_some());
    if accepted.disks.0 & !duplicates.0 == 0 {
        return;
    }
    let text = format!("d{device} answers command {command} that no member has the task, but it was accepted");
    // Devices that have met no one who knows the others are the whole cluster as far as they can know.
    let known = known_from(world, device);
    let asked = |i: usize| known.0 & !duplicates.0 & (1 << i) != 0 && world.is_in(device, i);
    let had = |i: usize| asked(i) && world.devices[i].disk.facts(task).next().is_some();
    if (0..world.n()).any(had) && !(0..world.n()).any(|i| world.is_gone(i)) {
        world.fail("no_acked_task_is_lost_while_a_disk_that_stored_it_lives", text);
    }
}

/// The device, the members it knows, those that they know, and so on.
fn known_from(world: &SimWorld, device: usize) -> DeviceSet {
    let mut known = DeviceSet(1 << device);
    loop {
        let next = DeviceSet::of(world.n(), |i| {
            known.0 & (1 << i) != 0
                || (0..world.n()).any(|j| {
                    let core = world.devices[j].core.as_ref().filter(|_| known.0 & (1 << j) != 0);
                    core.is_some_and(|core| core.view().members().get(world.devices[i].id).is_some())
                })
        });
        if next == known {
            return known;
        }
        known = next;
    }
}
