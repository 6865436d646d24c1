//! `submit` with plain words, a program or a quoted line.

use crate::trio::{PATIENCE, device};
use rc_rig::device::finish;

#[test]
fn a_program_runs_as_with_exec_and_stays_queued_like_a_task() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();

    let first = node.submit(&["echo one | tr o O"]);
    let second = node.json(&["submit", "--wait", "--after", &first, "echo two"]);
    assert_eq!(second["result"]["stdout"], "two\n");
    assert_eq!(node.result(&first, PATIENCE)["result"]["stdout"], "One\n");

    let mut command = node.command(&["submit", "--wait", "-i", "--out", "copy", "--", "tee", "copy"]);
    command.current_dir(dir.path());
    assert_eq!(finish(command, b"input").out, "input");
    assert_eq!(std::fs::read(dir.path().join("copy")).expect("the result"), b"input");
    assert_eq!(node.say(&["submit", "--wait", "exit 42"]).code, 42);

    assert_eq!(node.say(&["submit", "--wait=100ms", "--", "sleep", "600"]).code, 6);
    assert_eq!(node.say(&["submit", "--wait=1s", "--after", "last", "echo never"]).code, 6, "the first one goes on");
    assert_eq!(node.say(&["submit", "--tag", "moon", "--", "uname", "-a"]).code, 7);
    assert_eq!(node.say(&["plan", "-o", "id", "--", "uname", "-a"]).code, 0);
}

#[test]
fn without_a_node_the_result_is_printed_and_a_pipe_gets_only_the_id() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let alone = device(&dir, "alone", &[]);

    for (words, result) in [
        (&["submit", "echo", "hello"][..], "\n{\"message\":\"hello\"}\n"),
        (&["submit", "echo $((6 * 7))"], "\n42\n"),
        (&["submit", "python_eval", "1/0"], "ZeroDivisionError"),
    ] {
        let said = alone.say(words);
        assert!(said.code == 0 && said.out.lines().count() == 1 && said.err.contains(result), "{said:?}");
    }

    let unknown = alone.say(&["submit", "uptime", "--wait"]);
    assert_eq!((unknown.code, unknown.err.lines().count()), (7, 2), "{unknown:?}");
}
