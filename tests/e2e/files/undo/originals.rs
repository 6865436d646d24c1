//! Originals are found after a move, copied out, and deleted.

use super::with_mounts;
use crate::files::here::{in_folder, says};

const SPOIL: &str = "spoil() { (mkdir -p $1; cd $1; echo old > a; rc-node map --name $2 'echo spoilt > {}' a); }";

#[test]
fn a_run_is_undone_where_its_folder_is_now() {
    in_folder(|place| {
        for script in [
            "spoil trip one; mv trip rome; cd rome; rc-node undo; rc-node undo; rc-node undo",
            "spoil year/may two; mv year 2024; cd 2024; rc-node undo two; cd may",
            "spoil inbox three; mv inbox june; mkdir inbox; cd june; rc-node undo three; rmdir ../inbox",
            "spoil here four; cp -pR here there; rm -r here; cd there; rc-node undo",
            "spoil back five; cp -R back saved; rm -r back; mv saved back; cd back; rc-node undo",
            "mkdir gone; (cd gone; echo old > a; rc-node exec --here -- rm a)
                cp -pR gone saved; rm -r gone; mv saved gone; cd gone; rc-node undo",
            "mkdir sub; echo old > sub/a; rc-node map 'echo spoilt > {}' sub/a; mv sub other; cd other; rc-node undo",
        ] {
            assert_eq!(place.ok(&format!("set -e; {SPOIL}; {{ {script}; }} >&2; cat a")), "old\n", "{script}");
        }
    });
}

#[test]
fn neither_a_copy_nor_a_successor_is_taken_for_the_folder() {
    in_folder(|place| {
        place.ok(&format!("{SPOIL}; spoil inbox job; cp -pR inbox copy"));
        place.fails("cd copy; rc-node undo", "nothing to undo");
        place.fails("mv inbox april; cd copy; rc-node undo", "nothing to undo");

        place.ok("mkdir -p far/away; mv april far/away/may; mkdir inbox");
        place.fails("cd inbox; rc-node undo job", "the original of a is /");
        assert_eq!(place.ok("rc-node undo job --to out; cat out/a copy/a; ls inbox"), "wrote out/a\nold\nspoilt\n");
    });
}

#[test]
#[ignore = "needs root and setfacl"]
fn a_disk_at_another_mount_point_gets_its_files_back_with_their_attributes() {
    rc_rig::needs!(Root, Program("setfacl"));
    let script = "mkdir -p card media/other; mount -t tmpfs none card; mkdir card/photos; cd card/photos
        echo small > a; echo gone > b; head -c 2000000 /dev/urandom > c; setfacl -m u:4711:r a b c
        state() { cksum *; getfacl *; }; before=$(state)
        rc-node exec --name job --here -- sh -c 'truncate -s 1 a c; rm b'
        cd ../..; mount --move card media/other
        rc-node undo job 2>&1 | grep -c 'originals were kept in .*/.rc-node-backup/.undo/'
        cd media/other/photos; rc-node undo; test \"$(state)\" = \"$before\"";
    assert_eq!(with_mounts(script), "1\nrestored a\nrestored b\nrestored c\n");
}

#[test]
#[ignore = "needs root and exFAT"]
fn a_card_without_hard_links_and_exact_dates_is_listed_and_undone() {
    rc_rig::needs!(Root, Program("mkfs.exfat"), Program("mount.exfat-fuse"));
    let script = "truncate -s 30M image; mkfs.exfat image >&2; mkdir card; mount -o loop -t exfat-fuse image card
        trap \"cd /; umount $PWD/card\" EXIT; cd card; head -c 2M /dev/urandom | tee a > b; before=$(cksum a b)
        rc-node map --name first 'truncate -s 9 {}' a b; rc-node undo --list | grep -c ' 4.0 MiB$'
        { rc-node undo; rc-node undo; rc-node map 'echo > {}' a; rc-node undo; rc-node undo first; } >&2
        test \"$(cksum a b)\" = \"$before\"";
    assert_eq!(with_mounts(script), "1\n");
}

