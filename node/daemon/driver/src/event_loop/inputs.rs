//! Turns events of the network, disk, executor and sampler into inputs of the scheduler.

use crate::attempts::blob_staging::StagingEvent;
use crate::capacity::watch::CapacityUpdate;
use crate::disk::device_records::{self, DEVICE_CELL};
use crate::disk::keys;
use crate::event_loop::shutdown::StopOutcome;
use crate::event_loop::state::Driver;
use crate::handle::answer::ReplySender;
use crate::network::links::log_rejection;
use crate::network::own_membership::accept_nothing;
use rc_node_base::clock;
use rc_node_model::task_types::checkpoint::has_checkpoints;
use rc_node_runner::executor::ExecutorEvent;
use rc_node_store::storage;
use rc_node_streams::network::device_id;
use rc_p2p::{Multiaddr, NetworkEvent, PeerId};
use rc_scheduler::{Blocked, Capacity, DeviceId, PeerMessage, SchedulerInput, TaskId, wire};

impl Driver {
    pub(crate) fn handle_disk(&mut self, event: storage::WriterEvent) {
        let event = match event {
            storage::WriterEvent::Loaded { task, record } => {
                let task = TaskId(task);
                let record = record.unwrap_or_else(|error| {
                    tracing::error!(%task, %error, "cannot read the record of a task");
                    None
                });
                let facts = record.map(keys::decode_record).unwrap_or_default().facts;
                self.feed(SchedulerInput::Loaded { task, facts });
                return;
            }
            event => event,
        };

        let update = self.disk.handle(clock::now().mono, event);
        if let Some(healthy) = update.healthy {
            self.feed(SchedulerInput::Storage { healthy });
            // `publish` blocks the device again if its disk still does not work.
            let mut capacity = self.capacity.current().clone();
            capacity.blocked.remove(&Blocked::Storage);
            self.publish(capacity);
        }

        if let Some(upto) = update.persisted {
            self.feed(SchedulerInput::Persisted { upto });
        }
    }

    pub(crate) fn count_abandoned_handlers(&mut self) {
        self.core.note_abandoned_handlers(self.attempts.abandoned_handlers());
        self.drain();
    }

    pub(crate) fn handle_executor(&mut self, event: ExecutorEvent) {
        // The handler must take the slot before the end of its attempt frees it.
        if matches!(&event, ExecutorEvent::Finished { outcome, .. } if outcome.abandoned) {
            self.count_abandoned_handlers();
        }
        if let Some(input) = self.attempts.handle_executor(event, self.core.view()) {
            self.feed(input);
        }
    }

    pub(crate) fn handle_staging(&mut self, event: StagingEvent) {
        if let StagingEvent::CpuDemand { task, milli } = event {
            self.core.note_cpu_demand(task, milli);
            self.drain();
        } else if let StagingEvent::SubtaskWait { task, epoch, is_waiting } = event {
            self.core.note_subtask_wait(task, epoch, is_waiting);
            self.drain();
        } else if let Some(input) = self.attempts.handle_staging(event, self.core.view(), self.capacity.current()) {
            self.feed(input);
        }
    }

    pub(crate) fn handle_capacity(&mut self, update: CapacityUpdate) {
        let CapacityUpdate { capacity, own_cpu_ppm, gives_up, grants } = update;

        if let Some(change) = grants {
            self.attempts.regrant(change.registry, &change.withdrawn, self.core.view(), self.capacity.current());
            self.capacity.allow_for_all(&change.allowed);
            // The caller may no longer wait.
            let _ = change.applied.send(());
        }

        self.update_capacity(capacity);
        if let Some(cpu_ppm) = own_cpu_ppm {
            self.feed(SchedulerInput::OwnUsage { cpu_ppm });
        }

        // `gives_up` says that the running attempts have to stop. A device that only rests (heat, battery, charger or
        // hours) keeps its commands suspended instead of giving them back (rule 27d).
        if gives_up && self.capacity.is_resting() && self.membership.why_draining().is_none() {
            // The scheduler has suspended the commands, and is stopping all other attempts.
            self.attempts.hurry_replicas(self.core.view());
        } else if gives_up {
            self.reclaim();
        }
    }

    /// Gives all attempts back to the cluster, because the device is reclaimed or the node stops.
    fn reclaim(&mut self) {
        self.feed(SchedulerInput::Reclaim);
        self.attempts.hurry_replicas(self.core.view());
    }

    /// Gives the scheduler a new capacity. Removes the withdrawn task types from it, and all work if the node stops or
    /// drains.
    pub fn update_capacity(&mut self, mut capacity: Capacity) {
        if self.shutdown.has_begun() {
            capacity.stops();
        } else if let Some(why) = self.membership.why_draining() {
            accept_nothing(&mut capacity, why);
        } else if self.shutdown.restart_drains > 0 {
            // A node that drains for a restart tells the other devices that it is stopping.
            capacity.stops();
        }

        self.capacity.remove_withdrawn(&mut capacity);
        self.publish(capacity);
    }

    fn publish(&mut self, capacity: Capacity) {
        self.capacity.set(capacity, self.core.view().is_storage_healthy());
        self.feed(self.capacity.input(self.core.view()));
        self.device_changes.send_replace(());
    }

