//! Lists, stores and removes entries of the [catalog](rc_node_model::catalog). Uses the routes for tasks, which a running
//! node of any release has.

pub(crate) mod breakage;
pub(crate) mod register;
pub(crate) mod upload;

use crate::describe::request;
use crate::error::{CliError, ExitKind};
use crate::follow::task::waits_for_device;
use crate::progress::ProgressReporter;
use crate::session::NodeSession;
use rc_node_base::clock;
use rc_node_base::names::composed;
use rc_node_model::api::AcceptedView;
use rc_node_model::catalog::{CatalogKind, NewEntry, removal_request, version_of};
use rc_node_model::routes::{CANCEL, NOT_LIVE, SUBMIT, TASK, TASKS, TaskListQuery};
use rc_scheduler::TaskId;
use rc_scheduler::catalog::{EntryEdit, EntryHistory};
use std::collections::BTreeMap;

/// An entry in a list.
pub(crate) struct ListedEntry {
    pub(crate) name: String,
    /// The task that stores it.
    pub(crate) task_id: String,
}

/// The versions of each name of a kind.
async fn histories<K: CatalogKind>(session: &mut NodeSession) -> Result<BTreeMap<String, EntryHistory>, CliError> {
    let query =
        TaskListQuery { open_of: Some(K::TASK_TYPE.to_owned()), limit: Some(1_000), ..TaskListQuery::default() };
    let open = session.client.call(TASKS.call().query(&query)).await?;

    let mut histories = BTreeMap::<_, EntryHistory>::new();
    for task in open.iter().filter(|task| waits_for_device(task.status())) {
        // Lists have no labels.
        let extra = session.client.call(TASK.of(&task.task_id).query(&NOT_LIVE)).await?.extra;
        let stored = task.task_id.parse().ok().zip(extra);
        if let Some((name, version)) =
            stored.and_then(|(id, extra)| version_of(id, K::TASK_TYPE, extra.get().as_bytes()))
        {
            histories.entry(name).or_default().add(version);
        }
    }
    Ok(histories)
}

/// The entries of a kind, by name.
pub(crate) async fn list<K: CatalogKind>(session: &mut NodeSession) -> Result<Vec<ListedEntry>, CliError> {
    let listed = |(name, history): (String, EntryHistory)| {
        Some(ListedEntry { name, task_id: history.standing().last()?.task.to_string() })
    };
    Ok(histories::<K>(session).await?.into_iter().filter_map(listed).collect())
}

/// The versions of a name, and the task of the one that counts. If there is none, `missing` is the message of the error.
pub(crate) async fn find<K: CatalogKind>(
    session: &mut NodeSession,
    name: &str,
    missing: String,
) -> Result<(EntryHistory, TaskId), CliError> {
    let mut all = histories::<K>(session).await?;
    all.retain(|_, history| !history.standing().is_empty());
    let history = all.remove(&composed(name)).unwrap_or_default();
    match history.standing().last().map(|newest| newest.task) {
        Some(task) => Ok((history, task)),
        None => {
            let hint = K::unknown_name_hint(name, all.keys().map(String::as_str));
            Err(CliError::new(ExitKind::NotFound, missing, String::new(), hint))
        }
    }
}

/// Stores an entry, and then removes the older ones of its name.
pub(crate) async fn put<K: CatalogKind>(
    session: &mut NodeSession,
    entry: &NewEntry<'_, K>,
) -> Result<AcceptedView, CliError> {
    let older = histories::<K>(session).await?.remove(&composed(entry.name)).unwrap_or_default();
    let stamps = older.stamps_after(EntryEdit::Define, clock::now().wall_ms);
    let request = entry.task_request(Some(stamps)).map_err(|error| CliError::usage(error.to_string(), ""))?;
    request::check_json(&request)?;
    let stored = session.client.call(SUBMIT.call().body(request)).await?;
    cancel(session, &older).await?;
    Ok(stored)
}

/// Removes an entry, and stores its removal for the devices that are away.
pub(crate) async fn remove<K: CatalogKind>(
    session: &mut NodeSession,
    name: &str,
    history: &EntryHistory,
) -> Result<(), CliError> {
    let stamps = history.stamps_after(EntryEdit::Remove, clock::now().wall_ms);
    let body = removal_request(K::TASK_TYPE, name, stamps);
    request::check_json(&body)?;
    // A removal may be what makes room in a full queue.
    if session.client.call(SUBMIT.call().body(body)).await.is_err() {
        ProgressReporter::stderr().notice("cannot store the removal for devices that are offline");
    }
    cancel(session, history).await
}

/// Begins with the oldest version, which could otherwise take the place of a newer one after an interruption.
async fn cancel(session: &mut NodeSession, history: &EntryHistory) -> Result<(), CliError> {
    for version in history.standing() {
        session.client.call(CANCEL.of(&version.task.to_string())).await?;
    }
    Ok(())
}
