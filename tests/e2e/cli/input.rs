//! Bad input: each time a clear error, and the node keeps working.

use crate::scheduler::queue::http_address;
use crate::trio::{NAMES, PATIENCE, Trio, address, device, transcript};
use insta::assert_snapshot;
use rc_rig::depth::amount;
use rc_rig::device::{CliOutput, Device, finish};
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

/// A cluster of one node.
fn single(more: &[&str]) -> (Device, tempfile::TempDir) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", more);
    node.start();
    (node, dir)
}

/// Checks that the node still runs tasks.
fn lives(node: &mut Device) {
    assert!(node.is_alive(), "the node died");
    let id = node.submit(&["echo", "--payload", "1"]);
    assert_eq!(node.result(&id, PATIENCE)["status"], "completed");
}

/// Whether the output is one short error message and no crash.
fn is_clear(said: &CliOutput) -> bool {
    said.out.is_empty() && said.err.starts_with("error: ") && said.err.len() < 2_000 && !said.err.contains("panicked")
}

#[test]
fn a_task_that_makes_no_sense_is_refused_with_the_reason() {
    let (mut node, _dir) = single(&[]);
    let tasks = [
        r#"{"task_type":"echo","paylaod":1}"#,
        r#"{"task_type":"echo","requirements":{"min_cpu_core":1}}"#,
        r#"{"task_type":7}"#,
        r#"{"task_type":"echo","priority":7}"#,
        r#"{"task_type":"echo","priority":"asap"}"#,
        r#"{"payload":1}"#,
        r#"{"task_type":"echo","requirements":{"min_cpu_cores":-1}}"#,
        r#"{"task_type":"echo","requirements":{"min_memory_gb":1e300}}"#,
        r#"{"task_type":"echo","requirements":{"timeout_seconds":-5}}"#,
        r#"{"task_type":"echo","requirements":{"timeout_seconds":1e99}}"#,
        r#"{"task_type":"echo","requirements":{"max_retries":-1}}"#,
        r#"{"task_type":"echo","requirements":{"required_platform":"amiga"}}"#,
        r#"{"task_type":"echo","requirements":[]}"#,
        "{\"task_type\":\"echo\"",
        "this is not JSON",
        "[[[[[[[[",
        "",
        "\u{0}\u{1}",
    ];
    let refusals = tasks.map(|task| {
        let file = node.dir.with_extension("task");
        fs::write(&file, task).expect("room");
        node.say(&["submit", "--file", file.to_str().expect("UTF-8")])
            .titled(&format!("`{}`", task.replace('\0', "\\0").replace('\u{1}', "\\1")))
    });
    assert_snapshot!("invalid_tasks", refusals.concat());
    let payloads: &[&[&str]] = &[&["{"], &["nope"], &["{\"a\":1,}"], &["NaN"]];
    assert_snapshot!("payloads_that_are_not_json", transcript(&node, &["submit", "echo", "--payload"], payloads));
    lives(&mut node);
}

#[test]
fn payloads_that_a_type_cannot_use_are_refused() {
    let (mut node, _dir) = single(&[]);
    let payloads: &[&[&str]] = &[
        &["{\"duration\":-1}"],
        &["{\"duration\":1e300}"],
        &["{\"duration\":\"long\"}"],
        &["{}"],
        &["{\"duration\":1,\"x\":2}"],
    ];
    assert_snapshot!(
        "invalid_payloads_of_sleep",
        transcript(&node, &["submit", "sleep", "--wait", "--payload"], payloads)
    );
    let cases: &[&[&str]] = &[
        &["submit", "ehco", "-p", "n=1"],
        &["submit", "sleep", "5", "6"],
        &["submit", "thumbnail", "small"],
        &["submit", "command", "-p", "cmd=uname"],
        &["submit"],
        &["exec", "--timout", "5s", "--", "true"],
        &["exec", "-it", "--", "sh"],
        &["submit", "echo", "--blob", "film.mkv"],
        &["policy", "set", "battery.mn=3"],
    ];
    assert_snapshot!("common_mistakes", transcript(&node, &[], cases));
    assert!(node.json(&["ps"]).as_array().is_some_and(Vec::is_empty), "nothing was accepted");
    lives(&mut node);
}

#[test]
fn a_payload_that_is_too_large_is_refused() {
    // The command line refuses the larger payload itself, and the node the smaller one, in other words.
    let (more, bytes) = amount((&[][..], 100_000_000), (&["--payload-max-bytes", "1MiB"][..], 2_000_000));
    let (mut node, dir) = single(more);
    let file = dir.path().join("large");
    fs::write(&file, format!("\"{}\"", "x".repeat(bytes))).expect("room");
    let said = node.say(&["submit", "echo", "--payload", &format!("@{}", file.display())]);
    assert!(said.code == 2 && is_clear(&said) && said.err.contains("too large"), "{said:?}");
    let said = finish(node.command(&["submit", "echo", "--payload", "-"]), &fs::read(&file).expect("just written"));
    assert!(said.code == 2 && is_clear(&said) && said.err.contains("too large"), "{said:?}");
    lives(&mut node);
}

