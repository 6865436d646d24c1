//! Gives tasks the locks of the software that they name, and lists, updates and removes locks.

mod list;

use super::SoftwareOperations;
use super::locks::{self, KnownLocks, LockCatalog, StoredLock};
use super::peers;
use super::sources::ask_sources;
use super::wire::{FailureKind, SoftwareAnswer, SoftwareCall, SoftwareFailure};
use crate::aliases::AliasQuery;
use crate::handle::NodeApi;
use crate::handle::NodeHandle;
use crate::operations::ClusterOperations;
use crate::operations::concurrently::each;
use crate::operations::guests::trust;
use rc_node_base::text::mentions;
use rc_node_model::api::{InvalidRequest, SoftwareUpdated, SoftwareView};
use rc_node_model::capabilities::PROJECTS_CAPABILITY;
use rc_node_model::catalog::LockRecord;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::command::software_notes::{software_of, software_permission};
use rc_node_model::command::software_request::{InvalidSoftware, SoftwareRequest};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::reports::DriverError;
use rc_scheduler::{Capacity, CommandRefusal, NewTask, TaskSpec};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A node that has run for less may not be connected to all devices yet.
const CONNECT_SECONDS: u64 = 3;
const CONNECT_PAUSE: Duration = Duration::from_millis(50);

tokio::task_local! {
    static NOTICES: RefCell<BTreeSet<String>>;
}

/// Does the work of one request, and also returns the notices about the versions that its tasks have got.
pub async fn with_software_notices<T>(work: impl Future<Output = T>) -> (T, BTreeSet<String>) {
    NOTICES.scope(RefCell::default(), async { (work.await, NOTICES.with(RefCell::take)) }).await
}

/// Adds a notice to the answer of the current request, if somebody waits for one.
pub(super) fn add_notice(notice: &str) {
    _ = NOTICES.try_with(|all| all.borrow_mut().insert(notice.to_owned()));
}

/// The locks that the tasks of one submit have got, by the name of the request and the stem of the idempotency key.
#[derive(Default)]
pub(crate) struct ChosenLocks(BTreeMap<(String, Option<String>), String>);

/// The tasks that get the same lock.
struct LockGroup {
    request: SoftwareRequest,
    /// The key of the first one.
    key: Option<String>,
    tasks: Vec<usize>,
}

/// Why a request has no lock.
enum ResolveError {
    /// The request is at fault.
    Mistake(String),
    Other(ApiProblem),
}

impl<E: Into<ApiProblem>> From<E> for ResolveError {
    fn from(error: E) -> Self {
        Self::Other(error.into())
    }
}

impl ResolveError {
    fn problem(self, field: &str, at: impl FnOnce(InvalidRequest) -> InvalidRequest) -> ApiProblem {
        match self {
            Self::Mistake(why) => at(InvalidRequest::new(field, why)).into(),
            Self::Other(problem) => problem,
        }
    }
}

/// The tasks of a batch with the key `K` have the keys `K/0`, `K/1`, …
pub(crate) fn stem(key: &str) -> &str {
    key.rsplit_once('/').filter(|(_, place)| place.parse::<u32>().is_ok()).map_or(key, |(stem, _)| stem)
}

