//! Dependencies: finds out how the tasks that a coordinated task waits for ended, and tells other coordinators (rule
//! 29). The end of a task with a record here is known. For any other task, this device asks the replica set, and every
//! few seconds all peers. Only a committed end counts.
//!
//! A task's record has room for few facts, so its dependencies are split into *groups*. One `DepDone` fact, which names
//! the first task of a group, records that the whole group has completed.

use super::next_action::NextAction;
use crate::bytes::Bytes;
use crate::core::{LocalContext, PendingWork};
use crate::id::{DeviceId, TaskId};
use crate::message::{AWAIT_MAX, DependencyQuery, DependencyReply, PeerMessage};
use crate::record::{DepDone, Fact, FactRecord, TaskVerdict};
use crate::replication::{LoadPurpose, ReplicationState, first};
use crate::session::PeerSessions;
use crate::store::{RecordEntry, RecordStore};
use crate::task::{DependencyGroup, ErrorClass, Status, dependency_groups};
use crate::time::{MonoTime, TimeSpan};
use crate::timers::TimerKind;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// Interval at which all peers are asked. A retried task also waits this long before it believes that a dependency has
/// failed, because the dependency may have been retried too.
const ASK_ALL_EVERY: TimeSpan = TimeSpan::from_secs(5);
/// How long a peer that asked is told of ends that come later.
const WATCH_TIME: TimeSpan = TimeSpan::from_secs(12);
/// Most tasks watched for peers; for more, the answer comes when they ask again.
const WATCHERS_MAX: usize = 65_536;
/// Limit for outcome bodies in one message, bytes.
const BODY_BYTES_MAX: usize = 128 * 1024;

/// How a dependency ended.
#[derive(Clone, PartialEq, Eq, Debug)]
enum DependencyOutcome {
    /// Completed, with this outcome body.
    Completed(Bytes),
    /// Ended in another way.
    Other(Status),
    /// Every member says that it has no record of it.
    Gone,
}

/// A dependency of tasks that this device coordinates.
#[derive(Clone, Debug, Default)]
struct AwaitedDependency {
    /// The tasks that wait for this dependency, each with the number of its group that contains the dependency.
    by: BTreeMap<TaskId, u8>,
    end: Option<DependencyOutcome>,
    /// The peers that have answered the latest query without having a record of the dependency.
    lacking: BTreeSet<DeviceId>,
}

/// Tasks awaited by this device and by its peers.
#[derive(Clone, Debug, Default)]
pub(crate) struct DependencyTracker {
    dependencies: BTreeMap<TaskId, AwaitedDependency>,
    /// For each group of a waiting task, a lower bound on the number of dependencies whose end is unknown. Evaluating a
    /// task takes time for each of its dependencies, so it is done once for a group, and not once for each end.
    unknown: BTreeMap<(TaskId, u8), u32>,
    /// Dependencies to query at once.
    fresh: BTreeSet<TaskId>,
    /// For tasks with a record here, the peers that wait for their end, and until when they are told.
    watchers: BTreeMap<TaskId, BTreeMap<DeviceId, MonoTime>>,
    /// Answers to be sent.
    answers: BTreeMap<DeviceId, DependencyReply>,
}

/// The groups of dependencies not recorded as completed. In the record, the first task of a group stands for all of it.
fn open_groups(entry: &RecordEntry) -> impl Iterator<Item = DependencyGroup> + '_ {
    let groups = dependency_groups(entry.spec()).into_iter();
    groups.filter(|group| !group.tasks.first().is_some_and(|dep| is_recorded_as_done(entry.record(), *dep)))
}

fn is_recorded_as_done(record: &FactRecord, dep: TaskId) -> bool {
    record.facts().any(|fact| matches!(fact, Fact::DepDone(done) if done.dep == dep))
}

/// How a task ended, if its end is committed.
fn end_of(record: &FactRecord) -> Option<DependencyOutcome> {
    let state = record.resolve();
    let status = state.status();
    match state.outcome {
        _ if !status.is_terminal() => None,
        Some(outcome) if status == Status::Completed => Some(DependencyOutcome::Completed(outcome.body.clone())),
        _ => Some(DependencyOutcome::Other(status)),
    }
}

impl DependencyTracker {
    /// Learns how a dependency ended. A waiting task is evaluated again if the dependency failed or completes a group.
    fn learn(&mut self, dep: TaskId, end: DependencyOutcome, agenda: &mut PendingWork) {
        let Some(dependency) = self.dependencies.get_mut(&dep) else { return };
        let is_completed = matches!(end, DependencyOutcome::Completed(_));
        dependency.end = Some(end);
        self.fresh.remove(&dep);

        for (task, group) in &dependency.by {
            let unknown = self.unknown.entry((*task, *group)).or_default();
            *unknown = unknown.saturating_sub(1);
            if *unknown == 0 || !is_completed {
                agenda.recheck(*task);
            }
        }
    }

