//! A node that sends alerts still stops when the program drops it.

use super::support::{PATIENCE, config, eventually, task};
use rc_node::node::Node;
use tokio::net::TcpListener;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropping_a_node_stops_it_with_or_without_an_unsent_alert() {
    let (dir, webhook) = (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let start = async || {
        let mut config = config(dir.path(), "own", &[]);
        config.alert_webhook = Some(format!("http://{}/", webhook.local_addr().unwrap()));
        Node::start(config).await
    };
    drop(start().await.unwrap());
    let node = eventually("the first node frees its directory", &start).await;
    node.handle().submit(vec![task("sleep", "{}")], None).await.unwrap();
    let _unanswered = tokio::time::timeout(PATIENCE, webhook.accept()).await.expect("an alert").unwrap();
    drop(node);
    eventually("the node with an alert frees its directory", &start).await.stop().await;
}
