//! Carries out the steps of one volume's keeper, one at a time.

use crate::cluster::{VolumeEvent, VolumeHost};
use crate::registry::VolumeRegistry;
use crate::volume::{ChangeOrigin, StepKind, Volume};
use rc_node_base::disks::disk_space::COMMAND_SPARE_BYTES;
use rc_node_base::units::show_size;
use rc_node_checkpoint::StateDirectory;
use rc_node_store::blobs::copy_time;
use rc_scheduler::volume::{VolumePlan, VolumeSituation, VolumeState, VolumeStep, VolumeWish};
use rc_scheduler::{BlobRef, DeviceId};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The user is notified when the volume's steps have failed for this long.
const FAILING_TIME: Duration = Duration::from_secs(20);

struct StepRunner {
    registry: VolumeRegistry,
    volume: Arc<Volume>,
    host: Arc<dyn VolumeHost>,
    /// See [`Volume::snapshot`].
    mapped: Option<BTreeSet<PathBuf>>,
}

const fn is_transfer(step: VolumeStep) -> bool {
    matches!(step, VolumeStep::Copy(..) | VolumeStep::Fetch(_))
}

/// Works for a volume until it is dropped.
pub(crate) async fn keep(registry: VolumeRegistry, volume: Arc<Volume>, host: Arc<dyn VolumeHost>) {
    let mut runner = StepRunner { registry, volume: Arc::clone(&volume), host, mapped: None };
    // A failure shows at the next step.
    drop(volume.check_directory().await);
    loop {
        let plan = until(&volume, |plan| !plan.due.is_empty()).await;
        let step = plan.due[0];
        if !is_transfer(step) {
            let done = runner.carry_out(step).await;
            runner.step_ended(step, done);
            continue;
        }

        // A transfer goes on where it was stopped. It holds back the periodic snapshots, which could not be sent either.
        let is_displaced = |plan: &VolumePlan| {
            let data = volume.data();
            let is_awaited = data.user.is_none() || data.keeper.wish == Some(VolumeWish::Snapshot);
            !plan.due.contains(&step) || is_awaited && !is_transfer(plan.due[0])
        };
        tokio::select! {
            biased;
            done = runner.carry_out(step) => runner.step_ended(step, done),
            _ = until(&volume, is_displaced) => {}
        }
    }
}

/// Waits for a plan, and asks the keeper again whenever time may have changed it.
pub(crate) async fn until(volume: &Volume, is_awaited: impl Fn(&VolumePlan) -> bool) -> VolumePlan {
    let mut plans = volume.plan.subscribe();
    loop {
        let plan = volume.replan();
        if is_awaited(&plan) {
            return plan;
        }
        match plan.wake_ms {
            Some(wake_ms) => {
                drop(timeout_at(volume.node.began + Duration::from_millis(wake_ms), plans.changed()).await)
            }
            None => drop(plans.changed().await),
        }
    }
}

impl Volume {
    /// Whether the disk has this directory; `None` if that cannot be told.
    async fn has_directory(&self, id: Option<u64>) -> Result<Option<bool>, String> {
        let Some(id) = id else { return Ok(None) };
        Ok(tokio::fs::try_exists(self.path(id).await?).await.ok())
    }

    /// Notes it if somebody has removed the directory or snapshots from the store, or has brought the directory back.
    pub(crate) async fn check_directory(self: &Arc<Self>) -> Result<(), String> {
        let [id, missing] = {
            let state = &self.data().state;
            [&state.directory, &state.missing].map(|directory| directory.as_ref().map(|it| it.id))
        };
        let is_gone = self.has_directory(id).await? == Some(false);
        let is_back = self.has_directory(missing).await? == Some(true);
        if is_gone {
            tracing::warn!(volume = self.name, "the directory of a volume is gone");
        }

        let note = move |state: &mut VolumeState, here: &VolumeSituation| match (is_gone, is_back) {
            (true, _) => state.directory_gone(),
            (_, true) => state.directory_back(here),
            _ => {}
        };
        self.change(ChangeOrigin::Learned, note).await
    }
}

