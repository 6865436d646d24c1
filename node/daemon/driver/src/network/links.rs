//! The driver's side of the network: sends the scheduler's messages, decodes the messages of other devices, and
//! saves addresses and ports for the next start.

use crate::disk::DiskWriter;
use crate::network::peers::PeerDirectory;
use crate::network::ports::{ListenPorts, PORTS_CELL};
use rc_node_base::clock;
use rc_node_device::identity::SEEDS_CELL;
use rc_node_streams::network::device_id;
use rc_p2p::{Multiaddr, NetworkClient, PeerId, RELEASE_MIN, RejectReason, SendError};
use rc_scheduler::{DeviceId, DeviceRecord, PeerMessage, wire};
use tokio::sync::watch;

/// The connections to other devices.
pub struct PeerLinks {
    client: NetworkClient,
    peers: PeerDirectory,
    ports: ListenPorts,
    listening: watch::Sender<Vec<Multiaddr>>,
    has_seeds: bool,
    /// Number of invalid messages and records received.
    bad_messages: u64,
}

impl PeerLinks {
    /// `has_seeds` says whether there are addresses from a ticket, to be deleted once a member has been reached.
    pub const fn new(
        client: NetworkClient,
        peers: PeerDirectory,
        ports: ListenPorts,
        listening: watch::Sender<Vec<Multiaddr>>,
        has_seeds: bool,
    ) -> Self {
        Self { client, peers, ports, listening, has_seeds, bad_messages: 0 }
    }

    /// The handle to the network.
    pub const fn client(&self) -> &NetworkClient {
        &self.client
    }

    /// The devices that this one has met, with their addresses.
    pub const fn peers(&self) -> &PeerDirectory {
        &self.peers
    }

    pub(crate) const fn bad_messages(&self) -> u64 {
        self.bad_messages
    }

    /// The addresses on which this device listens.
    pub(crate) fn listening(&self) -> Vec<String> {
        self.listening.borrow().iter().map(ToString::to_string).collect()
    }

    pub(crate) fn send(&self, to: DeviceId, message: &PeerMessage) {
        let Some(peer) = self.peers.name(to) else {
            tracing::debug!(device = %to, "cannot reach this device");
            return;
        };

        let bytes = wire::encode(message);
        let sent = match message {
            // The peer answers a heartbeat at once, so the network may take a missing answer for a broken link.
            PeerMessage::Beat(beat) if !beat.reply => self.client.ask(peer, bytes),
            _ => self.client.send(peer, bytes),
        };
        match sent {
            Ok(()) => {}
            // The `Down` event of this peer is about to arrive.
            Err(SendError::NotConnected) => tracing::debug!(%peer, "not connected"),
            // The scheduler relies on frames arriving in order or the link going down, so a lost frame must reset the
            // link.
            Err(error @ (SendError::Full | SendError::TooLarge)) => {
                tracing::warn!(%peer, %error, "restarting the connection");
                self.reset(to);
            }
        }
    }

    /// Publishes this device's record.
    pub(crate) fn gossip(&self, record: &DeviceRecord) {
        if let Err(error) = self.client.gossip(wire::encode_record(record)) {
            tracing::debug!(%error, "cannot publish this device's record");
        }
    }

    /// Restarts the connection to a device.
    pub(crate) fn reset(&self, device: DeviceId) {
        if let Some(peer) = self.peers.name(device)
            && let Err(error) = self.client.reset(peer)
        {
            tracing::warn!(%peer, %error, "cannot restart the connection");
        }
    }

    /// Connects to a device through the device `by`, which can reach it.
    pub(crate) fn connect_through(&self, device: DeviceId, by: DeviceId) {
        if let Some(via) = self.peers.name(by) {
            tracing::info!(%device, through = %by, "cannot reach this device; connecting through another one");
            if let Err(error) = self.client.connect_through(via, move |peer| device_id(peer) == device) {
                tracing::warn!(%error, "cannot connect through another device");
            }
        }
    }

