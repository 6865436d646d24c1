//! A library as people keep it: on a disk of its own, with ACLs or without case, and changed between two runs of
//! `map --resume`. The oracle is a second such disk, on which a loop does each file once.

use super::number;
use crate::map::originals::alone;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, RngSeed, TestRunner};

const COMMANDS: [&str; 7] = [
    "sed -i s/^/x/ {}",
    "echo more >> {}",
    "mv {} {.}.jpg; true",
    "mkdir -p {.}.d/empty; cat {} > {.}.d/copy",
    "cat {} > {.}.txt",
    "gzip -n {}",
    "sed s/^/x/ {} > {.}.new; rm {}; mv {.}.new {.}.Jpg",
];
/// Functions of [`PRELUDE`].
const EVENTS: [&str; 7] = ["run", "add", "rename_albums", "rename_library", "copy_albums", "unplugged", "detached"];

/// Each disk is mounted at `disks/NAME`, and plugged in at `NAME`.
const PRELUDE: &str = r#"
    set -e; n=0; lib=lib
    mkdir -p disks/loop disks/map loop map
    trap 'umount -lq loop map disks/* || true' EXIT
    plug() { mount --bind disks/$1 $1; }
    for disk in loop map; do format disks/$disk; plug $disk; mkdir $disk/lib; done

    both() { n=$((n + 1)); for disk in loop map; do (cd $disk/$lib; eval "$1"); done; }
    add() {
        both 'mkdir a$n; for i in 1 2; do echo photo $n $i > a$n/P$i.JPG; done; echo old > a$n/P1.txt; share a$n/P1.*'
        for file in loop/$lib/a$n/*.JPG; do sh -c "$SCRIPT" sh $file; done
    }
    rename_albums() { both 'for album in *; do mv $album $album-$n; done'; }
    copy_albums() { run; both 'for album in *; do cp -r $album $album-$n; rm -r $album; done'; }
    rename_library() { both 'cd ..; mv $lib lib$n'; lib=lib$n; }
    job() { rc-node map --resume --delete --include '*.JPG' "$@" "$LINE"; }
    run() { (cd map/$lib; job -r .); }
    away() { umount map; if "$@"; then exit 9; fi; rmdir map; mkdir map; plug map; }
    unplugged() { run; away job -r map; }
    detached() { run; add; id=$(job --detach -r map) || test $? = 7; away rc-node attach $id; rc-node attach $id; }
    list() { (cd $1; find . -name .rc-node-backup -prune -o -print | sort -f | while read -r name; do describe "$name"; done); }
    check() { run; list loop >expected; list map | diff -U9 expected -; }
"#;

/// `disk` defines the functions `format`, `share` and `describe`.
fn compare(disk: &str) {
    alone(|place| {
        let rng_seed = RngSeed::Fixed(number("RC_DIFFERENTIAL_SEED", 1).into());
        let cases = number("RC_DIFFERENTIAL_CASES", 1).div_ceil(20);
        let config = Config { cases, rng_seed, max_shrink_iters: 0, failure_persistence: None, ..Config::default() };
        let stories = proptest::array::uniform7(proptest::collection::vec(select(&EVENTS[..]), 2..4));

        let ran = TestRunner::new(config).run(&stories, |stories| {
            for (line, events) in COMMANDS.into_iter().zip(stories) {
                let events = events.join("; ");
                let story = format!("{disk}{PRELUDE} add; check; {events}; check");
                let mut shell = place.command("cd $(mktemp -d -p .); unshare --mount sh -c \"$STORY\"");
                let script = line.replace("{}", "$1").replace("{.}", "${1%.*}");
                shell.envs([("STORY", &*story), ("LINE", line), ("SCRIPT", &script)]);

                let said = rc_rig::device::finish(shell, b"");
                prop_assert!(said.code == 0, "{line}\n{events}\n{}{}", said.err, said.out);
            }
            Ok(())
        });
        ran.unwrap_or_else(|error| panic!("{error}"));
    });
}

#[test]
#[ignore = "needs root, setfacl and sandbox level 2"]
fn a_shared_library_ends_as_after_a_loop() {
    rc_rig::needs!(Root, Program("setfacl"));
    compare(
        r#"
        format() { mount -t tmpfs -o mode=2770 tmpfs $1; setfacl -d -m g:100:rwx,o::- $1; }
        share() { setfacl -m u:1001:rw "$@"; }
        describe() { getfacl -n "$1"; test -d "$1" || cksum "$1"; }"#,
    );
}

#[test]
#[ignore = "needs root, mkfs.exfat, mount.exfat-fuse, FUSE and loop devices and sandbox level 2"]
fn so_does_one_on_a_disk_that_ignores_case() {
    let has_devices = ["/dev/fuse", "/dev/loop-control"].iter().all(|path| std::path::Path::new(path).exists());
    rc_rig::needs!(
        Root,
        Program("mkfs.exfat"),
        Program("mount.exfat-fuse"),
        Found("FUSE and loop devices", has_devices)
    );
    compare(
        r#"
        format() { truncate -s 8M ${1#*/}.img; mkfs.exfat ${1#*/}.img >&2; mount -t exfat-fuse -o loop ${1#*/}.img $1 >&2; }
        share() { :; }
        describe() { test -d "$1" || cksum "$1" | tr A-Z a-z; }"#,
    );
}
