//! Carries out the scheduler's effects.

use super::attempts;
use super::run::Driver;
use crate::base::network::device_id;
use crate::observe::trace::{Trace, TraceId};
use crate::running::executor::StopReason;
use rc_p2p::SendError;
use rc_scheduler::{DeviceId, Effect, Entry, Epoch, Event, Message, TaskId, wire};
use std::time::Duration;

/// Time between asking an attempt to stop and killing it.
const STOP_GRACE: Duration = Duration::from_secs(2);

impl Driver {
    pub(super) fn carry_out(&mut self, effect: Effect) {
        match effect {
            Effect::Persist { upto, entries } => {
                for entry in &entries {
                    match entry {
                        Entry::Fact(task, fact) | Entry::Ended(task, fact, _) => {
                            self.large.blobs().refer(*task, fact);
                            self.aliases.index().note(*task, fact);
                            self.overdue.note(*task, fact, self.core.view());
                        }
                        Entry::Drop(task) | Entry::Purge(task, _) => {
                            self.large.blobs().forget(*task);
                            self.record_removed(*task);
                        }
                        Entry::Member(member) => self.member_changed(member),
                        Entry::Forget(..) | Entry::PurgedNumbers(..) | Entry::Clock { .. } => {}
                    }
                }
                self.disk.persist(upto, entries);
            }
            Effect::Load { task } => self.disk.load(task),
            Effect::Send { to, message } => self.send(to, &message),
            Effect::Gossip(record) => {
                if let Err(error) = self.client.gossip(wire::encode_record(&record)) {
                    tracing::debug!(%error, "cannot publish this device's record");
                }
            }
            Effect::Start(start) => self.start(start),
            Effect::Stop { task, epoch, why } => {
                tracing::debug!(%task, %epoch, trace_id = %self.trace_id(task), ?why, "stopping");
                if !self.large.stop(task, epoch, why) {
                    self.executor.stop(&task.to_string(), epoch.0, attempts::stop_reason(why), STOP_GRACE);
                }
            }
            Effect::Suspend { task, epoch } => self.suspend(task, epoch),
            Effect::Resume { task, epoch } => {
                tracing::info!(%task, %epoch, trace_id = %self.trace_id(task), "continuing the attempt");
                if !self.resume_fetching(task, epoch) {
                    self.executor.suspend(&task.to_string(), epoch.0, false);
                }
            }
            Effect::Continue { task, epoch, later } => {
                if !self.large.continue_as(task, epoch, later) {
                    self.live.continue_as(task, epoch, later);
                }
            }
            Effect::Reply { id, reply } => self.handle_reply(id, reply),
            Effect::Notify(event) => self.notify(event),
        }
    }

    /// Suspends an attempt. One that cannot be suspended is stopped, as another device may be about to start the task.
    fn suspend(&mut self, task: TaskId, epoch: Epoch) {
        let trace_id = self.trace_id(task);
        tracing::info!(%task, %epoch, %trace_id, "suspending the attempt until other devices answer");
        let name = task.to_string();
        if !self.large.suspend(task, epoch) && !self.executor.suspend(&name, epoch.0, true) {
            self.executor.stop(&name, epoch.0, StopReason::LeaseLost, STOP_GRACE);
        }
    }

    fn send(&mut self, to: DeviceId, message: &Message) {
        let Some(peer) = self.peers.name(to) else {
            tracing::debug!(device = %to, "cannot reach this device");
            return;
        };
        let bytes = wire::encode(message);
        let sent = match message {
            Message::Beat(beat) if !beat.reply => self.client.ask(peer, bytes),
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

    fn reset(&self, device: DeviceId) {
        if let Some(peer) = self.peers.name(device)
            && let Err(error) = self.client.reset(peer)
        {
            tracing::warn!(%peer, %error, "cannot restart the connection");
        }
    }

    /// The trace id of a task, for the log.
    pub(super) fn trace_id(&self, task: TaskId) -> TraceId {
        Trace::of(task, self.core.view().spec(task)).id
    }

    /// A device's name for the log; empty if it is unknown.
    pub(super) fn name_of(&self, device: DeviceId) -> &str {
        self.core.view().device(device).map_or("", |record| &record.capacity.name)
    }

    /// Logs that a device came online.
    pub(super) fn log_online(&self, device: DeviceId) {
        tracing::info!(name = self.name_of(device), %device, "device online");
    }

    fn notify(&mut self, event: Event) {
        match &event {
            Event::Settled { task } => {
                tracing::debug!(%task, trace_id = %self.trace_id(*task), "settled");
                self.answer_waiters(*task);
            }
            // Logged once, by the device that decided it, at the normal level: it leads to the trace of the failed
            // task.
            Event::Alert { task, class, message, attempts } => {
                let class = class.word();
                let trace_id = self.trace_id(*task);
                tracing::info!(%task, %trace_id, class, attempts, error = message, "task failed");
            }
            // A device that this one has never met says its name in the next message.
            Event::PeerHeard { device, .. } if self.name_of(*device).is_empty() => {
                self.nameless.insert(*device);
            }
            Event::PeerHeard { device, .. } => self.log_online(*device),
            Event::PeerLost { device, proven } => {
                self.nameless.remove(device);
                let why = if *proven { "its node has stopped" } else { "it does not answer" };
                match self.name_of(*device) {
                    // It has not been heard since this node started.
                    "" => tracing::debug!(%device, why, "device offline"),
                    name => tracing::warn!(name, %device, why, "device offline"),
                }
                self.reset(*device);
            }
            Event::HeardThrough { device, by } => {
                if let Some(via) = self.peers.name(*by) {
                    tracing::info!(%device, through = %by, "cannot reach this device; connecting through another one");
                    let device = *device;
                    if let Err(error) = self.client.connect_through(via, move |peer| device_id(peer) == device) {
                        tracing::warn!(%error, "cannot connect through another device");
                    }
                }
            }
            Event::Woke { incarnation } => {
                tracing::info!(
                    %incarnation,
                    "this device may have missed something; asking the others"
                )
            }
            Event::AddDevice { waiting, wait } => {
                let wait_ms = wait.as_ms();
                tracing::warn!(
                    event = "cluster.add_device",
                    waiting,
                    wait_ms,
                    "tasks are waiting and every suitable device is busy: add a device"
                );
            }
            Event::Overloaded { is } => {
                let now = if *is { "use too much of its CPU; it accepts no more" } else { "use less CPU again" };
                tracing::warn!(event = "device.overloaded", "the tasks on this device {now}")
            }
            Event::Twins { device } => {
                tracing::warn!(event = "peer.twins", %device, "duplicate identity: {}", super::event_rows::TWINS);
            }
            Event::Alarm { task, what } => {
                tracing::error!(%task, trace_id = %self.trace_id(*task), what, "contradictory records of a task");
            }
            other => tracing::trace!(event = ?other, "event"),
        }
        if self.is_about_keeper(&event) {
            return;
        }
        self.raise(&event);
        self.meter(&event);
        self.trace_end(&event);
        self.publish_event(&event);
        // An error means that there are no watchers.
        let _ = self.news.send(event);
    }
}
