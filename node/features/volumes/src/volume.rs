//! One volume on this device: its state, the keeper's latest plan, and the one way in which the state changes.

use crate::registry::NodeContext;
use crate::shelf;
use rc_node_base::locks::locked;
use rc_node_base::text::strip_os_error_code;
use rc_node_checkpoint::SnapshotClaims;
use rc_scheduler::volume::{VolumeKeeper, VolumePlan, VolumeSituation, VolumeState, VolumeUser};
use rc_scheduler::{BlobHash, DeviceId, TaskId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::time::Instant;

/// The command that has a volume.
#[derive(Debug)]
pub(crate) struct ActiveUser {
    pub(crate) kind: VolumeUser,
    /// The key of the replica, or the id of the task.
    pub(crate) label: String,
    /// Its processes while any may run, and those of the commands beside it, by their tasks.
    #[cfg(unix)]
    pub(crate) running: BTreeMap<String, crate::snapshot::RunningCommand>,
}

/// A device's report on its own part in a volume.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LocalStatus {
    /// It has the current directory.
    pub(crate) has_directory: bool,
    /// It lists the volume.
    pub(crate) serves: bool,
    /// The [label](ActiveUser::label) of the command that has the volume.
    pub(crate) user: Option<String>,
    /// It has a step to do now.
    pub(crate) is_busy: bool,
    /// It works on a user's wish.
    pub(crate) has_wish: bool,
    /// Why its steps fail.
    pub(crate) problem: Option<String>,
    /// Its last try to make a snapshot has failed.
    pub(crate) lacks_snapshot: bool,
    /// Why its last restore has failed.
    pub(crate) restore_failure: Option<String>,
    /// How long the last snapshot held the command still.
    pub(crate) pause_ms: Option<u64>,
}

/// The kinds of steps whose failures are told apart, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum StepKind {
    Snapshot,
    Move,
    Copy,
}

#[derive(Debug, Default)]
pub(crate) struct VolumeData {
    pub(crate) state: VolumeState,
    pub(crate) keeper: VolumeKeeper,
    pub(crate) user: Option<ActiveUser>,
    /// The task that has had the volume last, until the scheduler knows of its end. A volume that is no longer listed
    /// before that would make a finished command run again.
    pub(crate) open_task: Option<TaskId>,
    /// The disk has all changes of its directory from before this time.
    #[cfg(unix)]
    pub(crate) synced_at: Option<std::time::SystemTime>,
    /// The term in which a command has last asked for a move, and when.
    #[cfg(unix)]
    pub(crate) sent_away: Option<(u64, Instant)>,
    /// Whether its last command here has failed.
    pub(crate) has_failed: Option<bool>,
    /// Why steps fail, and since when.
    pub(crate) problems: BTreeMap<StepKind, (String, Instant)>,
    pub(crate) restore_failure: Option<String>,
    pub(crate) pause_ms: Option<u64>,
    /// The state on the disk is an older one.
    is_unwritten: bool,
}

/// The origin of a change, which decides its fate if it cannot be written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChangeOrigin {
    /// It is dropped, so that nobody hears of it.
    Own,
    /// It is true all the same.
    Learned,
}

#[derive(Debug)]
pub(crate) struct Volume {
    pub(crate) name: String,
    pub(crate) node: Arc<NodeContext>,
    data: Mutex<VolumeData>,
    pub(crate) plan: watch::Sender<VolumePlan>,
    /// Held while the state changes.
    changing: tokio::sync::Mutex<()>,
    /// Held while the directory is read or replaced, and while a command starts or ends.
    pub(crate) files: Arc<tokio::sync::Mutex<()>>,
}

fn home_of(state: &VolumeState) -> Option<DeviceId> {
    state.ledger.note.as_ref().map(|note| note.home)
}

fn roots(state: &VolumeState) -> Vec<BlobHash> {
    state.kept_roots().map(|root| root.hash).collect()
}

impl Volume {
    pub(crate) fn new(name: String, state: VolumeState, node: Arc<NodeContext>) -> Self {
        node.blobs.withhold(&name, roots(&state));
        let data = Mutex::new(VolumeData { state, ..VolumeData::default() });
        let (plan, changing, files) = Default::default();
        Self { name, node, data, plan, changing, files }
    }

