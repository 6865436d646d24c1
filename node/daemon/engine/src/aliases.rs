//! Finds tasks and batches by their names and idempotency keys. Each device has an index of the records that it stores,
//! and answers the others over a protocol of its own. Does not choose among several matches.
//!
//! A request is an [`AliasQuery`], the answer a list of [`AliasMatch`]. Or it is a [`GroupQuery`], and the answer a list of
//! ids. Or it is a question about [keys] before a submit.

mod job_starts;
mod keys;

pub(crate) use job_starts::{JobStart, JobStarts};
pub(crate) use keys::TasksOfKey;

use futures_util::future::join_all;
use keys::{KeyMatch, KeyQuery};
use rc_node_base::locks::locked;
use rc_node_base::names::{composed, is_same};
use rc_node_base::text::mentions;
use rc_node_driver::handle::DriverHandle;
use rc_node_driver::hooks::TaskObserver;
use rc_node_model::catalog::{MAP_JOB_KEPT_AS, is_system_task};
use rc_node_model::job::{JobLabels, JobRef};
use rc_node_model::task::metadata::TaskMetadata;
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_node_streams::side_protocol::{JsonProtocol, StreamKind};
use rc_scheduler::SchedulerView;
use rc_scheduler::{DeviceId, FOUND_MAX, Fact, TaskId, TaskSpec, wire};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::io::AsyncRead;

const PROTOCOL: JsonProtocol = JsonProtocol::short(StreamKind::Aliases, Duration::from_secs(2));
/// The ids that fit into one answer.
const PAGE_TASKS: usize = 2_000;
/// Most answers of one device about a group.
const PAGES_MAX: usize = 500;
/// The group of the tasks that have had more than one attempt. Every other group has the id of a `map`.
pub(crate) const REPEATED_GROUP: &str = "repeated";

/// The ways to refer to a task other than by its id. The first task of a batch stands for the batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum AliasKind {
    TaskKey,
    TaskName,
    /// The job of a command that a `map` has submitted by itself, outside of a batch.
    MapJob,
    Repeated,
    BatchKey,
    BatchName,
}

impl AliasKind {
    const fn is_group(self) -> bool {
        matches!(self, Self::MapJob | Self::Repeated)
    }
}

/// The aliases of a task.
fn aliases(spec: &TaskSpec) -> impl Iterator<Item = (AliasKind, String)> + use<> {
    let metadata = TaskMetadata::of(spec);
    let key = spec.idempotency_key.as_deref();
    let batch_key = spec.batch.filter(|place| place.index == 0).and_then(|_| key?.strip_suffix("/0"));
    let all = [
        (AliasKind::TaskKey, key.map(str::to_owned)),
        (AliasKind::TaskName, metadata.name.read()),
        (
            AliasKind::MapJob,
            spec.batch.is_none().then(|| JobRef::of(spec).labels().map_id().map(str::to_owned)).flatten(),
        ),
        (AliasKind::BatchKey, batch_key.map(str::to_owned)),
        (AliasKind::BatchName, metadata.batch.read().and_then(|batch| batch.name)),
    ];
    let is_users = !is_system_task(&spec.task_type);
    let is_job = spec.task_type == MAP_JOB_KEPT_AS;
    let counts = move |kind| is_users || (is_job && kind == AliasKind::BatchName);
    all.into_iter().filter_map(move |(kind, text)| Some((kind, text.filter(|_| counts(kind))?)))
}

/// Among a million aliases, two have the same hash with a chance of one in 36 million.
fn hash(text: &str) -> u64 {
    let hash = blake3::hash(composed(text).as_bytes());
    u64::from_le_bytes(std::array::from_fn(|at| hash.as_bytes()[at]))
}

/// A search for a name or a key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct AliasQuery {
    pub(crate) text: String,
    /// It is for batches, not for single tasks.
    pub(crate) of_batch: bool,
}

/// A request for the next tasks of a group, in the order of their ids.
#[derive(Debug, Serialize, Deserialize)]
struct GroupQuery {
    group: String,
    after: TaskId,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum AliasRequest {
    // Comes first, because it has all fields of a search.
    Keys(KeyQuery),
    Search(AliasQuery),
    Group(GroupQuery),
}

/// A task that a search has found. The best match is the greatest: keys count before names, then the newer one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct AliasMatch {
    is_key: bool,
    submitted_wall_ms: u64,
    pub(crate) task: TaskId,
}

