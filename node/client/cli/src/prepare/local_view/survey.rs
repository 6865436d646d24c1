//! Asks the node which devices can use this shell's software.

use std::sync::OnceLock;

use rc_node_model::reasons::{LeftOutDevice, ViewSurvey};
use rc_node_model::routes::{CLUSTER, PLAN};

use super::ViewUse;
use crate::client::ApiClient;

/// Limit on the devices that are named for one cause.
const NAMED_MAX: usize = 4;

/// The survey is empty if no node answers, which the verb finds out by itself.
pub(crate) async fn ask(client: &mut ApiClient, only: &[String], exclude: &[String]) -> ViewSurvey {
    let Ok(status) = client.call(CLUSTER.call()).await else { return ViewSurvey::default() };
    let Ok(me) = status.id.parse() else { return ViewSurvey::default() };
    let plan = client.call(PLAN.call().body(ViewSurvey::request(me, only, exclude))).await;
    plan.as_ref().map(ViewSurvey::of).unwrap_or_default()
}

/// The survey for the devices that the verb's flags permit. The first call blocks.
pub(super) fn of_cluster() -> &'static ViewSurvey {
    static SURVEY: OnceLock<ViewSurvey> = OnceLock::new();

    // The callers are no async functions, but run inside one, whose thread cannot wait for a second runtime.
    SURVEY.get_or_init(|| std::thread::spawn(ask_blocking).join().unwrap_or_default())
}

fn ask_blocking() -> ViewSurvey {
    let ViewUse { socket, only_devices, exclude_devices, .. } = ViewUse::current();
    let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() else {
        return ViewSurvey::default();
    };
    runtime.block_on(async { ask(&mut ApiClient::new(socket), only_devices, exclude_devices).await })
}

/// The names of devices for a sentence.
pub(super) fn names(devices: &[LeftOutDevice]) -> String {
    let named = Vec::from_iter(devices.iter().take(NAMED_MAX).map(|device| device.name.as_str())).join(", ");
    match devices.len().saturating_sub(NAMED_MAX) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

/// Names the devices that are left out, with their causes.
pub(super) fn notice(survey: &ViewSurvey) -> String {
    let groups = Vec::from_iter(survey.groups().map(|group| format!("{} ({})", names(group), group[0].cause)));
    format!("--with local leaves out {}; `rc-node doctor` says more", groups.join(", and "))
}
