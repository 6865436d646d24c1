//! Carries out the steps of `rc_scheduler::service` and `rc_scheduler::catalog`, keeps the files of services on the devices
//! that could run them, and reports services in trouble. Sleeps while nothing changes.

use super::ServiceOperations;
use super::driver::{KeptService, KeptServices};
use super::publish::ServicePublisher;
use crate::handle::NodeHandle;
use crate::notifications::NotificationOperations;
use crate::operations::ClusterOperations;
use crate::operations::task_output::output_tail;
use crate::schedules::ScheduleOperations;
use rc_node_base::boxed;
use rc_node_model::api::DeviceNames;
use rc_node_model::catalog::{CatalogKind, SCHEDULE_KEPT_AS, version_of};
use rc_node_model::problem::ApiProblem;
use rc_node_model::reports::DriverError;
use rc_node_model::serve::{ServiceKind, ServiceSpec};
use rc_node_model::task::guest_mark::mark_guest;
use rc_node_model::task_types::volume::reads_volume;
use rc_node_notify::TroubleReport;
use rc_node_serve::ReplicaHub;
use rc_node_store::blobs::BlobRepository;
use rc_scheduler::catalog::EntryEdit;
use rc_scheduler::service::{KeeperStep, ReplicaId};
use rc_scheduler::volume::volume_permission;
use rc_scheduler::{BlobRef, Epoch, TaskId};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::task::AbortOnDropHandle;

/// The pause before a step or a fetch is repeated; it doubles.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(300);
/// The pause while this device learns what the others did.
const SYNC_PAUSE: Duration = Duration::from_millis(100);
/// The pause between two looks at the load of a device whose replica may move.
const MOVE_CHECK_PAUSE: Duration = Duration::from_secs(10);
/// Time for one step, and for finding the output of a replica.
const STEP_TIME_MAX: Duration = Duration::from_secs(5);
/// A trouble ends when the replicas have been ready for this long.
const STEADY_TIME: Duration = Duration::from_secs(60);
/// A service without a ready replica is reported after this long.
const DOWN_TIME: Duration = Duration::from_mins(15);

/// The key of a service's trouble.
pub(super) fn trouble_key(name: &str) -> String {
    format!("service/{name}")
}

#[derive(Default)]
struct ServiceKeeper {
    /// Since when each step has been wanted.
    wanted: BTreeMap<KeeperStep, Instant>,
    /// When a step was last carried out, and the pause before the next time.
    done: BTreeMap<KeeperStep, (Instant, Duration)>,
    /// Since when a service has been steady (`true`) or down.
    states: BTreeMap<String, (bool, Instant)>,
    /// The failed attempts of each service at the last look. A busy device may first see one after the next has begun.
    failed: BTreeMap<String, Vec<(TaskId, Epoch)>>,
    standby: BTreeMap<BlobRef, AbortOnDropHandle<()>>,
    wake_at: Option<Instant>,
}

/// Keeps the notes about this device's replicas current in its record.
pub(crate) async fn publish_replicas(node: NodeHandle) {
    while let Ok(lacks_room) = node.publish_replicas().await {
        let changed = node.forwarder().hub().changed();
        if lacks_room { drop(timeout(PAUSE_MIN, changed).await) } else { changed.await }
    }
}

/// Runs until the node stops.
pub(crate) async fn keep_services(cluster: ClusterOperations<NodeHandle>) {
    let node = cluster.node();
    let mut keeper = ServiceKeeper::default();
    let mut changes = node.forwarder().changes().subscribe();
    let mut publisher = ServicePublisher::default();
    while let Ok(here) = node.keep_services().await {
        publisher.update(node, &here);
        keeper.wake_at = None;
        keeper.stand_by(node, &here);
        if here.is_empty {
            keeper = ServiceKeeper::default();
            here.arrived.notified().await;
            continue;
        }

        let Some(turn) = here.turn else {
            keeper.wanted.clear();
            sleep(SYNC_PAUSE).await;
            continue;
        };

        let judged = || here.services.iter().filter(|service| turn == 0 && !service.may_be_well_elsewhere);
        keeper.states.retain(|name, _| judged().any(|service| service.name == *name));
        keeper.failed.retain(|name, _| judged().any(|service| service.name == *name));
        for service in judged() {
            keeper.report(&cluster, service).await;
        }

        for step in keeper.due_steps(&here, turn, node.forwarder().hub()) {
            if let Ok(Err(problem)) = timeout(STEP_TIME_MAX, carry_out(&cluster, step)).await {
                tracing::warn!(?step, error = %problem.detail, "cannot update a service or the catalog now");
            }
        }

        match keeper.wake_at {
            Some(at) => drop(timeout_at(at, changes.changed()).await),
            None => drop(changes.changed().await),
        }
    }
}

