//! Tracks whether this device belongs to the cluster: saves the statements of a certified cluster, and knows whether
//! the device leaves or was revoked.

use crate::disk::DiskWriter;
use crate::telemetry::log_fields::name_of;
use rc_node_base::clock;
use rc_node_device::identity::statements;
use rc_node_model::event::{EventKind, EventRow};
use rc_node_store::storage::WriteBatch;
use rc_node_telemetry::events::EventLog;
use rc_p2p::statements::{CertifiedRights, DeviceStanding, StatementSet, VerificationKey};
use rc_p2p::{NetworkClient, PeerId, key_of};
use rc_scheduler::{Blocked, Capacity, ClusterMember, DeviceId, MemberRights, SchedulerView};
use std::collections::BTreeMap;
use tokio::sync::watch;

/// Why a device that was revoked accepts no work.
const REVOKED: &str =
    "it was revoked; to join again, delete what it stores with `rc-node leave --force`, then run `rc-node join`";
/// Why a device accepts no work while nobody vouches for it.
const WAITS: &str = "the device that had let it in was revoked; to approve it, run `rc-node peers approve` on a device whose CLUSTER ROLE is member";
/// The advice for a device that was taken for gone.
pub(crate) const REMOVED: &str = "this device was removed from the cluster, so it stores nothing for others; to use it \
                                  again, run `rc-node leave --force` on it, then let it join again";
/// Why a device that leaves accepts no more work.
const LEAVING: &str = "it is leaving the cluster";

/// The membership of this device.
pub struct OwnMembership {
    /// The statements as they were last saved.
    statements: Option<StatementSet>,
    /// Why this device does not belong to the cluster.
    out: Option<&'static str>,
    is_leaving: bool,
    /// Signals a new link, or a change to the members.
    changes: watch::Sender<()>,
}

impl OwnMembership {
    /// Starts with the statements that were read from disk.
    pub fn new(statements: Option<StatementSet>) -> Self {
        Self { statements, out: None, is_leaving: false, changes: watch::Sender::default() }
    }

    /// Signals when this device may have learned of a member, or of one that knows others.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// The number of the last task that counts, for each revoked device. None while this device is out itself: a thief
    /// may have revoked it, and the recovery phrase may undo that.
    pub(crate) fn cutoffs(&self, me: DeviceId) -> BTreeMap<DeviceId, u64> {
        let all = self.statements.iter().filter(|all| belongs(all).contains_key(&me)).flat_map(StatementSet::cutoffs);
        all.map(|(device, number)| (DeviceId(device.0), number)).collect()
    }

    /// A device is online.
    pub(crate) fn peer_heard(&self) {
        self.changes.send_replace(());
    }

    /// Whether a device waits for approval.
    pub fn waits(&self, device: DeviceId) -> bool {
        self.statements.as_ref().is_some_and(|all| all.view().waiting().any(|key| id(key) == device))
    }

