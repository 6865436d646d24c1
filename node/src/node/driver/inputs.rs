//! Turns events of the network, disk, executor and sampler into inputs of the scheduler.

use super::device_records::{self, DEVICE_CELL};
use super::leave::{LEAVING, accept_nothing};
use super::run::Driver;
use super::watch::CapacityUpdate;
use super::{attempts, keys};
use crate::base::clock;
use crate::base::network::device_id;
use crate::data::storage;
use crate::device::identity::SEEDS_CELL;
use crate::running::executor::ExecutorEvent;
use rc_scheduler::{AttemptEvent, Blocked, Capacity, DeviceId, Epoch, Input, Message, TaskId, WhyNot, wire};

impl Driver {
    pub(super) fn handle_disk(&mut self, event: storage::Event) {
        let event = match event {
            storage::Event::Loaded { task, record } => {
                let task = TaskId(task);
                let record = record.unwrap_or_else(|error| {
                    tracing::error!(%task, %error, "cannot read the record of a task");
                    None
                });
                let facts = record.map(keys::decode_record).unwrap_or_default().facts;
                self.feed(Input::Loaded { task, facts });
                return;
            }
            event => event,
        };
        let update = self.disk.handle(clock::now().mono, event);
        if let Some(healthy) = update.healthy {
            self.feed(Input::Storage { healthy });
            let mut capacity = self.capacity.clone();
            capacity.blocked.remove(&Blocked::Storage);
            self.publish(capacity);
        }
        if let Some(upto) = update.persisted {
            self.feed(Input::Persisted { upto });
        }
    }

    pub(super) fn handle_capacity(&mut self, update: CapacityUpdate) {
        let CapacityUpdate { mut capacity, own_cpu_ppm, gives_up } = update;
        if self.stopping.is_some() {
            capacity.stops();
        } else if let Some(why) = self.leaving.then_some(LEAVING).or(self.certified.out()) {
            accept_nothing(&mut capacity, why);
        }
        capacity.task_types.retain(|name| !self.withdrawn.contains(name));
        capacity.lacks.extend(self.withdrawn.iter().map(|name| (name.clone(), WhyNot::NotAllowed)));
        self.publish(capacity);
        if let Some(cpu_ppm) = own_cpu_ppm {
            self.feed(Input::OwnUsage { cpu_ppm });
        }
        if gives_up {
            self.feed(Input::Reclaim);
        }
    }

    /// Tells the scheduler what this device can do, which is nothing while its disk does not work.
    fn publish(&mut self, mut capacity: Capacity) {
        if !self.core.view().is_storage_healthy() {
            capacity.blocked.insert(Blocked::Storage);
        }
        self.published.set(&capacity);
        self.capacity = capacity.clone();
        self.feed(Input::Capacity(Box::new(capacity)));
    }

    /// Another member has joined: withdraws the task types that are only offered to this device's own user, before any
    /// message from that member is handled.
    fn withdraw_local_types(&mut self) {
        if self.alone.is_empty() {
            return;
        }
        tracing::info!(
            types = ?self.alone,
            "another device joined, so these task types no longer run here; to allow them, add them to --allow"
        );
        self.withdrawn.append(&mut self.alone);
        self.handle_capacity(CapacityUpdate { capacity: self.capacity.clone(), own_cpu_ppm: None, gives_up: false });
    }

    pub(super) fn handle_executor(&mut self, event: ExecutorEvent) {
        let named = |task: &str, epoch| task.parse::<TaskId>().ok().map(|task| (task, Epoch(epoch)));
        match event {
            ExecutorEvent::Started { task, epoch } => {
                let Some((task, epoch)) = named(&task, epoch) else { return };
                self.attempts.insert((task, epoch), clock::now().mono);
                self.began(task, epoch);
                self.feed(Input::Attempt { task, epoch, event: AttemptEvent::Started });
            }
            ExecutorEvent::Progress { task, epoch, percent, text } => {
                let Some((task, epoch)) = named(&task, epoch) else { return };
                let event = AttemptEvent::Progress { percent: Some(percent), text };
                self.feed(Input::Attempt { task, epoch, event });
            }
            ExecutorEvent::Finished { task, epoch, outcome } => {
                let Some((task, epoch)) = named(&task, epoch) else { return };
                self.live.end(task, epoch);
                let now = clock::now();
                let began = self.attempts.get(&(task, epoch)).copied().unwrap_or(now.mono);
                // The wall clock may have been corrected since the start.
                let began = now.wall_ms.saturating_sub(now.mono.since(began).as_ms());
                let made = outcome.blobs.clone();
                let outcome = attempts::outcome(outcome, began, now.wall_ms, self.large.blobs().payload_bytes_max());
                self.ended(task, epoch, outcome, made);
            }
        }
    }