async fn carry_out(cluster: &ClusterOperations<NodeHandle>, step: KeeperStep) -> Result<(), ApiProblem> {
    let node = cluster.node();
    match step {
        KeeperStep::Merge(newest) => merge(cluster, newest).await,
        KeeperStep::Start(definition, number) | KeeperStep::Grow(definition, number) => {
            start(cluster, definition, number).await
        }
        KeeperStep::Cancel(task) | KeeperStep::CancelOrphan(task) => Ok(node.cancel(task).await.map(drop)?),
        KeeperStep::Shrink(task, _) => {
            node.forwarder().hub().note_departure(&task.to_string());
            Ok(node.cancel(task).await.map(drop)?)
        }
        // `due_steps` announces it.
        KeeperStep::Move(..) => Ok(()),
    }
}

async fn merge(cluster: &ClusterOperations<NodeHandle>, newest: TaskId) -> Result<(), ApiProblem> {
    let spec = cluster.node().task(newest).await?.spec.ok_or(DriverError::NotFound)?;
    let (name, _) = version_of(newest, &spec.task_type, &spec.extra).ok_or(DriverError::NotFound)?;
    match spec.task_type.as_str() {
        ServiceKind::TASK_TYPE => {
            ServiceOperations::new(cluster).change_service(&name, EntryEdit::Merge, None).await.map(drop)
        }
        SCHEDULE_KEPT_AS => ScheduleOperations::new(cluster).merge_schedule(&name).await,
        // The other kinds have no setting.
        _ => Ok(()),
    }
}

async fn start(cluster: &ClusterOperations<NodeHandle>, definition: TaskId, number: u32) -> Result<(), ApiProblem> {
    let node = cluster.node();
    let stored = node.task(definition).await?;
    let (service, spec) = stored.spec.as_ref().and_then(ServiceSpec::of).ok_or(DriverError::NotFound)?;
    let id = ReplicaId { service: &service, revision: spec.revision, number };
    let mut task = ServiceKind::read_payload(&stored.payload)?.task(id).ok_or(DriverError::NotFound)?;
    let has_volume = volume_permission(&task.spec).is_some() || reads_volume(&task.spec);

    match cluster.guest_of(Some(definition)).await? {
        Some(_) if has_volume => return Err(ApiProblem::volume_refused("a guest's service gets no volume".to_owned())),
        Some(guest) => mark_guest(&mut task.spec, guest),
        None => {}
    }

    let task = node.submit_replica(task).await?;
    if node.task(task).await?.status.is_terminal() {
        node.reopen(task).await?;
    }
    Ok(())
}

/// Fetches a blob, and keeps it here until this is dropped.
async fn hold(blobs: BlobRepository, blob: BlobRef) {
    let _pin = blobs.pin([blob.hash]);
    let mut pause = PAUSE_MIN;
    while blobs.ensure_with_members(blob.hash, Some(blob.bytes)).await.is_err() {
        sleep(pause).await;
        pause = PAUSE_MAX.min(2 * pause);
    }
    std::future::pending().await
}

impl ServiceKeeper {
    /// Whether a time has come; if not, the keeper wakes then.
    fn has_come(&mut self, at: Instant) -> bool {
        let has_come = at <= Instant::now();
        if !has_come {
            self.wake_at = Some(self.wake_at.map_or(at, |other| other.min(at)));
        }
        has_come
    }

    /// The last device can only run a service if it has fetched the files and the software before.
    fn stand_by(&mut self, node: &NodeHandle, here: &KeptServices) {
        self.standby.retain(|blob, _| here.standby.contains(blob));
        if here.is_working {
            for blob in &here.standby {
                let fetch = || AbortOnDropHandle::new(boxed::spawn(hold(node.blobs().clone(), *blob)));
                self.standby.entry(*blob).or_insert_with(fetch);
            }
        }
        if here.turn == Some(0) && !here.services.is_empty() {
            node.software().signals().task_arrived();
        }
    }