impl StepRunner {
    /// `Ok(false)` if the step is no longer due.
    async fn carry_out(&mut self, step: VolumeStep) -> Result<bool, String> {
        let volume = Arc::clone(&self.volume);
        match step {
            VolumeStep::Copy(root, to) => return self.copy(root, to).await.map(|()| true),
            VolumeStep::Fetch(root) => return self.fetch(root).await.map(|()| true),
            VolumeStep::Restore(root) => return self.restore(root).await,
            VolumeStep::TakeOver => drop(self.registry.survey(&*self.host, |_| true).await),
            // The network may have changed, of which nothing else tells.
            VolumeStep::NoteStay | VolumeStep::NoteReunion(_) => self.registry.look(&*self.host).await,
            // The successor may have lost the snapshot since it was sent.
            VolumeStep::HandOver(to) => self.registry.announce_handover(&*self.host, to, &volume).await?,
            _ => {}
        }

        let _files = volume.files.lock().await;
        if !volume.replan().due.contains(&step) {
            return Ok(false);
        }
        let id = volume.data().state.directory.as_ref().map_or(0, |directory| directory.id);
        match step {
            VolumeStep::Snapshot => {
                if let Err(cause) = volume.snapshot(id, &mut self.mapped).await {
                    return volume.check_directory().await.and(Err(cause));
                }
            }
            VolumeStep::Fill => self.fill().await?,
            VolumeStep::Discard => {
                volume.discard(id).await?;
                volume.change(ChangeOrigin::Learned, |state, _| state.directory_gone()).await?;
            }
            _ => self.decide(step).await?,
        }
        Ok(true)
    }

    /// Carries out a step that changes only the state.
    async fn decide(&self, step: VolumeStep) -> Result<(), String> {
        let volume = Arc::clone(&self.volume);
        let set_aside = || Vec::from_iter(self.volume.data().state.ledger.set_aside().map(|it| it.number));
        let before = set_aside();

        let change = move |state: &mut VolumeState, here: &VolumeSituation| {
            // A ledger may have arrived since the last look.
            let is_due = volume.replan().due.contains(&step);
            let is_told = volume.data().keeper.wish.is_some_and(|wish| wish != VolumeWish::Snapshot);
            match step {
                _ if !is_due => {}
                VolumeStep::HandOver(to) => {
                    here.peers
                        .iter()
                        .filter(|peer| peer.device == to)
                        .for_each(|peer| state.hand_over(peer, is_told, here));
                    tracing::info!(volume = volume.name, %to, "handing a volume over");
                }
                VolumeStep::TakeOver => {
                    state.take_over(is_told, here);
                    tracing::warn!(volume = volume.name, "taking a volume over from its newest snapshot");
                }
                VolumeStep::Renew => state.renew(is_told, here),
                VolumeStep::NoteStay => state.note_stay(here),
                VolumeStep::NoteReunion(_) => state.note_reunion(here),
                VolumeStep::GiveUp => state.give_up(here),
                VolumeStep::SetAside(number, term) => state.set_aside(number, term),
                _ => {}
            }
        };
        self.volume.change(ChangeOrigin::Own, change).await?;

        for number in set_aside().into_iter().filter(|number| !before.contains(number)) {
            tracing::warn!(
                volume = self.volume.name,
                number,
                "a snapshot with writes that the volume lacks was set aside"
            );
            self.host.report(&self.volume.name, VolumeEvent::SetAside(number));
        }
        Ok(())
    }

    async fn copy(&self, root: BlobRef, to: DeviceId) -> Result<(), String> {
        let blobs = &self.volume.node.blobs;
        let _pin = blobs.pin([root.hash]);
        let bytes = blobs.total_bytes(&root.hash).unwrap_or(0);
        if blobs.replicate_to(&[root], &[to], copy_time(bytes)).await.is_empty() {
            self.volume.check_directory().await?;
            return Err(format!("another device has no room for its {}, or the transfer fails", show_size(bytes)));
        }

        if let Some(revision) = self.revision_of(root).filter(|it| blobs.is_whole(&it.hash)) {
            // The files are worth having without it.
            blobs.replicate_to(&[revision], &[to], copy_time(revision.bytes)).await;
        }
        let told = self.registry.exchange(&*self.host, to, &self.volume, None).await;
        told.map_err(|cause| format!("another device does not take its snapshot: {cause}"))?;
        let data = self.volume.data();
        let is_lacking = data.state.ledger.snapshots.iter().any(|it| it.root == root && !it.is_on(to));
        if is_lacking { Err("another device does not keep its snapshot".to_owned()) } else { Ok(()) }
    }

