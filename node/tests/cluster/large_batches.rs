//! A node in a program submits the later parts of a large batch by itself.

use super::support::{config, eventually};
use axum::body::Bytes;
use futures_util::stream;
use rc_node::node::Node;
use rc_node_engine::jobs::JobOperations;
use rc_node_engine::submit::SubmitOptions;
use rc_node_model::routes::BatchQuery;

/// A few more than fill one part, with payloads of [`PADDING_BYTES`].
const TASKS: usize = 145;
const PADDING_BYTES: usize = 60_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_embedded_node_submits_the_later_parts_of_a_batch() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(config(dir.path(), "own", &[])).await.unwrap();
    let cluster = node.operations();
    let jobs = JobOperations::new(&cluster);
    let line = format!("{{\"task_type\": \"echo\", \"payload\": {{{}}}}}\n", " ".repeat(PADDING_BYTES));
    let mut lines = stream::iter([Ok(Bytes::from("{}\n".to_owned() + &line.repeat(TASKS)))]);
    let accepted = jobs.submit_batch_lines(&mut lines, &SubmitOptions::default()).await.unwrap();
    assert!(accepted.task_ids.len() < TASKS, "the request submits only the first part");
    let completed = async || {
        let batch = jobs.show_batch(&accepted.batch_id, BatchQuery::default()).await.unwrap();
        if batch.completed as usize == TASKS { Ok(()) } else { Err(batch.by_status) }
    };
    eventually("all parts complete", completed).await;
    node.stop().await;
}
