//! Devices of different speed: the fast one gets the work, and overtakes a slow one at the end of `map`.

use crate::trio::{PATIENCE, Trio};
use rc_rig::device::{Device, finish};
use rc_rig::wait::until;
use serde_json::Value;
use std::fs;

fn row<'a>(rows: &'a Value, key: &str, name: &str) -> &'a Value {
    rows.as_array().and_then(|rows| rows.iter().find(|row| row[key] == name)).unwrap_or_else(|| panic!("{rows:#}"))
}

/// Waits until a device knows the records of all three.
fn records(node: &Device) -> Value {
    until("all records are known", PATIENCE, || {
        let peers = node.json(&["peers"]);
        let are_known = peers.as_array().is_some_and(|rows| rows.iter().all(|row| row["cpu_cores"].is_number()));
        if are_known { Ok(peers) } else { Err(format!("{peers:#}")) }
    })
    .0
}

/// `cellar` is far faster than `attic`, and `barn` runs no commands.
fn fast_and_slow() -> Trio {
    let trio = Trio::start_with(&[], |node| {
        let flags: &[&str] = match node.name.as_str() {
            "attic" => &["--allow=command", "--speed=2", "--max-concurrent-tasks=1"],
            "cellar" => &["--allow=command", "--speed=400", "--max-concurrent-tasks=1"],
            _ => &["--speed=2"],
        };
        node.flags.extend(flags.iter().map(ToString::to_string));
    });
    records(&trio.nodes[0]);
    trio
}

#[test]
#[ignore = "needs a sandbox"]
fn the_fast_device_gets_the_first_command_and_overtakes_the_slow_one() {
    let trio = fast_and_slow();
    let attic = &trio.nodes[0];
    let peers = attic.json(&["peers"]);
    let cellar = row(&peers, "name", "cellar");
    assert_eq!((&cellar["speed"], &row(&peers, "name", "attic")["speed"]), (&400.into(), &2.into()));
    let plan = attic.say(&["plan", "command", "--payload", r#"{"argv":["true"]}"#]);
    assert!(plan.out.contains("chosen; 0.60 for its speed"), "{plan:?}");
    let device = attic.say(&["exec", "--", "sh", "-c", "echo $RC_DEVICE"]).out;
    if device != "cellar\n" {
        // A task waits 100 ms for the best device to say that it has room. A busy machine may delay that answer.
        let task = attic.json(&["show", "last"]);
        let ms = |time: &Value| time.as_str()?.parse().ok().map(jiff::Timestamp::as_millisecond);
        let (submitted, started) = (ms(&task["submitted_at"]), ms(&task["attempts"][0]["started_at"]));
        let has_waited = submitted.zip(started).is_some_and(|(from, to)| to - from >= 100);
        assert!(device == "attic\n" && has_waited, "{task:#}");
    }
    // No other device runs a copy.
    rc_rig::needs!(SandboxLevel(1, attic.sandbox_level()));

    // The first command starts on the slow device, where none ever ends.
    assert_eq!(trio.nodes[2].say(&["policy", "pause"]).code, 0);
    until("the pause is known", PATIENCE, || match row(&attic.json(&["peers"]), "name", "cellar") {
        row if row["state"] == "paused" => Ok(()),
        row => Err(format!("{row:#}")),
    });
    let here = tempfile::tempdir().expect("a temporary directory");
    let names: Vec<_> = (0..8).map(|number| format!("{number}.txt")).collect();
    names.iter().for_each(|name| fs::write(here.path().join(name), format!("{name}\n")).expect("room"));
    let line = "cat {}; test $RC_DEVICE = cellar || sleep 600; sleep 0.3; echo $RC_DEVICE > {}.by";
    let mut map = attic.command(&["map", line, "--"]);
    map.args(&names).current_dir(here.path());
    let map = std::thread::spawn(move || finish(map, b""));
    until("a command runs on the slow device", PATIENCE, || match row(&attic.json(&["peers"]), "name", "attic") {
        row if row["active_tasks"] == 1 => Ok(()),
        row => Err(format!("{row:#}")),
    });
    assert_eq!(trio.nodes[2].say(&["policy", "resume"]).code, 0);
    until("map ends", PATIENCE, || if map.is_finished() { Ok(()) } else { Err(attic.say(&["ps"]).out) });
    let said = map.join().expect("it has ended");
    let mut printed: Vec<_> = said.out.lines().collect();
    printed.sort_unstable();
    assert!(said.code == 0 && printed == names, "each output once: {said:?}");
    for name in &names {
        assert_eq!(fs::read_to_string(here.path().join(format!("{name}.by"))).expect("a result"), "cellar\n");
    }
    until("the slow attempt is stopped", PATIENCE, || match row(&attic.json(&["peers"]), "name", "attic") {
        row if row["active_tasks"] == 0 => Ok(()),
        row => Err(format!("{row:#}")),
    });
    let listed = trio.nodes[1].say(&["ps"]);
    assert!(listed.code == 0 && listed.out.contains("completed"), "{listed:?}");
}

mod timed {
    use super::*;

    #[test]
    #[ignore = "needs an idle machine"]
    fn nodes_on_one_machine_measure_their_speed_and_count_as_equal() {
        let trio = Trio::start_with(&[], |node| node.unset(&rc_rig::settings::FIXED_HARDWARE));
        let peers = records(&trio.nodes[0]);
        assert!(
            peers.as_array().is_some_and(|rows| rows.iter().all(|row| row["speed"].as_u64() > Some(0))),
            "{peers:#}"
        );
        assert!(trio.nodes[0].say(&["peers"]).out.contains("CORES  SPEED"));
        let plan = trio.nodes[0].json(&["plan", "python_eval", "-p", "expression=1"]).to_string();
        assert!(plan.contains("\"speed\":") && !plan.contains("speed_bonus"), "{plan}");
    }
}
