//! Originals on disks that are small or full, and under a wrong clock.

use super::with_mounts;
use crate::files::here::in_folder;
use rc_rig::settings::WRONG_CLOCK;

/// Starts a node whose own directories and `disk/work` are on a disk with 100 MiB beyond the 256 that it leaves free, and
/// keeps three originals of 20 MB there.
const NODE_ON_SMALL_DISK: &str = "mkdir disk; mount -t tmpfs -o size=356m none disk; mkdir disk/work disk/cache
    mkdir -p /var/cache/rc-node; mount --bind disk/cache /var/cache/rc-node; cd disk/work
    export RC_NODE_DATA_DIR=$PWD/../data RC_NODE_SOCKET=$PWD/../socket
    rc-node --allow command >&2 & trap 'kill $!; wait' EXIT
    until rc-node peers > /dev/null 2>&1; do sleep 0.1; done
    head -c 20000000 /dev/urandom | tee a b > c; rc-node map -j1 --name shrink 'truncate -s 9 {}' a b c
    kept() { rc-node undo --list | grep -o '[0-9.]* [A-Za-z]*B$'; }";

#[test]
#[ignore = "needs root"]
fn originals_go_only_for_lack_of_room_and_the_oldest_first() {
    rc_rig::needs!(Root);
    let script = "mkdir disk; mount -t tmpfs -o size=40m none disk; cd disk
        fill() {
            rc-node exec --here -- sh -c \"head -c $2 /dev/urandom > $1\" 2>&1 | grep -o '[0-9]* originals (\\|no space' || true
        }
        kept() { find .rc-node-backup -type f -printf '%s\\n' | sort -n | xargs; }
        for n in 1 2 3 4 5; do fill a ${n}500000; done; kept
        fill b 38000000; kept
        fill b 27000000; kept";
    let expected =
        "1500000 2500000 3500000 4500000\nno space\n1500000 2500000 3500000 4500000\n2 originals (\n3500000 4500000\n";
    assert_eq!(with_mounts(script), expected);
}

#[test]
#[ignore = "needs root"]
fn files_shrink_in_place_on_a_full_card_as_in_a_local_loop() {
    rc_rig::needs!(Root);
    // The second card has room for only one result at a time. The other commands must not take the notice.
    for (mebibytes, flags, notices) in [(60, "", "1"), (42, "", "1"), (42, "--no-backup", "0")] {
        let script = format!(
            "mkdir card; mount -t tmpfs -o size={mebibytes}m none card; cd card
            for n in $(seq 20); do head -c 2097152 /dev/urandom > $n.mp4; done
            while [ ! -e ../said.all ]; do rc-node exec -- true; done >&2 &
            rc-node map -j8 {flags} 'truncate -s 1500000 {{}}' *.mp4 2> ../said || true
            touch ../said.all; wait
            find . -maxdepth 1 -size 1500000c | wc -l
            grep -c 'can no longer be undone whole' ../said || true
            gone=$(sed -n 's/.* so \\([0-9]*\\) originals .*/\\1/p' ../said)
            [ -z \"$gone\" ] || test $((gone + $(find .rc-node-backup -type f | wc -l))) = 20"
        );
        assert_eq!(with_mounts(&script), format!("20\n{notices}\n"), "{mebibytes} MiB {flags}");
    }
}

#[test]
#[ignore = "needs root"]
fn a_job_names_the_flags_if_its_originals_take_much_room_and_if_it_has_to_stop() {
    rc_rig::needs!(Root);
    let script = "mkdir card; mount -t tmpfs -o size=30m none card; cd card
        head -c 2000000 /dev/urandom | tee a b > c
        rc-node map 'truncate -s 9 {}' a 2>&1 | grep -c -e --forget || true
        advice=$(rc-node map 'truncate -s 9 {}' b c 2>&1 | sed -n 's/.*take 3.8 MiB .* to delete them: //p')
        rc-node map 'truncate -s 40M {}' a 2>&1 | grep -c 'undo --forget.*--no-backup'
        rc-node exec --out big -- sh -c 'truncate -s 40M big' 2>&1 | grep -c 'undo --forget.*--no-backup'
        find . -size 2000000c | wc -l; $advice >&2; find . -size 2000000c | wc -l";
    assert_eq!(with_mounts(script), "0\n1\n1\n3\n1\n");
}

#[test]
#[ignore = "needs root and strace"]
fn a_copy_is_on_the_disk_before_its_original_is_replaced() {
    rc_rig::needs!(Root, Program("strace"));
    let script = r#"mkdir card; mount -t tmpfs -o size=8m none card; cd card; echo old | tee a > b
        strace -f -y -o ../calls -e trace=openat,fsync,syncfs,/^rename rc-node map -j1 'echo new > {}' a b
        sed -nE 's/.*undo\/[^\/]*\/([0-9]+)", .*O_CREAT.*/create-\1/p
            s/.*fsync.*undo\/[^\/]*\/([0-9]+|journal)>.*/sync-\1/p; /card/!s/.*syncfs\(.*/sync-disk/p
            s/.*rename.*[\/"]([ab])".*/replace-\1/p' ../calls | xargs"#;
    let order = with_mounts(script);
    for (copy, file) in [(1, "a"), (2, "b")] {
        let (_, later) = order.split_once(&format!("create-{copy}")).expect(&order);
        let (between, _) = later.split_once(&format!("replace-{file}")).expect(&order);
        let is_synced = |name: &str| between.contains("sync-disk") || between.contains(&format!("sync-{name}"));
        assert!(is_synced(&copy.to_string()) && is_synced("journal"), "{order}");
    }
}

#[test]
#[ignore = "needs root"]
fn a_run_is_undone_whatever_its_size() {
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
            let clock = format!("env '{WRONG_CLOCK}' FAKETIME={shift} NO_FAKE_STAT=1");
            place.ok(&format!("cd two; {clock} rc-node exec --here -- mktemp XXXX"));
        }
        assert_eq!(place.ok("rc-node undo --list | wc -l; cd one; rc-node undo; cat a"), "5\nrestored a\nold\n");
    });
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn the_node_evicts_originals_only_for_the_users_own_job_which_says_so() {
        rc_rig::needs!(Root);
        let script = format!(
            "{NODE_ON_SMALL_DISK}
        fill='for n in $(seq $0); do head -c 10000000 /dev/zero; sleep 0.2; done > big; sleep 2; rm big'
        rc-node schedule add runaway @yearly --max-retries 0 -- sh -c \"$fill\" 40 >&2
        ! rc-node wait $(rc-node schedule run runaway) >&2; kept
        head -c 50000000 /dev/urandom > ../../input
        rc-node blob put ../../input 2>&1 | grep -o 'so 1 original'; kept
        rc-node exec -- sh -c \"$fill\" 22 2>&1 | grep -o 'so 1 original'; kept"
        );
        assert_eq!(with_mounts(&script), "57.2 MiB\nso 1 original\n38.1 MiB\nso 1 original\n19.1 MiB\n");
    }
}
