//! Finds the entries of the catalog and the replicas whose records are on this device, and reads from the device records
//! where replicas run. The keeper acts on them.

use super::publish::{WantedPublication, may_publish};
use super::replica_failures::{LatestRevision, ReplicaFailure, last_failure};
use crate::handle::NodeHandle;
use async_trait::async_trait;
use rc_node_driver::event_loop::state::Driver;
use rc_node_driver::hooks::TaskObserver;
use rc_node_model::capabilities::CONNECT_CAPABILITY;
use rc_node_model::catalog::version_of;
use rc_node_model::reports::DriverError;
use rc_node_model::serve::{
    RESTARTS_NOTE_PREFIX, ReplicaNote, ReplicaPhase, ServeOptions, ServiceSpec, UNSAVED_NOTE_PREFIX,
};
use rc_node_serve::{ListedReplica, ReplicaHub, ServiceDirectory};
use rc_scheduler::catalog::{ENTRY_TYPES, EntryVersion, LocalCatalog};
use rc_scheduler::service::{
    DEFINITION_TYPE, KeeperStep, ReplicaRange, ReplicaStage, ReplicaState, could_run, is_replica, keeper_turn,
    lacking_devices, listed_replicas, may_be_well_elsewhere, speed_class, wanted_move,
};
use rc_scheduler::volume::without_volume;
use rc_scheduler::{BlobRef, DeviceId, DeviceRecord, Fact, Liveness, NewTask, SchedulerView, TaskId, TaskSpec};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::{Notify, watch};

/// The entries and replicas that were open when they were last looked at.
pub(crate) struct ServiceIndex {
    tasks: BTreeMap<TaskId, Option<NamedVersion>>,
    /// Signals that one of them, or a device, has changed.
    changes: watch::Sender<()>,
    /// Notified of a new one, so that a device without services is not woken by `changes`.
    arrived: Arc<Notify>,
    latest: BTreeMap<String, LatestRevision>,
}

/// A version with the name of its entry.
type NamedVersion = (String, EntryVersion);

/// A task as the index has it: a version, or `None` for a replica.
fn indexed(view: SchedulerView<'_>, task: TaskId) -> Option<(TaskId, Option<NamedVersion>)> {
    let spec = view.spec(task)?;
    if ENTRY_TYPES.contains(&spec.task_type.as_str()) {
        return Some((task, Some(version_of(task, &spec.task_type, &spec.extra)?)));
    }
    is_replica(spec).then_some((task, None))
}

impl ServiceIndex {
    /// Looks through the tasks that the last run of the node left.
    pub(crate) fn new(view: SchedulerView<'_>, changes: watch::Sender<()>) -> Self {
        let tasks = view.tasks().filter_map(|task| indexed(view, task)).collect();
        Self { tasks, changes, arrived: Arc::default(), latest: BTreeMap::new() }
    }

    /// The replicas that nobody has cancelled, the latest revision last.
    pub(crate) fn wanted_replicas<'a>(&self, view: SchedulerView<'a>) -> Vec<&'a TaskSpec> {
        let mut replicas: Vec<_> = self.tasks.keys().filter_map(|task| ReplicaState::of(view, *task)).collect();
        replicas.sort_by_key(|replica| replica.id.revision);
        replicas.iter().filter(|replica| !replica.is_ending).filter_map(|replica| view.spec(replica.task)).collect()
    }

    fn task_changed(&self, task: TaskId) {
        if self.tasks.contains_key(&task) {
            self.changes.send_replace(());
        }
    }
}

impl TaskObserver for ServiceIndex {
    fn fact_stored(&mut self, task: TaskId, fact: &Fact, view: SchedulerView<'_>) {
        if matches!(fact, Fact::Submitted(_) | Fact::Reopened(_))
            && let Some((task, version)) = indexed(view, task)
        {
            self.tasks.insert(task, version);
            self.arrived.notify_one();
        }
        self.task_changed(task);
    }

    fn task_removed(&mut self, task: TaskId) {
        self.task_changed(task);
    }
}

/// One service, as its keeper sees it.
pub(crate) struct KeptService {
    pub(crate) name: String,
    /// The number of replicas that should run; `None` without a definition.
    pub(crate) wanted: Option<ReplicaRange>,
    pub(crate) ready: usize,
    /// All replicas that have a device are ready.
    pub(crate) is_steady: bool,
    /// The failures that nobody has seen at a terminal.
    pub(crate) failures: Vec<ReplicaFailure>,
    /// This device hears nobody, and cannot tell how the service is.
    pub(crate) may_be_well_elsewhere: bool,
    pub(crate) publication: Option<WantedPublication>,
}

