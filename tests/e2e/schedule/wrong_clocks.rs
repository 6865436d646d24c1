//! A clock that jumps ahead and returns stops no schedule. Only the nodes see the jump, through libfaketime.

use crate::trio::{PATIENCE, Trio, device};
use rc_rig::device::Device;
use rc_rig::settings::WRONG_CLOCK;
use rc_rig::wait::until;
use std::fs;
use std::path::Path;

/// So far ahead that the year of a due time tells which clock has acted on it.
const AHEAD: &str = "+20y";

fn set_clock(file: &Path, offset: &str) {
    let new = file.with_extension("new");
    fs::write(&new, format!("{offset}\n")).expect("a file");
    fs::rename(new, file).expect("a renamed file");
}

/// Lets a node take the offset of its clock from a file.
fn follow_clock(node: &mut Device, file: &Path) {
    set_clock(file, "+0");
    let file = format!("FAKETIME_TIMESTAMP_FILE={}", file.display());
    let prefix = ["env", WRONG_CLOCK, &file, "FAKETIME_CACHE_DURATION=1", "DONT_FAKE_MONOTONIC=1", "NO_FAKE_STAT=1"];
    node.prefix = prefix.map(String::from).into();
}

/// Adds a schedule, and returns the year of its next due time.
fn add(node: &Device, name: &str, when: &str) -> u32 {
    let said = node.say(&["schedule", "add", name, when, "--zone", "UTC", "--type", "echo"]);
    assert_eq!(said.code, 0, "{said:?}");
    year(&node.json(&["schedule", "show", name])["next"][0])
}

fn year(time: &serde_json::Value) -> u32 {
    time.as_str().and_then(|time| time.get(..4)?.parse().ok()).expect("a time")
}

/// Waits until the runs of a schedule, newest first, are as wanted; `true` stands for a run that was due after `last_year`.
fn await_runs(node: &Device, name: &str, last_year: u32, is_wanted: impl Fn(&[bool]) -> bool) -> Vec<bool> {
    let (runs, _) = until(&format!("{name} has run"), PATIENCE, || {
        let history = node.get(&format!("/v1/schedules/{name}/history"))?;
        let runs: Vec<_> =
            history.as_array().into_iter().flatten().map(|run| year(&run["due_at"]) > last_year).collect();
        if is_wanted(&runs) { Ok(runs) } else { Err(format!("{history:#}")) }
    });
    runs
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs faketime"]
    fn schedules_go_on_after_a_clock_was_ahead() {
        rc_rig::needs!(Program("faketime"));
        let dir = tempfile::tempdir().expect("a temporary directory");
        let clock = dir.path().join("clock");
        let mut node = device(&dir, "attic", &[]);
        follow_clock(&mut node, &clock);
        node.start();
        let last_year = add(&node, "often", "every 10s") + 1;
        add(&node, "rare", "every 365d");

        set_clock(&clock, AHEAD);
        for name in ["often", "rare"] {
            await_runs(&node, name, last_year, |runs| runs.contains(&true));
        }
        assert!(add(&node, "added", "every 10s") > last_year);

        set_clock(&clock, "+0");
        for name in ["often", "added"] {
            await_runs(&node, name, last_year, |runs| runs.first() == Some(&false));
            let shown = node.json(&["schedule", "show", name]);
            assert!(year(&shown["next"][0]) <= last_year && shown["trouble"].is_null(), "{shown:#}");
        }
        let doctor = node.say(&["doctor"]);
        assert!(
            doctor.out.contains("the schedule rare: the run for") && doctor.out.contains("too early"),
            "{doctor:?}"
        );
    }

    #[test]
    #[ignore = "needs faketime"]
    fn a_clock_that_jumps_starts_no_run_against_the_only_other_one() {
        rc_rig::needs!(Program("faketime"));
        let dir = tempfile::tempdir().expect("a temporary directory");
        let clock = |node: &Device| dir.path().join(&node.name);
        let mut trio = Trio::start_with(&[], |node| follow_clock(node, &clock(node)));
        trio.nodes[2].kill();
        let last_year = add(&trio.nodes[0], "often", "every 10s") + 1;

        set_clock(&clock(&trio.nodes[1]), AHEAD);
        let runs = await_runs(&trio.nodes[0], "often", last_year, |runs| runs.len() >= 2);
        assert!(!runs.contains(&true), "{runs:?}");
    }
}
