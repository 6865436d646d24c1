//! `map` destroys no content that its command did not have, or whose results are not all here.

use crate::trio::device;
use rc_rig::shell::Workplace;

/// Runs a test with one node.
pub fn alone(test: impl FnOnce(&Workplace<'_>)) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    rc_rig::needs!(SandboxLevel(2, node.sandbox_level()));
    test(&Workplace::new(&node));
}

#[test]
#[ignore = "needs sandbox level 2"]
fn an_edit_that_keeps_length_and_date_stays() {
    alone(|place| {
        for command in ["sed -i s/^/x/ {}", "rm {}"] {
            place.ok(&format!(
                "echo old >a; touch -r a date; rc-node map --detach --delete '{command}' a >id || test $? = 7"
            ));
            let said = place.run("echo new >a; touch -r date a; rc-node attach $(cat id)");
            assert!(said.err.contains("changed") && place.ok("cat a") == "new\n", "{said:?}");
        }
    });
}

#[test]
#[ignore = "needs sandbox level 2"]
fn an_original_outlasts_a_second_name_and_a_result_that_stays_away() {
    alone(|place| {
        place.ok("mkdir in; ln -s in same; echo 1 >in/a; rc-node map --delete 'mv {} same/{/}' in/a; grep 1 in/a");
        place.ok("rc-node map 'cp {} ~/.old; echo 2 >{}' in/a; grep 2 in/a; rc-node undo; grep 1 in/a");
    });
}

#[test]
#[ignore = "needs sandbox level 2"]
fn a_result_that_stays_on_the_device_is_not_done_whatever_is_printed() {
    alone(|place| {
        place.ok("echo 1 >a.wav; echo 'mv $1 /tmp/x' >move.sh");
        for command in [
            "cp {} /tmp/{.}.opus",
            "cp {} /tmp",
            "mkdir ~/Opus; mv {} ~/Opus/{.}.opus",
            "mv {} /dev/shm/",
            "sh move.sh {}",
        ] {
            for print in ["echo a", "echo a >&2", "echo a >>log 2>{}.err"] {
                place.fails(
                    &format!("rc-node map --delete --no-backup '{print}; {command}' a.wav"),
                    "was written on the device",
                );
            }
        }
        for dir in ["~", "/tmp", "/dev/shm"] {
            assert_eq!(place.ok(&format!("rc-node map 'sort {{}} >{dir}/{{.}}; uniq {dir}/{{.}}' a.wav")), "1\n");
        }
    });
}

#[test]
#[ignore = "needs sandbox level 2"]
fn a_file_under_a_new_name_is_not_changed_again() {
    alone(|place| {
        let map = "rc-node map --resume -r in 'sed -i s/^/x/ {}'";
        assert_eq!(place.ok(&format!("mkdir in; echo 1 >in/a; {map}; cp in/a in/b; rm in/a; {map}; cat in/b")), "x1\n");

        let watch = "rc-node watch in --existing --quiet 0s -- 'echo 2 >>{}' 2>log & trap \"kill $!\" EXIT
            await() { until grep -q \"$1\" log; do kill -0 $!; sleep 0.1; done; }
            await 'b done'; mv in/b in/c; await 'c is skipped'; touch in/d; await 'd done'; cat in/c";
        assert_eq!(place.ok(watch), "x1\n2\n");
    });
}

#[test]
#[ignore = "needs sandbox level 2"]
fn results_wait_for_a_folder_that_was_renamed() {
    alone(|place| {
        place.ok("mkdir in; echo 1 >in/a; rc-node map --detach 'cp {} {}.o' in/a >id || test $? = 7; mv in away");
        place.fails("rc-node attach $(cat id)", "its directory in was renamed");
        assert_eq!(place.ok("mv away in; rc-node attach $(cat id); cat in/a.o"), "1\n");
    });
}

#[test]
#[ignore = "needs sandbox level 2"]
fn jobs_on_one_library_give_each_other_no_work() {
    alone(|place| {
        let night = "for mark in a b c; do rc-node map --resume -r in \"sed -i s/^/$mark/ {}\"; done; cat in/f";
        assert_eq!(
            place.ok(&format!("mkdir in; echo 1 >in/f; {night}; {night}; echo 22 >in/f; {night}")),
            "cba1\ncba1\ncba22\n"
        );
    });
}

#[test]
#[ignore = "needs sandbox level 2"]
fn attach_does_not_repeat_what_another_run_has_done() {
    alone(|place| {
        let job = "-r in 'sed -i s/^/x/ {}'";
        place.ok(&format!("mkdir in; echo 1 >in/a; rc-node map --detach {job} >id || test $? = 7; echo mine >in/a"));
        place.fails("rc-node attach $(cat id)", "in/a");
        assert_eq!(place.ok(&format!("rc-node map --resume {job}; rc-node attach $(cat id); cat in/a")), "xmine\n");
    });
}
