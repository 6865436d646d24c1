//! Strays: ended records on devices that neither belong to the replica set nor accepted the task, and so do not take
//! part in its digests (rule 18d). No digest would reveal a difference, and a restarted device has forgotten where else
//! replicas are. Strays are therefore listed to the devices that should know them whenever either side has restarted.

use super::RecordReplicator;
use super::catch_up::LackSource;
use super::digest::after;
use crate::id::{DeviceId, TaskId};
use crate::member::ClusterMember;
use crate::message::{PeerMessage, SUMMARY_MAX, StrayRecords, StraysReply};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// The strays here of which each peer was told.
#[derive(Clone, Debug, Default)]
pub(super) struct StrayReports(BTreeMap<DeviceId, StrayProgress>);

#[derive(Clone, Copy, Debug, Default)]
struct StrayProgress {
    /// The peer's boot count when it was last told.
    boots: Option<u32>,
    /// The id at which the next list starts; `None` if the peer was told of all.
    next: Option<TaskId>,
    /// The last id of an unanswered list that is not part of these lists, but asks about the peer's own tasks.
    asked_upto: Option<TaskId>,
}

impl RecordReplicator<'_> {
    /// At the start of a session, lists the strays that concern the peer, unless it has heard of them since its start.
    pub(crate) fn begin_strays(&mut self, device: DeviceId) {
        let boots = self.peers.inc_of(device).map(|inc| inc.boots);
        let was_interrupted = self.reset_catch_up(device);
        let told = self.replication.strays.0.entry(device).or_default();
        told.asked_upto = None;
        if told.boots != boots || was_interrupted {
            (told.boots, told.next) = (boots, Some(TaskId::default()));
        }
        self.tell_strays(device);
    }

    /// Lists evicted records, in order of id, to their acceptor. It answers with the tombstones of those that it has
    /// purged without publishing their numbers (rule 30).
    pub(super) fn ask_acceptor(&mut self, acceptor: DeviceId, mut entries: Vec<(TaskId, u64)>) {
        entries.truncate(SUMMARY_MAX);
        if self.peers.is_in_session(acceptor) {
            self.replication.strays.0.entry(acceptor).or_default().asked_upto = entries.last().map(|(task, _)| *task);
            self.agenda.send(acceptor, PeerMessage::Strays(StrayRecords { entries }));
        }
    }

    /// Sends the next list. Its answer triggers the one after.
    fn tell_strays(&mut self, to: DeviceId) {
        let Some(from) = self.replication.strays.0.get(&to).and_then(|told| told.next) else { return };
        let all_compare = self.peers.members().replica_hosts().nth(self.env.config().replica_set_size).is_none()
            && self.peers.members().replica_hosts().any(|device| device == self.env.me());
        let entries = if all_compare { Vec::new() } else { self.strays(to, from) };
        if entries.is_empty() {
            self.replication.strays.0.entry(to).or_default().next = None;
        } else {
            self.agenda.send(to, PeerMessage::Strays(StrayRecords { entries }));
        }
    }

    /// If this device stores nothing for others any more, because it leaves the cluster, the new replica sets are sent what
    /// they lack, and confirm what they have.
    pub(crate) fn hand_over_if_leaving(&mut self, changed: &ClusterMember) {
        if changed.device != self.env.me() || changed.hosts_replicas {
            return;
        }
        self.agenda.recheck_all(self.store.entries().keys().copied());
        let sessions: Vec<_> = self.peers.in_session().collect();
        sessions.into_iter().for_each(|device| self.restart_strays(device));
    }

    fn is_leaving(&self) -> bool {
        self.peers.members().get(self.env.me()).is_some_and(|member| !member.hosts_replicas)
    }

    fn strays(&self, to: DeviceId, from: TaskId) -> Vec<(TaskId, u64)> {
        // A device that leaves may be an acceptor, but will not take part in another digest.
        let me = self.env.me();
        let leaving = self.is_leaving();
        let is_stray = |sharers: &[DeviceId]| sharers.contains(&to) && (leaving || !sharers.contains(&me));
        let hot = self
            .store
            .entries()
            .range(from..)
            .filter(|(task, entry)| entry.has_ended() && is_stray(&self.sharers(**task, entry.acceptors())));
        let cold = self.store.cold().range(from..).filter(|(task, cold)| {
            !cold.is_tombstone && is_stray(&self.sharers(*task, self.store.cold().acceptors(cold)))
        });
        let hot = hot.map(|(task, entry)| (*task, entry.record().hash())).take(SUMMARY_MAX);
        let cold = cold.map(|(task, cold)| (task, cold.hash)).take(SUMMARY_MAX);
        let mut entries: Vec<_> = hot.chain(cold).collect();
        entries.sort_unstable();
        entries.truncate(SUMMARY_MAX);
        entries
    }

    /// Handles a peer's list of strays: notes that it has these records and asks for those that differ, after which it
    /// is sent what it lacks.
    pub(crate) fn handle_strays(&mut self, from: DeviceId, strays: StrayRecords) {
        let mut lack = Vec::new();
        let last = strays.entries.last().map(|(task, _)| *task);
        for (task, theirs) in strays.entries {
            if let Some(entry) = self.store.get_mut(task) {
                let is_equal = entry.record().hash() == theirs;
                entry.compared(from, is_equal);
                if !is_equal {
                    lack.push(task);
                }
                self.agenda.recheck(task);
            } else {
                match self.store.cold().get(task).copied() {
                    Some(cold) if cold.is_tombstone => self.replication.purges.owe_tombstone(from, task),
                    Some(cold) if cold.hash == theirs => self.store.note_stored(task, from),
                    // The peer's facts are merged into the record here, and then the peer is sent the rest.
                    Some(_) | None => lack.push(task),
                }
            }
        }
        if let Some(upto) = last {
            self.agenda.send(from, PeerMessage::Strayed(StraysReply { upto, lack }));
        }
    }

    /// Handles the answer to a list of strays.
    pub(crate) fn handle_strayed(&mut self, from: DeviceId, strayed: StraysReply) {
        let told = self.replication.strays.0.entry(from).or_default();
        if told.asked_upto.take_if(|upto| *upto == strayed.upto).is_some() {
            return self.supply(from, strayed.lack, LackSource::Digest);
        }

        if self.is_leaving()
            && let Some(first) = self.replication.strays.0.get(&from).and_then(|told| told.next)
        {
            let lacks = |task: &TaskId| *task > strayed.upto || strayed.lack.contains(task);
            let listed = self.strays(from, first).into_iter().map(|(task, _)| task);
            let stored: Vec<_> = listed.filter(|task| !lacks(task)).collect();
            stored.into_iter().for_each(|task| self.store.note_stored(task, from));
        }
        if self.is_leaving() {
            // This device waits until they have arrived.
            strayed.lack.into_iter().for_each(|task| self.repair(task, from));
        } else {
            self.supply(from, strayed.lack, LackSource::Strays);
        }

        let told = self.replication.strays.0.entry(from).or_default();
        let next = after(strayed.upto);
        if told.next.is_some_and(|at| at < next) {
            told.next = Some(next);
            self.tell_strays(from);
        }
    }

    /// Restarts the lists because not every record that the peer lacked could be read.
    pub(super) fn restart_strays(&mut self, device: DeviceId) {
        self.replication.strays.0.entry(device).or_default().next = Some(TaskId::default());
        self.tell_strays(device);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::{LocalContext, PendingWork};
    use crate::effect::Effect;
    use crate::handler::PendingSubmits;
    use crate::replication::ReplicationState;
    use crate::session::PeerSessions;
    use crate::store::RecordStore;
    use crate::task::TaskSpec;
    use crate::time::MonoTime;
    use alloc::sync::Arc;

    #[test]
    fn a_device_asks_for_the_strays_that_it_lacks() {
        let (me, peer, known, unknown) = (DeviceId([1; 16]), DeviceId([2; 16]), TaskId([3; 16]), TaskId([4; 16]));
        let (env, mut store, mut agenda) =
            (LocalContext::of_test(me, MonoTime(1)), RecordStore::new(me), PendingWork::default());
        store.add(known, Arc::new(TaskSpec::idempotent()), env.now());
        let hash = store.get(known).unwrap().record().hash();
        let mut replicator = RecordReplicator {
            env: &env,
            peers: &PeerSessions::new(me),
            store: &mut store,
            submits: &mut PendingSubmits::default(),
            replication: &mut ReplicationState::default(),
            agenda: &mut agenda,
        };
        replicator.handle_strays(peer, StrayRecords { entries: Vec::from([(known, hash), (unknown, 7)]) });
        let message = PeerMessage::Strayed(StraysReply { upto: unknown, lack: Vec::from([unknown]) });
        assert_eq!(agenda.take_effects(), [Effect::Send { to: peer, message }]);
        assert!(store.get(known).unwrap().replicas().devices().eq([peer]));
    }
}
