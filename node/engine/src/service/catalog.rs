//! Lists, stores and removes the entries of the [catalog](rc_node_model::catalog), of any kind.

use super::ClusterService;
use super::accept::accept;
use crate::node::api::NodeApi;
use rc_node_base::names::is_same;
use rc_node_model::api::{AcceptedView, InvalidRequest, TaskRequests, parse_tasks};
use rc_node_model::catalog::{CatalogEntries, CatalogEntry, CatalogKind, NewEntry, newest_entries};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_scheduler::TaskId;

/// The named things that the cluster stores, as far as the devices that answer know them.
pub(crate) struct Catalog<'a, N>(&'a ClusterService<N>);

impl<N: NodeApi> ClusterService<N> {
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
        let mut all = self.list::<K>().await?;
        let stored_name = all.keys().find(|known| is_same(known, name)).cloned();
        all.remove(name).or_else(|| all.remove(&stored_name?)).ok_or_else(|| {
            let hint = K::unknown_name_hint(name, all.keys().map(String::as_str));
            ApiProblem::new(missing, format!("no {} is named {name:?}", K::NOUN)).hint(hint)
        })
    }

    /// Fetches the payload of an entry.
    pub(crate) async fn payload<K: CatalogKind>(&self, entry: &CatalogEntry<K>) -> Result<K::Payload, ApiProblem> {
        Ok(K::read_payload(&self.0.node().task(entry.stored_as).await?.payload)?)
    }

    /// Stores an entry, and then removes the older ones of its name.
    pub(crate) async fn put<K: CatalogKind>(&self, entry: &NewEntry<'_, K>) -> Result<AcceptedView, ApiProblem> {
        let older = self.list::<K>().await?.remove(entry.name);
        let stored = self.add(entry).await?;
        if let Some(older) = older {
            self.remove(older).await?;
        }
        Ok(stored)
    }

    /// Stores an entry beside the others of its name.
    pub(crate) async fn add<K: CatalogKind>(&self, entry: &NewEntry<'_, K>) -> Result<AcceptedView, ApiProblem> {
        let TaskRequests::One(request) = parse_tasks(&entry.task_request()?)? else {
            return Err(InvalidRequest::new(K::NOUN, "is a list").into());
        };
        let task = request.into_task(&|name| Err(format!("an entry cannot name the device {name:?}")))?;
        let stored = accept(self.0, vec![task], None, None).await?.pop();
        stored.ok_or_else(|| InvalidRequest::new(K::NOUN, "was not stored").into())
    }

    /// Removes an entry, after the older ones of its name, which would take its place.
    pub(crate) async fn remove<K: CatalogKind>(&self, entry: CatalogEntry<K>) -> Result<(), ApiProblem> {
        let mut tasks = entry.replaces;
        tasks.push(entry.stored_as);
        self.remove_versions(tasks).await
    }

    /// Removes the entries that these tasks store.
    pub(crate) async fn remove_versions(&self, tasks: Vec<TaskId>) -> Result<(), ApiProblem> {
        for task in tasks {
            self.0.node().cancel(task).await?;
        }
        Ok(())
    }
}
