//! Executes one run: work and faults, then healing, then checks that everything has settled correctly.

use crate::class::FaultClass;
use crate::clock::{SECOND, TrueMicros};
use crate::fault::{CALM_BEFORE, TimedFault};
use crate::invariants::one_fault_at_a_time_never_two_holders_at_once::{STOPS_WITHIN, overlaps};
use crate::invariants::{self, CheckResult};
use crate::plan::RunPlan;
use crate::scenario::Scenario;
use crate::trace::TraceDetail;
use crate::world::{InvariantFailure, RunStats, SimWorld};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Virtual seconds in which everything must settle after healing.
const SETTLE_SECONDS: u64 = 600;

/// The result of a run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RunReport {
    /// Hash of all events of the run.
    pub hash: u64,
    /// The promise that was broken, if one was.
    pub failure: Option<InvariantFailure>,
    /// Statistics.
    pub stats: RunStats,
    /// Number of broken promises that are excused by a split of the network.
    pub excused: u64,
    /// Number of accepted tasks.
    pub accepted: usize,
    /// The last lines of the trace, if they were recorded.
    pub tail: Vec<String>,
}

/// Runs a plan.
#[must_use]
pub fn run(plan: &RunPlan, detail: TraceDetail, filter: Option<String>) -> RunReport {
    live_and_report(SimWorld::new(plan.clone(), detail, filter))
}

/// Runs a scenario.
#[must_use]
pub fn play(scenario: &Scenario, detail: TraceDetail, filter: Option<String>) -> RunReport {
    live_and_report(SimWorld::of(scenario, detail, filter))
}

fn live_and_report(mut world: SimWorld) -> RunReport {
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| live(&mut world))) {
        let text = panic
            .downcast_ref::<String>()
            .cloned()
            .or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()))
            .unwrap_or_default();
        world.failure = None;
        world.fail("a_core_never_panics", text);
    }
    RunReport {
        hash: world.trace.hash(),
        failure: world.failure.take(),
        stats: world.stats,
        excused: world.oracle.excused,
        accepted: world.oracle.accepted.len(),
        tail: world.trace.tail().map(str::to_owned).collect(),
    }
}

/// Runs a plan with these faults in place of those drawn from its class, after `prepare` has adjusted the world. The
/// class still determines which promises are checked.
///
/// # Errors
/// The promise that was broken.
pub fn stage(
    plan: &RunPlan,
    faults: Vec<TimedFault>,
    prepare: impl FnOnce(&mut SimWorld),
) -> Result<SimWorld, InvariantFailure> {
    let mut world = SimWorld::new(plan.clone(), TraceDetail::Hash, None);
    world.restage(faults);
    prepare(&mut world);
    world.enlist();
    live(&mut world);
    world.failure.take().map_or(Ok(world), Err)
}

fn live(world: &mut SimWorld) {
    let end = CALM_BEFORE + world.plan.seconds * SECOND;
    let mut at = 0;
    if let Some(told_by) = world.told_by {
        let told_by = told_by.min(end);
        while at < told_by && world.failure.is_none() {
            at = (at + 10 * SECOND).min(told_by);
            advance(world, at);
        }
        require(world, "every_task_has_ended_when_the_scene_says", |world| {
            invariants::every_task_has_ended_when_the_scene_says::check(world)
        });
        require(world, "an_annotation_reaches_every_copy", |world| {
            invariants::an_annotation_reaches_every_copy::check(world)
        });
        require(world, "a_shared_record_arrives_with_its_end", |world| {
            invariants::a_shared_record_arrives_with_its_end::check(world)
        });
    }
    while at < end && world.failure.is_none() {
        at = (at + 10 * SECOND).min(end);
        advance(world, at);
        require(
            world,
            "equal_facts_give_equal_bytes_and_answers",
            invariants::equal_facts_give_equal_bytes_and_answers::check,
        );
    }
    world.heal();
    let limit = end + SETTLE_SECONDS * SECOND;
    let mut calm = 0;
    while at < limit && world.failure.is_none() && calm < 2 {
        at += 2 * SECOND;
        advance(world, at);
        calm = if invariants::after_healing_everything_settles::open(world).is_empty() { calm + 1 } else { 0 };
    }
    require(
        world,
        "no_acked_task_is_lost_while_a_disk_that_stored_it_lives",
        invariants::no_acked_task_is_lost_while_a_disk_that_stored_it_lives::check,
    );
    require(
        world,
        "a_task_fails_when_its_devices_have_left",
        invariants::a_task_fails_when_its_devices_have_left::ended,
    );
    require(world, "after_healing_everything_settles", invariants::after_healing_everything_settles::check);
    require(world, "a_refused_submit_leaves_nothing", invariants::a_refused_submit_leaves_nothing::check);
    if world.failure.is_some() {
        return;
    }
    world.read_everything();
    at += 8 * SECOND;
    world.run_until(at);
    require(world, "a_restored_device_repeats_nothing", invariants::a_restored_device_repeats_nothing::check);
    require(world, "after_healing_everything_settles", invariants::after_healing_everything_settles::answers);
    require(
        world,
        "the_result_is_what_a_fenced_resource_keeps",
        invariants::the_result_is_what_a_fenced_resource_keeps::check,
    );
    require(world, "a_reported_success_stays", invariants::a_reported_success_stays::check);
    require(
        world,
        "a_device_that_was_away_overrules_nothing",
        invariants::a_device_that_was_away_overrules_nothing::ended,
    );
    require(world, "batch_reports_are_true", invariants::batch_reports_are_true::answers);
    require(world, "reclaiming_devices_changes_no_result", invariants::reclaiming_devices_changes_no_result::check);
    require(
        world,
        "the_largest_input_starts_first_on_a_fast_device",
        invariants::the_largest_input_starts_first_on_a_fast_device::check,
    );
    require(world, "an_outdated_handler_eats_no_job", invariants::an_outdated_handler_eats_no_job::check);
    require(world, "one_device_spoils_no_job", invariants::one_device_spoils_no_job::check);
    require(world, "no_guess_repeats_an_effect", invariants::no_guess_repeats_an_effect::check);
    require(world, "without_trouble_backups_waste_little", invariants::without_trouble_backups_waste_little::check);
    require(world, "a_lease_that_waits_for_cpu_is_not_late", invariants::a_lease_that_waits_for_cpu_is_not_late::check);
    require(world, "a_hungry_job_learns", invariants::a_hungry_job_learns::check);
    require(world, "waiting_for_data_costs_nothing", invariants::waiting_for_data_costs_nothing::check);
    require(world, "without_faults_every_task_starts_once", invariants::without_faults_every_task_starts_once::check);
    require(
        world,
        "a_missing_program_fails_no_task_that_another_device_can_run",
        invariants::a_missing_program_fails_no_task_that_another_device_can_run::check,
    );
    require(
        world,
        "equal_facts_give_equal_bytes_and_answers",
        invariants::equal_facts_give_equal_bytes_and_answers::check,
    );
    require(world, "budgets_facts_and_bytes_per_task", invariants::budgets_facts_and_bytes_per_task::check);
    if world.plan.class == FaultClass::Retention && world.failure.is_none() {
        // The longest retention, plus some time for devices that did not accept the task and for running time that was
        // not saved.
        world.run_until(at + 240 * SECOND);
        require(world, "ended_tasks_are_purged_everywhere", invariants::ended_tasks_are_purged_everywhere::check);
    }
    if world.plan.class == FaultClass::None && world.failure.is_none() {
        idle(world, at);
    }
}

