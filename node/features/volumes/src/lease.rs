//! Lends the directory of a volume to one command, and tells the snapshots when its processes may write.

use crate::directory::{give_to, on_disk};
use crate::registry::VolumeRegistry;
use crate::snapshot::RunningCommand;
use crate::steps::until;
use crate::volume::{ActiveUser, ChangeOrigin, Volume};
use rc_node_base::locks::locked;
use rc_node_sandbox::{TaskProcesses, TaskUser};
use rc_scheduler::DeviceId;
use rc_scheduler::service::ReplicaId;
use rc_scheduler::volume::{DeviceCondition, VolumePlan, VolumeState, VolumeStep, VolumeUser, VolumeWish};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

/// The time for which the end of a command waits for its snapshot and a copy of that.
const COPY_PATIENCE: Duration = Duration::from_secs(45);
/// A handover that fails starts the command anew, which must not ask for the next one at once.
const MOVE_PAUSE: Duration = Duration::from_secs(120);

/// The directory of a volume, for as long as a command has it.
#[derive(Debug)]
pub struct VolumeLease {
    volume: Arc<Volume>,
    dir: PathBuf,
    /// Keeps snapshots away while the processes of a task start or end.
    pauses: Mutex<BTreeMap<String, OwnedMutexGuard<()>>>,
}

impl VolumeRegistry {
    /// Whether the last command with a volume has not failed on this device; without one, whether it has had any.
    #[must_use]
    pub fn is_settled(&self, name: &str) -> bool {
        self.get(name).is_some_and(|volume| {
            let data = volume.data();
            let mut history = data.state.ledger.history();
            let is_used = history.next().is_some_and(|it| it.revision.is_some()) || history.any(|it| it.bytes > 0);
            data.has_failed.map_or(is_used, |has_failed| !has_failed)
        })
    }

    /// Hands a volume over to the best of these devices that would do as a successor, and waits for the end of that.
    pub async fn move_to_any(&self, name: &str, devices: &[DeviceId]) {
        let Some(volume) = self.get(name) else { return };
        until(&volume, |plan| plan.may_start).await;
        let peers = volume.situation().peers;
        let wish = {
            let mut data = volume.data();
            let working = peers.iter().filter(|peer| peer.condition == DeviceCondition::Working);
            let able = working.filter(|peer| devices.contains(&peer.device) && data.state.suits(peer));
            let best = able.min_by_key(|peer| (peer.is_full, peer.travels, Reverse(peer.score)));
            let Some((best, term)) = best.zip(data.state.ledger.note.as_ref().map(|note| note.term)) else { return };
            let has_failed = data.sent_away.is_some_and(|(sent, at)| sent == term && at.elapsed() < MOVE_PAUSE);
            if has_failed || data.keeper.wish.is_some() {
                return;
            }

            data.sent_away = Some((term, Instant::now()));
            data.keeper.ask(VolumeWish::MoveTo(best.device));
            data.keeper.wish
        };

        tracing::info!(volume = name, "a volume moves to a device with the programs of its command");
        until(&volume, |_| volume.data().keeper.wish != wish).await;
    }

