//! Ordinary runs and lists on a terminal of 80 columns, with everything that stays on the screen.

use crate::trio::{PATIENCE, Trio};
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use regex::Regex;

const FLOW: &str = r#"{"tasks": {
    "build": {"task_type": "command", "payload": {"argv": ["true"]}},
    "test": {"task_type": "command", "payload": {"argv": ["true"]}, "after": ["build"]}
}}"#;

/// Text that differs between runs, with its replacement.
const VARYING: [(&str, &str); 3] = [
    (r"\b0[0-9a-z]{15}\b", "[ID]"),
    (r"done in [\d. hms]*[ms]( \([\d.]+/(s|min)\))?", "done in [DURATION]"),
    (r", (each task is )?stored on .*(\n  .*)*", ", stored on [DEVICES]"),
];

/// Runs a line that must succeed and fit, and returns the screen without the status lines that were replaced.
fn screen(place: &Workplace<'_>, line: &str) -> String {
    std::fs::write(place.here.join("../typed"), format!("stty cols 80 rows 24; {line}")).expect("room");
    let written = place.ok("NO_COLOR=1 script -qec 'sh -e ../typed' /dev/null");

    let lines = Vec::from_iter(written.lines().filter_map(|line| line.rsplit("\r\x1b[2K").next()));
    let text = lines.join("\n");
    assert!(lines.iter().all(|line| line.chars().count() <= 80), "{line}\n{text}");
    text
}

fn transcript(place: &Workplace<'_>, lines: &[&str]) -> String {
    let mut text = String::from_iter(lines.iter().map(|line| format!("$ {line}\n{}\n", screen(place, line))));
    for (pattern, replacement) in VARYING {
        text = Regex::new(pattern).expect("valid").replace_all(&text, replacement).into_owned();
    }
    text
}

#[test]
#[ignore = "needs script"]
fn a_run_that_went_well_ends_with_one_line() {
    rc_rig::needs!(Program("script"));
    let trio = Trio::start(&["--allow=command"]);
    let place = Workplace::new(&trio.nodes[0]);
    std::fs::write(place.here.join("../flow.json"), FLOW).expect("room");
    place.ok("for name in one two three; do echo $name > $name.txt; done");
    // Devices without work are no news, and the others are the same in each run.
    place.ok("rc-node peers pause barn; rc-node peers pause cellar");
    until("both are paused", PATIENCE, || {
        let peers = place.ok("rc-node peers");
        (peers.matches("paused").count() == 2).then_some(()).ok_or(peers)
    });

    let lines = [
        "rc-node exec -- echo hello",
        "rc-node exec --here -- cp one.txt copy",
        "rc-node map --name sorting 'sort {} > {.}.sorted' *.txt",
        "rc-node map -j 1 --out '{.}.n' 'wc {} | tee {.}.log > {.}.n' one.txt two.txt",
        "rc-node batch submit --name numbers --array 1-2 --wait -- echo",
        "rc-node wait numbers",
        "rc-node batch submit --array 1-2 --out 'n*' --wait -- touch n{}",
        "rc-node flow run ../flow.json --wait",
    ];
    insta::assert_snapshot!("ordinary_runs", transcript(&place, &lines));

    let shown = screen(&place, "rc-node show sorting");
    assert!(shown.contains(" could not help: paused"), "{shown}");
    assert!(place.ok("rc-node wait numbers").contains("2 of 2 (100 %)"), "a pipe gets the details");
}

#[test]
#[ignore = "needs script"]
fn lists_have_a_line_for_each_row_and_verbs_accept_their_ids() {
    rc_rig::needs!(Program("script"));
    let trio = Trio::start(&["--allow=command"]);
    let place = Workplace::new(&trio.nodes[0]);
    place.ok(
        "seq 99999 > a; rc-node blob put a; rc-node map --only-devices barn 'wc {} > {}.with-a-rather-long-name' a",
    );

    let first_id = |list: &str| {
        let text = screen(&place, &format!("rc-node {list}"));
        let rows = Vec::from_iter(text.lines().skip(1));
        assert!(rows.len() == 1 && rows[0].find(' ') == Some(16), "{text}");
        rows[0][..16].to_owned()
    };
    let task = first_id("ps");
    let job = first_id("jobs");
    assert_eq!([first_id("jobs --all"), first_id("undo --list")], [job.as_str(); 2]);
    assert!(place.ok("rc-node ps").contains(place.ok("rc-node ps -o id").trim()), "a pipe gets whole ids");

    for (list, rows) in [("peers", 3), ("stats", 2)] {
        let text = screen(&place, &format!("rc-node {list} 2>/dev/null"));
        assert!(text.lines().count() > rows && !text.contains("\n "), "{text}");
    }
    screen(&place, "rc-node blob ls; rc-node blob ls --all; rc-node task types; rc-node status");

    screen(&place, &format!("for verb in show history explain wait; do rc-node $verb {task}; done"));
    let shown = screen(&place, &format!("for verb in show wait result undo rm; do rc-node $verb {job}; done"));
    assert!(shown.contains("limited by ") && shown.contains(" on this device alone"), "{shown}");
}
