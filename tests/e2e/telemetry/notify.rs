//! Notifications: what a receiver on loopback is told, and what nobody learns of its address.

use crate::membership::certified::sees;
use crate::trio::{PATIENCE, Trio, address, device};
use insta::assert_snapshot;
use rc_rig::device::{Device, finish};
use rc_rig::receiver::{TOKEN, WebhookReceiver};
use rc_rig::wait::until;
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use tempfile::TempDir;

const COMMANDS: [&str; 2] = ["--allow", "command"];
const IF_GOOD: &str = "test $MODE = good";

fn alone(flags: &[&str]) -> (Device, TempDir) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", flags);
    node.start();
    (node, dir)
}

pub fn add(node: &Device, more: &[&str]) -> WebhookReceiver {
    let receiver = WebhookReceiver::start();
    node.json(&[&["notify", "add", &receiver.url(), "--name", "hook"], more].concat());
    receiver
}

fn fail(node: &Device, name: &str, more: &[&str]) -> String {
    let id = node.submit(&[&["python_eval", "-p", "expression=1/0", "--name", name], more].concat());
    assert_eq!(node.result(&id, PATIENCE)["status"], "failed");
    id
}

/// Sets the secret that decides whether [`IF_GOOD`] succeeds, also in a retry.
fn set_mode(node: &Device, mode: &str) {
    assert_eq!(finish(node.command(&["secret", "set", "MODE", "--force"]), mode.as_bytes()).code, 0);
}

/// Waits until the first target is in a state.
fn target(node: &Device, what: &str, holds: impl Fn(&Value) -> bool) {
    until(what, PATIENCE, || {
        let target = node.get("/v1/notify/targets")?[0].clone();
        if holds(&target) { Ok(()) } else { Err(target.to_string()) }
    });
}

fn all_told(node: &Device) {
    target(node, "nothing waits", |target| target["waiting"] == 0);
}

fn has_token(path: &Path) -> bool {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|entry| has_token(&entry.path())),
        Err(_) => path.is_file() && String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).contains(TOKEN),
    }
}

#[test]
fn a_failed_run_is_told_once_with_its_last_lines_and_so_is_the_next_success() {
    let mut trio = Trio::start(&COMMANDS);
    let receiver = add(&trio.nodes[0], &[]);
    let (barn, cellar) = (&trio.nodes[1], &trio.nodes[2]);
    assert_eq!(finish(barn.command(&["secret", "set", "KEY", "--for", "barn", "--force"]), b"hunter2-hunter2").code, 0);
    let schedule = |script: &str| {
        let add =
            ["schedule", "add", "backup", "@yearly", "--name", "own-name", "--secret", "KEY", "--", "sh", "-c", script];
        assert_eq!(barn.say(&add).code, 0);
        cellar.result(cellar.say(&["schedule", "run", "backup"]).out.trim(), PATIENCE)
    };
    let failed = schedule("seq 100000; echo \"bad key $KEY\"; exit 3");
    let message = receiver.message("backup failed on barn");
    let fields = ["event", "job", "schedule", "device", "task_id"].map(|field| &message[field]);
    assert_eq!(json!(fields), json!(["task_failed", "backup", "backup", "barn", failed["task_id"]]));
    assert!(message["cause"].as_str().is_some_and(|cause| cause.contains('3')), "{message:#}");
    assert!(
        message["output"].as_str().is_some_and(|lines| lines.ends_with("99999\n100000\nbad key ***")),
        "{message:#}"
    );
    schedule("echo \"bad key $KEY\"; exit 3");
    all_told(barn);

    // This device has added the target, and has told the beginning.
    trio.nodes[0].kill();
    let (barn, cellar) = (&trio.nodes[1], &trio.nodes[2]);
    assert_eq!(barn.say(&["schedule", "add", "backup", "@yearly", "--", "true"]).code, 0);
    assert_eq!(cellar.say(&["schedule", "run", "backup"]).code, 0);
    let end = receiver.message("backup has succeeded");
    assert_eq!(
        [&end["event"], &end["resolves"], &end["key"]],
        [&json!("resolved"), &message["event"], &message["key"]]
    );
    all_told(cellar);
    assert_eq!(receiver.titles(), ["backup failed on barn", "backup has succeeded"]);
}

