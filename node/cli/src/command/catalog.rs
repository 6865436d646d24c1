//! Lists, stores and removes entries of the [catalog](rc_node_model::catalog). Uses the routes for tasks, which a running
//! node of any release has.

use crate::error::{CliError, ExitKind};
use crate::request;
use crate::session::NodeSession;
use crate::watch::waits_for_device;
use rc_node_base::names::is_same;
use rc_node_model::api::AcceptedView;
use rc_node_model::catalog::{CatalogKind, NewEntry};
use rc_node_model::routes::{CANCEL, SUBMIT, TASKS, TaskListQuery};

/// An entry in a list.
pub(super) struct ListedEntry {
    pub(super) name: String,
    /// The task that stores it.
    pub(super) task_id: String,
}

/// The entries of a kind, newest first.
pub(super) async fn list<K: CatalogKind>(session: &mut NodeSession) -> Result<Vec<ListedEntry>, CliError> {
    let query =
        TaskListQuery { open_of: Some(K::TASK_TYPE.to_owned()), limit: Some(1_000), ..TaskListQuery::default() };
    let open = session.client.call(TASKS.call().query(&query)).await?;
    let mut entries: Vec<_> = open
        .into_iter()
        .filter(|task| waits_for_device(task.status()))
        .filter_map(|task| Some(ListedEntry { name: task.name?, task_id: task.task_id }))
        .collect();
    entries.sort_by(|a, b| b.task_id.cmp(&a.task_id));
    Ok(entries)
}

/// The entries of a name, newest first. If there is none, `missing` is the message of the error.
pub(super) async fn versions<K: CatalogKind>(
    session: &mut NodeSession,
    name: &str,
    missing: String,
) -> Result<Vec<ListedEntry>, CliError> {
    let (named, others): (Vec<_>, Vec<_>) =
        list::<K>(session).await?.into_iter().partition(|entry| is_same(&entry.name, name));
    if named.is_empty() {
        let hint = K::unknown_name_hint(name, others.iter().map(|entry| entry.name.as_str()));
        return Err(CliError::new(ExitKind::NotFound, missing, String::new(), hint));
    }
    Ok(named)
}

/// Stores an entry, and then removes the older ones of its name.
pub(super) async fn put<K: CatalogKind>(
    session: &mut NodeSession,
    entry: &NewEntry<'_, K>,
) -> Result<AcceptedView, CliError> {
    let mut older = list::<K>(session).await?;
    older.retain(|older| is_same(&older.name, entry.name));
    let body = request::check(entry.task_request().map_err(|error| CliError::usage(error.to_string(), ""))?)?;
    let stored = session.client.call(SUBMIT.call().body(body.bytes)).await?;
    remove(session, older).await?;
    Ok(stored)
}

/// Removes entries that are listed newest first. Begins with the oldest, which could otherwise take the place of a newer
/// one after an interruption.
pub(super) async fn remove(session: &mut NodeSession, entries: Vec<ListedEntry>) -> Result<(), CliError> {
    for entry in entries.into_iter().rev() {
        session.client.call(CANCEL.of(&entry.task_id)).await?;
    }
    Ok(())
}
