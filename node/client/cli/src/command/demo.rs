//! `demo`: runs three nodes on this device, as child processes in a temporary directory, and submits a few tasks.

use super::temporary_nodes::{NAMES, TemporaryCluster};
use crate::args::DemoArgs;
use crate::client::ApiClient;
use crate::error::{CliError, ExitKind};
use crate::interrupt::InterruptListener;
use crate::output::{FormatPrinter, OutputFormat};
use rc_node_model::api::{AcceptedView, DeviceState, PeerView};
use rc_node_model::request::TaskRequest;
use rc_node_model::routes::{PEERS, RESULT, ResultQuery, SUBMIT};
use rc_scheduler::Status;
use serde_json::json;
use std::io::Stdout;
use std::time::Duration;

/// Time limit for the nodes to find each other and report their capabilities.
const MEET_TIME_MAX: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(200);

pub(super) async fn demo(args: DemoArgs) -> Result<u8, CliError> {
    let mut interrupt = InterruptListener::arm()?;
    let mut nodes = TemporaryCluster::new(&[])?;
    let answer = tokio::select! {
        answer = story(&mut nodes, args.keep) => answer,
        () = interrupt.hit() => Ok(ExitKind::Interrupted.code()),
    };
    nodes.stop().await;
    answer
}

async fn story(nodes: &mut TemporaryCluster, keep: bool) -> Result<u8, CliError> {
    let mut out = FormatPrinter::stdout(OutputFormat::Table);
    out.text("Starting three nodes on this device, each with its own data directory …\n")?;
    nodes.start(0, None).await?;
    let ticket = nodes.ticket().await?;
    for index in 1..NAMES.len() {
        nodes.start(index, Some(&ticket)).await?;
    }
    let peers = meet(nodes).await?;
    out.text("They have found each other; there is no master. `rc-node peers` shows:\n\n")?;
    out.list(&peers)?;

    out.text("\nTasks can be submitted on any node, and the best device runs them:\n\n")?;
    let tasks = [
        (0, "echo", json!({ "message": "hello from a drawer" })),
        (1, "sleep", json!({ "duration": 0.5 })),
        (2, "echo", json!({ "n": [1, 2, 3] })),
        (0, "sleep", json!({ "duration": 1 })),
        (1, "echo", json!("any JSON")),
    ];
    let mut accepted = Vec::new();
    for (node, task_type, payload) in tasks {
        let view = submit(&mut nodes.client(node), task_type, payload).await?;
        let stored = view.ack_devices.join(" and ");
        out.text(&format!("  {task_type:<6} submitted on {:<10}  stored on {stored}\n", NAMES[node]))?;
        accepted.push(view.task_id);
    }
    out.text("\nAny node can show the results; here they are from the third one:\n\n")?;
    let failed = results(&mut nodes.client(2), &accepted, &mut out).await?;
    if keep {
        out.text(&format!(
            "\nThe nodes run until Ctrl-C. To use one of them:\n  rc-node --data-dir {} peers\n",
            nodes.data_dir(0).display()
        ))?;
        std::future::pending::<()>().await;
    }
    out.text("\nDone; the demo has removed its files. On your own devices:\n  rc-node            start a node\n  rc-node invite     show three words that let the next device join\n")?;
    Ok(if failed { ExitKind::Failed.code() } else { ExitKind::Ok.code() })
}

async fn results(client: &mut ApiClient, ids: &[String], out: &mut FormatPrinter<Stdout>) -> Result<bool, CliError> {
    let mut views = Vec::new();
    for id in ids {
        views.push(client.call(RESULT.of(id).query(&ResultQuery { wait: Some(60.0) })).await?);
    }
    out.list(&views)?;
    Ok(views.iter().any(|view| view.status() != Some(Status::Completed)))
}

async fn submit(client: &mut ApiClient, task_type: &str, payload: serde_json::Value) -> Result<AcceptedView, CliError> {
    let body = json!(TaskRequest::new(task_type, &payload)).to_string();
    Ok(client.call(SUBMIT.call().body(body.into_bytes())).await?)
}

/// Waits until every node sees all others as idle and knows their capabilities.
async fn meet(nodes: &mut TemporaryCluster) -> Result<Vec<PeerView>, CliError> {
    let everyone = async {
        loop {
            let mut seen = Vec::new();
            let mut complete = true;
            for index in (0..NAMES.len()).rev() {
                seen = nodes.client(index).call(PEERS.call()).await?;
                let ready = |peer: &&PeerView| peer.platform.is_some() && peer.state() == Some(DeviceState::Idle);
                complete &= seen.iter().filter(ready).count() == NAMES.len();
            }
            if complete {
                return Ok::<_, CliError>(seen);
            }
            tokio::time::sleep(POLL).await;
        }
    };
    match tokio::time::timeout(MEET_TIME_MAX, everyone).await {
        Ok(seen) => seen,
        Err(_) => Err(nodes.complain("the nodes did not find each other")),
    }
}
