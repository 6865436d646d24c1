//! `map` and `watch` with directories and data.

use crate::files::kept_files::{NodeWithWorkDir, stop};
use insta::assert_snapshot;

#[test]
fn directories_are_worked_on_as_by_a_loop_in_the_shell() {
    let desk = NodeWithWorkDir::new();
    let line = "cat $d/sub/* | sh tools/count > $d.sum; sed -i s/^/x/ $d/sub/*; rm $d/o*; echo 1 > $d/$(echo .rc)";
    desk.run(
        "mkdir -p here/tools 'here/a 1/sub' here/b/sub; cd here; echo 'wc -c' > tools/count; ln -s sub b/link
        for d in 'a 1' b; do for n in $(seq 60); do echo $n > \"$d/sub/$n\"; done; touch \"$d/old\" \"$d/.rc\"; done
        cp -a . ../there",
    );
    desk.run(&format!("cd here; for d in 'a 1' b; do {}; done", line.replace("$d", "\"$d\"")));
    let map = format!("rc-node map --delete --no-backup --in '{{}}' --in tools '{}' 'a 1' b", line.replace("$d", "{}"));
    desk.run(&format!("cd there; {map}; diff -r --no-dereference . ../here"));
    let renamed = "cd there; mkdir -p t; echo other > t/count; rc-node map --in tools:t --in tools:u 'cat t/count u/count; : {}' b.sum";
    assert_eq!(desk.run(renamed), "wc -c wc -c");
    let said = desk.say("cd there; rc-node map 'ls {}' b");
    assert!(said.code == 1 && said.err.contains("is a directory; to send it, add --in '{}'"), "{said:?}");
    let said = desk.say("cd there; rc-node map 'ls tools; : {}' b.sum");
    assert!(said.err.contains("to send all of it, add --in tools"), "{said:?}");
    assert_eq!(
        desk.run("cd there; rc-node map --in '{//}' 'ls {//} | wc -l' b/sub/1 b/sub/2 2>&1 | grep -v done"),
        "60 60"
    );
}

#[test]
fn a_file_of_a_directory_that_all_commands_change_loses_nothing() {
    let desk = NodeWithWorkDir::new();
    desk.run("touch a b c; echo 0 > log; echo 0 > all; echo 'echo $1 >> log' > add");
    desk.run("rc-node map --in . 'sh add {}; echo {} >> all' a b c");
    assert_eq!(desk.run("sort log; sort all; ls -A"), "0 a b c 0 a b c a add all b c log");
    let said = desk.say("echo 'echo same >> new' > add; rc-node map --in . 'sh add {}' a b");
    assert!(said.err.contains("several commands have created new"), "{said:?}");
}

#[test]
fn a_result_is_not_undone_by_another_name_of_its_file() {
    let desk = NodeWithWorkDir::new();
    desk.run(
        "echo new > a; echo old > b; ln b c; echo old > d; ln d e; rc-node map --in . 'cat {} > b; cat {} >> d' a",
    );
    assert_eq!(desk.run("cat b c d e"), "new new old new old new");
}