impl AliasQuery {
    fn hit(&self, task: TaskId, kind: AliasKind, submitted_wall_ms: u64) -> Option<AliasMatch> {
        let is_key = matches!(kind, AliasKind::TaskKey | AliasKind::BatchKey);
        let of_batch = matches!(kind, AliasKind::BatchKey | AliasKind::BatchName);
        (of_batch == self.of_batch && !kind.is_group()).then_some(AliasMatch { is_key, submitted_wall_ms, task })
    }

    /// Compares one task.
    pub(crate) fn matches(&self, task: TaskId, spec: &TaskSpec, submitted_wall_ms: u64) -> Option<AliasMatch> {
        let same = aliases(spec).filter(|(_, text)| is_same(text, &self.text));
        same.filter_map(|(kind, _)| self.hit(task, kind, submitted_wall_ms)).max()
    }
}

/// Leaves the best matches, the best first, and each task once.
pub(crate) fn keep_best(matches: &mut Vec<AliasMatch>) {
    matches.sort_unstable_by_key(|found| (found.task, Reverse(*found)));
    matches.dedup_by_key(|found| found.task);
    matches.sort_unstable_by_key(|found| Reverse(*found));
    matches.truncate(FOUND_MAX);
}

/// The index of the records on this device.
#[derive(Debug, Default)]
pub(crate) struct AliasIndex {
    /// Each alias as its hash and the time of the submission.
    aliases: BTreeMap<(TaskId, AliasKind), (u64, u64)>,
    pub(crate) job_starts: JobStarts,
}

impl AliasIndex {
    /// Takes in a fact that this device stores.
    pub(crate) fn note(&mut self, task: TaskId, fact: &Fact) {
        if matches!(fact, Fact::Reopened(_)) || matches!(fact, Fact::Leased(it) if it.attempt > 1 || it.losses > 0) {
            self.aliases.insert((task, AliasKind::Repeated), (hash(REPEATED_GROUP), 0));
        }

        let Fact::Submitted(submitted) = fact else { return };
        let Ok(spec) = wire::decode_spec(&submitted.spec) else { return };
        self.job_starts.note(task, &spec, submitted.wall_ms);

        // Most tasks have no alias, which is cheaper to see than to parse. The id of a task with a key has no time.
        if task.wall_ms() == 0 || mentions(&submitted.spec, b"\"name\"") || JobLabels::may_have_map_id(&submitted.spec)
        {
            self.aliases.extend(aliases(&spec).map(|(kind, text)| ((task, kind), (hash(&text), submitted.wall_ms))));
        }
    }

    /// The record of a task was removed from this device.
    pub(crate) fn forget(&mut self, task: TaskId) {
        self.aliases.extract_if((task, AliasKind::TaskKey)..=(task, AliasKind::BatchName), |_, _| true).for_each(drop);
    }

    fn page(&self, query: &GroupQuery) -> Vec<TaskId> {
        let wanted = hash(&query.group);
        let later = self.aliases.range((query.after, AliasKind::BatchName)..);
        let members = later.filter(|((_, kind), (hash, _))| kind.is_group() && *hash == wanted);
        members.map(|((task, _), _)| *task).take(PAGE_TASKS).collect()
    }

    fn search(&self, query: &AliasQuery) -> Vec<AliasMatch> {
        let wanted = hash(&query.text);
        let same = self.aliases.iter().filter(|(_, (hash, _))| *hash == wanted);
        let mut matches = same.filter_map(|((task, kind), (_, wall_ms))| query.hit(*task, *kind, *wall_ms)).collect();
        keep_best(&mut matches);
        matches
    }
}

/// Searches the cluster for names and keys; cheap to clone.
#[derive(Clone)]
pub(crate) struct AliasFinder {
    index: Arc<Mutex<AliasIndex>>,
    network: Arc<dyn PeerNetwork>,
}

impl std::fmt::Debug for AliasFinder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("AliasFinder")
    }
}

