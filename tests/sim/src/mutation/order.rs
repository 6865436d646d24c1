//! Mutations of the rules for the order in which tasks start and the devices at which they wait.

use super::HuntTarget::Scene;
use super::mutations;

mutations! {
    "submitters do not take turns" breaks "22a" in Scene("two-submitters") => {
        "queue.rs": "turns.map_or(0, |turns| turns.of(share))" => "turns.filter(|_| !MUTANT).map_or(0, |turns| turns.of(share))";
    }

    "an idle submitter saves up turns" breaks "22a" in Scene("two-submitters") => {
        "queue/fair.rs": "self.ahead.get(&share).map_or(self.present, |at| self.present.max(*at))" => "self.ahead.get(&share).map_or(if MUTANT { 0 } else { self.present }, |at| if MUTANT { *at } else { self.present.max(*at) })";
    }

    "the shortest tasks of a batch go first" breaks "22b" in Scene("a-batch-of-long-and-short") => {
        "queue/rank.rs": "Self { length: Reverse(usual.unwrap_or(TimeSpan(u64::MAX)))," => "Self { length: Reverse(if MUTANT { TimeSpan(u64::MAX - usual.unwrap_or_default().0) } else { usual.unwrap_or(TimeSpan(u64::MAX)) }),";
    }

    "a batch has no lines of its own" breaks "22b" in Scene("a-batch-of-long-and-short") => {
        "queue.rs": "let class = class.with_batch(self.admit(class));" => "let class = class.with_batch(self.admit(class).filter(|_| !MUTANT));";
    }

    "slow devices are not skipped" breaks "22c" in Scene("a-batch-beside-a-slow-device") => {
        "coordinator/slow_devices.rs": "|end| end >= late &&" => "|end| !MUTANT && end >= late &&";
    }

    "urgent tasks leave slow devices to less urgent ones" breaks "22c" in Scene("urgent-among-others") => {
        "queue.rs": "Some(standing.class.priority) == least &&" => "(MUTANT || Some(standing.class.priority) == least) &&";
    }

    "the speed of devices is not learned" breaks "22c" in Scene("a-batch-beside-a-slow-device") => {
        "queue/runs.rs": "if *count > 0 &&" => "if *count > 0 && !MUTANT &&";
    }

    "less urgent tasks take the credits while urgent ones wait for an answer" breaks "22a" in Scene("urgent-among-others") => {
        "coordinator/place.rs": "        if asking.is_empty() {" => "        if asking.is_empty() || MUTANT {";
    }

    "tasks that this device cannot run reserve its slots" breaks "28" in Scene("tasks-that-no-device-can-run") => {
        "queue/line.rs": "LineState::Stuck(StuckReason { fits_here: false, .. }) => self.tasks.len()," => "LineState::Stuck(StuckReason { fits_here: false, .. }) if !MUTANT => self.tasks.len(),";
        "queue.rs": "self.stuck.iter().filter(|((why, _), _)| why.fits_here)" => "self.stuck.iter().filter(|((why, _), _)| MUTANT || why.fits_here)";
    }

    "idle slots in hand end the search for idle devices" breaks "28a" in Scene("exclusive-tasks") => {
        "coordinator/rebalance.rs": "if !moved ||" => "if !moved && !MUTANT || !MUTANT &&";
    }

    "an overloaded device keeps taking work" breaks "28b" in Scene("overload") => {
        "handler/capacity.rs": "        if self.holder.is_overloaded() {" => "        if self.holder.is_overloaded() && !MUTANT {";
    }

    "a device that other programs keep busy takes no work" breaks "28b" in Scene("overload") => {
        "core.rs": "SchedulerInput::Capacity(capacity) => self.handle_capacity(*capacity)," => "SchedulerInput::Capacity(capacity) => { if let Some(usage) = capacity.cpu_usage_ppm.filter(|usage| MUTANT && *usage > crate::device::OVERLOAD_PPM) { self.handle_own_usage(usage); } self.handle_capacity(*capacity); }";
    }

    "waiting leases are not asked back for an idle device" breaks "28a" in Scene("long-work-behind-short") => {
        "coordinator/rebalance.rs": "let count = free.min(from.waiting);" => "let count = free.min(from.waiting) * u32::from(!MUTANT);";
    }

    "free slots go to work that the device took ahead" breaks "28d" in Scene("urgent-behind-work-taken-ahead") => {
        "holder/run.rs": "        self.keep_slot();" => "        if !MUTANT { self.keep_slot(); }";
    }

    "a kept slot does not wait for the lease" breaks "28d" in Scene("urgent-behind-work-taken-ahead") => {
        "holder/run.rs": "if self.are_slots_kept_from(priority) {" => "if self.are_slots_kept_from(priority) && !MUTANT {";
    }

    "a holder hands no waiting leases back" breaks "28a" in Scene("long-work-behind-short") => {
        "holder/hand_back.rs": "if going.len() >= count {" => "if MUTANT || going.len() >= count {";
    }
}
