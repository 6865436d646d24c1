//! The one question that devices ask each other about volumes: both tell their ledgers, and merge what they hear.

use crate::cluster::VolumeHost;
use crate::registry::VolumeRegistry;
use crate::requests::VOLUMES_MAX;
use crate::volume::{ChangeOrigin, LocalStatus, Volume};
use futures_util::future::join_all;
use rc_node_base::disks::disk_space::COMMAND_SPARE_BYTES;
use rc_node_base::locks::locked;
use rc_node_base::units::show_size;
use rc_node_model::serve::checked_name;
use rc_node_streams::network::PeerStream;
use rc_node_streams::side_protocol::{FrameFormat, JsonProtocol, StreamKind};
use rc_scheduler::DeviceId;
use rc_scheduler::volume::{VolumeKeeper, VolumeLedger, VolumeSituation, VolumeState, VolumeWish};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const FRAME: FrameFormat = FrameFormat::Long { bytes_max: 8 << 20 };
const PROTOCOL: JsonProtocol =
    JsonProtocol { kind: StreamKind::Volumes, request: FRAME, answer: FRAME, time_max: Duration::from_secs(30) };

/// The time for which a question to all devices waits for a slow one.
const SURVEY_TIME_MAX: Duration = Duration::from_secs(5);
/// Most names that a device remembers, with those of removed volumes.
const NAMES_MAX: usize = 16 * VOLUMES_MAX;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct VolumeRequest {
    ledgers: BTreeMap<String, VolumeLedger>,
    /// The answer has all volumes, not only these.
    wants_all: bool,
    /// A user's wish for these volumes.
    wish: Option<VolumeWish>,
    /// The bytes for which the device is to make room on its disk.
    room: u64,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct VolumeAnswer {
    ledgers: BTreeMap<String, VolumeLedger>,
    statuses: BTreeMap<String, LocalStatus>,
    /// Why the device has not stored what it was told.
    unstored: Option<String>,
    lacks_room: bool,
}

/// The status of each volume on one device.
pub(crate) type DeviceStatuses = BTreeMap<String, LocalStatus>;

fn ledgers_of(volumes: &[Arc<Volume>]) -> BTreeMap<String, VolumeLedger> {
    volumes.iter().map(|volume| (volume.name.clone(), volume.data().state.ledger.clone())).collect()
}

impl VolumeRegistry {
    /// Answers one stream of a device that may store volumes.
    pub async fn serve(&self, host: &dyn VolumeHost, peer: DeviceId, stream: Box<dyn PeerStream>) {
        PROTOCOL.serve(peer, stream, |request| async { Ok(self.answer(host, request).await) }).await;
    }

    async fn answer(&self, host: &dyn VolumeHost, request: VolumeRequest) -> VolumeAnswer {
        let names: Vec<_> = request.ledgers.keys().cloned().collect();
        let unstored = self.merge(host, request.ledgers).await.err();

        let mut volumes = self.all();
        volumes.retain(|volume| request.wants_all || names.contains(&volume.name));
        if let Some(wish) = request.wish {
            volumes.iter().for_each(|volume| volume.data().keeper.ask(wish));
        }
        #[cfg(unix)]
        for volume in volumes.iter().filter(|volume| volume.data().state.missing.is_some()) {
            drop(volume.check_directory().await);
        }

        let lacks_room = request.room > 0 && !self.node.blobs.make_disk_room(request.room).await;
        let statuses = volumes.iter().map(|volume| (volume.name.clone(), volume.status())).collect();
        VolumeAnswer { ledgers: ledgers_of(&volumes), statuses, unstored, lacks_room }
    }

    async fn merge(&self, host: &dyn VolumeHost, ledgers: BTreeMap<String, VolumeLedger>) -> Result<(), String> {
        // A home must know whether it has just woken before it judges a later term.
        self.look(host).await;
        let mut merged = Ok(());
        for (name, ledger) in ledgers {
            let is_known = self.all().iter().any(|volume| volume.name == name);
            if is_known || self.all().len() < NAMES_MAX && checked_name(&name).is_ok_and(|checked| checked == name) {
                let merge = move |state: &mut VolumeState, here: &VolumeSituation| state.merge(ledger, here);
                merged = self.place_for(&name).change(ChangeOrigin::Learned, merge).await.and(merged);
            }
        }
        merged
    }

    async fn ask(
        &self,
        host: &dyn VolumeHost,
        device: DeviceId,
        request: VolumeRequest,
    ) -> Result<VolumeAnswer, String> {
        if device == self.node.me {
            return Ok(self.answer(host, request).await);
        }
        let answer = PROTOCOL.ask(&*self.node.network, device, &request).await;
        let mut answer: VolumeAnswer = answer.map_err(|error| format!("it does not answer: {error}"))?;
        // The next change writes again.
        drop(self.merge(host, std::mem::take(&mut answer.ledgers)).await);
        Ok(answer)
    }

    /// Exchanges the ledger of one volume with a device, which may be this one. Fails unless the device has stored it.
    pub(crate) async fn exchange(
        &self,
        host: &dyn VolumeHost,
        device: DeviceId,
        volume: &Arc<Volume>,
        wish: Option<VolumeWish>,
    ) -> Result<LocalStatus, String> {
        let request =
            VolumeRequest { ledgers: ledgers_of(std::slice::from_ref(volume)), wish, ..VolumeRequest::default() };
        let mut answer = self.ask(host, device, request).await?;
        answer.unstored.map_or(Ok(()), Err)?;
        answer.statuses.remove(&volume.name).ok_or_else(|| "it has too many volumes".to_owned())
    }

    /// The same with the next home, which must also have room for the volume's files.
    pub(crate) async fn announce_handover(
        &self,
        host: &dyn VolumeHost,
        to: DeviceId,
        volume: &Arc<Volume>,
    ) -> Result<(), String> {
        let bytes = volume.data().state.ledger.history().next().map_or(0, |newest| newest.bytes);
        let ledgers = ledgers_of(std::slice::from_ref(volume));
        let room = bytes.saturating_add(COMMAND_SPARE_BYTES);
        let answer = self.ask(host, to, VolumeRequest { ledgers, room, ..VolumeRequest::default() }).await?;
        let full = answer.lacks_room.then(|| format!("the other device has no room for its {}", show_size(bytes)));
        answer.unstored.or(full).map_or(Ok(()), Err)
    }

    /// Exchanges all ledgers with a device.
    pub(crate) async fn exchange_all(&self, host: &dyn VolumeHost, device: DeviceId) -> Option<DeviceStatuses> {
        let request = VolumeRequest { ledgers: ledgers_of(&self.all()), wants_all: true, ..VolumeRequest::default() };
        let answer = self.ask(host, device, request).await.ok();
        locked(&self.node.cluster).exchanged(device, answer.is_some());
        self.all().iter().for_each(|volume| drop(volume.replan()));
        Some(answer?.statuses)
    }

    /// The same with this device and the online ones that are meant. Returns those that have answered.
    pub(crate) async fn survey(
        &self,
        host: &dyn VolumeHost,
        is_meant: impl Fn(DeviceId) -> bool,
    ) -> BTreeMap<DeviceId, DeviceStatuses> {
        self.look(host).await;
        let mut devices = locked(&self.node.cluster).online();
        devices.retain(|device| is_meant(*device));
        let ask = |device| async move {
            Some((device, tokio::time::timeout(SURVEY_TIME_MAX, self.exchange_all(host, device)).await.ok()??))
        };

        let mut answers: BTreeMap<_, _> = join_all(devices.into_iter().map(ask)).await.into_iter().flatten().collect();
        answers.insert(self.node.me, self.all().iter().map(|volume| (volume.name.clone(), volume.status())).collect());
        answers
    }
}

/// Entry point for the fuzz target: reads bytes as a request and as an answer, and lets the rules act on them.
pub fn fuzz_decode(bytes: &[u8]) {
    let request: VolumeRequest = serde_json::from_slice(bytes).unwrap_or_default();
    let answer: VolumeAnswer = serde_json::from_slice(bytes).unwrap_or_default();
    let mut state = VolumeState::default();
    let here = VolumeSituation::default();
    for ledger in request.ledgers.into_values().chain(answer.ledgers.into_values()) {
        state.merge(ledger, &here);
        VolumeKeeper::default().plan(&state, &here, 0);
        state.take_over(true, &here);
    }
}