    /// Stops querying the dependencies `after` for a task.
    fn release(&mut self, task: TaskId, after: &[TaskId]) {
        self.unknown.extract_if((task, 0)..=(task, u8::MAX), |_, _| true).for_each(drop);
        for dep in after {
            if let Some(dependency) = self.dependencies.get_mut(dep) {
                dependency.by.remove(&task);
                if dependency.by.is_empty() {
                    self.dependencies.remove(dep);
                    self.fresh.remove(dep);
                }
            }
        }
    }

    /// Queues an answer to a peer that asked how a task ended.
    fn tell(&mut self, device: DeviceId, task: TaskId, end: &DependencyOutcome) {
        let ended = match end {
            DependencyOutcome::Completed(body) => (task, Status::Completed, body.clone()),
            DependencyOutcome::Other(status) => (task, *status, Bytes::default()),
            DependencyOutcome::Gone => return,
        };
        self.answers.entry(device).or_default().ended.push(ended);
    }

    /// Sends the answers that are due.
    fn flush_answers(&mut self, agenda: &mut PendingWork) {
        for (device, answer) in core::mem::take(&mut self.answers) {
            let mut part = DependencyReply::default();
            let mut bytes = 0;
            for (task, status, body) in answer.ended {
                if !part.ended.is_empty() && (part.ended.len() == AWAIT_MAX || bytes + body.len() > BODY_BYTES_MAX) {
                    agenda.send(device, PeerMessage::Awaited(core::mem::take(&mut part)));
                    bytes = 0;
                }
                bytes += body.len();
                part.ended.push((task, status, body));
            }

            // The first chunk of the tasks without a record here shares a message with the last ends.
            let mut chunks = answer.lacking.chunks(AWAIT_MAX);
            part.lacking = chunks.next().map(<[TaskId]>::to_vec).unwrap_or_default();
            agenda.send(device, PeerMessage::Awaited(part));
            for chunk in chunks {
                let reply = DependencyReply { ended: Vec::new(), lacking: chunk.to_vec() };
                agenda.send(device, PeerMessage::Awaited(reply));
            }
        }
    }

    /// The next step for the dependencies of a task that was never leased; `None` if all have completed.
    pub(super) fn next_action(&self, env: &LocalContext, entry: &RecordEntry) -> Option<NextAction> {
        if entry.spec().after.is_empty() {
            return None;
        }
        if let Some(retried) = entry.seen().retry()
            && env.now() < retried + ASK_ALL_EVERY
            && open_groups(entry).next().is_some()
        {
            return Some(NextAction::Wait(retried + ASK_ALL_EVERY));
        }

        // A lane is a chain of tasks that wait for each other only to limit how many tasks of a batch run at once.
        let is_in_lane = entry.spec().required_permissions.contains(crate::Capacity::LANES_CAPABILITY);
        let mut done = Vec::new();
        let mut waits = false;
        for group in open_groups(entry) {
            let mut values = Bytes::default();
            let mut is_complete = true;
            for task in &group.tasks {
                match self.dependencies.get(task).and_then(|dependency| dependency.end.as_ref()) {
                    // `used`: the waiting task takes this dependency's result as input. Such a group has one member.
                    Some(DependencyOutcome::Completed(body)) if group.used => values = body.clone(),
                    Some(DependencyOutcome::Completed(_)) => {}
                    // In a lane, a failed predecessor frees its place like a completed one, unless its result is needed.
                    Some(_) if is_in_lane && !group.used => {}
                    Some(DependencyOutcome::Other(status)) => {
                        return Some(failed(format!("dependency {task} did not complete: {status}")));
                    }
                    Some(DependencyOutcome::Gone) => {
                        return Some(failed(format!("no device has a record of dependency {task}")));
                    }
                    None => is_complete = false,
                }
            }
            if !is_complete {
                waits = true;
            } else if let Some(&dep) = group.tasks.first() {
                done.push(DepDone { dep, by: env.me(), status: Status::Completed, values });
            }
        }

        match (done.is_empty(), waits) {
            (false, _) => Some(NextAction::RecordDependencies(done)),
            (true, true) => Some(NextAction::Await),
            (true, false) => None,
        }
    }

