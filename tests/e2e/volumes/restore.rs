//! Getting files into a volume and out of it: `put`, `restore`, `--snapshot`, and the snapshots that they need.

use crate::files::here::{in_folder, says};
use crate::trio::{Trio, device};
use rc_rig::sandbox_level::at_level;
use rc_rig::served::SERVING;
use rc_rig::shell::Workplace;

const FUNCTIONS: &str = r#"
    add() { word=$1; shift; rc-node serve add notes --volume notes:data "$@" -- sh -c "echo $word >> data/log; exec sleep 999"; }
    log() { rc-node exec --snapshot notes:v -- sh -c 'xargs < v/log; rm -r v/*'; }
    log_is() { for try in $(seq 100); do [ "$(log)" != "$1" ] || return 0; sleep 0.2; done; log >&2; false; }
    number() { rc-node volume ls notes | grep -m 1 "$1" | cut -d ' ' -f 1; }
"#;

#[test]
#[ignore = "takes long"]
fn an_update_is_taken_back_in_one_step_that_can_be_undone() {
    let trio = Trio::start(&SERVING);
    let place = Workplace::new(&trio.nodes[0]);
    let run = |script: &str| place.ok(&format!("{FUNCTIONS}{script}"));

    run("mkdir -p old/.git; echo log > old/.gitignore; echo log > old/.rcignore; echo mine > old/log; ln -s /none old/link
        rc-node volume put notes old; rc-node volume get notes copy; diff -r --no-dereference old copy");
    run("add good; add bad; for n in 1 2 3; do rc-node serve restart notes; done; log_is 'mine good bad bad bad bad'");

    place.fails("rc-node volume restore notes --snapshot 999", "no snapshot 999");
    place.fails("rc-node volume restore notes --at yesterday", "no snapshot from yesterday or earlier");
    place.fails("rc-node volume restore notes --at 12", "is not a time");
    let undo = run("rc-node volume restore notes --snapshot $(number 'before an update') 2>&1; log_is 'mine good bad'");
    let (_, undo) = undo.split_once("to undo that, run: ").expect("a line");
    run("for try in $(seq 100); do
            rc-node volume ls notes | grep -m 1 'before a restore' | grep attic | grep barn | grep cellar && exit; sleep 0.2
        done; false");
    run("for try in 1 2 3 4; do rc-node volume restore notes --snapshot $(number 'before an update'); done");
    run(&format!("{undo} log_is 'mine good bad bad bad bad bad'"));
}

#[test]
#[ignore = "takes long"]
fn a_backup_reads_a_volume_and_leaves_its_settings() {
    let trio = Trio::start(&SERVING);
    let place = Workplace::new(&trio.nodes[0]);
    let run = |script: &str| place.ok(&format!("{FUNCTIONS}{script}"));
    let failover = || trio.nodes[0].json(&["volume", "ls"])[0]["failover"].as_f64();

    run("add milk --failover 1h");
    place.fails("rc-node schedule add backup @daily --volume notes:data -- true", "--snapshot notes:DIR");
    place.fails("rc-node exec --snapshot nots:data -- true", "no volume is named");
    let backup = "rc-node schedule add backup @daily --snapshot notes:data -- cat data/log >&2
        rc-node attach $(rc-node schedule run backup)";
    assert_eq!(run(backup), "milk\n");

    run(
        "rc-node serve scale notes 0; rc-node schedule add tidy @yearly --volume notes:data -- true; add milk --replicas 1",
    );
    assert_eq!(failover(), Some(3600.0));
    run("rc-node schedule rm tidy; add milk");
    assert_eq!(failover(), None, "the line of its only user is complete");
}

#[test]
fn a_single_command_changes_only_the_settings_that_it_gives() {
    in_folder(|place| {
        says(
            place,
            "for flag in '--failover 1h' '--checkpoint-every 7s' ''; do rc-node exec --volume v:d $flag -- true; done",
            &[],
        );
        let volume = &place.node.json(&["volume", "ls"])[0];
        assert_eq!((volume["failover"].as_f64(), volume["snapshot_every"].as_f64()), (Some(3600.0), Some(7.0)));
    });
}

#[test]
#[ignore = "takes long"]
fn a_device_that_leaves_passes_on_the_old_snapshots() {
    let mut trio = Trio::start(&SERVING);
    trio.nodes[1..].iter_mut().for_each(|node| node.kill());
    Workplace::new(&trio.nodes[0]).ok(&format!("{FUNCTIONS} add one; add two; add three; rc-node serve rm notes"));
    trio.nodes[1..].iter_mut().for_each(|node| node.start());
    trio.complete();

    Workplace::new(&trio.nodes[0]).ok("rc-node leave");
    let first = "rc-node volume ls notes | grep 'before an update' | tail -n 1 | cut -d ' ' -f 1";
    let line = format!("rc-node volume get notes old --snapshot $({first}); cat old/log");
    assert_eq!(Workplace::new(&trio.nodes[1]).ok(&line), "one\n");
}

#[test]
#[ignore = "needs Python"]
fn the_paths_of_a_volume_stay_the_same_at_every_sandbox_level() {
    rc_rig::needs!(Python);
    for level in 0..=2 {
        let dir = tempfile::tempdir_in("/var/tmp").expect("a temporary directory");
        let mut node = device(&dir, "attic", &SERVING);
        node.prefix = at_level(level);
        node.start();

        let paths = "rc-node exec --volume v:data -- sh -c 'cd data; touch a; pwd; pwd -P'";
        let before = Workplace::new(&node).ok(paths);
        node.kill();
        node.start();
        assert_eq!(Workplace::new(&node).ok(&format!("rc-node volume restore v --snapshot 1; {paths}")), before);
    }
}
