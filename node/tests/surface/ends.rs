//! How the command line ends: by a signal, and with secrets that came by pipe.

use crate::cli::{command, finish};
use crate::fake::{PATIENCE, eventually, serve};
use insta::assert_snapshot;
use rc_rig::signals;
use rustix::process::{Pid, Signal, kill_process};
use std::process::Stdio;
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, Command};

async fn signalled(child: &mut Child, signal: Signal) -> Option<i32> {
    let pid = child.id().and_then(|pid| Pid::from_raw(pid as i32)).expect("a child");
    kill_process(pid, signal).expect("sent");
    tokio::time::timeout(PATIENCE, child.wait()).await.expect("ends").expect("a status").code()
}

#[tokio::test]
async fn the_task_of_exec_ends_with_its_client() {
    signals::stop_ignoring();
    for (signal, code) in [(Signal::INT, 130), (Signal::TERM, 143), (Signal::HUP, 129)] {
        let node = serve().await;
        let mut exec = command(node.dir.path(), &["exec", "--", "sleep"]);
        let mut child = exec.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("runs");
        eventually("it has the task", async || node.fake.count() > 0).await;
        assert_eq!(signalled(&mut child, signal).await, Some(code));
        let shown = finish(command(node.dir.path(), &["show", "last", "-o", "json"])).await;
        assert_eq!(shown.json()["status"], "cancelled", "{signal:?}");
    }
}

#[tokio::test]
async fn after_nohup_a_closed_terminal_ends_nothing() {
    let node = serve().await;
    let exec = command(node.dir.path(), &["exec", "--", "sleep"]);
    let mut nohup = Command::new("sh");
    nohup.args(["-c", "trap '' HUP; exec \"$@\"", "sh"]).arg(exec.as_std().get_program());
    nohup.args(exec.as_std().get_args()).stdin(Stdio::null()).kill_on_drop(true);
    for (name, value) in exec.as_std().get_envs() {
        match value {
            Some(value) => nohup.env(name, value),
            None => nohup.env_remove(name),
        };
    }
    let mut child = nohup.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("runs");
    eventually("it has the task", async || node.fake.count() > 0).await;
    let pid = child.id().and_then(|pid| Pid::from_raw(pid as i32)).expect("a child");
    kill_process(pid, Signal::HUP).expect("sent");
    // If the first signal had any effect, this one would not decide the exit code.
    assert_eq!(signalled(&mut child, Signal::TERM).await, Some(143));
}

#[tokio::test]
async fn a_ticket_may_come_by_pipe_with_line_breaks() {
    let dir = tempfile::tempdir().expect("a directory");
    let ticket = rc_p2p::JoinTicket::new(rc_p2p::ClusterSecret::from([5; 32]), []).to_string();
    let mut join = command(dir.path(), &["join", "-"]);
    let mut child = join.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("runs");
    let mut stdin = child.stdin.take().expect("a pipe");
    let (head, tail) = ticket.split_at(30);
    stdin.write_all(format!("{head}\n  {tail}\n").as_bytes()).await.expect("written");
    drop(stdin);
    let output = child.wait_with_output().await.expect("ends");
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test]
async fn a_variable_without_a_value_is_taken_from_here() {
    let node = serve().await;
    let submit = ["submit", "command", "-p", "argv=[\"exit\", \"0\"]", "--env", "SECRET_OF_TEST"];
    let mut with = command(node.dir.path(), &submit);
    with.env("SECRET_OF_TEST", "a=b");
    let said = finish(with).await;
    assert_eq!(said.code, 0, "{}", said.err);
    let shown = finish(command(node.dir.path(), &["show", "last", "-o", "json"])).await;
    assert_eq!(shown.json()["payload"]["env"], serde_json::json!({ "SECRET_OF_TEST": "a=b" }));
    let without = finish(command(node.dir.path(), &submit)).await;
    assert_snapshot!(without, @"
    exit code 2
    --- stderr
    error: --env SECRET_OF_TEST: the variable is not set here
      try: write --env SECRET_OF_TEST=VALUE
    ");
}