    pub(crate) fn handle_network(&mut self, event: NetworkEvent) {
        match event {
            NetworkEvent::Up { peer, address } => self.handle_link_up(peer, address),
            NetworkEvent::Down { peer } => {
                tracing::info!(%peer, "disconnected");
                let device = self.links.down(&peer);
                self.attempts.blobs().peer_down(device);
                self.feed(SchedulerInput::PeerDown(device));
            }
            NetworkEvent::Refused { peer } => {
                self.attempts.blobs().peer_stopped(device_id(&peer));
                self.feed(SchedulerInput::PeerRefused(device_id(&peer)));
            }
            NetworkEvent::Unreachable { peer } => tracing::debug!(%peer, "cannot reach this device"),
            NetworkEvent::Frame { from, bytes } => self.handle_peer_frame(from, &bytes),
            NetworkEvent::Gossip { via, bytes } => {
                if let Some(record) = self.links.decode_record(via, &bytes) {
                    self.handle_record(record.device, SchedulerInput::Device(Box::new(record)));
                }
            }
            NetworkEvent::Addresses { peer, addresses } => self.links.learn_addresses(peer, addresses, &mut self.disk),
            NetworkEvent::Listening(address) => self.links.listener_opened(address, &mut self.disk),
            NetworkEvent::NotListening { address, reason } => self.links.listener_closed(&address, &reason),
            NetworkEvent::NoMdns { reason } => {
                tracing::warn!(
                    reason,
                    "cannot search the local network for devices: pass the address of one with --peer"
                );
            }
            NetworkEvent::Outdated { peer, version, address } => {
                self.links.refused(&peer, version, address, &mut self.disk);
            }
            NetworkEvent::Rejected { address, reason } => log_rejection(&address, reason),
        }
    }

    fn handle_link_up(&mut self, peer: PeerId, address: Multiaddr) {
        tracing::info!(%peer, %address, "connected");
        // Some task types are offered only while this device is alone. They must be withdrawn before any message from
        // this member is handled, because it could lease a task of such a type to this device.
        if self.capacity.withdraw_local_types() {
            self.update_capacity(self.capacity.current().clone());
        }

        let device = self.links.up(peer, address, &mut self.disk);
        self.attempts.blobs().peer_up(device);
        (self.on_link_up)(peer);
        if let Some(handshake) = self.links.client().take_slow_handshake() {
            self.core.note_slow_handshake(handshake);
        }
        self.feed(SchedulerInput::PeerUp(device));
    }

    fn handle_peer_frame(&mut self, from: PeerId, bytes: &[u8]) {
        let Some(message) = self.links.decode_message(from, bytes) else { return };
        let from = device_id(&from);

        match &message {
            PeerMessage::Record(record) => self.handle_record(record.device, SchedulerInput::Message { from, message }),
            _ => self.feed(SchedulerInput::Message { from, message }),
        }
    }

    /// Handles a device record from another device. Its lasting parts are saved, so that they are known after a restart
    /// even if that device is offline.
    pub fn handle_record(&mut self, device: DeviceId, input: SchedulerInput) {
        let before = self.lasting_capacity_of(device);
        self.feed(input);
        self.device_changes.send_replace(());
        self.telemetry.device_named(device, self.core.view());

        if self.lasting_capacity_of(device) != before
            && let Some(record) = self.core.view().device(device)
        {
            self.disk.put_cell(&format!("{DEVICE_CELL}{device}"), &wire::encode_record(record));
        }
    }

    fn lasting_capacity_of(&self, device: DeviceId) -> Option<Capacity> {
        self.core.view().device(device).map(|record| device_records::lasting(&record.capacity))
    }

    /// Handles new membership statements. The network has already closed the connections to the devices that are no
    /// longer members.
    pub(crate) fn statements_changed(&mut self) {
        let client = self.links.client();
        let events = self.telemetry.events();
        let Some(belongs) = self.membership.save_statements(client, &mut self.disk, events, self.core.view()) else {
            return;
        };

        self.tasks.veto.set_cutoffs(self.membership.cutoffs(self.core.view().me()), self.core.view());
        self.feed(SchedulerInput::Belongs(belongs));
        // The capacity depends on the role.
        self.feed(self.capacity.input(self.core.view()));
        self.attempts.blobs().set_departed(crate::submit::blob_replicas::departed(self.core.view()));

        // There is a new capacity only if this device has lost or regained its own membership.
        if let Some(capacity) = self.membership.judge_itself(&self.links.client().me(), self.capacity.current()) {
            let gives_up = self.membership.why_draining().is_some();
            self.handle_capacity(CapacityUpdate { capacity, own_cpu_ppm: None, gives_up, grants: None });
        }
    }

    /// Accepts nothing new and stops running attempts. The loop continues until they have ended.
    pub(crate) fn begin_stop(&mut self, caller: Option<ReplySender<StopOutcome>>) {
        let view = self.core.view();
        let saves_state = |spec| has_checkpoints(spec) || rc_scheduler::service::is_replica(spec);
        let is_saving = self.attempts.tasks().any(|task| view.spec(task).is_some_and(saves_state));
        if !self.shutdown.begin(caller, is_saving) {
            return;
        }

        self.capacity.stop();
        self.feed(self.capacity.input(self.core.view()));
        // Running and waiting tasks are given back, so that other devices can continue them while this one is still
        // stopping.
        self.reclaim();
    }
}
