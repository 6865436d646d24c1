//! The log and the blobs on disk. Tests `node/shared/store`.

pub(crate) mod blobs;
pub(crate) mod damage;
pub(crate) mod full;
pub(crate) mod storage;
