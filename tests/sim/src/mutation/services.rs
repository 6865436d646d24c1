//! Mutations of how services are kept.

use super::HuntTarget::Scene;
use super::mutations;

mutations! {
    "a rising load is not foreseen" breaks "33m" in Scene("service-forecast") => {
        "service/forecast.rs": "Some(ReplicaLoad::Busy) => " => "Some(ReplicaLoad::Busy) if !MUTANT => ";
    }

    "noise counts as a trend" breaks "33m" in Scene("service-forecast") => {
        "service/forecast.rs": "|| !rises_throughout(&demands) {" => "|| !MUTANT && !rises_throughout(&demands) {";
        "service/forecast.rs": "if (count - 2) * explained <" => "if !MUTANT && (count - 2) * explained <";
    }

    "a replica moves at once" breaks "33l" in Scene("service-moves") => {
        "service/keeper.rs": "delay_ms, _) => delay_ms," => "delay_ms, _) => if MUTANT { 0 } else { delay_ms },";
    }

    "a replica stays on a slow device" breaks "33l" in Scene("service-moves") => {
        "service/moves.rs": "if is_slowest &&" => "if is_slowest && !MUTANT &&";
    }

    "a replica stays on a crowded device" breaks "33l" in Scene("service-moves") => {
        "service/moves.rs": "usage_ppm > CROWDED_PPM &&" => "usage_ppm > CROWDED_PPM && !MUTANT &&";
    }

    "the replica with the highest number goes first" breaks "33d" in Scene("service-moves") => {
        "service/keeper.rs": "Reverse((works, it.is_ready, speed, score))" => "(!MUTANT).then_some(Reverse((works, it.is_ready, speed, score)))";
    }

    "an update counts the numbers of removed replicas" breaks "33e" in Scene("service-range-update") => {
        "service/keeper.rs": "let first_number = if min < max" => "let first_number = if !MUTANT && min < max";
    }

    "a replica that is not busy counts as quiet" breaks "33k" in Scene("service-load") => {
        "service/scaling.rs": "const fn of_percent(percent: u64) -> Self {"
            => "fn of_percent(percent: u64) -> Self { let percent = if MUTANT && percent < 75 { 0 } else { percent };";
    }

    "a busy service gets no further replica" breaks "33k" in Scene("service-load") => {
        "service/scaling.rs": "let grows = is_busy" => "let grows = !MUTANT && is_busy";
    }

    "a command beside a replica waits for a credit" breaks "33j" in Scene("beside-a-replica") => {
        "coordinator/place.rs": "self.place_beside();" => "if !MUTANT { self.place_beside(); }";
    }

    "a command beside a replica waits for a slot" breaks "33j" in Scene("beside-a-replica") => {
        "holder/run.rs": "if is_beside(entry.spec()) {" => "if !MUTANT && is_beside(entry.spec()) {";
    }

    "a silent holder of a service is waited for" breaks "33a" in Scene("service-losses") => {
        "coordinator/next_action.rs": "let patience = if is_replica(self.entry.spec()) {" => "let patience = if is_replica(self.entry.spec()) && !MUTANT {";
    }

    "two replicas of a service share a device" breaks "33b" in Scene("service-scaling") => {
        "service.rs": "(self.revision == other.revision || shares_files)" => "(self.revision == other.revision && !MUTANT || shares_files)";
    }

    "two revisions of a service write the same files" breaks "33b" in Scene("service-updates") => {
        "service.rs": "spec.required_permissions.contains(\"write_files\")" => "!MUTANT && spec.required_permissions.contains(\"write_files\")";
    }

    "two revisions of a service take the same port" breaks "33b" in Scene("service-fixed-port") => {
        "service.rs": "|| has_port(other)" => "|| !MUTANT && has_port(other)";
    }

    "a service stays on the devices that store any task" breaks "33c" in Scene("service-on-the-last-device") => {
        "service/keeper.rs": "*to != view.me() && is_concerned(" => "*to != view.me() && !MUTANT && is_concerned(";
    }

    "a surplus replica of a service stays" breaks "33d" in Scene("service-in-a-split") => {
        "service/keeper.rs": "staying.iter().skip(count)" => "staying.iter().skip(if MUTANT { usize::MAX } else { count })";
    }

    "the replicas of a removed service stay" breaks "33d" in Scene("service-scaling") => {
        "service/keeper.rs": "orphans.iter().map(" => "orphans.iter().filter(|_| !MUTANT).map(";
    }

    "a service stops before its new revision is ready" breaks "33e" in Scene("service-updates") => {
        "service/keeper.rs": "skip(count.saturating_sub(ready))" => "skip(count.saturating_sub(if MUTANT { staying.len() } else { ready }))";
    }

    "a service stays on a device that drains" breaks "33e" in Scene("service-updates") => {
        "service/keeper.rs": "record.capacity.blocked.contains(&Blocked::Draining)" => "!MUTANT && record.capacity.blocked.contains(&Blocked::Draining)";
    }

    "a service makes no room for its new revision" breaks "33f" in Scene("service-updates") => {
        "service/keeper.rs": "let is_calm = steps" => "let is_calm = !MUTANT && steps";
    }

    "a service stops before its new software is installed" breaks "33f" in Scene("service-installs") => {
        "service/keeper.rs": "has_software(next.spec, &at.capacity)" => "MUTANT || has_software(next.spec, &at.capacity)";
    }

    "a service makes room twice for one replica" breaks "33f" in Scene("service-updates") => {
        "service/keeper.rs": "let is_outdated = online" => "let is_outdated = !MUTANT && online";
    }

    "a device that cannot run a service takes back its update" breaks "33f" in Scene("service-half-updated") => {
        "service/keeper.rs": "let has_moved = staying" => "let has_moved = !MUTANT && staying";
    }

    "a service forgets its previous revision during the trial" breaks "33g" in Scene("service-dying-update") => {
        "service/keeper.rs": "!it.stage.is_on_trial()" => "(MUTANT || !it.stage.is_on_trial())";
    }

    "a service keeps a revision that dies on trial" breaks "33g" in Scene("service-dying-update") => {
        "service/keeper.rs": "it.stage == ReplicaStage::Died" => "!MUTANT && it.stage == ReplicaStage::Died";
    }

    "a sleeping service keeps its room" breaks "33h" in Scene("service-asleep") => {
        "reservation.rs": "let may_borrow = !is_replica(spec);" => "let may_borrow = !MUTANT && !is_replica(spec);";
    }

    "a service wakes without room" breaks "33h" in Scene("service-asleep") => {
        "holder/reserved.rs": "if self.active_tasks() == 0 {" => "if MUTANT || self.active_tasks() == 0 {";
    }

    "a service keeps a failing revision that it made room for" breaks "33f" in Scene("service-updates") => {
        "service/keeper.rs": "if is_short && ready == 0" => "if is_short && !MUTANT && ready == 0";
    }
}
