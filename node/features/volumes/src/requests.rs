//! The requests of users: create, list, move and remove them, and make a snapshot.

use crate::cluster::VolumeHost;
use crate::registry::VolumeRegistry;
use crate::view::is_cut_off;
use crate::volume::{ChangeOrigin, LocalStatus, Volume};
use rc_node_base::locks::locked;
use rc_node_base::suggest::nearest;
use rc_node_model::api::{DeviceNames, VolumeView};
use rc_node_model::health::CUT_OFF;
use rc_node_model::problem::ApiProblem;
use rc_scheduler::DeviceId;
use rc_scheduler::volume::{VolumeSettings, VolumeSnapshot, VolumeWish};
use std::sync::Arc;
use std::time::Duration;

/// Most volumes of a cluster: a device lists its own in its record.
pub const VOLUMES_MAX: usize = 64;
/// The pause between two questions to a device that works on a wish; it doubles.
const POLL_PAUSE_MIN: Duration = Duration::from_millis(10);
const POLL_PAUSE_MAX: Duration = Duration::from_millis(500);

pub(crate) type Names<'a> = &'a (dyn DeviceNames + Sync);

pub(crate) fn refused(why: String, hint: &str) -> ApiProblem {
    ApiProblem::volume_refused(why).hint(hint)
}