/// The services on this device.
pub(crate) struct KeptServices {
    pub(crate) services: Vec<KeptService>,
    /// The steps for them, and for the other entries of the catalog.
    pub(crate) steps: Vec<KeeperStep>,
    /// A replica on this device may move.
    pub(crate) has_movable: bool,
    /// This device has neither entries nor replicas.
    pub(crate) is_empty: bool,
    /// The number of devices that act before this one; `None` until it has learned what the others did.
    pub(crate) turn: Option<usize>,
    /// The blobs of the replicas that this device could run.
    pub(crate) standby: BTreeSet<BlobRef>,
    /// The device takes work now.
    pub(crate) is_working: bool,
    pub(crate) arrived: Arc<Notify>,
}

/// A replica, for people.
pub(crate) struct SeenReplica {
    pub(crate) service: String,
    pub(crate) revision: u64,
    pub(crate) device: Option<DeviceId>,
    pub(crate) phase: Option<ReplicaPhase>,
    pub(crate) stage: ReplicaStage,
    /// The error of its last attempt, until the next one begins.
    pub(crate) failure: Option<String>,
    /// The failure from which its program has not recovered.
    pub(crate) trouble: Option<String>,
    /// A file that its program has written outside of a volume.
    pub(crate) unsaved_file: Option<String>,
    /// The restarts of its program within the current attempt, in words.
    pub(crate) restarts: Option<String>,
}

/// The options in the payload of a replica.
pub(crate) fn options_of(view: SchedulerView<'_>, task: TaskId) -> ServeOptions {
    let submitted = view.record(task).and_then(|record| record.resolve().submitted);
    ServeOptions::of_payload(submitted.map_or(&[][..], |submitted| &submitted.payload))
}

/// The records of this device and of all others that are not lost.
pub(crate) fn records(view: SchedulerView<'_>) -> impl Iterator<Item = &DeviceRecord> {
    let peers = view.peers().filter(|peer| matches!(peer.liveness, Liveness::Online | Liveness::NotResponding));
    peers.filter_map(|peer| peer.record).chain([view.own()])
}

/// An entry for each replica on this device that may move, with the step if it should.
fn move_steps(view: SchedulerView<'_>, replicas: &[ReplicaState<'_>], hub: &ReplicaHub) -> Vec<Option<KeeperStep>> {
    let mut steps = Vec::new();
    for replica in replicas {
        if let Some((delay, cpu_milli)) = hub.mobility(&replica.task.to_string()) {
            let wanted = wanted_move(view, replica, replicas, cpu_milli);
            steps.push(wanted.map(|wanted| KeeperStep::Move(replica.task, delay.as_millis() as u64, wanted)));
        }
    }
    steps
}

