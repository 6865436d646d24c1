//! Originals on disks that are small or full, and under a wrong clock.

use super::with_mounts;
use crate::here::in_folder;

#[test]
#[ignore = "needs root"]
fn only_the_runs_before_the_latest_stay_within_a_share_of_the_disk() {
    rc_rig::needs!(Root);
    let script = "mkdir disk; mount -t tmpfs -o size=40m none disk; cd disk
        fill() { rc-node exec --here -- sh -c \"head -c $2 /dev/urandom > $1\"; }
        kept() { find .rc-node-backup -type f | wc -l; }
        for n in 1 2 3 4 5; do fill a 1500000; done; kept
        fill a 5000000; fill a 1; kept
        fill b 35000000; find .rc-node-backup -type f -printf '%s\\n' | sort -n | xargs
        fill c 6000000; kept";
    assert_eq!(with_mounts(script), "3\n3\n1500000 5000000\n0\n");
}

#[test]
#[ignore = "needs root"]
fn a_run_whose_results_need_the_room_of_its_originals_says_so() {
    rc_rig::needs!(Root);
    let script = "mkdir disk; mount -t tmpfs -o size=10m none disk; cd disk; head -c 2000000 /dev/urandom | tee a b > c
        rc-node map -j1 'head -c 2000000 /dev/zero > {}' a b c 2> ../said
        grep -c 'can no longer be undone whole' ../said";
    assert_eq!(with_mounts(script), "1\n");
}

#[test]
#[ignore = "needs root"]
fn the_latest_run_of_each_folder_is_undone_whatever_its_size() {
    rc_rig::needs!(Root);
    let script = "mkdir card; mount -t tmpfs -o size=30m none card; cd card; mkdir may june
        for photo in may/1 may/2 may/3 june/1 june/2 june/3; do head -c 3000000 /dev/urandom > $photo; done
        cksum */* > ../sums
        for month in may june; do (cd $month; rc-node map 'truncate -s 9 {}' *); done
        rc-node undo --list | grep -c ' 8.6 MiB$'
        for month in may june; do (cd $month; for n in 1 2 3; do rc-node undo >&2; done); done
        cksum */* | cmp - ../sums";
    assert_eq!(with_mounts(script), "2\n");
}

#[test]
#[ignore = "needs root"]
fn an_undo_leaves_a_result_that_it_cannot_keep() {
    rc_rig::needs!(Root);
    // A file with two names is restored in place, so its result has to be copied.
    let script = "mkdir disk; mount -t tmpfs -o size=8m none disk; mkdir disk/store disk/work
        mkdir -p $RC_NODE_DATA_DIR/undo; mount --bind disk/store $RC_NODE_DATA_DIR/undo; cd disk/work
        echo old > a; ln a ../twin
        rc-node map 'head -c 2000000 /dev/zero > {}' a; head -c 5000000 /dev/zero > ../filler
        rc-node undo 2>&1 | grep -c 'a stays: its present version cannot be kept'; wc -c < a
        rc-node undo --no-backup; cat a";
    assert_eq!(with_mounts(script), "1\n2000000\nrestored a\nold\n");
}

#[test]
#[ignore = "needs root"]
fn cached_files_give_way_before_originals() {
    rc_rig::needs!(Root);
    // A node leaves 256 MiB free.
    let script = "mkdir disk; mount -t tmpfs -o size=356m none disk; mkdir disk/work; cd disk/work
        export RC_NODE_DATA_DIR=$PWD/../data RC_NODE_SOCKET=$PWD/../socket
        rc-node --allow command >&2 & trap 'kill $!; wait' EXIT
        until rc-node peers > /dev/null 2>&1; do sleep 0.1; done
        head -c 20000000 /dev/urandom > photo; rc-node map 'truncate -s 9 {}' photo
        for n in 1 2 3 4 5 6 7 8; do
            head -c 15000000 /dev/urandom > ../../input; rc-node exec --in ../../input:input -- true
        done
        rc-node undo; wc -c < photo";
    assert_eq!(with_mounts(script), "restored photo\n20000000\n");
}

#[test]
#[ignore = "needs faketime"]
fn a_wrong_clock_expires_nothing() {
    rc_rig::needs!(Program("faketime"));
    in_folder(|place| {
        place.ok("mkdir one two; cd one; echo old > a; rc-node map 'echo new > {}' a");
        for shift in ["+9d", "-9d", "+20y", "+0"] {
            place.ok(&format!("cd two; NO_FAKE_STAT=1 faketime -f {shift} rc-node exec --here -- mktemp XXXX"));
        }
        assert_eq!(place.ok("rc-node undo --list | wc -l; cd one; rc-node undo; cat a"), "5\nrestored a\nold\n");
    });
}