    /// Starts to query the dependencies of a task.
    pub(super) fn start(
        &mut self,
        env: &LocalContext,
        store: &mut RecordStore,
        replication: &mut ReplicationState,
        agenda: &mut PendingWork,
        task: TaskId,
    ) {
        let Some(entry) = store.get_mut(task) else { return };
        agenda.set_earlier(TimerKind::Await, env.now() + ASK_ALL_EVERY);
        let was_started = core::mem::replace(&mut entry.coordinated_mut().awaits, true);
        if was_started {
            return;
        }

        let mut first_awaited = Vec::new();
        for (number, group) in (0..=u8::MAX).zip(open_groups(entry)) {
            let unknown = self.unknown.entry((task, number)).or_default();
            for dep in group.tasks {
                let dependency = self.dependencies.entry(dep).or_default();
                if dependency.by.is_empty() {
                    first_awaited.push(dep);
                }
                let is_new = dependency.by.insert(task, number).is_none();
                if is_new && dependency.end.is_none() {
                    *unknown += 1;
                }
            }
        }

        for dep in first_awaited {
            self.look_for(store, replication, agenda, dep);
        }
    }

    /// Stops querying for a task that no longer waits or has another coordinator.
    pub(super) fn stop(&mut self, store: &mut RecordStore, task: TaskId) {
        let Some(entry) = store.get_mut(task) else { return };
        let was_started = core::mem::take(&mut entry.coordinated_mut().awaits);
        if !was_started {
            return;
        }
        self.release(task, &entry.spec().after);
    }

    /// Looks for the end of a dependency here; queues a query if there is no record.
    fn look_for(
        &mut self,
        store: &RecordStore,
        replication: &mut ReplicationState,
        agenda: &mut PendingWork,
        dep: TaskId,
    ) {
        if let Some(entry) = store.get(dep) {
            if let Some(end) = end_of(entry.record()) {
                self.learn(dep, end, agenda);
            }
        } else if let Some(cold) = store.cold().record(dep) {
            match cold.status() {
                // Only the status of a cold (evicted) record is in memory. The body of the result is read from disk, and
                // arrives in `loaded`. If there is no room for another read, `ask_again` repeats the request.
                Status::Completed => _ = replication.load(store, dep, LoadPurpose::Coordinator),
                status => self.learn(dep, DependencyOutcome::Other(status), agenda),
            }
        } else {
            self.fresh.insert(dep);
        }
    }

    /// Passes the end of a task on to the peers and the tasks that wait for it.
    pub(crate) fn ended(&mut self, env: &LocalContext, store: &RecordStore, agenda: &mut PendingWork, task: TaskId) {
        let watchers = self.watchers.remove(&task);
        if watchers.is_none() && !self.dependencies.contains_key(&task) {
            return;
        }

        let Some(end) = store.get(task).and_then(|entry| end_of(entry.record())) else { return };
        for (device, until) in watchers.unwrap_or_default() {
            if env.now() < until {
                self.tell(device, task, &end);
            }
        }
        self.learn(task, end, agenda);
    }

    /// Forgets the end of a task that was retried.
    pub(crate) fn reopened(&mut self, task: TaskId) {
        if let Some(dependency) = self.dependencies.get_mut(&task) {
            dependency.end = None;
        }
    }

    /// Handles a record that was read from disk for its end.
    pub(crate) fn loaded(
        &mut self,
        agenda: &mut PendingWork,
        purpose: LoadPurpose,
        task: TaskId,
        record: Option<&FactRecord>,
    ) {
        let Some(end) = record.and_then(end_of) else { return };
        match purpose {
            LoadPurpose::Awaiting(device) => self.tell(device, task, &end),
            _ => self.learn(task, end, agenda),
        }
    }

    /// Handles a peer's query about the dependencies of tasks that it coordinates.
    pub(crate) fn handle_await(
        &mut self,
        env: &LocalContext,
        store: &RecordStore,
        replication: &mut ReplicationState,
        from: DeviceId,
        query: DependencyQuery,
    ) {
        let until = env.now() + WATCH_TIME;
        for task in query.tasks {
            if let Some(entry) = store.get(task) {
                match end_of(entry.record()) {
                    Some(end) => self.tell(from, task, &end),
                    None if self.watchers.len() < WATCHERS_MAX || self.watchers.contains_key(&task) => {
                        self.watchers.entry(task).or_default().insert(from, until);
                    }
                    // Too many tasks are watched. The peer learns of the end when it asks again.
                    None => {}
                }
                continue;
            }
            match store.cold().record(task).map(|cold| cold.status()) {
                // `loaded` answers once the body of the result is read from disk. If the read is refused, the peer
                // asks again.
                Some(Status::Completed) => _ = replication.load(store, task, LoadPurpose::Awaiting(from)),
                Some(status) => self.tell(from, task, &DependencyOutcome::Other(status)),
                None => self.answers.entry(from).or_default().lacking.push(task),
            }
        }
    }