/// Sends the records of entries and replicas to the devices that lack them, and decides what is to be done.
fn keep_services(driver: &mut Driver, hub: &ReplicaHub) -> KeptServices {
    let view = driver.core.view();
    let index = driver.tasks.observers.get::<ServiceIndex>();
    let revoked = &driver.tasks.veto;
    index.tasks.retain(|task, _| view.record(*task).is_some_and(|record| !record.resolve().is_reportable()));

    let mut catalog = LocalCatalog::default();
    let mut standby = BTreeSet::new();
    for (task, version) in index.tasks.iter().filter(|(task, _)| !revoked.bars(view, **task)) {
        match (version, view.spec(*task)) {
            (Some((name, version)), _) => catalog.add_version(view, name, *version),
            (None, spec) => {
                standby.extend(
                    spec.filter(|spec| could_run(&without_volume(spec), view.own()))
                        .into_iter()
                        .flat_map(TaskSpec::all_blobs),
                );
                catalog.add_replica(view, *task);
            }
        }
    }

    let spec_of = |task| Some(ServiceSpec::of(view.spec(task)?)?.1);
    let count_of = |task| Some(spec_of(task)?.range());
    let newest_of = |name| spec_of(catalog.history(DEFINITION_TYPE, name)?.standing().last()?.task);
    index.latest.retain(|name, _| catalog.services().any(|(other, _)| other == name));
    let publication = |name, replicas: &[ReplicaState<'_>]| {
        let options = may_publish(view, view.own()).then(|| newest_of(name))??.options;
        let newest = view.record(catalog.history(DEFINITION_TYPE, name)?.standing().last()?.task)?;
        // A guest must open no way to another's service: neither to its earlier revision, nor through `connect`.
        let leads_elsewhere = |it: &ReplicaState<'_>| {
            !options_of(view, it.task).publish
                || view.spec(it.task).is_none_or(|spec| spec.required_permissions.contains(CONNECT_CAPABILITY))
        };
        if !view.members().may_serve(newest.resolve().submitted?.by) && replicas.iter().any(leads_elsewhere) {
            return None;
        }

        // A stored version may lack options that the payload of its replicas has.
        let is_published =
            options.publish || replicas.iter().any(|it| !it.is_ending && options_of(view, it.task).publish);
        let of_replica = || replicas.iter().filter(|it| !it.is_ending).max_by_key(|it| it.id.revision);
        let port = options.publish_port.or_else(|| options_of(view, of_replica()?.task).publish_port).or(options.port);
        port.filter(|_| is_published).map(|port| WantedPublication::of(view, name, port))
    };
    let kept = |(name, replicas): (_, &[ReplicaState<'_>])| {
        let live = || replicas.iter().filter(|it| !it.is_ending);
        let latest = index.latest.entry(str::to_owned(name)).or_default();
        if let Some(newest) = newest_of(name) {
            latest.update(view, &newest, replicas);
        }

        let is_unseen = |it: &&ReplicaState<'_>| latest.is_current(it) && !latest.is_attended();
        let mut failures: Vec<_> = live().filter(is_unseen).filter_map(|it| last_failure(view, it)).collect();
        failures.extend(latest.withdrawal().filter(|_| !latest.has_failed_in_sight()));
        KeptService {
            publication: publication(name, replicas),
            may_be_well_elsewhere: may_be_well_elsewhere(view, replicas),
            name: str::to_owned(name),
            wanted: catalog.history(DEFINITION_TYPE, name).and_then(|history| count_of(history.setting()?.task)),
            ready: live().filter(|it| it.is_ready).count(),
            is_steady: live().all(|it| it.is_ready || (it.holder.is_none() && it.failure.is_none()))
                && !failures.iter().any(|it| it.is_current),
            failures,
        }
    };
    let moves = Vec::from_iter(catalog.services().flat_map(|(_, replicas)| move_steps(view, replicas, hub)));
    let mut steps = if view.members().may_serve(view.me()) { catalog.steps(view, count_of) } else { Vec::new() };
    steps.extend(moves.iter().flatten());

    let kept = KeptServices {
        services: catalog.services().map(kept).collect(),
        steps,
        has_movable: !moves.is_empty(),
        is_empty: index.tasks.is_empty(),
        turn: view.is_synced().then(|| keeper_turn(view)),
        standby,
        is_working: view.own().capacity.blocked.is_empty(),
        arrived: Arc::clone(&index.arrived),
    };

    let mut lacked = BTreeMap::<_, Vec<_>>::new();
    for (task, device) in lacking_devices(view, index.tasks.keys().copied()) {
        lacked.entry(device).or_default().push(task);
    }
    lacked.into_iter().for_each(|(device, tasks)| driver.share(&tasks, device));
    kept
}

/// The number of replicas here that no other online device could run. They end only with the node.
pub(crate) fn immovable_replicas(driver: &mut Driver) -> usize {
    let seen = seen_replicas(driver);
    let view = driver.core.view();
    let can_move = |spec| records(view).any(|other| other.device != view.me() && could_run(spec, other));
    let is_here = |replica: &SeenReplica| replica.device == Some(view.me());
    let stays = |task| view.spec(task).is_some_and(|spec| !can_move(spec));
    seen.iter().filter(|(task, replica)| is_here(replica) && stays(**task)).count()
}

