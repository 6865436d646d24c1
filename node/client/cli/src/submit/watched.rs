//! Adds the label `notify=if-long` to the tasks that a user waits for at a terminal. The user sees an early failure there,
//! so the cluster sends no notification about it.

use crate::args::TaskFlags;
use rc_node_model::conventions::{NOTIFY_IF_LONG, NOTIFY_LABEL, WATCHED_TIME};
use std::io::IsTerminal;
use std::sync::LazyLock;
use std::time::Instant;

/// The label for a task that this command submits now and waits for, if its user is likely to be looking.
pub(crate) fn label() -> Option<(String, String)> {
    // The time of the first call; `None` if standard error is not a terminal.
    static FIRST_AT: LazyLock<Option<Instant>> = LazyLock::new(|| std::io::stderr().is_terminal().then(Instant::now));
    FIRST_AT.filter(|at| at.elapsed() < WATCHED_TIME).map(|_| (NOTIFY_LABEL.to_owned(), NOTIFY_IF_LONG.to_owned()))
}

/// Adds the [`label`], unless the user has set `notify`. A request with an idempotency key gets no label, because the
/// request has to be the same at a terminal and in a script.
pub(crate) fn mark(flags: &mut TaskFlags) {
    let is_chosen = flags.labels.iter().any(|label| label.split('=').next() == Some(NOTIFY_LABEL));
    if let Some((name, value)) = label()
        && !is_chosen
        && flags.idempotency_key.is_none()
    {
        flags.labels.push(format!("{name}={value}"));
    }
}
