//! The replicas on this device: their states for the device's record, and the connections to their programs.

use rc_node_base::calendar::timestamp::rfc3339;
use rc_node_base::clock;
use rc_node_base::locks::locked;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use async_trait::async_trait;
use rc_node_model::serve::{
    ADDRESS_NOTE_PREFIX, KILLED_NOTE_PREFIX, MOVED_NOTE_PREFIX, PUBLISHED_NOTE_PREFIX, RESTARTS_NOTE_PREFIX,
    ReplicaNote, ReplicaPhase, ServeOptions, UNSAVED_NOTE_PREFIX,
};
use rc_scheduler::Capacity;
use rc_scheduler::service::{
    BESIDE_PREFIX, LOAD_NOTE_PREFIX, MOVE_NOTE_PREFIX, MoveCause, PORT_NOTE_PREFIX, REPLICA_PREFIX, ReplicaId,
    ReplicaLoad, ReplicaMove, ReplicaStage, listed_replicas,
};
use tokio::net::TcpStream;
use tokio::sync::{Notify, Semaphore, watch};
use tokio_util::sync::CancellationToken;

use crate::connections::{ConnectionPlace, ConnectionSet, WatchedConnection};
use crate::crashes::CrashHistory;
use crate::device_port::{PortClaim, PortClaims, ServiceListener};
use crate::port::ProgramPort;
use crate::replica::LocalReplica;

/// The time for which a device tells that a replica has moved away.
const MOVED_NOTE_TIME: Duration = Duration::from_hours(24);

/// The changing part of a replica.
#[derive(Debug)]
pub(crate) struct SlotState {
    pub(crate) phase: ReplicaPhase,
    pub(crate) stage: ReplicaStage,
    pub(crate) crashes: CrashHistory,
    /// The port of its program, once that has been ready.
    pub(crate) port: Option<Arc<ProgramPort>>,
    /// Its program listens on the declared port in the device's network.
    pub(crate) has_device_port: bool,
    pub(crate) claim: Option<PortClaim>,
    /// Connections that are open, or wait for the program to start.
    pub(crate) connections: usize,
    /// Commands that run in the sandbox of its program.
    pub(crate) visits: usize,
    /// `None` unless the number of replicas follows it.
    pub(crate) load: Option<ReplicaLoad>,
    /// The ready replicas of its service in the whole cluster, while `load` is measured.
    pub(crate) ready_replicas: usize,
    /// The CPU usage of its program in thousandths of a core, if it may move.
    pub(crate) cpu_milli: u32,
    moving: Option<ReplicaMove>,
    /// It gets no further connections, because the load is low or it has moved.
    is_retiring: bool,
    /// The number of all connections so far.
    pub(crate) uses: u64,
    /// A file that its program has written outside of a volume.
    pub(crate) unsaved_file: Option<String>,
    /// How often its program was started again, and words for people about that.
    pub(crate) restarts: Option<(u32, String)>,
}

/// A replica in the hub.
#[derive(Debug)]
pub(crate) struct ReplicaSlot {
    pub(crate) key: String,
    task: String,
    pub(crate) options: ServeOptions,
    pub(crate) state: watch::Sender<SlotState>,
    /// The connections that its program has accepted.
    pub(crate) accepted: Arc<ConnectionSet>,
    /// Notified when the program has refused a connection.
    pub(crate) refused: Notify,
}

impl ReplicaSlot {
    fn notes(&self) -> impl Iterator<Item = (String, String)> {
        let state = self.state.borrow();
        let crash_loop = state.crashes.crash_loop.as_deref();
        let notes = [
            ("", Some(ReplicaNote { phase: state.phase, task: &self.task, stage: state.stage, crash_loop }.encode())),
            (UNSAVED_NOTE_PREFIX, state.unsaved_file.clone()),
            (RESTARTS_NOTE_PREFIX, state.restarts.clone().map(|(_, text)| text)),
            (LOAD_NOTE_PREFIX, state.load.and_then(ReplicaLoad::note).map(str::to_owned)),
            (MOVE_NOTE_PREFIX, state.moving.as_ref().map(ReplicaMove::to_string)),
            (PORT_NOTE_PREFIX, state.has_device_port.then(String::new)),
        ];
        notes.into_iter().filter_map(|(prefix, text)| Some((format!("{prefix}{}", self.key), text?)))
    }

    pub(crate) fn service(&self) -> &str {
        ReplicaId::parse(&self.key).map_or("", |id| id.service)
    }
}

/// The services of the cluster, as commands reach them.
#[async_trait]
pub trait ServiceConnector: Send + Sync {
    /// The port of a service; `None` if there is no such service, or it has none.
    async fn port(&self, service: &str) -> Option<u16>;
    /// See [`ServiceForwarder::forward_until`](crate::ServiceForwarder::forward_until).
    async fn forward(&self, listener: ServiceListener, service: &str, ended: CancellationToken);
}