impl VolumeRegistry {
    /// The names of the volumes that this device knows.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        let all = self.all().into_iter().map(|volume| volume.name.clone());
        all.filter(|name| self.get(name).is_some()).collect()
    }

    /// Stores the settings of a command, and creates its volume on the first of the `best` devices that can have it.
    /// `settings` gets those that the volume has.
    ///
    /// # Errors
    /// No device can have the volume, or the disk fails.
    pub async fn declare(
        &self,
        host: &dyn VolumeHost,
        name: &str,
        settings: impl FnOnce(Option<&VolumeSettings>) -> VolumeSettings,
        best: &[DeviceId],
    ) -> Result<(), String> {
        if self.get(name).is_none() {
            self.survey(host, |_| true).await;
        }
        let is_new = self.get(name).is_none();
        let volume = self.place_for(name);
        self.look(host).await;

        let here = volume.situation();
        let online = here.peers.iter().filter(|peer| peer.online_ms.is_some() && peer.takes_copies());
        let mut homes: Vec<_> = cfg!(unix).then_some(&here.me).into_iter().chain(online).collect();
        homes.sort_by_key(|home| {
            let place = best.iter().position(|device| *device == home.device);
            (place.is_none(), home.travels, place)
        });
        let first = homes.first().copied().or((!is_new).then_some(&here.me)).cloned();
        let first = first.ok_or("no device that can have it is online")?;

        let home = first.device;
        let settings = settings((!is_new).then_some(&volume.data().state.ledger.settings));
        volume.change(ChangeOrigin::Own, move |state, here| state.declare(settings, &first, here)).await?;
        if is_new {
            // The command would seem to fit no device at first. If this fails, `volume ls` says why.
            drop(self.follow(host, &volume, home, None, |status| !status.is_busy).await);
        }
        Ok(())
    }

    /// Asks a device until it has come far enough.
    pub(crate) async fn follow(
        &self,
        host: &dyn VolumeHost,
        volume: &Arc<Volume>,
        device: DeviceId,
        mut wish: Option<VolumeWish>,
        is_done: impl Fn(&LocalStatus) -> bool,
    ) -> Result<LocalStatus, String> {
        let mut pause = POLL_PAUSE_MIN;
        loop {
            let status = self.exchange(host, device, volume, wish.take()).await?;
            if is_done(&status) {
                return Ok(status);
            }
            tokio::time::sleep(pause).await;
            pause = POLL_PAUSE_MAX.min(2 * pause);
        }
    }

    /// The volumes, after asking their homes; with `asks_all`, after asking every device.
    pub async fn list(&self, host: &dyn VolumeHost, names: Names<'_>, asks_all: bool) -> Vec<VolumeView> {
        let homes: Vec<_> = self.all().iter().filter_map(|volume| volume.home()).collect();
        let statuses = self.survey(host, |device| asks_all || homes.contains(&device)).await;
        let view = |volume: &Arc<Volume>| {
            volume.view(statuses.get(&volume.home()?).and_then(|all| all.get(&volume.name)), names)
        };
        self.all().iter().filter_map(view).collect()
    }

    /// One volume, after asking every device.
    ///
    /// # Errors
    /// There is none of this name.
    pub async fn show(&self, host: &dyn VolumeHost, names: Names<'_>, name: &str) -> Result<VolumeView, ApiProblem> {
        let found = self.list(host, names, true).await.into_iter().find(|view| view.name == name);
        found.ok_or_else(|| self.not_found(name))
    }

    fn not_found(&self, name: &str) -> ApiProblem {
        let hint = match nearest(name, self.names().iter().map(String::as_str)) {
            Some(meant) => format!("did you mean {meant:?}?"),
            None => "`rc-node volume ls` lists them".to_owned(),
        };
        ApiProblem::volume_not_found(format!("no volume is named {name:?}")).hint(hint)
    }

    /// The volume with its home, after asking every device.
    pub(crate) async fn find(&self, host: &dyn VolumeHost, name: &str) -> Result<(Arc<Volume>, DeviceId), ApiProblem> {
        self.survey(host, |_| true).await;
        self.get(name)
            .and_then(|volume| Some((Arc::clone(&volume), volume.home()?)))
            .ok_or_else(|| self.not_found(name))
    }

    /// Has the home make a snapshot, unless nothing has changed.
    ///
    /// # Errors
    /// The home is offline, or cannot make one.
    pub async fn snapshot_now(&self, host: &dyn VolumeHost, names: Names<'_>, name: &str) -> Result<(), ApiProblem> {
        let (volume, home) = self.find(host, name).await?;
        let failed = |cause: String| refused(format!("{}: {cause}", names.name(home)), "");
        if home != self.node.me && !locked(&self.node.cluster).online().contains(&home) {
            return Err(refused(format!("{} is offline", names.name(home)), ""));
        }
        let status = self.follow(host, &volume, home, Some(VolumeWish::Snapshot), |status| !status.has_wish).await;
        let status = status.map_err(failed)?;
        if !status.has_directory && !status.is_busy {
            return Err(failed("it lacks the directory of the volume".to_owned()));
        }
        status.problem.filter(|_| status.lacks_snapshot).map_or(Ok(()), |cause| Err(failed(cause)))
    }

    /// Notes that no service or schedule names a volume. It then suits all devices, until a command names it.
    pub async fn forget_needs(&self, host: &dyn VolumeHost, name: &str) {
        let Some(volume) = self.get(name) else { return };
        // If this fails, the move is refused with its cause.
        drop(volume.change(ChangeOrigin::Own, |state, here| state.forget_needs(here)).await);
        self.look(host).await;
    }

    /// Moves a volume, and waits until the device has it. With `force`, that device takes over if the home cannot hand over.
    ///
    /// # Errors
    /// The problem says why the volume is not there.
    pub async fn move_to(
        &self,
        host: &dyn VolumeHost,
        names: Names<'_>,
        name: &str,
        to: DeviceId,
        force: bool,
    ) -> Result<(), ApiProblem> {
        let (volume, home) = self.find(host, name).await?;
        let [home_name, to_name] = [home, to].map(|device| names.name(device));
        volume.check_target(to, &to_name)?;

        let at_home = self.follow(host, &volume, home, None, |status| status.has_directory || !status.is_busy).await;
        let (device, wish) = match at_home {
            Ok(status) if status.has_directory => (home, VolumeWish::MoveTo(to)),
            _ if force => (to, VolumeWish::TakeOver),
            _ => {
                let why = format!("{home_name}, where the volume {name} is, does not answer or has lost its files");
                return Err(refused(why, &volume.advice_to_force(&to_name)));
            }
        };

        let ended = self.follow(host, &volume, device, Some(wish), |status| !status.has_wish).await;
        let problem = ended.map_or_else(Some, |status| status.problem);
        if volume.home() != Some(to) {
            let usual =
                if device == to { "no online device has a snapshot of it" } else { "a device has gone offline" };
            let why = format!("the volume {name} stays on {home_name}: {}", problem.as_deref().unwrap_or(usual));
            return Err(refused(why, "`rc-node volume ls` shows its copies"));
        }

        let filled = self.follow(host, &volume, to, None, |status| status.has_directory || !status.is_busy).await;
        let cause = match filled {
            Ok(status) if status.has_directory => return Ok(()),
            Ok(status) => status.problem.unwrap_or_else(|| "it has moved on from there".to_owned()),
            Err(cause) => cause,
        };
        Err(refused(
            format!("the volume {name} was handed to {to_name}, but {cause}"),
            "`rc-node volume ls` shows where it is",
        ))
    }

    /// Removes a volume from all devices, or only the snapshot with this number, which was set aside.
    ///
    /// # Errors
    /// There is no such volume or snapshot, or the disk fails.
    pub async fn remove(&self, host: &dyn VolumeHost, name: &str, snapshot: Option<u64>) -> Result<(), ApiProblem> {
        let (volume, _) = self.find(host, name).await?;
        if let Some(number) =
            snapshot.filter(|number| volume.data().state.ledger.set_aside().all(|it| it.number != *number))
        {
            let why = format!("the volume {name} has no snapshot {number} that was set aside");
            return Err(refused(why, "other snapshots go by themselves"));
        }

        let removed = volume.change(ChangeOrigin::Own, move |state, here| match snapshot {
            Some(number) => state.remove_set_aside(number),
            None => state.remove(here),
        });
        removed.await.map_err(|cause| refused(cause, ""))?;
        self.survey(host, |_| true).await;
        Ok(())
    }

    /// The volumes that would lose something if this device left now, each with whether another device could take it.
    pub async fn only_here(&self, host: &dyn VolumeHost) -> Vec<(String, bool)> {
        let me = self.node.me;
        let mut volumes = self.all();
        if !volumes.is_empty() {
            let statuses = self.survey(host, |_| true).await;
            // The next home may still need this device's snapshot, or its note.
            let is_filling = |volume: &Volume| {
                let status = volume.home().and_then(|home| statuses.get(&home)?.get(&volume.name));
                status.is_some_and(|status| !status.has_directory && status.is_busy)
            };

            volumes.retain(|volume| {
                let is_needed = is_filling(volume) || volume.home() == Some(me);
                let peers = volume.situation().peers;
                let state = &volume.data().state;
                let is_only_here =
                    |it: &VolumeSnapshot| it.is_on(me) && !peers.iter().any(|peer| it.is_on(peer.device));
                is_needed
                    || state.directory.is_some()
                    || state.ledger.history().chain(state.ledger.set_aside()).any(is_only_here)
            });
        }

        let has_taker = |volume: &Volume| {
            let here = volume.situation();
            let is_searching = !here.peers.is_empty() && here.me.online_ms < Some(rc_scheduler::schedule::SETTLE_MS);
            let status = volume.status();
            let is_lost = volume.home() == Some(me) && !status.has_directory && !status.is_busy;
            !is_lost && (is_searching || here.peers.iter().any(|peer| peer.online_ms.is_some() && peer.takes_copies()))
        };
        volumes.iter().map(|volume| (volume.name.clone(), has_taker(volume))).collect()
    }
}

