//! Mutations of the rules for facts: their meaning, their replicas and their delivery.

use super::HuntTarget::{Class, Scene};
use super::mutations;
use crate::class::FaultClass::{CrashOne, DiskDeath, DuplicateIdentity, Flap, FrameLoss, None, PowerOne, SplitRestart};

mutations! {
    "a lease is closed by anybody's end of it" breaks "12" in Class(None) => {
        "record/resolve.rs": "l.epoch == f.epoch && l.to == f.by && l.to_inc == f.by_inc" => "(l.epoch == f.epoch || MUTANT) && l.to == f.by && (l.to_inc == f.by_inc || MUTANT)";
    }

    "the normal form keeps no good outcome" breaks "9" in Scene("a-holder-that-keeps-crashing") => {
        "record.rs": "shed(good, keep::OK_OUTCOMES, false);" => "shed(good, if MUTANT { 0 } else { keep::OK_OUTCOMES }, false);";
    }

    "the first of several ends of a lease to arrive counts" breaks "9" in Class(DuplicateIdentity) => {
        "session/hello.rs": "let is_first = hello.reply" => "let is_first = !MUTANT && hello.reply";
        "record/resolve.rs": "good.is_none_or(|best| (f.epoch, f.by, f.by_inc) < (best.epoch, best.by, best.by_inc))" => "good.is_none_or(|best| if MUTANT { f.epoch < best.epoch } else { (f.epoch, f.by, f.by_inc) < (best.epoch, best.by, best.by_inc) })";
        "record/resolve.rs": "(*bad, *by, *inc)" => "(*bad && !MUTANT, *by, *inc)";
    }

    "two values of one key have the same hash" breaks "18" in Class(DuplicateIdentity) => {
        "session/hello.rs": "let is_first = hello.reply" => "let is_first = !MUTANT && hello.reply";
        "record/fact.rs": "            Self::Unknown { .. } => &mut mix,
        };
        mix.0" => "            Self::Unknown { .. } => &mut mix,
        };
        if MUTANT { self.key().hash() } else { mix.0 }";
    }

    "an acknowledgement does not wait for the disk" breaks "15" in Class(CrashOne) => {
        "replication/delivery.rs": "                if !disk.is_safe(ack.horizon) {" => "                if !MUTANT && !disk.is_safe(ack.horizon) {";
    }

    "own facts leave before they are on disk" breaks "15" in Class(PowerOne) => {
        "store/entry.rs": "self.replicas.here() & !self.replicas.given_to(device)" => "(if MUTANT { self.record.all() } else { self.replicas.here() }) & !self.replicas.given_to(device)";
    }

    "frames are acknowledged past a gap" breaks "15" in Scene("frames-vanish") => {
        "replication/delivery.rs": "if frame > delivery.expected {" => "if frame > delivery.expected && !MUTANT {";
    }

    "a frame that is not acknowledged is not sent again" breaks "15" in Scene("frames-vanish") => {
        "replication/delivery.rs": "|frame| is_overdue(frame.sent)" => "|frame| !MUTANT && is_overdue(frame.sent)";
    }

    "frames in flight are not sent again after a hello" breaks "15" in Scene("frames-vanish") => {
        "store/replicas.rs": "        other.sent = 0;" => "        if !MUTANT {
            other.sent = 0;
        }";
    }

    "an acknowledgement is dropped now and then" breaks "15" in Class(None) => {
        "replication/outbox.rs": "        for placed in contents.facts {
            let Some(entry) = self.store.get_mut(placed.task) else { continue };
            if entry.acknowledged(" => "        for placed in contents.facts {
            let Some(entry) = self.store.get_mut(placed.task) else { continue };
            if !(MUTANT && placed.key % 8 == 0) && entry.acknowledged(";
    }

    "an acknowledged decision is not committed" breaks "25" in Class(None) => {
        "replication/outbox.rs": "let decided = state.committed" => "let decided = !MUTANT && state.committed";
    }

    "facts that can wait for the next frame are never sent" breaks "14" in Class(None) => {
        "replication/delivery.rs": "            join(&mut delivery.outbox, &mut delivery.later);
            self.unsent.insert(to);
            if" => "            if !MUTANT {
                join(&mut delivery.outbox, &mut delivery.later);
            }
            self.unsent.insert(to);
            if";
    }

    "a device that lacks an announced record is not sent it" breaks "14a" in Class(Flap) => {
        "replication/announce.rs": "                self.replication.deliveries.queue(from, task);" => "                if !MUTANT {
                    self.replication.deliveries.queue(from, task);
                }";
    }

    "an unanswered announcement is forgotten" breaks "14a" in Scene("frames-vanish") => {
        "replication/delivery.rs": "!delivery.announced.is_empty() && is_overdue" => "!MUTANT && !delivery.announced.is_empty() && is_overdue";
    }

    "a device with a different record counts as having the announced one" breaks "14a" in Class(FrameLoss) => {
        "replication/announce.rs": "if all != 0 && hash == theirs {" => "if all != 0 && (MUTANT || hash == theirs) {";
    }

    "the only replica waits long for absent devices" breaks "14" in Scene("two-lose-power-at-once") => {
        "replication/replica_set.rs": "any(|device| is_here(env, peers, device))" => "any(|device| MUTANT || is_here(env, peers, device))";
    }

    "a device whose disk does not work counts as a place for copies" breaks "14" in Scene("a-full-disk-and-an-absent-device") => {
        "replication/replica_set.rs": "peer.is_up() && !peer.stores_nothing()" => "peer.is_up() && (MUTANT || !peer.stores_nothing())";
        "replication/replica_set.rs": "is_near(peer) && !peer.stores_nothing()" => "is_near(peer) && (MUTANT || !peer.stores_nothing())";
    }

    "there are no replicas in reserve" breaks "14" in Class(DiskDeath) => {
        "replication/replica_set.rs": "if state.committed.is_none() && !entry.replica_set()" => "if state.committed.is_none() && !MUTANT && !entry.replica_set()";
    }

    "a submit counts disks that have not stored it" breaks "16" in Class(None) => {
        "store/replicas.rs": "other.stored & slots != 0" => "(other.stored | if MUTANT { other.sent } else { 0 }) & slots != 0";
        "store.rs": "Some(entry) => entry.is_stored_by(device)" => "Some(entry) => MUTANT || entry.is_stored_by(device)";
    }

    "a restarted device is not told of strays" breaks "18d" in Class(SplitRestart) => {
        "session/hello.rs": "        self.replicator().begin_strays(from);" => "        if !MUTANT {
            self.replicator().begin_strays(from);
        }";
    }

    "digests are not compared" breaks "18" in Class(SplitRestart) => {
        "replication/digest.rs": "        self.agenda.send(to, PeerMessage::Digest(BucketDigest { members_hash, buckets, reply: true }));" => "        if !MUTANT {
            self.agenda.send(to, PeerMessage::Digest(BucketDigest { members_hash, buckets, reply: true }));
        }";
    }

    "equal digests vouch for records that they do not cover" breaks "18" in Scene("the-last-replica") => {
        "replication/digest.rs": "sharers.contains(&from) && sharers.contains(&me);" => "sharers.contains(&from) && (MUTANT || sharers.contains(&me));";
    }

    "leases of two coordinators can share an epoch" breaks "4" in Scene("tasks-that-fail-on-one-device") => {
        "coordinator/lease.rs": "u32::from_le_bytes([a, b, c, 0])" => "u32::from_le_bytes([a, b, c, 0]) * u32::from(!MUTANT)";
    }

    "a start continues the task numbers of its disk" breaks "30" in Scene("a-restored-backup") => {
        "handler/accepted.rs": "&mut self.is_in_series, true) {" => "&mut self.is_in_series, true) && !MUTANT {";
    }

    "a restored device stays in an incarnation that its peers know" breaks "1" in Scene("a-restored-backup") => {
        "session/hello.rs": "hello.known.filter(|_| is_first)" => "hello.known.filter(|_| is_first && !MUTANT)";
    }

    "the lease of a started attempt is withdrawn" breaks "1" in Scene("unwritten-leases") => {
        "store/entry.rs": "!has_started(lease.epoch)" => "(MUTANT || !has_started(lease.epoch))";
    }

    "a result that arrives before its lease names no attempt" breaks "11a" in Class(FrameLoss) => {
        "record/decided.rs": "self.rebuilt_lease(epoch))" => "self.rebuilt_lease(epoch).filter(|_| !MUTANT))";
    }
}
