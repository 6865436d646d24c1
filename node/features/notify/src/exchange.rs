//! Keeps the ledgers of the devices equal. Request and answer are each a [`LedgerUpdate`]: the entries that the other side
//! has not confirmed, and the sender's claims to deliver.

use crate::delivery::SenderClaim;
use crate::ledger::LedgerEntries;
use crate::notifier::{Notifier, NotifierState, NotifyHost};
use futures_util::future::join_all;
use rc_node_streams::network::PeerStream;
use rc_node_streams::side_protocol::{FrameFormat, JsonProtocol, StreamKind};
use rc_scheduler::DeviceId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

/// Room for a whole ledger.
const FRAME: FrameFormat = FrameFormat::Long { bytes_max: 4 << 20 };
const PROTOCOL: JsonProtocol =
    JsonProtocol { kind: StreamKind::Notifications, request: FRAME, answer: FRAME, time_max: Duration::from_secs(10) };

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct LedgerUpdate {
    /// The run of the sender's node.
    #[serde(rename = "life")]
    run_id: u64,
    /// The entries are those that changed after this revision of the sender …
    after: u64,
    /// … and up to this one.
    revision: u64,
    /// The run of the receiver's node, and the revision up to which the sender has its entries.
    confirms: (u64, u64),
    entries: LedgerEntries,
    claims: BTreeMap<String, SenderClaim>,
}

/// The state of the exchange with another device.
#[derive(Default)]
pub(crate) struct PeerProgress {
    run_id: u64,
    /// Its revision up to which this device has its entries.
    received: u64,
    /// The own revision up to which it has confirmed them.
    pub(crate) confirmed: u64,
    /// Its claims by target; none while it does not answer.
    pub(crate) claims: BTreeMap<String, SenderClaim>,
}

impl NotifierState {
    fn update_for(&self, device: DeviceId) -> LedgerUpdate {
        let peer = self.peers.get(&device);
        let (after, confirms) = peer.map(|peer| (peer.confirmed, (peer.run_id, peer.received))).unwrap_or_default();
        let entries = self.ledger.since(after);
        let revision = self.ledger.revision;
        LedgerUpdate { run_id: self.run_id, after, revision, confirms, entries, claims: self.claims() }
    }

    fn take_update(&mut self, device: DeviceId, update: LedgerUpdate) {
        self.ledger.merge(update.entries);
        self.prune();
        let peer = self.peers.entry(device).or_default();
        if peer.run_id != update.run_id {
            *peer = PeerProgress { run_id: update.run_id, ..PeerProgress::default() };
        }
        if update.after <= peer.received {
            peer.received = peer.received.max(update.revision);
        }
        if update.confirms.0 == self.run_id {
            peer.confirmed = peer.confirmed.max(update.confirms.1);
        }
        peer.claims = update.claims;
    }
}

impl Notifier {
    /// The connected devices that may have the ledger.
    pub(crate) fn trusted_peers(&self, host: &impl NotifyHost) -> Vec<DeviceId> {
        let mut linked = if host.trusts(self.device()) { self.0.network.linked() } else { Vec::new() };
        linked.retain(|device| host.trusts(*device));
        linked
    }

    /// Exchanges news with all connected devices. Returns how many of them have this device's ledger now.
    pub(crate) async fn exchange(&self, host: &impl NotifyHost) -> usize {
        let exchanges = self.trusted_peers(host).into_iter().map(|device| self.exchange_with(device));
        join_all(exchanges).await.into_iter().filter(|is_done| *is_done).count()
    }

    async fn exchange_with(&self, device: DeviceId) -> bool {
        // A device that has restarted confirms nothing at first, and gets everything the second time.
        for _ in 0..2 {
            let update = self.state().update_for(device);
            let Ok(answer) = PROTOCOL.ask(&*self.0.network, device, &update).await else { break };
            let mut state = self.state();
            state.take_update(device, answer);
            if state.peers.get(&device).is_some_and(|peer| peer.confirmed >= update.revision) {
                return true;
            }
        }
        self.state().peers.entry(device).or_default().claims.clear();
        false
    }

    /// Answers one request of another device, whose first byte was read. A guest gets no answer.
    pub async fn serve(&self, host: &impl NotifyHost, peer: DeviceId, stream: Box<dyn PeerStream>) {
        if !host.trusts(peer) || !host.trusts(self.device()) {
            return;
        }
        let answer = |update| async move {
            self.state().take_update(peer, update);
            // A device with a full disk still delivers.
            drop(self.save(host).await);
            self.0.delivery_due.notify_one();
            io::Result::Ok(self.state().update_for(peer))
        };
        PROTOCOL.serve(peer, stream, answer).await;
    }
}

/// Entry point for the fuzz targets: takes in an update, and writes the messages that it leads to.
pub fn fuzz_exchange(bytes: &[u8]) {
    let Ok(update) = serde_json::from_slice(bytes) else { return };
    let mut state = NotifierState::default();
    state.take_update(DeviceId::default(), update);
    state.targets().for_each(|(name, target)| drop(state.next_parcel(name, target, 0)));
    drop(state.update_for(DeviceId::default()));
}
