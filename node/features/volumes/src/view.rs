//! Describes a volume for people.

use crate::registry::VolumeRegistry;
use crate::volume::{LocalStatus, Volume};
use rc_node_base::calendar::timestamp::known;
use rc_node_model::api::{DeviceNames, SnapshotView, VolumeStatus, VolumeView};
use rc_scheduler::DeviceId;
use rc_scheduler::service::ReplicaId;
use rc_scheduler::volume::{DeviceCondition, SnapshotFate, VolumePeer, VolumeSituation, VolumeSnapshot, VolumeState};

/// A snapshot should have its first copy after this long.
const COPY_TIME_MS: u64 = 120_000;

/// The devices that have a snapshot, without those that have left.
fn holders(snapshot: &VolumeSnapshot, here: &VolumeSituation) -> Vec<DeviceId> {
    snapshot.holders().filter(|holder| here.peers.iter().chain([&here.me]).any(|peer| peer.device == *holder)).collect()
}

fn snapshot_view(snapshot: &VolumeSnapshot, here: &VolumeSituation, names: &dyn DeviceNames) -> SnapshotView {
    let mut view = SnapshotView::default();
    view.number = snapshot.number;
    view.made_at = known(snapshot.made_ms);
    view.made_on = names.name(snapshot.by);
    view.bytes = snapshot.bytes;
    view.blob = snapshot.root.hash.to_string();
    view.devices = holders(snapshot, here).into_iter().map(|device| names.name(device)).collect();
    view.devices.sort();
    view.set_aside = snapshot.fate == SnapshotFate::SetAside;
    view.before_update = snapshot.is_before_update;
    view.before_restore = snapshot.is_before_restore;
    view
}

/// Whether this device hears none of the others, and so cannot tell who has left.
pub(crate) fn is_cut_off(here: &VolumeSituation) -> bool {
    here.peers.iter().all(|peer| peer.online_ms.is_none())
}

/// Why the latest writes to a volume whose home answers are on one disk only.
fn lack_of_copies(state: &VolumeState, status: &LocalStatus, here: &VolumeSituation) -> Option<String> {
    let newest = state.ledger.history().next();
    if newest.is_some_and(|newest| holders(newest, here).len() > 1) {
        return if status.lacks_snapshot { status.problem.clone() } else { None };
    }

    let is_late = newest.is_some_and(|newest| here.wall_ms.saturating_sub(newest.made_ms) > COPY_TIME_MS);
    match &status.problem {
        Some(problem) => Some(problem.clone()),
        None if is_cut_off(here) => Some("no other device that stores volumes is online".to_owned()),
        None => is_late.then(|| "its newest snapshot is still being copied".to_owned()),
    }
}

/// The devices that could run a volume's command now.
fn runners<'a>(state: &VolumeState, here: &'a VolumeSituation) -> Vec<&'a VolumePeer> {
    let online = here.peers.iter().chain([&here.me]).filter(|peer| peer.online_ms.is_some());
    online.filter(|peer| state.suits(peer) && peer.condition == DeviceCondition::Working).collect()
}

impl Volume {
    /// `status` is that of its home, if that has answered. `None` if the volume was removed.
    pub(crate) fn view(&self, status: Option<&LocalStatus>, names: &dyn DeviceNames) -> Option<VolumeView> {
        let here = self.situation();
        let mut view = VolumeView::default();
        let state = &self.data().state;
        let ledger = &state.ledger;
        let home = state.ledger.note.as_ref()?.home;

        view.name.clone_from(&self.name);
        view.device = names.name(home);
        view.device_id = home.to_string();
        view.status = match status {
            None => VolumeStatus::Offline,
            Some(status) if status.user.is_some() => VolumeStatus::InUse,
            Some(status) if status.serves => VolumeStatus::Idle,
            Some(status) if status.is_busy || status.has_wish => VolumeStatus::Moving,
            Some(_) => VolumeStatus::Unavailable,
        };
        view.cut_off = status.is_none() && is_cut_off(&here);
        view.problem = status.and_then(|status| match view.status {
            VolumeStatus::Unavailable if status.has_directory && status.problem.is_none() => {
                Some("its files were written on another architecture".to_owned())
            }
            VolumeStatus::Unavailable => {
                status.problem.clone().or(Some("its directory is gone, or was older than its snapshots".to_owned()))
            }
            _ => lack_of_copies(state, status, &here),
        });
        view.used_by = status.and_then(|status| status.user.as_deref()).map(|label| match ReplicaId::parse(label) {
            Some(replica) => format!("service {}", replica.service),
            None => format!("task {label}"),
        });
        view.pause_ms = status.and_then(|status| status.pause_ms);

        view.bytes = ledger.history().next().map(|newest| newest.bytes);
        let copies = |snapshot| holders(snapshot, &here).into_iter().filter(|holder| *holder != home);
        if let Some(copied) = ledger.history().find(|it| copies(it).next().is_some()) {
            view.copied_at = known(copied.made_ms);
            view.copies = copies(copied).map(|holder| names.name(holder)).collect();
            view.copies.sort();
        }
        view.snapshots = ledger.set_aside().chain(ledger.history()).map(|it| snapshot_view(it, &here, names)).collect();

        view.snapshot_every = ledger.settings.every_ms as f64 / 1e3;
        view.failover = ledger.settings.failover_ms.map(|ms| ms as f64 / 1e3);
        view.portable = ledger.settings.is_portable;
        let others = runners(state, &here).into_iter().filter(|peer| peer.device != home);
        view.successors = others.map(|peer| names.name(peer.device)).collect();
        Some(view)
    }
}

impl VolumeRegistry {
    /// Why a command waits for a volume that no online device lists, and whether that will soon be over. Asks nobody.
    #[must_use]
    pub fn why_unlisted(&self, name: &str, names: &dyn DeviceNames) -> (String, bool) {
        let Some((volume, home)) = self.get(name).and_then(|volume| Some((volume.clone(), volume.home()?))) else {
            return (format!("there is no volume {name}; add the command again to create it"), false);
        };
        let here = volume.situation();
        let at = format!("the volume {name} is on {}", names.name(home));
        if home != here.me.device && here.peers.iter().all(|peer| peer.device != home || peer.online_ms.is_none()) {
            (format!("{at}, which is offline; see `rc-node volume ls`"), false)
        } else if runners(&volume.data().state, &here).is_empty() {
            (format!("{at}, and no device of its architecture can run the command now"), false)
        } else {
            (format!("waits for the volume {name}; `rc-node volume ls` shows where it is"), true)
        }
    }
}
