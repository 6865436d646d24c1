//! The steps that `dispatch` takes before or after any verb.

pub(crate) mod first_word;
pub(crate) mod flag_expansion;
pub(crate) mod inside_task;
pub(crate) mod lost_originals;
pub(crate) mod name_lists;
pub(crate) mod view_use;
pub(crate) mod with_sudo;
