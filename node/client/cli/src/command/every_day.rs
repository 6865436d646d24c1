//! The verbs that `--help` lists under "Every day".

pub(crate) mod batch;
pub(crate) mod cancel;
pub(crate) mod doctor;
pub(crate) mod jobs;
pub(crate) mod logs;
pub(crate) mod open;
pub(crate) mod ps;
pub(crate) mod result;
pub(crate) mod status;
