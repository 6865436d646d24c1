//! Keeps a request with an idempotency key the task that it was in 0.5.0. Since then, clients add entries for `local:`:
//! fallbacks, and the libraries of a program. They are taken out again if the cluster has the task without them.

use super::locks;
use super::operations::{earlier_lock, stem};
use crate::handle::NodeHandle;
use rc_node_base::text::mentions;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::command::software_request::SoftwareRequest;
use rc_node_model::problem::ApiProblem;
use rc_node_packages::further_packages::{LIBRARIES_SUFFIX, WITHOUT};
use rc_scheduler::NewTask;
use std::collections::BTreeMap;

/// Gives each task with a key the form in which the cluster has it.
pub(super) async fn restore(node: &NodeHandle, tasks: &mut [NewTask]) -> Result<(), ApiProblem> {
    // By the name of the earlier request and the stem of the key.
    let mut is_stored = BTreeMap::new();
    for task in tasks.iter_mut().filter(|task| may_have_additions(task)) {
        let Some(key) = &task.spec.idempotency_key else { continue };
        let Some((payload, request)) = without_additions(&task.payload) else { continue };

        let group = (locks::name_of(&request), stem(key).to_owned());
        if !is_stored.contains_key(&group) {
            let known = locks::known(node, &group.0).await?;
            let ids = Vec::from_iter(known.current.into_iter().chain(known.earlier));
            let is_found = !ids.is_empty() && earlier_lock(node, key.clone(), ids).await.is_some();
            is_stored.insert(group.clone(), is_found);
        }
        if is_stored[&group] {
            task.payload = payload.into_bytes().into();
        }
    }
    Ok(())
}

fn may_have_additions(task: &NewTask) -> bool {
    task.spec.task_type == CommandPayload::TASK_TYPE
        && task.spec.idempotency_key.is_some()
        && [WITHOUT, LIBRARIES_SUFFIX].iter().any(|mark| mentions(&task.payload, mark.as_bytes()))
}

/// The payload without the added entries, and its software. All its other bytes stay, because they are part of the id.
fn without_additions(payload: &[u8]) -> Option<(String, SoftwareRequest)> {
    let additions = SoftwareRequest::of_payload(payload).ok()?.further().additions();
    let mut text = str::from_utf8(payload).ok()?.to_owned();
    for entry in additions {
        let quoted = format!("\"{entry}\"");
        let with_comma = [format!(",{quoted}"), format!(", {quoted}"), format!("{quoted}, "), format!("{quoted},")];
        text = text.replacen(with_comma.iter().find(|item| text.contains(*item))?, "", 1);
    }

    let request = SoftwareRequest::of_payload(text.as_bytes()).ok()?;
    Some((text, request))
}

#[test]
fn only_the_additions_leave_a_payload() {
    let hash = "0f".repeat(32);
    let program = |name: &str| format!("program:{name}:linux-x86_64:{hash}");
    let earlier = ["apt:a", "apt:b", "prefer:apt:a=1", &program("own")].map(str::to_owned).to_vec();
    let added = ["prefer:apt:without.a=file:tool", "prefer:apt:without.b=nothing", &program("tool")].map(str::to_owned);
    let now = [&[program("own.libraries")], &earlier[..], &added, &[program("tool.libraries")]].concat();

    for comma in [",", ", "] {
        let payload =
            |with: &[String]| format!(r#"{{"argv":["a"],"with":["{}"]}}"#, with.join(&format!("\"{comma}\"")));
        assert_eq!(without_additions(payload(&now).as_bytes()).unwrap().0, payload(&earlier));
    }
}