#[test]
fn a_message_outlives_an_absent_target_and_all_devices_that_were_there_and_the_address_stays_secret() {
    let (mut attic, dir) = alone(&[]);
    let receiver = WebhookReceiver::start();
    let mut said = vec![finish(attic.command(&["notify", "add", "--name", "hook"]), receiver.url().as_bytes())];
    receiver.answer_with(503);
    fail(&attic, "nightly", &[]);
    attic.kill();
    attic.log_level = Some("debug".to_owned());
    attic.start();
    target(&attic, "it fails", |target| target["waiting"] == 1 && target["error"].is_string());
    let commands: [&[&str]; 4] =
        [&["notify", "ls"], &["notify", "test"], &["notify", "rm", &receiver.url()], &["doctor"]];
    said.extend(commands.map(|args| attic.say(args)));
    assert!(!format!("{said:?}").contains(TOKEN) && said[4].out.contains("do not reach hook"), "{said:?}");
    let shown: String =
        said[..4].iter().map(|said| said.masking(r"127.0.0.1:\d+|ADDRESS +", "ADDRESS").titled("notify")).collect();
    assert_snapshot!(shown, @"
    === notify
    exit code 0
    --- stdout
    added hook: json to http://ADDRESS/…; stored on this device only
    --- stderr
    to try it: rc-node notify test hook

    === notify
    exit code 0
    --- stdout
    NAME  FORMAT  ADDRESSWAITING  STATE
    hook  json    http://ADDRESS/…  1        failing: the server answered with status 503

    === notify
    exit code 1
    --- stdout
    hook: failed: the server answered with status 503

    === notify
    exit code 3
    --- stderr
    error: there is no such target
      try: `rc-node notify ls` lists the names
    ");

    let mut barn = device(&dir, "barn", &["--peer", &address(&attic)]);
    barn.join(&attic.ticket());
    barn.start();
    target(&barn, "a device that joins learns both", |target| target["waiting"] == 1);
    attic.kill();
    receiver.answer_with(200);
    assert_eq!(receiver.message("nightly failed on attic")["error"]["class"], "task_error");
    assert_eq!(barn.say(&["notify", "test"]).out, "hook: sent\n");
    assert!(!has_token(dir.path()), "neither in a data directory nor in a log");
    barn.json(&["notify", "rm", "hook"]);
    assert_eq!(barn.json(&["notify", "ls"]), json!([]));
}

#[test]
fn a_batch_a_flow_and_a_map_are_one_message_each_and_the_webhook_gets_each_task() {
    let webhook = WebhookReceiver::start();
    let (node, dir) = alone(&["--allow", "command", "--alert-webhook", &webhook.url()]);
    let receiver = add(&node, &[]);
    let run = |args: &[&str]| {
        let mut command = node.command(args);
        command.current_dir(dir.path());
        finish(command, b"")
    };
    let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).expect("room");
    let quiet = fail(&node, "quiet", &["--label", "notify=off"]);

    // The first round fails, and a retry succeeds.
    set_mode(&node, "bad");
    let task = json!({"task_type": "command", "payload": {"command": IF_GOOD, "secrets": ["MODE"]}});
    write("batch.json", &json!({"name": "thumbnails", "tasks": vec![&task; 20]}).to_string());
    write(
        "flow.json",
        &json!({"name": "report", "tasks": {"a": task, "b": {"task_type": "echo", "after": ["a"]}}}).to_string(),
    );
    let batch = run(&["batch", "submit", "batch.json", "--wait"]);
    assert_eq!(batch.code, 1, "{batch:?}");
    let batch = receiver.message("thumbnails failed on attic")["batch_id"].as_str().expect("an id").to_owned();
    run(&["flow", "run", "flow.json", "--wait"]);
    assert!(receiver.message("report failed")["cause"].as_str().is_some_and(|cause| cause.starts_with("a: ")));

    let map = ["map", "grep good {}", "1.txt", "2.txt", "3.txt"];
    map[2..].iter().for_each(|name| write(name, "bad"));
    assert_eq!(run(&map).code, 3);
    let message = receiver.message("map grep good {} failed");
    assert_eq!(message["command"], "rc-node map 'grep good {}' 1.txt 2.txt 3.txt");
    map[2..].iter().for_each(|name| write(name, "good"));
    assert_eq!(run(&map).code, 0);
    receiver.message("map grep good {} has succeeded");

    let alerts = || Vec::from_iter(webhook.messages().into_iter().filter(|message| message["event"] == "task_failed"));
    until("an alert for each task", PATIENCE, || {
        if alerts().len() == 25 { Ok(()) } else { Err(format!("{:?}", webhook.titles())) }
    });
    let alert = webhook.message("quiet failed");
    assert_eq!(
        [&alert["task_id"], &alert["decided_by"], &alert["attempts"]],
        [&json!(quiet), &json!("attic"), &json!(1)]
    );
    assert!(["trace_id", "decided_by_id", "at", "cause"].iter().all(|field| alert[field].is_string()), "{alert:#}");

    set_mode(&node, "good");
    assert_eq!(run(&["batch", "retry-failed", &batch]).code, 0);
    receiver.message("thumbnails has succeeded");
    webhook.message("thumbnails has succeeded");
    assert_eq!(receiver.titles().len(), 5, "{:?}", receiver.titles());
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs Python"]
fn a_command_that_fails_at_a_terminal_pages_nobody_and_one_in_a_script_does() {
    rc_rig::needs!(Python);
    let (node, _dir) = alone(&COMMANDS);
    let receiver = add(&node, &[]);
    let mut terminal = Command::new("python3");
    terminal.args(["-c", "import pty, sys; pty.spawn(sys.argv[1:])"]).arg(&node.program).args(["exec", "--", "false"]);
    node.set_environment(&mut terminal);
    finish(terminal, b"");
    assert_eq!(node.json(&["show", "last"])["status"], "failed");
    set_mode(&node, "bad");
    node.say(&["exec", "--secret", "MODE", "--", "sh", "-c", IF_GOOD]);
    let message = receiver.message("sh -c");
    set_mode(&node, "good");
    assert_eq!(node.say(&["retry", message["task_id"].as_str().expect("an id")]).code, 0);
    receiver.message(&format!("sh -c '{IF_GOOD}' has succeeded"));
    assert_eq!(receiver.titles().len(), 2, "{:?}", receiver.titles());
}

#[test]
#[ignore = "takes long"]
fn a_device_that_stays_offline_is_told_once_until_it_is_revoked() {
    let mut trio = Trio::start(&[]);
    assert_eq!(trio.nodes[0].say(&["peers", "certify"]).code, 0);
    trio.complete();
    let receiver = add(&trio.nodes[2], &["--offline-after", "1s"]);
    trio.nodes[2].kill();
    assert_eq!(receiver.message("cellar is offline")["event"], "device_offline");
    let said = trio.nodes[0].say(&["peers", "revoke", "cellar"]);
    assert!(said.err.contains("it had the addresses for notifications (hook)"), "{said:?}");
    receiver.message("cellar has left the cluster");
    assert_eq!(receiver.titles().iter().filter(|title| *title == "cellar is offline").count(), 1);
}

#[test]
#[ignore = "takes long"]
fn neither_a_guest_nor_a_device_whose_owner_declines_has_the_targets() {
    let (attic, dir) = alone(&[]);
    assert_eq!(attic.say(&["peers", "certify"]).code, 0);
    let others = [("guest", "submit-only", None), ("shy", "worker", Some("--no-notify"))].map(|(name, role, flag)| {
        let mut other = device(&dir, name, flag.as_slice());
        other.join(attic.say(&["invite", "--role", role]).out.trim());
        other.start();
        other
    });
    sees(&attic, 3);
    let receiver = WebhookReceiver::start();
    assert_eq!(attic.json(&["notify", "add", &receiver.url()])["stored_on"], 1);
    for other in &others {
        let said = other.say(&["notify", "add", &receiver.url()]);
        assert!(said.code == 4 && said.err.contains("has no part in"), "{said:?}");
        fail(other, &other.name, &[]);
        receiver.message(&format!("{} failed", other.name));
        assert!(!other.dir.join("notifications").exists());
    }
}

mod real_ntfy {
    use super::*;

    #[test]
    #[ignore = "starts the server of ntfy in RC_NTFY"]
    fn a_real_ntfy_shows_title_and_text_as_they_were_written() {
        struct ServerProcess(std::process::Child);
        impl Drop for ServerProcess {
            fn drop(&mut self) {
                drop((self.0.kill(), self.0.wait()));
            }
        }
        let (node, dir) = alone(&COMMANDS);
        let at = TcpListener::bind("127.0.0.1:0").and_then(|free| free.local_addr()).expect("a port").to_string();
        let (program, config) =
            (std::env::var("RC_NTFY").expect("RC_NTFY names the program"), dir.path().join("ntfy.yml"));
        std::fs::write(&config, format!("listen-http: \"{at}\"\n")).expect("room");
        let server = Command::new(program).args(["serve", "--config"]).arg(config).stderr(Stdio::null()).spawn();
        let _server = ServerProcess(server.expect("ntfy starts"));
        node.json(&["notify", "add", &format!("http://{at}/topic"), "--format", "ntfy"]);
        let name = "é @all *a* =?UTF-8?Q?b?= 😀";
        node.say(&[
            "exec",
            "--name",
            name,
            "--",
            "sh",
            "-c",
            "yes ééééé | head -n 9000 | tr -d '\\n'; echo ' last'; exit 1",
        ]);
        let (message, _) = until("ntfy has it", PATIENCE, || {
            let (mut stream, mut answer) = (TcpStream::connect(&at).map_err(|error| error.to_string())?, String::new());
            write!(stream, "GET /topic/json?poll=1 HTTP/1.0\r\n\r\n").expect("a connection");
            stream.read_to_string(&mut answer).expect("text");
            serde_json::from_str::<Value>(answer.split_once("\r\n\r\n").unwrap_or_default().1).map_err(|_| answer)
        });
        assert_eq!(
            [&message["title"], &message["tags"]],
            [&json!(format!("{name} failed on attic")), &json!(["warning"])]
        );
        assert!(
            message["attachment"].is_null() && message["message"].as_str().is_some_and(|text| text.ends_with("é last")),
            "{message:#}"
        );
    }
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "takes long"]
    fn a_late_run_and_a_full_store_are_told_and_so_are_their_ends() {
        let (node, dir) = alone(&["--allow", "command", "--blobs-max-bytes", "1MiB"]);
        let receiver = add(&node, &[]);
        assert_eq!(
            node.say(&["schedule", "add", "backup", "@yearly", "--late", "1s", "--tag", "nas", "--", "true"]).code,
            0
        );
        node.say(&["schedule", "run", "backup"]);
        let mut exec = node.command(&[
            "exec",
            "--detach",
            "--out",
            "film",
            "--",
            "sh",
            "-c",
            "head -c 1000000 /dev/urandom > film",
        ]);
        exec.current_dir(dir.path());
        let id = finish(exec, b"").out.trim().to_owned();
        assert_eq!(receiver.message("the blob store of attic is full")["event"], "store_full");
        let late = receiver.message("backup is late");
        assert!(
            late["event"] == "run_late" && late["cause"].as_str().is_some_and(|cause| cause.contains("nas")),
            "{late:#}"
        );
        assert_eq!([node.say(&["rm", &id]).code, node.say(&["schedule", "pause", "backup"]).code], [0, 0]);
        receiver.message("backup is no longer behind");
        receiver.message("attic has room again");
    }
}
