//! Services on devices of unequal speed: which replica gets a connection, which one goes, and when one moves.

use super::{call, without_a_failure};
use crate::trio::{NAMES, PATIENCE, Trio};
use rc_rig::served::{OpenForward, SERVING, add_web, must, ready_on, web_until};
use rc_rig::wait::until;
use std::fs;

const DESKTOP: &str = NAMES[2];

/// Two slow devices, and a desktop that is eight times faster.
fn with_desktop() -> Trio {
    rc_rig::needs!(Python);
    Trio::start_with(&SERVING, |node| {
        if node.name == DESKTOP {
            node.flags.extend(["--speed", "800"].map(str::to_owned));
        }
    })
}

fn until_desktop_is(trio: &Trio, state: &str) {
    until("all know the desktop's state", PATIENCE, || {
        let lists = Vec::from_iter(trio.nodes.iter().map(|node| node.say(&["peers"]).out));
        let is_known = |list: &String| list.lines().any(|row| row.contains(DESKTOP) && row.contains(state));
        if lists.iter().all(is_known) { Ok(()) } else { Err(lists.concat()) }
    });
}

#[test]
#[ignore = "needs Python"]
fn a_late_desktop_gets_the_next_replica_and_the_connections_and_keeps_them() {
    let trio = with_desktop();
    let node = &trio.nodes[0];
    must(&trio.nodes[2], &["policy", "pause"]);
    until_desktop_is(&trio, "paused");
    must(node, &add_web(node, "one", &[]));
    must(&trio.nodes[2], &["policy", "resume"]);
    until_desktop_is(&trio, "idle");

    must(node, &["serve", "scale", "web", "2"]);
    assert!(ready_on(node, 2).contains(&DESKTOP.to_owned()));
    let forward = OpenForward::on(node);
    // On a busy machine, a replica that is slow to accept is passed over.
    until("a lone client gets its answers from the desktop", PATIENCE, || {
        let devices = Vec::from_iter((0..6).map(|_| call(&forward.address, "/").device));
        if devices == [DESKTOP; 6] { Ok(()) } else { Err(format!("{devices:?}")) }
    });

    must(node, &["serve", "scale", "web", "1"]);
    assert_eq!(ready_on(node, 1), [DESKTOP]);

    // The replica that has stayed is the second one, but an update does not count it as two.
    must(node, &["serve", "scale", "web", "1-2"]);
    must(node, &["serve", "restart", "web"]);
    assert_eq!(node.get("/v1/services/web").unwrap()["ready_replicas"], 1);
}

#[test]
#[ignore = "needs Python"]
fn a_change_returns_while_a_range_has_more_replicas_than_its_minimum() {
    let trio = with_desktop();
    let node = &trio.nodes[0];
    must(node, &add_web(node, "one", &["--replicas", "2"]));

    must(node, &["serve", "scale", "web", "1-3"]);
    must(node, &["serve", "restart", "web"]);

    assert_eq!(node.get("/v1/services/web").unwrap()["ready_replicas"], 2);
}

#[test]
#[ignore = "needs Python"]
fn a_replica_moves_to_the_desktop_and_keeps_its_open_connection() {
    let trio = with_desktop();
    let node = &trio.nodes[0];
    must(&trio.nodes[2], &["policy", "pause"]);
    until_desktop_is(&trio, "paused");
    must(node, &add_web(node, "one", &["--move-after", "1s"]));
    let forward = OpenForward::on(node);
    let mut lasting = call(&forward.address, "/echo");
    let first = lasting.device.clone();

    without_a_failure(&forward.address, || {
        must(&trio.nodes[2], &["policy", "resume"]);
        assert!(ready_on(node, 2).contains(&DESKTOP.to_owned()));
        assert!(lasting.echoes());
        drop(lasting);
        web_until(node, "the first replica has gone", |view| {
            view["tasks"].as_array().is_some_and(|all| all.len() == 1)
        });
    });

    assert_eq!(ready_on(node, 1), [DESKTOP]);
    web_until(node, "the move is known", |view| view["moves"].is_array());
    let listed = must(node, &["serve", "ls"]);
    assert!(listed.contains(&format!("moved from {first}")) && listed.contains("much faster"), "{listed}");
}

#[test]
#[ignore = "needs Python"]
fn a_replica_leaves_a_device_that_other_work_crowds() {
    rc_rig::needs!(Python);
    let sensors = tempfile::tempdir().unwrap();
    let trio = Trio::start_with(&SERVING, |node| {
        fs::create_dir_all(sensors.path().join(&node.name).join("proc")).unwrap();
        let root = sensors.path().join(&node.name).display().to_string();
        node.variables.push(("RC_NODE_SENSORS", root.leak()));
    });
    let node = &trio.nodes[0];
    must(node, &add_web(node, "one", &["--move-after", "1s"]));
    let first = ready_on(node, 1);

    // Only the first device reports its CPU times, and none of them is idle.
    let proc = sensors.path().join(&first[0]).join("proc");
    let mut busy_ticks = 0;
    let (view, _) = until("it has moved", 2 * PATIENCE, || {
        busy_ticks += 1_000;
        fs::write(proc.join("draft"), format!("cpu  {busy_ticks} 0 0 1000\n")).unwrap();
        fs::rename(proc.join("draft"), proc.join("stat")).unwrap();

        let view = node.get("/v1/services/web")?;
        if view["moves"].is_array() { Ok(view) } else { Err(view.to_string()) }
    });
    assert!(view["moves"][0].as_str().is_some_and(|words| words.contains("other work")), "{view}");
    assert_ne!(ready_on(node, 1), first);

    let refused = node.say(&["serve", "add", "db", "--move-after", "3m", "--volume", "db:data", "--", "true"]);
    assert!(refused.err.contains("stays with its volume"), "{refused:?}");
}
