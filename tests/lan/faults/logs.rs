//! The output of a task survives the device that it ran on.

use crate::faults::failure::attempts;
use crate::testbed::lan::{Lan, NAMES, PATIENCE, note};
use rc_rig::wait::until;
use std::fs::{self, File};
use std::process::Stdio;
use std::time::Duration;

/// Each attempt writes its epoch first, and then lines until it is stopped.
const SCRIPT: &str = "echo begin $RC_TASK_EPOCH; n=0; while :; do n=$((n+1)); echo tick $n; sleep 0.05; done";

/// The expected output of one attempt up to its last complete line.
fn ticks(said: &str) -> String {
    let count = said.lines().count() - 1;
    let ticks: String = (1..=count).map(|n| format!("tick {n}\n")).collect();
    format!("{}\n{ticks}", said.lines().next().expect("a line"))
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn logs_of_a_killed_device_stay_readable_and_the_next_attempt_follows() {
    outlives("killed", |lan, host| lan.devices[host].kill());
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn logs_of_a_frozen_device_stay_readable_and_the_next_attempt_follows() {
    outlives("frozen", |lan, host| lan.freeze(host));
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_client_gets_all_output_of_a_device_that_was_out_of_reach() {
    let (lan, place) = Lan::with_commands(3);
    let script = "n=0; while [ $n -lt 100 ]; do n=$((n+1)); echo tick $n; sleep 0.1; done";
    let out = place.path().join("out");
    let mut command = lan.devices[0].command(&["exec", "--only-devices", NAMES[1], "--", "sh", "-c", script]);
    command.stdin(Stdio::null()).stdout(File::create(&out).expect("a file"));
    let mut client = command.spawn().expect("it starts");
    let read = || fs::read_to_string(&out).expect("a file");
    until("the client sees output", PATIENCE, || read().contains("tick 10\n").then_some(()).ok_or_else(read));
    lan.net.link_down(1);
    std::thread::sleep(Duration::from_secs(3));
    lan.net.link_up(1);
    let (status, _) = until("the client ends", PATIENCE, || client.try_wait().expect("a child").ok_or_else(read));
    assert_eq!((status.code(), read()), (Some(0), (1..=100).map(|n| format!("tick {n}\n")).collect()));
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_fast_command_waits_for_its_client_while_the_link_is_down() {
    let (lan, place) = Lan::with_commands(3);
    let (go, out) = (place.path().join("all/go"), place.path().join("out"));
    let script = format!("echo 0; until [ -e {} ]; do sleep 0.1; done; seq 500000", go.display());
    let exec = ["exec", "--only-devices", NAMES[1], "--allow-filesystem", "--", "sh", "-c", &script];
    let mut command = lan.devices[0].command(&exec);
    command.stdin(Stdio::null()).stdout(File::create(&out).expect("a file"));
    let mut client = command.spawn().expect("it starts");
    let lines = || fs::read_to_string(&out).expect("a file").lines().count();
    until("the client sees output", PATIENCE, || (lines() > 0).then_some(()).ok_or_else(String::new));
    lan.net.link_down(1);
    fs::write(go, "").expect("room");
    // Long enough that the devices replace their connection.
    std::thread::sleep(Duration::from_secs(4));
    lan.net.link_up(1);
    let ended = || client.try_wait().expect("a child").ok_or_else(|| format!("{} lines", lines()));
    assert_eq!((until("the client ends", PATIENCE, ended).0.code(), lines()), (Some(0), 500_001));
}

/// Follows the output on a third device while the device that runs the task is lost.
fn outlives(how: &str, lose: impl Fn(&mut Lan, usize)) {
    let (mut lan, place) = Lan::with_commands(4);
    let payload = serde_json::json!({"argv": ["sh", "-c", SCRIPT]}).to_string();
    let id = lan.devices[0].submit(&["command", "--payload", &payload, "--exclude-devices", NAMES[0]]);
    let holder = lan.runner(0, &id);
    let third = (1..4).find(|host| *host != holder).expect("one of two");
    let (out, err) = (place.path().join("out"), place.path().join("err"));
    let mut command = lan.devices[third].command(&["logs", "-f", &id]);
    command.stdin(Stdio::null());
    command.stdout(File::create(&out).expect("a file")).stderr(File::create(&err).expect("a file"));
    let mut follower = command.spawn().expect("it starts");
    let read = |path| fs::read_to_string(path).expect("a file");
    let sees = |what: &str, enough: &dyn Fn(&str) -> bool| {
        until(what, PATIENCE, || Some(read(&out)).filter(|seen| enough(seen)).ok_or_else(|| read(&out))).1
    };
    // The acceptor's copy lags behind: its first 20 lines must have arrived when the device is lost.
    sees("the third device sees it write", &|seen| seen.contains("tick 100\n"));
    lose(&mut lan, holder);
    let took = sees("it sees the next attempt", &|seen| {
        seen.rsplit_once("begin").is_some_and(|(first, second)| !first.is_empty() && second.contains("tick 5\n"))
    });
    note(&format!("the device that wrote was {how}; the next one's output came after {took:?}"));
    assert_eq!(lan.devices[third].say(&["cancel", &id]).code, 0);
    let (status, _) = until("the follower ends", PATIENCE, || {
        follower.try_wait().expect("a child").ok_or_else(|| format!("{}{}", read(&out), read(&err)))
    });
    let (seen, said) = (read(&out), read(&err));
    assert_eq!(status.code(), Some(1), "{seen}{said}");
    let split = seen.rfind("begin").expect("two attempts");
    for part in [&seen[..split], &seen[split..]] {
        assert_eq!(part, ticks(part), "something is missing, or there twice");
    }
    assert!(said.contains(&format!("on {} did not complete: lost", NAMES[holder])), "{said}");
    assert_eq!(attempts(&lan.devices[0].show(&id).expect("it is there")).len(), 2);

    // Only the acceptor has a copy, and every device finds it.
    for host in (0..4).filter(|host| *host != holder) {
        let later = lan.devices[host].say(&["logs", &id]);
        assert_eq!(later.code, 0, "{later:?}");
        let split = later.out.rfind("begin").expect("two attempts");
        let (first, second) = later.out.split_at(split);
        assert!(seen.starts_with(first) && first.contains("tick 20\n"), "{first}");
        assert_eq!(second, ticks(second));
    }
}
