//! `map -r` and `--to`. The oracle is a loop in the local shell.

use crate::map::jobs::{counts, start};
use crate::trio::{PATIENCE, Trio};
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use std::fs;

/// Makes the directory `in`: six texts, and files that `-r in --include '*.txt'` leaves out.
pub const TREE: &str = r#"
    mkdir -p in/a/b "in/it's here" in/a/@eaDir 'in/#recycle' in/.git in/empty
    for name in x a/x a/b/x a/b/-y "it's here/z z" 'a/$(ü)' a/@eaDir/x '#recycle/x' .git/x .hidden; do
        echo "text of $name" >"in/$name.txt"
    done
    echo picture >in/a/cover.jpg"#;
pub const UPPER: &str = "'tr a-z A-Z <{} >{.}.up && echo {}'";
/// Compares the directory `out` with the results of [`UPPER`] in a loop.
pub const EQUALS_LOOP: &str = r#"
    rm -rf local
    (cd in; find . -name '[.@#]?*' -prune -o -name '*.txt' -print) | while read -r name; do
        mkdir -p "local/${name%/*}"
        tr a-z A-Z <"in/$name" >"local/${name%.txt}.up"
    done
    diff -r local out"#;

#[test]
fn the_results_mirror_the_tree_and_only_new_and_changed_files_are_done_again() {
    let trio = Trio::shared();
    let place = Workplace::new(&trio.nodes[0]);
    let map = format!("rc-node map --resume -r in --include '*.txt' --to out {UPPER} >done; sort done");
    place.ok(&format!("{TREE}; cp -a in before"));

    assert_eq!(place.ok(&map).lines().count(), 6);
    place.ok(&format!("{EQUALS_LOOP}; diff -r before in"));
    assert_eq!(place.ok(&map), "");

    place.ok("echo other >in/a/x.txt; mkdir in/c; echo new >in/c/n.txt; rm out/x.up");
    assert_eq!(place.ok(&map), "in/a/x.txt\nin/c/n.txt\nin/x.txt\n");
    place.ok(EQUALS_LOOP);
}

#[test]
fn results_inside_the_tree_are_not_taken_for_its_files() {
    let trio = Trio::shared();
    let place = Workplace::new(&trio.nodes[0]);
    place.ok("mkdir -p in/a in/b; echo 1 >in/a/x; echo 2 >in/b/x; ln -s .. in/a/loop");

    for (flags, expected) in [
        ("--to in/z --exclude b", "in/a/x in/b/x in/z/a/x.copy"),
        ("--exclude z", "in/a/x in/a/x.copy in/b/x in/b/x.copy in/z/a/x.copy"),
    ] {
        for _ in 0..2 {
            let found =
                place.ok(&format!("rc-node map --resume -r in {flags} 'cp {{}} {{}}.copy'; find in -type f | sort"));
            assert_eq!(found.trim().replace('\n', " "), expected, "{flags}");
        }
    }
    place.fails("rc-node map -r in --to nas: cat", "DEVICE:/");
    assert!(place.run("rc-node map -r in --include txt cat").err.contains("no file"));
    place.fails("rc-node map -r nothing cat", "nothing");
    place.fails("rc-node map -r in --to in/a/x cat", "in/a/x");
}

#[test]
fn an_archived_file_survives_a_new_one_of_its_name() {
    let trio = Trio::shared();
    let place = Workplace::new(&trio.nodes[0]);
    for (dir, rest) in [
        ("moved", "--delete gzip"),
        ("named", "--delete 'gzip <{} >{}.gz; rm {}'"),
        ("kept", "'gzip -k'"),
        ("copied", "'gzip <{} >$TMPDIR/z; mv -n $TMPDIR/z {}.gz'"),
    ] {
        let map = format!("rc-node map --resume -r inbox --to archive {rest}; rm -f inbox/a");
        place.ok(&format!("mkdir -p {dir}/inbox; cd {dir}; echo first >inbox/a; {map}; echo second >inbox/a; {map}"));
        assert_eq!(
            place.ok(&format!("cd {dir}/archive; cat .rc-node-backup/* a.gz | gunzip")),
            "first\nsecond\n",
            "{dir}"
        );
    }
}

#[test]
#[ignore = "needs sandbox level 2"]
fn all_that_a_walk_leaves_out_is_counted_and_can_be_included() {
    crate::map::originals::alone(|place| {
        place.ok(&format!("{TREE}; mkdir far; echo a >far/a.txt; ln -s ../far in/link"));
        let said = place.run("rc-node map -r in --include '*.txt' cat").err;
        let counts =
            "1 hidden file (see --hidden), 3 hidden or system directories (see --hidden), 1 file by pattern, 1 link";
        assert!(said.contains(counts), "{said}");
        assert_eq!(
            place.ok("rc-node map -r in -r in/link --hidden echo | sort"),
            place.ok("find -L in -type f | sort")
        );
    });
}

#[test]
#[ignore = "needs sandbox level 2"]
fn an_endless_list_is_refused() {
    crate::map::originals::alone(|place| {
        place.fails("touch y; yes | rc-node map 'sleep 600; cat'", "more than 5,000,000 names");
        place.fails("rc-node map --detach -0 cat </dev/zero", "more than 5,000,000 names");
        place.fails("rc-node map cat </dev/zero", "longer than 32 KiB");
    });
}

mod slow {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    #[ignore = "needs much CPU time"]
    fn a_hundred_thousand_files_begin_at_once_and_take_little_memory() {
        let trio = Trio::start(&["--allow", "command"]);
        let place = Workplace::new(&trio.nodes[0]);
        place.ok("for dir in $(seq 100); do mkdir -p in/$dir; (cd in/$dir; seq 1000 | xargs touch); done");

        let mut map = start(&place, "rc-node map --name all -j 2 -r in --to out 'sleep 0.2; cp {} {}.copy'");
        counts(&trio.nodes[1], "all", &[("/total", 100_000), ("/by_status/running", 2)]);
        until("a result", PATIENCE, || {
            fs::metadata(place.here.join("out/1/1.copy")).map_err(|error| error.to_string())
        });
        let status = fs::read_to_string(format!("/proc/{}/status", map.id())).expect("it runs");
        map.kill().expect("it runs");
        map.wait().expect("a child");

        let kib =
            status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.split_whitespace().next()?.parse().ok());
        assert!(kib.is_some_and(|kib: u64| kib < 24 << 10), "{status}");
    }
}