    fn due_steps(&mut self, here: &KeptServices, turn: usize, hub: &ReplicaHub) -> Vec<KeeperStep> {
        let now = Instant::now();
        let mut due = Vec::new();
        let steps = &here.steps;
        self.wanted.retain(|step, _| steps.contains(step));
        self.done.retain(|_, (at, _)| at.elapsed() < 2 * PAUSE_MAX);
        let mut retired = Vec::new();
        let mut moves = BTreeMap::new();
        for step in steps.iter().copied() {
            let turn_at = *self.wanted.entry(step).or_insert(now) + Duration::from_millis(step.wait_ms(turn));
            if let KeeperStep::Move(task, _, wanted) = step {
                if self.has_come(turn_at) {
                    moves.insert(task.to_string(), wanted);
                }
                continue;
            }
            if let KeeperStep::Shrink(task, _) = step
                && self.has_come(turn_at)
            {
                retired.push(task.to_string());
                if !hub.is_retired(&task.to_string()) {
                    self.has_come(now + PAUSE_MIN);
                    continue;
                }
            }

            let last = self.done.get(&step).copied();
            if self.has_come(turn_at) && last.is_none_or(|(at, pause)| self.has_come(at + pause)) {
                let pause = last.map_or(PAUSE_MIN, |(_, pause)| PAUSE_MAX.min(2 * pause));
                self.done.insert(step, (now, pause));
                self.has_come(now + pause);
                due.push(step);
            }
        }

        let is_elastic = |it: &&KeptService| it.wanted.is_some_and(|range| range.min < range.max);
        let measured = here.services.iter().filter(is_elastic).map(|it| (&*it.name, it.ready));
        hub.follow_load(&measured.collect(), &retired);
        hub.announce_moves(&moves);
        if here.has_movable {
            self.has_come(now + MOVE_CHECK_PAUSE);
        }
        due
    }

    async fn report(&mut self, cluster: &ClusterOperations<NodeHandle>, service: &KeptService) {
        let notifier = cluster.node().notifier();
        let name = &service.name;
        let key = trouble_key(&service.name);
        let known = self.failed.insert(name.clone(), service.failures.iter().map(|it| it.attempt).collect());
        let failure = service
            .failures
            .iter()
            .find(|it| it.is_current || known.as_ref().is_some_and(|known| !known.contains(&it.attempt)));
        let Some(wanted) = service.wanted else { return };
        if !notifier.has_targets() {
            return;
        }

        let is_open = notifier.phase(&key) % 2 == 1;
        let trouble = |title: String, cause: &str| {
            let report = TroubleReport::new("service_failing", &title, cause).field("service", name.as_str());
            report.job(name).hint(&format!("rc-node serve show {name}"))
        };
        if let Some(failure) = failure
            && !is_open
            && let Ok(report) = cluster.node().task(failure.attempt.0).await
        {
            let device = cluster.names().await.name(failure.device);
            let output = timeout(STEP_TIME_MAX, output_tail(cluster, report.id)).await.unwrap_or_default();
            let trouble = trouble(format!("the service {name} fails on {device}"), &failure.error);
            notifier.raise(&key, trouble.device(&device).output(&output).field("task_id", report.id.to_string()));
        }

        let is_steady = match (wanted.min > 0 && service.ready == 0, service.is_steady) {
            (true, _) => false,
            (false, true) => true,
            (false, false) => {
                self.states.remove(name);
                return;
            }
        };

        let state = self.states.entry(name.clone()).or_insert((is_steady, Instant::now()));
        if state.0 != is_steady {
            *state = (is_steady, Instant::now());
        }

        let since = state.1;
        if is_steady && is_open && self.has_come(since + STEADY_TIME) {
            notifier.end(&key, &format!("the service {name} is well again"));
        } else if !is_steady && !is_open && self.has_come(since + DOWN_TIME) {
            if NotificationOperations::new(cluster).report_missed_device(name).await {
                // The service gets a message of its own if it stays down after the device has returned.
                self.states.insert(name.clone(), (false, Instant::now()));
                self.has_come(Instant::now() + DOWN_TIME);
                return;
            }
            notifier.raise(
                &key,
                trouble(format!("the service {name} is down"), "no replica has been ready for 15 minutes"),
            );
        }
    }
}