/// Makes commands with `with` require their software. `at` adds a task's place to an error.
pub(crate) async fn require_software<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    tasks: &mut [NewTask],
    chosen: &mut ChosenLocks,
    at: &(dyn Fn(InvalidRequest, usize) -> InvalidRequest + Sync),
) -> Result<(), ApiProblem> {
    const FIELD: &str = "payload.with";
    let Some(node) = cluster.node().driver_handle() else { return Ok(()) };
    super::added::remove_hindering(node, tasks).await?;

    let mut groups = BTreeMap::<_, LockGroup>::new();
    let has_cuda = tokio::sync::OnceCell::new();
    for (index, task) in tasks.iter().enumerate() {
        // An escape may spell the field's name in another way.
        let may_have = || mentions(&task.payload, b"\"with\"") || mentions(&task.payload, b"\\u00");
        if task.spec.task_type != CommandPayload::TASK_TYPE || !may_have() {
            continue;
        }

        let invalid = |error: InvalidSoftware| at(InvalidRequest::new(FIELD, error.to_string()), index);
        let mut request = SoftwareRequest::of_payload(&task.payload).map_err(invalid)?;
        let key = &task.spec.idempotency_key;
        if !request.is_empty() {
            if task.spec.requirements.requires_gpu && *has_cuda.get_or_init(|| any_cuda(node)).await {
                request = request.for_gpu();
            }
            let group = groups.entry((locks::name_of(&request), key.as_deref().map(|key| stem(key).to_owned())));
            group.or_insert_with(|| LockGroup { request, key: key.clone(), tasks: Vec::new() }).tasks.push(index);
        }
    }
    let mut known = BTreeMap::<String, KnownLocks>::new();
    for (name, _) in groups.keys().filter(|group| !chosen.0.contains_key(*group)) {
        if !known.contains_key(name) {
            known.insert(name.clone(), known_locks(node, name).await?);
        }
    }
    let keyed = groups.iter().filter(|(group, _)| !chosen.0.contains_key(*group)).filter_map(|(group, tasks)| {
        let earlier = known.get(&group.0).map(|locks| locks.earlier.clone()).filter(|ids| !ids.is_empty())?;
        Some((group.clone(), tasks.key.clone()?, earlier))
    });
    let keyed = Vec::from_iter(keyed).into_iter();
    let found =
        each(keyed, |(group, key, ids)| async move { Some((group, earlier_lock(node, key, ids).await?)) }).await;
    chosen.0.extend(found.into_iter().flatten());
    for (group, LockGroup { request, tasks: places, .. }) in groups {
        let capability = request.needs_capability().then(|| PROJECTS_CAPABILITY.to_owned());
        // A member may have the same program. The guest must then be able to show that it has the file, too.
        if !trust(node)(node.software().me()) {
            super::attachments::publish(node, &request).await?;
        }

        let found = known.entry(group.0.clone()).or_default();
        let id = match chosen.0.get(&group).or(found.current.as_ref()).cloned() {
            Some(id) => id,
            None => {
                let id = resolve(node, request, None).await;
                let id = id.map_err(|error| error.problem(FIELD, |error| at(error, places[0])))?;
                *found = locks::known(node, &group.0).await?;
                found.current.insert(id).clone()
            }
        };
        if found.current.as_ref() == Some(&id) {
            let notices = found.notices(node.blobs()).await;
            // Nobody waits for the run of a schedule.
            _ = NOTICES.try_with(|all| all.borrow_mut().extend(notices));
        }

        for place in places {
            let words = [Capacity::SOFTWARE_PERMISSION.to_owned(), software_permission(&id)];
            tasks[place].spec.required_permissions.extend(words.into_iter().chain(capability.clone()));
        }
        chosen.0.insert(group, id);
    }
    Ok(())
}

/// Whether a device could use builds with CUDA.
async fn any_cuda(node: &NodeHandle) -> bool {
    let members = peers::members(node).await.unwrap_or_default();
    members.iter().any(|peer| peer.platform.as_ref().is_some_and(|platform| platform.has_cuda()))
}

/// The lock of the task with this key, if it is among `ids`. A repeated request is the same task after an update.
async fn earlier_lock(node: &NodeHandle, key: String, ids: Vec<String>) -> Option<String> {
    software_of(&stored_spec(node, &key).await?).map(str::to_owned).filter(|id| ids.contains(id))
}

/// The spec of the task with this key, if the cluster has one.
pub(crate) async fn stored_spec(node: &NodeHandle, key: &str) -> Option<TaskSpec> {
    let (matches, _) = node.aliases().search(&AliasQuery { text: key.to_owned(), of_batch: false }).await;
    for task in BTreeSet::from_iter(matches.iter().map(|found| found.task)) {
        let spec = node.task(task).await.ok().and_then(|report| report.spec);
        if let Some(spec) = spec.filter(|spec| spec.idempotency_key.as_deref() == Some(key)) {
            return Some(TaskSpec::clone(&spec));
        }
    }
    None
}

/// The locks of a request. A node that has just started waits for the other devices before it finds none.
async fn known_locks(node: &NodeHandle, name: &str) -> Result<KnownLocks, ApiProblem> {
    let known = locks::known(node, name).await?;
    if known.current.is_some() || node.status().await?.uptime_s >= CONNECT_SECONDS {
        return Ok(known);
    }
    while node.status().await?.uptime_s < CONNECT_SECONDS
        && peers::members(node).await?.iter().any(|peer| !peer.is_online)
    {
        tokio::time::sleep(CONNECT_PAUSE).await;
    }
    locks::known(node, name).await
}

/// Has a source choose versions, and returns their id.
async fn resolve(node: &NodeHandle, with: SoftwareRequest, replaces: Option<String>) -> Result<String, ResolveError> {
    if !peers::may_submit(node, node.software().me()) {
        return Err(DriverError::Refused(CommandRefusal::MayNotSubmit).into());
    }

    super::attachments::publish(node, &with).await?;
    let name = locks::name_of(&with);
    let call = |from_debian| SoftwareCall::Resolve { with: with.clone(), replaces: replaces.clone(), from_debian };
    let id = |answer| match answer {
        SoftwareAnswer::Lock(lock) => Ok(lock.id),
        _ => Err(SoftwareFailure::wrong_answer()),
    };
    let mut outcome = ask_sources(node, &name, &call(Vec::new()), &|_| {}).await;

    if let Err(failure) = &mut outcome
        && let absent = rc_node_software::absent_from_conda(&failure.message)
        && !absent.is_empty()
    {
        match ask_sources(node, &name, &call(absent), &|_| {}).await {
            Err(second) if second.kind == FailureKind::Mistake => failure.message.extend(["; ", &second.message]),
            Err(second) => tracing::info!(why = second.message, "cannot look for a package in Debian"),
            found => outcome = found,
        }
    }

    match outcome.and_then(id) {
        Ok(id) => Ok(id),
        Err(failure) if failure.kind == FailureKind::Mistake => Err(ResolveError::Mistake(failure.message)),
        Err(failure) => Err(ApiProblem::software_unavailable(failure.message)
            .hint("`rc-node help software` says what the cluster needs")
            .into()),
    }
}

