//! The receipts and undo records of release 0.6.0 still count after an upgrade.

use super::since_0_3::run_in;
use super::{COMMANDS, old_cluster, upgrade};

#[test]
#[ignore = "compares with a release"]
fn its_receipts_prevent_a_second_delivery_and_allow_a_first_one() {
    let mut trio = old_cluster(&COMMANDS);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let jobs = "for name in fetched waiting; do (
            mkdir $name; cd $name; echo old > log
            rc-node wait $(rc-node exec --detach --name $name --here -- sh -c 'echo new >> log; echo made > made')
        ); done; cd fetched; rc-node attach fetched; echo mine > made";
    run_in(&dir, &trio.nodes[1], jobs);
    upgrade(&mut trio, &["barn"]);

    for (name, expected) in [("fetched", "log:old log:new made:mine\n"), ("waiting", "log:old log:new made:made\n")] {
        let fetch_twice = format!("cd {name}; rc-node attach {name}; rc-node attach {name}; grep . * | xargs");
        assert_eq!(run_in(&dir, &trio.nodes[1], &fetch_twice), expected, "{name}");
    }
}

#[test]
#[ignore = "compares with a release"]
fn an_undo_that_it_has_left_unfinished_is_finished() {
    let mut trio = old_cluster(&COMMANDS);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let failed_undo = "echo old | tee a b; rc-node map 'echo new > {}' a b; echo mine > a; ! rc-node undo";
    run_in(&dir, &trio.nodes[1], failed_undo);
    upgrade(&mut trio, &["barn"]);

    for (line, expected) in [("rm a; rc-node undo", "a:old b:old\n"), ("rc-node undo --redo", "b:new\n")] {
        assert_eq!(
            run_in(&dir, &trio.nodes[1], &format!("{{ {line}; }} >&2; grep -H . * | xargs")),
            expected,
            "{line}"
        );
    }
}

#[test]
#[ignore = "compares with a release"]
fn its_client_gets_the_output_of_a_command_that_empties_its_folder_once() {
    let mut trio = old_cluster(&COMMANDS);
    upgrade(&mut trio, &["barn"]);
    let dir = tempfile::tempdir().expect("a temporary directory");

    let exec = "rc-node exec --only-device barn --here -- sh -c 'date +%N; sleep 1; rm *; echo gone'";
    let script = format!("export HOME=$PWD; mkdir app; cd app; touch a b; {exec} | wc -l");
    assert_eq!(run_in(&dir, &trio.nodes[0], &script), "2\n");
}
