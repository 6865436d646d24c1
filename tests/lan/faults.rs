//! Tasks end as promised while devices die, slow down or lose the time.

pub(crate) mod acceptor;
pub(crate) mod cancel;
pub(crate) mod checkpoints;
pub(crate) mod clock;
pub(crate) mod failure;
pub(crate) mod flow;
pub(crate) mod logs;
pub(crate) mod rough;
pub(crate) mod silence;
