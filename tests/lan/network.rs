//! Devices find each other, lose each other and meet again.

pub(crate) mod addresses;
pub(crate) mod away;
pub(crate) mod commuter;
pub(crate) mod diagnosis;
pub(crate) mod discovery;
pub(crate) mod multicast;
pub(crate) mod outage;
pub(crate) mod paths;
pub(crate) mod relay;
pub(crate) mod split;
pub(crate) mod stolen;
