//! `watch` with subdirectories and patterns, with a directory that goes away, and on a share.

use crate::files::kept_files::{NodeWithWorkDir, stop};
use crate::trio::PATIENCE;
use insta::assert_snapshot;
use rc_rig::wait::until;

/// The names of all tasks, which are those of their files.
fn taken(desk: &NodeWithWorkDir) -> String {
    desk.run(r#"rc-node ps -o jsonl | grep -o '"name":"[^"]*"' | cut -d '"' -f 4 | sort"#)
}

#[test]
fn subdirectories_and_patterns_take_only_new_files_and_no_results() {
    let desk = NodeWithWorkDir::new();
    desk.run("mkdir -p in/a in/tmp; touch in/old.jpg in/old.txt in/a/old.jpg");
    let watch = |flags: &str| {
        let child = desk.start(&format!("watch in --quiet 0s {flags} -- cp {{}} {{.}}.copy.jpg"));
        desk.until_said("waiting for new files", 1);
        child
    };
    let watching = watch("--include '*.jpg'");
    desk.run("touch in/a/early.jpg in/new.txt in/one.jpg");
    desk.until_said("in/one.jpg done", 1);
    stop(watching);

    let watching = watch("--recursive --exclude tmp --exclude 'new.*'");
    desk.run(
        "mkdir -p .b/c in/.hidden; touch .b/c/two.jpg in/.hidden/x.jpg in/tmp/x.jpg; mv .b in/b; ln -s .. in/a/up",
    );
    desk.until_said("in/b/c/two.jpg done", 1);
    stop(watching);

    desk.run("touch in/a/three.jpg");
    let watching = watch("--recursive --exclude tmp --include '*.jpg'");
    desk.until_said("in/a/three.jpg done", 1);
    desk.run("touch in/z.jpg");
    desk.until_said("in/z.jpg done", 1);
    stop(watching);
    assert_snapshot!(desk.log(), @"
    rc-node: skipping 2 of the files: they are left out by --include or --exclude
    rc-node: skipping 3 of the files: they were there at the first start; --existing includes them
    rc-node: waiting for new files in in; Ctrl-C ends this
    rc-node: in/a/three.jpg submitted
    rc-node: in/a/three.jpg done
    rc-node: in/z.jpg submitted
    rc-node: in/z.jpg done
    ");
    assert_eq!(taken(&desk), "in/a/three.jpg in/b/c/two.jpg in/one.jpg in/z.jpg");
}

#[test]
fn a_directory_that_is_away_costs_no_file_and_repeats_none() {
    let desk = NodeWithWorkDir::new();
    desk.run("mkdir in; touch in/old");
    let watching = desk.start("watch in --quiet 0s -- 'echo {} >> all; cp {} {}.copy'");
    desk.until_said("waiting for new files", 1);
    // The second one looks like a mount point.
    for (round, instead) in [(1, "true"), (2, "mkdir in")] {
        desk.run(&format!("rc-node policy pause; touch in/a{round}"));
        until("it is submitted", PATIENCE, || {
            Some(taken(&desk)).filter(|all| all.contains(&format!("a{round}"))).ok_or_else(|| desk.log())
        });
        desk.run(&format!("mv in away; {instead}; touch away/b{round}; rc-node policy resume"));
        desk.until_said("its directory is away", round);
        desk.until_said("cannot read in: no such file or directory; waiting", 1);
        desk.run("test ! -e in || rmdir in; mv away in");
        desk.until_said(" done", 2 * round);
    }
    stop(watching);
    assert_eq!(desk.run("sort all; ls in"), "in/a1 in/a2 in/b1 in/b2 a1 a1.copy a2 a2.copy b1 b1.copy b2 b2.copy old");
    assert_eq!(taken(&desk), "in/a1 in/a2 in/b1 in/b2");
}

/// `bindfs` plays the share: what is written to `server` causes no notification in `in`, and `stat` is cached there.
#[test]
#[ignore = "needs root and bindfs"]
fn a_growing_file_on_a_share_is_taken_once() {
    let desk = NodeWithWorkDir::new();
    let mount = "bindfs -o attr_timeout=8,entry_timeout=8 server in";
    let can_mount = desk.say(&format!("mkdir server in; unshare --mount sh -ec '{mount}; umount in'")).code == 0;
    rc_rig::needs!(Root, Found("bindfs", can_mount));
    let script = format!(
        r#"{mount}; rc-node watch in --quiet 3s -- "wc -c < {{}} >> sizes" 2> log & trap "kill $!; umount -l in" EXIT
        said() {{ timeout 100 sh -c "until grep -q \"$1\" log; do sleep 0.1; done"; }}
        said waiting; for n in $(seq 70); do echo >> server/film; sleep 0.1; done; said "film done"
        umount -l in; touch server/late; {mount}; said "late done""#
    );
    desk.run(&format!("unshare --mount sh -ec '{script}'"));
    assert_eq!(desk.run("cat sizes"), "70 0");
}

/// `scan` writes two pages. Between them, it waits until `watch` has seen the open file.
const SCANNER: &str = r#"
    said() { timeout 100 sh -c "until grep -q \"$1\" log; do sleep 0.1; done"; }
    scan() { echo one; said "$1 waits: a program has it open"; echo two; }
"#;

#[test]
#[cfg(target_os = "linux")]
fn a_file_is_taken_when_its_writer_has_closed_it() {
    let desk = NodeWithWorkDir::new();
    let script = r#"mkdir in out; exec 3> in/early
        rc-node watch in --existing --quiet 0s --delete -- 'mv {} out/' 2> log 3>&- & trap "kill $!" EXIT
        scan early >&3; exec 3>&-; scan late > in/late
        said "early done"; said "late done"; grep -c submitted log; cat out/early out/late; ls in"#;
    assert_eq!(desk.run(&format!("{SCANNER}{script}")), "2 one two one two");
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs root and setpriv"]
fn the_file_of_another_user_is_taken_when_its_writer_has_closed_it() {
    rc_rig::needs!(Root, Program("setpriv"));
    let desk = NodeWithWorkDir::new();
    let script = r#"mkdir in out; touch in/scan; chown 4711 in/scan
        setpriv --bounding-set -lease rc-node watch in --quiet 1s -- 'cp {} out/' 2> log & trap "kill $!" EXIT
        said waiting; scan scan > in/scan; said "scan done"; grep -c submitted log; cat out/scan"#;
    assert_eq!(desk.run(&format!("{SCANNER}{script}")), "1 one two");
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "takes long"]
fn a_log_that_stays_open_is_taken_unless_the_command_may_delete_it() {
    let desk = NodeWithWorkDir::new();
    let script = r#"mkdir in out; exec 3> in/events; echo one >&3
        rc-node watch in --existing --quiet 0s --delete -- 'mv {} out/moved' 2> other 3>&- & deleting=$!
        until grep -q 'open for writing' other; do sleep 0.1; done; sleep 1
        rc-node watch in --existing --quiet 0s -- 'cp {} out/' 2> log 3>&- & trap "kill $! $deleting" EXIT
        said "events done"; echo two >&3; until grep -q two out/events; do sleep 0.1; done; ls in out"#;
    assert_eq!(desk.run(&format!("{SCANNER}{script}")), "in: events out: events");
}

#[test]
#[cfg(target_os = "linux")]
fn a_file_that_is_open_for_writing_is_not_deleted() {
    let desk = NodeWithWorkDir::new();
    let script = "exec 3> scan; echo one >&3; rc-node map --delete 'cp {} copy; rm {}' scan 2> log; echo two >&3";
    assert_eq!(desk.run(&format!("{script}; cat scan; grep -c 'open for writing' log")), "one two 1");
}
