//! Looks up the registered task types: names of WebAssembly modules. A registered name is an open task of a type that
//! no device runs, so it is stored like any task and means the same on every device.

use super::model::{MODULE_KEPT_AS, Registered};
use super::problem::Problem;
use crate::node::api::NodeApi;
use crate::observe::reports::TaskReport;
use rc_scheduler::Status;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// Registered names with their modules.
pub(crate) type Modules = Arc<HashMap<String, Registered>>;

/// The result of the last lookup, and when it started.
#[derive(Default)]
pub(crate) struct Lookup(Mutex<Option<(Instant, Modules)>>);

impl Lookup {
    /// Looks up the registered names. Concurrent requests share one lookup, so the members are asked once at a time; a
    /// request never gets the result of a lookup that started before it.
    pub(crate) async fn modules<N: NodeApi>(&self, node: &N) -> Result<Modules, Problem> {
        let asked = Instant::now();
        let mut last = self.0.lock().await;
        if let Some((_, modules)) = last.as_ref().filter(|(begun, _)| *begun > asked) {
            return Ok(Arc::clone(modules));
        }
        let begun = Instant::now();
        let (mut kept, _) = node.open_of(MODULE_KEPT_AS.to_owned()).await?;
        // For duplicate names the newest registration counts, so it is inserted last.
        kept.sort_by_key(|report| report.id);
        let modules: Modules = Arc::new(kept.iter().filter_map(named).collect());
        *last = Some((begun, Arc::clone(&modules)));
        Ok(modules)
    }
}

/// The name and module that a task stores. `None` if they are invalid or the task has ended; not every device may have
/// heard of that end yet.
pub(crate) fn named(report: &TaskReport) -> Option<(String, Registered)> {
    #[derive(serde::Deserialize)]
    struct Extra {
        name: String,
        metadata: Registered,
    }
    if !matches!(report.status, Status::Pending | Status::Queued) {
        return None;
    }
    let extra: Extra = serde_json::from_slice(&report.spec.as_ref()?.extra).ok()?;
    Some((extra.name, extra.metadata))
}
