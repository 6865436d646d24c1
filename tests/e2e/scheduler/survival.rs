//! Accepted tasks complete whichever device dies.

use crate::gate::{FLAGS, Gate};
use crate::scheduler::queue::{ask, post};
use crate::trio::{NAMES, PATIENCE, Trio, device};
use insta::assert_snapshot;
use rc_rig::wait::until;

#[test]
fn a_task_given_to_any_node_is_known_to_all() {
    let trio = Trio::start(&[]);
    for (at, node) in trio.nodes.iter().enumerate() {
        let said = node.say(&["submit", "echo", "-p", &format!("n={at}"), "-o", "json"]);
        assert_eq!(said.code, 0, "{said:?}");
        let accepted = said.json();
        assert!(accepted["acks"].as_u64() >= Some(2), "{accepted:#}");
        let id = accepted["task_id"].as_str().expect("an id");
        for asked in &trio.nodes {
            let result = asked.result(id, PATIENCE);
            assert_eq!((&result["status"], &result["result"]["n"]), (&"completed".into(), &at.into()), "{result:#}");
            assert!(result["disks"].as_u64() >= Some(2), "{result:#}");
        }
    }
    for node in &trio.nodes {
        assert_eq!(node.json(&["ps"]).as_array().map(Vec::len), Some(3));
    }
}

