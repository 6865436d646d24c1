//! Marks the tasks whose author waits at a terminal, so that a failure that is seen there raises no alarm.

use crate::args::TaskFlags;
use rc_node_model::conventions::{NOTIFY_IF_LONG, NOTIFY_LABEL, WATCHED_TIME};
use std::io::IsTerminal;
use std::sync::LazyLock;
use std::time::Instant;

/// The label for a task that this command submits now and waits for, if its user is likely to be looking.
pub(crate) fn label() -> Option<(String, String)> {
    static FIRST_AT: LazyLock<Option<Instant>> = LazyLock::new(|| std::io::stderr().is_terminal().then(Instant::now));
    FIRST_AT.filter(|at| at.elapsed() < WATCHED_TIME).map(|_| (NOTIFY_LABEL.to_owned(), NOTIFY_IF_LONG.to_owned()))
}

/// Adds that label, unless the user has chosen one. A request with a key must stay the same in a script.
pub(crate) fn mark(flags: &mut TaskFlags) {
    let is_chosen = flags.labels.iter().any(|label| label.split('=').next() == Some(NOTIFY_LABEL));
    if let Some((name, value)) = label()
        && !is_chosen
        && flags.idempotency_key.is_none()
    {
        flags.labels.push(format!("{name}={value}"));
    }
}
