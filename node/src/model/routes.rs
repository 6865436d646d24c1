//! The routes of the API as node and clients see them, by topic: method, path, and the types of query, body and answer.

mod batches;
mod blobs;
mod cluster;
mod legacy;
mod members;
mod monitoring;
mod page;
mod schedules;
mod tasks;

pub(crate) use batches::*;
pub(crate) use blobs::*;
pub use cluster::*;
pub(crate) use legacy::*;
pub use members::*;
pub(crate) use monitoring::*;
pub(crate) use page::*;
pub(crate) use schedules::*;
pub(crate) use tasks::*;

/// The descriptions of all routes.
#[cfg(test)]
pub(super) fn all() -> Vec<super::openapi::tests::RouteDescription> {
    let topics = [
        batches::descriptions,
        blobs::descriptions,
        cluster::descriptions,
        legacy::descriptions,
        members::descriptions,
        monitoring::descriptions,
        page::descriptions,
        schedules::descriptions,
        tasks::descriptions,
    ];
    topics.into_iter().flat_map(|describe| describe()).collect()
}