#[test]
fn a_restarted_node_knows_which_devices_are_offline() {
    let mut trio = Trio::start(&[]);
    trio.nodes[2].kill();
    trio.nodes[0].kill();
    trio.nodes[0].start();
    let peers = trio.nodes[0].json(&["peers"]);
    let names: Vec<_> = peers.as_array().expect("a list").iter().map(|peer| peer["name"].clone()).collect();
    assert!(NAMES.iter().all(|name| names.contains(&(*name).into())), "{peers:#}");
    let gone = peers.as_array().expect("a list").iter().find(|peer| peer["name"] == NAMES[2]).expect("a member");
    assert!(gone["heard_ms_ago"].is_null(), "it has said nothing since the restart: {gone:#}");
    // A task for the offline device is accepted and waits for it, and the answer says so.
    let said = trio.nodes[0].say(&["submit", "echo", "-p", "n=1", "--only-devices", NAMES[2], "-o", "json"]);
    assert_snapshot!(said.lines_with("^no suitable"), @"
    exit code 7
    --- stderr
    no suitable device now: closest match is cellar: not online
    ");
    let id = said.json()["task_id"].as_str().expect("an id").to_owned();
    trio.nodes[2].start();
    assert_eq!(trio.nodes[0].result(&id, PATIENCE)["device"], NAMES[2]);
}

#[test]
fn everyone_says_running_of_a_task_that_runs() {
    let trio = Trio::start(&[]);
    let id = trio.nodes[0].submit(&["sleep", "-p", "duration=600", "--exclude-devices", NAMES[0]]);
    let holder = trio.runner(&id);
    for node in &trio.nodes {
        until("it says running", PATIENCE, || {
            let shown = node.show(&id)?;
            let same = shown["status"] == "running" && shown["device"] == NAMES[holder];
            if same { Ok(()) } else { Err(format!("{}: {shown:#}", node.name)) }
        });
    }
}

#[test]
fn a_task_outlives_its_holder_and_then_its_acceptor() {
    let mut trio = Trio::start(&FLAGS);
    let gate = Gate::new();
    let id = gate.submit(&trio.nodes[0], &["--exclude-devices", NAMES[0], "--ack", "3"]);
    let first = trio.runner(&id);
    trio.nodes[first].kill();
    let (shown, _) = until("it is leased again", PATIENCE, || {
        let shown = trio.nodes[0].show(&id)?;
        if shown["attempts"].as_array().map_or(0, Vec::len) == 2 { Ok(shown) } else { Err(format!("{shown:#}")) }
    });
    let last = 3 - first;
    assert_eq!(shown["attempts"][0]["device"], NAMES[first], "{shown:#}");
    assert_eq!(shown["attempts"][1]["device"], NAMES[last], "{shown:#}");
    trio.nodes[0].kill();
    gate.open();
    let result = trio.nodes[last].result(&id, PATIENCE);
    assert_eq!((&result["status"], &result["device"]), (&"completed".into(), &NAMES[last].into()), "{result:#}");
    let history = trio.nodes[last].json(&["history", &id]);
    let leases = history.as_array().expect("a list").iter().filter(|row| row["fact"] == "leased").count();
    assert!(leases >= 2, "{history:#}");
    // The restarted devices learn how the task ended.
    trio.nodes[0].start();
    trio.nodes[first].start();
    for node in &trio.nodes {
        assert_eq!(node.result(&id, PATIENCE)["epoch"], result["epoch"]);
    }
}

#[test]
fn everything_ends_after_all_nodes_were_killed_and_started() {
    let mut trio = Trio::start(&["--max-concurrent-tasks", "2"]);
    let mut ids = Vec::new();
    for round in 0..4 {
        for node in &trio.nodes {
            ids.push(node.submit(&["sleep", "-p", &format!("duration={}", 0.3 * f64::from(round))]));
        }
    }
    let done = trio.nodes[0].submit(&["echo", "--payload", "[7]"]);
    let before = trio.nodes[0].result(&done, PATIENCE);
    for node in &mut trio.nodes {
        node.kill();
    }
    for node in &mut trio.nodes {
        node.spawn();
    }
    for node in &mut trio.nodes {
        node.ready();
    }
    for node in &trio.nodes {
        for id in &ids {
            assert_eq!(node.result(id, PATIENCE)["status"], "completed");
        }
        assert_eq!(node.result(&done, PATIENCE)["epoch"], before["epoch"]);
    }
}

#[test]
fn a_cancelled_task_is_cancelled_everywhere() {
    let trio = Trio::start(&[]);
    let id = trio.nodes[0].submit(&["sleep", "-p", "duration=600", "--exclude-devices", NAMES[0]]);
    let holder = trio.runner(&id);
    // Cancelled on the device that neither accepted nor runs the task.
    let said = trio.nodes[3 - holder].say(&["cancel", &id]);
    assert_eq!(said.code, 0, "{said:?}");
    for node in &trio.nodes {
        let result = node.result(&id, PATIENCE);
        assert_eq!(result["status"], "cancelled", "{result:#}");
    }
}

#[test]
fn a_data_directory_in_use_refuses_a_second_node() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut first = device(&dir, "attic", &[]);
    first.start();
    let said = first.say(&["run", "--no-mdns", "--listen", "127.0.0.1:0", "--http", "off"]);
    assert_snapshot!(said, @"
    exit code 1
    --- stderr
    error: a node is already running on this device
      why: it answers at [TMP]/attic/node.sock
      try: rc-node config set listen 127.0.0.1:0
           rc-node config set no-mdns true
           rc-node config set http off
           or start a second node with another --data-dir
           for a cluster on one machine, run: rc-node demo
    ");
    assert!(first.is_alive());
    // The lock of a dead node does not count.
    first.kill();
    first.start();
}

#[test]
#[ignore = "takes long"]
fn the_demo_survives_a_kill_takes_commands_and_leaves_nothing() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let printed = rc_rig::shell::Workplace::new(&device(&dir, "demo", &[])).ok(r#"
        mkdir home; export HOME=$PWD/home; unset RC_NODE_CONFIG RC_NODE_DATA_DIR XDG_CONFIG_HOME
        rc-node demo --keep >said & demo=$!; trap 'kill $demo 2>/dev/null || true' EXIT
        until grep -qs Ctrl-C said; do kill -0 $demo; sleep 0.2; done
        first=$(grep ' open$' said); first=${first% open}
        grep -E ' (stop|start)$' said | sh -e
        $first allow serve >&2; $first exec --only-device phone -- true
        kill $demo; wait; rmdir home; test ! -e ${first##* }; pgrep -f "rc-node-demo-$demo/" && exit 1
        cat said"#);
    let row = printed.lines().rfind(|line| line.starts_with("phone ") && line.ends_with("files")).expect("a chart");
    assert!(row.contains('#') && row.contains("X  "), "{printed}");
    assert!(printed.contains("All 30 results are here") && printed.contains("/?view=batch&id=sorting#"), "{printed}");
}

#[test]
fn a_task_whose_client_waits_for_it_outlives_the_client_and_the_node() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, NAMES[0], &[]);
    node.start();
    let task = r#"{"task_type":"sleep","payload":{"duration":1},"idempotency_key":"once"}"#;
    let waits = ask(&node, "/v1/tasks?wait=50", task);
    let (id, _) = until("it is accepted", PATIENCE, || {
        let listed = node.json(&["ps"]);
        listed[0]["task_id"].as_str().map(str::to_owned).ok_or_else(|| listed.to_string())
    });
    drop(waits);
    let (status, result) = post(&node, "/v1/tasks?wait=0", task);
    assert_eq!((status, &result["task_id"]), (200, &id.as_str().into()), "the same task: {result:#}");
    assert_ne!(result["status"], "cancelled", "{result:#}");
    node.kill();
    node.start();
    until("it says where it listens now", PATIENCE, || {
        let log = node.log();
        if log.matches("http://").count() == 2 { Ok(()) } else { Err(log) }
    });
    let (status, result) = post(&node, "/v1/tasks?wait=50", task);
    assert_eq!((status, &result["task_id"]), (200, &id.as_str().into()), "and still: {result:#}");
    assert_eq!(result["status"], "completed", "{result:#}");
    assert_eq!(node.json(&["ps"]).as_array().map(Vec::len), Some(1));
}