    /// Handles a new connection, and returns the device at its other end.
    pub(crate) fn up(&mut self, peer: PeerId, address: Multiaddr, disk: &mut DiskWriter) -> DeviceId {
        if std::mem::take(&mut self.has_seeds) {
            disk.delete_cell(SEEDS_CELL);
        }
        if let Some(value) = self.ports.met_member(&self.listening.borrow()) {
            disk.put_cell(PORTS_CELL, &value);
        }
        self.peers.up(peer, address)
    }

    /// Handles a closed connection, and returns the device at its other end.
    pub(crate) fn down(&mut self, peer: &PeerId) -> DeviceId {
        self.peers.down(peer)
    }

    /// Handles a connection that the network has refused because the peer's release is too old.
    pub(crate) fn refused(&mut self, peer: &PeerId, version: String, address: Multiaddr, disk: &mut DiskWriter) {
        let device = device_id(peer);
        let now = clock::now().mono;
        if self.peers.refused_at(device, now).is_none() {
            tracing::warn!(%device, %address, "refused a device that runs {version}: upgrade it to {RELEASE_MIN} or later");
        }

        self.peers.refuse(device, address, now);
        if let Some((name, value)) = self.peers.learn_version(peer, version) {
            disk.put_cell(&name, value.as_bytes());
        }
    }

    /// Decodes a frame; an invalid one is counted.
    pub(crate) fn decode_message(&mut self, from: PeerId, bytes: &[u8]) -> Option<PeerMessage> {
        match wire::decode(bytes) {
            Ok(message) => Some(message),
            Err(error) => {
                self.bad_messages += 1;
                tracing::debug!(peer = %from, %error, "ignored an invalid message");
                None
            }
        }
    }

    /// Decodes gossip; an invalid record is counted.
    pub(crate) fn decode_record(&mut self, via: PeerId, bytes: &[u8]) -> Option<DeviceRecord> {
        match wire::decode_record(bytes) {
            Ok(record) => Some(record),
            Err(error) => {
                self.bad_messages += 1;
                tracing::debug!(%via, %error, "ignored an invalid device record");
                None
            }
        }
    }

    /// Saves the addresses and the version of a peer, if they have changed.
    pub(crate) fn learn_addresses(&mut self, peer: PeerId, addresses: Vec<Multiaddr>, disk: &mut DiskWriter) {
        let version = self.client.version(&peer).and_then(|version| self.peers.learn_version(&peer, version));
        for (name, value) in self.peers.learn(peer, addresses).into_iter().chain(version) {
            disk.put_cell(&name, value.as_bytes());
        }
    }

    /// Adds the address of a new listener, and saves its port.
    pub(crate) fn listener_opened(&mut self, address: Multiaddr, disk: &mut DiskWriter) {
        tracing::info!(%address, "listening");
        if let Some(value) = self.ports.learn(&address) {
            disk.put_cell(PORTS_CELL, &value);
        }
        self.listening.send_modify(|list| {
            if !list.contains(&address) {
                list.push(address);
            }
        });
    }

    /// Removes the address of a listener that has failed or closed.
    pub(crate) fn listener_closed(&self, address: &Multiaddr, reason: &str) {
        tracing::warn!(%address, reason, "cannot listen on this address");
        self.listening.send_modify(|list| list.retain(|other| other != address));
    }
}

/// Logs why the network has closed a connection.
pub(crate) fn log_rejection(address: &Multiaddr, reason: RejectReason) {
    let why = match reason {
        RejectReason::NotAMember => {
            "it belongs to another cluster, has removed this device, or takes no tickets from before it was \
             certified: run `rc-node invite` there, then `rc-node leave` (if it refuses: `--force`) and `rc-node join` here"
        }
        RejectReason::FrameTooLarge => "it sent a message above the size limit",
    };
    tracing::warn!(%address, ?reason, "disconnected from a device: {why}");
}