#[derive(Debug, Default)]
struct SharedHub {
    slots: Mutex<Vec<Arc<ReplicaSlot>>>,
    /// The notes about services that outlast a replica.
    notes: Mutex<BTreeMap<String, String>>,
    /// The node has the hub, and must not be kept by it.
    connector: OnceLock<Weak<dyn ServiceConnector>>,
    changed: Notify,
    claims: PortClaims,
    /// For each service in the device's network that has been ready here, whether it listened on its declared port.
    takes_port: Mutex<BTreeMap<String, bool>>,
}

/// The replicas on this device; cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct ReplicaHub(Arc<SharedHub>);

/// Counts a connection of a replica until it is dropped.
pub(crate) struct CountedConnection {
    slot: Arc<ReplicaSlot>,
    place: Option<ConnectionPlace>,
}

impl Drop for CountedConnection {
    fn drop(&mut self) {
        self.slot.state.send_modify(|state| state.connections -= 1);
    }
}

impl ReplicaHub {
    /// Lists the replica with this key, which runs as this task, until the result is dropped.
    pub fn register(&self, key: &str, task: &str, options: ServeOptions) -> LocalReplica {
        let state = watch::Sender::new(SlotState {
            phase: ReplicaPhase::Starting,
            stage: ReplicaStage::Trial,
            crashes: CrashHistory::default(),
            port: None,
            has_device_port: false,
            claim: None,
            connections: 0,
            visits: 0,
            load: None,
            ready_replicas: 1,
            cpu_milli: 0,
            moving: None,
            is_retiring: false,
            uses: 0,
            unsaved_file: None,
            restarts: None,
        });

        let key = key.to_owned();
        let task = task.to_owned();
        let accepted = ConnectionSet::new(Semaphore::MAX_PERMITS);
        let slot = Arc::new(ReplicaSlot { key, task, options, state, accepted, refused: Notify::new() });
        locked(&self.0.slots).push(Arc::clone(&slot));
        self.announce();
        LocalReplica { hub: self.clone(), slot }
    }

    /// Lets commands reach services, for as long as the caller keeps the connector.
    pub fn set_connector(&self, connector: &Arc<dyn ServiceConnector>) {
        self.0.connector.get_or_init(|| Arc::downgrade(connector));
    }

    /// `None` while the node starts or stops.
    pub fn connector(&self) -> Option<Arc<dyn ServiceConnector>> {
        self.0.connector.get()?.upgrade()
    }

    /// The claims on the ports of this device.
    pub fn claims(&self) -> &PortClaims {
        &self.0.claims
    }

