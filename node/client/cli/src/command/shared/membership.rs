//! Brings devices into a cluster, pauses them and takes them out.

pub(crate) mod alone;
pub(crate) mod departure;
pub(crate) mod invitation;
pub(crate) mod joining;
pub(crate) mod members;
pub(crate) mod orders;
pub(crate) mod qr;
