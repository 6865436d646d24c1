//! The tables and reports of the command line as whole texts. The fake node has fixed devices, times and readings.

use crate::fake::{ATTIC, CELLAR, ServedFakeNode, serve};
use insta::assert_snapshot;

/// Runs the commands in order, and returns them with their output.
async fn session(node: &ServedFakeNode, lines: &[&str]) -> String {
    let mut text = String::new();
    for line in lines {
        let args = Vec::from_iter(line.split(' '));
        let said = node.say(&args).await;
        let said = said.naming(&ATTIC.to_string(), "[ATTIC]").naming(&CELLAR.to_string(), "[CELLAR]");
        let said = said.naming(env!("CARGO_PKG_VERSION"), "[VERSION]");
        // Ages grow, and their column with them.
        let said = said.masking(r"\d+ d \d+ h", "[AGE]").masking(r"\[AGE\] +", "[AGE]  ").masking("AGE +", "AGE    ");
        text += &said.titled_with_command(&args);
    }
    text
}

#[tokio::test]
async fn devices() {
    let lines = ["peers", "peers -o wide", "status", "stats", "stats --by type -o wide"];
    assert_snapshot!(session(&serve().await, &lines).await);
}

#[tokio::test]
async fn a_completed_task() {
    let lines = [
        "submit echo -p n=1 --name first",
        "ps",
        "show last",
        "result last",
        "explain last",
        "history last",
        "retry last",
    ];
    assert_snapshot!(session(&serve().await, &lines).await);
}

#[tokio::test]
async fn failed_waiting_and_running_tasks() {
    let lines = [
        "plan echo",
        "submit fail",
        "show last",
        "retry last",
        "submit echo --required-tags moon",
        "show last",
        "submit sleep -p duration=9",
        "show last",
        "ps",
        "ps -o wide",
        "cancel last",
    ];
    assert_snapshot!(session(&serve().await, &lines).await);
}

#[tokio::test]
async fn a_batch() {
    let lines =
        ["batch submit --array 0-2 --name sweep -- exit {}", "batch show last", "batch ls", "batch retry-failed last"];
    assert_snapshot!(session(&serve().await, &lines).await);
}
