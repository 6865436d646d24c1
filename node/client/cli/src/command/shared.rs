//! The modules that several verbs use, by subject.

pub(super) mod line;
pub(super) mod local_node;
pub(super) mod membership;
pub(super) mod stored;
