//! Tells the views of `--with local` what they must know about the cluster, and checks the tasks that name one.

use std::collections::BTreeMap;

use rc_node_model::api::InvalidRequest;
use rc_node_model::catalog::{CatalogKind, TemplateKind};
use rc_node_model::command::local_view::{OUTLASTS_ORIGIN, ViewRef};
use rc_node_model::job::JobRef;
use rc_scheduler::{Bytes, NewTask};

use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use crate::software::operations::{stem, stored_spec};

#[cfg(target_os = "linux")]
pub(crate) mod cluster;

/// Refuses the views of other devices, and gives a repeated request the view that it had the first time.
pub(crate) async fn check_views<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    tasks: &mut [NewTask],
    at: &(dyn Fn(InvalidRequest, usize) -> InvalidRequest + Sync),
) -> Result<(), InvalidRequest> {
    let Some(node) = cluster.node().driver_handle() else { return Ok(()) };
    // By the stem of their key.
    let mut earlier_views = BTreeMap::new();
    for (index, task) in tasks.iter_mut().enumerate() {
        if task.spec.task_type == TemplateKind::TASK_TYPE {
            refuse_in_stored_work(task, TemplateKind::NOUN).map_err(|error| at(error, index))?;
        }
        let Some(view) = ViewRef::of_task(&task.spec) else { continue };

        // The agent of a `map` submits the commands of another device's job.
        if view.origin != node.software().me() && !JobRef::of(&task.spec).is_map_command() {
            let why = "names the software of another device; type the line with --with local again";
            return Err(at(InvalidRequest::new("payload.with", why), index));
        }

        let Some(key) = task.spec.idempotency_key.clone() else { continue };
        if !earlier_views.contains_key(stem(&key)) {
            let earlier = stored_spec(node, &key).await.and_then(|spec| ViewRef::of_task(&spec));
            earlier_views.insert(stem(&key).to_owned(), earlier.filter(|earlier| earlier.origin == view.origin));
        }
        if let Some(earlier) = &earlier_views[stem(&key)] {
            task.payload = with_view(&task.payload, &view, earlier);
            task.spec.extra = with_view(&task.spec.extra, &view, earlier);
        }
    }
    Ok(())
}

/// Refuses a view in a task of the schedule, service or template that `noun` names. The task of a scheduled `map` has its
/// view among its flags.
pub(crate) fn refuse_in_stored_work(task: &NewTask, noun: &str) -> Result<(), InvalidRequest> {
    if ViewRef::of_task(&task.spec).or_else(|| ViewRef::in_json(&task.payload)).is_none() {
        return Ok(());
    }
    let why = format!("a {noun} cannot use --with local, because {OUTLASTS_ORIGIN}; name packages instead");
    Err(InvalidRequest::new("payload.with", why))
}

/// Replaces a view in JSON. All other bytes stay, because they are part of the task's id.
fn with_view(json: &[u8], old: &ViewRef, new: &ViewRef) -> Bytes {
    String::from_utf8_lossy(json).replace(&old.to_string(), &new.to_string()).into_bytes().into()
}