    /// Waits until this device may give a volume to a command. `label` is the key of its replica, or the id of its task;
    /// `command` is a hash of its payload and its software. A task that `keeps_folder` is the run of a schedule.
    ///
    /// # Errors
    /// The volume is unknown, or the disk fails.
    pub async fn lend(
        &self,
        name: &str,
        label: &str,
        (command, keeps_folder): (u64, bool),
        owner: Option<TaskUser>,
    ) -> Result<VolumeLease, String> {
        let volume = self.get(name).ok_or("it was removed")?;
        let kind =
            ReplicaId::parse(label).map_or(VolumeUser::Task, |replica| VolumeUser::Replica(replica.revision, command));
        let revision = match self.host.get().and_then(std::sync::Weak::upgrade) {
            Some(host) if keeps_folder || kind != VolumeUser::Task => Some(host.revision(name, label).await),
            _ => None,
        };

        // The last command's snapshot comes first: this one may be an update that changes the files for good.
        let is_free = |plan: &VolumePlan| {
            plan.may_start && !plan.due.contains(&VolumeStep::Snapshot) && volume.data().user.is_none()
        };
        let (_files, id) = loop {
            until(&volume, is_free).await;
            let files = volume.files.lock().await;
            drop(volume.check_directory().await);
            let current = volume.data().state.current().map(|directory| directory.id);
            if let Some(id) = current
                && is_free(&volume.replan())
            {
                break (files, id);
            }
        };

        let lease = VolumeLease { dir: volume.path(id).await?, volume: Arc::clone(&volume), pauses: Mutex::default() };
        volume.data().user = Some(ActiveUser { kind, label: label.to_owned(), running: BTreeMap::new() });
        volume.data().open_task = label.parse().ok().filter(|_| kind == VolumeUser::Task);
        volume.node.offer_changed.notify_one();
        let begin = move |state: &mut VolumeState, _: &_| {
            state.begin_use_at(kind, rc_node_base::clock::now().wall_ms);
            state.directory.iter_mut().zip(revision).for_each(|(directory, revision)| directory.revision = revision);
        };
        volume.change(ChangeOrigin::Own, begin).await?;
        if volume.data().state.current().is_none() {
            return Err("another device has it now".to_owned());
        }
        let dir = lease.dir.clone();
        on_disk("give its files to the user of commands", move || give_to(&dir, owner)).await?;
        volume.replan();
        Ok(lease)
    }
}

impl VolumeLease {
    /// The directory.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Waits for a snapshot under way, and lets none begin: a task's processes are about to start, or to be stopped.
    pub async fn pause_snapshots(&self, task: &str) {
        if !locked(&self.pauses).contains_key(task) {
            let guard = Arc::clone(&self.volume.files).lock_owned().await;
            locked(&self.pauses).insert(task.to_owned(), guard);
        }
    }

    /// Lets snapshots go on. `running` has the processes, if there are any, and the paths under which they see its parts.
    pub fn resume_snapshots(&self, task: &str, running: Option<(TaskProcesses, Vec<(PathBuf, PathBuf)>)>) {
        if let Some(user) = &mut self.volume.data().user {
            let running = running.map(|(processes, seen)| RunningCommand { processes, seen });
            user.running.remove(task);
            user.running.extend(running.map(|running| (task.to_owned(), running)));
        }
        locked(&self.pauses).remove(task);
    }

    /// Notes that a client is connected to the command.
    pub async fn note_use(&self) {
        let here = self.volume.situation();
        let is_news = self.volume.data().state.is_use_news(&here);
        if is_news {
            drop(self.volume.change(ChangeOrigin::Learned, VolumeState::note_use).await);
        }
    }

    /// Gives the directory back after the last process has ended, and waits until another device has what they wrote.
    /// A replica that is only replaced does not wait, because its service is down meanwhile.
    pub async fn give_back(self, has_failed: bool) {
        let volume = Arc::clone(&self.volume);
        volume.data().has_failed = Some(has_failed);
        let here = volume.situation();
        drop(self);
        if here.user != Some(VolumeUser::Task) && here.me.condition != DeviceCondition::Stopping {
            return;
        }

        let is_saved = |plan: &VolumePlan| {
            let has_copy =
                volume.data().state.ledger.history().next().is_some_and(|newest| newest.holders().count() > 1);
            let is_needed =
                |step: &VolumeStep| *step == VolumeStep::Snapshot || !has_copy && matches!(step, VolumeStep::Copy(..));
            !plan.due.iter().any(is_needed)
        };
        drop(tokio::time::timeout(COPY_PATIENCE, until(&volume, is_saved)).await);
    }
}

impl Drop for VolumeLease {
    fn drop(&mut self) {
        self.volume.data().user = None;
        self.volume.node.offer_changed.notify_one();
        self.volume.replan();
        // The plan may be the same, and the next command waits.
        self.volume.plan.send_modify(|_| {});
    }
}
