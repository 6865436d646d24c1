//! Files on hosts that have their own disks and links.

pub(crate) mod copies;
pub(crate) mod disks;
pub(crate) mod evening;
pub(crate) mod examine;
pub(crate) mod here;
pub(crate) mod movement;
pub(crate) mod own_files;
pub(crate) mod sooner;
pub(crate) mod transfer;
pub(crate) mod user_files;
