//! Mutations of where volumes are.

use super::HuntTarget::{Scene, Volume};
use super::mutations;

mutations! {
    "two attempts have a volume" breaks "35a" in Scene("commands-with-a-volume") => {
        "holder/volumes.rs": "other != task &&" => "other != task && !MUTANT &&";
    }

    "an attempt goes on when its volume has moved" breaks "35a" in Scene("commands-with-a-volume") => {
        "holder/volumes.rs": "!listed.contains(volume)" => "!MUTANT && !listed.contains(volume)";
    }

    "the update of a service with a volume waits for ever" breaks "33b, 33f" in Scene("commands-with-a-volume") => {
        "service.rs": "volume_permission(spec).is_some()" => "!MUTANT && volume_permission(spec).is_some()";
    }

    "a command gets a volume before the others are asked" breaks "35a" in Volume("volume-old-home-boots-first") => {
        "volume/situation.rs": "self.online().all(|peer| peer.is_asked)" => "self.online().all(|peer| MUTANT || peer.is_asked)";
    }

    "a forced takeover of a volume loses to later moves" breaks "35b" in Volume("volume-forced") => {
        "volume/ledger.rs": "const fn rank(&self) -> (Reverse<u64>, u64, u64, DeviceId, u64) {\n        (Reverse(self.born), self.forced,"
            => "fn rank(&self) -> (Reverse<u64>, u64, u64, DeviceId, u64) { (Reverse(self.born), self.forced * u64::from(!MUTANT),";
    }

    "a home keeps its volume against a forced takeover" breaks "35e" in Volume("volume-forced") => {
        "volume/state.rs": "rival.forced == own.forced" => "(MUTANT || rival.forced == own.forced)";
        "volume/state.rs": "directory.note.generation = generation;" => "(directory.note.generation, directory.note.forced) = (generation, directory.note.forced + u64::from(MUTANT));";
    }

    "a volume is handed over without a last snapshot" breaks "35c" in Volume("volume-moves") => {
        "volume/keeper.rs": "here.user.is_none() && !state.needs_snapshot()" => "here.user.is_none() && (MUTANT || !state.needs_snapshot())";
    }

    "a volume is clean while its command runs" breaks "35g" in Volume("volume-moves") => {
        "volume/state.rs": "directory.is_dirty &= !is_final;" => "directory.is_dirty &= !(is_final || MUTANT);";
    }

    "a volume stays on a device that drains" breaks "35c" in Volume("volume-moves") => {
        "volume/keeper.rs": "(_, DeviceCondition::Draining) => runner" => "(_, DeviceCondition::Draining) if !MUTANT => runner";
    }

    "a volume is taken over without a failover" breaks "35d" in Volume("volume-stale-device-boots-first") => {
        "volume/keeper.rs": "failover_ms + turn * TURN_MS" => "failover_ms * u64::from(!MUTANT) + turn * TURN_MS";
    }

    "a volume goes to the laptop that was away" breaks "35e" in Volume("volume-commuting-laptop") => {
        "volume/state.rs": "with_me.len() > rival_company" => "with_me.len() > rival_company && !MUTANT";
        "volume/state.rs": "let wins_tie = has_written" => "let wins_tie = !MUTANT && has_written";
    }

    "a home that was off keeps its volume" breaks "35e" in Volume("volume-old-home-boots-first") => {
        "volume/state.rs": "here.awake_ms() >= failover_ms" => "(MUTANT || here.awake_ms() >= failover_ms)";
        "volume/state.rs": "if claims.is_eq()" => "if MUTANT || claims.is_eq()";
    }

    "the note of a volume keeps the company of its takeover" breaks "35e" in Volume("volume-home-goes-away") => {
        "volume/keeper.rs": "note.takeovers > 0" => "note.takeovers > 0 && !MUTANT";
    }

    "the note of a volume counts the company that its home has lost" breaks "35e" in Volume("volume-cut-off-unawares") => {
        "volume/state.rs": "let is_before_split = " => "let is_before_split = !MUTANT && ";
    }

    "a term of a volume brings back what was set aside" breaks "35e" in Volume("volume-two-takeovers") => {
        "volume/state.rs": "self.ledger.revives(rival, own)" => "!MUTANT && self.ledger.revives(rival, own)";
    }

    "a volume yields to an old copy because of what was set aside" breaks "35e" in Volume("volume-old-copy-returns") => {
        "volume/ledger.rs": "it.kept_up_to.unwrap_or(0)" => "it.kept_up_to.unwrap_or(0) * u64::from(!MUTANT)";
    }

    "the last writes to a lost volume are dropped" breaks "35f" in Volume("volume-failover") => {
        "volume/keeper.rs": "DirectoryStage::Lost if directory.is_dirty" => "DirectoryStage::Lost if directory.is_dirty && !MUTANT";
    }

    "the snapshots of a volume stay on its home" breaks "35g" in Volume("volume-moves") => {
        "volume/keeper.rs": "online < HOLDERS_WANTED" => "online < HOLDERS_WANTED - usize::from(MUTANT)";
    }

    "a directory of a volume that comes back is ignored" breaks "35h" in Volume("volume-mounted-late") => {
        "volume/state.rs": "gone.filter(|it| it.is_dirty)" => "gone.filter(|it| it.is_dirty && !MUTANT)";
    }

    "a device that is away takes a volume over" breaks "35d" in Volume("volume-glance-on-the-train") => {
        "volume/split.rs": "here.online().next().is_none() &&" => "!MUTANT && here.online().next().is_none() &&";
    }

    "a copy of a volume that nobody has used wins" breaks "35i" in Volume("volume-used-at-home") => {
        "volume/split.rs": "(has_rival(&facts.used_without)," => "(!MUTANT && has_rival(&facts.used_without),";
    }

    "a device in another network counts as one that stayed" breaks "35i" in Volume("volume-home-goes-away") => {
        "volume/split.rs": "|device: &DeviceId| self.networks" => "|device: &DeviceId| MUTANT || self.networks";
    }

    "a removal deletes the writes that its device has not seen" breaks "35j" in Volume("volume-removed-while-away") => {
        "volume/removal.rs": "note.unasked.contains" => "!MUTANT && note.unasked.contains";
    }

    "a volume stays on a device without room" breaks "35c" in Volume("volume-crowded") => {
        "volume/keeper.rs": "_ if here.me.is_full" => "_ if !MUTANT && here.me.is_full";
    }

    "a volume stays on a device that travels" breaks "35c" in Volume("volume-crowded") => {
        "volume/keeper.rs": "_ if here.me.travels" => "_ if !MUTANT && here.me.travels";
    }

    "a restore does not wait for the last snapshot" breaks "35k" in Volume("volume-restored") => {
        "volume/keeper.rs": "steps.extend(is_at_rest.then_some" => "steps.extend((MUTANT || is_at_rest).then_some";
    }

    "a volume goes on from an old backup" breaks "35h" in Volume("volume-old-backup") => {
        "volume/state.rs": "is_current && self.is_outdated(&directory)" => "is_current && !MUTANT && self.is_outdated(&directory)";
    }
}