/// Advances the time by at most ten seconds and sometimes compares the running attempts.
fn advance(world: &mut SimWorld, until: TrueMicros) {
    let before = world.stats.steps;
    while world.now < until && world.failure.is_none() {
        world.run_until((world.now + 2 * SECOND).min(until));
        require(
            world,
            "a_reclaimed_device_lets_go_of_its_work",
            invariants::a_reclaimed_device_lets_go_of_its_work::check,
        );
        require(world, "an_overloaded_device_starts_nothing", invariants::an_overloaded_device_starts_nothing::check);
        require(world, "no_lease_waits_for_a_replica", invariants::no_lease_waits_for_a_replica::check);
        require(
            world,
            "no_lease_waits_long_while_another_device_is_free",
            invariants::no_lease_waits_long_while_another_device_is_free::check,
        );
        require(world, "no_due_time_is_forgotten", invariants::no_due_time_is_forgotten::check);
        require(world, "without_faults_every_due_time_runs", invariants::without_faults_every_due_time_runs::check);
        require(world, "a_copy_never_runs_on_battery", invariants::a_copy_never_runs_on_battery::check);
        require(world, "a_revoked_device_stays_out", invariants::a_revoked_device_stays_out::check);
        require(world, "devices_in_contact_agree_who_belongs", invariants::devices_in_contact_agree_who_belongs::check);
        require(world, "the_phrase_has_the_last_word", invariants::the_phrase_has_the_last_word::check);
        require(
            world,
            "what_a_revoked_device_held_ends_elsewhere",
            invariants::what_a_revoked_device_held_ends_elsewhere::check,
        );
        require(world, "nothing_runs_long_after_its_end", invariants::nothing_runs_long_after_its_end::check);
        invariants::suspensions(world);
        let twice = overlaps(world);
        if !twice.is_empty() {
            world.run_until((world.now + STOPS_WITHIN).min(until));
            let still = overlaps(world).intersection(&twice).next().copied().filter(|_| world.now < until);
            require(world, "one_fault_at_a_time_never_two_holders_at_once", |world| match still {
                Some((task, a, b)) => {
                    Err(format!("{} runs at the same time under leases {a} and {b}", world.names.t(task)))
                }
                None => Ok(()),
            });
        }
    }
    let events = world.stats.steps - before;
    require(world, "devices_do_not_answer_each_other_for_ever", |world| {
        invariants::devices_do_not_answer_each_other_for_ever::check(world, events)
    });
}

/// Measures a cluster without work.
fn idle(world: &mut SimWorld, mut from: u64) {
    if world.plan.large {
        // Better readings come at no fixed pace (rule 19c), so the sensors stand still and the last ones are waited for.
        world.devices.iter_mut().for_each(|device| device.load = device.capacity.cpu_usage_ppm);
        from += 8 * world.n() as u64 * SECOND;
    }
    world.run_until(from + 60 * SECOND);
    let first = world.stats;
    world.run_until(from + 120 * SECOND);
    let second = world.stats;
    world.run_until(from + 180 * SECOND);
    let third = world.stats;
    require(world, "idle_traffic_is_constant", |w| {
        invariants::idle_traffic_is_constant::check(w, [first, second, third])
    });
}

fn require(world: &mut SimWorld, name: &'static str, check: impl Fn(&SimWorld) -> CheckResult) {
    if world.failure.is_none()
        && let Err(text) = check(world)
    {
        world.fail(name, text);
    }
}