impl Volume {
    pub(crate) fn home(&self) -> Option<DeviceId> {
        self.data().state.ledger.note.as_ref().map(|note| note.home)
    }

    /// Refuses a device from which the volume would move on by itself.
    fn check_target(&self, to: DeviceId, name: &str) -> Result<(), ApiProblem> {
        let here = self.situation();
        let own = cfg!(unix).then_some(&here.me);
        let why = match here.peers.iter().chain(own).find(|peer| peer.device == to) {
            None => "stores no volumes: it is a guest, or runs Windows",
            Some(peer) if peer.online_ms.is_none() => "is offline",
            Some(peer) if peer.condition != rc_scheduler::volume::DeviceCondition::Working => "takes no work now",
            Some(peer) if !peer.could_run => "cannot run the command that uses the volume",
            Some(peer) if peer.is_full && self.home() != Some(to) => "has no room beside its services",
            Some(_) => return Ok(()),
        };
        Err(refused(format!("{name} {why}"), "`rc-node peers` shows the devices"))
    }

    fn advice_to_force(&self, to: &str) -> String {
        let here = self.situation();
        let Some(made_ms) = self.data().state.best_copy(&here).map(|copy| copy.made_ms) else {
            return "no online device has a snapshot of it; start one that has".to_owned();
        };
        if is_cut_off(&here) {
            return format!(
                "{CUT_OFF}; if it is not, --force continues here and sets aside what others write meanwhile"
            );
        }
        let age = rc_node_base::units::show_estimate(Duration::from_millis(here.wall_ms.saturating_sub(made_ms)));
        format!(
            "with --force, {to} continues from a snapshot that is {age} old; later writes are set aside if they turn up"
        )
    }
}
