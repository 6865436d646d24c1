//! Builds hosts and networks from namespaces.

pub(crate) mod home;
pub(crate) mod host;
pub(crate) mod hosts;
pub(crate) mod lan;
pub(crate) mod net;
pub(crate) mod newcomer;
pub(crate) mod proxy;
