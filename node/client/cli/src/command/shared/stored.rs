//! Reads and reports what the cluster stores: services, templates and blobs.

pub(crate) mod freed_space;
pub(crate) mod rollout;
pub(crate) mod service_secrets;
pub(crate) mod stored_template;
pub(crate) mod stores;