    pub(crate) fn data(&self) -> MutexGuard<'_, VolumeData> {
        locked(&self.data)
    }

    pub(crate) fn claims(&self) -> SnapshotClaims {
        SnapshotClaims::of_volume(&self.name)
    }

    pub(crate) fn situation(&self) -> VolumeSituation {
        let mut here = locked(&self.node.cluster).situation(self.node.me, &self.name);
        here.user = self.data().user.as_ref().map(|user| user.kind);
        here
    }

    /// Asks the keeper again, and publishes its plan.
    pub(crate) fn replan(&self) -> VolumePlan {
        let mut here = self.situation();
        let may_act = cfg!(unix) && locked(&self.node.cluster).is_member();
        let VolumeData { state, keeper, user, open_task, .. } = &mut *self.data();
        here.user = user.as_ref().map(|user| user.kind);

        let plan = if may_act { keeper.plan(state, &here, self.node.now_ms()) } else { VolumePlan::default() };
        open_task.take_if(|_| user.is_some() && !plan.serves);
        let is_offer_changed = self.plan.borrow().serves != plan.serves;
        self.plan.send_if_modified(|known| std::mem::replace(known, plan.clone()) != plan);
        // The node reads the plan when it is notified, so the plan is stored first.
        if is_offer_changed {
            self.node.offer_changed.notify_one();
        }
        plan
    }

    pub(crate) fn status(&self) -> LocalStatus {
        let plan = self.replan();
        let data = self.data();
        LocalStatus {
            has_directory: data.state.current().is_some(),
            serves: plan.serves,
            user: data.user.as_ref().map(|user| user.label.clone()),
            is_busy: !plan.due.is_empty(),
            has_wish: data.keeper.wish.is_some(),
            problem: data.problems.values().next().map(|(cause, _)| cause.clone()),
            lacks_snapshot: data.problems.contains_key(&StepKind::Snapshot),
            restore_failure: data.restore_failure.clone(),
            pause_ms: data.pause_ms,
        }
    }

    /// Changes the state and stores it. Goes on if the caller is dropped. The error says why it is not on the disk.
    pub(crate) async fn change(
        self: &Arc<Self>,
        origin: ChangeOrigin,
        change: impl FnOnce(&mut VolumeState, &VolumeSituation) + Send + 'static,
    ) -> Result<(), String> {
        let this = Arc::clone(self);
        let changed = tokio::task::spawn_blocking(move || this.change_now(origin, change)).await;
        let (dropped, written) = changed.map_err(|error| error.to_string())?;
        if !dropped.is_empty() {
            self.node.blobs.drop_cached(dropped).await;
        }
        written
    }

    /// Also returns the snapshots that are no longer kept. Blocks.
    fn change_now(
        &self,
        origin: ChangeOrigin,
        change: impl FnOnce(&mut VolumeState, &VolumeSituation),
    ) -> (Vec<BlobHash>, Result<(), String>) {
        let (_changing, node) = (self.changing.blocking_lock(), &self.node);
        let before = self.data().state.clone();
        let mut state = before.clone();
        change(&mut state, &self.situation());
        state.note_holdings(node.me, |root| node.blobs.is_whole(&root.hash));
        if state == before && !self.data().is_unwritten {
            return (Vec::new(), Ok(()));
        }

        let written = shelf::write(&node.dir, &self.name, &state);
        let written = written.map_err(|error| format!("cannot store its state: {}", strip_os_error_code(&error)));
        if written.is_err() && origin == ChangeOrigin::Own {
            // A command may still clear a full disk.
            return (Vec::new(), if state == before { Ok(()) } else { written });
        }

        node.blobs.withhold(&self.name, roots(&state));
        let dropped = self.claims().replace(&node.blobs, roots(&before), &roots(&state));
        let has_news = state.ledger.news() != before.ledger.news();
        let homes = [home_of(&before), home_of(&state)];
        let mut data = self.data();
        data.state = state;
        data.is_unwritten = written.is_err();
        drop(data);

        if has_news {
            // The homes may not hear each other.
            let is_author = origin == ChangeOrigin::Own || homes.contains(&Some(node.me));
            locked(&node.cluster).owe_news(|device| is_author || homes.contains(&Some(device)));
            node.wake.notify_one();
        }
        self.replan();
        (dropped, written)
    }
}