    pub(super) fn handle_network(&mut self, event: rc_p2p::Event) {
        use rc_p2p::{Event as News, RejectReason};
        match event {
            News::Up { peer, address } => {
                tracing::info!(%peer, %address, "connected");
                self.withdraw_local_types();
                let device = self.peers.up(peer, address);
                self.large.blobs().peer_up(device);
                if std::mem::take(&mut self.has_seeds) {
                    self.disk.delete_cell(SEEDS_CELL);
                }
                self.registrar.greet(peer);
                self.feed(Input::PeerUp(device));
            }
            News::Down { peer } => {
                tracing::info!(%peer, "disconnected");
                let device = self.peers.down(&peer);
                self.large.blobs().peer_down(device);
                self.feed(Input::PeerDown(device));
            }
            News::Refused { peer } => {
                self.large.blobs().peer_stopped(device_id(&peer));
                self.feed(Input::PeerRefused(device_id(&peer)));
            }
            News::Unreachable { peer } => tracing::debug!(%peer, "cannot reach this device"),
            News::Frame { from, bytes } => match wire::decode(&bytes) {
                Ok(message) => {
                    let about = match &message {
                        Message::Record(record) => Some(record.device),
                        _ => None,
                    };
                    let input = Input::Message { from: device_id(&from), message };
                    match about {
                        Some(device) => self.handle_record(device, input),
                        None => self.feed(input),
                    }
                }
                Err(error) => {
                    self.bad_messages += 1;
                    tracing::debug!(peer = %from, %error, "ignored an invalid message");
                }
            },
            News::Gossip { via, bytes } => match wire::decode_record(&bytes) {
                Ok(record) => self.handle_record(record.device, Input::Device(Box::new(record))),
                Err(error) => {
                    self.bad_messages += 1;
                    tracing::debug!(%via, %error, "ignored an invalid device record");
                }
            },
            News::Addresses { peer, addresses } => {
                let version = self.client.version(&peer).and_then(|version| self.peers.learn_version(&peer, version));
                for (name, value) in self.peers.learn(peer, addresses).into_iter().chain(version) {
                    self.disk.put_cell(&name, value.as_bytes());
                }
            }
            News::Listening(address) => {
                tracing::info!(%address, "listening");
                if let Some(value) = self.ports.learn(&address) {
                    self.disk.put_cell(crate::node::driver::ports::PORTS_CELL, &value);
                }
                self.listening.send_modify(|list| {
                    if !list.contains(&address) {
                        list.push(address);
                    }
                });
            }
            News::NotListening { address, reason } => {
                tracing::warn!(%address, reason, "cannot listen on this address");
                self.listening.send_modify(|list| list.retain(|other| *other != address));
            }
            News::NoMdns { reason } => {
                tracing::warn!(
                    reason,
                    "cannot search the local network for devices: pass the address of one with --peer"
                );
            }
            News::Rejected { address, reason } => {
                let why = match reason {
                    RejectReason::NotAMember => {
                        "it belongs to another cluster, has removed this device, or takes no tickets from before it was \
                         certified: run `rc-node invite` there, then `rc-node leave` (if it refuses: `--force`) and `rc-node join` here"
                    }
                    RejectReason::FrameTooLarge => "it sent a message above the size limit",
                };
                tracing::warn!(%address, ?reason, "disconnected from a device: {why}");
            }
        }
    }

    /// Handles a device record from another device. Its lasting parts are saved, so that they are known after a restart
    /// even if that device is offline.
    fn handle_record(&mut self, device: DeviceId, input: Input) {
        let lasting =
            |driver: &Self| driver.core.view().device(device).map(|record| device_records::lasting(&record.capacity));
        let before = lasting(self);
        self.feed(input);
        if self.nameless.remove(&device) {
            self.log_online(device);
        }
        if lasting(self) != before
            && let Some(record) = self.core.view().device(device)
        {
            self.disk.put_cell(&format!("{DEVICE_CELL}{device}"), &wire::encode_record(record));
        }
    }

    pub(super) fn network_ended(&mut self) {
        tracing::error!("the network stopped unexpectedly; stopping the node");
        self.begin_stop(None);
    }
}
