//! Mutations of who exchanges heartbeats in a large cluster, and of what the others believe.

use super::HuntTarget::Scene;
use super::mutations;

mutations! {
    "every device tells every other one of a member" breaks "19b" in Scene("news-among-many") => {
        "session/members.rs": "if from != self.me &&" => "if !MUTANT && from != self.me &&";
    }

    "every change of load goes to all devices" breaks "19b" in Scene("news-among-many") => {
        "handler/capacity.rs": "if !is_for_all {" => "if !is_for_all && !MUTANT {";
    }

    "readings of sensors go to all devices as often as changes of tasks" breaks "19c" in Scene("news-among-many") => {
        "handler/capacity.rs": "if can_wait {" => "if can_wait && !MUTANT {";
    }

    "worse readings go to devices that have not asked" breaks "19c" in Scene("readings-among-many") => {
        "handler/readings.rs": "self.devices.is_underrated_by(*peer)" => "MUTANT || self.devices.is_underrated_by(*peer)";
    }

    "better readings go to nobody" breaks "19c" in Scene("readings-among-many") => {
        "core.rs": "TimerKind::Readings => self.readings_due()," => "TimerKind::Readings => if !MUTANT { self.readings_due() },";
    }

    "a device grants room without its readings" breaks "19c" in Scene("readings-among-many") => {
        "core.rs": "if want.count > 0 {" => "if want.count > 0 && !MUTANT {";
    }

    "a coordinator asks every device that looks better" breaks "19c" in Scene("all-look-idle") => {
        "coordinator/place.rs": "self.peers.is_large() &&" => "!MUTANT && self.peers.is_large() &&";
    }

    "a device vouches for one that it does not listen to" breaks "19a" in Scene("a-silent-loss-among-many") => {
        "session/neighbours.rs": "if self.peers.ring.is_small || now < peer.echoed + isolated" => "if MUTANT || self.peers.ring.is_small || now < peer.echoed + isolated";
    }

    "a device that is asked about another one does not wait for its echo" breaks "19a" in Scene("a-cut-pair-among-many") => {
        "session/neighbours.rs": "Some(since) if now >= since + PROBE" => "Some(since) if MUTANT || now >= since + PROBE";
    }

    "neither neighbours of a lost device ask about it nor devices with its tasks" breaks "19a" in Scene("a-silent-loss-among-many") => {
        "session/neighbours.rs": "peer.is_neighbour) || store.open().iter().any(names)" => "!MUTANT && peer.is_neighbour) || !MUTANT && store.open().iter().any(names)";
    }

    "devices with its tasks neither listen to a device nor hear that it is gone" breaks "19a" in Scene("a-silent-loss-among-many") => {
        "session/neighbours.rs": "|| self.has_business_with(to);" => "|| !MUTANT && self.has_business_with(to);";
        "session/neighbours.rs": "for to in self.up() {" => "for to in self.up().filter(|_| !MUTANT) {";
    }

    "the first of many devices to start waits no longer than one of few" breaks "21" in Scene("power-returns") => {
        "session/hello.rs": "if self.by_id.len() >= CROWD_PEERS &&" => "if !MUTANT && self.by_id.len() >= CROWD_PEERS &&";
    }

    "the first member that arrives shortens the wait for a crowd" breaks "21" in Scene("power-returns") => {
        "session/hello.rs": "if unknown >= CROWD_PEERS {" => "if unknown >= CROWD_PEERS && (!MUTANT || unknown == self.by_id.len()) {";
    }

    "members that arrive do not prolong the wait for the rest" breaks "21" in Scene("power-returns") => {
        "session/hello.rs": "if self.is_large() {" => "if !MUTANT && self.is_large() {";
    }

    "slow echoes give peers no more time" breaks "19d" in Scene("slow-crowd") => {
        "session/lag.rs": "if self.by_id.len() < CROWD_PEERS &&" => "if MUTANT || self.by_id.len() < CROWD_PEERS &&";
    }

    "slow handshakes give peers no more time" breaks "19d" in Scene("slow-start") => {
        "session/lag.rs": "self.peers.sample_lag(took);" => "if !MUTANT { self.peers.sample_lag(took); }";
    }

    "only members that have greeted make a crowd" breaks "19d" in Scene("slow-start") => {
        "session/lag.rs": "|= devices >= CROWD_PEERS;" => "|= !MUTANT && devices >= CROWD_PEERS;";
    }

    "slow echoes do not excuse a late timer" breaks "19d" in Scene("slow-crowd") => {
        "core.rs": "let slack = self.peers.slack();" => "let slack = if MUTANT { Default::default() } else { self.peers.slack() };";
    }

    "devices that have not all met outbid each other" breaks "21" in Scene("power-returns") => {
        "session/sync.rs": "if outbid && self.is_large() &&" => "if !MUTANT && outbid && self.is_large() &&";
    }
}
