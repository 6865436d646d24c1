//! A job shows a time left only when it knows enough, and `ps` shows the files of its commands.

use crate::runner::suspension::LongCommands;
use crate::trio::{NAMES, PATIENCE, device};
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use std::process::Stdio;

#[test]
#[ignore = "takes long"]
fn the_time_left_needs_a_completed_command_and_a_running_one() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = device(&dir, NAMES[0], &["--allow=command", "--max-concurrent-tasks=2"]);
    node.start();
    let place = Workplace::new(&node);
    let films = LongCommands::new();
    let script = films.script();

    for (name, line) in [
        ("attached", format!("map --name attached '{script} {{}}' ::: a b c d e f")),
        ("detached", format!("map --detach --name detached '{script} {{}}' ::: a b c d e f")),
        ("array", format!("batch submit --name array --array 1-6 -- sh -c '{script}'")),
    ] {
        let mut client = place.command(&format!("exec rc-node {line}")).stdout(Stdio::null()).spawn().unwrap();
        let until_estimate = |is_known: bool| {
            until(&format!("{name}: an estimate is known: {is_known}"), PATIENCE, || {
                let overview = node.json(&["jobs"]);
                let row = overview.as_array().unwrap().iter().find(|row| row["name"] == name).ok_or("no row")?;
                let views = [row.clone(), node.json(&["show", name])];
                let agree = views.iter().all(|view| view["eta_seconds"].as_f64().is_some() == is_known);
                if agree { Ok(()) } else { Err(format!("{views:#?}")) }
            });
        };

        films.until(2, 0);
        until_estimate(false);
        films.finish();
        until_estimate(true);

        place.ok("rc-node policy pause --suspend");
        until_estimate(false);
        place.ok(&format!("rc-node cancel {name}; rc-node policy resume"));
        client.wait().unwrap();
        films.until(0, 0);
    }
}

#[test]
fn ps_shows_the_files_of_a_named_map() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = device(&dir, NAMES[0], &["--allow=command"]);
    node.start();

    let rows = Workplace::new(&node).ok("touch a.mkv; rc-node map --name films 'true {}' a.mkv; rc-node ps");
    assert!(rows.lines().any(|row| row.split_whitespace().rev().take(2).eq(["a.mkv", "films"])), "{rows}");
}
