//! The routes of the API as node and clients see them, by topic: method, path, and the types of query, body and answer.

mod batches;
mod blobs;
mod cluster;
mod examine;
mod legacy;
mod maps;
mod members;
mod monitoring;
mod notify;
mod page;
mod schedules;
mod secrets;
mod services;
mod software;
mod stores;
mod tasks;
mod templates;
mod volumes;
mod workers;

pub use batches::*;
pub use blobs::*;
pub use cluster::*;
pub use examine::*;
pub use legacy::*;
pub use maps::*;
pub use members::*;
pub use monitoring::*;
pub use notify::*;
pub use page::*;
pub use schedules::*;
pub use secrets::*;
pub use services::*;
pub use software::*;
pub use stores::*;
pub use tasks::*;
pub use templates::*;
pub use volumes::*;
pub use workers::*;

/// The descriptions of all routes.
#[cfg(test)]
pub(super) fn all() -> Vec<super::openapi::RouteDescription> {
    let topics = [
        batches::descriptions,
        blobs::descriptions,
        cluster::descriptions,
        examine::descriptions,
        legacy::descriptions,
        maps::descriptions,
        members::descriptions,
        monitoring::descriptions,
        notify::descriptions,
        page::descriptions,
        schedules::descriptions,
        secrets::descriptions,
        services::descriptions,
        software::descriptions,
        stores::descriptions,
        tasks::descriptions,
        templates::descriptions,
        volumes::descriptions,
        workers::descriptions,
    ];
    topics.into_iter().flat_map(|describe| describe()).collect()
}
