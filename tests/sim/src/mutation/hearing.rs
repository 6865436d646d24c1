//! Mutations of the rules for liveness, incarnations and questions to peers.

use super::HuntTarget::{Class, Scene};
use super::mutations;
use crate::class::FaultClass::{Leave, PairCut};

mutations! {
    "a stand-in leases a keyed task at once while a split ends" breaks "23" in Scene("a-split-ends-link-by-link") => {
        "coordinator/next_action.rs": "if is_healing && stands_in {" => "if is_healing && stands_in && !MUTANT {";
    }

    "a device that overslept begins no new incarnation" breaks "1" in Scene("long-work-suspend") => {
        "core.rs": "if overslept && self.peers" => "if overslept && !MUTANT && self.peers";
    }

    "vetoes are ignored" breaks "20" in Class(PairCut) => {
        "session/sync.rs": "            self.sync.vetoed.insert(device, from);" => "            if !MUTANT {
                self.sync.vetoed.insert(device, from);
            }";
    }

    "losses concluded in isolation stay confirmed" breaks "20" in Scene("reconnected-through-one") => {
        "session/sync.rs": "        if core::mem::take(&mut self.sync.alone) {" => "        if core::mem::take(&mut self.sync.alone) && !MUTANT {";
    }

    "a device that is reached through another is not told so" breaks "20" in Scene("reconnected-through-one") => {
        "session/sync.rs": "                    if *device != self.env.me() {
                        self.agenda.send(" => "                    if *device != self.env.me() && !MUTANT {
                        self.agenda.send(";
    }

    "a fact of a later incarnation does not refute a death" breaks "20" in Scene("reconnected-through-one") => {
        "session/sync.rs": "if matches!(peer.life, PeerLiveness::Lost { .. }) && Some(inc)" => "if !MUTANT && matches!(peer.life, PeerLiveness::Lost { .. }) && Some(inc)";
    }

    "an incarnation that its host has forgotten is waited for" breaks "20" in Scene("an-old-disk-image") => {
        "session/hello.rs": "if matches!(peer.life, PeerLiveness::Lost { proven, confirmed } if" => "if !MUTANT && matches!(peer.life, PeerLiveness::Lost { proven, confirmed } if";
        "session/hello.rs": "let is_first = hello.reply" => "let is_first = !MUTANT && hello.reply";
    }

    "an isolated device keeps running attempts that others granted" breaks "27" in Scene("cut-off") => {
        "holder/suspend.rs": "run.by != me && must_not_overlap(entry, me)" => "!MUTANT && run.by != me && must_not_overlap(entry, me)";
    }

    "a silence counts from the heartbeat that was last echoed" breaks "20" in Scene("a-silence-among-others") => {
        "session/lost.rs": "peer.answered + self.env.config().dead" => "(if MUTANT { peer.heard } else { peer.answered }) + self.env.config().dead";
    }

    "a device that is cut off takes over the work of the others" breaks "23" in Scene("away-for-seconds") => {
        "session/lost.rs": "        if !self.sync.alone {" => "        if MUTANT || !self.sync.alone {";
    }

    "a returning device takes its task back" breaks "27" in Scene("a-silence-among-others") => {
        "coordinator/lease.rs": "kind == LeasePurpose::Continuation ||" => "!MUTANT && kind == LeasePurpose::Continuation ||";
    }

    "a device whose disk does not answer stays coordinator" breaks "22" in Scene("a-disk-stops-answering") => {
        "disk.rs": "|(_, since, _)| now.since(*since) < patience)" => "|(_, since, _)| MUTANT || now.since(*since) < patience)";
    }

    "differing member lists are not exchanged" breaks "13" in Class(Leave) => {
        "session/hello.rs": "        if hello.members_hash != self.peers.members.hash() {" => "        if hello.members_hash != self.peers.members.hash() && !MUTANT {";
        "session/members.rs": "for device in self.peers.to_tell(&self.env, from) {" => "for device in self.peers.to_tell(&self.env, from).into_iter().filter(|_| !MUTANT) {";
        "replication/digest.rs": "            self.peers.send_members(from, self.agenda);
            return;" => "            if !MUTANT {
                self.peers.send_members(from, self.agenda);
            }
            return;";
    }

    "an answer does not wait for records being read from disk" breaks "18a, 20" in Scene("asleep-while-others-work") => {
        "session/sync.rs": "|| self.replication.is_reading_for(pending.to)" => "|| !MUTANT && self.replication.is_reading_for(pending.to)";
    }
}