    /// Handles a peer's answer about dependencies.
    pub(crate) fn handle_awaited(
        &mut self,
        peers: &PeerSessions,
        store: &RecordStore,
        agenda: &mut PendingWork,
        from: DeviceId,
        reply: DependencyReply,
    ) {
        for (task, status, body) in reply.ended {
            let is_news = self.dependencies.get(&task).is_some_and(|dependency| dependency.end.is_none());
            match status {
                Status::Completed if is_news => self.learn(task, DependencyOutcome::Completed(body), agenda),
                status if is_news && status.is_terminal() => self.learn(task, DependencyOutcome::Other(status), agenda),
                _ => {}
            }
        }

        let others: Vec<_> = peers.all().keys().copied().filter(|id| !peers.members().has_left(*id)).collect();
        let mut gone = Vec::new();
        for task in reply.lacking {
            let Some(dependency) = self.dependencies.get_mut(&task).filter(|known| known.end.is_none()) else {
                continue;
            };
            dependency.lacking.insert(from);
            if others.iter().all(|device| dependency.lacking.contains(device)) {
                gone.push(task);
            }
        }

        for task in gone {
            if !store.entries().contains_key(&task) && !store.cold().has(task) {
                self.learn(task, DependencyOutcome::Gone, agenda);
            }
        }
    }

    /// Repeats the query for every dependency whose end is unknown, to all peers.
    pub(crate) fn ask_again(
        &mut self,
        env: &LocalContext,
        peers: &PeerSessions,
        store: &RecordStore,
        replication: &mut ReplicationState,
        agenda: &mut PendingWork,
    ) {
        let mut open = Vec::new();
        for (task, dependency) in &mut self.dependencies {
            if dependency.end.is_none() {
                dependency.lacking.clear();
                open.push(*task);
            }
        }
        if open.is_empty() {
            return;
        }

        for task in open {
            self.look_for(store, replication, agenda, task);
        }

        // `look_for` has put the dependencies without a record here into `fresh`.
        let fresh: Vec<_> = core::mem::take(&mut self.fresh).into_iter().collect();
        for device in peers.up() {
            send_queries(agenda, device, &fresh);
        }
        if !peers.members().present().any(|member| member != env.me()) {
            // There is nobody to ask.
            for task in fresh {
                self.learn(task, DependencyOutcome::Gone, agenda);
            }
        }

        agenda.set_earlier(TimerKind::Await, env.now() + ASK_ALL_EVERY);
    }

    /// Queries the replica sets of new dependencies, and sends the answers that are due.
    pub(crate) fn flush(&mut self, env: &LocalContext, peers: &PeerSessions, agenda: &mut PendingWork) {
        if self.fresh.is_empty() && self.answers.is_empty() {
            return;
        }

        let mut asks: BTreeMap<DeviceId, Vec<TaskId>> = BTreeMap::new();
        for task in core::mem::take(&mut self.fresh) {
            for device in first(peers.members().replica_hosts(), task, env.config().replica_set_size) {
                if peers.is_up(device) {
                    asks.entry(device).or_default().push(task);
                }
            }
        }

        for (device, tasks) in asks {
            send_queries(agenda, device, &tasks);
        }
        self.flush_answers(agenda);
    }
}

/// Asks a device how these tasks ended, in as many messages as that takes.
fn send_queries(agenda: &mut PendingWork, device: DeviceId, tasks: &[TaskId]) {
    for tasks in tasks.chunks(AWAIT_MAX) {
        agenda.send(device, PeerMessage::Await(DependencyQuery { tasks: tasks.to_vec() }));
    }
}

/// The dependencies that a task still waits for, in words.
pub(super) fn waits_for(entry: &RecordEntry) -> Option<String> {
    let open: Vec<_> = open_groups(entry).flat_map(|group| group.tasks).collect();
    match &open[..] {
        [] => None,
        [task] => Some(format!("waits for {task}")),
        [task, others @ ..] => Some(format!("waits for {task} and {} others", others.len())),
    }
}

fn failed(message: String) -> NextAction {
    NextAction::Settle(TaskVerdict::Failed { class: ErrorClass::DependencyFailed, message, epoch: None })
}

#[cfg(test)]
mod tests;