    /// Why this device accepts no work, if its membership is the reason.
    pub(crate) fn why_draining(&self) -> Option<&'static str> {
        self.is_leaving.then_some(LEAVING).or(self.out)
    }

    /// Whether this device has begun to leave the cluster.
    pub const fn is_leaving(&self) -> bool {
        self.is_leaving
    }

    /// Marks this device as leaving, until the node stops.
    pub fn begin_leaving(&mut self) {
        tracing::info!("leaving the cluster: accepting no more tasks");
        self.is_leaving = true;
    }

    /// Handles a change to the members.
    pub(crate) fn member_changed(&self, member: &ClusterMember, view: SchedulerView<'_>) {
        self.changes.send_replace(());
        if !(member.retired || member.revoked) {
            return;
        }
        let device = member.device;
        let is_me = member.device == view.me();
        if !is_me {
            tracing::info!(name = name_of(view, device), %device, "device left the cluster, or was removed from it");
        } else if !self.is_leaving {
            tracing::warn!("{REMOVED}");
        }
    }

    /// Saves the network's statements and reports what has changed. Returns the devices that belong to the cluster, if
    /// it is certified.
    pub(crate) fn save_statements(
        &mut self,
        client: &NetworkClient,
        disk: &mut DiskWriter,
        events: &EventLog,
        view: SchedulerView<'_>,
    ) -> Option<BTreeMap<DeviceId, MemberRights>> {
        let mut batch = WriteBatch::new();
        let Some(all) = client.statements() else {
            if let Some(root) = client.promised()
                && statements::write_promise(&mut batch, root).is_ok()
            {
                disk.put_batch(batch);
            }
            return None;
        };

        let before = self.statements.take();
        match statements::write(&mut batch, before.as_ref(), &all) {
            Ok(()) => disk.put_batch(batch),
            Err(error) => tracing::error!(%error, "cannot save the statements about the cluster's devices"),
        }

        report_members(before.as_ref(), &all, events, view);
        Some(belongs(self.statements.insert(all)))
    }

    /// Judges this device by the saved statements. Returns its new capacity if it has lost or regained its membership.
    pub(crate) fn judge_itself(&mut self, me: &PeerId, capacity: &Capacity) -> Option<Capacity> {
        let me = key_of(me);
        let standing = |all: &StatementSet| me.map(|me| all.view().standing(me));
        let out = match self.statements.as_ref().and_then(standing) {
            None | Some(DeviceStanding::In(_)) => None,
            Some(DeviceStanding::Waiting) => Some(WAITS),
            Some(DeviceStanding::Revoked | DeviceStanding::Unknown) => Some(REVOKED),
        };

        let was = std::mem::replace(&mut self.out, out);
        if was == out || self.is_leaving {
            return None;
        }

        let mut capacity = capacity.clone();
        match out {
            Some(why) => {
                tracing::warn!("this device does not work for the cluster any more: {why}");
                accept_nothing(&mut capacity, why);
            }
            None => {
                tracing::info!("this device belongs to the cluster again");
                capacity.blocked.remove(&Blocked::Draining);
                capacity.blocked_why.remove(&Blocked::Draining);
            }
        }
        Some(capacity)
    }
}

/// Makes a device accept no more work.
pub(crate) fn accept_nothing(capacity: &mut Capacity, why: &str) {
    capacity.blocked.insert(Blocked::Draining);
    capacity.blocked_why.insert(Blocked::Draining, why.to_owned());
}

fn id(key: VerificationKey) -> DeviceId {
    DeviceId(key.device().0)
}

/// The devices that belong to the cluster, as the scheduler is told.
pub fn belongs(all: &StatementSet) -> BTreeMap<DeviceId, MemberRights> {
    let rights = |signed: CertifiedRights| MemberRights {
        submits: signed.has(CertifiedRights::SUBMIT),
        runs: signed.has(CertifiedRights::RUN),
    };
    all.view().devices().map(|(key, signed)| (id(key), rights(signed))).collect()
}

/// The devices and how each stands, as far as people want to know of changes.
fn standings(all: &StatementSet) -> BTreeMap<VerificationKey, DeviceStanding> {
    let devices: Vec<_> = all.iter().map(|signed| signed.statement().device()).collect();
    devices.into_iter().map(|key| (key, all.view().standing(key))).collect()
}

/// Reports devices that came or went.
fn report_members(before: Option<&StatementSet>, now: &StatementSet, events: &EventLog, view: SchedulerView<'_>) {
    let was = before.map(standings).unwrap_or_default();
    for (key, standing) in standings(now) {
        let kind = match standing {
            DeviceStanding::In(_) if !matches!(was.get(&key), Some(DeviceStanding::In(_))) => EventKind::Joined,
            DeviceStanding::Revoked if was.get(&key) != Some(&DeviceStanding::Revoked) => EventKind::Removed,
            DeviceStanding::Waiting if was.get(&key) != Some(&DeviceStanding::Waiting) => EventKind::Waits,
            _ => continue,
        };
        let device = id(key);
        tracing::info!(name = name_of(view, device), %device, event = kind.word(), "the cluster's members changed");
        let at = clock::now();
        events.offer(at.mono, || Some(EventRow { device: Some(device), ..EventRow::new(kind, at.wall_ms) }));
    }
}
