//! Mutations of the rules for tasks whose devices crash.

use super::HuntTarget::{Class, Scene};
use super::mutations;

mutations! {
    "crashes with a task are not counted" breaks "24a" in Scene("a-task-that-crashes-devices") => {
        "coordinator/crash.rs": "let crashes = crashes(env, peers, record);" => "let crashes = if MUTANT { 0 } else { crashes(env, peers, record) };";
    }

    "a task returns to a device that crashed with it" breaks "23a" in Scene("tasks-that-fail-on-one-device") => {
        "coordinator/offer.rs": "died.into_iter().map(" => "died.into_iter().filter(|_| !MUTANT).map(";
    }

    "a task returns to a device that failed it" breaks "23a" in Scene("tasks-that-fail-on-one-device") => {
        "coordinator/offer.rs": "LeaseEnd::Finished(outcome) if !outcome.is_ok() =>" => "LeaseEnd::Finished(outcome) if !outcome.is_ok() && !MUTANT =>";
    }

    "a device whose disk does not work keeps its tasks" breaks "27b" in Scene("a-full-disk-under-running-tasks") => {
        "coordinator/next_action.rs": "Some(since) => overrun.min(since.max(seen) + self.env.config().patience)," => "Some(since) if !MUTANT => overrun.min(since.max(seen) + self.env.config().patience), Some(_) => overrun,";
    }

    "a submit waits until a full disk has room" breaks "16" in Scene("a-disk-fills-up-under-submits") => {
        "core.rs": "            if !healthy {
                self.refuse" => "            if !healthy && !MUTANT {
                self.refuse";
    }

    "a full disk keeps the tasks of a refused submit" breaks "16" in Scene("a-disk-fills-up-under-submits") => {
        "handler/submit.rs": "!entry.is_stored() && entry.acceptors()" => "!MUTANT && !entry.is_stored() && entry.acceptors()";
    }

    "a device with a full disk lists states that are over" breaks "17" in Scene("a-full-disk-and-an-absent-device") => {
        "handler/query.rs": "!is_disk_healthy && self.is_kept_elsewhere(task)" => "!is_disk_healthy && !MUTANT && self.is_kept_elsewhere(task)";
    }

    "a task fails while the devices that can run it are out of reach" breaks "24c" in Scene("cut-off-without-the-program") => {
        "coordinator/reruns.rs": "|since| self.env.now() < since" => "|since| !MUTANT && self.env.now() < since";
    }

    "a device's own fault counts against the task" breaks "24c" in Scene("a-device-without-the-program") => {
        "coordinator/reruns.rs": "match outcome.cause() {" => "match outcome.cause().filter(|_| !MUTANT) {";
    }

    "a task waits for devices that have left" breaks "24e" in Class(crate::FaultClass::Leave) => {
        "coordinator/departed.rs": "if gone.is_empty() ||" => "if MUTANT || gone.is_empty() ||";
    }

    "a task that names no device waits for one that has left" breaks "24e" in Scene("the-only-device-leaves") => {
        "session/members.rs": "if !had_left &&" => "if !MUTANT && !had_left &&";
    }

    "a device that is offline counts as gone" breaks "24e" in Scene("the-only-device-leaves") => {
        "coordinator/departed.rs": "&& members.has_left(device) &&" => "&& (MUTANT || members.has_left(device)) &&";
    }
}