/// A guest stores no records of others, and knows only the replicas that devices list.
fn seen_replicas(driver: &mut Driver) -> BTreeMap<TaskId, SeenReplica> {
    let view = driver.core.view();
    let mut seen = BTreeMap::new();
    for replica in
        driver.tasks.observers.get::<ServiceIndex>().tasks.keys().filter_map(|task| ReplicaState::of(view, *task))
    {
        let service = replica.id.service.to_owned();
        let revision = replica.id.revision;
        let device = replica.holder.map(|record| record.device);
        let failure = replica.failure.map(str::to_owned);
        let phase = replica.is_ending.then_some(ReplicaPhase::Stopping);
        let trouble = last_failure(view, &replica).filter(|it| it.is_current && !replica.is_ending).map(|it| it.error);

        seen.insert(
            replica.task,
            SeenReplica {
                service,
                revision,
                device,
                phase,
                stage: replica.stage,
                failure,
                trouble,
                unsaved_file: None,
                restarts: None,
            },
        );
    }

    for record in records(view) {
        for (id, note) in listed_replicas(&record.capacity) {
            let Some((Ok(task), note)) = ReplicaNote::decode(note).map(|it| (it.task.parse(), it)) else {
                continue;
            };

            let service = id.service.to_owned();
            let revision = id.revision;
            let device = Some(record.device);
            if !view.keeps(task) {
                let phase = Some(note.phase);
                let stage = note.stage;
                let trouble = note.crash_loop.map(str::to_owned);
                seen.insert(
                    task,
                    SeenReplica {
                        service,
                        revision,
                        device,
                        phase,
                        stage,
                        failure: None,
                        trouble,
                        unsaved_file: None,
                        restarts: None,
                    },
                );
            } else if let Some(replica) = seen.get_mut(&task).filter(|replica| replica.device == device) {
                replica.phase.get_or_insert(note.phase);
            }

            if let Some(replica) = seen.get_mut(&task) {
                replica.unsaved_file = record.capacity.notes.get(&format!("{UNSAVED_NOTE_PREFIX}{id}")).cloned();
                replica.restarts = record.capacity.notes.get(&format!("{RESTARTS_NOTE_PREFIX}{id}")).cloned();
            }
        }
    }
    seen
}

impl NodeHandle {
    /// Publishes the notes about this device's replicas, and wakes the replicas that have room. Returns whether any
    /// replica lacks room.
    pub(crate) async fn publish_replicas(&self) -> Result<bool, DriverError> {
        let hub = self.forwarder().hub().clone();
        self.query(move |driver| {
            driver.update_capacity(driver.capacity.current().clone());
            hub.wake(|task| task.parse().is_ok_and(|task| driver.core.view().has_room_to_wake(task)))
        })
        .await
    }

    /// See [`keep_services`].
    pub(crate) async fn keep_services(&self) -> Result<KeptServices, DriverError> {
        let hub = self.forwarder().hub().clone();
        self.query(move |driver| keep_services(driver, &hub)).await
    }

    /// The replicas of all services that have not ended.
    pub(crate) async fn seen_replicas(&self) -> Result<BTreeMap<TaskId, SeenReplica>, DriverError> {
        self.query(seen_replicas).await
    }

    /// The failure for which the last update of a service was withdrawn.
    pub(crate) async fn withdrawal(&self, service: &str) -> Option<ReplicaFailure> {
        let service = service.to_owned();
        self.query(move |driver| driver.tasks.observers.get::<ServiceIndex>().latest.get(&service)?.withdrawal())
            .await
            .ok()?
    }

    /// Completes the task of a replica with all that a submit adds, so that its id is the same on every device.
    pub(crate) async fn finish_replica(&self, task: &mut NewTask) -> Result<(), DriverError> {
        rc_node_driver::submit::stage(self.blobs(), std::slice::from_mut(task)).await?;
        rc_node_driver::submit::task_data::note_sizes(self.blobs(), task);
        Ok(())
    }

    /// Submits a replica as it is; its definition keeps its blobs.
    pub(crate) async fn submit_replica(&self, task: NewTask) -> Result<TaskId, DriverError> {
        let accepted = self.driver().submit_unstaged(vec![task]).await?;
        accepted.tasks.first().copied().ok_or(DriverError::NotFound)
    }

    /// Whether a device may connect to services: one that may not submit tasks may not.
    pub(crate) async fn may_connect(&self, device: DeviceId) -> bool {
        self.query(move |driver| driver.core.view().members().may_submit(device)).await.unwrap_or(false)
    }
}

#[async_trait]
impl ServiceDirectory for NodeHandle {
    async fn replicas(&self, service: &str) -> Option<Vec<ListedReplica>> {
        let service = service.to_owned();
        let listed = move |view: SchedulerView<'_>, record: &DeviceRecord| {
            let own = listed_replicas(&record.capacity).filter(|(id, _)| id.service == service);
            let phases = own.filter_map(|(_, note)| Some(ReplicaNote::decode(note)?.phase));
            let is_idle = phases.filter(|it| it.takes_connections()).map(|it| it == ReplicaPhase::Idle).min()?;
            let speed_permille = speed_class(view, record.device);
            Some(ListedReplica { device: record.device, speed_permille, is_idle })
        };
        let all = move |driver: &mut Driver| {
            let view = driver.core.view();
            // A guest writes its own record, and must not draw the connections of others.
            let runners = records(view).filter(|record| view.members().may_run(record.device));
            view.members().may_submit(view.me()).then(|| runners.filter_map(|record| listed(view, record)).collect())
        };
        self.query(all).await.ok()?
    }
}