impl TaskObserver for AliasFinder {
    fn fact_stored(&mut self, task: TaskId, fact: &Fact, _: SchedulerView<'_>) {
        self.index().note(task, fact);
    }

    fn task_removed(&mut self, task: TaskId) {
        self.index().forget(task);
    }
}

impl AliasFinder {
    pub(crate) fn new(index: AliasIndex, network: Arc<dyn PeerNetwork>) -> Self {
        Self { index: Arc::new(Mutex::new(index)), network }
    }

    pub(crate) fn index(&self) -> MutexGuard<'_, AliasIndex> {
        locked(&self.index)
    }

    pub(crate) fn network(&self) -> &dyn PeerNetwork {
        &*self.network
    }

    /// The best matches of each device that is connected, and whether all have answered.
    pub(crate) async fn search(&self, query: &AliasQuery) -> (Vec<AliasMatch>, bool) {
        let asked = self.network.linked().into_iter().map(|device| PROTOCOL.ask(&*self.network, device, query));
        let answers: Vec<Option<Vec<AliasMatch>>> = join_all(asked).await.into_iter().map(Result::ok).collect();
        let is_complete = answers.iter().all(Option::is_some);
        (answers.into_iter().flatten().flatten().chain(self.index().search(query)).collect(), is_complete)
    }

    /// The tasks of a group that this device and the connected ones have.
    pub(crate) async fn group(&self, group: &str) -> BTreeSet<TaskId> {
        let devices = self.network.linked().into_iter().map(Some).chain([None]);
        join_all(devices.map(|device| self.group_on(device, group))).await.into_iter().flatten().collect()
    }

    async fn group_on(&self, other: Option<DeviceId>, group: &str) -> Vec<TaskId> {
        let mut tasks = Vec::new();
        for pages in 1..=PAGES_MAX {
            let query = GroupQuery { group: group.to_owned(), after: tasks.last().copied().unwrap_or_default() };
            tasks.extend(match other {
                Some(device) => PROTOCOL.ask(&*self.network, device, &query).await.unwrap_or_default(),
                None => self.index().page(&query),
            });
            if tasks.len() < pages * PAGE_TASKS {
                break;
            }
        }
        tasks
    }

    /// Answers one request of another member, whose kind was already read.
    pub(crate) async fn serve(self, driver: &DriverHandle, peer: DeviceId, stream: Box<dyn PeerStream>) {
        PROTOCOL.serve(peer, stream, |request| self.answer(driver, request)).await;
    }

    async fn answer(&self, driver: &DriverHandle, request: AliasRequest) -> io::Result<serde_json::Value> {
        Ok(match request {
            AliasRequest::Keys(query) => serde_json::json!(query.answer(driver).await.map_err(io::Error::other)?),
            AliasRequest::Search(query) => serde_json::json!(self.index().search(&query)),
            AliasRequest::Group(query) => serde_json::json!(self.index().page(&query)),
        })
    }
}

/// Entry point for the fuzz targets: reads a request and an answer.
pub async fn fuzz_decode<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<()> {
    match PROTOCOL.request.read_json(stream).await? {
        AliasRequest::Keys(_) => return PROTOCOL.answer.read_json::<Vec<KeyMatch>, _>(stream).await.map(drop),
        AliasRequest::Search(query) => drop(AliasIndex::default().search(&query)),
        AliasRequest::Group(query) => drop(AliasIndex::default().page(&query)),
    }
    keep_best(&mut PROTOCOL.answer.read_json(stream).await?);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_purged_task_leaves_nothing_in_the_index() {
        let [one, other] = [1, 2].map(|byte| TaskId([byte; 16]));
        let kinds = [AliasKind::TaskKey, AliasKind::TaskName, AliasKind::BatchKey, AliasKind::BatchName];
        let entries = [one, other].into_iter().flat_map(|task| kinds.map(|kind| ((task, kind), (hash("web"), 0))));
        let mut index = AliasIndex { aliases: entries.collect(), ..AliasIndex::default() };
        index.forget(one);
        assert_eq!(Vec::from_iter(index.aliases.keys().map(|(task, _)| *task)), [other; 4]);
    }
}