    fn revision_of(&self, root: BlobRef) -> Option<BlobRef> {
        self.volume.data().state.ledger.snapshots.iter().find(|it| it.root == root)?.revision
    }

    async fn fetch(&self, root: BlobRef) -> Result<(), String> {
        let blobs = &self.volume.node.blobs;
        let _pin = blobs.pin([root.hash]);
        if let Err(failed) = blobs.ensure_with_members(root.hash, Some(root.bytes)).await {
            // The devices that have lost it say so.
            self.registry.survey(&*self.host, |_| true).await;
            return Err(format!("cannot fetch its snapshot: {}", failed.error));
        }
        self.volume.change(ChangeOrigin::Own, |_, _| {}).await
    }

    /// Checks all that it can while the directory is still there.
    async fn restore(&self, root: BlobRef) -> Result<bool, String> {
        let volume = &self.volume;
        let blobs = &self.volume.node.blobs;
        let _pin = blobs.pin([root.hash]);
        let fetched = blobs.ensure_with_members(root.hash, Some(root.bytes)).await;
        fetched.map_err(|failed| format!("cannot fetch the files: {}", failed.error))?;
        let (_, bytes) = StateDirectory::measure(blobs, root.hash).await.map_err(|error| error.to_string())?;
        if !blobs.make_disk_room(bytes.saturating_add(COMMAND_SPARE_BYTES)).await {
            return Err(format!("it has no room for {}", show_size(bytes)));
        }

        let _files = volume.files.lock().await;
        let is_due = volume.replan().due.contains(&VolumeStep::Restore(root));
        if is_due {
            volume.change(ChangeOrigin::Own, move |state, here| state.restore((root, bytes), here)).await?;
        }
        Ok(is_due)
    }

    async fn fill(&mut self) -> Result<(), String> {
        let ledger = self.volume.data().state.ledger.clone();
        let start = ledger.history().next().cloned();
        let Some(note) = ledger.note else { return Ok(()) };
        let spent_id = self.volume.data().state.spent_id;
        let is_free = self.volume.has_directory(spent_id).await? == Some(false);
        let id = spent_id.filter(|_| is_free).unwrap_or(note.term ^ rc_node_base::clock::system_ms());

        self.mapped = None;
        if let Err(cause) = self.volume.fill(id, start.as_ref()).await {
            return self.volume.check_directory().await.and(Err(cause));
        }
        let filled = self.volume.change(ChangeOrigin::Own, move |state, _| state.filled(id, note, start)).await;
        if filled.is_err() {
            self.volume.discard(id).await?;
        }
        filled
    }

    fn step_ended(&self, step: VolumeStep, done: Result<bool, String>) {
        let kind = match step {
            _ if done == Ok(false) => return,
            // The user hears of this failure at once, and the volume is well.
            VolumeStep::Restore(_) => {
                let mut data = self.volume.data();
                data.keeper.step_ended(step, true, self.volume.node.now_ms());
                data.restore_failure = done.err();
                return;
            }
            VolumeStep::Snapshot => StepKind::Snapshot,
            VolumeStep::Copy(..) => StepKind::Copy,
            _ => StepKind::Move,
        };
        let mut data = self.volume.data();
        data.keeper.step_ended(step, done.is_ok(), self.volume.node.now_ms());

        let earlier = data.problems.remove(&kind);
        if let Err(cause) = done {
            if earlier.is_none() {
                tracing::warn!(volume = self.volume.name, cause, "a volume has a problem");
            }
            data.problems.insert(kind, (cause, earlier.map_or_else(Instant::now, |(_, since)| since)));
        } else if step == VolumeStep::Discard {
            data.problems.clear();
        }

        let has_copy = data.state.ledger.history().next().is_some_and(|newest| newest.holders().count() > 1);
        let serious = data.problems.iter().find(|(kind, _)| **kind != StepKind::Copy || !has_copy);
        let event = match serious {
            Some((_, (_, since))) if since.elapsed() < FAILING_TIME => return,
            serious => VolumeEvent::Failing(serious.map(|(_, (cause, _))| cause.clone())),
        };
        drop(data);
        self.host.report(&self.volume.name, event);
    }
}