#[test]
fn a_task_that_no_device_can_run_waits_and_says_why() {
    let trio = Trio::start(&[]);
    let node = &trio.nodes[1];
    for (args, word) in [
        (&["no_such_type"][..], "no_such_type"),
        (&["command", "--payload", "{\"argv\":[\"true\"]}"], "command"),
        (&["echo", "--required-platform", "android"], "android"),
        (&["echo", "--min-memory-gb", "100000"], "memory"),
        (&["echo", "--required-tags", "attic-only"], "attic-only"),
        (&["echo", "--exclude-devices", "attic,barn,cellar"], "exclude"),
    ] {
        let said = node.say(&[&["submit"], args, &["-o", "json"]].concat());
        assert_eq!(said.code, 7, "{args:?}: {said:?}");
        let id = said.json()["task_id"].as_str().expect("an id").to_owned();
        let shown = node.show(&id).expect("it was accepted");
        assert_eq!((&shown["status"], &shown["reason"]), (&"pending".into(), &"NoEligibleDevice".into()), "{shown:#}");
        assert!(shown["detail"].as_str().is_some_and(|why| why.contains(word)), "{word}: {shown:#}");
        assert_eq!(node.say(&["wait", &id, "--timeout", "200ms"]).code, 6);
        assert_eq!(node.say(&["result", &id]).code, 6);
    }
}

#[test]
fn ids_that_match_nothing_or_several_are_told_apart() {
    let (node, _dir) = single(&[]);
    let ids = [0, 1].map(|n| node.submit(&["echo", "--payload", &n.to_string()]));
    for verb in ["show", "result", "wait", "cancel", "explain", "history"] {
        for (id, code) in [("zzzz", 3), ("01", 8), ("", 2), ("../../etc/passwd", 3), ("%2e%2e", 3), ("ü", 3)] {
            let said = node.say(&[verb, id]);
            assert_eq!(said.code, code, "{verb} {id:?}: {said:?}");
            assert!(is_clear(&said), "{verb} {id:?}: {said:?}");
        }
    }
    assert_eq!(node.result(&ids[0], PATIENCE)["result"], 0);
    assert_eq!(node.json(&["show", "last"])["task_id"], ids[1].as_str());
}

#[test]
fn garbage_on_the_ports_harms_nobody() {
    let mut trio = Trio::start(&[]);
    let p2p = address(&trio.nodes[0]);
    let p2p = p2p.rsplit_once("/tcp/").map(|(_, port)| format!("127.0.0.1:{port}")).expect("a TCP address");
    let http = http_address(&trio.nodes[0]);
    let mut noise = vec![0_u8; 200_000];
    // Always the same bytes, so that a failure can be repeated.
    noise.iter_mut().enumerate().for_each(|(at, byte)| *byte = (at * 167 + at / 251) as u8);
    let long = format!("GET /{} HTTP/1.1\r\n\r\n", "a".repeat(200_000));
    for port in [p2p.as_str(), &http] {
        for bytes in
            [&noise[..], b"GET / HTTP/1.0\r\n\r\n", b"\x13/multistream/1.0.0\n", b"\n\n\n\n", long.as_bytes(), b""]
        {
            let mut stream = TcpStream::connect(port).expect("it listens");
            stream.set_read_timeout(Some(Duration::from_millis(300))).expect("a time");
            // The node may close the connection before it has read everything.
            let _ = stream.write_all(bytes);
            let _ = stream.read(&mut [0; 1024]);
        }
    }
    // Many open connections that send nothing.
    let silent: Vec<_> = (0..100).filter_map(|_| TcpStream::connect(&*p2p).ok()).collect();
    for method in ["POST /v1/tasks", "DELETE /v1/tasks/last", "GET /v1/peers"] {
        let mut stream = TcpStream::connect(&http).expect("it listens");
        stream.set_read_timeout(Some(PATIENCE)).expect("a time");
        let request =
            format!("{method} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\nConnection: close\r\n\r\n{{}}");
        stream.write_all(request.as_bytes()).expect("it reads");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("it answers");
        assert!(answer.starts_with("HTTP/1.1 401"), "without the token: {answer}");
    }
    let id = trio.nodes[0].submit(&["echo", "--payload", "5", "--exclude-devices", NAMES[0]]);
    assert_eq!(trio.nodes[0].result(&id, PATIENCE)["result"], 5);
    drop(silent);
    trio.complete();
    assert!(trio.nodes.iter_mut().all(Device::is_alive));
    assert!(!trio.nodes[0].log().contains("panicked"), "{}", trio.nodes[0].log());
}