/// The locks that a text means: all of a request, the newest first, or the one whose id begins like this.
fn find<'a>(catalog: &'a LockCatalog, text: &str) -> Result<Vec<&'a StoredLock>, ApiProblem> {
    let is_kept = |lock: &&StoredLock| !lock.record.is_removed;
    // A marker of a wheel has spaces.
    let requests = [SoftwareRequest::parse(text.split_whitespace()), SoftwareRequest::parse([text])];
    let named = requests.iter().flatten().map(|request| catalog.of_request(&locks::name_of(request)));
    if let Some(locks) = named.map(|locks| Vec::from_iter(locks.iter().filter(is_kept))).find(|it| !it.is_empty()) {
        return Ok(locks);
    }

    let begun: Vec<_> = catalog.all().filter(is_kept).filter(|lock| lock.record.id.starts_with(text)).collect();
    match begun.len() {
        1 => Ok(begun),
        0 => Err(ApiProblem::software_not_found(format!("no software has the id or the packages {text:?}"))
            .hint("`rc-node software ls` lists the cluster's software")),
        count => Err(ApiProblem {
            matches: begun.iter().map(|lock| lock.record.id.clone()).collect(),
            ..ApiProblem::new(ErrorCode::Ambiguous, format!("{count} ids start with {text:?}"))
                .hint("give more characters of the id")
        }),
    }
}

impl<N: NodeApi> SoftwareOperations<'_, N> {
    fn software_node(&self) -> Result<&NodeHandle, ApiProblem> {
        self.cluster
            .node()
            .driver_handle()
            .ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "this node has no software"))
    }

    /// Chooses the versions for a request, unless that was done before.
    pub async fn resolve_software(&self, with: &[String], needs_gpu: bool) -> Result<SoftwareView, ApiProblem> {
        let node = self.software_node()?;
        let request = SoftwareRequest::parse(with).map_err(|error| InvalidRequest::new("with", error.to_string()))?;
        if request.is_empty() {
            return Err(InvalidRequest::new("with", "names no package").into());
        }

        let request = if needs_gpu && any_cuda(node).await { request.for_gpu() } else { request };
        let id = match known_locks(node, &locks::name_of(&request)).await?.current {
            Some(id) => id,
            None => resolve(node, request, None).await.map_err(|error| error.problem("with", |error| error))?,
        };
        list::one(node, &id).await
    }

    /// Chooses the newest versions for the new tasks of a request.
    pub async fn update_software(&self, text: &str) -> Result<SoftwareUpdated, ApiProblem> {
        let node = self.software_node()?;
        let catalog = LockCatalog::list(node).await?;
        let named = find(&catalog, text)?[0];
        let before = catalog.current(&named.name).unwrap_or(named).reference();
        let loaded = locks::RequestedLock::load(node.blobs(), &before).await;
        let with = loaded.map_err(|failure| ApiProblem::software_unavailable(failure.message))?.with;
        let id = resolve(node, with, Some(before.id.clone())).await;
        let id = id.map_err(|error| error.problem("with", |error| error))?;
        let mut updated = SoftwareUpdated::default();
        updated.before = list::one(node, &before.id).await?;
        updated.now = list::one(node, &id).await?;
        Ok(updated)
    }

    /// Forgets versions, and deletes their files on the devices that are online. Open tasks get them again.
    pub async fn remove_software(&self, text: &str) -> Result<SoftwareView, ApiProblem> {
        let node = self.software_node()?;
        if !trust(node)(node.software().me()) {
            let problem = ApiProblem::new(ErrorCode::MayNotSubmit, "only members and workers may remove software");
            return Err(ApiProblem { title: "no software was removed".into(), ..problem }.hint("use another device"));
        }
        let catalog = LockCatalog::list(node).await?;
        let named = find(&catalog, text)?;
        let view = list::one(node, &named[0].record.id).await?;
        let removed = |lock: &&StoredLock| (LockRecord { is_removed: true, ..lock.record.clone() }, lock.blob);
        let entries: Vec<_> = named.iter().map(removed).collect();
        let ids = named.iter().map(|it| it.record.id.clone()).collect();
        locks::add(node, &named[0].name, &entries).await?;
        peers::announce(node, ids).await?;
        Ok(view)
    }
}
