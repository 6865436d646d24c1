//! Asks the node which devices can use this shell's software.

use std::sync::OnceLock;

use rc_node_model::compat::offers_views;
use rc_node_model::reasons::{LeftOutDevice, ViewSurvey};
use rc_node_model::routes::{CLUSTER, PLAN};

use super::ViewUse;
use crate::client::ApiClient;

/// Limit on the devices that are named for one cause.
const NAMED_MAX: usize = 4;

/// The running node is older than this program, and cannot serve a view.
#[derive(Clone, Debug, thiserror::Error)]
#[error("the node on this device runs rc-node {0}, and --with local needs 0.7.0; run: rc-node restart")]
pub(crate) struct OldNode(String);

/// The survey is empty if no node answers, which the verb finds out by itself.
pub(crate) async fn ask(client: &mut ApiClient, only: &[String], exclude: &[String]) -> Result<ViewSurvey, OldNode> {
    let Ok(status) = client.call(CLUSTER.call()).await else { return Ok(ViewSurvey::default()) };
    if !offers_views(&status.version) {
        return Err(OldNode(status.version));
    }

    let Ok(me) = status.id.parse() else { return Ok(ViewSurvey::default()) };
    let plan = client.call(PLAN.call().body(ViewSurvey::request(me, only, exclude))).await;
    Ok(plan.as_ref().map(ViewSurvey::of).unwrap_or_default())
}

/// The survey for the devices that the verb's flags permit. The first call blocks.
pub(super) fn of_cluster() -> Result<&'static ViewSurvey, OldNode> {
    static SURVEY: OnceLock<Result<ViewSurvey, OldNode>> = OnceLock::new();

    // The callers are no async functions, but run inside one, whose thread cannot wait for a second runtime.
    let in_own_thread = || std::thread::spawn(ask_blocking).join().unwrap_or_else(|_| Ok(ViewSurvey::default()));
    SURVEY.get_or_init(in_own_thread).as_ref().map_err(OldNode::clone)
}

fn ask_blocking() -> Result<ViewSurvey, OldNode> {
    let ViewUse { socket, only_devices, exclude_devices, .. } = ViewUse::current();
    let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() else {
        return Ok(ViewSurvey::default());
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

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test]
    async fn an_older_node_is_refused_with_the_line_that_replaces_it() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("socket");
        let listener = tokio::net::UnixListener::bind(&socket).unwrap();
        tokio::spawn(async move {
            let mut client = listener.accept().await.unwrap().0;
            assert_ne!(client.read(&mut [0; 4096]).await.unwrap(), 0);
            let body = r#"{"version":"0.6.0"}"#;
            let answer = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            client.write_all(answer.as_bytes()).await.unwrap();
        });

        let refusal = ask(&mut ApiClient::new(&socket), &[], &[]).await.unwrap_err().to_string();
        assert!(refusal.contains("runs rc-node 0.6.0") && refusal.ends_with("rc-node restart"), "{refusal}");
    }
}
