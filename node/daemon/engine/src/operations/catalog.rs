//! Lists, stores and removes the entries of the [catalog](rc_node_model::catalog), of any kind.

use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use crate::operations::accept::accept;
use rc_node_base::names::{composed, is_same};
use rc_node_model::api::{AcceptedView, InvalidRequest, TaskRequests, parse_tasks};
use rc_node_model::catalog::{
    CatalogEntries, CatalogEntry, CatalogKind, NewEntry, histories, newest_entries, removal_request,
};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_scheduler::TaskId;
use rc_scheduler::catalog::{EntryEdit, EntryStamps};

/// The named things that the cluster stores, as far as the devices that answer know them.
pub(crate) struct Catalog<'a, N>(&'a ClusterOperations<N>);

impl<N: NodeApi> ClusterOperations<N> {
    /// The cluster's catalog.
    pub(crate) const fn catalog(&self) -> Catalog<'_, N> {
        Catalog(self)
    }
}

impl<N: NodeApi> Catalog<'_, N> {
    /// The newest entry of each name.
    pub(crate) async fn list<K: CatalogKind>(&self) -> Result<CatalogEntries<K>, ApiProblem> {
        let (reports, _) = self.0.node().open_of(K::TASK_TYPE.to_owned()).await?;
        Ok(newest_entries(reports.iter()))
    }

    /// All entries, also several of one name.
    pub(crate) async fn versions<K: CatalogKind>(&self) -> Result<Vec<CatalogEntry<K>>, ApiProblem> {
        let (reports, _) = self.0.node().open_of(K::TASK_TYPE.to_owned()).await?;
        Ok(reports.iter().filter_map(CatalogEntry::of).collect())
    }

    /// The entry of this name, in any Unicode form; otherwise a problem with the code `missing`.
    pub(crate) async fn get<K: CatalogKind>(
        &self,
        name: &str,
        missing: ErrorCode,
    ) -> Result<CatalogEntry<K>, ApiProblem> {
        take_entry(self.list::<K>().await?, name, |text| ApiProblem::new(missing, text))
    }

    /// Fetches the payload of an entry.
    pub(crate) async fn payload<K: CatalogKind>(&self, entry: &CatalogEntry<K>) -> Result<K::Payload, ApiProblem> {
        Ok(K::read_payload(&self.0.node().task(entry.stored_as).await?.payload)?)
    }

    /// The entries, and the stamps that a change gives the one of this name. Both come from one answer, so that the
    /// change claims no part that it has not seen.
    pub(crate) async fn begin_edit<K: CatalogKind>(
        &self,
        name: &str,
        edit: EntryEdit,
        now_ms: u64,
    ) -> Result<(CatalogEntries<K>, EntryStamps), ApiProblem> {
        let (reports, _) = self.0.node().open_of(K::TASK_TYPE.to_owned()).await?;
        let history = histories(reports.iter()).remove(&composed(name)).unwrap_or_default();
        Ok((newest_entries(reports.iter()), history.stamps_after(edit, now_ms)))
    }

    /// Stores an entry beside the others of its name.
    pub(crate) async fn add<K: CatalogKind>(
        &self,
        entry: &NewEntry<'_, K>,
        stamps: Option<EntryStamps>,
    ) -> Result<AcceptedView, ApiProblem> {
        self.store(K::NOUN, &entry.task_request(stamps)?).await
    }

    async fn store(&self, noun: &str, request: &[u8]) -> Result<AcceptedView, ApiProblem> {
        let TaskRequests::One(request) = parse_tasks(request)? else {
            return Err(InvalidRequest::new(noun, "is a list").into());
        };
        let task = request.into_task(&|name| Err(format!("an entry cannot name the device {name:?}")))?;
        let stored = accept(self.0, vec![task], None, None).await?.pop();
        stored.ok_or_else(|| InvalidRequest::new(noun, "was not stored").into())
    }

    /// Removes an entry, and stores its removal for the devices that are away.
    pub(crate) async fn remove<K: CatalogKind>(
        &self,
        entry: &CatalogEntry<K>,
        stamps: EntryStamps,
    ) -> Result<(), ApiProblem> {
        // A removal may be what makes room in a full queue.
        if let Err(problem) = self.store(K::NOUN, &removal_request(K::TASK_TYPE, &entry.name, stamps)).await {
            tracing::warn!(name = entry.name, error = %problem.detail, "cannot store a removal for offline devices");
        }
        self.remove_versions(entry.versions().map(|it| it.stored_as).collect()).await
    }

    /// Removes the entries that these tasks store.
    pub(crate) async fn remove_versions(&self, tasks: Vec<TaskId>) -> Result<(), ApiProblem> {
        for task in tasks {
            self.0.node().cancel(task).await?;
        }
        Ok(())
    }
}

/// The entry of this name, in any Unicode form; otherwise the problem that `missing` makes of a text.
pub(crate) fn take_entry<K: CatalogKind>(
    mut all: CatalogEntries<K>,
    name: &str,
    missing: impl FnOnce(String) -> ApiProblem,
) -> Result<CatalogEntry<K>, ApiProblem> {
    let stored_name = all.keys().find(|known| is_same(known, name)).cloned();
    stored_name.and_then(|name| all.remove(&name)).ok_or_else(|| {
        let hint = K::unknown_name_hint(name, all.keys().map(String::as_str));
        missing(format!("no {} is named {name:?}", K::NOUN)).hint(hint)
    })
}
