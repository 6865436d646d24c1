//! Finds attempts whose handler blocks its thread and so cannot notice that its time is up.
//!
//! Other attempts end by themselves. The watchdog sleeps while nothing runs, so an idle node stays idle.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use super::ExecutorInner;

/// Time between two checks. Coarse, because it only matters for handlers that are already seconds late.
const INTERVAL: Duration = Duration::from_millis(500);

pub(super) async fn watch(executor: Weak<ExecutorInner>, wake: Arc<Notify>) {
    loop {
        wake.notified().await;
        loop {
            tokio::time::sleep(INTERVAL).await;
            let Some(inner) = executor.upgrade() else {
                return;
            };
            let Some(overdue) = inner.overdue(Instant::now()) else {
                // No running attempt needs the watchdog, so it sleeps until the next one starts.
                break;
            };

            for run in overdue {
                let trace_id = run.trace_id();
                tracing::warn!(
                    task = &*run.key().task,
                    trace_id,
                    "abandoned a task that did not stop; its thread may still run"
                );
                // `None`: the handler has not returned.
                inner.finish(&run, run.outcome(None)).await;
            }
        }
    }
}