#[test]
fn originals_are_copied_out_without_replacing_a_file() {
    in_folder(|place| {
        place.ok("mkdir d; echo a > d/a; echo b > b; echo 1 > log
            rc-node exec --here -- sh -c 'echo new > d/a; rm b; echo 2 >> log; touch made'
            mkdir out; echo mine > out/b; rc-node undo --dry-run --to none; test ! -e none");
        for _ in 0..2 {
            let copies = place.ok("rc-node undo --to out >&2; grep -r . out | LC_ALL=C sort | xargs");
            assert_eq!(copies, "out/b.~1~:b out/b:mine out/d/a:a out/log:1\n");
        }
        assert_eq!(place.ok("cat d/a; rc-node undo >&2; cat d/a"), "new\na\n");
        place.fails("rc-node undo --to results", "--redo --to");
        assert_eq!(place.ok("rc-node undo --redo --to results >&2; cat results/d/a"), "new\n");
    });
}

#[test]
fn forgetting_deletes_the_originals_and_backups_of_one_job() {
    in_folder(|place| {
        place.ok("mkdir d; echo other > d/gone; rc-node exec --here -- rm d/gone
            echo PLANTED | tee edited unseen d/gone d/target; ln -s d/target link; yes PLANTED | head -n 200000 > large
            rc-node exec --name first --out unseen --out link -- sh -c 'echo new | tee unseen link'
            rc-node exec --here -- sh -c 'echo new > edited; rm large d/gone'");
        let copies = || place.ok("grep -rl PLANTED . $RC_NODE_DATA_DIR/undo | sort");
        let before = copies();
        place.ok("rc-node undo --forget --dry-run");
        assert!(before.lines().count() >= 5 && copies() == before, "{before}");

        place.ok("rc-node undo --forget && rc-node undo --forget first");
        assert_eq!(copies(), "");
        assert_eq!(place.ok("cat edited .rc-node-backup/d/*; rc-node undo --list | grep -c ."), "new\nother\n1\n");
    });
}

#[test]
fn a_repeated_undo_finishes_a_failed_one_and_both_are_redone_together() {
    in_folder(|place| {
        let after = |line: &str| place.ok(&format!("{line} >&2; cat a b | xargs"));
        place.ok("echo old | tee a b; rc-node map 'echo new > {}' a b; echo mine > a");
        for _ in 0..2 {
            place.fails("rc-node undo", "a stays: it was edited since");
            assert_eq!(after("true"), "mine old\n");
        }
        assert_eq!(after("echo new > a; rc-node undo"), "old old\n");
        assert_eq!(after("rc-node undo"), "new new\n");

        place.fails("echo mine > a; rc-node undo", "a stays");
        assert_eq!(after("rc-node undo --redo"), "mine new\n");
    });
}

#[test]
fn advice_still_means_its_run_after_a_later_one() {
    in_folder(|place| {
        let said = place.run("echo text > a; rc-node exec --here -- truncate -s 0 a");
        let advice = said.err.lines().find_map(|line| line.split_once("to take the run back: ")).expect("advice").1;
        place.ok("rc-node exec --here -- sh -c 'sleep 0.1; cp a program'");
        assert_eq!(says(place, advice, &["rebuild any that were made from its results: program\n"]), "restored a\n");
    });
}

#[test]
fn an_original_comes_back_with_the_writes_of_a_program_that_had_it_open() {
    in_folder(|place| {
        for (write, content) in [("echo two >&3", "one\ntwo\n"), ("echo 1 > /dev/fd/3", "1\n")] {
            let script = format!(
                "rm -rf a out; exec 3> a; echo one >&3; rc-node map 'sed -i s/one/spoilt/ {{}}' a; {write}
                rc-node undo --to out >&2; rc-node undo >&2; cat out/a a"
            );
            assert_eq!(place.ok(&script), content.repeat(2));
        }
    });
}
