//! Mutations of the rules for suspended commands and lent slots.

use super::HuntTarget::Scene;
use super::mutations;

mutations! {
    "a resting device stops its commands" breaks "27d" in Scene("a-long-rest") => {
        "holder/reclaim.rs": "if stays &&" => "if !MUTANT && stays &&";
    }

    "a resting device keeps running its commands" breaks "27d" in Scene("a-long-rest") => {
        "holder/reclaim.rs": "self.suspend(task, SuspensionCause::Policy);" => "if !MUTANT { self.suspend(task, SuspensionCause::Policy); }";
    }

    "commands stay suspended after a rest" breaks "27d" in Scene("a-long-rest") => {
        "holder/reclaim.rs": "self.lift_suspension(task, SuspensionCause::Policy);" => "if !MUTANT { self.lift_suspension(task, SuspensionCause::Policy); }";
    }

    "all commands resume although the limit of tasks was lowered" breaks "27d" in Scene("a-long-rest") => {
        "holder/reclaim.rs": "self.holder.occupied_slots(slots) > slots" => "!MUTANT && self.holder.occupied_slots(slots) > slots";
    }

    "a command with a checkpoint stays on a resting device" breaks "27d" in Scene("rests-and-loans") => {
        "suspension.rs": "!spec.required_permissions.contains(CHECKPOINT_CAPABILITY)" => "(MUTANT || !spec.required_permissions.contains(CHECKPOINT_CAPABILITY))";
    }

    "a command resumes when one of its causes has ended" breaks "27d" in Scene("rests-and-loans") => {
        "holder/suspend.rs": "!suspension.causes.is_empty()" => "!MUTANT && !suspension.causes.is_empty()";
    }

    "a suspension counts toward the timeout" breaks "27d" in Scene("past-the-timeout") => {
        "coordinator/next_action.rs": "is_suspended { now }" => "!MUTANT && is_suspended { now }";
    }

    "a past suspension counts toward the timeout" breaks "27d" in Scene("a-long-rest") => {
        "coordinator/suspended.rs": "entry.note_suspension(&note, self.env.now());" => "if !MUTANT { entry.note_suspension(&note, self.env.now()); }";
    }

    "a suspension counts as run time" breaks "27d" in Scene("rests-and-loans") => {
        "holder/suspend.rs": "run.suspended_for = run.suspended_for + length;" => "if !MUTANT { run.suspended_for = run.suspended_for + length; }";
    }

    "sleep counts as run time" breaks "27d" in Scene("resting-after-sleep") => {
        "core.rs": "self.discount_sleep(now.mono.since(planned));" => "if !MUTANT { self.discount_sleep(now.mono.since(planned)); }";
    }

    "a coordinator does not wait for the list after a split" breaks "27d" in Scene("resting-in-a-split") => {
        "coordinator/suspended.rs": "reunited > MonoTime(0)" => "!MUTANT && reunited > MonoTime(0)";
    }

    "a suspended command gets no copy" breaks "27e" in Scene("resting-for-good") => {
        "holder/give_way.rs": "has_waited && " => "!MUTANT && has_waited && ";
    }

    "a suspended command stays although its copy is ahead" breaks "27e" in Scene("resting-for-good") => {
        "holder/give_way.rs": "self.is_behind(task)" => "!MUTANT && self.is_behind(task)";
    }

    "a suspended command gives way to any copy" breaks "27e" in Scene("resting-for-good") => {
        "holder/give_way.rs": "contains(&task) && self.has_less_work(task, &rival)" => "contains(&task) && (MUTANT || self.has_less_work(task, &rival))";
    }

    "of two suspended attempts, the one with more work gives way" breaks "27e" in Scene("both-rest") => {
        "holder/give_way.rs": "is_suspended() && self.has_less_work(task, &rival)" => "is_suspended() && (MUTANT || self.has_less_work(task, &rival))";
    }

    "a suspended command never moves" breaks "27e" in Scene("resting-for-good") => {
        "holder/give_way.rs": "self.has_waited_enough(*task)" => "!MUTANT && self.has_waited_enough(*task)";
    }

    "a suspended command moves without a wait" breaks "27e" in Scene("resting-for-good") => {
        "holder/give_way.rs": "self.env.now().since(suspension.since) < wait" => "!MUTANT && self.env.now().since(suspension.since) < wait";
    }

    "a suspended command waits although it has only just begun" breaks "27e" in Scene("resting-for-good") => {
        "holder/give_way.rs": "self.moves_at_once(task)" => "!MUTANT && self.moves_at_once(task)";
    }

    "the wait of a suspended command does not grow" breaks "27e" in Scene("resting-in-turn") => {
        "holder/give_way.rs": "100 << times_given_back(entry)" => "100 << if MUTANT { 0 } else { times_given_back(entry) }";
    }

    "a suspended command moves shortly before its hours" breaks "27e" in Scene("resting-for-hours") => {
        "holder/give_way.rs": "until.is_some_and(" => "!MUTANT && until.is_some_and(";
    }

    "a suspended command keeps memory that is needed" breaks "27e" in Scene("resting-without-memory") => {
        "holder/give_way.rs": "self.is_memory_needed(*task)" => "!MUTANT && self.is_memory_needed(*task)";
    }

    "an urgent task borrows no slot" breaks "27f" in Scene("behind-a-map") => {
        "suspension/loan.rs": "lender.priority < self.spec.priority" => "!MUTANT && lender.priority < self.spec.priority";
    }

    "a job without a slot borrows none" breaks "27f" in Scene("behind-a-map") => {
        "suspension/loan.rs": "keeps_a_slot).then_some" => "!MUTANT && keeps_a_slot).then_some";
    }

    "a job borrows although it has a slot" breaks "27f" in Scene("behind-a-map") => {
        "suspension/loan.rs": "!self.has_slot" => "(MUTANT || !self.has_slot)";
    }

    "a task borrows from a more urgent one" breaks "27f" in Scene("rests-and-loans") => {
        "suspension/loan.rs": "lender.priority == self.spec.priority" => "(MUTANT || lender.priority == self.spec.priority)";
    }

    "a job lends its only slot" breaks "27f" in Scene("no-lender") => {
        "suspension/loan.rs": "self.slots_of(lender) > chosen" => "MUTANT || self.slots_of(lender) > chosen";
    }

    "a slot is lent without memory for both" breaks "27f" in Scene("no-lender") => {
        "suspension/loan.rs": "!self.fits_in_memory(has)" => "!MUTANT && !self.fits_in_memory(has)";
    }

    "a command with a grant lends its slot" breaks "27f" in Scene("no-lender") => {
        "suspension.rs": "TaskTraits::of(spec).grant.is_none()" => "(MUTANT || TaskTraits::of(spec).grant.is_none())";
    }

    "a command with a GPU lends its slot" breaks "27f" in Scene("no-lender") => {
        "suspension.rs": "!spec.requirements.requires_gpu" => "(MUTANT || !spec.requirements.requires_gpu)";
    }

    "a command with a cache lends its slot" breaks "27f" in Scene("no-lender") => {
        "suspension.rs": "!spec.required_permissions.contains(CACHE_CAPABILITY)" => "(MUTANT || !spec.required_permissions.contains(CACHE_CAPABILITY))";
    }

    "a command with a terminal or pipes lends its slot" breaks "27f" in Scene("no-lender") => {
        "suspension.rs": "spec.required_permissions.contains(*it)" => "!MUTANT && spec.required_permissions.contains(*it)";
    }

    "a device with one slot lends it" breaks "27f" in Scene("no-lender") => {
        "holder/lend.rs": "!may_overlap" => "!MUTANT && !may_overlap";
    }

    "a lender is suspended although the owner has set no number of tasks" breaks "27f" in Scene("beside-a-map") => {
        "holder/lend.rs": "if must_suspend {" => "if MUTANT || must_suspend {";
    }

    "a command with a grant does not share its slot" breaks "27f" in Scene("beside-a-map") => {
        "holder/lend.rs": "if capacity.has_task_limit() { may_lend" => "if MUTANT || capacity.has_task_limit() { may_lend";
    }

    "any number of tasks share one slot" breaks "27f" in Scene("beside-a-map") => {
        "holder/lend.rs": "self.holder.shared_slots.contains_key(&task)" => "!MUTANT && self.holder.shared_slots.contains_key(&task)";
    }

    "a slot stays shared after its borrower has ended" breaks "27f" in Scene("beside-a-map") => {
        "holder/lend.rs": "self.holder.end_sharing(self.devices.own().capacity.max_concurrent_tasks);" => "if !MUTANT { self.holder.end_sharing(self.devices.own().capacity.max_concurrent_tasks); }";
    }

    "an overloaded device lends no slot" breaks "27f" in Scene("behind-a-map") => {
        "holder/run.rs": "self.offers_loans() => None" => "!MUTANT && self.offers_loans() => None";
    }

    "a borrower waits in the line of a map" breaks "27f" in Scene("behind-input-data") => {
        "queue/class.rs": "self.batch_key.is_none()" => "!MUTANT && self.batch_key.is_none()";
    }

    "a borrower is leased ahead to a device that lends nothing" breaks "27f" in Scene("behind-input-data") => {
        "coordinator/place.rs": "self.skip_devices_without_loan(entry, &mut offers);" => "if !MUTANT { self.skip_devices_without_loan(entry, &mut offers); }";
    }

    "a borrower that fetches its data holds up all loans" breaks "27f" in Scene("a-slow-borrower") => {
        "coordinator/borrow.rs": "!is_same_job" => "!MUTANT && !is_same_job";
    }

    "a lender resumes without a free slot" breaks "27f" in Scene("behind-a-map") => {
        "holder/lend.rs": "if self.has_room_to_resume(task)" => "if MUTANT || self.has_room_to_resume(task)";
    }

    "the same lender gets every returned slot" breaks "27f" in Scene("a-stream-of-borrowers") => {
        "holder/lend.rs": "self.holder.suspended[task].since" => "(!MUTANT).then_some(self.holder.suspended[task].since)";
    }

    "a lender is owed no run time" breaks "27f" in Scene("a-stream-of-borrowers") => {
        "holder/lend.rs": "run.repaid_at = now + debt.min(DEBT_MAX);" => "if !MUTANT { run.repaid_at = now + debt.min(DEBT_MAX); }";
    }

    "a lender waits for the end of its borrower" breaks "27f" in Scene("long-borrowers") => {
        "holder/long_commands.rs": "self.take_turn();" => "if !MUTANT { self.take_turn(); }";
    }

    "a failure after a suspension counts" breaks "27g" in Scene("hung-up-in-a-rest") => {
        "holder/run.rs": "if run.is_disturbed {" => "if !MUTANT && run.is_disturbed {";
    }

    "isolation repeats the effects of a command that fails" breaks "27g" in Scene("hung-up-in-sleep") => {
        "holder/disturbed.rs": "|| is_harmless)" => "|| MUTANT || is_harmless)";
    }

    "a harmless command fails after isolation" breaks "27g" in Scene("hung-up-in-sleep") => {
        "holder/disturbed.rs": "let is_harmless = " => "let is_harmless = !MUTANT && ";
    }
}