#[test]
fn resuming_notices_a_changed_directory_but_not_its_own_results() {
    let desk = NodeWithWorkDir::new();
    desk.run("mkdir lib; echo 1 > lib/x; echo 1 > lib/y; echo old > a.out; echo tmp > .rcignore; touch a b");
    let map = "rc-node map --resume --in . 'cat lib/* > {}.out; echo {}' a b -k 2>&1 | grep 'runs again\\|^.$' || true";
    let mut said = Vec::new();
    for change in ["true", "touch lib/x tmp", "echo 2 > lib/x", "rm lib/y", "touch lib/z", "chmod +x lib/z", "true"] {
        said.push(format!("{change}: {}", desk.run(&format!("{change}; {map} "))));
    }
    assert_snapshot!(said.join("\n"), @"
    true: a b
    touch lib/x tmp: 
    echo 2 > lib/x: rc-node: lib/x has changed, so the command runs again a b
    rm lib/y: rc-node: lib/y is gone, so the command runs again a b
    touch lib/z: rc-node: lib/z is new, so the command runs again a b
    chmod +x lib/z: rc-node: lib/z has changed, so the command runs again a b
    true: 
    ");
    assert_eq!(desk.run("cat a.out b.out"), "2 2");
}

#[test]
fn resuming_never_changes_a_directory_twice() {
    let desk = NodeWithWorkDir::new();
    desk.run("mkdir a b; echo 1 > a/x; echo 2 > b/x; touch a/old b/old");
    let map = "rc-node map --resume --delete --in '{}' 'sed -i s/^/x/ {}/x; rm {}/old' a b";
    desk.run(&format!("{map}; {map}; touch b/new"));
    let said = desk.say(map);
    assert!(said.code == 1 && said.err.contains("changed it in place, and b/new is new"), "{said:?}");
    assert_eq!(desk.run("cat a/x b/x; ls a"), "x1 x2 x");
}

#[test]
fn a_directory_is_read_once_and_a_home_directory_is_not_sent_unasked() {
    let desk = NodeWithWorkDir::new();
    desk.run("touch a b c; mkfifo pipe");
    desk.run("echo 'tasks: {a: {task_type: command, payload: {argv: [ls], in: [.]}}}' > f.yaml");
    let verbs = ["map --in . ls a b c", "batch submit --array 1-3 --in . -- echo", "flow run f.yaml"];
    for verb in verbs {
        let said = desk.say(&format!("HOME=$PWD rc-node {verb}"));
        assert!(said.code == 2 && said.err.contains("is your home directory"), "{verb}: {said:?}");
    }
    assert_eq!(desk.run("rc-node blob ls -o id; rc-node ps -o id"), "");
    for verb in ["map --yes --in . ls a b c", "batch submit --array 1-3 --yes --in . -- echo", "flow run --yes f.yaml"]
    {
        // Each walk names the pipe.
        let said = desk.say(&format!("HOME=$PWD rc-node {verb}"));
        assert_eq!((said.code, said.err.matches("pipe does not go along").count()), (0, 1), "{verb}: {said:?}");
    }
}

#[test]
fn data_is_read_in_place_and_counts_for_resuming() {
    let desk = NodeWithWorkDir::new();
    desk.run("mkdir photos; echo 1 > photos/a; echo 2 > photos/b; echo m > model; echo 3 > a.idx; echo 4 > b.idx");
    let map = "rc-node map -k --resume --data photos --data model --data '{/}.idx' \
               'cat {} model {/}.idx; test -z \"$(stat -Lc %A model photos/a {/}.idx | grep w)\"' photos/a photos/b";
    assert_eq!(desk.run(map), "1 m 3 2 m 4");
    assert_eq!(desk.run(map), "");
    let said = desk.say("rc-node map --data . cat model");
    assert!(said.code == 2 && said.err.contains("--data .:NAME"), "{said:?}");
    assert_eq!(desk.run(&format!("echo 55 > b.idx; {map}")), "2 m 55");
    assert_eq!(desk.run(&format!("echo nn > model; {map}")), "1 nn 3 2 nn 55");
}

#[test]
fn watch_sends_a_directory_as_it_is_when_a_file_arrives() {
    let desk = NodeWithWorkDir::new();
    desk.run("mkdir in lib; echo 1 > lib/x; echo m > model");
    let watching = desk.start("watch in --quiet 0s --in lib --data model -- 'cat lib/* model > {/}.out'");
    desk.until_said("waiting for new files", 1);
    for (change, name) in [("true", "a"), ("echo 2 > lib/y; echo nn > model", "b")] {
        desk.run(&format!("{change}; touch in/{name}"));
        desk.until_said(&format!("in/{name} done"), 1);
    }
    stop(watching);
    assert_eq!(desk.run("cat a.out b.out"), "1 m 1 2 nn");
}