    pub(crate) fn takes_port(&self) -> std::sync::MutexGuard<'_, BTreeMap<String, bool>> {
        locked(&self.0.takes_port)
    }

    /// Sets or removes a note in this device's record.
    pub(crate) fn set_note(&self, key: String, text: Option<String>) {
        let mut notes = locked(&self.0.notes);
        if notes.get(&key) != text.as_ref() {
            notes.remove(&key);
            notes.extend(text.map(|text| (key, text)));
            self.announce();
        }
    }

    /// Sets a note, and removes it after some time unless it has changed.
    pub(crate) fn set_note_for(&self, time: Duration, key: String, text: String) {
        self.set_note(key.clone(), Some(text.clone()));

        let hub = self.clone();
        tokio::spawn(async move {
            tokio::time::sleep(time).await;
            if locked(&hub.0.notes).get(&key) == Some(&text) {
                hub.set_note(key, None);
            }
        });
    }

    pub(crate) fn remove(&self, slot: &Arc<ReplicaSlot>) {
        locked(&self.0.slots).retain(|other| !Arc::ptr_eq(other, slot));
        self.announce();
    }

    pub(crate) fn announce(&self) {
        self.0.changed.notify_one();
    }

    /// Waits until the notes have changed. For one caller.
    pub async fn changed(&self) {
        self.0.changed.notified().await;
    }

    /// Replaces the notes about replicas in this device's record.
    pub fn apply(&self, capacity: &mut Capacity) {
        let of_replicas = [
            REPLICA_PREFIX,
            RESTARTS_NOTE_PREFIX,
            UNSAVED_NOTE_PREFIX,
            PORT_NOTE_PREFIX,
            LOAD_NOTE_PREFIX,
            MOVE_NOTE_PREFIX,
        ];
        let of_services = [KILLED_NOTE_PREFIX, MOVED_NOTE_PREFIX, PUBLISHED_NOTE_PREFIX, ADDRESS_NOTE_PREFIX];
        capacity.notes.retain(|key, _| !of_replicas.iter().chain(&of_services).any(|prefix| key.starts_with(prefix)));
        capacity.notes.extend(locked(&self.0.slots).iter().flat_map(|slot| slot.notes()));
        capacity.notes.extend(locked(&self.0.notes).clone());

        let services =
            Vec::from_iter(listed_replicas(capacity).map(|(id, _)| format!("{BESIDE_PREFIX}{}", id.service)));
        capacity.permissions.retain(|name| !name.starts_with(BESIDE_PREFIX));
        capacity.permissions.extend(services);
    }

    /// The task of the latest replica of a service on this device, if possible of one that takes connections.
    pub fn task_of(&self, service: &str) -> Option<String> {
        let slots = locked(&self.0.slots);
        let own = slots.iter().filter(|slot| slot.service() == service);
        Some(own.max_by_key(|slot| slot.state.borrow().phase.takes_connections())?.task.clone())
    }

    /// Names the services whose load is measured, each with its number of ready replicas, and the tasks of the replicas that get
    /// no further connections.
    pub fn follow_load(&self, services: &BTreeMap<&str, usize>, retiring: &[String]) {
        for slot in locked(&self.0.slots).iter() {
            let ready = services.get(slot.service()).copied();
            slot.state.send_if_modified(|state| {
                state.is_retiring = retiring.contains(&slot.task);
                state.ready_replicas = ready.unwrap_or(1);
                let load = ready.map(|_| state.load.unwrap_or_default());
                std::mem::replace(&mut state.load, load) != load
            });
        }
    }

    /// For the task of a replica that may move: how long it waits for that, and its CPU usage in thousandths of a core.
    pub fn mobility(&self, task: &str) -> Option<(Duration, u32)> {
        let slot = locked(&self.0.slots).iter().find(|slot| slot.task == task).cloned()?;
        let delay = Duration::try_from_secs_f64(slot.options.move_after?).ok()?;
        let state = slot.state.borrow();
        Some((delay, if state.phase == ReplicaPhase::Ready { state.cpu_milli } else { 0 }))
    }

    /// Announces these moves, by the task of each replica, and withdraws all others.
    pub fn announce_moves(&self, moves: &BTreeMap<String, ReplicaMove>) {
        for slot in locked(&self.0.slots).iter() {
            let moving = moves.get(&slot.task).copied();
            if slot.state.send_if_modified(|state| std::mem::replace(&mut state.moving, moving) != moving) {
                self.announce();
            }
        }
    }

    /// Publishes why a replica that is about to be cancelled has moved, if it has.
    pub fn note_departure(&self, task: &str) {
        let Some(slot) = locked(&self.0.slots).iter().find(|slot| slot.task == task).cloned() else { return };
        let Some(moving) = slot.state.borrow().moving else { return };

        let why = match moving.cause {
            MoveCause::Crowded => "other work kept the CPU above 85%",
            _ => "a much faster device was available",
        };
        let text = format!("at {}, because {why}", rfc3339(clock::now().wall_ms));
        self.set_note_for(MOVED_NOTE_TIME, format!("{MOVED_NOTE_PREFIX}{}", slot.service()), text);
    }

    /// Whether cancelling this task breaks no connection here.
    pub fn is_retired(&self, task: &str) -> bool {
        locked(&self.0.slots).iter().filter(|slot| slot.task == task).all(|slot| {
            let state = slot.state.borrow();
            state.is_retiring && state.connections + state.visits == 0
        })
    }

    /// Lets the programs that wait to wake start, if `has_room` for their task. Returns whether any goes on waiting.
    pub fn wake(&self, has_room: impl Fn(&str) -> bool) -> bool {
        let mut waiting = locked(&self.0.slots).clone();
        waiting.retain(|slot| slot.state.borrow().stage == ReplicaStage::Waking);
        for slot in waiting.extract_if(.., |slot| has_room(&slot.task)) {
            slot.state.send_modify(|state| state.stage = ReplicaStage::Steady);
            self.announce();
        }
        !waiting.is_empty()
    }

    /// Connects to the newest replica of a service that takes connections, after starting it if it is idle.
    pub(crate) async fn connect(
        &self,
        service: &str,
        connection: &Arc<WatchedConnection>,
    ) -> Option<(TcpStream, CountedConnection)> {
        let revision = |slot: &Arc<ReplicaSlot>| {
            let id = ReplicaId::parse(&slot.key).filter(|id| id.service == service)?;
            let state = slot.state.borrow();
            (slot.options.port.is_some() && state.phase.takes_connections() && !state.is_retiring)
                .then_some(id.revision)
        };

        let slot =
            locked(&self.0.slots).iter().filter(|it| revision(it).is_some()).max_by_key(|it| revision(it)).cloned()?;
        slot.state.send_modify(|state| (state.connections, state.uses) = (state.connections + 1, state.uses + 1));
        let mut counted = CountedConnection { slot: Arc::clone(&slot), place: None };
        let mut states = slot.state.subscribe();
        let awake = states.wait_for(|state| state.phase != ReplicaPhase::Idle).await;
        let port = awake.ok().and_then(|state| state.port.clone().filter(|_| state.phase == ReplicaPhase::Ready))?;
        let stream = port.connect(connection.origin).await.inspect_err(|_| slot.refused.notify_one()).ok()?;
        counted.place.replace(slot.accepted.admit(connection).await);
        Some((stream, counted))
    }
}
